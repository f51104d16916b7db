/**
 * Exchanges a user name and password for a token.
 *
 * The password is compared on another thread (`password-thread.ts`), and users may change meanwhile. A token is
 * therefore issued only if the auth revision is unchanged: the log enforces that for simple tokens, and a check
 * afterwards does for signed tokens. If the revision has changed, the password is compared again.
 *
 * An unknown user, a user without a password and a wrong password all get the same response after the same time.
 */

import { hash as digest, timingSafeEqual } from "node:crypto";
import type { MemberClock, MemberSeams } from "@quorate/member";
import type { Identity } from "@quorate/rpc";
import { RpcCode, RpcError } from "@quorate/rpc";
import { systemPrincipal } from "@quorate/store";
import type { StoreMember } from "@quorate/store-member";
import { etcdError, rejectionError } from "../protocol/error-table.ts";
import { type LoginAttempt, LoginThrottle } from "./login-throttle.ts";
import { isTooLong, passwordBytesMax } from "./password-job.ts";
import type { PasswordThread } from "./password-thread.ts";
import { passwordMarkOf, type SignedTokens } from "./signed-tokens.ts";
import { digestOf, newLetters, tokenText } from "./simple-tokens.ts";

/** The dependencies of {@link LoginService}. */
export type LoginServiceDeps = {
  readonly storeMember: StoreMember;
  readonly passwords: PasswordThread;
  /** Null if simple tokens are used. */
  readonly signed: SignedTokens | null;
  readonly bcryptCost: number;
  readonly clock: Pick<MemberClock, "now" | "defer">;
  /** A cryptographically secure source. */
  readonly random: MemberSeams["random"];
};

/** A login fails if the users change during each of this many attempts. */
const triesMax = 8;

/** The longest wait behind other logins for a request that has no timeout. */
const turnWaitMs = 5000;

/** Logs users in, and hashes new passwords. */
export class LoginService {
  private readonly deps: LoginServiceDeps;
  private readonly throttle: LoginThrottle;
  private readonly comparisons = new Map<string, Promise<unknown>>();

  constructor(deps: LoginServiceDeps) {
    this.deps = deps;
    this.throttle = new LoginThrottle(() => deps.clock.now());
  }

  /**
   * Starts the password thread as soon as there are users, so that the first login is not delayed. Call it once the
   * member serves, so that it does not slow the start.
   */
  prepare(): void {
    const { storeMember, passwords, clock } = this.deps;
    const { auth } = storeMember;
    const prepareIfNeeded = (): void => {
      if (auth.view.users().length > 0) passwords.prepare();
    };
    prepareIfNeeded();
    // This callback runs during apply and must not block.
    auth.subscribe(({ kind }) => {
      if (kind === "auth-changed" || kind === "restored") clock.defer(prepareIfNeeded);
    });
  }

  /**
   * Returns a token. `peer` is the client's `address:port`.
   * @throws RpcError
   */
  authenticate(name: string, password: string, peer: string, timeoutMs: number): Promise<string> {
    return this.throttle.run(name, peer, timeoutMs, (attempt) =>
      this.tokenFor(name, password, timeoutMs, attempt),
    );
  }

  /**
   * Authenticates against this member's copy of the users, which may be stale. For requests that must work without a
   * leader.
   * @throws RpcError
   */
  async recognize(name: string, password: string, peer: string): Promise<Identity> {
    const { view } = this.deps.storeMember.auth;
    const passwordHash = await this.throttle.run(name, peer, turnWaitMs, (attempt) =>
      this.verify(name, password, attempt),
    );
    const principal = { kind: "user", name, authRevision: view.revision } as const;
    return { user: name, by: "password", principal, passwordHash, tokenName: null, version: -1 };
  }

  /**
   * Compares a password with one from the member's settings, under the same throttle as a login.
   * @throws RpcError `authentication failed`, `too many requests`
   */
  compare(name: string, password: string, expected: string, peer: string): Promise<void> {
    return this.throttle.run(name, peer, turnWaitMs, async (attempt) => {
      if (timingSafeEqual(digest("sha256", password, "buffer"), digest("sha256", expected, "buffer"))) return;
      attempt.guess = JSON.stringify([name, password]);
      throw etcdError("authenticationFailed");
    });
  }

  /**
   * Hashes a new password.
   * @throws RpcError if it is too long
   */
  async hash(password: string): Promise<Uint8Array> {
    if (isTooLong(password)) {
      const text = `a password may have at most ${passwordBytesMax} bytes, because bcrypt ignores the rest; choose a shorter one`;
      throw new RpcError(RpcCode.invalidArgument, `etcdserver: ${text}`);
    }
    const { passwords, bcryptCost } = this.deps;
    const hash = await passwords.run({ kind: "hash", password, cost: bcryptCost });
    return Buffer.from(String(hash), "latin1");
  }

  /** Stops the password thread. */
  close(): void {
    this.deps.passwords.close();
  }

  /** Resolves to the user's hash if the password matches it. Equal logins share a comparison, as replicas that start together do. */
  private async verify(name: string, password: string, attempt: LoginAttempt): Promise<Uint8Array> {
    const { storeMember, passwords, bcryptCost: cost } = this.deps;
    const { comparisons } = this;
    const stored = storeMember.auth.view.passwordHash(name);
    const hash = stored === null ? null : Buffer.from(stored).toString("latin1");
    const key = JSON.stringify([name, password, hash]);
    const comparison =
      comparisons.get(key) ??
      passwords.run({ kind: "verify", password, hash, cost }).finally(() => comparisons.delete(key));
    comparisons.set(key, comparison);
    if ((await comparison) === true && stored !== null) return stored;
    attempt.guess = key;
    throw etcdError("authenticationFailed");
  }

  private async tokenFor(
    name: string,
    password: string,
    timeoutMs: number,
    attempt: LoginAttempt,
  ): Promise<string> {
    const { storeMember } = this.deps;
    const { view } = storeMember.auth;
    await storeMember.confirm({ timeoutMs });
    for (let tries = 0; tries < triesMax; tries++) {
      if (!view.enabled) throw etcdError("authNotEnabled");
      const { revision } = view;
      const stored = await this.verify(name, password, attempt);
      const token = await this.tokenAt(name, revision, stored, timeoutMs);
      if (token !== null) return token;
    }
    throw etcdError("tooManyRequests");
  }

  /** Issues a token at this auth revision. Returns null if the revision has changed. */
  private async tokenAt(
    user: string,
    revision: number,
    passwordHash: Uint8Array,
    timeoutMs: number,
  ): Promise<string | null> {
    const { storeMember, signed, random } = this.deps;
    const letters = newLetters((bound) => random.below(bound));
    if (signed !== null) {
      const token = await signed.make(
        { user, revision, passwordMark: passwordMarkOf(passwordHash) },
        letters,
      );
      return storeMember.auth.view.revision === revision ? token : null;
    }
    const command = {
      kind: "auth-authenticate",
      name: user,
      authRevision: revision,
      tokenDigest: digestOf(letters),
    } as const;
    const outcome = await storeMember.execute(command, { timeoutMs, principal: systemPrincipal });
    if (!outcome.ok) {
      if (outcome.code === "auth-revision-old") return null;
      throw rejectionError(outcome.code);
    }
    const { response } = outcome;
    if (response.kind !== "auth-token") throw new Error(`a login returned ${response.kind}`);
    return tokenText(letters, response.index);
  }
}
