/**
 * `autopilot status|pause|resume|voters`: show and control the autopilot of a cluster that was started with `--join`.
 */

import { type AutopilotView, readAutopilot, setAutopilot } from "@quorate/operations/operator-requests";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, defineGroup, rejectExtraArguments } from "../command-definition.ts";
import { badArguments } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";

/** Adds `autopilot`. */
export function addAutopilotCommands(program: Command, io: CommandIo): void {
  const group = defineGroup(
    program,
    io,
    "autopilot",
    "show and control the automatic management of voters and standbys",
  );
  defineCommand(group, io, {
    name: "status",
    usage: "",
    summary: "show the voters, the standbys, the failure tolerance and the latest decisions",
    details:
      "The failure tolerance is the number of voters that may still fail. Any member responds, even without a quorum.",
    examples: ["quorate autopilot status", "quorate autopilot status -w table"],
    flags: {},
    async run({ args }, context) {
      rejectExtraArguments(args, 0, "autopilot status takes no arguments");
      const view = await readAutopilot(context.cluster);
      show(context, view, [summaryOf(view), "", ...memberLines(view), ...decisionLines(view)]);
    },
  });
  for (const isPaused of [true, false]) {
    const name = isPaused ? "pause" : "resume";
    defineCommand(group, io, {
      name,
      usage: "",
      summary: isPaused
        ? "stop changing votes and removing members, as during maintenance"
        : "continue after a pause",
      details:
        "A pause applies to the whole cluster, and survives restarts. Nodes can still join and change their addresses, and temporary replicas that close still hand their votes over.",
      examples: [`quorate autopilot ${name}`],
      flags: {},
      async run({ args }, context) {
        rejectExtraArguments(args, 0, `autopilot ${name} takes no arguments`);
        const view = await setAutopilot(context.cluster, { isPaused });
        show(context, view, [summaryOf(view)]);
      },
    });
  }
  defineCommand(group, io, {
    name: "voters",
    usage: "<count>",
    summary: "set the wanted number of voters",
    details:
      "Three voters tolerate one failure, and five tolerate two. Standbys are promoted, or voters demoted, one at a time.",
    examples: ["quorate autopilot voters 5"],
    flags: {},
    async run({ args }, context) {
      rejectExtraArguments(args, 1, "autopilot voters takes one number");
      if (!/^[1-9]$/.test(args[0] ?? ""))
        throw badArguments("autopilot voters needs a number from 1 to 9, such as 3 or 5");
      const view = await setAutopilot(context.cluster, { voters: Number(args[0]) });
      show(context, view, [summaryOf(view)]);
    },
  });
}

function show({ output }: CommandContext, view: AutopilotView, lines: readonly string[]): void {
  output.show({
    simple() {
      for (const line of lines) output.line(line);
    },
    json: () => view,
    table: () => ({ headings, rows: rowsOf(view) }),
  });
}

const headings = ["ID", "Name", "Role", "Status", "Zone", "Leader Priority"];

function rowsOf({ members }: AutopilotView): string[][] {
  return members.map(({ id, name, role, status, isHealthy, zone, leaderPriority }) => [
    id,
    name,
    role,
    status === "active" && !isHealthy ? "unhealthy" : status,
    zone,
    String(leaderPriority),
  ]);
}

function summaryOf({ isPaused, wantedVoters, voters, failureTolerance, members }: AutopilotView): string {
  const state = isPaused
    ? "paused"
    : members.some(({ role }) => role === "leader")
      ? "running"
      : "waiting for a leader";
  return `The autopilot is ${state}: ${voters} of ${wantedVoters} wanted voters, failure tolerance ${failureTolerance}`;
}

function memberLines(view: AutopilotView): readonly string[] {
  const rows = [headings.map((heading) => heading.toUpperCase()), ...rowsOf(view)];
  const widths = headings.map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join("  ")
      .trimEnd(),
  );
}

function decisionLines({ decisions }: AutopilotView): readonly string[] {
  if (decisions.length === 0) return [];
  return [
    "",
    "Latest decisions:",
    ...decisions.map(({ at, reason }) => `${at.replace(/\.\d+Z$/, "Z")}  ${reason}`),
  ];
}
