/**
 * What the parts of one shared machine have in common: its keys, its code, its lifetime, its memory, and a way to wait for each other.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { type ClientError, closedError, isUnreachable } from "@quorate/etcd-client/error";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { emitWarning } from "@quorate/etcd-client/warning";
import { setDeadline } from "@quorate/foundation";
import { idRetentionMsDefault } from "@quorate/machine";
import type { MachineVersion } from "@quorate/machine/define";
import type { Coordinator, ErrorListener } from "../coordinator.ts";
import { MachineCode } from "./machine-code.ts";
import { MachineKeys } from "./machine-keys.ts";
import { type MachineHead, type ReplicaRecord, shapeOf } from "./machine-layout.ts";

/** How often a replica checks that its watches work. */
export const probeEveryMs = 5_000;

/** A state stops growing this share before the budget for data, so that maps can still be written. The last command may take half of it. */
const marginShare = 1 / 16;
/** A proposer with a larger heap can go on, and stops this replica at this share beyond its budget. */
const overdraftShare = 0.5;

/** Whether a request that has failed so is worth repeating. */
export function mayPass(error: ClientError): boolean {
  return error.isTransient || isUnreachable(error);
}

type ContextOptions = {
  readonly onError?: ErrorListener;
  readonly idRetentionMs?: number | undefined;
  readonly effects?: object | undefined;
};

/** The dependencies that the parts of one shared machine get instead of their owner. */
export class MachineContext {
  readonly coordinator: Coordinator;
  readonly keys: MachineKeys;
  readonly code: MachineCode;
  readonly name: string;
  readonly subject: string;
  /** Ends with a slash. */
  readonly prefix: string;
  readonly idRetentionMs: number;
  /** The effects for which this replica has a handler. */
  readonly effectNames: readonly string[];
  /** Aborted when the machine is closed. */
  readonly lifetime: AbortSignal;
  /** Aborted when it is closed, or this replica has stopped following it. The reason is a ClientError. */
  readonly serving: AbortSignal;
  /** The latest head that this replica has read. */
  head: MachineHead | null = null;
  /** The records of the replicas that serve the machine. */
  running: readonly ReplicaRecord[] = [];
  private stateHeapBytes = 0;
  private readonly closing = new AbortController();
  private readonly stopping = new AbortController();
  private readonly waiters = new Set<() => void>();
  private readonly warned = new Set<string>();
  private readonly onError: ErrorListener | undefined;

  /** Throws ClientError `invalid`, `closed`. */
  constructor(coordinator: Coordinator, name: string, definition: MachineVersion, options: ContextOptions) {
    this.prefix = `${coordinator.keyOf("machine", name)}/`;
    this.coordinator = coordinator;
    this.lifetime = this.closing.signal;
    this.serving = this.stopping.signal;
    this.keys = new MachineKeys(coordinator, name, this.prefix, this.serving);
    this.code = new MachineCode(definition);
    this.name = name;
    this.subject = this.keys.subject;
    this.onError = options.onError;
    this.idRetentionMs = options.idRetentionMs ?? idRetentionMsDefault;
    this.effectNames = Object.keys(options.effects ?? {});
    onAbort(
      this.lifetime,
      onAbort(coordinator.caller.lifetime, () => this.close(closedError())),
    );
  }

  /** Resolves to true as soon as the condition holds after a {@link notify}, and to false at the timeout or the end of `serving`. */
  until(condition: () => boolean, timeoutMs = Number.POSITIVE_INFINITY): Promise<boolean> {
    if (this.serving.aborted) return Promise.resolve(false);
    if (condition()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const finish = (isMet: boolean): void => {
        this.waiters.delete(check);
        cancelTimer?.();
        resolve(isMet);
      };
      const check = (): void => {
        if (this.serving.aborted) finish(false);
        else if (condition()) finish(true);
      };
      const cancelTimer = Number.isFinite(timeoutMs)
        ? setDeadline(this.coordinator.clock, () => finish(false), timeoutMs)
        : null;
      this.waiters.add(check);
    });
  }

  notify(): void {
    for (const check of this.waiters) check();
  }

  /** Reads the head of this machine. Throws ClientError `machine-stopped`. */
  parseHead(stored: KeyValue): MachineHead {
    const head = this.keys.parseHead(stored);
    const conflict = this.code.conflictWith(head);
    if (conflict === null) return (this.head = head);
    const remedy = "open each machine under its own name, or change a machine with upgrade()";
    throw this.keys.stoppedError(`the store has ${conflict}`, remedy);
  }

  /** Why this code cannot use the state; null if it can. */
  findMisfit(head: MachineHead): ClientError | null {
    const { oldest, newest } = this.code;
    if (shapeOf(head) > newest.version)
      return this.keys.stoppedError(
        `version ${shapeOf(head)} is active, but this code ends at version ${newest.version}`,
        "deploy the newer code, because a migration cannot be rolled back",
        "wrong-version",
      );
    if (
      head.format === 2 &&
      head.hasMigrate === true &&
      oldest.version < head.shape &&
      this.code.shapeOf(head.shape) < head.shape
    )
      return this.keys.stoppedError(
        `version ${head.shape} is active with a migrate, which this code's version ${head.shape} lacks`,
        "deploy the code that has it, because a migration cannot be rolled back",
        "wrong-version",
      );
    if (head.version >= oldest.version) return null;
    return this.keys.stoppedError(
      `version ${head.version} is active, but this code begins at version ${oldest.version}`,
      `deploy code that still has version ${head.version} and upgrades from it`,
      "wrong-version",
    );
  }

  /** How much more memory the state and the IDs may take, and what one command may take beyond that. */
  get memory(): { readonly roomBytes: number; readonly spareBytes: number } {
    const { roomBytes, limitBytes } = this.coordinator.dataBudget;
    return { roomBytes: roomBytes - marginShare * limitBytes, spareBytes: (marginShare * limitBytes) / 2 };
  }

  /** Whether the state and the IDs may take so much of the memory budget. */
  canLoad(bytes: number): boolean {
    const grownBytes = bytes - this.stateHeapBytes;
    return grownBytes <= 0 || this.coordinator.dataBudget.hasOverdraft(grownBytes, overdraftShare);
  }

  /** Sets what they take. Throws ClientError `machine-stopped`. */
  chargeState(bytes: number): void {
    if (this.serving.aborted) return;
    if (!this.canLoad(bytes))
      throw this.keys.stoppedError(
        "its state does not fit the client's memory budget",
        `raise Node's --max-old-space-size; if "quorate machine list" shows that IDs fill it, run "quorate machine free-ids" and restart`,
      );
    this.coordinator.dataBudget.add(bytes - this.stateHeapBytes);
    this.stateHeapBytes = bytes;
  }

  stop(reason: ClientError): void {
    this.coordinator.dataBudget.add(-this.stateHeapBytes);
    this.stateHeapBytes = 0;
    this.stopping.abort(reason);
    this.notify();
  }

  close(reason: ClientError): void {
    this.closing.abort(reason);
    this.stop(reason);
  }

  report(error: unknown): void {
    this.coordinator.report(this.subject, error, this.onError);
  }

  /** Emits a process warning, once for each topic. It is no error, so `onError` does not get it. */
  warn(topic: string, text: string): void {
    if (this.warned.has(topic) || this.coordinator.caller.settings.isSimulated) return;
    this.warned.add(topic);
    emitWarning(text, { code: "QUORATE_MACHINE" });
  }
}
