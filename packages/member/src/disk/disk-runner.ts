/**
 * Runs a disk machine, whose methods are asynchronous, under the member's synchronous loop.
 *
 * The loop only queues work. Commands, commits, queries and the start of a snapshot then run one at a time, in that order, so each sees
 * the state of the log position at which it was queued. The first error of a command or a commit fails all later work.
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
} from "@quorate/machine";
import { insideAsyncCommand } from "@quorate/machine/command-scope";
import { type MemberClock, nextIteration } from "../clock.ts";
import { DamageError } from "../damage.ts";
import { type DiskOutcome, decodeProposal, IdTable, type Proposal } from "./id-table.ts";
import { streamReader, streamWriter } from "./snapshot-streams.ts";
import { callMachine, machineError, StateFiles, type StateHome } from "./state-files.ts";

/** What the loop takes for a command's result: the place where its outcome will be. */
export type Ticket = { readonly outcomes: Promise<readonly DiskOutcome[]>; readonly at: number };

/** The loop passes no more commands while so many are queued. */
const queuedMax = 2048;
const throttleMs = 2;
/** Synchronous methods would never let the event loop run. */
const sliceMs = 10;

export class DiskRunner implements StateMachine<Ticket>, DurableState {
  readonly durable: DurableState = this;
  readonly results = {
    encode: () => new Uint8Array(0),
    decode: () => ({ outcomes: Promise.resolve([]), at: 0 }),
  };
  appliedIndex = 0;
  appliedTerm = 0;
  durableIndex = 0;
  bufferedBytes = 0;
  pendingRecords = 0;
  private onFailure: (error: Error) => void = () => undefined;
  private readonly home: StateHome;
  private readonly clock: MemberClock;
  private files: StateFiles | null = null;
  private ids = new IdTable();
  private sidecars = new Map<string, Uint8Array>();
  private flusher: DurableFlusher | null = null;
  private flushes = 0;
  private queued = 0;
  private tail: Promise<unknown> = Promise.resolve();
  private failure: Error | null = null;
  private sliceEndMs = 0;
  /** Set while a snapshot is read or restored. No commit begins meanwhile. */
  private held: Promise<void> | null = null;

  private constructor(home: StateHome, clock: MemberClock) {
    this.home = home;
    this.clock = clock;
  }

  /** @throws what `StateFiles.open` throws */
  static async open(home: StateHome, clock: MemberClock): Promise<DiskRunner> {
    const runner = new DiskRunner(home, clock);
    await runner.load();
    return runner;
  }

  private async load(): Promise<void> {
    this.ids = new IdTable();
    this.files = await StateFiles.open(this.home, ({ index, term, sidecars, nowMs, rows }) => {
      this.advance(index, term);
      this.durableIndex = index;
      this.sidecars = new Map(sidecars);
      this.ids.load(nowMs, rows);
    });
  }

  /** Waits for the queued work, and closes the machine. */
  close(): Promise<void> {
    const closed = this.tail.then(() => this.closeFiles());
    this.tail = closed.catch(() => undefined);
    return closed;
  }

  private async closeFiles(): Promise<void> {
    const { files } = this;
    this.files = null;
    await files?.close();
  }

  // --- the queue

  private enqueue<Value>(work: (files: StateFiles) => Promise<Value>): Promise<Value> {
    const done = this.tail.then(async () => {
      if (this.clock.now() >= this.sliceEndMs) await this.rest();
      if (this.failure !== null) throw this.failure;
      if (this.files === null) throw definiteError("stopped", "this member has stopped");
      return work(this.files);
    });
    this.tail = done.catch(() => undefined);
    return done;
  }

  /** For work that leaves the state unknown if it fails. */
  private change<Value>(work: (files: StateFiles) => Promise<Value>): Promise<Value> {
    return this.enqueue((files) =>
      work(files).catch((error: unknown) => {
        throw this.fail(toError(error));
      }),
    );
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
    decodeProposal(command);
  }

  /** Whether the ledger has room for this ID. */
  hasRoom(id: string, stampMs: number): boolean {
    return this.ids.ledger.hasRoom(id, stampMs);
  }

  throttle(): number | null {
    return this.queued < queuedMax ? null : throttleMs;
  }

  apply(commands: readonly Command[]): readonly Ticket[] {
    const proposals = commands.map(({ data, index }) => ({ index, proposal: decodeProposal(data) }));
    for (const { data } of commands) this.bufferedBytes += data.length;
    this.pendingRecords += commands.length;
    this.queued += commands.length;
    const outcomes = this.change(async ({ state }) => {
      const all: DiskOutcome[] = [];
      for (const { index, proposal } of proposals) {
        if (this.clock.now() >= this.sliceEndMs) await this.rest();
        all.push(this.ids.admit(proposal) ?? (await this.run(state, proposal, index)));
        this.queued--;
      }
      return all;
    });
    return commands.map((_, at) => ({ outcomes, at }));
  }

  private async run(state: unknown, proposal: Proposal, index: number): Promise<DiskOutcome> {
    const { spec } = this.home;
    const context = { index, nowMs: this.ids.ledger.nowMs };
    const result = await callMachine(spec, `apply of entry ${index}`, () =>
      insideAsyncCommand(() => spec.apply(state, proposal.command, context)),
    );
    return this.ids.record(proposal, result);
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
    const { appliedIndex, appliedTerm: term, bufferedBytes } = this;
    // A new cluster's first snapshot is not in the log yet. After a crash, the state must still count as empty.
    const index = isForSnapshot && appliedIndex === 1 ? this.durableIndex : appliedIndex;
    const sidecars = new Map(this.sidecars);
    this.pendingRecords = 0;
    void this.change(async (files) => {
      const { nowMs } = this.ids.ledger;
      await files.commit({ index, term, sidecars, nowMs, rows: this.ids.takeNewRows() });
      this.durableIndex = index;
      this.bufferedBytes = Math.max(0, this.bufferedBytes - bufferedBytes);
    })
      .then(() => null, toError)
      .then((error) => {
        this.flushes--;
        this.flusher?.flushEnded(error);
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
    if (this.held !== null) {
      const busy = Object.assign(new Error("a backup is being written"), { code: "busy" });
      return streamReader(Promise.reject(busy), () => undefined);
    }
    this.flushes++;
    this.beginCommit(true);
    const release = this.hold();
    const opening = this.enqueue((files) => files.snapshot());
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
          this.bufferedBytes = 0;
          this.pendingRecords = 0;
        });
      },
      () => release(),
    );
  }
}
