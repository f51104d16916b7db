/**
 * Access to the keys of one shared machine. It needs no definition, so the command line uses it too.
 */

import type { Compare } from "@quorate/etcd-api";
import { ClientError } from "@quorate/etcd-client/error";
import { KeyValue } from "@quorate/etcd-client/key-value";
import { rangeCall } from "@quorate/etcd-client/kv";
import { type Operation, op, type RangeOptions, rangeRequest } from "@quorate/etcd-client/operation";
import { rangePages } from "@quorate/etcd-client/range-pages";
import type { Selection } from "@quorate/etcd-client/selection";
import { beginTxn } from "@quorate/etcd-client/txn";
import type { Coordinator } from "../coordinator.ts";
import { type MachineHead, machineKeys, readHead, type StopCause } from "./machine-layout.ts";

/** The head and the tip at a revision. */
export type StoredEnds = {
  readonly head: KeyValue | null;
  readonly tip: KeyValue | null;
  readonly revision: number;
};

const pageSize = 10_000;
/** Entries are applied for this long in each event-loop iteration. */
const iterationMs = 10;

const stopCauses = new WeakMap<object, StopCause>();

export function stopCauseOf(error: ClientError): StopCause {
  return stopCauses.get(error) ?? "other";
}

/** Names, reads and writes the keys of one shared machine. Its calls throw ClientError. */
export class MachineKeys {
  readonly coordinator: Coordinator;
  readonly subject: string;
  /** Ends with a slash. */
  readonly prefix: string;
  /** Names this replica in keys. No other call of `machine` gets the same. */
  readonly id: string;
  private readonly signal: AbortSignal;
  private yieldedMs = 0;

  /** `signal` ends all calls. Its reason is a ClientError. */
  constructor(coordinator: Coordinator, name: string, prefix: string, signal: AbortSignal) {
    this.coordinator = coordinator;
    this.subject = `machine "${name}"`;
    this.prefix = prefix;
    this.signal = signal;
    const draw = (): string => Math.floor(coordinator.random() * 2 ** 32).toString(36);
    this.id = `${draw()}${draw()}${coordinator.nextNumber()}`;
  }

  uniqueName(): string {
    return `${this.id}-${this.coordinator.nextNumber()}`;
  }

  /** The reads of the head and the tip. */
  getEnds(revision = 0): readonly [Operation<KeyValue | null>, Operation<KeyValue | null>] {
    const { prefix } = this;
    return [op.get(prefix + machineKeys.head, { revision }), op.get(prefix + machineKeys.tip, { revision })];
  }

  /** At a revision, or else now. */
  async readEnds(revision = 0): Promise<StoredEnds> {
    const txn = beginTxn(this.coordinator.caller).do(...this.getEnds(revision));
    const { results, revision: latest } = await txn.commit({ signal: this.signal });
    return { head: results[0] ?? null, tip: results[1] ?? null, revision: revision || latest };
  }

  async *read(selection: Selection, options: RangeOptions): AsyncGenerator<KeyValue, void, undefined> {
    const call = rangeCall(this.coordinator.caller, { signal: this.signal });
    for await (const page of rangePages(call, rangeRequest(selection, options), pageSize))
      for (const wire of page.kvs) yield new KeyValue(wire);
  }

  /** Commits a transaction that may be repeated. Resolves to whether its guards have held. */
  async write(guards: readonly Compare[], ...operations: readonly Operation<unknown>[]): Promise<boolean> {
    const txn = beginTxn(this.coordinator.caller)
      .if(...guards)
      .do(...operations);
    return (await txn.commit({ signal: this.signal, repeatable: true })).succeeded;
  }

  /** Resolves after the event loop has processed the I/O that is ready now. */
  async nextIteration(): Promise<void> {
    const { clock } = this.coordinator;
    await new Promise<void>((resolve) => clock.defer(resolve));
    this.yieldedMs = clock.now();
    this.signal.throwIfAborted();
  }

  /** Whether a loop over entries should await {@link nextIteration}. */
  get isIterationLong(): boolean {
    return this.coordinator.clock.now() - this.yieldedMs >= iterationMs;
  }

  /** Throws `machine-stopped`. */
  parseHead(stored: KeyValue): MachineHead {
    return this.decode(`the key ${stored.keyText()}`, () => {
      const head = readHead(stored.text());
      if (head === null) throw new Error("it has an unknown format");
      return head;
    });
  }

  /** Runs a decoder of stored bytes. Throws `machine-stopped`. */
  decode<Value>(what: string, decode: () => Value): Value {
    try {
      return decode();
    } catch (cause) {
      const remedy =
        "upgrade Quorate on this replica; if another program has changed the key, restore a backup";
      throw this.stoppedError(`${what} cannot be read: ${(cause as Error).message}`, remedy);
    }
  }

  /** The error with which this replica does not serve the machine. */
  stoppedError(problem: string, remedy: string, stopCause: StopCause = "other"): ClientError {
    const error = new ClientError(
      "machine-stopped",
      `${this.subject} has stopped on this replica: ${problem}`,
      { remedy },
    );
    stopCauses.set(error, stopCause);
    return error;
  }

  damagedError(): ClientError {
    return this.stoppedError(
      "some of its keys were deleted or written by another program",
      "let any import of them finish, and restart this replica; otherwise restore a backup",
    );
  }
}
