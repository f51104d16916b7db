/**
 * Deploys of replicas with disks that overlap. For each new revision, a parallel StatefulSet replaces its last pod at once, even while
 * another pod is down.
 */

import type { Deployment } from "./deployment.ts";

/** Each rollout begins with three or more ready pods. */
export const rollouts: Readonly<Record<string, (deployment: Deployment) => Promise<void>>> = {
  async "rollback or second deploy during a deploy"(deployment) {
    const { round, serving } = deployment;
    const { random } = round;
    // Most starts are short, because waiting costs CPU time.
    const startMs = random.pick([500, 3000, 3000, 15_000, 60_000]);
    const replaced = random.sample(serving, serving.length === 3 ? 2 : 3);
    await Promise.all(
      replaced.map(async (pod, at) => {
        if (at > 0) await round.sleep(random.below(random.pick([20, 1000, startMs])));
        await deployment.replace(pod, at === 0 ? startMs : 500);
      }),
    );
    await deployment.settle();
  },

  async "deploy beside a pod that stays pending"(deployment) {
    const { round, serving } = deployment;
    const [next, ...pending] = round.random.sample(serving, Math.ceil(serving.length / 2));
    if (next === undefined) return;
    for (const pod of pending) await deployment.terminate(pod);
    const end = deployment.beginOutage();
    await deployment.terminate(next);
    for (const pod of [next, ...pending]) deployment.restart(pod, true, true);
    await deployment.untilWorking();
    end();
  },
};
