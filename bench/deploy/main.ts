/**
 * Measures how long writes pause in orderly deploys of three temporary replicas: `npm run bench -- deploy [--rounds N]`. It needs
 * `npm run build` first, and the loopback addresses of Linux.
 */

import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { median } from "@quorate/foundation";
import { freePorts, scratch } from "@quorate/testkit";
import { Platform } from "../../tests/support/deploy-platform.ts";

const { values } = parseArgs({ options: { rounds: { type: "string", default: "5" } } });
const [port = 0] = await freePorts(1);
await using platform = new Platform({
  folder: scratch(),
  entry: resolve(import.meta.dirname, "../../dist/index.js"),
  port,
});
platform.writeEveryMs = 10;
await platform.start(3);
console.log(
  "| deploy | duration, median | writes | failed | longest write, median and worst |\n|---|---|---|---|---|",
);
for (const [name, deploy] of Object.entries(platform.deploys)) {
  const rounds = [];
  for (let round = 0; round < Number(values.rounds); round++) {
    const beganMs = Date.now();
    await deploy();
    rounds.push({ beganMs, endedMs: Date.now() });
    await platform.settle();
  }
  const results = rounds.map(({ beganMs, endedMs }) => platform.events.writesBetween(beganMs, endedMs));
  const longest = results.map(({ longestMs }) => longestMs);
  const cells = [
    name,
    `${(median(rounds.map(({ beganMs, endedMs }) => endedMs - beganMs)) / 1000).toFixed(1)} s`,
    results.reduce((sum, { count }) => sum + count, 0),
    results.flatMap(({ errors }) => errors).length,
    `${median(longest)} ms, ${Math.max(...longest)} ms`,
  ];
  console.log(`| ${cells.join(" | ")} |`);
}
await platform.events.check(platform.pods[0]?.pid ?? 0);
for (const line of new Set(platform.warnings)) console.error(line);
