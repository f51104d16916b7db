/**
 * Compares Quorate with etcd: `npm run bench -- etcd`. `options.ts` lists the options, and the README the method.
 * Prints medians and ratios, and applies no thresholds.
 */

import { scratch } from "@quorate/testkit";
import { describeDisk, describeMachine } from "../environment.ts";
import type { Side } from "./measure.ts";
import { against, checkout, isList, isSelected, keys, kind, part, rounds } from "./options.ts";
import { withLittleData, withManyKeys } from "./other-loads.ts";
import { atScale } from "./scale.ts";
import { etcdServer, quorateServer, type Server } from "./servers.ts";
import { printTable, selectScenarios } from "./standard/table.ts";

async function prepareServers(): Promise<Server[]> {
  const etcd = kind === "quorate" ? [] : [etcdServer()];
  const quorate = kind === "etcd" ? [] : [await quorateServer(checkout)];
  const other = against === null ? [] : [await quorateServer(against)];
  console.log(`${describeMachine()}; ${describeDisk(scratch())}.`);
  console.log("Three members and the load run on this machine, with fsync on.");
  return [...quorate, ...other, ...etcd];
}

async function onClusters(
  servers: readonly Server[],
  run: (sides: readonly Side[]) => Promise<void>,
): Promise<void> {
  const sides: Side[] = [];
  try {
    for (const server of servers) sides.push({ cluster: await server.startCluster() });
    await run(sides);
  } finally {
    await Promise.all(sides.map(({ cluster }) => cluster.stop()));
  }
}

if (part === "standard") {
  const scenarios = selectScenarios();
  if (isList) for (const { name } of scenarios.flatMap(({ rows }) => rows)) console.log(name);
  else await printTable(scenarios, await prepareServers());
} else {
  const servers = await prepareServers();
  console.log(`Medians of ${rounds} rounds: calls, latency p50 / p99, CPU time per call of all members. Ratios below 1 favour the first column.

| | ${servers.map(({ name }) => name).join(" | ")} | ratio |
${"|---".repeat(servers.length + 2)}|`);
  if (part === "scale")
    for (const count of [keys, 10 * keys]) await onClusters(servers, (sides) => atScale(sides, count));
  else {
    await onClusters(servers, withLittleData);
    if (keys > 0 && isSelected("put of any of these keys")) await onClusters(servers, withManyKeys);
  }
}
