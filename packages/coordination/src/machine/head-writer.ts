/**
 * The writes of a machine's head, each with a checkpoint: its creation, the trim of its log, a migration, and the conversion from format 1.
 */

import type { Compare } from "@quorate/etcd-api";
import { ClientError } from "@quorate/etcd-client/error";
import { op } from "@quorate/etcd-client/operation";
import { compare } from "@quorate/etcd-client/txn";
import { ChangeState, type CheckpointReader, fieldsOf, messageOf, startFields } from "@quorate/machine";
import type { ChangeReplica } from "./change-replica.ts";
import type { InputReplica } from "./input-replica.ts";
import type { LocalState } from "./log-follower.ts";
import type { MachineContext } from "./machine-context.ts";
import { type ChangeHead, endOf, entryName, machineKeys } from "./machine-layout.ts";
import { writeCheckpoint } from "./stored-chunks.ts";
import { trimLog } from "./trim-log.ts";

/** What a write needs besides the head and the tip, and what ends it early. */
export type WriteLimits = { readonly guards: readonly Compare[]; readonly signal?: AbortSignal | undefined };

/**
 * Replaces a machine's head and checkpoint by compare-and-swap. Its methods resolve to false if another writer was faster, and throw
 * ClientError.
 *
 * Every write compares the head, so replicas that act at once do no harm. A migration is a checkpoint of the migrated state. The log
 * never has one, so it runs on one replica, and cannot fail on another.
 */
export class HeadWriter {
  private readonly context: MachineContext;

  constructor(context: MachineContext) {
    this.context = context;
  }

  /** Stores the initial state at the newest version, or else at the oldest. */
  create(): Promise<boolean> {
    const { code, prefix } = this.context;
    const limits = {
      guards: [compare.missing(prefix + machineKeys.head), compare.missing(prefix + machineKeys.tip)],
    };
    let [version, value] = [code.newest.version, {}];
    try {
      value = code.initialOf(code.newest);
    } catch (cause) {
      this.context.report(
        new Error(`the migration to version ${version} fails for the initial state: ${messageOf(cause)}`, {
          cause,
        }),
      );
      [version, value] = [code.versionFor(0).version, code.initialOf(code.oldest)];
    }
    const state = new ChangeState(value, startFields(value, fieldsOf(value)));
    return this.replaceState(null, version, state.checkpoint(), limits);
  }

  /** Stores the present state, and deletes the entries that it has. Commands continue meanwhile. */
  trim({ head, headGuard, log, misfit }: ChangeReplica): Promise<boolean> {
    const { keys, code } = this.context;
    const identity = misfit === null ? code.identity : head.identity;
    return trimLog(keys, log, { ...head, identity }, headGuard);
  }

  /** Notes the newest version that has the state's shape, for code that has dropped the earlier ones. */
  setVersion({ head, headGuard }: ChangeReplica, version: number): Promise<boolean> {
    return this.context.keys.write([headGuard], this.putHead({ ...head, version }));
  }

  /** Stores the result of the migration of the present state. */
  migrate(state: ChangeReplica, value: object, limits: WriteLimits): Promise<boolean> {
    const { code } = this.context;
    const fields = startFields(value, code.fieldsOf(code.newest), state.unfilledIn(value));
    return this.replaceState(
      state,
      code.newest.version,
      new ChangeState(value, fields, { ledger: state.ledger, tasks: state.tasks }).checkpoint(),
      limits,
    );
  }

  /** Migration: makes a state of format 1 the start of a log of changes, and deletes its log. */
  convert(state: InputReplica, limits: WriteLimits): Promise<boolean> {
    const { head, runner } = state;
    const fields = this.context.code.formerFieldsOf(runner.codeOf(head.version), head.identity);
    return this.replaceState(state, head.version, runner.convert(fields.map(({ id }) => id)), limits);
  }

  /** Starts a log of changes from a checkpoint. The new tip keeps out every entry for the former state. */
  private async replaceState(
    state: LocalState | null,
    version: number,
    reader: CheckpointReader,
    limits: WriteLimits,
  ): Promise<boolean> {
    const { keys, prefix, code } = this.context;
    const id = keys.uniqueName();
    const [tip, nowMs] = [entryName(state === null ? 0 : state.position + 1, id, 0), state?.nowMs ?? 0];
    const rest = await this.writeWhileUnchanged(state, reader, limits);
    if (rest === null) return false;
    if (state !== null && !this.context.canLoad(rest.checkpoint.heapBytes + state.ledger.heapBytes))
      throw new ClientError(
        "too-large",
        `the new state of ${keys.subject} would not fit the client's memory budget`,
        {
          remedy:
            "remove data, or raise Node's --max-old-space-size on all replicas; then run quorate machine activate",
        },
      );
    const checkpoint = {
      ...rest.checkpoint,
      tip,
      nowMs,
      totals: { logBytes: 0, heapBytes: 0, freedBytes: 0 },
      idBytes: state?.ledger.idUsage.bytes ?? 0,
    };
    const head: ChangeHead = {
      format: 2,
      id,
      identity: code.identity,
      shape: code.shapeOf(version),
      hasMigrate: code.shapeOf(version) > code.oldest.version,
      version,
      checkpoint,
    };
    return keys.write(
      rest.guards,
      ...rest.operations,
      this.putHead(head),
      op.put(prefix + machineKeys.tip, tip),
    );
  }

  /** Stores a checkpoint that replaces the whole log. */
  private async writeWhileUnchanged(
    state: LocalState | null,
    reader: CheckpointReader,
    { guards, signal }: WriteLimits,
  ): ReturnType<typeof writeCheckpoint> {
    const { keys, prefix } = this.context;
    const all = state === null ? guards : [...guards, state.headGuard, ...state.tipGuards];
    const rest = await writeCheckpoint(keys, reader, {
      present: state?.head.checkpoint.id ?? null,
      guards: all,
      signal,
    });
    const trims = [machineKeys.log, machineKeys.parts].map((kind) =>
      op.delete({ from: prefix + kind, to: endOf(prefix + kind) }),
    );
    return rest && state ? { ...rest, operations: [...rest.operations, ...trims] } : rest;
  }

  private putHead(head: ChangeHead): ReturnType<typeof op.put> {
    return op.put(this.context.prefix + machineKeys.head, JSON.stringify(head));
  }
}
