/**
 * What an operator can do with a shared machine without the application's code, for the command line. Not published.
 */

import { ChangeLog, readEntries } from "@quorate/coordination/change-log";
import { type FreedIds, freeIds } from "@quorate/coordination/free-ids";
import { escapeName } from "@quorate/coordination/key-layout";
import { MachineKeys } from "@quorate/coordination/machine-keys";
import {
  type ActivationRequest,
  checkpointPosition,
  describeLag,
  type MachineHead,
  machineKeys,
  positionAt,
  type ReplicaRecord,
  readReplicaRecord,
  readRequest,
  shapeOf,
} from "@quorate/coordination/machine-layout";
import { readCheckpoint } from "@quorate/coordination/stored-chunks";
import {
  dropTasks,
  type LogObserver,
  type Retried,
  retryTasks,
  type TaskSelection,
} from "@quorate/coordination/task-edits";
import { ClientError } from "@quorate/etcd-client/error";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { op } from "@quorate/etcd-client/operation";
import { compare } from "@quorate/etcd-client/txn";
import { pause } from "@quorate/foundation";
import { ByteReader } from "@quorate/foundation/record-reader";
import {
  type DecodedEntry,
  decodeBatch,
  decodeOutcomes,
  describeFailure,
  type MachineOutcome,
  readValue,
  StateDecoder,
  type Task,
} from "@quorate/machine";
import { Client } from "./client.ts";

export type { FreedIds };

/** A command in the log. Format 1 has no index, replica or outcome. */
export type CommandRow = {
  readonly index: number | null;
  readonly nowMs: number;
  readonly replica: string | null;
  /** Empty for housekeeping. */
  readonly command: string;
  readonly id: string | null;
  /** Missing if the command has not taken effect. */
  readonly input?: unknown;
  readonly outcome: MachineOutcome | null;
};

/** A timer or an effect, with its input decoded. */
export type TaskRow = Omit<Task, "input"> & { readonly input: unknown };

/** What {@link MachineTools.activate} has found or brought about. */
export type Activated = {
  readonly version: number;
  readonly isConverted: boolean;
  readonly isMigrated: boolean;
};

/** A machine's small keys at one revision. */
type Overview = {
  readonly head: KeyValue | null;
  readonly request: KeyValue | null;
  readonly replicas: readonly (ReplicaRecord & { readonly isFormer: boolean })[];
  readonly revision: number;
};

const requestTtlSeconds = 10;
const pollMs = 100;
const readsMax = 10;
const crashNote = "a replica that has crashed counts for about 10 s";

/** Its calls throw ClientError: `not-found` if there is no such machine, and `machine-stopped` if its keys are damaged. */
export class MachineTools {
  private readonly client: Client;
  private readonly keys: MachineKeys;

  /** `prefix` is the application's `coordination.prefix`. */
  constructor(client: Client, prefix: string, name: string) {
    const coordinator = Client.coordinatorOf(client);
    const path = `${prefix}machine/${escapeName(name)}/`;
    this.client = client;
    this.keys = new MachineKeys(coordinator, name, path, coordinator.caller.lifetime);
  }

  /** The present state. */
  async readState(): Promise<{ readonly version: number; readonly state: unknown }> {
    const { keys } = this;
    const { head: stored, tip, revision } = await keys.readEnds();
    const head = this.parse(stored);
    if (head.format === 2) {
      const log = await ChangeLog.restore(keys, head, revision);
      await log.catchUp(tip, revision, () => undefined);
      return { version: head.version, state: log.state.value };
    }
    if (positionAt(head, tip && { value: tip.text(), version: tip.version }) !== checkpointPosition(head))
      throw this.failure(
        "has the format of Quorate 0.7.0, whose log only the application's code can apply",
        "convert it with quorate machine activate",
      );
    const { result } = await readCheckpoint(keys, head.checkpoint, revision, new StateDecoder("snapshot"));
    return { version: head.version, state: result.state.value };
  }

  /** The timers and effects, by their due times. */
  async readTasks(): Promise<TaskRow[]> {
    const tasks = (await this.readChanges(null)).state.tasks.list();
    return tasks
      .sort((one, other) => one.dueMs - other.dueMs)
      .map((task) => ({
        ...task,
        failure: describeFailure(task),
        input: readValue(new ByteReader(task.input)),
      }));
  }

  /**
   * Removes timers and effects, and resolves to the keys of those that have existed. A handler that runs is not stopped. `confirm` gets
   * their number, and may throw to keep them.
   */
  dropTasks(selection: TaskSelection, confirm?: (count: number) => Promise<void>): Promise<string[]> {
    return dropTasks(this.keys, selection, (known) => this.readChanges(known), confirm);
  }

  /** Makes timers and effects that have failed due now, or at the end of a claim under which a handler may be running. */
  retryTasks(selection: TaskSelection): Promise<Retried> {
    return retryTasks(this.keys, selection, (known, observe) => this.readChanges(known, observe));
  }

  /** Forgets the oldest IDs, which have a share of the bytes, from 0 to 1. Resolves to null if there is none. `confirm` may throw to prevent it. */
  freeIds(share: number, confirm: (planned: FreedIds) => Promise<void>): Promise<FreedIds | null> {
    return freeIds(this.keys, share, (known) => this.readChanges(known), confirm);
  }

  /** The commands since the checkpoint, oldest first. */
  async readLog(): Promise<CommandRow[]> {
    const { keys } = this;
    const { head: stored, revision } = await keys.readEnds();
    const head = this.parse(stored);
    if (head.format === 2) {
      const entries = await Array.fromAsync(readEntries(keys, checkpointPosition(head) + 1, revision));
      return entries.flatMap(({ name, entry }) => keys.decode(`its entry ${name}`, () => rowsOf(entry)));
    }
    const batches = await Array.fromAsync(keys.read({ prefix: keys.prefix + machineKeys.log }, { revision }));
    return batches
      .sort((one, other) => one.modRevision - other.modRevision)
      .map((batch) => keys.decode(`the key ${batch.keyText()}`, () => decodeBatch(batch.value)))
      .flatMap(({ stampMs: nowMs, commands }) =>
        commands.map(({ name: command, id = null, input }) => {
          return { index: null, nowMs, replica: null, command, id, input, outcome: null };
        }),
      );
  }

  /** Deletes all keys at once, also those of a damaged machine, and resolves to their number. `confirm` may throw to prevent that. */
  async remove(confirm: () => Promise<void>): Promise<number> {
    const { prefix } = this.keys;
    if ((await this.client.range({ prefix }, { countOnly: true })).count === 0) throw this.notFound();
    let revision = await this.checkClosed();
    await confirm();
    for (; ; revision = await this.checkClosed()) {
      const { succeeded, results } = await this.client
        .txn()
        .if(compare.modRevision({ prefix: prefix + machineKeys.running }).lessThan(revision + 1))
        .do(op.range({ prefix }, { countOnly: true }), op.delete({ prefix }))
        .commit();
      if (succeeded) return (results[0] as { readonly count: number }).count;
    }
  }

  /** Has a running replica convert the machine and run its waiting migrations. At `signal`, it withdraws the request and throws the reason. */
  async activate(signal: AbortSignal): Promise<Activated> {
    const first = await this.readOverview();
    const before = this.parse(first.head);
    const serving = this.servingOf(first, before);
    const shape = Math.max(...serving.map(({ migratesTo }) => migratesTo));
    const [isConverted, isMigrated] = [before.format === 1, shape > shapeOf(before)];
    const { version } = isConverted || isMigrated ? await this.request(first, shape, signal) : before;
    return { version, isConverted, isMigrated };
  }

  /** Resolves to the first head of format 2 that has passed the `migrate` of a version. */
  private async request(first: Overview, shape: number, signal: AbortSignal): Promise<MachineHead> {
    const { client, keys } = this;
    const key = keys.prefix + machineKeys.request;
    this.versionToRequest(first, shape);
    const lease = await client.lease({ ttlSeconds: requestTtlSeconds });
    try {
      for (let overview = first; ; overview = await this.readOverview()) {
        const head = this.parse(overview.head);
        if (head.format === 2 && head.shape >= shape) return head;
        const stored = overview.request;
        const present = stored && readRequest(stored.text());
        if (present?.failure !== undefined && stored?.modRevision !== first.request?.modRevision)
          throw new ClientError("version-inactive", present.failure);
        signal.throwIfAborted();
        const request: ActivationRequest = { version: this.versionToRequest(overview, shape) };
        // Another operator's request serves this one too.
        if (present === null || present.failure !== undefined || present.version > request.version)
          await keys.write(
            [compare.modRevision(key).equals(stored?.modRevision ?? 0)],
            op.put(key, JSON.stringify(request), { lease }),
          );
        await pause(keys.coordinator.clock, pollMs, signal);
      }
    } finally {
      // A lease that cannot be revoked expires.
      await lease.revoke().catch(() => undefined);
    }
  }

  /** That of the oldest running code. Throws if the replicas' records show that a request would fail. */
  private versionToRequest(overview: Overview, shape: number): number {
    const serving = this.servingOf(overview, this.parse(overview.head));
    const lagging = serving.filter((one) => describeLag(one, shape) !== null);
    if (lagging.length === 0) return Math.min(...serving.map(({ version }) => version));
    const reasons = lagging.map((one) => `replica ${one.replica} ${describeLag(one, shape)}`);
    throw this.failure(
      `cannot activate version ${shape}: ${reasons.join(", ")}`,
      `try again when the deploy is complete; ${crashNote}`,
    );
  }

  /** The replicas that can act on a request. Throws if there are none, or if one of release 0.7.0 prevents the conversion. */
  private servingOf({ replicas }: Overview, { format }: MachineHead): readonly ReplicaRecord[] {
    const former = replicas.filter(({ isFormer }) => isFormer);
    if (format === 1 && former.length > 0)
      throw this.failure(
        `cannot be converted while Quorate 0.7.0 runs on ${namesOf(former)}`,
        `upgrade Quorate there; ${crashNote}`,
      );
    const serving = replicas.filter(({ isFormer, stopped }) => !isFormer && stopped === null);
    if (serving.length > 0) return serving;
    throw replicas.length === 0
      ? this.failure(
          "is not open on any replica",
          "start the application, because an activation needs its code",
        )
      : this.failure(`has stopped on ${namesOf(replicas)}`, "see quorate machine list for the reason");
  }

  /** Resolves to a revision at which no replica had the machine open. */
  private async checkClosed(): Promise<number> {
    const { replicas, revision } = await this.readOverview();
    if (replicas.length === 0) return revision;
    throw this.failure(
      `is open on ${namesOf(replicas)}, and would start again from its initial state`,
      `first deploy code that does not open it, or stop the application; ${crashNote}`,
    );
  }

  /** Large writes make the store compact its history, which may overtake the read of a large machine. */
  private async readChanges(known: ChangeLog | null, observe?: LogObserver): Promise<ChangeLog> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.readChangesOnce(known, observe);
      } catch (error) {
        if (!(error instanceof ClientError) || error.code !== "compacted" || attempt === readsMax)
          throw error;
      }
    }
  }

  /** Brings a log up to date if the store still has its latest entry, and otherwise loads it. */
  private async readChangesOnce(known: ChangeLog | null, observe?: LogObserver): Promise<ChangeLog> {
    const { keys, client } = this;
    const { head: stored, tip, revision } = await keys.readEnds();
    const head = this.parse(stored);
    if (head.format === 1)
      throw this.failure(
        "has the format of Quorate 0.7.0, which can only be read, and has no timers or effects",
        "convert it with quorate machine activate",
      );
    const canResume =
      known !== null &&
      (known.tip === head.checkpoint.tip ||
        (await client.get(keys.prefix + machineKeys.log + known.tip, { revision })) !== null);
    const log = canResume ? known : await ChangeLog.restore(keys, head, revision);
    await log.catchUp(tip, revision, observe?.(log) ?? (() => undefined));
    return log;
  }

  private async readOverview(): Promise<Overview> {
    const { prefix } = this.keys;
    const { results, revision } = await this.client
      .txn()
      .do(op.get(prefix + machineKeys.head), op.range({ prefix: prefix + machineKeys.running }))
      .commit();
    // A key without a lease is a copy, which no process owns.
    const running = (results[1]?.keyValues ?? []).filter(({ lease }) => lease !== 0n);
    const replicas = running.flatMap((stored) => {
      const record = readReplicaRecord(stored.text());
      const isFormer = stored.keyText().startsWith(prefix + machineKeys.formerReplicas);
      return record === null ? [] : [{ ...record, isFormer }];
    });
    const request = results[1]?.keyValues.find((one) => one.keyText() === prefix + machineKeys.request);
    return { head: results[0] ?? null, request: request ?? null, replicas, revision };
  }

  private parse(head: KeyValue | null): MachineHead {
    if (head === null) throw this.notFound();
    return this.keys.parseHead(head);
  }

  private notFound(): ClientError {
    return new ClientError("not-found", `there is no ${this.keys.subject}`);
  }

  private failure(problem: string, remedy: string): ClientError {
    return new ClientError("failed-precondition", `${this.keys.subject} ${problem}`, { remedy });
  }
}

function rowsOf({ commands, firstIndex, nowMs, replica }: DecodedEntry): CommandRow[] {
  return commands.map(({ name, id, input, outcome }, at) => ({
    ...{ index: firstIndex + at, nowMs, replica, command: name, id: id || null },
    ...(input !== null && { input: readValue(new ByteReader(input)) }),
    outcome: decodeOutcomes(outcome)[0] ?? null,
  }));
}

function namesOf(replicas: readonly ReplicaRecord[]): string {
  const names = new Set(replicas.map(({ replica }) => replica));
  return `replica${names.size > 1 ? "s" : ""} ${[...names].sort().join(", ")}`;
}
