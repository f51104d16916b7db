/**
 * Resolves a client's credentials (a token, a certificate, or a password) to an identity.
 *
 * As in etcd, a token takes precedence over a certificate, and an invalid token is an error even with a valid
 * certificate. Certificates do not identify gateway callers.
 */

import type { CallContext, Identity, IdentityProof } from "@quorate/rpc";
import type { AuthEvent, AuthView } from "@quorate/store";
import { etcdError } from "../protocol/error-table.ts";
import type { PasswordLogins } from "./password-logins.ts";
import { passwordMarkOf, type SignedTokens, type VerifiedClaims } from "./signed-tokens.ts";
import { nameOf, readSimpleToken, type SimpleTokens } from "./simple-tokens.ts";

/** The dependencies of {@link Authenticator}. */
export type AuthenticatorDeps = {
  readonly view: AuthView;
  /** Entries of the log that are applied here. */
  readonly appliedIndex: () => number;
  /** Resolves when everything acknowledged before is applied here. */
  readonly confirm: () => Promise<unknown>;
  readonly passwords: PasswordLogins;
  /** Exactly one of `simple` and `signed` is set. */
  readonly simple: SimpleTokens | null;
  readonly signed: SignedTokens | null;
};

/** Logouts that are kept in memory, besides those in the store. Beyond it, the oldest is forgotten. */
const endedMax = 100_000;

/** Authenticates callers. */
export class Authenticator {
  private readonly deps: AuthenticatorDeps;
  /** The names of tokens that were logged out. The store drops a logout when its token has expired, but a stream outlives its token. */
  private readonly ended = new Set<string>();

  constructor(deps: AuthenticatorDeps) {
    this.deps = deps;
  }

  /**
   * Returns the caller's identity, or null if it is anonymous; synchronously if no waiting is needed.
   * `countsRevision` enables the check of a signed token's revision.
   * @throws RpcError `invalid auth token`
   */
  identify(
    context: CallContext,
    version: number,
    countsRevision: boolean,
  ): Identity | null | Promise<Identity | null> {
    const credentials = this.deps.passwords.credentialsOf(context);
    if (credentials !== null)
      return this.deps.passwords.verify(credentials, context, (user) =>
        this.identity(user, "password", version),
      );
    const token = tokenOf(context);
    if (token !== null) {
      return this.deps.signed === null
        ? this.bySimpleToken(token, version)
        : this.bySignedToken(this.deps.signed, token, version, countsRevision);
    }
    const { certificateName } = context;
    return certificateName === null || certificateName === "" || context.via === "gateway"
      ? null
      : this.identity(certificateName, "certificate", version);
  }

  /**
   * Refreshes an identity after a change of users and roles.
   * @throws RpcError `invalid auth token` if the user was deleted, its password changed, or the token was logged out
   */
  renew(identity: Identity, version: number): Identity {
    if (identity.version === version) return identity;
    const { user, by, passwordHash, tokenName } = identity;
    if (by !== "certificate" && !areSame(passwordHash, this.deps.view.passwordHash(user)))
      throw etcdError("invalidAuthToken");
    return this.identity(user, by, version, tokenName);
  }

  /** Whether this member has applied a logout of the token. */
  hasEnded(tokenName: string): boolean {
    return this.ended.has(tokenName) || this.deps.view.isLoggedOut(Buffer.from(tokenName, "base64"));
  }

  /** Records a change. Called during apply, so it must not block. */
  note(event: AuthEvent | { readonly kind: "restored" }): void {
    if (event.kind === "auth-token-ended") return this.end(nameOf(event.tokenDigest));
    const { simple } = this.deps;
    if (simple === null) return;
    if (event.kind === "auth-token") simple.add(event.tokenDigest, event.index, event.name);
    else if (event.kind === "restored" || !event.enabled) simple.clear();
    else if (event.endedUsers.length > 0) simple.endUsers(new Set(event.endedUsers));
  }

  private end(tokenName: string): void {
    this.deps.simple?.end(tokenName);
    const [oldest] = this.ended;
    if (this.ended.size >= endedMax && oldest !== undefined) this.ended.delete(oldest);
    this.ended.add(tokenName);
  }

  private bySimpleToken(token: string, version: number): Identity | Promise<Identity> {
    const { simple, appliedIndex, confirm } = this.deps;
    const parsed = readSimpleToken(token);
    if (simple === null || parsed === null) throw etcdError("invalidAuthToken");
    const user = simple.find(parsed);
    if (user !== null) return this.identity(user, "token", version, parsed.name);
    if (parsed.index <= appliedIndex()) throw etcdError("invalidAuthToken");
    // Another member issued the token, and this member has not applied it yet.
    return confirm().then(() => {
      const owner = simple.find(parsed);
      if (owner === null) throw etcdError("invalidAuthToken");
      return this.identity(owner, "token", version, parsed.name);
    });
  }

  private bySignedToken(
    signed: SignedTokens,
    token: string,
    version: number,
    countsRevision: boolean,
  ): Identity | Promise<Identity> {
    const known = signed.recall(token);
    if (known !== undefined) return this.ofClaims(known, version, countsRevision);
    return signed.check(token).then((claims) => {
      if (claims === null) throw etcdError("invalidAuthToken");
      return this.ofClaims(claims, version, countsRevision);
    });
  }

  private ofClaims(claims: VerifiedClaims, version: number, countsRevision: boolean): Identity {
    const { user, revision, passwordMark, tokenName } = claims;
    const hash = this.deps.view.passwordHash(user);
    if (passwordMark !== null && (hash === null || passwordMarkOf(hash) !== passwordMark))
      throw etcdError("invalidAuthToken");
    const identity = this.identity(user, "jwt", version, tokenName);
    if (!countsRevision) return identity;
    return { ...identity, principal: { ...identity.principal, authRevision: revision } };
  }

  private identity(
    user: string,
    by: IdentityProof,
    version: number,
    tokenName: string | null = null,
  ): Identity {
    if (tokenName !== null && this.hasEnded(tokenName)) throw etcdError("invalidAuthToken");
    const { view } = this.deps;
    return {
      user,
      by,
      principal: { kind: "user", name: user, authRevision: view.revision },
      passwordHash: by === "certificate" ? null : view.passwordHash(user),
      tokenName,
      version,
    };
  }
}

/** The token in a call's metadata; null without one. */
export function tokenOf(context: CallContext): string | null {
  const token = context.metadata("token");
  if (token !== null) return token;
  const authorization = context.metadata("authorization");
  return authorization === null ? null : authorization.replace(/^bearer +/i, "");
}

function areSame(one: Uint8Array | null, other: Uint8Array | null): boolean {
  if (one === null || other === null) return one === other;
  return Buffer.compare(one, other) === 0;
}
