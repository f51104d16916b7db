/**
 * Adapts the store to a member's `StateMachine`: encoded commands in, outcomes out. The type is matched structurally,
 * so the store does not import the member package.
 */

import { type AttributedCommand, decodeAttributed } from "./commands/command-codec.ts";
import { type Outcome, refused } from "./commands/outcome.ts";
import { decodeOutcome, encodeOutcome, hexOfByte } from "./commands/outcome-codec.ts";
import type { Command } from "./commands/request.ts";
import type { SnapshotReader } from "./state/snapshot.ts";
import type { SnapshotRestore } from "./state/snapshot-restore.ts";
import type { ResponseMeter } from "./steps.ts";
import type { Flusher, Store } from "./store.ts";
import { StoreError } from "./store-error.ts";

/** A committed entry with its bytes. */
export type EncodedEntry = {
  readonly index: number;
  readonly term: number;
  readonly data: Uint8Array;
  /** The `ResponseMeter` that the command was proposed with, if any; null if nobody waits for it here. @internal */
  readonly recipient?: unknown;
};

/** Records written and command bytes read per event-loop iteration: less than ten milliseconds of work. */
const turnRecordsMax = 1000;
const turnBytesMax = 2 * 1024 * 1024;

/** Measures commands. */
export type StoreTimer = {
  /** Milliseconds of a monotonic clock. */
  now(): number;
  /**
   * A command was applied. For one that took several event-loop iterations, the duration spans all of them. Called
   * during apply.
   */
  applied(kind: Command["kind"], durationMs: number, isOk: boolean): void;
};

/** Drives a store with encoded commands. */
export class StoreMachine {
  readonly store: Store;
  /** What the member needs to rely on the store's own disk; null when the backend forgets everything at the end. */
  readonly durable: DurableStore | null;
  /** How outcomes are kept for sessions. */
  readonly results = { encode: encodeOutcome, decode: decodeOutcome } as const;

  private readonly timer: StoreTimer | null;
  /** The start time of a command that takes several event-loop iterations. */
  private begunAtMs: number | null = null;

  constructor(store: Store, timer: StoreTimer | null = null) {
    this.store = store;
    this.timer = timer;
    this.durable = store.isPersistent ? new DurableStore(store) : null;
  }

  /**
   * Applies commands in order. Malformed bytes are rejected as `bad-command`, identically on every member. A command in
   * a newer format stops the member instead (`format`), because the others may be able to execute it.
   */
  apply(entries: readonly EncodedEntry[]): readonly Outcome[] {
    const outcomes: Outcome[] = [];
    for (const { index, term, data } of entries) {
      const read = readCommand(data);
      const outcome = this.store.applyEntry({
        index,
        term,
        command: read.command,
        principal: read.principal,
      });
      outcomes.push(read === unreadable ? refused("bad-command") : outcome);
    }
    return outcomes;
  }

  /**
   * Like {@link StoreMachine.apply}, but stops after one event-loop iteration's worth of work, and returns the outcomes
   * of the finished commands. Pass the others again in a later iteration.
   */
  applySome(entries: readonly EncodedEntry[]): readonly Outcome[] {
    const outcomes: Outcome[] = [];
    const recordsBefore = this.store.pendingEntries;
    let bytes = 0;
    // One command's end is the next one's start, so the clock is read once per command.
    let beganMs = this.begunAtMs ?? this.timer?.now() ?? 0;
    this.begunAtMs = null;
    for (const { index, term, data, recipient } of entries) {
      if (bytes > turnBytesMax || this.store.pendingEntries - recordsBefore > turnRecordsMax) break;
      bytes += data.length;
      const read = readCommand(data);
      const meter = recipient as ResponseMeter | null | undefined;
      const outcome = this.store.applyPart({
        index,
        term,
        command: read.command,
        principal: read.principal,
        meter,
      });
      if (outcome === null) {
        this.begunAtMs = beganMs;
        break;
      }
      if (this.timer !== null && read.command !== null) {
        const nowMs = this.timer.now();
        this.timer.applied(read.command.kind, nowMs - beganMs, outcome.ok);
        beganMs = nowMs;
      }
      outcomes.push(read === unreadable ? refused("bad-command") : outcome);
    }
    return outcomes;
  }

  snapshot(purpose?: { readonly isForCurrentPeers: boolean }): SnapshotReader {
    return this.store.snapshot({ isNative: purpose?.isForCurrentPeers === true });
  }

  restore(): SnapshotRestore {
    return this.store.restore();
  }

  /** The running digest, cheap enough for every index. */
  digest(): string {
    const digest = this.store.applyDigest;
    const high = `${hexOfByte[digest >>> 24]}${hexOfByte[(digest >>> 16) & 0xff]}`;
    return `${high}${hexOfByte[(digest >>> 8) & 0xff]}${hexOfByte[digest & 0xff]}`;
  }
}

/** A store that keeps itself on disk, as a member sees it (the member's `DurableState`, matched by structure). */
export class DurableStore {
  private readonly store: Store;

  constructor(store: Store) {
    this.store = store;
  }

  get appliedIndex(): number {
    return this.store.appliedIndex;
  }

  get appliedTerm(): number {
    return this.store.appliedTerm;
  }

  get durableIndex(): number {
    return this.store.durableIndex();
  }

  get bufferedBytes(): number {
    return this.store.pressingBytes;
  }

  get pendingRecords(): number {
    return this.store.pendingEntries;
  }

  get isFlushing(): boolean {
    return this.store.flushing;
  }

  get isCommitFull(): boolean {
    return this.store.isCommitFull;
  }

  /** From now on the member decides when commits start, and they include its sidecars. */
  entrust(flusher: Flusher): void {
    this.store.entrust(flusher);
  }

  throttle(nowMs: number): number | null {
    return this.store.throttle(nowMs);
  }

  advance(index: number, term: number): void {
    this.store.advance(index, term);
  }

  scrub(): Iterator<number, void> {
    return this.store.scrub();
  }

  setSidecar(name: string, bytes: Uint8Array): void {
    this.store.setSidecar(name, bytes);
  }

  sidecar(name: string): Uint8Array | null {
    return this.store.sidecar(name);
  }

  flush(): void {
    this.store.flush();
  }
}

type ReadCommand = AttributedCommand | typeof nothing;

/** An entry without a command. */
const nothing = { command: null, principal: null } as const;
/** Malformed bytes: applied as a no-op, and rejected. */
const unreadable: typeof nothing = { command: null, principal: null };

function readCommand(data: Uint8Array): ReadCommand {
  if (data.length === 0) return nothing;
  try {
    return decodeAttributed(data);
  } catch (error) {
    if (error instanceof StoreError && error.code === "corrupt") return unreadable;
    throw error;
  }
}
