/**
 * The CPU time of three members with and without an archive, under the same number of puts, in alternating rounds.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "@quorate/client";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { findLeader } from "../../tests/support/leader.ts";
import { puts } from "../etcd/calls.ts";
import { settle, startCpuTimer } from "../etcd/cpu-time.ts";
import { formatNumber, startTable } from "../table.ts";
import { putSteadily, type Setup, sendCalls, startMembers, untilArchived } from "./setup.ts";

const keys = 10_000;
const lastUploadMs = 1200;

type Load = readonly [name: string, count: number, send: (url: string, count: number) => Promise<void>];

const loads: readonly Load[] = [
  ["256 B, 200 clients", 60_000, (url, count) => sendCalls(url, puts(256, keys), count, 200)],
  ["4 KiB, 50 clients", 16_000, (url, count) => sendCalls(url, puts(4096, keys), count, 50)],
  ["256 B, 100 per second", 700, (url, count) => putSteadily(url, 100, count)],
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
  console.log(
    `\nCPU time of three members per put, in ${setup.rounds} rounds after a warm-up; target: at most +5 %`,
  );
  const row = startTable({ load: -22, "without, µs": 11, "with, µs": 9, more: 8, "by round, %": -30 });
  for (const [name, fullCount, send] of loads) {
    const count = setup.isQuick ? fullCount / 4 : fullCount;
    const measure = async (cluster: ProcessTestbed): Promise<number> => {
      const { leader } = await findLeader(cluster);
      const elapsedUs = startCpuTimer(cluster);
      await send(leader, count);
      // Both clusters get the same time, because an idle member uses some CPU time too.
      await Promise.all([
        sleep(lastUploadMs),
        cluster === archived && untilArchived({ endpoints: [leader] }),
      ]);
      await settle(cluster);
      const us = elapsedUs() / count;
      await compact(cluster);
      return us;
    };
    const [without, withArchive]: [number[], number[]] = [[], []];
    for (let round = 0; round <= setup.rounds; round++) {
      for (const cluster of round % 2 === 0 ? [plain, archived] : [archived, plain]) {
        const us = await measure(cluster);
        if (round > 0) (cluster === plain ? without : withArchive).push(us);
      }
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
