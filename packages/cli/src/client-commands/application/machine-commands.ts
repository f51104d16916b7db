/**
 * `machine list`: the state machines that an application runs with `cluster.machine`.
 */

import { type MachineStatus, readMachines } from "@quorate/client/machine-status";
import { bytesText } from "@quorate/foundation";
import type { Command } from "commander";
import type { Column, RowColour } from "../../terminal/table.ts";
import { escapeText } from "../../terminal-text.ts";
import { defineCommand, defineGroup, rejectExtraArguments } from "../command-definition.ts";
import type { CommandIo } from "../command-io.ts";
import { prefixFlags, prefixOf, showRows } from "./primitive-keys.ts";

const columns: readonly Column<MachineStatus>[] = [
  { title: "MACHINE", cell: ({ name }) => name },
  { title: "VERSION", isNumber: true, cell: ({ version }) => String(version ?? "-") },
  { title: "STATE", cell: sizeText },
  { title: "LOG", isNumber: true, cell: ({ logBatches }) => String(logBatches ?? "-") },
  { title: "REPLICAS", isNumber: true, cell: ({ replicas }) => String(replicas.length) },
];

/** Adds the commands. */
export function addMachineCommands(program: Command, io: CommandIo): void {
  const group = defineGroup(program, io, "machine", "show an application's state machines");
  defineCommand(group, io, {
    name: "list",
    usage: "",
    summary: "list the state machines, with their versions, sizes, replicas and problems",
    details: `VERSION is the active version. STATE is the size at the latest checkpoint, and LOG counts the batches of commands since
then. Each replica that has the machine open follows, with the newest version of its code. A replica that has died is listed
until its lease expires.`,
    examples: ["quorate machine list", "quorate machine list -w json"],
    flags: prefixFlags,
    isForApplications: true,
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "machine list takes no arguments");
      const prefix = await prefixOf(flags, context);
      const { client } = await context.connect();
      const { machines, hasMore } = await readMachines(
        prefix,
        Number.POSITIVE_INFINITY,
        async ({ from, to, ...options }) => {
          const { keyValues } = await client.range({ from, to }, options);
          return keyValues.map((one) => ({ key: one.keyText(), value: one.text(), version: one.version }));
        },
      );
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
}

function sizeText({ stateBytes, stateBytesMax }: MachineStatus): string {
  return stateBytes === null ? "-" : `${bytesText(stateBytes, 1024)} of ${bytesText(stateBytesMax, 1024)}`;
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
