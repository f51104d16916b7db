/**
 * `why-slow`: breaks down write and election latency by member, and suggests remedies.
 */

import {
  type Account,
  accountElection,
  accountWrite,
  type MemberTimings,
  msText,
  readTimings,
  type Spread,
} from "@quorate/doctor";
import { type Column, columnTable, paint, styleOf } from "@quorate/terminal/table";
import type { Command } from "commander";
import { defineCommand, rejectExtraArguments } from "../command-definition.ts";
import { CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { toggle } from "../flags.ts";
import type { GoJson } from "../output/go-json.ts";
import { selectEndpoints } from "./endpoint-selection.ts";

const columns: readonly Column<MemberTimings>[] = [
  { title: "member", cell: ({ name, isLeader }) => (isLeader ? `${name} (leader)` : name) },
  { title: "event loop", isNumber: true, cell: ({ loop }) => spread(loop) },
  { title: "disk", isNumber: true, cell: ({ disk }) => spread(disk) },
  {
    title: "round trips",
    isNumber: true,
    cell: ({ roundTripsMs }) => [...roundTripsMs.values()].map((each) => msText(each)).join(", ") || "-",
  },
  { title: "client writes", isNumber: true, isExtra: true, cell: (member) => spread(writesOf(member)) },
];

/** Adds the command. */
export function addWhySlowCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "why-slow",
    usage: "",
    summary: "break down write and election latency by member",
    details: `Reads the members' metrics and writes nothing. Each pair of times is the median and the p99. The notes are
the doctor's findings. List all members in --endpoints, or list one and add --cluster.`,
    examples: ["quorate why-slow --endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379"],
    flags: { cluster: toggle("use all members, at their advertised client URLs") },
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "why-slow takes no arguments; name endpoints with --endpoints");
      const endpoints = await selectEndpoints(context, flags.cluster);
      const members: MemberTimings[] = [];
      await Promise.all(
        endpoints.map(async (endpoint) => {
          try {
            const pages = await Promise.all([
              context.fetch(endpoint, "/metrics"),
              context.fetch(endpoint, "/debug/vars"),
            ]);
            const [metrics = "", variables = ""] = pages.map((page) => Buffer.from(page).toString());
            members.push(readTimings(endpoint, metrics, variables));
          } catch (error) {
            const text = messageOf(error);
            io.stderr.write(`${text.startsWith(endpoint) ? text : `${endpoint}: ${text}`}\n`);
          }
        }),
      );
      if (members.length === 0)
        throw new CommandFailure(clientExitCode.failure, "no member returned its metrics");
      members.sort((one, other) => (one.name < other.name ? -1 : 1));
      const accounts = [accountWrite(members), accountElection(members)].filter((each) => each !== null);
      const { output } = context;
      output.show({
        simple() {
          const style = styleOf(io);
          for (const line of columnTable(columns, members, style)) output.line(line);
          if (accounts[0]?.title.startsWith("Write latency") !== true)
            output.line(
              "",
              "No write latency breakdown: the leader is not among these members, or has not written anything yet.",
            );
          for (const account of accounts) {
            output.line("");
            output.line(paint(account.title, "title", style));
            for (const line of linesOf(account)) output.line(`  ${line}`);
          }
        },
        json: (): GoJson => ({
          members: members.map((member): GoJson => ({ ...plain(member) })),
          accounts: accounts.map(
            ({ title, shares, notes }): GoJson => ({
              title,
              shares: shares.map((share): GoJson => ({ ...share })),
              notes: [...notes],
            }),
          ),
        }),
      });
      if (members.length === endpoints.length) return;
      const text = `the report is incomplete: only ${members.length} of ${endpoints.length} endpoints responded`;
      throw new CommandFailure(clientExitCode.failure, text);
    },
  });
}

function linesOf({ shares, notes }: Account): readonly string[] {
  const [most] = shares;
  return [
    ...shares.map(({ what, ms: time }) => `${msText(time).padStart(8)}  ${what}`),
    ...notes.map((note) => `Note: ${note}`),
    ...(most === undefined ? [] : [`To reduce it: ${most.remedy}`]),
  ];
}

function writesOf({ writes }: MemberTimings): Spread | null {
  if (writes === null) return null;
  const { queue, commit } = writes;
  return { medianMs: queue.medianMs + commit.medianMs, worstMs: queue.worstMs + commit.worstMs };
}

function spread(value: Spread | null): string {
  return value === null ? "-" : `${msText(value.medianMs)}, ${msText(value.worstMs)}`;
}

function plain({
  endpoint,
  name,
  isLeader,
  loop,
  disk,
  roundTripsMs,
  writes,
}: MemberTimings): Record<string, GoJson> {
  const flat = (value: Spread | null): GoJson => (value === null ? null : { ...value });
  return {
    endpoint,
    name,
    isLeader,
    loop: flat(loop),
    disk: flat(disk),
    roundTripsMs: Object.fromEntries([...roundTripsMs].map(([id, trip]) => [id.toString(16), trip])),
    writes: writes === null ? null : { queue: { ...writes.queue }, commit: { ...writes.commit } },
  };
}
