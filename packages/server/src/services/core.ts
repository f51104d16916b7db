/**
 * The context that all handlers share: the member, settings, clock, access control and response header.
 */

import type { Archiver } from "@quorate/archive";
import type { MemoryBudget } from "@quorate/budget";
import type { ResponseHeader } from "@quorate/etcd-api";
import type { MemberClock, MemberSeams } from "@quorate/member";
import type { CallContext } from "@quorate/rpc";
import type { RejectionCode, Response, Result } from "@quorate/store";
import type { StoreCallOptions, StoreMember } from "@quorate/store-member";
import type { AccessControl } from "../auth/access-control.ts";
import type { AccessRule } from "../auth/access-rule.ts";
import type { AuditSink } from "../auth/audit.ts";
import type { AuditTrail } from "../auth/audit-trail.ts";
import type { LoginService } from "../auth/login-service.ts";
import type { LogoutService } from "../auth/logout-service.ts";
import { makeAuth } from "../auth/make-auth.ts";
import type { PasswordThread } from "../auth/password-thread.ts";
import type { FillRandom } from "../encryption/value-cipher.ts";
import { etcdError, rejectionError } from "../protocol/error-table.ts";
import { type BaseSettings, requestTimeoutMs, type ServerSettings } from "../settings.ts";

/** The dependencies of {@link ServerCore}. */
export type ServerCoreDeps<Settings extends BaseSettings = ServerSettings> = {
  readonly storeMember: StoreMember;
  readonly settings: Settings;
  readonly clock: MemberClock;
  /** Unix time in milliseconds, for the expiry of signed tokens. */
  readonly wallNow: () => number;
  /** The source of tokens. In production it must be cryptographically secure. */
  readonly random: MemberSeams["random"];
  readonly fillRandom: FillRandom;
  readonly clusterId: bigint;
  /** Where passwords are hashed. */
  readonly passwords: PasswordThread;
  /** Receives audit records; null disables auditing. */
  readonly auditSink: AuditSink | null;
  /** The access rules of the plug-ins' methods. */
  readonly plugInRules: readonly AccessRule[];
  /** Default: none. */
  readonly budget?: MemoryBudget;
};

/** State that is not in the log, and that snapshots, backups and the archive include. */
export type SnapshotSection = {
  /** Rises when the contents change. */
  readonly version: () => number;
  readonly read: () => AsyncIterable<Uint8Array>;
};

/** A core for the services that need only the base settings. */
export type BaseCore = ServerCore<BaseSettings>;

/** The core of one server. */
export class ServerCore<Settings extends BaseSettings = ServerSettings> {
  readonly storeMember: StoreMember;
  readonly settings: Settings;
  readonly clock: MemberClock;
  readonly random: MemberSeams["random"];
  readonly fillRandom: FillRandom;
  readonly wallNow: () => number;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly budget: MemoryBudget | null;
  readonly access: AccessControl;
  readonly audit: AuditTrail;
  readonly login: LoginService;
  readonly logout: LogoutService;
  /** How long the server itself waits for what a request needs. */
  readonly requestTimeoutMs: number;
  /** Empty unless a plug-in sets it in its `start`. */
  registrySection: SnapshotSection = { version: () => 0, async *read() {} };
  /** Null if the server has no archive. @internal */
  archive: Archiver | null = null;

  constructor(deps: ServerCoreDeps<Settings>) {
    this.storeMember = deps.storeMember;
    this.settings = deps.settings;
    this.clock = deps.clock;
    this.random = deps.random;
    this.fillRandom = deps.fillRandom;
    this.wallNow = deps.wallNow;
    this.budget = deps.budget ?? null;
    if (this.budget !== null) this.budget.pool.countLeases = () => deps.storeMember.store.leases.size;
    this.clusterId = deps.clusterId;
    this.memberId = BigInt(deps.storeMember.member.id);
    this.requestTimeoutMs = requestTimeoutMs(deps.settings);
    const { access, audit, login, logout } = makeAuth(deps, this.requestTimeoutMs);
    this.access = access;
    this.audit = audit;
    this.login = login;
    this.logout = logout;
  }

  /** The current revision. */
  get revision(): number {
    return this.storeMember.store.revision;
  }

  /** The header of a response. */
  header(revision: number): ResponseHeader {
    return {
      clusterId: this.clusterId,
      memberId: this.memberId,
      revision,
      raftTerm: this.storeMember.member.term,
      // 0 is left to the servers that record no such start.
      lostUntilMs: Math.max(1, this.storeMember.store.startRecord.atMs),
    };
  }

  /**
   * Returns the timeout (the client's, capped at the server's), the principal and the account for a call to the member.
   * @throws RpcError if the caller's identity is no longer valid
   */
  callOptions(context: CallContext): StoreCallOptions {
    const { timeoutMs } = context;
    // What a handler does after its call has ended is clean-up, which must not be dropped.
    const account = context.account?.isClosed === false ? context.account : undefined;
    const principal = this.access.current(context)?.principal ?? null;
    const isSooner = timeoutMs !== null && timeoutMs < this.requestTimeoutMs;
    return isSooner ? { principal, account, timeoutMs } : { principal, account };
  }

  /**
   * Runs an operation as the caller and returns its response. If it is rejected, without effect, only because users
   * or roles changed after admission, the caller is authenticated again and the operation is retried, until
   * the request timeout. A fixed number of attempts would not outlast a script that creates several users.
   * @throws RpcError if the operation is rejected; MemberError
   */
  asCaller<Value>(
    context: CallContext,
    ask: (options: StoreCallOptions) => Promise<Result<Value>>,
  ): Promise<Value> {
    return this.respond(context, ask, unchanged);
  }

  /** Like {@link asCaller}, and converts the response. For frequent calls, where another promise has a measurable cost. */
  async respond<Value, Converted>(
    context: CallContext,
    ask: (options: StoreCallOptions) => Promise<Result<Value>>,
    convert: (response: Value) => Converted,
  ): Promise<Converted> {
    let endMs: number | null = null;
    for (;;) {
      const options = this.callOptions(context);
      const used = context.identity;
      // A handler does not keep the rows of its previous operation.
      options.account?.releaseBuilt();
      const result = await ask(options);
      if (result.ok) return convert(result.response);
      if (!isOutdated(result.code) || !(await this.access.hasChanged(context, used)))
        throw rejectionError(result.code);
      endMs ??= this.clock.now() + (options.timeoutMs ?? this.requestTimeoutMs);
      if (this.clock.now() >= endMs) throw etcdError("tooManyRequests");
    }
  }

  /** Whether a leader is known. Without its lease on the archive, a member treats clients as if it knew none. */
  get hasLeader(): boolean {
    return this.storeMember.member.lead !== 0 && this.archive?.isServing !== false;
  }

  /** Whether this member is a permanent learner. A member added as a voter serves from the start, through the leader. */
  get isLearner(): boolean {
    return this.storeMember.member.isLearner;
  }
}

function unchanged<Value>(value: Value): Value {
  return value;
}

/** Whether a rejection may be caused by an admission just before users or roles changed. */
function isOutdated(code: RejectionCode): boolean {
  return code === "auth-revision-old" || code === "user-empty";
}

/** The response of a command, which has the kind that belongs to it. */
export function ofKind<Kind extends Response["kind"]>(
  kind: Kind,
  response: Response,
): Extract<Response, { kind: Kind }> {
  if (response.kind !== kind) throw new Error(`a ${kind} returned ${response.kind}`);
  return response as Extract<Response, { kind: Kind }>;
}
