/**
 * Keys that move: in a rolling deploy, and after a kill.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { hashedShards, shardOf } from "@quorate/coordination/shard-layout";
import { percentilesOf } from "../percentiles.ts";
import type { Fleet } from "./fleet.ts";
import { nowMs } from "./system.ts";

const [callsPerSecond, streams, stepMs, settleMs] = [1_000, 64, 1_500, 30_000];
let keySets = 0;

/** New keys, one of each shard. */
export function keyOfEachShard(): string[] {
  const [keys, prefix] = [new Map<string, string>(), `room-${keySets++}`];
  for (let at = 0; keys.size < hashedShards; at++)
    keys.set(shardOf("hash", `${prefix}-${at}`), `${prefix}-${at}`);
  return [...keys.values()];
}

/** Restarts one replica after the other. Those that run share the load, and each reads streams. */
export async function measureDeploy(fleet: Fleet) {
  const keys = keyOfEachShard();
  await fleet.spread(keys);
  const share = (replicas = fleet.replicas) =>
    Promise.all(replicas.map((replica) => replica.call("setLoad", keys, callsPerSecond / replicas.length)));
  for (const replica of fleet.replicas) await replica.call("follow", keys.slice(0, streams));
  await share();
  await sleep(2 * stepMs);
  for (const replica of fleet.replicas) await replica.call("forgetPauses");
  const tallies = [];
  for (const [position, old] of [...fleet.replicas.entries()]) {
    await share(fleet.replicas.filter((replica) => replica !== old));
    tallies.push(await old.call("stopLoad"));
    await old.call("close");
    await old.kill();
    await fleet.restart(position, settleMs);
    await fleet.at(position).call("follow", keys.slice(0, streams));
    await share();
    await sleep(stepMs);
  }
  // The last replica gets its share after `settleMs`. The peer never balances.
  if (fleet.kind === "quorate")
    while ((await fleet.at(2).call("ownOf", keys)).length < Math.floor(keys.length / 3)) await sleep(500);
  await sleep(stepMs);
  tallies.push(...(await Promise.all(fleet.replicas.map((replica) => replica.call("stopLoad")))));
  const longestMs = new Map<string, number>();
  for (const [key, timeMs] of tallies.flatMap((tally) => tally.longestMs))
    longestMs.set(key, Math.max(timeMs, longestMs.get(key) ?? 0));
  const errors = tallies.flatMap((tally) => tally.errors);
  for (const error of errors.slice(0, 5)) console.error(error);
  const shares = await Promise.all(fleet.replicas.map((replica) => replica.call("ownOf", keys)));
  return {
    "deploy: calls": tallies.reduce((sum, { calls }) => sum + calls, 0),
    "deploy: failed calls": errors.length,
    "deploy: closed streams": tallies.reduce((sum, { closedStreams }) => sum + closedStreams, 0),
    "deploy: moves of a key": new Set(tallies.flatMap(({ holds }) => holds)).size / keys.length - 1,
    "deploy: keys of the fullest replica at the end": Math.max(...shares.map(({ length }) => length)),
    "deploy: a key's longest pause, median, ms": percentilesOf(longestMs.values()).p50,
    "deploy: a key's longest pause, p99, ms": percentilesOf(longestMs.values()).p99,
  };
}

/** The pause runs from the kill until a survivor has had a result from each of the victim's keys. */
export async function measureKills(fleet: Fleet) {
  const results: Record<string, number> = {};
  for (const [role, isInPlace] of [
    ["follower", true],
    ["leader", true],
    ["follower", false],
    ["leader", false],
  ] as const) {
    const shares = await fleet.spread(keyOfEachShard());
    const position = ((await fleet.leader()) + Number(role === "follower")) % 3;
    const [keys = [], survivor] = [shares[position], fleet.at(position + 1)];
    await survivor.call("reach", keys);
    const startMs = nowMs();
    await fleet.at(position).kill();
    const [endMs, readyMs] = await Promise.all([
      survivor.call("reach", keys),
      isInPlace ? fleet.restart(position, 0) : null,
    ]);
    if (readyMs === null) {
      results[`kill of a ${role}: pause, ms`] = endMs - startMs;
      await fleet.restart(position, 0);
    } else {
      results[`kill of a ${role}, in place: restart, ms`] = readyMs - startMs;
      results[`kill of a ${role}, in place: pause beyond it, ms`] = endMs - readyMs;
    }
  }
  return results;
}
