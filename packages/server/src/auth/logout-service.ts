/**
 * Ends a token on all members, by a command in the log. The store keeps the logout until the token has expired.
 *
 * A member that has restarted may have forgotten a simple token that the others still accept. It therefore also ends tokens that it
 * does not know. Anybody can make those up, so they share a low rate limit.
 */

import type { MemberClock } from "@quorate/member";
import { RateLimit } from "@quorate/rpc";
import { systemPrincipal } from "@quorate/store";
import type { StoreMember } from "@quorate/store-member";
import { etcdError, rejectionError } from "../protocol/error-table.ts";
import type { Authenticator } from "./authenticator.ts";
import type { SignedTokens } from "./signed-tokens.ts";
import { readSimpleToken, type SimpleTokens } from "./simple-tokens.ts";

/** The dependencies of {@link LogoutService}. */
export type LogoutServiceDeps = {
  readonly storeMember: StoreMember;
  readonly authenticator: Pick<Authenticator, "hasEnded">;
  /** Exactly one of `simple` and `signed` is set. */
  readonly simple: SimpleTokens | null;
  readonly signed: SignedTokens | null;
  readonly clock: Pick<MemberClock, "now">;
  /** Returns Unix time in milliseconds. */
  readonly wallNow: () => number;
};

/** A logout is stored this long beyond its token's expiry, because the members' clocks may differ. */
const clockMarginMs = 60 * 60 * 1000;

/** Logs users out. */
export class LogoutService {
  private readonly deps: LogoutServiceDeps;
  private readonly unknownLimit: RateLimit;

  constructor(deps: LogoutServiceDeps) {
    this.deps = deps;
    this.unknownLimit = new RateLimit({ perSecond: 1, burst: 10 }, () => deps.clock.now());
  }

  /**
   * Resolves when the logout is committed. Each member then rejects the token, and ends its streams, as it applies the entry. A repeated
   * call does nothing.
   * @throws RpcError `invalid auth token` if the token is malformed, or signed and expired; MemberError
   */
  async end(token: string, timeoutMs: number): Promise<void> {
    const { storeMember, authenticator, simple, signed } = this.deps;
    const parsed = simple === null ? null : readSimpleToken(token);
    const claims = await signed?.check(token);
    const name = parsed?.name ?? claims?.tokenName;
    if (name === undefined) throw etcdError("invalidAuthToken");
    await storeMember.confirm({ timeoutMs });
    // Disabling authentication has ended all simple tokens.
    if (authenticator.hasEnded(name) || (simple !== null && !storeMember.auth.view.enabled)) return;
    if (parsed !== null && simple?.find(parsed) === null && !this.unknownLimit.take(""))
      throw etcdError("tooManyRequests");
    const nowMs = this.deps.wallNow();
    // A simple token is invalid at once: only its streams need the stored logout.
    const retention = {
      expiresAtMs: storedTime(claims?.expiresAtMs ?? nowMs),
      dropsBeforeMs: storedTime(nowMs - clockMarginMs),
    };
    const outcome = await storeMember.execute(
      { kind: "token-end", tokenDigest: Buffer.from(name, "base64"), retention },
      { timeoutMs, principal: systemPrincipal },
    );
    if (!outcome.ok) throw rejectionError(outcome.code);
  }
}

/** Another issuer's token may state any number. */
function storedTime(atMs: number): number {
  return Math.min(Math.max(0, Math.ceil(atMs)), Number.MAX_SAFE_INTEGER);
}
