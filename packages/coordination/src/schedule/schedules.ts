/**
 * `client.schedules`: all schedules of a cluster, for processes that need not run them.
 */

import { checkOptions, checkText } from "@quorate/etcd-client/arguments";
import { ClientError } from "@quorate/etcd-client/error";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { iterate } from "@quorate/etcd-client/kv";
import { compare } from "@quorate/etcd-client/txn";
import { emitWarning } from "@quorate/etcd-client/warning";
import type { Coordinator } from "../coordinator.ts";
import { rejectDuplicate } from "../duplicate-name.ts";
import { explain } from "../errors.ts";
import { encodeSmallJson } from "../json-value.ts";
import { escapeName, unescapeName } from "../key-layout.ts";
import { Declaration } from "./declaration.ts";
import { pastDateError } from "./finished-names.ts";
import { positionAt } from "./local-cursor.ts";
import { withReschedule } from "./schedule-changes.ts";
import { recordOf, ScheduleControl } from "./schedule-control.ts";
import { ScheduleHandler, type StoredJob } from "./schedule-handler.ts";
import type { ScheduleKind } from "./schedule-hub.ts";
import { readTiming, type ScheduleHandlerOptions, slotsOf } from "./schedule-options.ts";
import { type Found, putOf } from "./schedule-record.ts";
import { dateOf, type ScheduleState, scheduleKeys } from "./schedule-state.ts";
import { candidatesOf, infoOf, readRecord, type ScheduleInfo } from "./schedule-status.ts";
import { type Admission, StoredLimit } from "./stored-limit.ts";
import type { ScheduleTime } from "./timing.ts";

/** Options of `schedules.set`. */
export type StoredScheduleOptions = {
  /** The name that the replicas pass to `schedules.handle`. */
  readonly handler: string;
  /** What each run gets as its `argument`: JSON of up to 1,024 bytes. Default: null. */
  readonly argument?: unknown;
  /** The IANA time zone of the expression. Default: `"UTC"`. */
  readonly timezone?: string;
};

/** The heap that a call of `set` takes until it ends, which is more than its schedule takes afterwards. */
const setBytes = 16_000;
const decoder = new TextDecoder();

/**
 * The schedules of all replicas. A *declared* schedule comes from `client.schedule`, which every replica calls at its start. A *stored*
 * schedule comes from {@link set}, and a handler runs it.
 */
export class Schedules {
  private readonly coordinator: Coordinator;
  private readonly limit: StoredLimit;
  private readonly handlers = new Map<string, ScheduleHandler>();

  /** Use `client.schedules`. */
  constructor(coordinator: Coordinator) {
    this.coordinator = coordinator;
    this.limit = new StoredLimit(coordinator.caller, coordinator.settings.prefix);
  }

  /**
   * Reads all declared and stored schedules, sorted by name. What is damaged, or is stored and not permitted, is left out, and reported through `onEvent`
   * or as a process warning. Throws ClientError `no-quorum` or `closed`.
   */
  async list(): Promise<ScheduleInfo[]> {
    const { coordinator } = this;
    const [declared, stored] = await Promise.all([this.readAll("schedule"), this.readAll("stored-schedule")]);
    const infos: ScheduleInfo[] = [];
    for (const name of Declaration.names(coordinator)) {
      const state = Declaration.running(coordinator, name).at(-1)?.initialState;
      const hasRecord = [declared, stored].some((all) => all.get(escapeName(name))?.has(scheduleKeys.state));
      if (state !== undefined && !hasRecord) infos.push(infoOf(name, state, new Map(), 0));
    }
    for (const all of [declared, stored])
      for (const [escaped, keys] of all) {
        const [name, record] = [unescapeName(escaped), keys.get(scheduleKeys.state)];
        if (record === undefined) continue;
        try {
          const state = readRecord(record, `schedule "${name}"`);
          const listed = state.handler === undefined ? keys : all.get(escapeName(state.handler));
          infos.push(infoOf(name, state, keys, candidatesOf(listed).length));
        } catch (error) {
          coordinator.report("schedules.list", error);
        }
      }
    return infos.sort((one, other) => Number(one.name > other.name) - Number(one.name < other.name));
  }

  /** Returns the methods that read and steer one schedule. It makes no request, and never runs the job. Throws ClientError `invalid` or `closed`. */
  get(name: string): ScheduleControl {
    return new ScheduleControl(this.coordinator, name);
  }

  /**
   * Stores a schedule that a handler runs until it is removed, or changes the times and the argument of the one with this name. It
   * needs no declaration after a restart. A new schedule whose date is past runs at once. Setting a date that has run does
   * nothing, even after its removal. A cluster can have 20,000 stored schedules.
   * @throws {ClientError} `busy` at the limit, or if the client's memory budget is full; `already-exists` if the name is declared or has another handler; `too-large`, `invalid`,
   * `no-quorum` or `closed`; `failed-precondition` for a change to a past date, or a date that may have run under this name.
   */
  async set(name: string, when: ScheduleTime, options: StoredScheduleOptions): Promise<void> {
    const { budget } = this.coordinator;
    budget.take(setBytes, "a stored schedule");
    try {
      await this.store(name, when, options);
    } finally {
      budget.add(-setBytes);
    }
  }

  private async store(name: string, when: ScheduleTime, options: StoredScheduleOptions): Promise<void> {
    const { coordinator } = this;
    const prefix = `${coordinator.keyOf("stored-schedule", checkText("the name of a schedule", name, 200))}/`;
    const handler = checkText("the option handler of schedules.set", options?.handler, 200);
    checkOptions("schedules.set", options, { handler: true, argument: true, timezone: true });
    const record = recordOf(coordinator, name);
    const { subject } = record;
    const argument: unknown = JSON.parse(
      encodeSmallJson(options.argument ?? null, `the argument of ${subject}`),
    );
    const timing = readTiming(when, options.timezone);
    const slots = slotsOf(coordinator, timing);
    // The time of the call, so that `new Date()` is not past after a slow read.
    const calledAtMs = coordinator.scheduleClock.mark();
    const attempt = async (found: Found) => {
      const nowMs = calledAtMs();
      if (found.keys.has(scheduleKeys.state) || Declaration.running(coordinator, name).length > 0) {
        const before = record.stateOf(found);
        if (before.handler !== handler) throw takenError(subject, before);
        const state = withReschedule(subject, before, { timing, slots }, nowMs);
        return (await record.swap(found, [putOf(found, { ...state, argument })])) === null
          ? null
          : { result: null };
      }
      const { history } = found;
      // Only a history that has read the stored record has the condition that it is still missing.
      if (history?.isStored !== false)
        throw explain(new ClientError("permission-denied", "permission denied"), subject);
      const dateMs = dateOf(timing);
      if (dateMs === history.finishedMs) return { result: null };
      const error = dateMs === null ? null : pastDateError(subject, dateMs, history);
      if (error !== null) throw error;
      const cursor = Math.max(dateMs === null ? nowMs : 0, history.finishedMs);
      const state: ScheduleState = {
        version: 1,
        ...timing,
        ...positionAt(slots, cursor),
        active: [],
        history: [],
        timedAt: nowMs,
        remembered: history.finishedMs,
        handler,
        argument,
      };
      const put = putOf({ prefix, keys: new Map() }, state);
      const isUndeclared = compare.missing(found.prefix + scheduleKeys.state);
      const create = ({ hasRoom, count }: Admission) =>
        record.writeIf([...history.unchanged, isUndeclared, hasRoom], [put, count]);
      return (await this.limit.admit(subject, found.revision, create)) === null ? null : { result: null };
    };
    await record.change(attempt, () => record.findStored());
  }

  /**
   * Runs the stored schedules of a handler on this replica. Every replica makes the same call, and each slot runs on one of them. The
   * job receives a `StoredJobContext`. The call returns at once, and the replica keeps trying while there is no quorum. Throws ClientError
   * `invalid` or `closed`, and `already-exists` if this client has a handler of that name that is not stopped. If `NODE_ENV` is
   * `development`, the call replaces that handler instead.
   */
  handle<Argument = unknown>(
    name: string,
    job: StoredJob<Argument>,
    options: ScheduleHandlerOptions = {},
  ): ScheduleHandler {
    const { coordinator, handlers } = this;
    if (handlers.has(name)) rejectDuplicate(`the handler "${name}"`);
    const handler = new ScheduleHandler(coordinator, name, job as StoredJob, options, () => {
      if (handlers.get(name) === handler) handlers.delete(name);
    });
    const earlier = handlers.get(name);
    handlers.set(name, handler);
    if (earlier === undefined) return handler;
    emitWarning(
      `the handler "${name}" is already declared on this client; the later job replaces the earlier one`,
      {
        code: "QUORATE_DUPLICATE_SCHEDULE",
      },
    );
    void earlier.stop();
    return handler;
  }

  /** The keys of one kind, by escaped name and then by the rest. */
  private async readAll(kind: ScheduleKind): Promise<Map<string, Map<string, KeyValue>>> {
    const { caller } = this.coordinator;
    const prefix = `${this.coordinator.settings.prefix}${kind}/`;
    const all = new Map<string, Map<string, KeyValue>>();
    try {
      for await (const keyValue of iterate(caller, { prefix }, {})) {
        const path = decoder.decode(keyValue.key).slice(prefix.length);
        const [name = ""] = path.split("/", 1);
        all.set(
          name,
          (all.get(name) ?? new Map<string, KeyValue>()).set(path.slice(name.length + 1), keyValue),
        );
      }
    } catch (error) {
      const explained = explain(error, `the list of ${kind.replace("-", " ")}s`);
      // A user's role may grant the declared schedules alone.
      if (kind === "schedule" || explained.code !== "permission-denied") throw explained;
      this.coordinator.report("schedules.list", explained);
    }
    return all;
  }
}

function takenError(subject: string, { handler }: ScheduleState): ClientError {
  const owner = handler === undefined ? "is declared with client.schedule" : `has the handler "${handler}"`;
  return new ClientError("already-exists", `${subject} ${owner}`, {
    remedy: "use another name, or remove that schedule first",
  });
}
