/**
 * `shards`: which process should hold and does hold the shards of `cluster.shards`, and what keeps a shard from moving.
 */

import type { KeyRead } from "@quorate/coordination/machine-status";
import {
  type KeyStatus,
  keyStatusOf,
  type ProcessName,
  type ProcessStatus,
  readShards,
  recordsOf,
  type ShardsStatus,
  type StoredKey,
  shardKeysRead,
  statusOf,
} from "@quorate/coordination/shard-status";
import { spanText } from "@quorate/foundation";
import { ExitCode } from "@quorate/terminal/exit-code";
import type { Column } from "@quorate/terminal/table";
import { escapeText } from "@quorate/terminal/terminal-text";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, rejectExtraArguments } from "../command-definition.ts";
import { badArguments, CommandFailure } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { prefixFlags, prefixOf, showRows } from "./primitive-keys.ts";

const unheldShown = 20;

const nameColumns: readonly Column<ShardsStatus>[] = [
  { title: "NAME", cell: ({ name }) => name },
  { title: "KEYS", cell: ({ mode }) => (mode === null ? "-" : mode === "key" ? "listed" : "hashed") },
  { title: "PLANNED", isNumber: true, cell: ({ planned }) => String(planned) },
  { title: "HELD", isNumber: true, cell: ({ held }) => String(held) },
  { title: "UNHELD", isNumber: true, cell: ({ unheld }) => String(unheld.length) },
];

const processColumns: readonly Column<ProcessStatus>[] = [
  { title: "REPLICA", cell: nameText },
  { title: "PLANNED", isNumber: true, cell: ({ planned }) => String(planned) },
  { title: "HELD", isNumber: true, cell: ({ held }) => String(held) },
  { title: "SINCE", cell: sinceText },
];

const keyColumns: readonly Column<KeyStatus>[] = [
  { title: "KEY", cell: ({ key }) => key },
  { title: "SHARD", cell: ({ shard }) => shard ?? "-" },
  { title: "HOLDER", cell: ({ holder }) => (holder === null ? "-" : nameText(holder)) },
  { title: "TOKEN", isNumber: true, cell: ({ fencingToken }) => String(fencingToken ?? "-") },
  { title: "SINCE", cell: sinceText },
];

/** Adds the command. */
export function addShardsCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "shards",
    usage: "[name [key]]",
    summary: "show which processes hold an application's shards, or who holds one key",
    details: `Without arguments, lists each name with its processes. With a name, shows its processes and its unheld shards. With a key, shows
that key's shard, holder and fencing token. SINCE is when a process took the latest of its shards. A process is new until it has run
for its settleMs. It is waiting while older processes differ from it in whether they have the option keys. One that has died keeps its
shards until its lease expires, and is then gone.`,
    examples: ["quorate shards", "quorate shards rooms -w json", "quorate shards rooms lobby"],
    flags: prefixFlags,
    isForApplications: true,
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 2, "give at most a name and a key");
      if (args.includes("")) throw badArguments("a name or a key cannot be empty");
      const [name, key] = args;
      const prefix = await prefixOf(flags, context);
      if (name === undefined) return listNames(context, prefix);
      const request = shardKeysRead(prefix, name);
      const records = recordsOf(request, await readKeys(context, request));
      if (records === null)
        throw new CommandFailure(
          ExitCode.failure,
          `there are no shards named ${quoted(name)} under ${prefix}shards/; see quorate shards`,
        );
      if (key === undefined) return showName(context, statusOf(name, records));
      const status = keyStatusOf(key, records);
      if (status.shard === null)
        throw new CommandFailure(
          ExitCode.failure,
          `the plan of the shards ${quoted(name)} does not have the key ${quoted(key)}`,
        );
      showKey(context, status);
    },
  });
}

async function readKeys(
  { connect }: CommandContext,
  { from, to, ...options }: KeyRead,
): Promise<readonly StoredKey[]> {
  const { client } = await connect();
  const { keyValues } = await client.range({ from, to }, options);
  return keyValues.map((one) => ({
    key: one.keyText(),
    value: one.text(),
    createRevision: one.createRevision,
    isLeased: one.lease !== 0n,
  }));
}

async function listNames(context: CommandContext, prefix: string): Promise<void> {
  const { statuses, hasMore } = await readShards(prefix, Number.POSITIVE_INFINITY, (request) =>
    readKeys(context, request),
  );
  if (hasMore)
    context.io.stderr.write(`Warning: the list ends at a key under ${prefix}shards/ that is not UTF-8\n`);
  showRows(context, {
    columns: nameColumns,
    rows: statuses,
    whenEmpty: `There are no shards under ${prefix}shards/`,
    colourOf: ({ unheld, processes }) => (unheld.length > 0 || processes.some(isBlocked) ? "warn" : null),
    errorColumn: {
      title: "STATUS",
      cell: (status) => [summaryOf(status), ...status.processes.flatMap(processLines)].join("\n"),
    },
  });
}

function showName(context: CommandContext, status: ShardsStatus): void {
  const { output } = context;
  const { name, unheld, processes } = status;
  if (output.format === "json") return output.show({ simple: () => undefined, json: () => status });
  showRows(context, {
    columns: processColumns,
    rows: processes,
    whenEmpty: `No process has declared the shards ${quoted(name)}`,
    colourOf: (process) => (process.state === "gone" || isBlocked(process) ? "warn" : null),
    errorColumn: { title: "STATE", cell: (process) => [process.state, ...blockedLines(process)].join("\n") },
  });
  if (unheld.length === 0) return;
  const shown = unheld.slice(0, unheldShown).map(status.mode === "key" ? quoted : escapeText);
  const others = unheld.length - shown.length;
  output.line(`Unheld: ${shown.join(", ")}${others > 0 ? ` and ${others} more` : ""}`);
}

function showKey(context: CommandContext, status: KeyStatus): void {
  const { output } = context;
  if (output.format === "json") return output.show({ simple: () => undefined, json: () => status });
  showRows(context, {
    columns: keyColumns,
    rows: [status],
    whenEmpty: "",
    errorColumn: { title: "STATUS", cell: () => [moveText(status), ...blockedLines(status)].join("\n") },
  });
}

function summaryOf({ unheld, processes }: ShardsStatus): string {
  if (processes.every(({ state }) => state === "gone")) return "no process";
  if (processes.some(isBlocked)) return "blocked";
  if (unheld.length > 0) return "unheld";
  return processes.some(({ planned, held }) => planned !== held) ? "moving" : "ok";
}

function moveText({ holder, planned }: KeyStatus): string {
  if (planned === null) return "no longer listed";
  if (holder === null) return `unheld; planned for ${nameText(planned)}`;
  return holder.id === planned.id ? "held" : `moving to ${nameText(planned)}`;
}

function processLines(process: ProcessStatus): string[] {
  const { state, planned, held, since } = process;
  const head = `${nameText(process)}${state === "settled" ? "" : ` (${state})`}`;
  const age = since === null ? "" : `, the latest taken ${sinceText(process)}`;
  return [`${head}: ${planned} planned, ${held} held${age}`, ...blockedLines(process)];
}

function blockedLines({ blocked }: Pick<ProcessStatus, "blocked">): string[] {
  return blocked.map(({ key, work }) => `! ${quoted(key)} cannot move: ${escapeText(work)} has not ended`);
}

function isBlocked({ blocked }: ProcessStatus): boolean {
  return blocked.length > 0;
}

function nameText({ id, replica }: ProcessName): string {
  return escapeText(replica || `process ${id}`);
}

function sinceText({ since }: Pick<ProcessStatus, "since">): string {
  return since === null ? "-" : `${spanText(Math.max(0, Date.now() - Date.parse(since)))} ago`;
}

function quoted(text: string): string {
  return escapeText(JSON.stringify(text));
}
