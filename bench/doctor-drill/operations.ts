/**
 * Ordinary operations, about which the doctor must not warn.
 */

import { rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { type DrillCluster, type DrillMember, required } from "./cluster.ts";
import type { Scenario } from "./scenario.ts";

/** The pause between the steps of an operation, and after the last. */
const stepMs = 6000;

export const operations: readonly Scenario[] = [
  operation(
    "maintenance",
    "The history is compacted, each member is defragmented, and a snapshot is saved.",
    {},
    async (cluster) => {
      const { leader } = await cluster.bootstrap(["--snapshot-count=100"]);
      await leader.client.compact((await leader.client.put("mark", "")).revision);
      for (const { client } of cluster.members) {
        await sleep(1000);
        await client.maintenance.defragment();
      }
      let bytes = 0;
      for await (const { blob } of leader.client.maintenance.snapshot()) bytes += blob.length;
      cluster.note(`a snapshot of ${bytes} bytes is saved`);
    },
  ),
  operation(
    "leadership-transfer",
    "Leadership is transferred to a follower.",
    { mayElect: true },
    async (cluster) => {
      const { leader, follower } = await cluster.bootstrap();
      await leader.client.maintenance.moveLeader(required(follower.ids[0], "an ID"));
    },
  ),
  operation(
    "rolling-restart",
    "Each member in turn is stopped for 3 s.",
    { mayElect: true },
    async (cluster) => {
      await cluster.bootstrap();
      await restartEach(cluster);
    },
  ),
  operation(
    "rolling-upgrade",
    "Each member in turn is stopped for 3 s and started in the next release.",
    {
      mayElect: true,
      obstacle: ({ previous }) =>
        previous === null ? "it needs the previous release: --etcd-3.3, --etcd-3.6 or --old-quorate" : null,
    },
    async (cluster) => {
      for (const member of cluster.members) member.command = required(cluster.product.previous, "a release");
      await cluster.bootstrap();
      for (const member of cluster.members) member.command = cluster.product.command;
      await restartEach(cluster);
    },
  ),
  operation("voter-added", "A fourth member is added, and started 3 s later.", {}, async (cluster) => {
    const { leader } = await cluster.bootstrap();
    cluster.members.push(cluster.spare);
    await join(cluster, leader, cluster.spare, false);
  }),
  operation("learner-added", "A learner is added, started 3 s later, and promoted.", {}, async (cluster) => {
    const { leader } = await cluster.bootstrap();
    cluster.members.push(cluster.spare);
    await join(cluster, leader, cluster.spare, true);
  }),
  operation(
    "member-replaced",
    "A follower is stopped, removed, and added again with its name and no data.",
    {},
    async (cluster) => {
      const { leader, follower } = await cluster.bootstrap();
      await cluster.stop(follower);
      await cluster.until("the removal", () =>
        leader.client.cluster.remove(required(follower.ids[0], "an ID")),
      );
      cluster.note(`${follower.name} is removed`);
      rmSync(follower.dataDir, { recursive: true });
      await sleep(2000);
      await join(cluster, leader, follower, false);
    },
  ),
];

function operation(
  name: string,
  description: string,
  options: Pick<Scenario, "mayElect" | "obstacle">,
  act: (cluster: DrillCluster) => Promise<void>,
): Scenario {
  return {
    name,
    description,
    rules: [],
    ...options,
    async run(cluster) {
      await act(cluster);
      await sleep(stepMs);
      for (const member of cluster.members) await cluster.untilServing(member);
      return [];
    },
  };
}

async function restartEach(cluster: DrillCluster): Promise<void> {
  for (const [at, member] of cluster.members.entries()) {
    if (at > 0) await sleep(stepMs);
    await cluster.restart(member, () => sleep(3000));
    await cluster.untilServing(member);
  }
}

async function join(
  cluster: DrillCluster,
  { client }: DrillMember,
  member: DrillMember,
  isLearner: boolean,
): Promise<void> {
  const { id } = await cluster.until("the new member", () =>
    client.cluster.add([member.peerUrl], { isLearner }),
  );
  cluster.note(`${member.name} is added`);
  member.ids.push(id);
  member.flags = ["--initial-cluster-state=existing"];
  await sleep(3000);
  cluster.start(member);
  if (isLearner) {
    await cluster.until("the learner", () => member.client.maintenance.status({ timeoutMs: 2000 }));
    await sleep(2000);
    await cluster.until("the promotion", () => client.cluster.promote(id));
  }
  await cluster.untilServing(member);
}
