/**
 * Users and roles on a store member: linearizable queries, permission checks for reads, and change listeners. Changes
 * go through `StoreMember.execute` like all other commands.
 */

import type { CallAccount } from "@quorate/budget";
import type { CallOptions } from "@quorate/member";
import {
  type AuthEvent,
  type AuthorizedRequest,
  type AuthRejectionCode,
  type AuthRole,
  type AuthStatus,
  type AuthUser,
  type AuthView,
  type Command,
  encodeCommand,
  encodeInSteps,
  type Principal,
  type Result,
  type Store,
  type StoreEvent,
} from "@quorate/store";

/** Options of a call to the store. */
export type StoreCallOptions = CallOptions & {
  /** The caller. If omitted or null, an anonymous client, which may do everything while authentication is disabled. */
  readonly principal?: Principal | null;
  /** The client's call, which then gets its turn and its memory from the member's budget. @internal */
  readonly account?: CallAccount | undefined;
};

/** The authentication status; `revision` is the store's, for response headers. */
export type AuthStatusResult = AuthStatus & { readonly revision: number };
/** A user, and the store's revision at the time of the read. */
export type AuthUserResult = { readonly revision: number; readonly user: AuthUser };
/** A role, and the store's revision at the time of the read. */
export type AuthRoleResult = { readonly revision: number; readonly role: AuthRole };
/** The names of all users or all roles, and the store's revision at the time of the read. */
export type AuthNamesResult = { readonly revision: number; readonly names: readonly string[] };

/**
 * Notified of each {@link AuthEvent}, and when a snapshot replaces the whole state. It is called during apply, so it
 * must only record the event.
 */
export type AuthListener = (event: AuthEvent | { readonly kind: "restored" }) => void;

/** Runs a query once everything acknowledged before the call is applied here. @throws MemberError */
export type LinearizableRead = <Value>(look: () => Value, options: CallOptions) => Promise<Value>;

/** One member's queries and notifications about users and roles. */
export class AuthCalls {
  /** Users, roles and permission checks at this member's applied index. */
  readonly view: AuthView;
  private readonly store: Store;
  private readonly read: LinearizableRead;
  private readonly listeners = new Set<AuthListener>();

  constructor(store: Store, read: LinearizableRead) {
    this.view = store.auth;
    this.store = store;
    this.read = read;
  }

  /**
   * Whether authentication is enabled, and the revision of users and roles. Needs no permission. @throws MemberError
   */
  status(options: StoreCallOptions = {}): Promise<AuthStatusResult> {
    return this.read(() => ({ revision: this.store.revision, ...this.view.status() }), options);
  }

  /** A user; for root and the user itself. @throws MemberError */
  user(name: string, options: StoreCallOptions = {}): Promise<Result<AuthUserResult>> {
    const check = (): AuthRejectionCode | null => this.view.authorizeUserGet(principalOf(options), name);
    return this.query(check, options, (revision) => {
      const user = this.view.user(name);
      return user === null ? "user-not-found" : { revision, user };
    });
  }

  /** Names of all users; for root. @throws MemberError */
  users(options: StoreCallOptions = {}): Promise<Result<AuthNamesResult>> {
    const check = (): AuthRejectionCode | null => this.view.authorizeAdmin(principalOf(options));
    return this.query(check, options, (revision) => ({ revision, names: this.view.users() }));
  }

  /** Reads a role; permitted to root and to users that have it. @throws MemberError */
  role(name: string, options: StoreCallOptions = {}): Promise<Result<AuthRoleResult>> {
    const check = (): AuthRejectionCode | null => this.view.authorizeRoleGet(principalOf(options), name);
    return this.query(check, options, (revision) => {
      const role = this.view.role(name);
      return role === null ? "role-not-found" : { revision, role };
    });
  }

  /** Names of all roles; for root. @throws MemberError */
  roles(options: StoreCallOptions = {}): Promise<Result<AuthNamesResult>> {
    const check = (): AuthRejectionCode | null => this.view.authorizeAdmin(principalOf(options));
    return this.query(check, options, (revision) => ({ revision, names: this.view.roles() }));
  }

  /** Reports changes as they are applied here, until the returned function is called. */
  subscribe(listener: AuthListener): () => void {
    this.listeners.add(listener);
    return () => {
      this.listeners.delete(listener);
    };
  }

  /** Executes a read if the caller is permitted to, by the permissions of the same moment. */
  guard<Response>(
    request: AuthorizedRequest,
    { principal = null }: StoreCallOptions,
    look: () => Result<Response>,
  ): Result<Response> {
    const code = this.view.authorize(principal, request);
    return code === null ? look() : { ok: false, code };
  }

  /**
   * Encodes a command with its caller. Until the first user exists the caller is omitted, so that members without
   * authentication can read the log. A command that races with the creation of the first user counts as anonymous.
   */
  encode(command: Command, principal: Principal | null): Uint8Array {
    return encodeCommand(command, this.attributed(principal));
  }

  /** {@link encode} for a command that is long, a part at a time. */
  encodeInSteps(command: Command, principal: Principal | null): Generator<void, Uint8Array, void> {
    return encodeInSteps(command, this.attributed(principal));
  }

  private attributed(principal: Principal | null): Principal | null {
    return this.view.revision === 1 ? null : principal;
  }

  /** Forwards events about users and roles. Called inside apply. */
  note(event: StoreEvent): void {
    const { kind } = event;
    if (
      kind !== "auth-changed" &&
      kind !== "auth-token" &&
      kind !== "auth-token-ended" &&
      kind !== "restored"
    )
      return;
    const told = event.kind === "restored" ? ({ kind: "restored" } as const) : event;
    for (const listener of [...this.listeners]) listener(told);
  }

  private query<Answer extends object>(
    check: () => AuthRejectionCode | null,
    options: StoreCallOptions,
    look: (revision: number) => Answer | AuthRejectionCode,
  ): Promise<Result<Answer>> {
    return this.read((): Result<Answer> => {
      const code = check();
      if (code !== null) return { ok: false, code };
      const answer = look(this.store.revision);
      return typeof answer === "string" ? { ok: false, code: answer } : { ok: true, response: answer };
    }, options);
  }
}

function principalOf(options: StoreCallOptions): Principal | null {
  return options.principal ?? null;
}
