/**
 * Reads a schedule's keys from the store, and changes its record by compare-and-swap.
 */

import type { Compare } from "@quorate/etcd-api";
import { retryDelayMs } from "@quorate/etcd-client/backoff";
import type { InnerOptions } from "@quorate/etcd-client/caller";
import { asUnknown, ClientError, toClientError } from "@quorate/etcd-client/error";
import { range } from "@quorate/etcd-client/kv";
import { type Operation, op } from "@quorate/etcd-client/operation";
import { beginTxn, compare } from "@quorate/etcd-client/txn";
import { type Deadline, pause, withDeadline } from "@quorate/foundation";
import type { Coordinator } from "../coordinator.ts";
import { busyError, explain, stoppedError } from "../errors.ts";
import { FinishedNames, type NameHistory } from "./finished-names.ts";
import { positionAt } from "./local-cursor.ts";
import { comparedKeys, leaseAfter } from "./schedule-changes.ts";
import type { ScheduleKind } from "./schedule-hub.ts";
import { slotsOf } from "./schedule-options.ts";
import {
  dateOf,
  formatState,
  type ScheduleState,
  scheduleKeys,
  withPause,
  withRequest,
} from "./schedule-state.ts";
import { readRecord, type ScheduleKeys } from "./schedule-status.ts";

/** The keys of a declared or a stored schedule at one revision. */
export type Found = {
  readonly kind: ScheduleKind;
  readonly prefix: string;
  readonly keys: ScheduleKeys;
  readonly revision: number;
  /** Present if there is no record, and the user may read it. */
  readonly history?: NameHistory;
};

/** Where a schedule's record is. */
export type RecordDeps = {
  readonly coordinator: Coordinator;
  readonly name: string;
  /** The record of a declaration of this client, which counts until it is stored. */
  readonly initialState: (keys: ScheduleKeys) => ScheduleState | null;
  /** Ends the calls with `closed`. */
  readonly signal?: AbortSignal;
};

/** Writes what a call has decided after a read. Resolves to null if the record has changed meanwhile. */
type Attempt<Result> = (found: Found) => Promise<{ readonly result: Result } | null>;

type WriteOptions = Pick<InnerOptions, "repeatable" | "onUnknown">;

const decoder = new TextDecoder();

/** One schedule's record in the store. All methods throw ClientError. */
export class ScheduleRecord {
  readonly subject: string;
  private readonly deps: RecordDeps;

  constructor(deps: RecordDeps) {
    this.deps = deps;
    this.subject = `schedule "${deps.name}"`;
  }

  /** Reads the keys of the declared schedule, or else those of the stored one. */
  async find(): Promise<Found> {
    const declared = await this.read("schedule", this.deps.name);
    if (declared.keys.has(scheduleKeys.state)) return declared;
    const { coordinator, name, signal, initialState } = this.deps;
    const history = await this.explained(FinishedNames.of(coordinator).read(name, signal), false);
    if (history?.isStored ?? initialState(declared.keys) === null) {
      const stored = await this.read("stored-schedule", name);
      if (stored.keys.has(scheduleKeys.state)) return stored;
      if (history !== null) return this.find();
    }
    return history === null ? declared : { ...declared, history, revision: history.revision };
  }

  /** Like {@link find}, with one request fewer unless the name is declared. Without a record, it returns no keys. */
  async findStored(): Promise<Found> {
    const { coordinator, name, signal } = this.deps;
    const prefix = `${coordinator.keyOf("schedule", name)}/`;
    const read = FinishedNames.of(coordinator).readUnless(prefix + scheduleKeys.state, name, signal);
    const history = await this.explained(read, false);
    if (history === null) return this.find();
    if (history.isStored === false)
      return { kind: "schedule", prefix, keys: new Map(), revision: history.revision, history };
    const stored = await this.read("stored-schedule", name);
    return stored.keys.has(scheduleKeys.state) ? stored : this.find();
  }

  /** Reads the keys under a schedule's or a handler's name. */
  async read(kind: ScheduleKind, name: string): Promise<Found> {
    const { coordinator, signal } = this.deps;
    const prefix = `${coordinator.keyOf(kind, name)}/`;
    const { keyValues, revision } = await this.explained(
      range(coordinator.caller, { prefix }, { signal }),
      false,
    );
    const keys = new Map(keyValues.map((each) => [decoder.decode(each.key).slice(prefix.length), each]));
    return { kind, prefix, keys, revision };
  }

  /** Throws `not-found` if there is no such schedule. */
  stateOf({ keys, history }: Found): ScheduleState {
    const stored = keys.get(scheduleKeys.state);
    const state = stored === undefined ? this.deps.initialState(keys) : readRecord(stored, this.subject);
    if (stored === undefined && state !== null && history === undefined && dateOf(state) !== null)
      throw FinishedNames.of(this.deps.coordinator).denial();
    const cursor = Math.max(history?.finishedMs ?? 0, history?.forgottenMs ?? 0);
    if (state !== null && state.cursor < cursor)
      return { ...state, ...positionAt(slotsOf(this.deps.coordinator, state), cursor) };
    if (state !== null) return state;
    throw new ClientError("not-found", `there is no ${this.subject}`, {
      remedy: "check the name against schedules.list(); a single date is deleted soon after its run",
    });
  }

  /** Implements `runNow`. */
  async request(): Promise<Date> {
    let first: ScheduleState | undefined;
    const { request } = await this.update(true, (state) => {
      first ??= state;
      // A request since the first read is this call's own, whose response was lost, or serves as well.
      const isNewer = (state.request?.slot ?? 0) > (first.request?.slot ?? 0);
      return isNewer ? state : withRequest(state, this.deps.coordinator.scheduleClock.nowMs());
    });
    return new Date(request?.slot ?? 0);
  }

  /** Implements `pause` and `resume`. */
  async setPaused(isPaused: boolean): Promise<void> {
    await this.update(true, (state) =>
      withPause(state, isPaused, this.deps.coordinator.scheduleClock.nowMs()),
    );
  }

  /** Changes the record, and resolves to the result. A `repeatable` write is sent again if its outcome is unknown. */
  update(
    repeatable: boolean,
    change: (state: ScheduleState, found: Found) => ScheduleState,
  ): Promise<ScheduleState> {
    let isInDoubt = false;
    const onUnknown = (): void => void (isInDoubt = true);
    return this.change(async (found) => {
      const before = this.stateOf(found);
      const state = change(before, found);
      if (state === before) return { result: state };
      return (await this.swap(found, [putOf(found, state)], { repeatable, onUnknown })) === null
        ? null
        : { result: state };
    }).catch((error: unknown) => {
      // A resent write fails its comparison if its first attempt was applied.
      throw isInDoubt ? asUnknown(toClientError(error)) : error;
    });
  }

  /** Makes attempts until one succeeds, after this client's earlier changes of the schedule. */
  change<Result>(attempt: Attempt<Result>, find = () => this.find()): Promise<Result> {
    const { coordinator, name } = this.deps;
    const { clock, requestTimeoutMs } = coordinator.caller.settings;
    const order = coordinator.share(`changes of ${name}`, () => ({ last: Promise.resolve<unknown>(null) }));
    const result = order.last.then(() =>
      withDeadline(clock, requestTimeoutMs, (deadline) => this.changeWithin(deadline, attempt, find)),
    );
    // The handlers keep `order` from being collected while it has changes.
    order.last = result.then(
      () => order,
      () => order,
    );
    return result;
  }

  /** Applies the operations unless the record or the removal has changed. Resolves to their revision, or to null. */
  swap(
    { prefix, keys, history }: Found,
    operations: readonly Operation<unknown>[],
    options: WriteOptions = {},
  ): Promise<number | null> {
    const unchanged = comparedKeys.map((name) =>
      compare.modRevision(prefix + name).equals(keys.get(name)?.modRevision ?? 0),
    );
    return this.writeIf([...unchanged, ...(history?.unchanged ?? [])], operations, options);
  }

  /** Applies the operations if the conditions hold. Resolves to their revision, or to null. */
  async writeIf(
    conditions: readonly Compare[],
    operations: readonly Operation<unknown>[],
    options: WriteOptions = {},
  ): Promise<number | null> {
    const { coordinator, signal } = this.deps;
    const write = beginTxn(coordinator.caller)
      .if(...conditions)
      .do(...operations)
      .commit({ ...options, signal });
    const { succeeded, revision } = await this.explained(write, true);
    return succeeded ? revision : null;
  }

  /** Gives a call's error the schedule's name. */
  async explained<Result>(call: Promise<Result>, isWrite: boolean): Promise<Result> {
    try {
      return await call;
    } catch (error) {
      throw this.deps.signal?.aborted === true
        ? stoppedError(this.subject)
        : explain(error, this.subject, { isWrite });
    }
  }

  private async changeWithin<Result>(
    deadline: Deadline,
    attempt: Attempt<Result>,
    find: () => Promise<Found>,
  ): Promise<Result> {
    const { coordinator, signal = coordinator.caller.lifetime } = this.deps;
    for (let conflicts = 0; deadline.leftMs() > 0; conflicts++) {
      if (conflicts > 1) await pause(coordinator.clock, retryDelayMs(1, coordinator.random), signal);
      const found = await find();
      if (coordinator.scheduleClock.isCheckDue)
        await this.explained(coordinator.scheduleClock.check(), false);
      const outcome = await attempt(found);
      if (outcome !== null) return outcome.result;
    }
    throw busyError(`${this.subject} could not be changed, because other replicas kept changing it`);
  }
}

/** The write of a record. */
export function putOf(
  { prefix, keys }: Pick<Found, "prefix" | "keys">,
  state: ScheduleState,
): Operation<unknown> {
  const lease = leaseAfter(state, keys.get(scheduleKeys.state)?.lease ?? 0n);
  return op.put(prefix + scheduleKeys.state, formatState(state), { lease });
}
