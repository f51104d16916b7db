/**
 * How late heartbeats are while calls of shards saturate the links between three replicas: `npm run bench -- shard-links`.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { freePorts } from "@quorate/testkit";
import { readNumber } from "../command-line.ts";
import { describeMachine, diskDirectory } from "../environment.ts";
import { percentilesOf } from "../percentiles.ts";
import { RemoteProcess } from "../remote-process.ts";
import { formatNumber, startTable } from "../table.ts";
import type { Calls, Load } from "./replica.ts";

const { values } = parseArgs({
  options: {
    seconds: { type: "string", default: "60" },
    bytes: { type: "string", default: "262144" },
    calls: { type: "string", default: "none,remote,local" },
  },
});
const seconds = readNumber("--seconds", values.seconds, 2);
const bytes = readNumber("--bytes", values.bytes, 0);
const loads = (["none", "remote", "local"] as const).filter((load) => values.calls.split(",").includes(load));
/** The default. */
const heartbeatMs = 50;
const ports = await freePorts(3);
const folder = mkdtempSync(join(diskDirectory(), "quorate-shard-links-"));
const replicas = ports.map(() => new RemoteProcess<Calls>(new URL("./replica.ts", import.meta.url)));

const run = (load: Load, length: number) =>
  Promise.all(replicas.map((one) => one.call("run", load, length, bytes)));

async function measure(load: Load, length: number): Promise<string[]> {
  const startMs = performance.now();
  const reports = await run(load, length);
  // The calls in flight end after `length`.
  const elapsedSeconds = (performance.now() - startMs) / 1000;
  const sum = (field: "succeeded" | "failed" | "lostHolds" | "voteRequests" | "cpuUs"): number =>
    reports.reduce((total, report) => total + report[field], 0);
  // The heartbeat after a late one is early.
  const late = percentilesOf(
    reports.flatMap(({ gapsMs }) => gapsMs.map((ms) => Math.max(0, ms - heartbeatMs))),
  );
  const busy = (rank: "p99" | "max"): number => Math.max(...reports.map(({ busyMs }) => busyMs[rank]));
  return [
    `${load}, ${length} s`,
    formatNumber(sum("succeeded") / elapsedSeconds),
    load === "none" ? "" : formatNumber(sum("cpuUs") / sum("succeeded")),
    String(late.samples),
    [late.p50, late.p99, late.max].map(formatNumber).join(" / "),
    [busy("p99"), busy("max")].map(formatNumber).join(" / "),
    [sum("voteRequests"), sum("lostHolds"), sum("failed")].join(" / "),
  ];
}

try {
  await Promise.all(
    ports.map(async (port, at) =>
      replicas[at]?.call("start", { ports, port, dataDir: join(folder, `${port}`) }, heartbeatMs),
    ),
  );
  await run("remote", 3);
  console.log(describeMachine());
  const printRow = startTable({
    calls: 14,
    "calls/s": 8,
    "CPU µs/call": 11,
    heartbeats: 10,
    "late ms: p50 / p99 / max": 24,
    "busy ms: p99 / max": 18,
    "vote requests / lost holds / failed calls": 41,
  });
  for (const load of loads)
    printRow(await measure(load, load === "remote" ? seconds : Math.ceil(seconds / 2)));
} finally {
  await Promise.all(replicas.map((one) => one.kill()));
  rmSync(folder, { recursive: true, force: true });
}
