/**
 * Counts the requests of three members with the default settings, and extrapolates them to 30 days.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { BucketProxy } from "../../tests/support/bucket-proxy.ts";
import { s3Environment } from "../../tests/support/seaweedfs.ts";
import { formatCount, startTable } from "../table.ts";
import { putSteadily, type Setup, secretFile, untilArchived } from "./setup.ts";

const monthMs = 30 * 24 * 3_600_000;
const methods = ["PUT", "GET", "LIST", "DELETE"] as const;
const perSecond = 50;

async function count(
  setup: Setup,
  isAutomatic: boolean,
  isBusy: boolean,
  seconds: number,
): Promise<readonly string[]> {
  await using proxy = await BucketProxy.start(setup.s3.endpoint);
  const url = setup.s3.urlOf(`requests-${isAutomatic}-${isBusy}`, proxy.endpoint);
  const args = [
    ...["--archive", url, "--archive-secret-file", secretFile, `--archive-auto-recover=${isAutomatic}`],
    ...["--bootstrap-expect=3", "--peer-secret-file", secretFile],
  ];
  await using cluster = await setup.quorate.startCluster({ members: 0, args, environment: s3Environment });
  for (const name of ["m1", "m2", "m3"]) await cluster.addMachine(name);
  const peers = cluster.machines.map(({ peerUrl }) => new URL(peerUrl).host).join();
  for (const { flags } of cluster.machines) flags.set("join", peers).delete("initial-cluster");
  await cluster.serve();
  await untilArchived(cluster);
  // The members publish their attributes after the start, and that is uploaded within the lag.
  await sleep(6000);
  proxy.requests.length = 0;
  const startMs = performance.now();
  await (isBusy
    ? putSteadily(cluster.endpoints[0] ?? "", perSecond, perSecond * seconds)
    : sleep(1000 * seconds));
  const scale = monthMs / (performance.now() - startMs);
  const counts = methods.map((method) => proxy.requests.filter((one) => one.method === method).length);
  return [
    ...[isBusy ? `${perSecond} puts/s` : "idle", isAutomatic ? "on" : "off", counts.join(" / ")],
    ...counts.map((one) => (one === 0 ? "0" : formatCount(one * scale))),
  ];
}

export async function measureRequests(setup: Setup): Promise<void> {
  const seconds = setup.isQuick ? 16 : 64;
  console.log(`\nRequests in 30 days, from a count over ${seconds} s, which has no snapshot and no expiry`);
  const rows = await Promise.all(
    [false, true].flatMap((isAutomatic) =>
      [false, true].map((isBusy) => count(setup, isAutomatic, isBusy, seconds)),
    ),
  );
  const row = startTable({
    cluster: -9,
    "automatic recovery": -18,
    counted: 16,
    PUT: 7,
    GET: 7,
    LIST: 7,
    DELETE: 7,
  });
  for (const cells of rows) row(cells);
}
