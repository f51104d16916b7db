/**
 * A replica's state in the present format: the log of changes, with this replica's code, memory and clock for IDs.
 */

import { hash } from "node:crypto";
import type { Compare } from "@quorate/etcd-api";
import { ClientError } from "@quorate/etcd-client/error";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { compare } from "@quorate/etcd-client/txn";
import {
  ChangeBatch,
  type CommandLedger,
  type DecodedEntry,
  decodeOutcomes,
  describeUnfilled,
  emptyPlan,
  encodeChangeEntry,
  type FieldPlan,
  findPassedOn,
  isPlanDue,
  lifetimeOf,
  type Migration,
  MigrationQueue,
  plannerOf,
  queryWithFields,
  type TaskStep,
  type TaskTable,
  type Unfilled,
} from "@quorate/machine";
import type { MachineVersion } from "@quorate/machine/define";
import type { EntryListener } from "./applied-entry.ts";
import { ChangeLog, effectsOf, readEntry } from "./change-log.ts";
import { type MachineContext, probeEveryMs } from "./machine-context.ts";
import type { StoredEnds } from "./machine-keys.ts";
import {
  type ChangeHead,
  checkpointPosition,
  fieldsOfRunning,
  type LogTotals,
  machineKeys,
  stateBytesMax,
  stateIdOf,
} from "./machine-layout.ts";
import type { PendingWrite } from "./stored-chunks.ts";

/** A command from `encodeCommand`. One without a name and bytes takes its `step`, or does nothing. */
export type EncodedCommand = {
  readonly name: string;
  readonly id: string | undefined;
  readonly bytes: Uint8Array;
  readonly step?: TaskStep;
};

/** Who proposes an entry, and when. */
type Attempt = {
  readonly proposer: string;
  readonly serial: number;
  readonly stampMs: number;
};

/**
 * An entry for the first `count` commands. Of all entries that a proposer prepares without applying one of them, at most one can enter
 * the log.
 */
export type PreparedEntry = {
  readonly count: number;
  /** What the commands have thrown, by their positions. */
  readonly thrown: ReadonlyMap<number, unknown>;
  /** The ledger's time is at least this once it has the entry. */
  readonly ledgerMs: number;
  /** Resolves once any parts of the entry are stored, or to null if the log has moved on. Rejects with ClientError. */
  readonly write: Promise<PendingWrite | null>;
};

/** No checkpoint is due for a shorter log. */
const logBytesMin = 256 * 1024;
/** An entry takes no further command after so many bytes or commands. */
const batchBytesMax = 256 * 1024;
const batchCommandsMax = 1_000;
/** Commands run for this long before their entry is written. */
const batchMsMax = 10;
/** The log may exceed twice its due size by this much while a checkpoint is made. */
const spareLogBytes = 8 * 1024 * 1024;
/** A command whose changes and result are larger gets a warning. */
const largeCommandBytes = 64 * 1024;
/** How far a replica's age may be ahead of the latest entry's when it applies that, and how much a silence of the store adds to it. */
const ageSlackMs = 2 * probeEveryMs;
/** An idle machine forgets its IDs this much later than a busy one. */
const idleExpiryMs = 60_000;

const sha256 = (data: string | Uint8Array): string => hash("sha256", data);

/** A checkpoint and the entries after it, for a replica that has the machine's definition. Its methods throw ClientError `machine-stopped`. */
export class ChangeReplica {
  readonly log: ChangeLog;
  readonly migrations: MigrationQueue;
  /** Why this replica's code cannot use the state; null if it can. */
  readonly misfit: ClientError | null;
  /** The version whose commands run. */
  readonly code: MachineVersion;
  head: ChangeHead;
  private readonly context: MachineContext;
  private storedHead: KeyValue;
  private readonly planner: ReturnType<typeof plannerOf>;
  /** The latest revision at which the store is known to have had this state. */
  private revision: number;
  /**
   * The clock of the IDs, and when it had that value by the monotonic clock. It advances only while this replica is in contact with the
   * store, so neither a wall clock nor an outage shortens an ID's life.
   */
  private age: { readonly ms: number; readonly atMs: number };

  /** Throws ClientError. */
  static async load(
    context: MachineContext,
    storedHead: KeyValue,
    head: ChangeHead,
    { tip, revision }: StoredEnds,
  ): Promise<ChangeReplica> {
    const { heapBytes, bytes, stateBytes } = head.checkpoint;
    context.chargeState(heapBytes + bytes - stateBytes);
    const log = await ChangeLog.restore(context.keys, head, revision);
    const replica = new ChangeReplica(context, storedHead, head, log, revision);
    await log.catchUp(tip, revision, (entry) => replica.noteEntry(entry));
    replica.charge();
    return replica;
  }

  private constructor(
    context: MachineContext,
    storedHead: KeyValue,
    head: ChangeHead,
    log: ChangeLog,
    revision: number,
  ) {
    const { code, keys, serving, coordinator } = context;
    this.context = context;
    this.storedHead = storedHead;
    this.head = head;
    this.log = log;
    this.revision = revision;
    this.misfit = context.findMisfit(head);
    this.code = code.versionFor(head.shape);
    this.planner =
      this.misfit === null
        ? plannerOf(log.state.value, log.state.fields, code.fieldsOf(this.code))
        : () => emptyPlan;
    this.age = { ms: log.state.ledger.nowMs, atMs: coordinator.clock.now() };
    this.migrations = new MigrationQueue(
      { isRunning: () => !serving.aborted, nextIteration: () => keys.nextIteration() },
      { migrationTo: (machine) => this.migrationTo(machine) },
      coordinator.clock,
    );
  }

  /** How many entries the machine has had. */
  get position(): number {
    return this.log.position;
  }

  get ledger(): CommandLedger {
    return this.log.state.ledger;
  }

  get tasks(): TaskTable {
    return this.log.state.tasks;
  }

  /** That of the latest command. */
  get nowMs(): number {
    return this.log.nowMs;
  }

  /** The active version. */
  get version(): number {
    const { code, head } = this;
    if (this.misfit !== null) return head.version;
    return code === this.context.code.newest ? Math.max(code.version, head.version) : code.version;
  }

  /** Holds while the store has this head. */
  get headGuard(): Compare {
    return compare.value(this.storedHead.key).equals(this.storedHead.value);
  }

  /** Hold while the store has this tip. */
  get tipGuards(): readonly Compare[] {
    return [compare.value(this.context.prefix + machineKeys.tip).equals(this.log.tip)];
  }

  /** An estimate of the state's memory. */
  get stateHeapBytes(): number {
    return Math.max(0, this.head.checkpoint.heapBytes + this.sinceCheckpoint("heapBytes"));
  }

  /** Whether an entry is due even without a command. */
  get isEntryDue(): boolean {
    return (
      this.misfit === null &&
      (isPlanDue(this.planFields()) || this.ledger.hasExpiredIds(this.ageMs() - idleExpiryMs))
    );
  }

  get isCheckpointDue(): boolean {
    const { stateBytes, idBytes = 0 } = this.head.checkpoint;
    const freedBytes = this.sinceCheckpoint("freedBytes");
    return (
      this.sinceCheckpoint("logBytes") >= this.dueBytes ||
      (stateBytes > stateBytesMax && freedBytes >= stateBytes - stateBytesMax) ||
      // A replica that opens the machine loads the expired IDs too, and the status counts them while none runs.
      idBytes - 2 * this.ledger.idUsage.bytes > Math.max(logBytesMin, stateBytes / 8) ||
      // The estimate counts a rewrite as growth, and a removal as little, so it must not keep the state from growing.
      (this.unmeasuredBytes > 0 && this.unmeasuredBytes >= this.context.memory.roomBytes)
    );
  }

  /** Whether commands must wait for a checkpoint. */
  get isLogFull(): boolean {
    const { dueBytes } = this;
    const roomBytes = Math.min(
      2 * dueBytes,
      Math.max(dueBytes, stateBytesMax - this.head.checkpoint.stateBytes),
    );
    if (this.sinceCheckpoint("logBytes") >= roomBytes + spareLogBytes) return true;
    return this.unmeasuredBytes > 0 && this.context.memory.roomBytes <= 0;
  }

  /** Applies the entries that this state lacks. Resolves to false if it must be loaded instead. */
  async resume({ head, tip, revision }: StoredEnds, onEntry: EntryListener): Promise<boolean> {
    const { log, context } = this;
    const next = head && context.parseHead(head);
    if (head === null || next?.format !== 2 || !this.continuesIn(next)) return false;
    let hasOwnTip = log.tip === tip?.text() || log.tip === next.checkpoint.tip;
    if (!hasOwnTip)
      for await (const _ of context.keys.read(
        { key: context.prefix + machineKeys.log + log.tip },
        { revision, keysOnly: true },
      ))
        hasOwnTip = true;
    if (!hasOwnTip || !this.follow(head)) return false;
    await log.catchUp(tip, revision, (entry) => this.noteEntry(entry, onEntry));
    this.revision = revision;
    return true;
  }

  /** Applies the entry that a watch has reported. */
  async take(stored: KeyValue, onEntry: EntryListener): Promise<void> {
    const read = await readEntry(this.context.keys, stored, stored.modRevision);
    this.log.apply(read);
    this.revision = stored.modRevision;
    this.noteEntry(read.entry, onEntry);
  }

  /** Follows a write of the head. Returns false if the state must be loaded instead. */
  follow(storedHead: KeyValue): boolean {
    const head = this.context.parseHead(storedHead);
    if (head.format !== 2 || !this.continuesIn(head) || checkpointPosition(head) > this.position)
      return false;
    if ((this.context.findMisfit(head) === null) !== (this.misfit === null)) return false;
    [this.head, this.storedHead] = [head, storedHead];
    // To load the checkpoint instead would need the memory for two states.
    if (head.freed !== undefined) this.ledger.forgetIdsBefore(head.freed.beforeMs);
    this.charge();
    return true;
  }

  /** Called when the store has confirmed the state. */
  noteContact(): void {
    this.age = { ms: this.ageMs(), atMs: this.context.coordinator.clock.now() };
  }

  /** Runs the first commands, and makes their entry. */
  prepare(commands: Iterable<EncodedCommand>, { proposer, serial, stampMs }: Attempt): PreparedEntry {
    const { context, log, code } = this;
    const { clock, replica } = context.coordinator;
    const [endMs, ageMs] = [clock.now() + batchMsMax, Math.floor(this.ageMs())];
    const batch = new ChangeBatch(log.state, {
      code,
      plan: this.planFields(),
      ageMs,
      nowMs: Math.max(log.nowMs, stampMs),
      firstIndex: Math.max(this.ledger.index + 1, this.revision),
      idLifetimeMs: lifetimeOf(context.idRetentionMs),
      // A restore can repeat an index, but not the serial number of an attempt.
      idSource: {
        batch: `${context.keys.id} ${serial}`,
        path: context.prefix,
        headId: stateIdOf(this.head),
        sha256,
      },
      isFull: this.head.checkpoint.stateBytes > stateBytesMax,
      ...context.memory,
      isHeapLow: (bytes) => context.coordinator.dataBudget.isHeapLow(bytes),
    });
    for (const { bytes, step } of commands) {
      const { name, changes, outcome, input } = batch.add(step ?? bytes);
      const size = changes.length + outcome.length;
      if (input !== null && size > largeCommandBytes + 2 * input.length)
        context.warn(
          `large ${name}`,
          `the command ${name} of ${context.subject} has logged ${Math.round(size / 1024)} KiB of changes and results, which is slow if it runs often; change collections in place, and return only what the caller needs`,
        );
      if (batch.bytes >= batchBytesMax || batch.commands.length === batchCommandsMax || clock.now() >= endMs)
        break;
    }
    const bytes = encodeChangeEntry(batch.entry({ proposer, serial, replica }));
    const write = log.upload(proposer, serial, bytes);
    return { count: batch.commands.length, thrown: batch.thrown, ledgerMs: ageMs, write };
  }

  /** Returns a copy of the result. The state must have the shape of the newest version. */
  query<Value>(query: (state: never) => Value): Value {
    return queryWithFields(this.log.state.value, this.planFields(), query);
  }

  /** The fields that stay unfilled in the state's migration to the newest version. */
  unfilledIn(migrated: object): readonly Unfilled[] {
    const { code } = this.context;
    return findPassedOn(this.planFields(), migrated, code.fieldsOf(code.newest));
  }

  /** In proportion to the checkpoint, so that its cost per command is constant. Near the limit, the state is measured more often. */
  private get dueBytes(): number {
    const { bytes, stateBytes } = this.head.checkpoint;
    return Math.max(logBytesMin, bytes / 8, Math.min(bytes, (stateBytesMax - stateBytes) / 2));
  }

  /** By how much the estimate of the memory may be too high; 0 if that is not worth a checkpoint. */
  private get unmeasuredBytes(): number {
    const { heapBytes, bytes } = this.head.checkpoint;
    if (this.sinceCheckpoint("freedBytes") > Math.max(logBytesMin, bytes) / 16) return heapBytes;
    const grownBytes = this.sinceCheckpoint("heapBytes");
    return grownBytes > Math.max(logBytesMin, heapBytes / 16, bytes / 16) ? grownBytes : 0;
  }

  private planFields(): FieldPlan {
    const { context, head } = this;
    const plan = this.planner(fieldsOfRunning(context.running, head));
    const [first] = plan.unfilled;
    if (first !== undefined) context.warn("fields", `${context.subject}: ${describeUnfilled(first)}`);
    return plan;
  }

  /** The migrated copy is not charged, because it is brief. */
  private migrationTo(machine: MachineVersion): Migration {
    const { context, log, head } = this;
    if (context.canLoad(2 * this.stateHeapBytes + this.ledger.heapBytes))
      return log.state.migrationTo(head.shape, machine, this.planFields());
    throw new ClientError(
      "too-large",
      `${context.subject} has no memory for the migrated copy of its state, which reads and the activation of version ${machine.version} need`,
      { remedy: "raise Node's --max-old-space-size, or roll the deploy back and remove data" },
    );
  }

  /** Whether a head is of the same state. A restore can bring back IDs that were freed. */
  private continuesIn(next: ChangeHead): boolean {
    const { head } = this;
    return stateIdOf(next) === stateIdOf(head) && (next.freed?.beforeMs ?? 0) >= (head.freed?.beforeMs ?? 0);
  }

  private sinceCheckpoint(total: keyof LogTotals): number {
    return this.log.totals[total] - this.head.checkpoint.totals[total];
  }

  private ageMs(): number {
    return this.age.ms + Math.min(ageSlackMs, this.context.coordinator.clock.now() - this.age.atMs);
  }

  /** Only the store decides the charge, so a replica can load again what it has accepted. */
  private charge(): void {
    this.context.chargeState(this.stateHeapBytes + this.ledger.heapBytes);
  }

  private noteEntry(entry: DecodedEntry, onEntry?: EntryListener): void {
    const { proposer, serial, ageMs } = entry;
    // The entry's IDs have its age, so a replica that is further would forget them early. Without any slack, no time would pass under load.
    const ms = Math.max(ageMs, Math.min(this.ageMs(), ageMs + ageSlackMs));
    this.age = { ms, atMs: this.context.coordinator.clock.now() };
    this.charge();
    onEntry?.({
      proposer,
      serial,
      outcomes: () => decodeOutcomes(entry.outcomes),
      effects: () => effectsOf(entry),
    });
  }
}
