/**
 * What a free lock or permit costs a cluster of three, and how a long queue grows.
 */

import type { Client } from "@quorate/client";
import { median } from "@quorate/foundation";
import type * as Quorate from "@quorate/quorate";
import { startTestbed } from "@quorate/testkit/fixtures/processes";

const callsPerRound = 400;

/** Prints two tables. `entry` is the built package. */
export async function measureLocks(entry: string, rounds: number): Promise<void> {
  const { connect } = (await import(entry)) as typeof Quorate;
  await using cluster = await startTestbed("quorate");
  await using client = await connect({ endpoints: cluster.endpoints });
  await measureFree(client, cluster.endpoints, rounds);
  await measureQueues(client);
}

async function requestsAt(endpoints: readonly string[]): Promise<number> {
  const pages = await Promise.all(endpoints.map(async (url) => (await fetch(`${url}/metrics`)).text()));
  const lines = pages.join("\n").match(/^grpc_server_started_total.*(KV|Lease|Watch)".*$/gm) ?? [];
  return lines.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
}

/** The calls alternate, so that a busy machine slows all of them. The first round is a warm-up. */
async function measureFree(client: Client, endpoints: readonly string[], rounds: number): Promise<void> {
  const semaphore = client.semaphore("free", { limit: 5 });
  const nothing = (): void => undefined;
  const rows = Object.entries({
    put: () => client.put("key", "value"),
    lock: () => client.withLock("free", nothing),
    "lock, `waitMs: 0`": () => client.withLock("free", nothing, { waitMs: 0 }),
    permit: () => semaphore.run(nothing),
    "permit, `waitMs: 0`": () => semaphore.run(nothing, { waitMs: 0 }),
  }).map(([title, call]) => ({ title, call, timesMs: [] as number[] }));
  for (let count = -callsPerRound; count < rounds * callsPerRound; count++)
    for (const { call, timesMs } of rows) {
      const startMs = performance.now();
      await call();
      if (count >= 0) timesMs.push(performance.now() - startMs);
    }
  const totals = async (): Promise<[number, number]> => [
    (await client.maintenance.status()).raftIndex,
    await requestsAt(endpoints),
  ];
  const putMs = median(rows[0]?.timesMs ?? []);
  console.log("\n| with its release | log entries | requests | p50 | times a put |\n|---|---|---|---|---|");
  for (const { title, call, timesMs } of rows) {
    const before = await totals();
    for (let count = 0; count < callsPerRound; count++) await call();
    const each = (await totals()).map((total, at) =>
      ((total - (before[at] ?? 0)) / callsPerRound).toFixed(2),
    );
    const p50Ms = median(timesMs);
    console.log(
      `| ${title} | ${each.join(" | ")} | ${p50Ms.toFixed(2)} ms | ${(p50Ms / putMs).toFixed(1)} |`,
    );
  }
}

async function measureQueues(client: Client): Promise<void> {
  let losses = 0;
  const onError = (): void => void losses++;
  await new Promise((resolve) => client.singleton("bystander", resolve, { onError }));
  console.log(
    "\n| tasks at once, 5 permits | time | per task | the client's CPU time per task | roles lost |",
  );
  console.log("|---|---|---|---|---|");
  for (const length of [1_000, 10_000, 100_000]) {
    const semaphore = client.semaphore("queue", { limit: 5 });
    const [startMs, startCpu] = [performance.now(), process.cpuUsage()];
    await Promise.all(Array.from({ length }, () => semaphore.run(() => undefined)));
    const [elapsedMs, { user, system }] = [performance.now() - startMs, process.cpuUsage(startCpu)];
    const cells = [
      length.toLocaleString("en"),
      `${(elapsedMs / 1000).toFixed(1)} s`,
      `${(elapsedMs / length).toFixed(2)} ms`,
      `${Math.round((user + system) / length)} µs`,
      losses,
    ];
    console.log(`| ${cells.join(" | ")} |`);
  }
}
