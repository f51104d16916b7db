/**
 * When a member needs credentials for its peer port, and what counts as credentials.
 */

import { isLoopbackAddress } from "@quorate/foundation/loopback";
import { definiteError } from "@quorate/foundation/member-error";
import { type TlsOptions } from "@quorate/transport";
import { peerSpecs } from "./assemble.ts";
import type { NodeSettings } from "./node-settings.ts";
import { namesToJoin } from "./peer-discovery/settings.ts";

/** How a node authenticates to its peers. */
export type PeerCredentials = {
  readonly tls?: TlsOptions;
  readonly secret?: string | readonly string[];
  readonly insecure?: boolean;
};

/** Converts peer credentials to the transport's options. */
export function linkSecurityOf({ tls, secret, insecure }: PeerCredentials) {
  return { tls: tls ?? null, secret: secret ?? null, insecure: insecure === true };
}

/** Whether anybody may act as a peer, although nobody has asked for that. TLS that verifies no certificate proves nothing. */
export function lacksCredentials(credentials: PeerCredentials): boolean {
  const { tls, secret, insecure } = linkSecurityOf(credentials);
  const verifiesPeers = (tls?.caFile ?? null) !== null && tls?.requireClientCert !== false;
  return secret === null && !verifiesPeers && !insecure;
}

/** @throws MemberError `invalid` if a member without credentials has an address or a peer beyond loopback @internal */
export function checkPeerCredentials(settings: NodeSettings): void {
  if (!lacksCredentials(settings)) return;
  const { listen = [], advertise = [], peers, join } = settings;
  const listed = peerSpecs(peers).flatMap(({ addresses }) => addresses);
  const exposed = [listen, advertise, listed, namesToJoin(join) ?? []]
    .flat()
    .find((address) => !isLoopbackAddress(address));
  if (exposed === undefined) return;
  throw definiteError(
    "invalid",
    `secret is missing: ${exposed} is not a loopback address, so other hosts could act as a member, and read and change the data. Give all members the same secret (create it with: openssl rand -hex 32), or tls with a caFile. To do without, set insecure: true. A running cluster gets its secret in two rolling restarts: first beside insecure: true, then alone`,
  );
}
