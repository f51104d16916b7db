/**
 * Sends the writes of a client's schedules. Those that have to wait for earlier ones share a transaction, and so a log entry.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { closedError, toClientError } from "@quorate/etcd-client/error";
import type { Operation } from "@quorate/etcd-client/operation";
import { beginTxn, type Txn } from "@quorate/etcd-client/txn";
import type { Coordinator } from "../coordinator.ts";

/** A transaction on the keys of one schedule. It must be safe to send twice. */
export type Write = {
  /** The start of its keys. A transaction must not write a key twice, so a batch has one write for each. */
  readonly prefix: string;
  /** The lease of its keys, or 0. A lease that is gone fails the whole transaction, so a batch has only one. */
  readonly leaseId: bigint;
  readonly txn: Txn<readonly Operation<unknown>[]>;
};

type Queued = Write & { readonly outcome: PromiseWithResolvers<boolean> };

/** The timeout of a write, and the wait for the mirror to show it. */
export const writeTimeoutMs = 3_000;
const inFlightMax = 4;
/** A store allows 128 operations by default, for the batch and its largest write together. A write has at most 66. */
const batchMax = 32;

/** Queues the writes of schedules, and sends those that wait in one transaction. Each schedule has only a few writes in the queue. */
export class WriteBatcher {
  private readonly coordinator: Coordinator;
  private readonly queue = new Set<Queued>();
  private inFlight = 0;

  constructor(coordinator: Coordinator) {
    this.coordinator = coordinator;
  }

  /** Resolves to whether the comparisons held. The signal ends the wait, but recalls no request. Throws ClientError. */
  write(write: Write, signal: AbortSignal): Promise<boolean> {
    const queued = { ...write, outcome: Promise.withResolvers<boolean>() };
    this.queue.add(queued);
    const forget = onAbort(signal, () => {
      this.queue.delete(queued);
      queued.outcome.reject(closedError());
    });
    if (this.inFlight < inFlightMax) void this.sendAll();
    return queued.outcome.promise.finally(forget);
  }

  private async sendAll(): Promise<void> {
    this.inFlight++;
    while (this.queue.size > 0) {
      const batch = this.takeBatch();
      try {
        await this.send(batch);
      } catch (error) {
        // Without a quorum, the waiting writes would be out of date by the time that they are sent.
        const { code, isTransient } = toClientError(error);
        const isOutage = isTransient && code !== "lease-not-found";
        for (const queued of isOutage ? [...batch, ...this.queue] : batch) {
          this.queue.delete(queued);
          queued.outcome.reject(error);
        }
      }
    }
    this.inFlight--;
  }

  private takeBatch(): Queued[] {
    const batch: Queued[] = [];
    for (const queued of this.queue) {
      const fits = ({ prefix, leaseId }: Write): boolean =>
        prefix !== queued.prefix && leaseId === queued.leaseId;
      if (!batch.every(fits)) continue;
      this.queue.delete(queued);
      if (batch.push(queued) === batchMax) break;
    }
    return batch;
  }

  private async send(batch: readonly Queued[]): Promise<void> {
    const { caller, history } = this.coordinator;
    const { revision, results } = await beginTxn(caller)
      .do(...batch.map(({ txn }) => txn.nested()))
      .commit({ repeatable: true, timeoutMs: writeTimeoutMs });
    history.noteWrite(revision);
    for (const [index, { outcome }] of batch.entries()) outcome.resolve(results[index]?.succeeded ?? false);
  }
}
