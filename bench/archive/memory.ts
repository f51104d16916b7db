/**
 * The peak anonymous memory of a member with a small budget, under a load that is long enough to cause the upload of a snapshot.
 */

import { BucketProxy } from "../../tests/support/bucket-proxy.ts";
import { findLeader } from "../../tests/support/leader.ts";
import { puts } from "../etcd/calls.ts";
import { anonymousMiB } from "../etcd/cpu-time.ts";
import { startTable } from "../table.ts";
import { type Setup, sendCalls, startMembers, untilArchived } from "./setup.ts";

const budget = "64MiB";
/** The puts continue until the snapshot is uploaded, which can take them beyond the default quota. */
const flags = ["--memory-budget", budget, "--quota-backend-bytes", String(8 * 1024 ** 3)];
const sampleMs = 20;
/** The archive takes a snapshot after 1 GiB of log. */
const putsMin = 240_000;

export async function measureMemory(setup: Setup): Promise<void> {
  console.log(
    `\nPeak anonymous memory in MiB, with --memory-budget ${budget} and puts of 4 KiB from 50 clients`,
  );
  const row = startTable({
    archive: -7,
    puts: 7,
    idle: 5,
    leader: 6,
    follower: 8,
    "leader, uploading a snapshot": 28,
  });
  let count = putsMin;
  for (const hasArchive of [true, false]) {
    await using proxy = await BucketProxy.start(setup.s3.endpoint);
    const url = hasArchive ? setup.s3.urlOf("memory", proxy.endpoint) : null;
    await using cluster = await startMembers(setup, url, flags);
    if (hasArchive) await untilArchived(cluster);
    const { leader } = await findLeader(cluster);
    const place = cluster.endpoints.indexOf(leader);
    const idle = anonymousMiB(cluster)[place] ?? 0;
    const peak = { leader: 0, follower: 0, uploading: 0 };
    let stage = hasArchive ? "before" : "after";
    proxy.decide = ({ method, path }) => {
      if (method === "PUT" && stage === "before" && path.includes("/parts/")) stage = "uploading";
      if (method === "PUT" && stage === "uploading" && path.includes("-snapshot-")) stage = "after";
      return "forward";
    };
    const sampler = setInterval(() => {
      const followers = anonymousMiB(cluster);
      const [own = 0] = followers.splice(place, 1);
      peak.leader = Math.max(peak.leader, own);
      peak.follower = Math.max(peak.follower, ...followers);
      if (stage === "uploading") peak.uploading = Math.max(peak.uploading, own);
    }, sampleMs);
    try {
      const call = puts(4096, 10_000);
      await sendCalls(leader, call, count, 50);
      for (; stage !== "after"; count += 5000) {
        if (count > 10 * putsMin) throw new Error("no snapshot was uploaded");
        await sendCalls(leader, call, 5000, 50);
      }
    } finally {
      clearInterval(sampler);
    }
    const cells = [count, idle, peak.leader, peak.follower].map((value) => value.toFixed(0));
    row([hasArchive ? "with" : "without", ...cells, hasArchive ? peak.uploading.toFixed(0) : ""]);
  }
}
