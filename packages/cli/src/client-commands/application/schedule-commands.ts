/**
 * `schedule list|run|pause|resume`.
 */

import { escapeName } from "@quorate/client/key-layout";
import {
  type ActiveRun,
  formatState,
  type PastRun,
  parseState,
  type ScheduleState,
  scheduleKeys,
  withPause,
  withRequest,
} from "@quorate/client/schedule-state";
import type { Command } from "commander";
import type { Column, RowColour } from "../../terminal/table.ts";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, defineGroup, rejectExtraArguments } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { rejectOtherFormats } from "../output/simple-or-json.ts";
import { type PrimitiveKey, prefixFlags, prefixOf, readPrimitives, showRows } from "./primitive-keys.ts";

type RunRow = Pick<PastRun, "attempt" | "replica" | "detail"> & {
  readonly slot: string | null;
  readonly status: string;
  readonly startedAt: string | null;
  readonly endedAt: string | null;
};

type ScheduleRow = Pick<ScheduleState, "cron" | "timezone"> & {
  readonly name: string;
  readonly isPaused: boolean;
  /** The number of running replicas that have the job. */
  readonly replicas: number;
  readonly next: string | null;
  /** Newest first. */
  readonly runs: readonly RunRow[];
};

const conflictsMax = 20;
const changes = {
  run: {
    summary: "request one extra run of a job, even during a pause",
    done: "One replica will run",
    apply: (state: ScheduleState) => withRequest(state, Date.now()),
  },
  pause: {
    summary: "pause a schedule on all replicas; running jobs continue",
    done: "Paused",
    apply: (state: ScheduleState) => withPause(state, true),
  },
  resume: {
    summary: "end a pause; the slots that were due during it count as missed",
    done: "Resumed",
    apply: (state: ScheduleState) => withPause(state, false, Date.now()),
  },
} as const;

const ended = ({ runs }: ScheduleRow): readonly RunRow[] => runs.filter(({ endedAt }) => endedAt !== null);
const hasFailed = ({ status }: RunRow): boolean => status === "failed" || status === "lost";
const seconds = (time: string | null): string => time?.replace(/\.\d+Z$/, "Z") ?? "-";

const scheduleColumns: readonly Column<ScheduleRow>[] = [
  { title: "NAME", cell: ({ name }) => name },
  { title: "CRON", isExtra: true, cell: ({ cron, timezone }) => `${cron} ${timezone}` },
  {
    title: "NEXT",
    cell: (row) => (row.isPaused ? "paused" : row.replicas === 0 ? "no replica" : seconds(row.next)),
  },
  { title: "LAST", cell: ({ runs }) => runs[0]?.status ?? "-" },
  { title: "FAILED", cell: (row) => `${ended(row).filter(hasFailed).length} of ${ended(row).length}` },
];

const lastErrorColumn: Column<ScheduleRow> = {
  title: "LAST ERROR",
  cell: ({ runs }) => runs.find(hasFailed)?.detail ?? "",
};

const runColumns: readonly Column<RunRow>[] = [
  { title: "SLOT", cell: ({ slot }) => seconds(slot) },
  { title: "ATTEMPT", isNumber: true, isExtra: true, cell: ({ attempt }) => String(attempt) },
  { title: "REPLICA", cell: ({ replica }) => replica },
  { title: "STATUS", cell: ({ status }) => status },
];

/** Adds the commands. */
export function addScheduleCommands(program: Command, io: CommandIo): void {
  const group = defineGroup(program, io, "schedule", "list, run and pause an application's schedules");
  defineCommand(group, io, {
    name: "list",
    usage: "[name]",
    summary: "list the schedules, or the last runs of one with their errors",
    examples: ["quorate schedule list", "quorate schedule list report -w json"],
    flags: prefixFlags,
    isForApplications: true,
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 1, "give one schedule's name, or none");
      const prefix = `${await prefixOf(flags, context)}schedule/`;
      const rows = [...(await readPrimitives(context, prefix))].flatMap(([name, keys]) => {
        const row = rowOf(name, keys);
        if (row === null) io.stderr.write(`Warning: the record of the schedule ${name} cannot be read\n`);
        return row ?? [];
      });
      const [name] = args;
      if (name === undefined) {
        const whenEmpty = `There are no schedules under ${prefix}`;
        return showRows(context, {
          columns: scheduleColumns,
          rows,
          whenEmpty,
          colourOf,
          errorColumn: lastErrorColumn,
        });
      }
      const row = rows.find((one) => one.name === name);
      if (row === undefined) throw unknownSchedule(name);
      showRows(context, {
        ...{ columns: runColumns, rows: row.runs, whenEmpty: `The schedule ${name} has not run yet` },
        errorColumn: { title: "DETAIL", cell: ({ detail }) => detail },
        colourOf: (run) => (hasFailed(run) ? "bad" : null),
      });
    },
  });
  for (const [verb, { summary, done, apply }] of Object.entries(changes))
    defineCommand(group, io, {
      name: verb,
      usage: "<name>",
      summary,
      examples: [`quorate schedule ${verb} report`],
      flags: prefixFlags,
      isForApplications: true,
      async run({ args, flags }, context) {
        const [name = ""] = args;
        const { output } = context;
        if (name === "") throw badArguments("give a schedule's name; see quorate schedule list");
        rejectExtraArguments(args, 1, "give one schedule's name");
        rejectOtherFormats(output);
        const prefix = `${await prefixOf(flags, context)}schedule/${escapeName(name)}/`;
        const { isPaused = false, request } = await change(context, name, prefix + scheduleKeys.state, apply);
        const { client } = await context.connect();
        if (verb !== "pause" && (await client.count({ prefix: prefix + scheduleKeys.candidates })) === 0)
          io.stderr.write(`Warning: no running replica has the job ${name}; it runs when one does\n`);
        output.show({
          simple: () => output.line(`${done} ${name}`),
          json: () => ({ name, isPaused, ...(verb === "run" && { slot: timeOf(request?.slot) }) }),
        });
      },
    });
}

/** Replicas change the record with each run, so a conflict is retried. */
async function change(
  { connect }: CommandContext,
  name: string,
  key: string,
  apply: (state: ScheduleState) => ScheduleState,
): Promise<ScheduleState> {
  const { compare, op } = await import("@quorate/client");
  const { client } = await connect();
  for (let conflicts = 0; conflicts < conflictsMax; conflicts++) {
    const stored = await client.get(key);
    const before = stored && parseState(stored.text());
    if (stored === null || before === null) throw unknownSchedule(name);
    const state = apply(before);
    if (state === before) return state;
    const write = client.txn().if(compare.modRevision(key).equals(stored.modRevision));
    if ((await write.do(op.put(key, formatState(state))).commit()).succeeded) return state;
  }
  throw new CommandFailure(
    clientExitCode.failure,
    `nothing was changed, because the replicas kept changing ${name}; try again`,
  );
}

function unknownSchedule(name: string): CommandFailure {
  return new CommandFailure(
    clientExitCode.failure,
    `there is no schedule "${name}"; see quorate schedule list`,
  );
}

function rowOf(name: string, keys: readonly PrimitiveKey[]): ScheduleRow | null {
  const stored = keys.find(({ rest }) => rest === scheduleKeys.state)?.keyValue;
  const state = stored === undefined ? null : parseState(stored.text());
  if (state === null) return null;
  const activeRow = (run: ActiveRun): RunRow => {
    const isAlive = keys.some(({ rest }) => rest === scheduleKeys.claim(run));
    return runRowOf(run, run.lease === null ? "waiting to retry" : isAlive ? "running" : "lost");
  };
  return {
    ...{
      name,
      cron: textOf(state.cron),
      timezone: textOf(state.timezone),
      isPaused: state.isPaused === true,
    },
    replicas: keys.filter(({ rest }) => rest.startsWith(scheduleKeys.candidates)).length,
    next: state.isPaused === true ? null : timeOf(state.next),
    runs: [
      ...state.active.toReversed().map(activeRow),
      ...state.history.map((run) => runRowOf(run, run.status)),
    ],
  };
}

function runRowOf(run: ActiveRun | PastRun, status: string): RunRow {
  const { endedAt, detail } = run as Partial<PastRun>;
  return {
    ...{ slot: timeOf(run.slot), attempt: run.attempt, replica: textOf(run.replica), status: textOf(status) },
    ...{ startedAt: timeOf(run.startedAt), endedAt: timeOf(endedAt), detail: textOf(detail) },
  };
}

/** Any client can write the record, so its fields may have other types. */
function textOf(value: unknown): string {
  return typeof value === "string" ? value : "";
}

function timeOf(ms: number | null | undefined): string | null {
  return typeof ms === "number" ? new Date(ms).toJSON() : null;
}

function colourOf(row: ScheduleRow): RowColour {
  const [latest] = ended(row);
  if (latest !== undefined && hasFailed(latest)) return "bad";
  return row.isPaused || row.replicas === 0 || row.runs.some(hasFailed) ? "warn" : null;
}
