/**
 * Chooses the security of a member's links.
 */

import type { Clock, WallClock } from "@quorate/foundation";
import type { TransportEventSink } from "../event.ts";
import { TransportError } from "../transport-error.ts";
import type { LinkSecurity } from "./link-security.ts";
import { SharedSecret } from "./shared-secret.ts";
import { TlsIdentity, type TlsOptions } from "./tls-identity.ts";

type SecurityOptions = {
  /** Certificates. Without them or a secret, links are plain TCP. */
  readonly tls?: TlsOptions | null;
  /** A random text of at least 16 characters that all members know, in place of certificates. Of several, any is accepted. */
  readonly secret?: string | readonly string[] | null;
  /** With a secret, allows plain links too. */
  readonly insecure?: boolean;
};

/** Null for plain TCP. @throws TransportError `config` */
export async function loadSecurity(
  { tls = null, secret = null, insecure }: SecurityOptions,
  seams: { readonly clock: Clock; readonly wallNow: WallClock; readonly emit: TransportEventSink },
): Promise<LinkSecurity | null> {
  if (secret === null) return tls === null ? null : TlsIdentity.load(tls, seams);
  if (tls === null) return new SharedSecret(secret, insecure === true);
  const text = "members use either certificates or a shared secret with each other; remove one of the two";
  throw new TransportError("config", text, false);
}
