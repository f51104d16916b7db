/**
 * The CPU time of three members with and without an archive, under the same puts. Both clusters run at once, so that changes in the
 * machine's speed affect both.
 */

import { connect } from "@quorate/client";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { findLeader } from "../../tests/support/leader.ts";
import { puts } from "../etcd/calls.ts";
import { settle, startCpuTimer } from "../etcd/cpu-time.ts";
import { formatNumber, startTable } from "../table.ts";
import { putSteadily, type Setup, sendCalls, startMembers, untilArchived } from "./setup.ts";

const keys = 10_000;

/** `repeats` multiplies the rounds: by default, the large puts write the 1 GiB of log after which a snapshot is due. */
type Load = readonly [
  name: string,
  count: number,
  repeats: number,
  send: (url: string, count: number) => Promise<void>,
];

const loads: readonly Load[] = [
  ["256 B, 200 clients", 60_000, 2, (url, count) => sendCalls(url, puts(256, keys), count, 200)],
  ["4 KiB, 50 clients", 16_000, 4, (url, count) => sendCalls(url, puts(4096, keys), count, 50)],
  ["256 B, 100 per second", 700, 1, (url, count) => putSteadily(url, 100, count)],
];

/** Otherwise the history, and with it every snapshot, would grow from round to round. */
async function compact(cluster: ProcessTestbed): Promise<void> {
  await using client = await connect({ endpoints: cluster.endpoints, requestTimeoutMs: 60_000 });
  await client.compact((await client.put("compacted", "")).revision, { physical: true });
  await settle(cluster);
}

/** The result is a ratio of sums, because a median would leave out the rounds with a snapshot. */
export async function measureCpu(setup: Setup): Promise<void> {
  await using plain = await startMembers(setup, null);
  await using archived = await startMembers(setup, setup.s3.urlOf("cpu"));
  await untilArchived(archived);
  console.log("\nCPU time of three members per put, after a warm-up; target: at most +5 %");
  const row = startTable({ load: -22, "without, µs": 11, "with, µs": 9, more: 8, "by round, %": -30 });
  for (const [name, fullCount, repeats, send] of loads) {
    const count = setup.isQuick ? fullCount / 4 : fullCount;
    const clusters = [plain, archived];
    const [without, withArchive]: [number[], number[]] = [[], []];
    for (let round = 0; round <= repeats * setup.rounds; round++) {
      const leaders = await Promise.all(clusters.map(async (cluster) => (await findLeader(cluster)).leader));
      const timers = clusters.map((cluster) => startCpuTimer(cluster));
      await Promise.all(leaders.map((leader) => send(leader, count)));
      await untilArchived({ endpoints: leaders.slice(1) });
      await Promise.all(clusters.map((cluster) => settle(cluster)));
      const [plainUs = 0, archivedUs = 0] = timers.map((elapsedUs) => elapsedUs() / count);
      await Promise.all(clusters.map(compact));
      if (round === 0) continue;
      without.push(plainUs);
      withArchive.push(archivedUs);
    }
    const mean = (values: readonly number[]): number => values.reduce((sum, us) => sum + us) / values.length;
    const more = (us: number, baseUs = 0): string =>
      `${us < baseUs ? "" : "+"}${(100 * (us / baseUs - 1)).toFixed(1)}`;
    row([
      ...[name, formatNumber(mean(without)), formatNumber(mean(withArchive))],
      `${more(mean(withArchive), mean(without))} %`,
      withArchive.map((us, at) => more(us, without[at])).join(" "),
    ]);
  }
}
