/**
 * The gate between the world and one process: it drops all input once the process is dead, and queues input while the
 * process is paused.
 */

import { toError } from "@quorate/foundation";
import { Priority, type VirtualTime } from "./time/virtual-time.ts";

/** A resumed process handles its queued input in this order, like an event loop: timers, sockets, then the rest. */
type EventSource = "timers" | "arrivals" | "turns";

/** One incarnation of a process. */
export class ProcessGate {
  isAlive = true;
  isPaused = false;
  /** In the order of registration. Numbers are faster keys than functions. */
  private readonly deathListeners = new Map<number, () => void>();
  private lastListenerId = 0;
  private held: Record<EventSource, (() => void)[]> = { timers: [], arrivals: [], turns: [] };

  /** Whether input is handled at once. */
  get isOpen(): boolean {
    return this.isAlive && !this.isPaused;
  }

  /** Runs a callback in the process: now, when it resumes, or never. */
  enter(source: EventSource, callback: () => void): void {
    if (!this.isAlive) return;
    if (this.isPaused) this.held[source].push(callback);
    else callback();
  }

  pause(): void {
    this.isPaused = true;
  }

  /** Resumes the process, and returns the queued callbacks in order. */
  resume(): readonly (() => void)[] {
    this.isPaused = false;
    const { timers, arrivals, turns } = this.held;
    this.held = { timers: [], arrivals: [], turns: [] };
    return [...timers, ...arrivals, ...turns];
  }

  /** Calls back when the process dies, unless the returned function was called before. */
  onDeath(callback: () => void): () => void {
    const id = ++this.lastListenerId;
    this.deathListeners.set(id, callback);
    return () => this.deathListeners.delete(id);
  }

  /** Settles with `call`, or rejects with `makeError()` if the process dies before. */
  orDeath<Value>(call: Promise<Value>, makeError: () => Error): Promise<Value> {
    return new Promise((resolve, reject) => {
      const withdraw = this.onDeath(() => reject(makeError()));
      call.then(
        (value) => {
          withdraw();
          resolve(value);
        },
        (error: unknown) => {
          withdraw();
          reject(toError(error));
        },
      );
    });
  }

  die(): void {
    this.isAlive = false;
    this.held = { timers: [], arrivals: [], turns: [] };
    const { deathListeners } = this;
    for (const listener of [...deathListeners.values()]) listener();
    deathListeners.clear();
  }
}

/** Resumes a process in virtual time. Each queued callback runs in an entry of its own, unless the process has stopped again. */
export function resumeProcess(gate: ProcessGate, time: VirtualTime): void {
  for (const callback of gate.resume()) time.after(0, Priority.timer, () => gate.enter("timers", callback));
}
