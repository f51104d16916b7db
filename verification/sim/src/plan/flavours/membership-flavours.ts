/**
 * Flavours about slow or unfinished membership changes.
 */

import type { FaultKind, Selector } from "../plan.ts";
import { type Flavour, inOrder, moments, nearby, someOf, type Timed, withCalls } from "./flavour.ts";

type Change = Extract<FaultKind, { readonly kind: "x-membership" }>["change"];

const follower: Selector = { mode: "x-role", value: "follower" };

function changeAt(atMs: number, change: Change, selector: Selector = follower): Timed {
  return { atMs, durationMs: 1, selector, kind: "x-membership", change };
}

/**
 * Newcomers that are quicker than the old voters, whose answers take long: as learners, and in the new half of a joint
 * configuration, they acknowledge writes and confirm reads long before those do who count as well.
 */
export const quickNewcomers: Flavour = {
  name: "quick-newcomers",
  lengthMs: [4000, 6000],
  direct: (plan, random) => {
    const members = random.pick([2, 3, 3, 4]);
    const old = someOf(members, members, random);
    const slow: Timed = {
      ...{ atMs: 0, durationMs: null, selector: old, target: old, direction: "from" },
      ...{ kind: "network-delay", latencyMs: random.between(10, 50), jitterMs: random.below(20) },
    };
    const changes = moments(plan, random, 500, 600).map((atMs) =>
      changeAt(atMs, random.pick(["replace", "replace", "add"] as const)),
    );
    return {
      ...{ ...plan, ...nearby, members },
      workload: withCalls(plan, 150, { shares: { get: 65, put: 25, cas: 5, delete: 0, scan: 5 } }),
      faults: inOrder([slow, ...changes]),
    };
  },
};

/**
 * A replacement whose leader falls when the joint configuration comes into force, and others with it. They stay down: whoever is
 * healed in the end has to elect by both halves, and to finish what another began.
 */
export const halfChanged: Flavour = {
  name: "half-changed",
  lengthMs: [3000, 4000],
  direct: (plan, random) => {
    const fall = (selector: Selector): Timed => ({
      ...{ atMs: 1000, when: "joint", durationMs: null, selector },
      ...random.pick<FaultKind>([{ kind: "pod-failure" }, { kind: "network-partition", direction: "from" }]),
    });
    const others = random.pick<readonly Selector[]>([[], [follower], [{ mode: "all" }]]);
    const minUs = 1000 * random.between(5, 20);
    return {
      ...{ ...plan, ...nearby, members: random.pick([3, 3, 3, 5]) },
      latency: { minUs, meanUs: minUs + 2000 },
      faults: inOrder([
        changeAt(random.between(1200, 1800), "replace", { mode: "one" }),
        ...[{ mode: "x-met" } as const, ...others].map(fall),
      ]),
    };
  },
};

/** A learner that nobody starts, among others that do and wait for their votes, while leadership may move. */
export const absentLearner: Flavour = {
  name: "absent-learner",
  lengthMs: [3000, 5000],
  direct: (plan, random) => {
    const changes = random.sample<Change>(["add-absent", "add", "add", "add"], 4);
    const moves = moments(plan, random, 1000, 3000).map(
      (atMs): Timed => ({ atMs, durationMs: 1, selector: follower, kind: "x-transfer-leadership" }),
    );
    return {
      ...{ ...plan, ...nearby, members: 3 },
      faults: inOrder([...changes.map((change, place) => changeAt(1000 + 450 * place, change)), ...moves]),
    };
  },
};
