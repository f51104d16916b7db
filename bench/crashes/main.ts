/**
 * Measures the time from the restart of crashed replicas until all three write again: `npm run bench -- crashes [--rounds N]
 * [--only REGEXP]`. It needs `npm run build` first.
 */

import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { median } from "@quorate/foundation";
import { freePorts, isInstalled, Subprocess, scratch } from "@quorate/testkit";
import { installRedisPackages, startRedis } from "../coordination/redis.ts";
import type { Backend } from "./replica.ts";

type Scenario = {
  readonly count: number;
  readonly how: "throw" | "are killed";
  readonly directories: "kept" | "lost";
};
type Result = { readonly exitMs: number; readonly resumeMs: number; readonly hasData: boolean };

const { values } = parseArgs({
  options: { rounds: { type: "string", default: "3" }, only: { type: "string", default: "" } },
});
const folder = scratch();
const hasRedis = isInstalled("redis-server");
const restartDelayMs = 1000;

async function measure(backends: readonly Backend[], { count, how, directories }: Scenario): Promise<Result> {
  const newFolder = (): string => mkdtempSync(join(folder, "tmp-"));
  const folders = backends.map(newFolder);
  const start = (at: number): Subprocess =>
    new Subprocess(
      [process.execPath, join(import.meta.dirname, "replica.ts"), JSON.stringify(backends[at])],
      {
        env: { ...process.env, TMPDIR: folders[at] },
      },
    );
  const replicas = backends.map((_, at) => start(at));
  const nextValues = () => Promise.all(replicas.map((one) => one.line(/^\d+$/, one.lines.length)));
  try {
    await nextValues();
    await sleep(3000);
    const crashed = replicas.slice(0, count);
    const crashedAtMs = performance.now();
    for (const one of crashed) {
      if (how === "throw") one.write("");
      else one.signal("SIGKILL");
    }
    await Promise.all(crashed.map(({ ended }) => ended));
    const exitMs = performance.now() - crashedAtMs;
    await sleep(restartDelayMs);
    const highest = Math.max(...replicas.flatMap(({ stdout }) => stdout.map(Number)));
    const restartedAtMs = performance.now();
    for (let at = 0; at < count; at++) {
      if (directories === "lost") folders[at] = newFolder();
      replicas[at] = start(at);
    }
    const hasData = (await nextValues()).every((value) => Number(value) > highest);
    return { exitMs, resumeMs: performance.now() - restartedAtMs, hasData };
  } finally {
    await Promise.all(replicas.map((one) => one.stop()));
  }
}

async function onQuorate(scenario: Scenario): Promise<Result> {
  const ports = await freePorts(3);
  const entry = new URL("../../dist/index.js", import.meta.url).href;
  const common = {
    peers: ports.map((port) => `127.0.0.1:${port}`),
    expect: 3,
    secret: "the secret of this benchmark",
  };
  return measure(
    ports.map((port) => ({ entry, options: { ...common, host: "127.0.0.1", port } })),
    scenario,
  );
}

async function onRedis(scenario: Scenario): Promise<Result> {
  await using server = await startRedis(folder, []);
  return await measure(
    Array.from({ length: 3 }, () => ({ packages: folder, redisPort: server.port })),
    scenario,
  );
}

function times(results: readonly Result[], field: "exitMs" | "resumeMs"): string {
  const all = results.map((result) => result[field] / 1000);
  return all.length === 0 ? "–" : `${median(all).toFixed(1)} s, ${Math.max(...all).toFixed(1)} s`;
}

console.log(hasRedis ? installRedisPackages(folder) : "redis-server is not installed");
console.log(
  "| replicas | directories | exit | until work resumes | rounds without loss | on Redis |\n|---|---|---|---|---|---|",
);
for (const directories of ["kept", "lost"] as const)
  for (const count of [2, 3])
    for (const how of ["throw", "are killed"] as const) {
      const title = `${count === 2 ? "two" : "all"} ${how} | ${directories}`;
      if (!new RegExp(values.only).test(title)) continue;
      const [own, redis]: [Result[], Result[]] = [[], []];
      for (let round = 0; round < Number(values.rounds); round++) {
        own.push(await onQuorate({ count, how, directories }));
        if (hasRedis && directories === "kept") redis.push(await onRedis({ count, how, directories }));
      }
      const intact = `${own.filter(({ hasData }) => hasData).length} of ${own.length}`;
      const exit = how === "throw" ? times(own, "exitMs") : "–";
      console.log(
        `| ${[title, exit, times(own, "resumeMs"), intact, times(redis, "resumeMs")].join(" | ")} |`,
      );
    }
