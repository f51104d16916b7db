/**
 * Migration: a replica's state in format 1, whose log has the commands' inputs. Every replica runs them, so the rules of release 0.7.0
 * apply until the conversion. A replica of this release appends to that log, and loads each checkpoint, but does not vote on it.
 */

import type { Compare } from "@quorate/etcd-api";
import { ClientError } from "@quorate/etcd-client/error";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { op } from "@quorate/etcd-client/operation";
import { compare } from "@quorate/etcd-client/txn";
import { isError } from "@quorate/foundation";
import {
  applyBatch,
  type CommandLedger,
  copyValue,
  decodeBatch,
  encodeBatch,
  idRetentionMsDefault,
  MachineRunner,
  MigrationQueue,
  TaskTable,
} from "@quorate/machine";
import {
  type Attempt,
  batchBytesMax,
  batchCommandsMax,
  type EncodedCommand,
  type EntryListener,
  keyOverheadBytes,
  type LocalState,
  logBytesMin,
  type PreparedEntry,
} from "./local-state.ts";
import type { MachineContext } from "./machine-context.ts";
import { activateRemedy, idsFullError, inactiveError } from "./machine-errors.ts";
import type { StoredEnds } from "./machine-keys.ts";
import {
  epochPrefix,
  type InputHead,
  machineKeys,
  type ReplicaRecord,
  stateBytesMax,
} from "./machine-layout.ts";
import { readCheckpoint } from "./stored-chunks.ts";

/** Release 0.7.0 has accepted a state by this estimate of its memory, as a multiple of its encoded size. */
const heapFactor = 5;

/** Migration: follows a log in format 1 by running the commands in it. */
export class InputReplica implements LocalState {
  readonly tasks = new TaskTable();
  readonly runner: MachineRunner;
  readonly migrations: MigrationQueue;
  /** A replica that cannot run the log stops instead. */
  readonly misfit = null;
  readonly isLogFull = false;
  readonly isEntryDue = false;
  /** The first error of a logged command that looks like a mistake of this process, and not like a rejection. */
  doubtfulFailure: Error | null = null;
  head: InputHead;
  position: number;
  private readonly context: MachineContext;
  private storedHead: KeyValue;
  private tip = "";
  /** Of each proposer's latest batch since the checkpoint. The ledger forgets them sooner. */
  private readonly lastSerials = new Map<string, number>();
  private logBytes = 0;
  private grownBytes = 0;

  /** Throws ClientError. */
  static async load(
    context: MachineContext,
    storedHead: KeyValue,
    head: InputHead,
    { tip, revision }: StoredEnds,
  ): Promise<InputReplica> {
    const { keys, prefix } = context;
    const misfit = context.findMisfit(head);
    if (misfit !== null) throw misfit;
    const replica = new InputReplica(context, storedHead, head);
    replica.charge();
    await readCheckpoint(keys, head.checkpoint, revision, replica.runner.restore());
    const log: KeyValue[] = [];
    for await (const stored of keys.read({ prefix: prefix + machineKeys.log }, { revision }))
      log.push(stored);
    if (replica.position + log.length !== (tip?.version ?? 0)) throw keys.damagedError();
    for (const stored of log.sort((one, other) => one.modRevision - other.modRevision)) {
      await replica.take(stored, () => undefined);
      if (keys.isIterationLong) await keys.nextIteration();
    }
    replica.tip = tip?.text() ?? "";
    replica.charge();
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

  get isCheckpointDue(): boolean {
    return this.logBytes >= Math.max(logBytesMin, this.head.checkpoint.bytes / 2);
  }

  resume({ head, tip }: StoredEnds): Promise<boolean> {
    const isSame = (tip?.version ?? 0) === this.position && (tip?.text() ?? "") === this.tip;
    return Promise.resolve(isSame && head !== null && this.follow(head));
  }

  take(stored: KeyValue, onEntry: EntryListener): Promise<void> {
    const { runner, context } = this;
    const batch = context.keys.decode(`the key ${stored.keyText()}`, () => decodeBatch(stored.value));
    const { proposer, serial, commands } = batch;
    const lacking = commands.find(({ name }) => !runner.has(name));
    if (lacking !== undefined)
      throw context.keys.stoppedError(
        `another replica has run the command ${lacking.name}, which version ${runner.activeVersion} of this code lacks`,
        "deploy the code that has it",
        "missing-command",
      );
    const applied = applyBatch(runner, batch, stored.modRevision);
    this.logBytes += Math.max(stored.value.length + keyOverheadBytes, applied?.grownBytes ?? 0);
    this.grownBytes += applied?.grownBytes ?? 0;
    // A state that fails here must keep its former tip, so that it is neither resumed nor stored.
    this.charge();
    for (const outcome of applied?.outcomes ?? [])
      if (outcome.kind === "threw") this.checkFailure(outcome.cause);
    this.tip = `${proposer}-${serial}`;
    this.lastSerials.set(proposer, serial);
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

  prepare(commands: Iterable<EncodedCommand>, attempt: Attempt): PreparedEntry | ClientError {
    const { prefix, memory } = this.context;
    const { proposer, serial, stampMs, replicas } = attempt;
    const taken: Uint8Array[] = [];
    let bytes = 0;
    for (const command of commands) {
      const refusal = this.findRefusal(command, replicas, stampMs);
      if (refusal !== null && taken.length === 0) return refusal;
      bytes += command.bytes.length;
      if (
        refusal !== null ||
        taken.length === batchCommandsMax ||
        (bytes > batchBytesMax && taken.length > 0)
      )
        break;
      taken.push(command.bytes);
    }
    const isFull = this.head.checkpoint.stateBytes > stateBytesMax || memory.roomBytes <= 0;
    // The attempts of an epoch share a key until one is applied, and a replica knows a later epoch only after all batches of this one.
    const key = `${prefix}${epochPrefix(this.head.epoch)}${proposer}-${this.lastSerials.get(proposer) ?? 0}`;
    const write = {
      guards: [this.headGuard, compare.missing(key), compare.missing(prefix + machineKeys.pause)],
      operations: [
        op.put(key, encodeBatch({ proposer, serial, stampMs, isFull }, taken)),
        op.put(prefix + machineKeys.tip, `${proposer}-${serial}`),
      ],
    };
    return {
      count: taken.length,
      thrown: new Map(),
      ledgerMs: Math.max(this.nowMs, stampMs),
      write: Promise.resolve(write),
    };
  }

  query<Value>(query: (state: never) => Value): Value {
    return this.runner.query(query);
  }

  /** A command is written only if no running replica would have to stop at it. */
  private findRefusal(
    { name, id }: EncodedCommand,
    replicas: readonly ReplicaRecord[],
    stampMs: number,
  ): ClientError | null {
    const { context, runner, head } = this;
    if (!runner.has(name)) return inactiveError(context, `the command ${name}`, replicas);
    if (id !== undefined && context.idRetentionMs !== idRetentionMsDefault)
      return new ClientError(
        "failed-precondition",
        `${context.subject} has the format of Quorate 0.7.0, which keeps IDs for ten minutes only`,
        { remedy: `remove the option idRetentionMs, or convert the machine: ${activateRemedy}` },
      );
    const lacking = replicas.find(({ commands }) => commands[head.version]?.includes(name) === false);
    if (lacking !== undefined)
      return new ClientError(
        "version-inactive",
        `replica ${lacking.replica} of ${context.subject} lacks the command ${name}`,
        {
          remedy: "propose it when all replicas have the new code",
        },
      );
    return id === undefined || runner.ledger.hasRoom(id, stampMs, context.memory.roomBytes > 0)
      ? null
      : idsFullError(context);
  }

  /** Such a command has probably taken effect on other replicas, and a checkpoint of this one would drop it for good. */
  private checkFailure(thrown: unknown): void {
    if (isError(thrown) && ["TypeError", "ReferenceError"].includes(thrown.name))
      this.doubtfulFailure ??= thrown;
    if (thrown instanceof ReferenceError && thrown.message.endsWith("before initialization"))
      throw this.context.keys.stoppedError(
        `a command from its log of release 0.7.0 fails now: ${thrown.message}`,
        "declare that before the machine is opened",
      );
  }

  private charge(): void {
    const stateBytes = Math.max(0, this.head.checkpoint.stateBytes + this.grownBytes);
    this.context.chargeState(heapFactor * stateBytes + this.ledger.heapBytes);
  }
}
