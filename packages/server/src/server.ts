/**
 * The handle of a running server, and the options for observing one. `@quorate/daemon` assembles it.
 */

import type { Socket } from "node:net";
import type { MemoryBudget } from "@quorate/budget";
import type {
  InitHandler,
  Member,
  MemberTracer,
  ReplicaRole,
  SourcedEvent,
  StartLimits,
} from "@quorate/member";
import type { RegistryApi, RegistryHost } from "@quorate/registry-server";
import type { CallReceiver, CallTracer, CallWire, RpcServer } from "@quorate/rpc";
import type { StoreEvent } from "@quorate/store";
import type { StoreMember } from "@quorate/store-member";
import type { AuditSink } from "./auth/audit.ts";
import type { Keyring } from "./encryption/keyring.ts";
import type { MemberHealth } from "./health/member-health.ts";
import type { ScheduleMetrics } from "./metrics/schedule-metrics.ts";
import { etcdError } from "./protocol/error-table.ts";
import type { ServerLog } from "./server-log.ts";
import type { Callers } from "./services/callers.ts";
import type { Teardown } from "./teardown.ts";

/** How long calls in progress may continue during a shutdown. */
const stopGraceMs = 5000;

/** The tracers of a server's calls and of its member. */
export type Tracing = { readonly calls: CallTracer; readonly member: MemberTracer };

/** Listeners for a server's logs, events and traces, and its behaviour on failure. */
export type ServerOptions = StartLimits & {
  /** The memory that the registry may take even if the budget has less room. Default 0. @internal */
  readonly registryBytesMin?: number;
  /** Receives log lines, each with a stable code in `fields.event`. Default: none. */
  readonly log?: ServerLog;
  /** Returns the latest log lines, which `/debug/report` serves to administrators. Default: none. */
  readonly recentLog?: () => readonly string[];
  /** Receives the events of the member, its core and its links. Must not throw. Default: none. */
  readonly onEvent?: (event: SourcedEvent) => void;
  /** Whether the events include two for each Raft message, at a tenth of a lightly loaded member's CPU time. Default true. */
  readonly messageEvents?: boolean;
  /** Receives the events of the store. Must not throw. Default: none. */
  readonly onStoreEvent?: (event: StoreEvent) => void;
  /** Receives the records of the audit log. Must not throw. Default: none. */
  readonly onAudit?: AuditSink;
  /** Enables tracing. Default: none. @internal */
  readonly tracing?: Tracing;
  /** Whether the process prints one line and exits with code 70 when the member fails. Default true; see `failed`. */
  readonly exitOnFailure?: boolean;
  /** Set by `join()`. @internal */
  readonly replica?: ReplicaRole | undefined;
  /** Whether the member founds a cluster only on an order, whatever its settings say. @internal */
  readonly awaitsInit?: boolean | undefined;
  /** The source of such orders. @internal */
  readonly init?: InitHandler | undefined;
  /** When the process got `bootstrapUntil`, in milliseconds since 1970, if it starts the server more than once. @internal */
  readonly configuredAtMs?: number;
  /** Called as soon as the member runs, which is before the start has found a leader. @internal */
  readonly onMember?: (member: Member<unknown>) => void;
};

/** One running server. */
export class Server {
  readonly storeMember: StoreMember;
  /** Authenticates and admits requests from other front ends, such as Consul's API. */
  readonly callers: Callers;
  private readonly deps: ServerDeps;
  private stopping: Promise<void> | null = null;

  /** Use {@link startServer}. */
  constructor(deps: ServerDeps, storeMember: StoreMember) {
    this.deps = deps;
    this.storeMember = storeMember;
    this.callers = deps.callers;
  }

  /** The service registry, for other front ends. */
  get registry(): RegistryApi {
    return this.deps.registry.api;
  }

  /** The metrics of the schedules of `join()`. @internal */
  get schedules(): ScheduleMetrics {
    return this.deps.schedules;
  }

  /** The memory budget that all front ends share. @internal */
  get budget(): MemoryBudget {
    return this.deps.budget;
  }

  /** The client URLs, with the ports that were actually bound. */
  get urls(): readonly string[] {
    return this.deps.rpc.urls;
  }

  /** The advertised peer URLs, with the port that the system chose in place of port 0. */
  get peerUrls(): readonly string[] {
    return this.storeMember.member.addresses.map((address) => `${this.deps.peerScheme}://${address}`);
  }

  /** The URLs that serve only metrics and health checks. */
  get metricsUrls(): readonly string[] {
    return this.deps.rpc.metricsUrls;
  }

  /** Resolves with the cause when the member fails, for example on a write error. The caller must then stop the server. */
  get failed(): Promise<Error> {
    return this.storeMember.member.failed;
  }

  /**
   * Starts a gRPC call that comes from this process; see `RpcServer.acceptLocalCall`.
   * @internal
   */
  acceptLocalCall(
    path: string,
    rawHeaders: readonly string[],
    wire: CallWire,
    peer?: string,
  ): CallReceiver | null {
    return this.deps.rpc.acceptLocalCall(path, rawHeaders, wire, peer);
  }

  /** Serves a connection from another source as one to a client port without TLS. @internal */
  acceptLocalConnection(socket: Socket): void {
    this.deps.rpc.acceptLocalConnection(socket);
  }

  /** Reloads the certificates for client connections. On failure it logs the cause, keeps the old ones and returns false. */
  reloadTls(): Promise<boolean> {
    return this.deps.rpc.reloadTls();
  }

  /** Reloads the encryption keys. On failure it logs the cause, keeps the old ones and returns false. */
  async reloadEncryptionKeys(): Promise<boolean> {
    return (await this.deps.keyring?.reload()) ?? true;
  }

  /**
   * Shuts down gracefully: transfers leadership, rejects new calls, ends streams as unavailable, gives other calls 5 s to finish,
   * and makes the applied state durable. Safe to call twice.
   */
  stop(): Promise<void> {
    this.stopping ??= this.stopOnce();
    return this.stopping;
  }

  /** Begins an upload to the archive, if there is one, without waiting for the next regular one. @internal */
  flushArchive(): void {
    this.deps.flushArchive();
  }

  /** Calls {@link stop}, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  private async stopOnce(): Promise<void> {
    const { rpc, health, teardown, consul } = this.deps;
    // Its blocking queries need a running member to complete.
    if (consul !== null) await consul.stop();
    health.refusal = "the server is stopping";
    // Leadership moves first, so that the next leader can serve the disconnected clients immediately.
    const { member } = this.storeMember;
    await member.handover?.complete();
    if (member.isLeader) await member.stepDown({ force: true }).catch(() => undefined);
    this.deps.endRecordings();
    await rpc.stop(stopGraceMs, etcdError("serverStopped"));
    await teardown.run();
  }
}

type ServerDeps = {
  readonly rpc: RpcServer;
  readonly budget: MemoryBudget;
  readonly peerScheme: "http" | "https";
  readonly health: MemberHealth;
  readonly callers: Callers;
  readonly registry: RegistryHost;
  readonly schedules: ScheduleMetrics;
  readonly keyring: Keyring | null;
  /** Consul's API and DNS, if they are enabled. */
  readonly consul: { stop(): Promise<void> } | null;
  readonly endRecordings: () => void;
  readonly flushArchive: () => void;
  /** Stops everything behind the listeners. */
  readonly teardown: Teardown;
};
