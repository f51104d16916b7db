/**
 * Compares Quorate with etcd: `npm run bench -- etcd [--part standard|scale|other] [--rounds N] [--only TEXT] [--kind etcd|quorate]`.
 * `options.ts` lists all options.
 *
 * Runs three members of each system. With Go, it builds etcd 3.7 and its load generator; otherwise it uses the etcd on the PATH and
 * its own generator. `ETCD` names another executable. Prints medians and ratios, and applies no thresholds.
 */

import { execFileSync } from "node:child_process";
import { isInstalled } from "@quorate/testkit";
import { type ServerKind, startTestbed } from "@quorate/testkit/fixtures/processes";
import { UsageError } from "../command-line.ts";
import { describeMachine } from "../environment.ts";
import { buildEtcdProgram } from "./etcd-programs.ts";
import type { Side } from "./measure.ts";
import { keys, options, rounds } from "./options.ts";
import { withLittleData, withManyKeys } from "./other-loads.ts";
import { atScale } from "./scale.ts";
import { standardLoads } from "./standard-loads.ts";

type Server = { readonly name: string; readonly kind: ServerKind; readonly etcd: string };

const flags = ["--heartbeat-interval=100", "--election-timeout=1000", "--quota-backend-bytes=8000000000"];

async function onClusters(
  servers: readonly Server[],
  run: (sides: readonly Side[]) => Promise<void>,
): Promise<void> {
  const sides: Side[] = [];
  try {
    for (const { kind, etcd } of servers)
      sides.push({
        cluster: await startTestbed(kind, { args: flags, ...(kind === "etcd" && { command: [etcd] }) }),
      });
    await run(sides);
  } finally {
    await Promise.all(sides.map(({ cluster }) => cluster.stop()));
  }
}

function etcdServer(etcd: string): Server {
  if (!isInstalled(etcd)) throw new Error(`${etcd} is not installed; on Debian: apt-get install etcd-server`);
  const version = /[\d.]+/.exec(execFileSync(etcd, ["--version"], { encoding: "utf8" }))?.[0];
  return { name: `etcd ${version}`, kind: "etcd", etcd };
}

if (!["standard", "scale", "other"].includes(options.part))
  throw new UsageError(`--part is ${options.part}; use standard, scale or other`);
const servers: Server[] = [];
if (options.kind !== "etcd") servers.push({ name: "Quorate", kind: "quorate", etcd: "" });
if (options.kind !== "quorate")
  servers.push(etcdServer(process.env["ETCD"] ?? buildEtcdProgram("etcd") ?? "etcd"));
const generator = options.part === "standard" ? buildEtcdProgram("benchmark") : null;

process.stdout.write(`${describeMachine()}; three members and the load on this machine, fsync on.
Load from ${generator === null ? "the built-in generator" : "etcd's benchmark tool"}. Medians of ${rounds} rounds: calls, latency p50 / p99, CPU time per call of all members. Ratios below 1 favour the first column.

| | ${servers.map(({ name }) => name).join(" | ")} | ratio |
${"|---".repeat(servers.length + 2)}|
`);
if (options.part === "standard") await onClusters(servers, (sides) => standardLoads(sides, generator));
else if (options.part === "scale")
  for (const count of [keys, 10 * keys]) await onClusters(servers, (sides) => atScale(sides, count));
else {
  await onClusters(servers, withLittleData);
  if (keys > 0 && "put of any of these keys".includes(options.only)) await onClusters(servers, withManyKeys);
}
