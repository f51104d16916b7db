/**
 * One incarnation of an instance on etcd: a key on a lease, which the client renews.
 */

import { ClientError, type Lease, type WatchBatch } from "@quorate/client";
import { pause } from "@quorate/foundation";
import type { Health } from "@quorate/registry";
import type { Context } from "../settings.ts";
import type { Incarnation } from "./backend.ts";

/** The dependencies of a {@link LeasedIncarnation}. */
export type LeasedIncarnationDeps = {
  readonly context: Context;
  readonly id: string;
  readonly key: string;
  readonly fence: number;
  readonly lease: Lease;
  readonly stopMs: number;
  /** Writes the status to the key. */
  readonly write: (status: Health, output: string) => Promise<unknown>;
};

const retryMs = 500;

/** Ends when its lease is about to expire, or when another client deletes its key. */
export class LeasedIncarnation implements Incarnation {
  readonly fence: number;
  readonly record = null;
  readonly signal: AbortSignal;
  /** Set before this process deletes the key itself. */
  isDrained = false;
  private readonly deps: LeasedIncarnationDeps;
  private readonly ending = new AbortController();
  private lastExpiryMs = 0;
  /** The latest status that is not written yet. */
  private unwritten: { readonly status: Health; readonly output: string } | null = null;

  constructor(deps: LeasedIncarnationDeps) {
    this.deps = deps;
    this.fence = deps.fence;
    this.signal = this.ending.signal;
    void this.watchLease();
    void this.watchKey();
  }

  get expiresAtMs(): number {
    const { lease, context } = this.deps;
    if (lease.isHeld()) this.lastExpiryMs = context.clock.now() + lease.remainingMs();
    return this.lastExpiryMs;
  }

  report(status: Health, output: string): void {
    const isWriting = this.unwritten !== null;
    this.unwritten = { status, output };
    if (!isWriting) void this.writeStatus();
  }

  end(): void {
    this.ending.abort(new ClientError("closed", `${this.deps.id} has stopped reporting`));
  }

  /** Ends the incarnation and removes its key and its role. Throws ClientError. */
  revoke(): Promise<void> {
    this.end();
    return this.deps.lease.revoke();
  }

  /** Writes one status at a time, until the latest is written. */
  private async writeStatus(): Promise<void> {
    const { write, context } = this.deps;
    for (let next = this.unwritten; next !== null && !this.signal.aborted; next = this.unwritten) {
      try {
        await write(next.status, next.output);
        if (this.unwritten === next) this.unwritten = null;
      } catch {
        await pause(context.clock, retryMs, this.signal);
      }
    }
  }

  private async watchLease(): Promise<void> {
    const { id, lease, stopMs, context } = this.deps;
    const over = AbortSignal.any([this.signal, lease.signal]);
    do await pause(context.clock, this.expiresAtMs - stopMs - context.clock.now(), over);
    while (!over.aborted && lease.remainingMs() > stopMs);
    const late = new ClientError(
      "lease-lost",
      `${id} may expire soon: its lease was not renewed in time; the cluster was out of reach, or the event loop was blocked`,
    );
    await this.lose(lease.signal.aborted ? (lease.signal.reason as ClientError) : late);
  }

  private async watchKey(): Promise<void> {
    const { id, key, fence, context } = this.deps;
    const { client, clock } = context;
    const { signal } = this;
    while (!signal.aborted && !this.isDrained) {
      try {
        const { keyValues, revision } = await client.range({ key }, { signal });
        if (keyValues[0]?.createRevision !== fence) break;
        const watch = client.watch({ key, startRevision: revision + 1, without: "puts", signal });
        for await (const { events } of watch as AsyncIterable<WatchBatch>) if (events.length > 0) break;
      } catch {
        await pause(clock, retryMs, signal);
      }
    }
    if (!this.isDrained) await this.lose(new ClientError("lease-lost", `${id} is gone from the registry`));
  }

  /** Keeps the lease, and with it the role, for as long as the process needs to stop its work. */
  private async lose(error: ClientError): Promise<void> {
    if (this.signal.aborted) return;
    const { lease, stopMs, context } = this.deps;
    this.ending.abort(error);
    await pause(context.clock, stopMs, lease.signal);
    await lease[Symbol.asyncDispose]();
  }
}
