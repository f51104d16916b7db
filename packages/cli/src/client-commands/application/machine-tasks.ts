/**
 * What `machine get --tasks` and `machine drop-task` print.
 */

import type { TaskRow } from "@quorate/client/machine-tools";
import { escapeText } from "@quorate/terminal/terminal-text";
import type { CommandContext } from "../command-context.ts";
import { CommandFailure, clientExitCode } from "../command-failure.ts";
import { dataExcerpt, printData } from "../output/plain-data.ts";
import { showRows } from "./primitive-keys.ts";

const excerptLength = 200;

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

/** Prints the tasks that were dropped. Throws CommandFailure if some that were wanted are not among them. */
export function showDropped(
  { output }: CommandContext,
  machine: string,
  wanted: readonly string[],
  dropped: readonly string[],
): void {
  output.show({
    simple() {
      for (const task of dropped) output.line(`Dropped ${escapeText(task)}`);
    },
    json: () => ({ name: machine, dropped }),
  });
  const missing = [...new Set(wanted).difference(new Set(dropped))];
  if (missing.length === 0) return;
  const problem = `the machine ${machine} has no task ${missing.join(", ")}; see quorate machine get NAME --tasks`;
  throw new CommandFailure(clientExitCode.failure, escapeText(problem));
}
