/**
 * The fuse: after a disk failure, every later call fails with the first error. Retrying is unsafe, because the kernel
 * may have dropped the pages that it could not write and marked them clean.
 */

import type { StorageEvent } from "./event.ts";
import { asStorageError, StorageError, type StorageErrorCode } from "./storage-error.ts";

/** One fuse: blown once, for good. */
export class Fuse {
  private blown: StorageError | null = null;
  private readonly emit: (event: StorageEvent) => void;
  private readonly running = new Set<Promise<unknown>>();

  constructor(emit: (event: StorageEvent) => void) {
    this.emit = emit;
  }

  /** Why nothing is accepted any more, or null. */
  get error(): StorageError | null {
    return this.blown;
  }

  /** Throws if it is blown. */
  check(): void {
    if (this.blown !== null) throw this.blown;
  }

  /** Blows, once. */
  blow(error: StorageError): void {
    if (this.blown !== null) return;
    this.blown = error;
    if (error.code !== "closed") this.emit({ kind: "failed", error });
  }

  /** Runs something; its disk errors become typed, and those with one of the fatal codes blow the fuse. */
  async guard<T>(work: () => Promise<T>, fatal: readonly StorageErrorCode[]): Promise<T> {
    this.check();
    let running: Promise<T> | undefined;
    try {
      running = work();
      this.running.add(running);
      return await running;
    } catch (error) {
      throw this.note(error, fatal);
    } finally {
      if (running !== undefined) this.running.delete(running);
    }
  }

  /** Resolves when the guarded work that is running now has ended. Never rejects. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.running);
  }

  /** Returns the typed form of an error, and blows if it has one of the fatal codes. */
  note(error: unknown, fatal: readonly StorageErrorCode[]): unknown {
    const typed = asStorageError(error);
    if (typed instanceof StorageError && fatal.includes(typed.code)) this.blow(typed);
    return typed;
  }
}
