/**
 * The arguments and the output of `machine get --tasks`, `machine retry-task` and `machine drop-task`.
 */

import type { TaskRow } from "@quorate/client/machine-tools";
import type { Retried, TaskSelection } from "@quorate/coordination/task-edits";
import { escapeText } from "@quorate/terminal/terminal-text";
import type { CommandContext } from "../command-context.ts";
import { badArguments, CommandFailure, clientExitCode } from "../command-failure.ts";
import { dataExcerpt, printData } from "../output/plain-data.ts";
import { showRows } from "./primitive-keys.ts";

const excerptLength = 200;
const seeTasks = "see quorate machine get NAME --tasks";

/** Prints a machine's timers and effects. */
export async function showTasks(
  context: CommandContext,
  machine: string,
  tasks: readonly TaskRow[],
): Promise<void> {
  const rows = tasks.map(({ key: task, name, dueMs, attempts, failure, input }) => {
    return { task, name, due: new Date(dueMs).toJSON(), attempts, failure, input };
  });
  if (context.output.format === "json") return printData(context.output, rows, "json");
  showRows(context, {
    columns: [
      { title: "TASK", cell: ({ task }) => task },
      { title: "RUNS", cell: ({ name }) => name },
      { title: "DUE", cell: ({ due }) => due },
      { title: "ATTEMPTS", isNumber: true, cell: ({ attempts }) => String(attempts) },
    ],
    rows: rows.map((row) => ({ ...row, input: dataExcerpt(row.input, excerptLength) })),
    whenEmpty: `The machine ${escapeText(machine)} has no timers or effects`,
    colourOf: ({ failure }) => (failure === null ? null : "warn"),
    errorColumn: {
      title: "INPUT",
      cell: ({ input, failure }) => (failure === null ? input : `${input}\n! ${escapeText(failure)}`),
    },
  });
}

/** The tasks that the arguments after the machine's name, or the flag `--all`, select. Throws CommandFailure. */
export function selectionOf(args: readonly string[], all: string): TaskSelection {
  const keys = args.slice(1);
  if (keys.length === 0 && all === "")
    throw badArguments(`give a machine's name, and a task or --all with a command or an effect; ${seeTasks}`);
  if (keys.length > 0 && all !== "") throw badArguments("give either tasks or --all, not both");
  return all === "" ? keys : { name: all };
}

/** Such as "3 tasks of charge". */
export function countText(count: number, name: string): string {
  return `${count} task${count === 1 ? "" : "s"} of ${escapeText(name)}`;
}

/** Prints the tasks that were dropped. Throws CommandFailure if some that were wanted are not among them. */
export function showDropped(
  { output }: CommandContext,
  machine: string,
  wanted: TaskSelection,
  dropped: readonly string[],
): void {
  output.show({
    simple() {
      for (const tasks of describe(wanted, dropped)) output.line(`Dropped ${tasks}`);
    },
    json: () => ({ name: machine, dropped }),
  });
  rejectMissing(`the machine ${machine} has no task`, wanted, dropped);
}

/** Like {@link showDropped}. */
export function showRetried(
  { output }: CommandContext,
  machine: string,
  wanted: TaskSelection,
  { retried, claimed }: Retried,
): void {
  output.show({
    simple() {
      for (const tasks of describe(wanted, retried)) output.line(`Retrying ${tasks} now`);
      for (const tasks of describe(wanted, claimed))
        output.line(`Retrying ${tasks} within 30 s, unless a running attempt ends first`);
    },
    json: () => ({ name: machine, retried, claimed }),
  });
  rejectMissing(`the machine ${machine} has no failed task`, wanted, [...retried, ...claimed]);
}

/** The tasks of a name may be thousands, so they are only counted. */
function describe(wanted: TaskSelection, keys: readonly string[]): string[] {
  return "name" in wanted && keys.length > 0 ? [countText(keys.length, wanted.name)] : keys.map(escapeText);
}

function rejectMissing(problem: string, wanted: TaskSelection, found: readonly string[]): void {
  let missing: string[] = [];
  if (!("name" in wanted)) missing = [...new Set(wanted).difference(new Set(found))];
  else if (found.length === 0) missing = [`of ${wanted.name}`];
  if (missing.length > 0)
    throw new CommandFailure(
      clientExitCode.failure,
      escapeText(`${problem} ${missing.join(", ")}; ${seeTasks}`),
    );
}
