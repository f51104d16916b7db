/**
 * The handle of a running server, which `assembly/assemble-server.ts` creates.
 */

import type { Socket } from "node:net";
import type { MemoryBudget } from "@quorate/budget";
import type { RegistryApi } from "@quorate/registry-server";
import type { CallReceiver, CallWire } from "@quorate/rpc";
import type { Callers } from "@quorate/server";
import type { StoreMember } from "@quorate/store-member";
import type { StoreServer } from "./assembly/store-server.ts";
import type { LockMetrics } from "./metrics/lock-metrics.ts";
import type { ScheduleMetrics } from "./metrics/schedule-metrics.ts";
import type { ShardMetrics } from "./metrics/shard-metrics.ts";

/** One running server. */
export class Server {
  readonly storeMember: StoreMember;
  /** Authenticates and admits requests from other front ends, such as Consul's API. */
  readonly callers: Callers;
  private readonly deps: ServerDeps;
  private stopping: Promise<void> | null = null;

  /** Use {@link startServer}. */
  constructor(deps: ServerDeps) {
    this.deps = deps;
    this.storeMember = deps.storeMember;
    this.callers = deps.callers;
  }

  /** The service registry, for other front ends. */
  get registry(): RegistryApi {
    return this.deps.registry;
  }

  /** The metrics of the schedules of `join()`. @internal */
  get schedules(): ScheduleMetrics {
    return this.deps.schedules;
  }

  /** The metrics of the locks and rate limits of `join()`. @internal */
  get locks(): LockMetrics {
    return this.deps.locks;
  }

  /** The metrics of the shards of `join()`. @internal */
  get shards(): ShardMetrics {
    return this.deps.shards;
  }

  /** The memory budget that all front ends share. @internal */
  get budget(): MemoryBudget {
    return this.deps.budget;
  }

  /** Why the client ports reject anonymous callers, with the remedy. Null if they do not. @internal */
  get portsProblem(): string | null {
    return this.callers.ports.error?.message ?? null;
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
    const { consul, stop } = this.deps;
    // Its blocking queries need a running member to complete.
    if (consul !== null) await consul.stop();
    await stop();
  }
}

type ServerDeps = StoreServer & {
  readonly registry: RegistryApi;
  readonly schedules: ScheduleMetrics;
  readonly locks: LockMetrics;
  readonly shards: ShardMetrics;
  /** Consul's API and DNS, if they are enabled. */
  readonly consul: { stop(): Promise<void> } | null;
};
