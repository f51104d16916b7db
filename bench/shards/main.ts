/**
 * Measures `cluster.shards` on three replicas, beside an HTTP forward under Redis locks. RESULTS.md has the method.
 *
 * It needs `npm run build` first, and `/proc`. The Redis column needs `redis-server` and an npm registry.
 */

import { mkdtempDisposableSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { isInstalled } from "@quorate/testkit";
import { readNumber, UsageError } from "../command-line.ts";
import { installRedisPackages } from "../coordination/redis.ts";
import { describeMachine, diskDirectory } from "../environment.ts";
import { percentilesOf } from "../percentiles.ts";
import { formatNumber } from "../table.ts";
import { measureGrowth, measureIdle, prepareCalls } from "./costs.ts";
import { Fleet, type Kind } from "./fleet.ts";
import { measureDeploy, measureKills } from "./moves.ts";

const { values } = parseArgs({
  options: {
    only: { type: "string", default: "deploy,kill,calls,idle,growth" },
    rounds: { type: "string", default: "3" },
    "no-redis": { type: "boolean", default: false },
  },
});
const rounds = readNumber("--rounds", values.rounds, 1);
const hasRedis = !values["no-redis"] && isInstalled("redis-server");
using scratch = mkdtempDisposableSync(join(diskDirectory(), "quorate-shards-"));
const rows = new Map<string, Record<Kind, number[]>>();

function note(kind: Kind, results: Readonly<Record<string, number>>): void {
  console.error(kind, results);
  for (const [title, value] of Object.entries(results))
    rows.getOrInsert(title, { quorate: [], redis: [] })[kind].push(value);
}

/** The systems take turns, and the order reverses in every other round. */
async function alternate(measure: (kind: Kind) => Promise<Record<string, number>>): Promise<void> {
  const kinds: Kind[] = hasRedis ? ["quorate", "redis"] : ["quorate"];
  for (let round = 0; round < rounds; round++)
    for (const kind of round % 2 === 0 ? kinds : kinds.toReversed()) note(kind, await measure(kind));
}

function onNewFleets(measure: (fleet: Fleet) => Promise<Record<string, number>>): Promise<void> {
  return alternate(async (kind) => {
    await using fleet = await Fleet.start(kind, scratch.path);
    return await measure(fleet);
  });
}

const parts: Readonly<Record<string, () => Promise<void>>> = {
  deploy: () => onNewFleets(measureDeploy),
  kill: () => onNewFleets(measureKills),
  async calls() {
    await using own = await Fleet.start("quorate", scratch.path);
    await using peer = hasRedis ? await Fleet.start("redis", scratch.path) : null;
    const measures = { quorate: await prepareCalls(own), redis: peer && (await prepareCalls(peer)) };
    await alternate(async (kind) => measures[kind]?.() ?? {});
  },
  async idle() {
    for (let round = 0; round < rounds; round++) {
      await using bare = await Fleet.start("quorate", scratch.path, false);
      await using fleet = await Fleet.start("quorate", scratch.path, false);
      note("quorate", await measureIdle(fleet, bare));
    }
  },
  async growth() {
    await using fleet = await Fleet.start("quorate", scratch.path, false);
    for (let round = 0; round < rounds; round++) note("quorate", await measureGrowth(fleet, round));
  },
};

function cellOf(all: readonly number[]): string {
  const format = (value: number): string =>
    Number.isInteger(value) ? `${value}` : `${value < 0 ? "-" : ""}${formatNumber(Math.abs(value))}`;
  if (all.length < 2) return all.map(format).join();
  return `${format(percentilesOf(all).p50)} (${format(Math.min(...all))} to ${format(Math.max(...all))})`;
}

const chosen = values.only.split(",").map((name) => {
  const part = Object.hasOwn(parts, name) ? parts[name] : undefined;
  if (part === undefined)
    throw new UsageError(`--only takes ${Object.keys(parts).join(", ")}, not "${name}"`);
  return part;
});
console.log(describeMachine());
if (hasRedis) console.log(installRedisPackages(scratch.path));
else if (!values["no-redis"]) console.log("redis-server is not on the PATH, so its column is missing.");
for (const part of chosen) await part();
console.log("\n| median (range) | `cluster.shards` | HTTP forward under Redis locks |\n|---|---|---|");
for (const [title, { quorate, redis }] of rows)
  console.log(`| ${title} | ${cellOf(quorate)} | ${cellOf(redis)} |`);
