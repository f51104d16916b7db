/**
 * What the parts of one shared machine have in common: its keys, its lifetime, and a way to wait for each other.
 */

import { setDeadline } from "@quorate/foundation";
import type { MachineVersion } from "@quorate/machine/define";
import { identityOf } from "@quorate/machine/identity";
import { onAbort } from "../../abort.ts";
import { ClientError, closedError, isUnreachable } from "../../client-error.ts";
import type { Coordinator, ErrorListener } from "../coordinator.ts";
import type { StopCause } from "./machine-layout.ts";

/** How often a replica checks that its watches work, and reports its progress. */
export const probeEveryMs = 5_000;

/** Proposers stop a state's growth at the budget. One with a larger heap can go on, and stops this replica at this share beyond it. */
const overdraftShare = 0.5;

const stopCauses = new WeakMap<object, StopCause>();

/** Whether a request that has failed so is worth repeating. */
export function mayPass(error: ClientError): boolean {
  return error.isTransient || isUnreachable(error);
}

/** See the top of this file. */
export class MachineContext {
  readonly coordinator: Coordinator;
  readonly definition: MachineVersion;
  readonly identity: string;
  readonly subject: string;
  /** Ends with a slash. */
  readonly prefix: string;
  /** Names this replica in keys. No other call of `machine` gets the same. */
  readonly id: string;
  /** Aborted when the machine is closed. */
  readonly lifetime: AbortSignal;
  /** Aborted when it is closed, or this replica has stopped serving it. The reason is a ClientError. */
  readonly serving: AbortSignal;
  /** What this replica's pending commands take of the memory budget. */
  pendingHeapBytes = 0;
  private stateHeapBytes = 0;
  private readonly closing = new AbortController();
  private readonly stopping = new AbortController();
  private readonly waiters = new Set<() => void>();
  private readonly onError: ErrorListener | undefined;

  /** Throws ClientError `invalid`, `closed`. */
  constructor(coordinator: Coordinator, name: string, definition: MachineVersion, onError?: ErrorListener) {
    this.prefix = `${coordinator.keyOf("machine", name)}/`;
    this.coordinator = coordinator;
    this.definition = definition;
    this.identity = identityOf(definition);
    this.subject = `machine "${name}"`;
    this.onError = onError;
    const draw = (): string => Math.floor(coordinator.random() * 2 ** 32).toString(36);
    this.id = `${draw()}${draw()}${coordinator.nextNumber()}`;
    this.lifetime = this.closing.signal;
    this.serving = this.stopping.signal;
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

  /** Resolves after the event loop has processed the I/O that is ready now. */
  nextIteration(): Promise<void> {
    const { clock } = this.coordinator;
    return new Promise((resolve) => clock.defer(resolve));
  }

  /** Whether the state and the IDs may grow. Pending commands do not count, because they end once they are applied. */
  get hasMemory(): boolean {
    return this.coordinator.budget.hasRoom(-this.pendingHeapBytes);
  }

  /** Sets what the state and the IDs take of the memory budget. Throws ClientError `machine-stopped`. */
  chargeState(bytes: number): void {
    if (this.serving.aborted) return;
    const { budget } = this.coordinator;
    const grownBytes = bytes - this.stateHeapBytes;
    if (grownBytes > 0 && !budget.hasOverdraft(grownBytes - this.pendingHeapBytes, overdraftShare))
      throw this.stoppedError(
        "its state does not fit the client's memory budget",
        "raise Node's --max-old-space-size",
      );
    budget.add(grownBytes);
    this.stateHeapBytes = bytes;
  }

  notify(): void {
    for (const check of this.waiters) check();
  }

  /** The error with which this replica stops serving the machine. */
  stoppedError(problem: string, remedy: string, stopCause: StopCause = "other"): ClientError {
    const error = new ClientError(
      "machine-stopped",
      `${this.subject} has stopped on this replica: ${problem}`,
      { remedy },
    );
    stopCauses.set(error, stopCause);
    return error;
  }

  /** Null while this replica serves the machine. */
  get stopCause(): StopCause | null {
    return this.serving.aborted ? (stopCauses.get(this.serving.reason as object) ?? "other") : null;
  }

  stop(reason: ClientError): void {
    this.coordinator.budget.add(-this.stateHeapBytes);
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
}
