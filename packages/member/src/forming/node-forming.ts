/**
 * What a self-forming member needs from its host before it starts: its ID, its address, and a way to find the others.
 */

import type { NodeId } from "@quorate/raft";
import { type Identity, joinRecord } from "@quorate/storage";
import {
  findOwnHost,
  formatAddress,
  Inquirer,
  isAddress,
  isLoopback,
  isWildcard,
  parseListenAddress,
  resolveName,
  type TlsOptions,
} from "@quorate/transport";
import type { Host } from "../host.ts";
import { definiteError } from "../member-error.ts";
import { Discovery } from "./discovery.ts";
import { decodePromises, decodeStatus, encodeMessage } from "./messages.ts";
import { advertisedMax, type Forming } from "./settings.ts";

/** The settings that say where a node is and how it authenticates. */
export type PeerAccess = {
  readonly listen?: string;
  readonly advertise?: readonly string[];
  readonly tls?: TlsOptions;
  readonly secret?: string;
};

const portDefault = 2380;
const listenDefault = `0.0.0.0:${portDefault}`;
const idMax = 2 ** 52 - 1;
/** How long a start waits for a member to say whether this one was removed. */
const removalCheckMs = 1000;

/** The ID in the join record, or else a new one. An ID thus belongs to one disk, and dies with it. */
export async function newcomerId({ disk, random }: Host, logDir: string): Promise<NodeId> {
  const promises = await joinRecord(disk, logDir).read();
  return promises === null ? 1 + random.below(idMax) : decodePromises(promises).id;
}

/** Where to listen, and what to advertise. @throws MemberError `invalid` if strangers could join */
export async function ownAddresses(
  host: Host,
  { listen = listenDefault, advertise, tls, secret }: PeerAccess,
  { names }: Forming,
): Promise<{ readonly listen: string; readonly advertised: readonly string[] }> {
  const bound = parseListenAddress(listen);
  const isAuthenticated = secret !== undefined || (tls?.caFile ?? null) !== null;
  if (!isAuthenticated && !isLoopback(bound.host) && host.isNetworkTrusted !== true) {
    throw definiteError(
      "invalid",
      `any host that reaches ${listen} could join this cluster and read its data. Give all nodes a shared secret (--peer-secret-file, or the setting secret or peerSecret) or peer certificates with a CA, or listen on 127.0.0.1`,
    );
  }
  const ownHost = async (): Promise<string> =>
    isWildcard(bound.host) ? findOwnHost(names, bound.host, bound.port || portDefault) : bound.host;
  const advertised = advertise ?? [formatAddress(await ownHost(), bound.port)];
  if (advertised.length === 0 || advertised.length > advertisedMax)
    throw definiteError("invalid", `advertise must have 1 to ${advertisedMax} addresses`);
  return { listen, advertised };
}

/** The caller closes the result. @throws TransportError `config` */
export async function openDiscovery(
  host: Host,
  { listen = listenDefault, advertise = [], tls, secret }: PeerAccess,
  { names }: Forming,
  { clusterId, memberId }: Identity,
): Promise<{ readonly discovery: Discovery; readonly close: () => void }> {
  const { sockets, clock, wallNow } = host;
  const { port } = parseListenAddress(advertise[0] ?? listen);
  const security = { tls: tls ?? null, secret: secret ?? null, anyHost: true };
  const inquirer = await Inquirer.open({ clusterId, sockets, clock, wallNow, ...security });
  const discovery = new Discovery({
    ...{ names, port, clock },
    self: { id: memberId, addresses: advertise.filter(isAddress) },
    resolve: host.resolveName ?? resolveName,
    inquire: (address, question, timeoutMs) => inquirer.ask(address, question, timeoutMs),
  });
  return { discovery, close: () => inquirer.close() };
}

/** Whether the cluster has removed a member. A removal is final, so the first member that responds decides; false if none does. */
export async function wasRemoved(
  host: Host,
  access: PeerAccess,
  forming: Forming,
  identity: Identity,
): Promise<boolean> {
  const { discovery, close } = await openDiscovery(host, access, forming, identity);
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const cancel = host.clock.setTimer(() => resolve(false), removalCheckMs);
  void discovery
    .poll((status) => status.stage === "member" && resolve(status.isRemoved))
    .then(() => resolve(false))
    .finally(close);
  return promise.finally(cancel);
}

/** Whether the process at an address says that it has no data, and so is no member. @throws TransportError `config` @internal */
export async function isNewcomerAt(
  { sockets, clock, wallNow }: Host,
  { tls, secret }: PeerAccess,
  { clusterId, memberId }: Identity,
  address: string,
): Promise<boolean> {
  const inquirer = await Inquirer.open({
    clusterId,
    sockets,
    clock,
    wallNow,
    tls: tls ?? null,
    secret: secret ?? null,
  });
  const response = await inquirer.ask(address, encodeMessage({ ask: "status", id: memberId, at: [] }));
  inquirer.close();
  return response.ok && decodeStatus(response.bytes).stage === "newcomer";
}
