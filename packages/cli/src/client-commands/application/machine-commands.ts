/**
 * `machine list|get|log|activate|retry-task|drop-task|free-ids|remove`: the state machines that an application runs with `cluster.machine`.
 * None needs its code.
 */

import type { Activated, CommandRow, MachineTools } from "@quorate/client/machine-tools";
import { type MachineStatus, type Machines, readMachines } from "@quorate/coordination/machine-status";
import { bytesText } from "@quorate/foundation";
import type { Column, RowColour } from "@quorate/terminal/table";
import { escapeText } from "@quorate/terminal/terminal-text";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import {
  type CommandInput,
  defineCommand,
  defineGroup,
  rejectExtraArguments,
} from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode } from "../command-failure.ts";
import { type CommandIo, interruptSignal } from "../command-io.ts";
import { confirm } from "../confirmation.ts";
import { duration, integer, text, toggle } from "../flags.ts";
import { dataExcerpt, printData } from "../output/plain-data.ts";
import { rejectOtherFormats } from "../output/simple-or-json.ts";
import { freeIds } from "./machine-ids.ts";
import { countText, selectionOf, showDropped, showRetried, showTasks } from "./machine-tasks.ts";
import { prefixFlags, prefixOf, showRows } from "./primitive-keys.ts";

type LogLine = Readonly<Record<(typeof logFields)[number] | "outcome", string>>;

const logFields = ["index", "time", "replica", "command"] as const;
const excerptLength = 200;
const namesMax = 20;

const columns: readonly Column<MachineStatus>[] = [
  { title: "MACHINE", cell: ({ name }) => name },
  { title: "VERSION", isNumber: true, cell: ({ version }) => String(version ?? "-") },
  { title: "FORMAT", cell: ({ format }) => (format === null ? "-" : format === 1 ? "0.7.0" : "current") },
  { title: "STATE", cell: (one) => sizeText(one.stateBytes, one.stateBytesMax) },
  { title: "IDS", cell: (one) => sizeText(one.idBytes, one.idBytesMax) },
  { title: "LOG", isNumber: true, cell: ({ logBatches }) => String(logBatches ?? "-") },
  { title: "REPLICAS", isNumber: true, cell: ({ replicas }) => String(replicas.length) },
];

/** Adds the commands. */
export function addMachineCommands(program: Command, io: CommandIo): void {
  const group = defineGroup(
    program,
    io,
    "machine",
    "inspect, activate and remove an application's state machines",
  );
  defineCommand(group, io, {
    name: "list",
    usage: "",
    summary: "list the state machines, with their versions, sizes, replicas and problems",
    details: `VERSION is the active version. FORMAT is 0.7.0 for a machine of that release, which can only be read until it is converted. STATE is the size at the latest
checkpoint, and LOG counts the batches of commands since then. IDS is the size of the commands' IDs and outcomes. Its limit is lower if a
replica's memory runs out first. Each replica that has the machine open follows, with the newest version of its code. A replica that has died is listed
until its lease expires.`,
    examples: ["quorate machine list", "quorate machine list -w json"],
    flags: prefixFlags,
    isForApplications: true,
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "machine list takes no arguments");
      const prefix = await prefixOf(flags, context);
      const { machines, hasMore } = await listMachines(context, prefix, Number.POSITIVE_INFINITY);
      if (hasMore)
        io.stderr.write(`Warning: the list ends at a key under ${prefix}machine/ that is not UTF-8\n`);
      showRows(context, {
        columns,
        rows: machines,
        whenEmpty: `There are no machines under ${prefix}machine/`,
        colourOf,
        errorColumn: { title: "STATUS", cell: statusLines },
      });
    },
  });
  const named = { usage: "<name>", isForApplications: true } as const;
  defineCommand(group, io, {
    ...named,
    name: "get",
    summary: "print a machine's current state",
    details: `With -w json, the output is {"name", "version", "state"}. A value that JSON lacks is an object with one property: $map, $set,
$date, $bytes, $bigint, $number or $undefined. An object that occurs several times is {"$id", "$value"} the first time, and then
{"$ref"}. A property of the state whose name begins with $ gets a second $.`,
    examples: [
      "quorate machine get shop",
      "quorate machine get shop -w json | jq .state",
      "quorate machine get shop --tasks",
    ],
    flags: { tasks: toggle("list the machine's timers and effects instead"), ...prefixFlags },
    run: (input, context) =>
      withMachine(input, context, async (machine, name) => {
        if (input.flags.tasks) return showTasks(context, name, await machine.readTasks());
        const { version, state } = await machine.readState();
        const { output } = context;
        if (output.format === "json") await printData(output, { name, version, state }, "json");
        else await printData(output, state, "text");
      }),
  });
  defineCommand(group, io, {
    ...named,
    name: "log",
    summary: "list a machine's commands since its latest checkpoint",
    details: `The log is not a history: each checkpoint empties it. It stores the input of each command that has taken effect. Inputs may
hold secrets, so only --inputs prints them. Long values are shortened; -w json has them whole, in the form of 'machine get'. A machine in the format of 0.7.0 has only times, IDs and inputs.`,
    examples: ["quorate machine log shop", "quorate machine log shop --inputs -w json"],
    flags: { inputs: toggle("print the commands' inputs too"), ...prefixFlags },
    run: (input, context) =>
      withMachine(input, context, async (machine, name) => {
        const rows = await machine.readLog();
        const { inputs } = input.flags;
        if (context.output.format === "json")
          return printData(
            context.output,
            rows.map((row) => logJson(row, inputs)),
            "json",
          );
        showRows<LogLine>(context, {
          columns: logFields.map((field) => ({
            ...{ title: field.toUpperCase(), isNumber: field === "index" },
            cell: (line) => line[field],
          })),
          rows: rows.map((row) => logLine(row, inputs)),
          whenEmpty: `The machine ${escapeText(name)} has no commands since its checkpoint`,
          errorColumn: { title: "OUTCOME", cell: ({ outcome }) => outcome },
        });
      }),
  });
  defineCommand(group, io, {
    ...named,
    name: "activate",
    summary: "run a machine's waiting migration, or convert it from the format of 0.7.0",
    details: `Run it when a deploy is complete and will not be rolled back: older code cannot use the machine afterwards. A running replica
does the work, and commands wait meanwhile. If a running replica lacks the new version or runs Quorate 0.7.0, the command fails and
names it. A conversion runs the logged commands again, and fails if that gives another state than the replica has. If there is nothing to do, it succeeds.`,
    examples: ["quorate machine activate shop"],
    flags: { timeout: duration(120_000, "withdraw the request after this time"), ...prefixFlags },
    async run(input, context) {
      const { timeout } = input.flags;
      if (timeout <= 0) throw badArguments("--timeout must be positive");
      await withMachine(input, context, async (machine, name) => {
        const result = await activate(machine, io, timeout);
        const { version, isConverted, isMigrated } = result;
        const { output } = context;
        output.show({
          simple() {
            if (isConverted) output.line(`Converted ${name} from the format of Quorate 0.7.0`);
            if (isMigrated) output.line(`Activated version ${version} of ${name}`);
            else if (!isConverted)
              output.line(
                `Nothing to do: version ${version} of ${name} is active, and no migration is waiting`,
              );
          },
          json: () => ({ name, ...result }),
        });
      });
    },
  });
  const all = text(
    "runs",
    "select every task of this command or effect, as the column RUNS of 'machine get --tasks' names it",
  );
  defineCommand(group, io, {
    ...named,
    name: "retry-task",
    usage: "<name> [task]...",
    summary: "run a machine's failed timers or effects now",
    details: `A task is timer/KEY or effect/ID, as 'machine list' and 'machine get --tasks' show it. The command makes it due, and does not wait for
the outcome. An effect keeps its ID. If its handler may be running, that attempt first gets its 30 s. A task that fails again backs off
from its former delay. The command fails if one of the tasks is missing or has never failed, but retries the others.`,
    examples: [
      "quorate machine retry-task shop timer/order-42",
      "quorate machine retry-task shop --all charge",
    ],
    flags: { all, ...prefixFlags },
    async run({ args, flags }, context) {
      const tasks = selectionOf(args, flags.all);
      await withMachine({ args: args.slice(0, 1), flags }, context, async (machine, name) =>
        showRetried(context, name, tasks, await machine.retryTasks(tasks)),
      );
    },
  });
  defineCommand(group, io, {
    ...named,
    name: "drop-task",
    usage: "<name> [task]...",
    summary: "remove timers or effects from a machine, without running them",
    details: `A task is timer/KEY or effect/ID, as 'machine list' and 'machine get --tasks' show it. A handler that is running is not stopped.
The command fails if the machine lacks one of the tasks, but removes the others. --all also removes tasks that have never failed, so it
asks for confirmation.`,
    examples: [
      "quorate machine drop-task shop timer/order-42",
      "quorate machine drop-task shop --all receipt",
    ],
    flags: { all, yes: toggle("do not ask for confirmation"), ...prefixFlags },
    async run({ args, flags }, context) {
      const tasks = selectionOf(args, flags.all);
      const ask = async (count: number): Promise<void> => {
        if (flags.all === "" || flags.yes) return;
        await confirm(io, {
          question: `This removes ${countText(count, flags.all)} for good, failed or not. Type yes to continue: `,
          remedy: `add --yes to remove ${countText(count, flags.all)}`,
          refusal: "not confirmed; nothing was changed",
        });
      };
      await withMachine({ args: args.slice(0, 1), flags }, context, async (machine, name) =>
        showDropped(context, name, tasks, await machine.dropTasks(tasks, ask)),
      );
    },
  });
  defineCommand(group, io, {
    ...named,
    name: "free-ids",
    summary: "forget the oldest IDs of a machine's commands, to make room for new ones",
    details: `A command that is repeated with a freed ID will run again. The other IDs last as long as before. Use it when commands fail with
busy because the IDs are full, or when they keep a replica from opening the machine. It needs no running replica, and commands continue meanwhile.`,
    examples: ["quorate machine free-ids shop", "quorate machine free-ids shop --percent 20 --yes"],
    flags: {
      percent: integer("number", 50, "the share of the IDs' size to free"),
      yes: toggle("do not ask for confirmation"),
      ...prefixFlags,
    },
    run: (input, context) =>
      withMachine(input, context, (machine, name) => freeIds(io, context, [machine, name], input.flags)),
  });
  defineCommand(group, io, {
    ...named,
    name: "remove",
    summary: "delete a machine with its state",
    details: `Deletes all of the machine's keys at once. It fails while a replica has the machine open. Code that opens the machine later
starts from the initial state.`,
    examples: ["quorate machine remove shop"],
    flags: { yes: toggle("do not ask for confirmation"), ...prefixFlags },
    run: (input, context) =>
      withMachine(input, context, async (machine, name) => {
        const keys = await machine.remove(async () => {
          if (input.flags.yes) return;
          await confirm(io, {
            question: `This deletes the machine ${escapeText(name)} and its state for good. Type yes to remove it: `,
            remedy: "add --yes to delete the machine and its state",
            refusal: "not confirmed; nothing was changed",
          });
        });
        const { output } = context;
        output.show({ simple: () => output.line(`Removed ${name}`), json: () => ({ name, keys }) });
      }),
  });
}

async function listMachines({ connect }: CommandContext, prefix: string, limit: number): Promise<Machines> {
  const { client } = await connect();
  return readMachines(prefix, limit, async ({ from, to, ...options }) => {
    const { keyValues } = await client.range({ from, to }, options);
    return keyValues.map((one) => ({ key: one.keyText(), value: one.text(), version: one.version }));
  });
}

/** Calls `use` with the machine that the argument names, and words its errors for an operator. */
async function withMachine(
  { args, flags }: Pick<CommandInput<typeof prefixFlags>, "args" | "flags">,
  context: CommandContext,
  use: (machine: MachineTools, name: string) => Promise<void>,
): Promise<void> {
  const [name = ""] = args;
  if (name === "") throw badArguments("give a machine's name; see quorate machine list");
  rejectExtraArguments(args, 1, "give one machine's name");
  rejectOtherFormats(context.output);
  const prefix = await prefixOf(flags, context);
  const { client } = await context.connect();
  const { ClientError } = await import("@quorate/etcd-client/error");
  const { MachineTools } = await import("@quorate/client/machine-tools");
  try {
    await use(new MachineTools(client, prefix, name), name);
  } catch (error) {
    if (!(error instanceof ClientError) || error.endpoint !== null) throw error;
    let { message } = error;
    if (error.code === "machine-stopped")
      message = message
        .replace("has stopped on this replica", "cannot be read")
        .replace(/ on this replica|, and restart this replica/, "");
    else if (error.code === "not-found") {
      const { machines, hasMore } = await listMachines(context, prefix, namesMax);
      const names = [...machines.map((one) => one.name), ...(hasMore ? ["…"] : [])];
      message +=
        names.length === 0
          ? `, nor any other under ${prefix}machine/`
          : `; the machines are: ${names.join(", ")}`;
    }
    throw new CommandFailure(clientExitCode.failure, escapeText(message), { cause: error });
  }
}

async function activate(machine: MachineTools, io: CommandIo, timeoutMs: number): Promise<Activated> {
  const interrupt = interruptSignal(io);
  const signal = AbortSignal.any([
    interrupt.signal,
    AbortSignal.timeout(Math.min(Math.ceil(timeoutMs), 2 ** 31 - 1)),
  ]);
  try {
    return await machine.activate(signal);
  } catch (error) {
    if (!signal.aborted || error !== signal.reason) throw error;
    const outcome = "the request is withdrawn, but may have taken effect: see quorate machine list";
    throw interrupt.signal.aborted
      ? new CommandFailure(clientExitCode.signalled, `interrupted; ${outcome}`)
      : new CommandFailure(clientExitCode.failure, `no replica has finished within --timeout; ${outcome}`);
  } finally {
    interrupt.dispose();
  }
}

/** The fields of a command's outcome, the first of which is its kind. */
function outcomeOf(row: CommandRow): Readonly<Record<string, unknown>> & { readonly outcome: string | null } {
  const { command, outcome } = row;
  if (outcome === null) return { outcome: null };
  if (command === "") return { outcome: "housekeeping" };
  if (outcome.kind === "returned")
    return { outcome: "input" in row ? "returned" : "repeated", result: outcome.value };
  if (outcome.kind === "threw") return { outcome: "threw", error: outcome.message };
  return { outcome: "rejected", reason: outcome.kind === "unknown" ? "version-inactive" : outcome.reason };
}

function logJson(row: CommandRow, showsInput: boolean): object {
  const { index, nowMs, replica, command, id } = row;
  const input = showsInput && "input" in row && { input: row.input };
  return { index, time: new Date(nowMs).toJSON(), replica, command, id, ...input, ...outcomeOf(row) };
}

function logLine(row: CommandRow, showsInput: boolean): LogLine {
  const { outcome, ...details } = outcomeOf(row);
  const fields = Object.entries({
    id: row.id ?? undefined,
    input: showsInput ? row.input : undefined,
    ...details,
  });
  const lines = fields.flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}: ${dataExcerpt(value, excerptLength)}`],
  );
  return {
    index: String(row.index ?? "-"),
    time: new Date(row.nowMs).toJSON() ?? "-",
    replica: row.replica ?? "-",
    command: row.command || "-",
    outcome: [outcome ?? "-", ...lines].join("\n"),
  };
}

function sizeText(bytes: number | null, bytesMax: number): string {
  return bytes === null ? "-" : `${bytesText(bytes, 1024)} of ${bytesText(bytesMax, 1024)}`;
}

function colourOf({ problems }: MachineStatus): RowColour {
  if (problems.length === 0) return null;
  return problems.some(({ isCritical }) => isCritical) ? "bad" : "warn";
}

/** A word, and then a line for each replica and each problem. A line break in a name must not start another line. */
function statusLines(machine: MachineStatus): string {
  const { replicas, problems } = machine;
  const colour = colourOf(machine);
  return [
    colour === null ? "ok" : colour === "bad" ? "critical" : "warning",
    ...replicas.map(
      ({ replica, version, stopped }) =>
        `replica ${replica}: version ${version}${stopped === null ? "" : ", stopped"}`,
    ),
    ...problems.map(({ replica, message }) => `! ${replica === "" ? "" : `${replica}: `}${message}`),
  ]
    .map(escapeText)
    .join("\n");
}
