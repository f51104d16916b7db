/**
 * The shards in the coordination section: what each process should hold and holds, and what keeps a shard from moving.
 */

import {
  type AllShards,
  type ProcessStatus,
  readShards,
  type ShardsStatus,
} from "@quorate/coordination/shard-status";
import { spanText } from "@quorate/foundation";
import { textOf } from "./coordination-records.ts";
import { type Child, h } from "./dom.ts";
import { levelSign, quiet } from "./formatting.ts";
import { readerOf } from "./machine-rows.ts";
import type { ReadableKeys } from "./readable-keys.ts";
import { table } from "./tables.ts";

/** Each takes two requests, one of them for up to 4,096 keys. */
const namesMax = 20;
const unheldShown = 5;
const head = ["Name", "Held", "Processes", "Problems"];

/** Reads through the gateway. @throws ApiError */
export function fetchShards(readable: ReadableKeys, prefix: string): Promise<AllShards> {
  return readShards(prefix, namesMax, readerOf(readable));
}

/** A heading and a table with one row for each name. */
export function shardList({ statuses, hasMore }: AllShards, nowMs: number): Child {
  const rows = statuses.map((status) => [status.name, cellsOf(status, nowMs)] as const);
  return h(
    "div",
    { key: "Shards", class: "primitives", "data-kind": "Shards" },
    h("h3", {}, "Shards"),
    rows.length === 0 ? quiet("None under this prefix.") : table("Shards", head, rows),
    hasMore && quiet(`Only the first ${rows.length} are shown. The command quorate shards has the rest.`),
  );
}

function cellsOf({ name, mode, planned, held, unheld, processes }: ShardsStatus, nowMs: number): Child[] {
  const examples = unheld.slice(0, unheldShown).map(textOf).join(", ");
  const problems = processes.flatMap(({ replica, blocked }) =>
    blocked.map(
      ({ key, work }) =>
        `${textOf(replica)}: ${textOf(key)} cannot move, because ${textOf(work)} has not ended`,
    ),
  );
  if (unheld.length > 0)
    problems.push(`${unheld.length} unheld: ${examples}${unheld.length > unheldShown ? ", …" : ""}`);
  return [
    textOf(name),
    `${held} of ${planned} ${mode === "key" ? "keys" : "shards"}`,
    processes.map((process) => processLine(process, nowMs)),
    problems.length === 0
      ? quiet("none")
      : problems.map((problem) => h("p", { class: "run" }, levelSign("warning"), " ", problem)),
  ];
}

function processLine({ id, replica, state, planned, held, since }: ProcessStatus, nowMs: number): Child {
  const age = since === null ? "" : `, the latest for ${spanText(Math.max(0, nowMs - Date.parse(since)))}`;
  return h(
    "p",
    {},
    textOf(replica || `process ${id}`),
    quiet(` ${planned} planned, ${held} held${age} `),
    state !== "settled" && h("span", { class: "badge" }, state),
  );
}
