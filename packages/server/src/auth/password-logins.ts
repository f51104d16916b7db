/**
 * Authenticates requests that carry a name and a password instead of a token: those of the registry, and those of other APIs such
 * as Consul's.
 *
 * Nothing is issued in return, so there is nothing that another API could accept, that could outlive a password change, or that a
 * change of other users could outdate. A correct password is remembered by a keyed digest, because bcrypt is slow by design. The
 * first comparison needs a quorum, as a login does, except for the registry, which serves without one.
 */

import { createHmac } from "node:crypto";
import type { CallContext } from "@quorate/rpc";
import type { AuthView } from "@quorate/store";
import type { FillRandom } from "../encryption/value-cipher.ts";
import { type AccessTable, outsidePath } from "./access-table.ts";
import type { LoginService } from "./login-service.ts";

/** The dependencies of {@link PasswordLogins}. */
export type PasswordLoginsDeps = {
  readonly view: AuthView;
  readonly table: AccessTable;
  readonly fillRandom: FillRandom;
  readonly login: Pick<LoginService, "recognize">;
  /** Resolves when everything acknowledged before is applied here. */
  readonly confirm: () => Promise<unknown>;
  /** Waits briefly for acknowledged changes to be applied here, if there is a leader. Never rejects. */
  readonly catchUp: () => Promise<void>;
};

/** Passwords that are remembered. */
const loginsMax = 10_000;

/** Splits `name:password`; the name has no colon. */
export function splitCredentials(credentials: string): readonly [string, string] {
  const colon = credentials.indexOf(":");
  return [credentials.slice(0, colon), credentials.slice(colon + 1)];
}

/** The `name:password` in a request's `authorization: Basic …`, or in other such metadata; null if there is none. */
export function basicCredentialsOf(context: CallContext, name = "authorization"): string | null {
  // A browser may add this header automatically to a request that another site makes to the gateway.
  if (context.via === "gateway") return null;
  const [, encoded] = /^basic +(\S+)$/i.exec(context.metadata(name) ?? "") ?? [];
  const credentials = Buffer.from(encoded ?? "", "base64").toString();
  return credentials.includes(":") ? credentials : null;
}

/** Verifies the passwords that requests carry. */
export class PasswordLogins {
  private readonly deps: PasswordLoginsDeps;
  private readonly key: Uint8Array;
  /** By digest of the credentials: the password hash that they matched. */
  private readonly verified = new Map<string, Uint8Array>();
  /** Concurrent requests with the same credentials share one comparison, and count as one attempt. */
  private readonly pending = new Map<string, Promise<void>>();
  /** A call is identified more than once, but its wrong password is one guess. */
  private readonly rejections = new WeakMap<CallContext, unknown>();

  constructor(deps: PasswordLoginsDeps) {
    this.deps = deps;
    this.key = deps.fillRandom(new Uint8Array(32));
  }

  /** The `name:password` of a request, from `authorization: Basic …`; null: it has none, or its API takes only tokens. */
  credentialsOf(context: CallContext): string | null {
    const takesPasswords = context.path === outsidePath || this.deps.table.usesLocalUsers(context);
    return takesPasswords ? basicCredentialsOf(context) : null;
  }

  /**
   * Calls `identified` with the user's name at a moment when the password is the user's current one on this member; without
   * waiting if it was verified before.
   * @throws RpcError `authentication failed`, `too many requests`; MemberError
   */
  verify<Value>(
    credentials: string,
    context: CallContext,
    identified: (user: string) => Value,
  ): Value | Promise<Value> {
    const [user, password] = splitCredentials(credentials);
    // A comparison without a quorum counts only for the registry.
    const scope = this.deps.table.usesLocalUsers(context) ? "local" : "confirmed";
    const digest = createHmac("sha256", this.key).update(`${scope} ${credentials}`).digest("base64");
    if (this.isCurrent(digest, user)) return identified(user);
    if (this.rejections.has(context)) throw this.rejections.get(context);
    const pending =
      this.pending.get(digest) ??
      this.compare(digest, user, password, context).finally(() => this.pending.delete(digest));
    this.pending.set(digest, pending);
    return pending.then(
      // The password may have been set again while it was compared.
      () => this.verify(credentials, context, identified),
      (error: unknown) => {
        this.rejections.set(context, error);
        throw error;
      },
    );
  }

  private isCurrent(digest: string, user: string): boolean {
    const matched = this.verified.get(digest);
    const hash = this.deps.view.passwordHash(user);
    return matched !== undefined && hash !== null && Buffer.compare(matched, hash) === 0;
  }

  private async compare(digest: string, user: string, password: string, context: CallContext): Promise<void> {
    this.verified.delete(digest);
    await (this.deps.table.usesLocalUsers(context) ? this.deps.catchUp() : this.deps.confirm());
    const { passwordHash } = await this.deps.login.recognize(user, password, context.peer);
    const [oldest] = this.verified.keys();
    if (this.verified.size >= loginsMax && oldest !== undefined) this.verified.delete(oldest);
    if (passwordHash !== null) this.verified.set(digest, passwordHash);
  }
}
