/**
 * The real Kubernetes API server, which spreads its calls over all members. It compacts every five minutes, so not during a trial.
 */

import { execFileSync } from "node:child_process";
import { ApiServer, findApiServer } from "../../../tests/support/kubernetes/api-server.ts";
import { ConfigMaps } from "../../../tests/support/kubernetes/config-maps.ts";
import { settle } from "../cpu-time.ts";
import type { Row, Scenario, Trial } from "./trial.ts";

const objects = 10_000;
const growsWith = { count: objects, noun: "objects" };
const create: Row = { name: "Kubernetes: create one of 10,000 objects", unit: "µs" };
const wholeList: Row = { name: "Kubernetes: list them without its cache, whole", unit: "µs", growsWith };
const pagedList: Row = { name: "Kubernetes: list them without its cache, in pages", unit: "µs", growsWith };
const createdMemory: Row = { name: "Kubernetes: memory after creating them", unit: "MiB" };
const restartedMemory: Row = { name: "Kubernetes: memory after restarts", unit: "MiB" };
const listedMemory: Row = { name: "Kubernetes: memory after restarts and a list in pages", unit: "MiB" };

let program = "";

function prepare(): string | false {
  const found = findApiServer();
  if (found.program === null) return found.missing;
  program = found.program;
  console.log(`The API server is ${execFileSync(program, ["--version"], { encoding: "utf8" }).trim()}.`);
  return false;
}

async function run(trial: Trial): Promise<void> {
  const { cluster } = trial;
  await using server = await ApiServer.create(program, cluster.endpoints);
  await server.start();
  const maps = new ConfigMaps(server, trial.sized(objects));
  const list = async (limit: number): Promise<void> => maps.verify(await maps.list(limit));
  await maps.createNamespace();
  await trial.measure(create, maps.count, () => maps.create());
  trial.recordMemory(createdMemory);
  if (!trial.wants(wholeList, pagedList, restartedMemory, listedMemory)) return;

  await server.start("--watch-cache=false");
  await trial.repeat(wholeList, 2, () => list(0));
  await trial.repeat(pagedList, 2, () => list(500));
  if (!trial.wants(restartedMemory, listedMemory)) return;

  for (const member of cluster.machines) {
    await member.stop("kill");
    await member.serve();
  }
  await settle(cluster);
  trial.recordMemory(restartedMemory);
  if (!trial.wants(listedMemory)) return;
  await list(500);
  trial.recordMemory(listedMemory);
}

export const kubernetes: Scenario = {
  rows: [create, wholeList, pagedList, createdMemory, restartedMemory, listedMemory],
  growthStart: 0.1,
  prepare,
  run,
};
