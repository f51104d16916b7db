/**
 * Replicas with disks that all restart again and again. Each start skips revisions, and no process writes as many as the history keeps.
 */

import type { Round, Workload } from "../../run/round.ts";
import { Deployment } from "./deployment.ts";
import type { Pod } from "./pod.ts";

/** The least that `keepRevisions` allows. */
const keptRevisions = 100;
const writesPerStart = 60;
const restarts = 4;
/** A new leader may count before it has applied the writes of the previous processes. */
const writesMax = keptRevisions + 2 * writesPerStart;
/** Leaves room for the replicas' own writes. */
const writesMin = keptRevisions - 10;
const compactionMsMax = 5000;

export const fullRestartsOperator: Workload = {
  name: "full-restarts",
  percent: 0,
  needsInfrastructure: true,
  checksMsMax: 360_000,
  invariants: {
    XD7: "the history stays bounded through repeated restarts of all replicas",
    XD8: "a compaction keeps its number of revisions, whichever revisions were skipped",
  },
  async run(round) {
    const { random } = round;
    await round.healed;
    const deployment = new Deployment(round, random.pick([1, 1, 3]));
    const compactor = random.pick(["member", "client"] as const);
    deployment.isTemporary = false;
    deployment.history = { compactor, keptRevisions };
    deployment.beginOutage();
    for (let count = 0; count < deployment.expect; count++) deployment.launch();
    const revisions: number[] = [];
    for (let start = 0; start <= restarts; start++) {
      if (start > 0) await restartAll(deployment);
      await deployment.until("XD1", () => {
        const late = deployment.pods.find(({ isReady }) => !isReady);
        return late === undefined ? null : `${late.name} is not ready: ${late.lastLine}`;
      });
      const pod = random.pick(deployment.pods);
      const map = await round.insist(() => pod.client.map("deploys"));
      await round.insist(() => map.set("latest", start));
      await checkHistory(round, pod, revisions);
      for (let count = 0; count < writesPerStart && start < restarts; count++)
        revisions.push((await round.insist(() => pod.client.put("k", ""))).revision);
    }
    round.mark(`compacted by the ${compactor}`);
    for (const pod of deployment.pods) pod.isClosing = true;
  },
};

async function restartAll(deployment: Deployment): Promise<void> {
  const { round } = deployment;
  const pods = [...deployment.pods];
  if (round.random.chance(500_000)) await Promise.all(pods.map((pod) => deployment.terminate(pod)));
  else for (const pod of pods) deployment.crash(pod);
  await round.sleep(round.random.between(10, 2000));
  for (const pod of pods) deployment.restart(pod, true);
}

/** `revisions` are those of all writes so far, in order. */
async function checkHistory(round: Round, { client }: Pod, revisions: readonly number[]): Promise<void> {
  const isReadable = (revision: number): Promise<boolean> =>
    round.insist(async () => {
      const outcome = await round.attempt(client.get("k", { revision }));
      if (outcome.kind !== "ok" && outcome.error.code !== "compacted") throw outcome.error;
      return outcome.kind === "ok";
    });
  const old = revisions.at(-writesMax);
  for (
    const endMs = round.nowMs + compactionMsMax;
    old !== undefined && (await isReadable(old));
    await round.sleep(200)
  )
    if (round.nowMs > endMs)
      return round.fail(
        "XD7",
        `revision ${old} is readable after ${writesMax} writes, although ${keptRevisions} are to be kept`,
      );
  const recent = revisions.at(-writesMin) ?? revisions[0];
  if (recent !== undefined && !(await isReadable(recent)))
    round.fail("XD8", `revision ${recent} is compacted, although it is among the latest ${keptRevisions}`);
}
