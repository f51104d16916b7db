/**
 * The interface that users implement: a deterministic state machine.
 */

/** A committed command. */
export type Command = {
  /** Position in the log; rises, with gaps where entries carried no command. */
  readonly index: number;
  /** Term in which it was proposed. */
  readonly term: number;
  /** The proposed bytes. They belong to the log: do not modify them or keep views of them for long. */
  readonly data: Uint8Array;
  /**
   * What the caller at this member passed as `recipient`; null if nobody here will read the result. The state must not depend on it.
   * @internal
   */
  readonly recipient?: unknown;
  /** The ID of the member that has proposed it. @internal */
  readonly proposer?: number;
};

/** A point-in-time state, read chunk by chunk while the machine keeps applying commands. */
export type SnapshotReader = {
  /**
   * The next chunk (up to about 1 MiB), or null at the end. It must not change before the next call. An empty chunk
   * yields to the event loop. An error with the code `busy` fails only this snapshot; any other stops the member.
   */
  next(): Uint8Array | null;
  /** Called after an empty chunk. Resolves when `next` has more, or throws; never rejects. @internal */
  wait?(): Promise<void>;
  /** Called once, after the last chunk or when the rest is not needed. */
  close(): void;
  /**
   * Returns another reader of the same bytes, from their start; it is valid until this one is closed. A durable machine that has it
   * sends snapshots without a copy on its disk. @internal
   */
  reread?(): SnapshotReader;
};

/** The readers of a snapshot. If it is absent, every release must be able to read the snapshot. */
export type SnapshotPurpose = {
  /** Only members of this cluster, and not the readers of a backup. It says nothing about the application's own version. */
  readonly isForCurrentPeers: boolean;
};

/** Restores a state chunk by chunk. */
export type SnapshotWriter = {
  /** The chunk's memory is reused after the call, so copy what you keep (`chunk.slice()`). */
  write(chunk: Uint8Array): void;
  /**
   * Called after the last chunk; the machine then has the restored state. A {@link StateMachine.durable} machine
   * persists the state, its applied position and `sidecars` (which override those in the chunks) atomically.
   */
  finish(sidecars?: Sidecars): void;
  /** Cancels the restore; the machine keeps its previous state. */
  abort(): void;
};

/**
 * A writer that restores a large state without blocking the member's loop: it writes to the machine's disk in
 * transactions of a few megabytes while the next chunks are read.
 */
export type PacedWriter = SnapshotWriter & {
  /**
   * Called after each chunk, and with `isLast` before `finish`. Calls `done` when more may be written or `finish` may
   * be called; nothing is written until then. A transaction may still be in flight at that point, and when `abort` is
   * called. An error means that the disk is no longer reliable.
   */
  settle?(isLast: boolean, done: (error: Error | null) => void): void;
  /**
   * Called before the first chunk of a snapshot of about `bytes`, if a restart would restore the same snapshot. The machine may delete
   * its state to make room, and must then be empty after a crash. @internal
   */
  makeRoom?(bytes: number, done: (error: Error | null) => void): void;
};

/**
 * A replicated state machine. All members apply the same commands in the same order and must reach the same state, so
 * it must not use clocks, random numbers or I/O, or depend on the host or on how commands are batched.
 *
 * A failure that is the same on every member, such as a bad command, is a result and not an exception. An exception
 * stops the member, and recurs at every restart; use `checkCommand` to keep such commands out of the log. An error
 * whose `isMembersTrouble` is true describes something that only this member lacks, and is shown unchanged.
 *
 * An in-memory machine is empty when the member starts, and is rebuilt from the latest snapshot and the commands after
 * it. Query it through `member.read`, which waits until it is current.
 *
 * All methods are synchronous and must be fast, because they run inside the member's loop. A method that returns a promise counts as
 * one that throws.
 */
export type StateMachine<Result = unknown> = {
  /** Applies commands in order; returns one result for each. */
  apply(commands: readonly Command[]): readonly Result[];
  /**
   * For machines with slow commands. Like `apply`, but it may stop after enough work for one event-loop iteration
   * (about ten milliseconds) and return the results of the completed commands, possibly none. It receives the rest in a
   * later iteration, starting with the partly applied one. That command must stay invisible to reads, snapshots,
   * digests and commits until it is complete. The stopping point must depend only on the commands, not on a clock.
   */
  applySome?(commands: readonly Command[]): readonly Result[];
  /**
   * Validates a command before it is proposed. Throw to keep a command that `apply` cannot handle out of the log; the
   * caller gets `invalid`. The check may depend only on the command, because the state will differ when it is applied.
   * If omitted, every command is proposed.
   */
  checkCommand?(command: Uint8Array): void;
  /** Captures the state now; later commands must not show in what is read, nor may bytes that are returned change. */
  snapshot(purpose?: SnapshotPurpose): Uint8Array | SnapshotReader;
  /**
   * Starts to replace the state; nothing is applied until the writer has finished. For a state that is slow to store,
   * implement {@link PacedWriter.settle}.
   */
  restore(): PacedWriter;
  /** A fingerprint of the state, equal on all members at the same index. For checks; need not be fast. */
  digest?(): string;
  /** How results are kept in the session table. By default, bytes and JSON data are stored, and other results stay in the memory of the member that has the session. */
  readonly results?: ResultCodec<Result>;
  /** Set by a machine that persists its own state. If null or omitted, the member persists the state in snapshots. */
  readonly durable?: DurableState | null;
  /** See `machine-identity.ts`. @internal */
  readonly machineIdentity?: string;
  /**
   * For a machine that checks its outcomes against the log; see `outcome-comparison.ts`. Called before a member applies anything.
   * @internal
   */
  compareAs?(member: number): void;
  /** Whether a member has proposed these bytes for that purpose, so that no caller waits for them. @internal */
  isControl?(command: Uint8Array): boolean;
};

/** Named byte strings that the member stores with the machine's state. */
export type Sidecars = ReadonlyMap<string, Uint8Array>;

/**
 * The durable side of a machine that persists its own state. It buffers applied changes and commits them periodically,
 * in one transaction with the applied position and the member's sidecars. The log covers uncommitted changes.
 *
 * Rules for implementers: a commit contains everything applied and set before it began, and nothing later; it never
 * starts by itself inside `apply`; and it is atomic.
 */
export type DurableState = {
  /** Index of the last entry applied, 0 in a new state. When opened: as found on disk. */
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  /** Highest index whose effects survive a crash now. */
  readonly durableIndex: number;
  /** Approximate bytes of memory waiting to be committed, including the commit in flight. */
  readonly bufferedBytes: number;
  /** Records that wait for the next commit. */
  readonly pendingRecords: number;
  /** Whether a commit is in flight. */
  readonly isFlushing: boolean;
  /**
   * For a machine that hands over its records on the event loop's thread: whether enough are waiting to form a commit
   * of their own. `flush()` is then called even while a commit is in flight, and closes the next one: `beforeFlush` is
   * called for it, later changes are excluded from it, and it starts by itself before `flushEnded` is called for its
   * predecessor.
   */
  readonly isCommitFull?: boolean;
  /** Sets the object that schedules commits. Called before anything is applied. */
  entrust(flusher: DurableFlusher): void;
  /**
   * Advances the applied position over entries without a command for the machine. The term may rise while the index
   * stays.
   */
  advance(index: number, term: number): void;
  /** Sets a sidecar, to be committed with everything applied so far. */
  setSidecar(name: string, bytes: Uint8Array): void;
  /** Bytes as last set, or null. */
  sidecar(name: string): Uint8Array | null;
  /** Starts a commit unless one is in flight (see `isCommitFull`) or nothing has changed. Never waits. */
  flush(): void;
  /**
   * For a machine whose background work must keep up with its commands. Called before each slice of entries, with the monotonic time.
   * Returns null to let them be applied, or the milliseconds for which they must wait; 0 means until the next event-loop iteration. It
   * may do a short step of that work.
   */
  throttle?(nowMs: number): number | null;
  /**
   * For a machine whose commands may wait for a later entry. No more entries will come, until a restore. A command that waits is dropped
   * with all work after it, and {@link hasDropped} is then true. @internal
   */
  stopWaiting?(): void;
  /** Whether commits do nothing until the next restore. @internal */
  readonly hasDropped?: boolean;
  /** Verifies the stored data, in short steps between which entries are applied. Yields the bytes of each step, and throws at damage. */
  scrub?(): Iterator<number, void>;
};

/** The callbacks around a commit. */
export type DurableFlusher = {
  /** Called inside `flush()`, before the commit collects its changes. Sets the sidecars and the applied position. */
  beforeFlush(): void;
  /** A commit has ended. An error means that the machine's disk is no longer reliable. */
  flushEnded(error: Error | null): void;
};

/** Encodes and decodes results. */
export type ResultCodec<Result> = {
  encode(result: Result): Uint8Array;
  decode(bytes: Uint8Array): Result;
};
