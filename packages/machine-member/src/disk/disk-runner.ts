/**
 * Runs a disk machine, whose methods are asynchronous, under the member's synchronous loop.
 *
 * The loop only queues work. Commands, commits, queries and the start of a snapshot then run one at a time, in that order, so each sees
 * the state of the log position at which it was queued. An error that is not a rejection fails all later work.
 */

import { toError } from "@quorate/foundation";
import { definiteError } from "@quorate/foundation/member-error";
import type {
  Command,
  DurableFlusher,
  DurableState,
  PacedWriter,
  SnapshotReader,
  StateMachine,
} from "@quorate/foundation/state-machine";
import type { ComparisonEntry, OutcomeComparison } from "@quorate/machine";
import { DamageError, type MemberClock, nextIteration } from "@quorate/member";
import { CommandRuns, dropped } from "./command-runs.ts";
import { type ControlEntry, decodeDiskEntry, encodeControl, isControlEntry } from "./disk-entry.ts";
import { type DiskOutcome, IdTable, type Proposal } from "./id-table.ts";
import { RunNotes } from "./run-notes.ts";
import { streamReader, streamWriter } from "./snapshot-streams.ts";
import { machineError, StateFiles, type StateHome } from "./state-files.ts";

/** What the loop takes for a command's result: the place where its outcome will be. */
export type Ticket = { readonly outcomes: Promise<readonly DiskOutcome[]>; readonly at: number };

/** The loop passes no more commands while so many are queued. */
const queuedMax = 2048;
const throttleMs = 2;
/** Synchronous methods would never let the event loop run. */
const sliceMs = 10;
const noOutcome = new Uint8Array(0);

export class DiskRunner implements StateMachine<Ticket>, DurableState {
  readonly durable: DurableState = this;
  readonly results = {
    encode: () => new Uint8Array(0),
    decode: () => ({ outcomes: Promise.resolve([]), at: 0 }),
  };
  readonly isControl = isControlEntry;
  readonly home: StateHome;
  readonly clock: MemberClock;
  readonly runs: CommandRuns;
  readonly comparison: OutcomeComparison;
  hasDropped = false;
  appliedIndex = 0;
  appliedTerm = 0;
  durableIndex = 0;
  pendingRecords = 0;
  private uncommittedBytes = 0;
  private readonly notes: RunNotes;
  private onFailure: (error: Error) => void = () => undefined;
  private files: StateFiles | null = null;
  private sidecars = new Map<string, Uint8Array>();
  private flusher: DurableFlusher | null = null;
  private flushes = 0;
  private queued = 0;
  private tail: Promise<unknown> = Promise.resolve();
  private closing: Promise<void> | null = null;
  private failure: Error | null = null;
  private sliceEndMs = 0;
  /** Set while a snapshot is read or restored. No commit begins meanwhile. */
  private held: Promise<void> | null = null;
  /** Resolves when the stream of the latest snapshot that has begun is closed. */
  private reading: Promise<void> = Promise.resolve();

  private constructor(home: StateHome, clock: MemberClock, notes: RunNotes) {
    this.home = home;
    this.clock = clock;
    this.notes = notes;
    this.runs = new CommandRuns({
      spec: home.spec,
      notes,
      now: () => clock.now(),
      durableIndex: () => this.durableIndex,
      rest: () => (clock.now() >= this.sliceEndMs ? this.rest() : null),
      untilUnread: () => this.reading,
    });
    this.comparison = this.runs.comparison;
  }

  /** @throws what `StateFiles.open` throws */
  static async open(home: StateHome, clock: MemberClock): Promise<DiskRunner> {
    await home.disk.createDirectory(home.stateDir);
    const runner = new DiskRunner(home, clock, await RunNotes.open(home.disk, home.stateDir));
    await runner.load().catch(async (error: unknown) => {
      await runner.notes.close();
      throw error;
    });
    return runner;
  }

  private async load(): Promise<void> {
    const { runs } = this;
    runs.ids = new IdTable();
    this.files = await StateFiles.open(this.home, ({ index, term, sidecars, nowMs, rows, comparison }) => {
      this.advance(index, term);
      this.durableIndex = index;
      this.sidecars = new Map(sidecars);
      runs.ids.load(nowMs, rows);
      runs.comparison.state = comparison ?? null;
    });
    runs.noteCommit(this.durableIndex);
    runs.comparison.onChange(true);
  }

  /** Waits for the queued work, and closes the machine. */
  close(): Promise<void> {
    this.stopWaiting();
    this.closing ??= this.tail.then(() => this.closeFiles()).finally(() => this.notes.close());
    this.tail = this.closing.catch(() => undefined);
    return this.closing;
  }

  private async closeFiles(): Promise<void> {
    const { files } = this;
    this.files = null;
    await files?.close();
  }

  // --- the queue

  private enqueue<Value>(work: (files: StateFiles) => Promise<Value>, isRestore = false): Promise<Value> {
    const done = this.tail.then(async () => {
      if (this.clock.now() >= this.sliceEndMs) await this.rest();
      if (this.failure !== null) throw this.failure;
      if (this.hasDropped && !isRestore) throw dropped;
      if (this.files === null) throw definiteError("stopped", "this member has stopped");
      return work(this.files);
    });
    this.tail = done.catch(() => undefined);
    return done;
  }

  /** For work that leaves the state unknown if it fails. */
  private change<Value>(work: (files: StateFiles) => Promise<Value>, isRestore = false): Promise<Value> {
    const guarded = (files: StateFiles): Promise<Value> =>
      work(files).catch((error: unknown) => {
        this.hasDropped ||= error === dropped;
        throw error === dropped ? dropped : this.fail(toError(error));
      });
    return this.enqueue(guarded, isRestore);
  }

  /** Passes the failure to `listener`, also one that has happened already. */
  reportFailure(listener: (error: Error) => void): void {
    this.onFailure = listener;
    if (this.failure !== null) listener(this.failure);
  }

  private fail(error: Error): Error {
    this.failure ??= error;
    this.onFailure(error);
    return error;
  }

  private async rest(): Promise<void> {
    await nextIteration(this.clock);
    this.sliceEndMs = this.clock.now() + sliceMs;
  }

  // --- commands and queries

  checkCommand(command: Uint8Array): void {
    decodeDiskEntry(command);
  }

  encode(entry: ComparisonEntry): Uint8Array {
    return encodeControl(entry);
  }

  compareAs(member: number): void {
    this.comparison.self = member;
  }

  get digestDueMs(): number | undefined {
    return this.home.spec.digest && this.runs.digestDueMs;
  }

  /** The verdict is further on in the log, so the loop must not be held back meanwhile. */
  get isWaiting(): boolean {
    return this.runs.wait !== null;
  }

  get bufferedBytes(): number {
    return this.isWaiting ? 0 : this.uncommittedBytes;
  }

  stopWaiting(): void {
    this.runs.verdicts.setClosed(true);
  }

  /** Notes what an entry says about commands that have thrown, ahead of its turn in the queue. */
  preview(data: Uint8Array): Proposal | ControlEntry {
    const entry = decodeDiskEntry(data);
    if (entry.kind === "report") this.runs.verdicts.take({ kind: "passed", index: entry.index });
    else if (entry.kind === "passed" || entry.kind === "rejected") this.runs.verdicts.take(entry);
    return entry;
  }

  /** Whether the ledger has room for this ID. */
  hasRoom(id: string, stampMs: number): boolean {
    return this.runs.ids.ledger.hasRoom(id, stampMs);
  }

  throttle(): number | null {
    return this.queued < queuedMax || this.isWaiting ? null : throttleMs;
  }

  apply(commands: readonly Command[]): readonly Ticket[] {
    const { runs } = this;
    const entries = commands.map((command) => ({ command, entry: this.preview(command.data) }));
    for (const { command, entry } of entries) {
      this.uncommittedBytes += command.data.length;
      if (entry.kind === "command") runs.noteProposer(command);
    }
    this.pendingRecords += commands.length;
    this.queued += commands.length;
    const outcomes = this.change(async (files) => {
      const all: DiskOutcome[] = [];
      for (const { command, entry } of entries) {
        if (this.clock.now() >= this.sliceEndMs) await this.rest();
        if (entry.kind === "mark" || entry.kind === "report") await runs.compare(files, entry, command.index);
        all.push(entry.kind === "command" ? await runs.run(files, command, entry) : noOutcome);
        this.queued--;
      }
      await runs.notePassed();
      return all;
    });
    return commands.map((_, at) => ({ outcomes, at }));
  }

  /** Runs a query after everything that is queued. */
  query<Value>(query: (state: unknown) => Value | PromiseLike<Value>): Promise<Value> {
    return this.enqueue(async ({ state }) => {
      try {
        return await query(state);
      } catch (error) {
        const damage = machineError(this.home.spec, "query", error);
        if (damage instanceof DamageError) this.fail(damage);
        throw error;
      }
    });
  }

  /** Runs `work`, which must not reject, after everything that is queued, while the machine is closed. */
  whileClosed(work: () => Promise<void>): Promise<void> {
    return this.change((files) => this.runs.reopen(files, work));
  }

  // --- commits

  entrust(flusher: DurableFlusher): void {
    this.flusher = flusher;
  }

  advance(index: number, term: number): void {
    this.appliedIndex = index;
    this.appliedTerm = term;
  }

  setSidecar(name: string, bytes: Uint8Array): void {
    this.sidecars.set(name, bytes.slice());
  }

  sidecar(name: string): Uint8Array | null {
    return this.sidecars.get(name) ?? null;
  }

  get isFlushing(): boolean {
    return this.flushes > 0;
  }

  flush(): void {
    if (this.isFlushing) return;
    this.flushes++;
    this.whenFree(() => this.beginCommit(false));
  }

  /** Calls `run` as soon as no snapshot is read or restored. */
  whenFree(run: () => void): void {
    if (this.held === null) run();
    else void this.held.then(() => this.whenFree(run));
  }

  /** The caller has counted it in `flushes`. */
  private beginCommit(isForSnapshot: boolean): void {
    this.flusher?.beforeFlush();
    const { appliedIndex, appliedTerm: term, uncommittedBytes, runs } = this;
    // A new cluster's first snapshot is not in the log yet. After a crash, the state must still count as empty.
    const index = isForSnapshot && appliedIndex === 1 ? this.durableIndex : appliedIndex;
    const sidecars = new Map(this.sidecars);
    this.pendingRecords = 0;
    void this.change(async (files) => {
      const {
        ids,
        comparison: { state: comparison },
      } = runs;
      const fields = { index, term, sidecars, nowMs: ids.ledger.nowMs, rows: ids.takeNewRows() };
      await files.commit(comparison === null ? fields : { ...fields, comparison });
      runs.noteCommit(index);
      this.durableIndex = index;
      this.uncommittedBytes = Math.max(0, this.uncommittedBytes - uncommittedBytes);
    })
      .then(() => null, toError)
      .then((error) => {
        this.flushes--;
        this.flusher?.flushEnded(error === dropped ? null : error);
      });
  }

  // --- snapshots

  /** Keeps commits back until the returned function is called. Nothing else may hold them. */
  private hold(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.held = promise;
    return () => {
      if (this.held === promise) this.held = null;
      resolve();
    };
  }

  /** Commits, and reads that commit. */
  snapshot(): SnapshotReader {
    if (this.held !== null)
      return streamReader(Promise.reject(busy("a backup is being written")), () => undefined);
    this.flushes++;
    this.beginCommit(true);
    const release = this.hold();
    const { held } = this;
    const opening = this.enqueue((files) => {
      this.reading = Promise.resolve(held ?? undefined);
      return files.snapshot();
    }).catch((error: unknown) => Promise.reject(error === dropped ? busy(dropped.message) : toError(error)));
    return streamReader(
      opening.then(({ chunks }) => chunks),
      () => void opening.then((stream) => stream.close()).then(release, release),
    );
  }

  /** The new state is durable before `finish`. Its last record has the same sidecars as the snapshot's head. */
  restore(): PacedWriter {
    let release = (): void => undefined;
    return streamWriter(
      async (stream) => {
        release = await new Promise<() => void>((resolve) => this.whenFree(() => resolve(this.hold())));
        await StateFiles.receive(this.home, stream);
        await this.change(async () => {
          await this.closeFiles();
          await this.load();
          [this.uncommittedBytes, this.pendingRecords, this.queued, this.hasDropped] = [0, 0, 0, false];
          this.runs.verdicts.setClosed(false);
        }, true);
      },
      () => release(),
    );
  }
}

/** An error with this code fails only the snapshot. */
function busy(message: string): Error {
  return Object.assign(new Error(message), { code: "busy" });
}
