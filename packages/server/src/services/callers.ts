/**
 * Authenticates requests of other APIs than gRPC and its gateway, with the same users, tokens, rate limits and audit
 * log.
 *
 * Such an API may receive a password with every request, whereas etcd's clients log in once; see `password-logins.ts`.
 */

import type { CallAccount } from "@quorate/budget";
import type { CallContext } from "@quorate/rpc";
import type { Result } from "@quorate/store";
import type { StoreCallOptions } from "@quorate/store-member";
import { outsidePath, quorumFreeMark } from "../auth/access-table.ts";
import type { ClientPorts } from "../auth/client-ports.ts";
import { OriginGuard } from "../auth/origin-guard.ts";
import { splitCredentials } from "../auth/password-logins.ts";
import { etcdError, rejectionError } from "../protocol/error-table.ts";
import { LineLimit } from "../rpc-log.ts";
import type { Logger } from "../server-log.ts";
import type { BaseCore } from "./core.ts";
import { type KeyCaller, makeKeyCaller } from "./key-caller.ts";
import { requesterOf } from "./requester.ts";

/** A request of another API, before authentication. */
export type OutsideRequest = {
  /** The subject of the request, for the audit log. It must contain no values or secrets. */
  readonly what: string;
  /** A token or `name:password`. Null for an anonymous request. */
  readonly credentials: string | null;
  /** The user by client certificate, which counts without `credentials`. @internal */
  readonly certificateName?: string | null;
  /** See `CallContext.isTrusted`. Default false. @internal */
  readonly isTrusted?: boolean;
  /** `address:port` of the client. */
  readonly peer: string;
  /** The request concerns only the registry: its password is checked against this member's copy of the users. Default false. */
  readonly isForRegistry?: boolean;
  /** The change can end an outage, so a member without a leader authorizes it by its own copy of the users. Default false. */
  readonly endsOutage?: boolean;
  /** The request's part of the memory budget. @internal */
  readonly account?: CallAccount | undefined;
};

/** An admitted caller. */
export type Caller = {
  /** Null for an anonymous caller, which is admitted while authentication is disabled. */
  readonly user: string | null;
  /**
   * Runs an operation as the caller, and retries it if users or roles changed meanwhile.
   * @throws RpcError if the operation is rejected; MemberError
   */
  ask<Answer>(operation: (options: StoreCallOptions) => Promise<Result<Answer>>): Promise<Answer>;
};

/** An admitted caller, also in the form that `Server.registry` requires. */
export type AdmittedCaller = Caller & { readonly registry: KeyCaller };

/** Never aborted: other APIs cancel their own requests. */
const { signal } = new AbortController();
const originCharsMax = 300;

/** Authenticates requests of other APIs, such as Consul's. */
export class Callers {
  /** Which web pages may call. */
  readonly origins: OriginGuard;
  private readonly core: BaseCore;
  private readonly log: Logger;
  private readonly lines: LineLimit;

  constructor(core: BaseCore, log: Logger = () => undefined) {
    this.core = core;
    this.log = log;
    this.lines = new LineLimit(() => core.clock.now());
    this.origins = new OriginGuard(core.settings, (origin) => this.warnOfForeignPage(origin));
  }

  /**
   * Warns of a web page that only `--cors *` allows, unless it has to authenticate.
   * @internal
   */
  warnOfForeignPage(origin: string): void {
    if (this.needsLogin || this.ports.error !== null || this.lines.take("") === null) return;
    this.log(
      "foreign-page-allowed",
      "a web page of another origin called this member, and can read and write all keys; replace * in --cors with the origins that you trust, or enable authentication",
      { origin: origin.slice(0, originCharsMax) },
    );
  }

  /**
   * The member's client ports, to which a front end adds its own.
   * @internal
   */
  get ports(): ClientPorts {
    return this.core.access.ports;
  }

  /**
   * Whether authentication is enabled.
   * @internal
   */
  get needsLogin(): boolean {
    return this.core.access.view.enabled;
  }

  /**
   * Whether a request's credentials are those of a user. None are while authentication is disabled.
   * @internal
   */
  async isUser(request: OutsideRequest): Promise<boolean> {
    if (!this.needsLogin || request.credentials === null) return false;
    return this.admit(request).then(
      ({ user }) => user !== null,
      () => false,
    );
  }

  /**
   * Authenticates and admits a request.
   * @throws RpcError if it is rejected; MemberError
   */
  async admit(request: OutsideRequest): Promise<AdmittedCaller> {
    const context = await this.identify(request);
    const { core } = this;
    return {
      user: context.identity?.user ?? null,
      ask: (operation) => this.recorded(request, context, () => this.ask(context, operation)),
      registry: makeKeyCaller(core, context),
    };
  }

  /**
   * Admits only users with the root role, or any caller while authentication is disabled.
   * @throws RpcError if the request is rejected; MemberError
   */
  async admitRoot(request: OutsideRequest): Promise<void> {
    await this.administer(request, false, async () => undefined);
  }

  /**
   * Runs an operation that requires root while authentication is enabled. With `isChange`, the operation is a change and
   * its outcome is audited. `run` receives a description of the caller.
   * @throws RpcError; MemberError; whatever `run` throws
   */
  async administer<Answer>(
    request: OutsideRequest,
    isChange: boolean,
    run: (by: string) => Promise<Answer>,
  ): Promise<Answer> {
    // The store never checks these requests, so a revoked password or role must have been applied here first.
    const { access } = this.core;
    if (isChange || access.view.enabled) await access.confirmUsers(isChange && request.endsOutage !== true);
    const context = await this.identifyRoot(request);
    const by = requesterOf({ identity: context.identity, peer: request.peer });
    return isChange ? this.core.audit.administered(request, context, () => run(by)) : run(by);
  }

  /** Admission has not checked this operation's permissions, so a denial may be due to a grant that is not applied here yet. */
  private async ask<Answer>(
    context: CallContext,
    operation: (options: StoreCallOptions) => Promise<Result<Answer>>,
  ): Promise<Answer> {
    const { core } = this;
    try {
      return await core.asCaller(context, operation);
    } catch (error) {
      if (error === etcdError("invalidAuthToken") && context.identity?.by === "password") {
        // The user's password was set meanwhile, possibly to the same text.
        const fresh: CallContext = { ...context, identity: null };
        await core.access.admit(outsidePath, {}, fresh);
        context.identity = fresh.identity;
        return this.ask(context, operation);
      }
      if (error !== etcdError("permissionDenied") || !(await core.access.catchUp())) throw error;
      return core.asCaller(context, operation);
    }
  }

  private async identifyRoot(request: OutsideRequest): Promise<CallContext> {
    const { core } = this;
    const isPassword = request.credentials?.includes(":") === true && core.access.view.enabled;
    if (isPassword && !core.hasLeader) return this.recognizeRoot(request, request.credentials);
    const context = await this.identify(request);
    await this.recorded(request, context, () =>
      this.ask(context, async ({ principal = null }) => {
        const code = core.access.view.authorizeAdmin(principal);
        return code === null ? { ok: true, response: null } : { ok: false, code };
      }),
    );
    return context;
  }

  /**
   * Logins need a leader, but operators need access most when there is none. The password is therefore checked
   * against this member's copy of the users, for this request only.
   */
  private async recognizeRoot(request: OutsideRequest, credentials: string): Promise<CallContext> {
    const { login, access } = this.core;
    const context = contextOf(request);
    const [name, password] = splitCredentials(credentials);
    return this.recorded(request, context, async () => {
      context.identity = await login.recognize(name, password, request.peer);
      const code = access.view.authorizeAdmin(context.identity.principal);
      if (code !== null) throw rejectionError(code);
      return context;
    });
  }

  /** Authenticates the request and returns its context. */
  private async identify(request: OutsideRequest): Promise<CallContext> {
    const context = contextOf(request);
    await this.recorded(request, context, async () => this.core.access.admit(outsidePath, request, context));
    return context;
  }

  private async recorded<Value>(
    request: OutsideRequest,
    context: CallContext,
    run: () => Promise<Value>,
  ): Promise<Value> {
    try {
      return await run();
    } catch (error) {
      this.core.audit.refused(request, context, error);
      throw error;
    }
  }
}

function contextOf({
  peer,
  credentials,
  certificateName = null,
  isTrusted = false,
  account,
  isForRegistry = false,
}: OutsideRequest): CallContext {
  const isPassword = credentials?.includes(":") === true;
  const metadata = (name: string): string | null => {
    if (name === "token") return isPassword ? null : credentials;
    if (name === quorumFreeMark) return isForRegistry ? "true" : null;
    if (name !== "authorization" || !isPassword) return null;
    return `Basic ${Buffer.from(credentials).toString("base64")}`;
  };
  return {
    path: outsidePath,
    metadata,
    peer,
    certificateName,
    isTrusted,
    via: "http",
    timeoutMs: null,
    signal,
    account,
    identity: null,
    refusal: null,
  };
}
