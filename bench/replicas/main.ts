/**
 * What a join costs as a cluster of replicas with disks grows: `npm run bench -- replicas`.
 */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { freePorts } from "@quorate/testkit";
import { readNumber, readPath } from "../command-line.ts";
import { RemoteProcess } from "../remote-process.ts";
import { formatNumber, startTable } from "../table.ts";
import type { Calls } from "./replica.ts";

type Usage = { readonly cpuMs: number; readonly logLines: number; readonly seconds: number };

const { values } = parseArgs({
  options: {
    build: { type: "string" },
    replicas: { type: "string", default: "30" },
    "at-once": { type: "string", default: "3" },
  },
});
const build = readPath(values.build) ?? join(import.meta.dirname, "../..");
const startCount = readNumber("--at-once", values["at-once"], 3);
const ports = await freePorts(readNumber("--replicas", values.replicas, startCount));
/** The joins of one row. A single one varies too much. */
const joinsPerRow = 3;
/** The time after a join that still counts as its cost. */
const afterJoinMs = 2000;
const idleMs = 4000;
const folder = mkdtempSync(join(tmpdir(), "quorate-replicas-"));
const replicas: RemoteProcess<Calls>[] = [];

/** Starts replicas together, and resolves when every replica hears all others. */
async function grow(count: number): Promise<void> {
  // Like a DNS name, the list has all replicas that exist.
  const listed = ports.slice(0, replicas.length + count);
  await Promise.all(
    listed.slice(replicas.length).map((port) => {
      const replica = new RemoteProcess<Calls>(new URL("./replica.ts", import.meta.url));
      replicas.push(replica);
      return replica.call("start", build, { ports: listed, port, dataDir: join(folder, `${port}`) });
    }),
  );
  for (const replica of replicas.toReversed())
    while ((await replica.call("countRunning")) < replicas.length) await sleep(100);
}

/** What the replicas that already run use during `work`. */
async function measure(work: () => Promise<unknown>): Promise<Usage> {
  const running = [...replicas];
  const sum = async (): Promise<Usage> => {
    const all = await Promise.all(running.map((one) => one.call("usage")));
    return {
      cpuMs: all.reduce((total, one) => total + one.cpuMs, 0),
      logLines: all.reduce((total, one) => total + one.logLines, 0),
      seconds: performance.now() / 1000,
    };
  };
  const before = await sum();
  await work();
  const after = await sum();
  return {
    cpuMs: after.cpuMs - before.cpuMs,
    logLines: after.logLines - before.logLines,
    seconds: after.seconds - before.seconds,
  };
}

async function joinInTurn(): Promise<void> {
  const print = startTable({
    replicas: 8,
    "join, s": 7,
    "CPU time of the others, ms": 26,
    "of each, ms": 11,
    "their log lines": 15,
    "idle, ms/s each": 15,
  });
  await sleep(idleMs);
  while (replicas.length < ports.length) {
    const first = replicas.length + 1;
    const joins: (Usage & { readonly others: number })[] = [];
    while (joins.length < joinsPerRow && replicas.length < ports.length) {
      const others = replicas.length;
      joins.push({ others, ...(await measure(() => grow(1).then(() => sleep(afterJoinMs)))) });
    }
    const idle = await measure(() => sleep(idleMs));
    const idleMsPerSecond = idle.cpuMs / idle.seconds / replicas.length;
    const mean = (read: (one: (typeof joins)[number]) => number): number =>
      joins.reduce((total, one) => total + read(one), 0) / joins.length;
    const cpuMs = mean((one) => one.cpuMs - idleMsPerSecond * one.others * one.seconds);
    const cells = [
      mean((one) => one.seconds - afterJoinMs / 1000),
      cpuMs,
      cpuMs / mean((one) => one.others),
      mean((one) => one.logLines),
      idleMsPerSecond,
    ];
    print([`${first}–${replicas.length}`, ...cells.map(formatNumber)]);
  }
}

async function startAtOnce(): Promise<void> {
  const startMs = performance.now();
  await grow(startCount);
  const seconds = formatNumber((performance.now() - startMs) / 1000);
  const all = await Promise.all(replicas.map((one) => one.call("usage")));
  const each = (field: "cpuMs" | "logLines"): string =>
    formatNumber(all.reduce((total, one) => total + one[field], 0) / all.length);
  console.log(
    `${all.length} replicas started at once in ${seconds} s, each with ${each("cpuMs")} ms of CPU time and ${each("logLines")} log lines.\n`,
  );
}

try {
  await startAtOnce();
  if (replicas.length < ports.length) await joinInTurn();
  for (const [at, replica] of replicas.entries()) assert.equal(await replica.call("add"), at + 1);
} finally {
  await Promise.all(replicas.map((replica) => replica.kill()));
  rmSync(folder, { recursive: true, force: true });
}
