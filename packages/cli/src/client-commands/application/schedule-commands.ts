/**
 * `schedule list|run|pause|resume|cancel|reschedule|remove`, which are the calls of `client.schedules`.
 */

import type { ClientEvent, ScheduleControl, ScheduleInfo, ScheduleRun, Schedules } from "@quorate/client";
import { spanText } from "@quorate/foundation";
import type { Column, RowColour } from "@quorate/terminal/table";
import { escapeText } from "@quorate/terminal/terminal-text";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, defineGroup, rejectExtraArguments } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { text } from "../flags.ts";
import type { GoJson } from "../output/go-json.ts";
import { rejectOtherFormats } from "../output/simple-or-json.ts";
import { prefixFlags, prefixOf, showRows } from "./primitive-keys.ts";

type RunRow = Pick<ScheduleRun, "attempt" | "replica" | "detail"> & {
  readonly slot: string | null;
  readonly status: string;
  readonly startedAt: string | null;
  readonly endedAt: string | null;
  /** So far, while it runs. Null if the job did not run, or if nobody knows when it stopped. */
  readonly durationMs: number | null;
  readonly result?: GoJson;
};

type ScheduleRow = Pick<ScheduleInfo, "name" | "cron" | "timezone" | "isPaused" | "replicas"> & {
  readonly next: string | null;
  readonly lastSuccess: string | null;
  readonly warning?: string;
  /** Only a stored schedule has these two. */
  readonly handler?: string;
  readonly argument?: GoJson;
  /** Newest first. */
  readonly runs: readonly RunRow[];
};

/** What a change prints, as text and as the JSON fields after `name`. */
type Report = { readonly lines: readonly string[]; readonly json: Readonly<Record<string, GoJson>> };

/** A command that takes only a schedule's name. */
type Change = {
  readonly summary: string;
  readonly details?: string;
  readonly apply: (schedule: ScheduleControl, io: CommandIo) => Promise<Report>;
};

const redeclaration = "A replica that still declares it creates it again at its next start.";
const changes: Readonly<Record<string, Change>> = {
  run: {
    summary: "request one extra run of a job, even during a pause",
    async apply(schedule, io) {
      const slot = timeOf(await schedule.runNow());
      const { isPaused } = await checkReplicas(schedule, io);
      return { lines: [`One replica will run ${schedule.name}`], json: { isPaused, slot } };
    },
  },
  pause: {
    summary: "pause a schedule on all replicas; running jobs continue",
    async apply(schedule) {
      await schedule.pause();
      return { lines: [`Paused ${schedule.name}`], json: { isPaused: true } };
    },
  },
  resume: {
    summary: "end a pause; by default, the slots that were due during it are skipped",
    async apply(schedule, io) {
      await schedule.resume();
      await checkReplicas(schedule, io);
      return { lines: [`Resumed ${schedule.name}`], json: { isPaused: false } };
    },
  },
  cancel: {
    summary: "abort a schedule's running jobs, and drop its waiting retries",
    details:
      "The command aborts each job's signal, and does not wait for the job to end. It also drops a requested run that has not started. Later slots run as usual.",
    async apply(schedule) {
      const isCanceled = await schedule.cancel();
      const line = isCanceled
        ? `Canceled the runs of ${schedule.name}`
        : `${schedule.name} has no run to cancel`;
      return { lines: [line], json: { isCanceled } };
    },
  },
  remove: {
    summary: "stop a schedule on all replicas, and delete its record",
    details: `Running jobs are aborted. Delete a declared schedule from the application's code too. ${redeclaration}`,
    async apply(schedule) {
      // A record that cannot be read can still be removed.
      const before = await schedule.status().catch((error: unknown) => {
        if (unreadableName(error) === null) throw error;
        return null;
      });
      if (!(await schedule.remove())) throw unknownSchedule(schedule.name);
      const isStored = typeof before?.handler === "string";
      return {
        lines: [`Removed ${schedule.name}`, ...(isStored ? [] : [redeclaration])],
        json: { isRemoved: true },
      };
    },
  },
};

const ended = ({ runs }: ScheduleRow): readonly RunRow[] => runs.filter(({ endedAt }) => endedAt !== null);
const hasFailed = ({ status }: RunRow): boolean => status === "failed" || status === "lost";
const seconds = (time: string | null): string => time?.replace(/\.\d+Z$/, "Z") ?? "-";
const durationText = (run: RunRow | undefined): string =>
  typeof run?.durationMs === "number" ? spanText(run.durationMs) : "-";

const scheduleColumns: readonly Column<ScheduleRow>[] = [
  { title: "NAME", cell: ({ name }) => name },
  { title: "CRON", isExtra: true, cell: timingOf },
  {
    title: "NEXT",
    cell: (row) => (row.isPaused ? "paused" : row.replicas === 0 ? "no replica" : seconds(row.next)),
  },
  { title: "LAST", cell: ({ runs }) => runs[0]?.status ?? "-" },
  { title: "DURATION", isNumber: true, isExtra: true, cell: ({ runs }) => durationText(runs[0]) },
  {
    title: "SUCCEEDED",
    cell: ({ lastSuccess }) =>
      lastSuccess === null ? "-" : `${spanText(Math.max(0, Date.now() - Date.parse(lastSuccess)))} ago`,
  },
  { title: "FAILED", cell: (row) => `${ended(row).filter(hasFailed).length} of ${ended(row).length}` },
];

const handlerColumn: Column<ScheduleRow> = { title: "HANDLER", cell: ({ handler }) => handler ?? "-" };

const lastErrorColumn: Column<ScheduleRow> = {
  title: "LAST ERROR",
  cell: ({ runs }) => runs.find(hasFailed)?.detail ?? "",
};

const runColumns: readonly Column<RunRow>[] = [
  { title: "SLOT", cell: ({ slot }) => seconds(slot) },
  { title: "ATTEMPT", isNumber: true, isExtra: true, cell: ({ attempt }) => String(attempt) },
  { title: "REPLICA", cell: ({ replica }) => replica },
  { title: "STATUS", cell: ({ status }) => status },
  { title: "DURATION", isNumber: true, cell: durationText },
];

const detailColumn: Column<RunRow> = {
  title: "DETAIL",
  cell: ({ detail, result }) => (result === undefined ? detail : `result: ${JSON.stringify(result)}`),
};

/** Adds the commands. */
export function addScheduleCommands(program: Command, io: CommandIo): void {
  const group = defineGroup(
    program,
    io,
    "schedule",
    "list, run, pause, change and remove an application's schedules",
  );
  defineCommand(group, io, {
    name: "list",
    usage: "[name]",
    summary: "list the schedules, or the last runs of one with their durations, errors and results",
    examples: ["quorate schedule list", "quorate schedule list report -w json"],
    flags: prefixFlags,
    isForApplications: true,
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 1, "give one schedule's name, or none");
      const prefix = await prefixOf(flags, context);
      const [name] = args;
      if (name === undefined) {
        const rows = (await withSchedules(context, prefix, (schedules) => schedules.list())).map(rowOf);
        for (const row of rows) warnOfTiming(io, row);
        const hasStored = rows.some(({ handler }) => handler !== undefined);
        const columns = hasStored ? scheduleColumns.toSpliced(1, 0, handlerColumn) : scheduleColumns;
        const whenEmpty = `There are no schedules under ${prefix}schedule/`;
        return showRows(context, { columns, rows, whenEmpty, colourOf, errorColumn: lastErrorColumn });
      }
      const row = rowOf(await withSchedule(context, prefix, name, (schedule) => schedule.status()));
      warnOfTiming(io, row);
      showRows(context, {
        ...{ columns: runColumns, rows: row.runs, whenEmpty: `The schedule ${name} has not run yet` },
        errorColumn: detailColumn,
        colourOf: (run) => (hasFailed(run) ? "bad" : null),
      });
    },
  });
  for (const [verb, { apply, ...help }] of Object.entries(changes))
    defineCommand(group, io, {
      name: verb,
      usage: "<name>",
      ...help,
      examples: [`quorate schedule ${verb} report`],
      flags: prefixFlags,
      isForApplications: true,
      async run({ args, flags }, context) {
        const [name = ""] = args;
        if (name === "") throw badArguments("give a schedule's name; see quorate schedule list");
        rejectExtraArguments(args, 1, "give one schedule's name");
        await change(context, flags, name, apply);
      },
    });
  defineCommand(group, io, {
    name: "reschedule",
    usage: "<name> <when>",
    summary: "change a schedule's times on all replicas",
    details:
      "The times are a cron expression, an interval, a single date, or @manual for a job that runs only on request. A declared schedule keeps the change until a replica starts with other times in its code.",
    examples: [
      'quorate schedule reschedule report "0 3 * * *" --timezone Europe/Paris',
      'quorate schedule reschedule report "@every 90m"',
      'quorate schedule reschedule report "@every 7d from 2030-01-07T09:00:00+01:00"',
      'quorate schedule reschedule report "@at 2030-01-31T12:00:00Z"',
      "quorate schedule reschedule report @manual",
    ],
    flags: {
      timezone: text("zone", "the IANA time zone of the expression (default: the schedule's present one)", {
        isNeverEmpty: true,
      }),
      ...prefixFlags,
    },
    isForApplications: true,
    async run({ args, flags }, context) {
      const [name = "", when = ""] = args;
      const usage = 'give a schedule\'s name, and its times in quotes, such as "0 3 * * *" or "@every 90m"';
      if (name === "" || when === "") throw badArguments(usage);
      rejectExtraArguments(args, 2, usage);
      await change(context, flags, name, async (schedule) => {
        await schedule.reschedule(when, flags.timezone === "" ? {} : { timezone: flags.timezone });
        const row = rowOf(await checkReplicas(schedule, io));
        const { cron, timezone, isPaused, next } = row;
        const outlook = isPaused
          ? "it is paused"
          : next === null
            ? cron === "@manual"
              ? "it runs only on request"
              : "it has no further slot"
            : `the next slot is ${seconds(next)}`;
        return {
          lines: [`Rescheduled ${name} to ${timingOf(row)}; ${outlook}`],
          json: { cron, timezone, isPaused, next },
        };
      });
    },
  });
}

async function change(
  context: CommandContext,
  flags: { readonly prefix: string },
  name: string,
  apply: Change["apply"],
): Promise<void> {
  const { io, output } = context;
  rejectOtherFormats(output);
  const prefix = await prefixOf(flags, context);
  const { lines, json } = await withSchedule(context, prefix, name, (schedule) => apply(schedule, io));
  output.show({
    simple() {
      for (const line of lines) output.line(line);
    },
    json: () => ({ name, ...json }),
  });
}

/** Calls `use` on a client of its own, because a client's coordination prefix is fixed. */
async function withSchedules<Result>(
  { connect, io }: CommandContext,
  prefix: string,
  use: (schedules: Schedules) => Promise<Result>,
): Promise<Result> {
  const { ClientError, createClient } = await import("@quorate/client");
  const options = (await connect()).clientOptions();
  const onEvent = (event: ClientEvent): void => {
    options.onEvent?.(event);
    if (event.type === "callback-failed") warnIfUnreadable(io, event.error);
  };
  await using client = createClient({ ...options, onEvent, coordination: { prefix } });
  try {
    return await use(client.schedules);
  } catch (error) {
    // All commands report a failed request in the same words.
    throw error instanceof ClientError && error.cause instanceof ClientError ? error.cause : error;
  }
}

/** Like {@link withSchedules}, for one schedule. Remedies name commands instead of calls. */
async function withSchedule<Result>(
  context: CommandContext,
  prefix: string,
  name: string,
  use: (schedule: ScheduleControl) => Promise<Result>,
): Promise<Result> {
  const { ClientError } = await import("@quorate/client");
  let isName = false;
  try {
    return await withSchedules(context, prefix, (schedules) => {
      const schedule = schedules.get(name);
      isName = true;
      return use(schedule);
    });
  } catch (error) {
    if (!(error instanceof ClientError) || error.endpoint !== null) throw error;
    const { code, message } = error;
    if (code === "not-found" || (code === "invalid" && !isName) || warnIfUnreadable(context.io, error))
      throw unknownSchedule(name);
    if (code === "invalid") throw badArguments(message);
    throw new CommandFailure(clientExitCode.failure, message.replace(/runNow\(\)$/, "quorate schedule run"));
  }
}

/** Reads a schedule, and warns if nobody can run it. */
async function checkReplicas(schedule: ScheduleControl, io: CommandIo): Promise<ScheduleInfo> {
  const info = await schedule.status();
  if (info.replicas === 0)
    io.stderr.write(`Warning: no running replica has the job ${info.name}; it runs when one does\n`);
  return info;
}

/** The schedule whose record the error calls damaged; null for another error. */
function unreadableName(error: unknown): string | null {
  const message = error instanceof Error ? error.message : "";
  return /^schedule "(.*)" cannot read the key /s.exec(message)?.[1] ?? null;
}

function warnIfUnreadable(io: CommandIo, error: unknown): boolean {
  const name = unreadableName(error);
  if (name !== null) io.stderr.write(`Warning: the record of the schedule ${name} cannot be read\n`);
  return name !== null;
}

function warnOfTiming(io: CommandIo, { name, warning }: ScheduleRow): void {
  if (warning !== undefined) io.stderr.write(`Warning: ${escapeText(`${name}: ${warning}`)}\n`);
}

function unknownSchedule(name: string): CommandFailure {
  return new CommandFailure(
    clientExitCode.failure,
    `there is no schedule "${name}"; see quorate schedule list`,
  );
}

function rowOf(info: ScheduleInfo): ScheduleRow {
  const { name, isPaused, replicas, handler, runs, retries, warning } = info;
  const active = [
    ...runs.filter(({ endedAt }) => endedAt === null),
    ...retries.map((run) => ({ ...run, status: "waiting to retry", endedAt: null, detail: "" })),
  ].sort((one, other) => other.slot.getTime() - one.slot.getTime());
  return {
    ...{ name, cron: textOf(info.cron), timezone: textOf(info.timezone), isPaused, replicas },
    next: isPaused ? null : timeOf(info.next),
    lastSuccess: timeOf(info.lastSuccess),
    ...(warning !== undefined && { warning }),
    ...(handler !== null && { handler, argument: info.argument as GoJson }),
    runs: [...active, ...runs.filter(({ endedAt }) => endedAt !== null)].map(runRowOf),
  };
}

function runRowOf(run: Omit<ScheduleRun, "status"> & { readonly status: string }): RunRow {
  const { slot, attempt, replica, status, startedAt, endedAt, detail, result } = run;
  const hasEnd = attempt > 0 && ["succeeded", "failed", "canceled"].includes(status);
  const endMs = status === "running" ? Date.now() : hasEnd ? Number(endedAt) : Number.NaN;
  return {
    ...{ slot: timeOf(slot), attempt, replica: textOf(replica), status: textOf(status) },
    ...{ startedAt: timeOf(startedAt), endedAt: timeOf(endedAt), detail: textOf(detail) },
    durationMs: Number.isNaN(endMs) ? null : Math.max(0, endMs - startedAt.getTime()),
    ...(result !== undefined && { result: result as GoJson }),
  };
}

/** The time zone has an effect only on an expression. */
function timingOf({ cron, timezone }: ScheduleRow): string {
  return /^@(?:every|at|manual)\b/.test(cron) ? cron : `${cron} ${timezone}`;
}

/** Any client can write the record, so its fields may have other types. */
function textOf(value: unknown): string {
  return typeof value === "string" ? value : "";
}

function timeOf(time: Date | null): string | null {
  return time?.toJSON() ?? null;
}

function colourOf(row: ScheduleRow): RowColour {
  const [latest] = ended(row);
  if (latest !== undefined && hasFailed(latest)) return "bad";
  return row.isPaused || row.replicas === 0 || row.runs.some(hasFailed) ? "warn" : null;
}
