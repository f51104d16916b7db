/**
 * Admits or rejects each request according to the access table.
 *
 * A request is authorized twice. The first check is here, against this member's copy of the users and roles: it keeps
 * doomed requests out of the log, and protects operations that never enter the log. The second, decisive check is in
 * the store, against the users and roles at the position where the request is applied or read.
 *
 * This member may not have applied an acknowledged grant yet. Before it rejects a request, it therefore confirms that
 * it is up to date, with one quorum round trip that all waiting requests share. It does the same before it
 * allows a request that has no second check, and fails that request if no quorum responds.
 *
 * While authentication is off, the store checks nothing, so closed client ports (`client-ports.ts`) are enforced only here.
 */

import { authService } from "@quorate/etcd-api";
import type { CallContext, Identity, RateLimit } from "@quorate/rpc";
import { RpcError } from "@quorate/rpc";
import type { AuthEvent, AuthRejectionCode, AuthView } from "@quorate/store";
import { etcdError, rejectionError } from "../protocol/error-table.ts";
import { type AccessRule, countsRevision } from "./access-rule.ts";
import { type AccessTable, changesCluster } from "./access-table.ts";
import type { Authenticator } from "./authenticator.ts";
import type { ClientPorts } from "./client-ports.ts";

/** The dependencies of {@link AccessControl}. */
export type AccessControlDeps = {
  readonly view: AuthView;
  readonly table: AccessTable;
  readonly ports: ClientPorts;
  readonly authenticator: Authenticator;
  /** Resolves when everything acknowledged before is applied here. */
  readonly confirm: () => Promise<unknown>;
  /** Like `confirm`, but gives up soon, and at once without a leader. Never rejects. */
  readonly catchUp: () => Promise<void>;
  /** Whether this member is the leader, hears from one, or neither. */
  readonly role: () => "leader" | "follower" | "leaderless";
  /** Resolves in a later event-loop iteration. */
  readonly nextTurn: () => Promise<void>;
  /** Null: no limit. */
  readonly userLimit: RateLimit | null;
  readonly connectionLimit: RateLimit | null;
};

/** Leases checked per event-loop iteration, which takes less than a millisecond. */
const leasesPerStep = 256;

/** Admits or rejects requests. */
export class AccessControl {
  readonly view: AuthView;
  readonly table: AccessTable;
  readonly ports: ClientPorts;
  private readonly deps: AccessControlDeps;
  private readonly listeners = new Set<() => void>();
  private changes = 0;

  constructor(deps: AccessControlDeps) {
    this.view = deps.view;
    this.table = deps.table;
    this.ports = deps.ports;
    this.deps = deps;
  }

  /** Changes with every change of users and roles, and with every logout. */
  get version(): number {
    return this.changes;
  }

  /**
   * Admits a request or throws, synchronously if no waiting is needed. Watches always pass, unless the client ports are closed:
   * see {@link watchRefusal}.
   * @throws RpcError
   */
  admit(path: string, request: object, context: CallContext): void | Promise<void> {
    const { connectionLimit } = this.deps;
    if (connectionLimit !== null && !connectionLimit.take(bucketOf(context.peer, context)))
      throw etcdError("tooManyRequests");
    // That of a stream's previous message.
    context.refusal = null;
    if (this.view.enabled) return this.admitUser(this.table.rule(path), request, context);
    if (this.closedPortError(context) !== null) return this.admitAtClosedPort(path, request, context);
    if (!changesCluster(path) || this.deps.role() !== "follower") return;
    // Authentication may have just been enabled.
    return this.confirmUsers(false).then(() => this.recheck(this.table.rule(path), request, context, null));
  }

  /**
   * Waits until this member has every acknowledged change of users and roles. Without a leader it keeps its own copy instead,
   * unless `needsQuorum` is set.
   * @throws MemberError
   */
  async confirmUsers(needsQuorum: boolean): Promise<void> {
    const { confirm, role } = this.deps;
    const isNeeded = (): boolean =>
      this.view.enabled ? needsQuorum || role() !== "leaderless" : role() === "follower";
    if (!isNeeded()) return;
    try {
      await confirm();
    } catch (error) {
      if (isNeeded()) throw error;
    }
  }

  /** The error for a request that closed client ports reject, or null. `AuthEnable` has its own check: see `services/auth-switch.ts`. */
  closedPortError(context: CallContext): RpcError | null {
    const { error } = this.ports;
    if (error === null || context.isTrusted === true) return null;
    const { path } = context;
    return this.table.rule(path).need === "public" || path === authService.methods.authEnable.path
      ? null
      : error;
  }

  private demandOpenPort(context: CallContext): void {
    const error = this.closedPortError(context);
    if (error !== null) throw error;
  }

  /** Authentication may have just been enabled. */
  private async admitAtClosedPort(path: string, request: object, context: CallContext): Promise<void> {
    await this.deps.catchUp();
    this.demandOpenPort(context);
    return this.admitUser(this.table.rule(path), request, context);
  }

  private admitUser(rule: AccessRule, request: object, context: CallContext): void | Promise<void> {
    if (rule.need === "public") return;
    if (rule.need === "watch") return this.admitWatch(rule, request, context);
    // A stream keeps the identity of its first message, even if the token expires.
    const bound = context.identity;
    const identified = this.identify(rule, context);
    if (identified instanceof Promise)
      return identified.then((identity) => this.admitKnown(rule, request, context, identity, bound));
    return this.admitKnown(rule, request, context, identified, bound);
  }

  /** Whether a caller presents a valid token or a certificate. It does not modify the context. */
  async isIdentified(context: CallContext): Promise<boolean> {
    try {
      return (await this.deps.authenticator.identify(context, this.changes, false)) !== null;
    } catch (error) {
      if (error instanceof RpcError) return false;
      throw error;
    }
  }

  /** Returns why a watch on a range is rejected, or null. A watch requires read permission. */
  watchRefusal(context: CallContext, key: Uint8Array, rangeEnd: Uint8Array): RpcError | null {
    if (!this.view.enabled) return this.closedPortError(context);
    try {
      const { principal } = this.current(context) ?? this.identifyNow(context) ?? { principal: null };
      const code = this.view.authorizeRange(principal, key, rangeEnd, "read");
      return code === null ? null : rejectionError(code);
    } catch (error) {
      if (error instanceof RpcError) return error;
      throw error;
    }
  }

  /**
   * Requires read permission on all of these keys.
   * @throws RpcError
   */
  demandKeys(context: CallContext, keys: readonly Uint8Array[]): void {
    const code = this.view.authorizeKeys(this.current(context)?.principal ?? null, keys, "read");
    if (code !== null) throw rejectionError(code);
  }

  /**
   * Requires read permission on all keys attached to these leases.
   * @throws RpcError
   */
  async demandLeases(context: CallContext, leases: readonly bigint[]): Promise<void> {
    if ((await this.leasesRejection(context, leases)) === null) return;
    // Permissions and keys may have changed, and this member not know it yet.
    await this.deps.confirm().catch(() => undefined);
    for (;;) {
      const before = this.changes;
      const code = await this.leasesRejection(context, leases);
      if (code === null) return;
      if (this.changes === before) throw rejectionError(code);
    }
  }

  /**
   * Returns the caller's current identity, or null for an anonymous caller.
   * @throws RpcError if the identity is no longer valid, or the client ports have closed
   */
  current(context: CallContext): Identity | null {
    this.demandOpenPort(context);
    if (context.identity === null || !this.view.enabled) return context.identity;
    context.identity = this.deps.authenticator.renew(context.identity, this.changes);
    return context.identity;
  }

  /**
   * Authenticates the caller again after the store rejected an admitted identity, because users or roles changed or
   * authentication was enabled. Resolves to true if the identity is no longer `used`, so that a retry is worthwhile.
   * @throws RpcError
   */
  async hasChanged(context: CallContext, used: Identity | null): Promise<boolean> {
    const rule = this.table.rule(context.path);
    context.identity = context.identity === null ? await this.identify(rule, context) : this.current(context);
    return context.identity !== used;
  }

  /** Waits briefly for the latest users and roles, if there is a leader. Resolves to whether they changed. */
  async catchUp(): Promise<boolean> {
    const before = this.changes;
    await this.deps.catchUp();
    return this.changes !== before;
  }

  /**
   * Subscribes to changes of users and roles; the listener never runs inside the store. Returns the unsubscribe
   * function.
   */
  onChange(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  /** Records a change. Called during apply. */
  note(event: AuthEvent | { readonly kind: "restored" }): void {
    this.deps.authenticator.note(event);
    if (event.kind === "auth-token") return;
    this.changes++;
    for (const listener of this.listeners) listener();
  }

  private async leasesRejection(
    context: CallContext,
    leases: readonly bigint[],
  ): Promise<AuthRejectionCode | null> {
    const before = this.changes;
    if (this.view.authorizeAdmin(this.current(context)?.principal ?? null) === null) return null;
    for (let from = 0; from < leases.length; from += leasesPerStep) {
      if (from > 0) await this.deps.nextTurn();
      const principal = this.current(context)?.principal ?? null;
      for (const id of leases.slice(from, from + leasesPerStep)) {
        const code = this.view.authorizeLease(principal, id, "read");
        if (code !== null) return code;
      }
    }
    return this.changes === before ? null : "auth-revision-old";
  }

  /** Admits every watch message. As in etcd, errors are reported on the stream. */
  private async admitWatch(rule: AccessRule, request: object, context: CallContext): Promise<void> {
    const bound = context.identity;
    try {
      await this.admitKnown(rule, request, context, await this.identify(rule, context), bound);
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      context.refusal = error;
    }
  }

  /** A stream that was opened before authentication was enabled may have a token all the same. */
  private identifyNow(context: CallContext): Identity | null {
    const identified = this.deps.authenticator.identify(context, this.changes, false);
    if (!(identified instanceof Promise)) {
      context.identity = identified;
      return identified;
    }
    identified.catch(() => undefined);
    return null;
  }

  private identify(rule: AccessRule, context: CallContext): Identity | null | Promise<Identity | null> {
    if (context.identity !== null) return this.current(context);
    return this.deps.authenticator.identify(context, this.changes, countsRevision(rule));
  }

  private admitKnown(
    rule: AccessRule,
    request: object,
    context: CallContext,
    identity: Identity | null,
    bound: Identity | null,
  ): void | Promise<void> {
    const { userLimit } = this.deps;
    if (context.account !== undefined) context.account.client.user = identity?.user ?? null;
    if (identity !== null && userLimit !== null && !userLimit.take(bucketOf(identity.user, context)))
      throw etcdError("tooManyRequests");
    const code = this.judge(rule, request, context, identity);
    if (code === null && !rule.isLocal) return;
    let confirmed: Promise<unknown>;
    if (!this.table.usesLocalUsers(context)) confirmed = this.deps.confirm();
    else confirmed = code === null ? this.confirmUsers(false) : this.deps.catchUp();
    // A user's other requests fail for lack of a quorum, which is retried, and not for a permission that may have been granted.
    if (code !== null && (identity === null || rule.isLocal))
      confirmed = confirmed.catch(() => Promise.reject(rejectionError(code)));
    return confirmed.then(() => this.recheck(rule, request, context, bound));
  }

  private judge(
    rule: AccessRule,
    request: object,
    context: CallContext,
    identity: Identity | null,
  ): AuthRejectionCode | null {
    // Authentication may have been disabled while the caller was identified.
    this.demandOpenPort(context);
    context.identity = identity;
    return rule.judge(this.view, identity?.principal ?? null, request);
  }

  private async recheck(
    rule: AccessRule,
    request: object,
    context: CallContext,
    bound: Identity | null,
  ): Promise<void> {
    if (!this.view.enabled) return this.demandOpenPort(context);
    context.identity = bound;
    const code = this.judge(rule, request, context, await this.identify(rule, context));
    if (code !== null) throw rejectionError(code);
  }
}

/** Essential calls have a rate limit of their own, which a client's other calls cannot use up. */
function bucketOf(name: string, { account }: CallContext): string {
  return account?.isEssential === true ? `\0${name}` : name;
}
