/**
 * The CPU time that the background scan for damage costs: `npm run bench -- scrub`. Two clusters run side by side, one without the scan
 * and one that starts a new round as soon as the last has ended, so that both meet the same noise. Needs Linux.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { type Client, connect } from "@quorate/client";
import { median } from "@quorate/foundation";
import { type ProcessTestbed, startTestbed } from "@quorate/testkit/fixtures/processes";
import { cpuUs } from "../etcd/cpu-time.ts";

const keys = 10_000;
const value = "v".repeat(2000);
const writers = 50;
const rounds = 3;
const idleMs = 10_000;

async function writeAll(client: Client): Promise<void> {
  let next = 0;
  const writer = async (): Promise<void> => {
    while (next < keys) await client.put(`key/${next++}`, value);
  };
  await Promise.all(Array.from({ length: writers }, writer));
}

const clusters: ProcessTestbed[] = [];
try {
  for (const interval of ["0s", "1ms"]) {
    const flags = ["--scrub-interval", interval, "--heartbeat-interval", "100", "--election-timeout", "1000"];
    clusters.push(await startTestbed("quorate", { args: flags }));
  }
  const clients = await Promise.all(clusters.map(({ endpoints }) => connect({ endpoints })));
  const load = (): Promise<unknown> => Promise.all(clients.map(writeAll));
  await load();
  console.log("| share of a core per member | no scan | continuous scan | ratio |\n|---|---|---|---|");
  for (const [name, work] of Object.entries({ "puts of 2 kB": load, idle: () => sleep(idleMs) })) {
    const shares: number[][] = [];
    for (let round = 0; round < rounds; round++) {
      const before = clusters.map(cpuUs);
      const startMs = performance.now();
      await work();
      const memberUs = 3 * 1000 * (performance.now() - startMs);
      shares.push(clusters.map((cluster, at) => (100 * (cpuUs(cluster) - (before[at] ?? 0))) / memberUs));
    }
    const [off = 0, on = 0] = clusters.map((_, at) => median(shares.map((share) => share[at] ?? 0)));
    console.log(`| ${name} | ${off.toFixed(2)} % | ${on.toFixed(2)} % | ${(on / off).toFixed(2)} × |`);
  }
  await Promise.all(clients.map((client) => client.close()));
} finally {
  await Promise.all(clusters.map((cluster) => cluster.stop()));
}
