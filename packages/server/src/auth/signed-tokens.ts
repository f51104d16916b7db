/**
 * Signed tokens (JSON Web Tokens, RFC 7519), issued and verified with `jose`. They do not go through the log: members
 * need only share the keys.
 *
 * The claims are etcd's: `username`, `revision` (the auth revision at issue) and `exp`. Quorate adds `pwd`, a
 * fingerprint of the password, so that a password change invalidates the token even where the revision is not
 * checked. It also adds `jti`, so that a logout ends only one login. Other issuers with the same key may omit both.
 *
 * Signatures are verified in Node's thread pool, so few verifications run at once and a valid token is cached until
 * it expires.
 */

import { createHash } from "node:crypto";
import { RpcCode, RpcError } from "@quorate/rpc";
import { etcdError } from "../protocol/error-table.ts";
import type { JwtSettings } from "./auth-settings.ts";

/** The claims of a valid token. */
export type TokenClaims = {
  readonly user: string;
  /** The auth revision at which the token was issued. */
  readonly revision: number;
  /** The password's fingerprint, or null if the token has none. */
  readonly passwordMark: string | null;
};

/** The claims of a verified token. */
export type VerifiedClaims = TokenClaims & {
  /** The Base64 digest by which a logout names the token. */
  readonly tokenName: string;
  /** Unix time in milliseconds, including the leeway. */
  readonly expiresAtMs: number;
};

const tokenLengthMax = 8192;
const knownMax = 10_000;
/** The maximum concurrent verifications, and the maximum queued ones. */
const checksMax = 2;
const waitingMax = 256;

/** A fingerprint of a password hash, which does not help to guess the password. */
export function passwordMarkOf(passwordHash: Uint8Array): string {
  return createHash("sha256").update(passwordHash).digest("base64url").slice(0, 16);
}

/** The tokens of one member. */
export class SignedTokens {
  private readonly settings: JwtSettings;
  /** Loaded only by servers whose tokens are signed: it is many modules. */
  private readonly jose = import("jose");
  private readonly wallNow: () => number;
  private readonly known = new Map<string, VerifiedClaims>();
  private checks = 0;
  private readonly waiting: (() => void)[] = [];

  /** `wallNow` returns Unix time in milliseconds, in which tokens state their expiry. */
  constructor(settings: JwtSettings, wallNow: () => number) {
    this.settings = settings;
    this.wallNow = wallNow;
  }

  /**
   * Issues a token. `id` distinguishes it from all others.
   * @throws RpcError on a member that only verifies
   */
  async make({ user, revision, passwordMark }: TokenClaims, id: string): Promise<string> {
    const { signKey, method, ttlMs } = this.settings;
    if (signKey === null)
      throw new RpcError(RpcCode.unknown, "auth: token signing attempted with verify-only key");
    const claims = {
      username: user,
      revision,
      jti: id,
      exp: Math.floor((this.wallNow() + ttlMs) / 1000),
      ...(passwordMark === null ? {} : { pwd: passwordMark }),
    };
    const { SignJWT } = await this.jose;
    return new SignJWT(claims).setProtectedHeader({ alg: method, typ: "JWT" }).sign(signKey);
  }

  /** Returns the cached claims of a token, or undefined if it must be verified. */
  recall(token: string): VerifiedClaims | undefined {
    const known = this.known.get(token);
    if (known === undefined) return undefined;
    if (known.expiresAtMs > this.wallNow()) return known;
    this.known.delete(token);
    return undefined;
  }

  /**
   * Verifies a token and returns its claims, or null if it is invalid.
   * @throws RpcError if the queue is full
   */
  async check(token: string): Promise<VerifiedClaims | null> {
    if (token.length > tokenLengthMax) return null;
    await this.enter();
    try {
      return this.recall(token) ?? (await this.verify(token));
    } finally {
      this.leave();
    }
  }

  private async verify(token: string): Promise<VerifiedClaims | null> {
    const { verifyKey, method, leewayMs } = this.settings;
    const { jwtVerify } = await this.jose;
    let payload: Record<string, unknown>;
    try {
      const verified = await jwtVerify(token, verifyKey, {
        algorithms: [method],
        clockTolerance: leewayMs / 1000,
        currentDate: new Date(this.wallNow()),
        requiredClaims: ["exp"],
      });
      payload = verified.payload;
    } catch {
      // Any failure is the client's: a bad signature, an expired token or a malformed one.
      return null;
    }
    const { username, revision, exp, pwd } = payload;
    if (typeof username !== "string" || username === "") return null;
    if (typeof revision !== "number" || !Number.isSafeInteger(revision) || typeof exp !== "number")
      return null;
    // Without the signature, which has several valid spellings.
    const tokenName = createHash("sha256")
      .update(token.slice(0, token.lastIndexOf(".")))
      .digest("base64");
    const claims = {
      user: username,
      revision,
      passwordMark: typeof pwd === "string" ? pwd : null,
      tokenName,
      expiresAtMs: exp * 1000 + leewayMs,
    };
    this.remember(token, claims);
    return claims;
  }

  private remember(token: string, known: VerifiedClaims): void {
    if (this.known.size >= knownMax) {
      const [oldest] = this.known.keys();
      if (oldest !== undefined) this.known.delete(oldest);
    }
    this.known.set(token, known);
  }

  private async enter(): Promise<void> {
    if (this.checks < checksMax) {
      this.checks++;
      return;
    }
    if (this.waiting.length >= waitingMax) throw etcdError("tooManyRequests");
    await new Promise<void>((resolve) => {
      this.waiting.push(resolve);
    });
  }

  /** Hands the slot directly to the next waiter. */
  private leave(): void {
    const next = this.waiting.shift();
    if (next === undefined) this.checks--;
    else next();
  }
}
