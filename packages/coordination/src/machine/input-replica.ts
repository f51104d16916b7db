/**
 * Migration: a replica's state in format 1, whose log has the commands' inputs. The replica runs them to serve reads. It follows what
 * earlier releases still write, but writes nothing except the conversion.
 */

import type { Compare } from "@quorate/etcd-api";
import { ClientError } from "@quorate/etcd-client/error";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { compare } from "@quorate/etcd-client/txn";
import {
  type AppliedBatch,
  applyBatch,
  type Batch,
  type CommandLedger,
  copyValue,
  decodeBatch,
  MachineRunner,
  MigrationQueue,
  TaskTable,
} from "@quorate/machine";
import type { EntryListener } from "./applied-entry.ts";
import type { MachineContext } from "./machine-context.ts";
import type { StoredEnds } from "./machine-keys.ts";
import { type InputHead, machineKeys } from "./machine-layout.ts";
import { readCheckpoint } from "./stored-chunks.ts";

/** Release 0.7.0 has accepted a state by this estimate of its memory, as a multiple of its encoded size. */
const heapFactor = 5;

/** Migration: follows a log in format 1 by running the commands in it. Its members mean what those of `ChangeReplica` do. */
export class InputReplica {
  /** Format 1 has none. */
  readonly tasks = new TaskTable();
  readonly runner: MachineRunner;
  readonly migrations: MigrationQueue;
  /** A replica that cannot run the log stops instead. */
  readonly misfit = null;
  head: InputHead;
  position: number;
  private readonly context: MachineContext;
  private storedHead: KeyValue;
  private tip = "";
  private grownBytes = 0;

  /** Throws ClientError. */
  static async load(
    context: MachineContext,
    storedHead: KeyValue,
    head: InputHead,
    ends: StoredEnds,
  ): Promise<InputReplica> {
    const misfit = context.findMisfit(head);
    if (misfit !== null) throw misfit;
    const replica = new InputReplica(context, storedHead, head);
    replica.charge();
    await replica.replay(ends, () => replica.charge());
    return replica;
  }

  private constructor(context: MachineContext, storedHead: KeyValue, head: InputHead) {
    const { code, keys, serving, coordinator } = context;
    this.context = context;
    this.storedHead = storedHead;
    this.head = head;
    this.position = head.checkpoint.batches;
    this.runner = new MachineRunner(code.newest);
    const owner = { isRunning: () => !serving.aborted, nextIteration: () => keys.nextIteration() };
    this.migrations = new MigrationQueue(owner, this.runner, coordinator.clock);
  }

  get ledger(): CommandLedger {
    return this.runner.ledger;
  }

  get nowMs(): number {
    return this.ledger.nowMs;
  }

  get version(): number {
    return this.head.version;
  }

  get headGuard(): Compare {
    return compare.value(this.storedHead.key).equals(this.storedHead.value);
  }

  get tipGuards(): readonly Compare[] {
    const key = this.context.prefix + machineKeys.tip;
    return this.position === 0
      ? [compare.missing(key)]
      : [compare.version(key).equals(this.position), compare.value(key).equals(this.tip)];
  }

  resume(ends: StoredEnds): Promise<boolean> {
    return Promise.resolve(this.hasTip(ends) && ends.head !== null && this.follow(ends.head));
  }

  /**
   * Runs the stored log once more, with all that the program has set up since it opened the machine. Resolves to the new copy, which
   * follows no further entry, and to whether it has this state. Resolves to null if the store has moved on. Throws ClientError.
   */
  async replayAgain(): Promise<{ readonly copy: InputReplica; readonly isSame: boolean } | null> {
    const { context } = this;
    const ends = await context.keys.readEnds();
    if (!this.hasTip(ends) || ends.head?.text() !== this.storedHead.text()) return null;
    // The copy is not charged, because it is brief.
    if (!context.canLoad(2 * this.heapBytes))
      throw new ClientError(
        "too-large",
        `${context.subject} has no memory for the second copy of its state, which its conversion needs`,
        { remedy: "raise Node's --max-old-space-size" },
      );
    const digest = this.runner.digest();
    const copy = new InputReplica(context, this.storedHead, this.head);
    await copy.replay(ends, () => undefined);
    return { copy, isSame: copy.runner.digest() === digest };
  }

  take(stored: KeyValue, onEntry: EntryListener): Promise<void> {
    const { proposer, serial, applied } = this.apply(stored);
    // A state that fails here must keep its former tip, so that it is not resumed.
    this.charge();
    this.tip = `${proposer}-${serial}`;
    this.position++;
    if (applied === null) return Promise.resolve();
    const { outcomes, firstIndex } = applied;
    const { nowMs } = this;
    // The commands may have changed their inputs, and the callers may change their results.
    const effects = () =>
      decodeBatch(stored.value).commands.flatMap(({ name: command, input }, at) => {
        const outcome = outcomes[at];
        if (outcome?.kind !== "returned" || outcome.isRepeat) return [];
        return {
          command,
          input,
          result: copyValue("the result", outcome.value),
          index: firstIndex + at,
          nowMs,
        };
      });
    onEntry({ proposer, serial, outcomes: () => outcomes, effects });
    return Promise.resolve();
  }

  follow(storedHead: KeyValue): boolean {
    const head = this.context.parseHead(storedHead);
    if (head.format !== 1 || head.id !== this.head.id || head.checkpoint.id !== this.head.checkpoint.id)
      return false;
    [this.head, this.storedHead] = [head, storedHead];
    return true;
  }

  noteContact(): void {}

  query<Value>(query: (state: never) => Value): Value {
    return this.runner.query(query);
  }

  private get heapBytes(): number {
    return (
      heapFactor * Math.max(0, this.head.checkpoint.stateBytes + this.grownBytes) + this.ledger.heapBytes
    );
  }

  private hasTip({ tip }: StoredEnds): boolean {
    return (tip?.version ?? 0) === this.position && (tip?.text() ?? "") === this.tip;
  }

  /** Loads the checkpoint, and runs the log. */
  private async replay({ tip, revision }: StoredEnds, onGrowth: () => void): Promise<void> {
    const { keys, prefix } = this.context;
    await readCheckpoint(keys, this.head.checkpoint, revision, this.runner.restore());
    onGrowth();
    const log: KeyValue[] = [];
    for await (const stored of keys.read({ prefix: prefix + machineKeys.log }, { revision }))
      log.push(stored);
    if (this.position + log.length !== (tip?.version ?? 0)) throw keys.damagedError();
    for (const stored of log.sort((one, other) => one.modRevision - other.modRevision)) {
      this.apply(stored);
      onGrowth();
      if (keys.isIterationLong) await keys.nextIteration();
    }
    this.position += log.length;
    this.tip = tip?.text() ?? "";
  }

  private apply(stored: KeyValue): Batch & { readonly applied: AppliedBatch | null } {
    const { runner, context } = this;
    const batch = context.keys.decode(`the key ${stored.keyText()}`, () => decodeBatch(stored.value));
    const lacking = batch.commands.find(({ name }) => !runner.has(name));
    if (lacking !== undefined)
      throw context.keys.stoppedError(
        `another replica has run the command ${lacking.name}, which version ${runner.activeVersion} of this code lacks`,
        "deploy the code that has it",
        "missing-command",
      );
    const applied = applyBatch(runner, batch, stored.modRevision);
    this.grownBytes += applied?.grownBytes ?? 0;
    return { ...batch, applied };
  }

  private charge(): void {
    this.context.chargeState(this.heapBytes);
  }
}
