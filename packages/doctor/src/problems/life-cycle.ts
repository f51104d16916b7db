/**
 * The reasons of a member's life cycle that need an operator, or that one should know of. Each key is the `reason` of a log line.
 */

import { type LifeCycleReason, lifeCycleReasons } from "@quorate/foundation/log-events";
import type { Problem } from "./problem.ts";

const conflict = {
  rule: "wrong-cluster",
  severity: "critical",
  title: "is kept out of its cluster",
} as const;
const waiting = {
  rule: "waiting-to-join",
  severity: "warning",
  title: "has no data, and waits",
  endedBy: ["opened", "follows", "leader", "progress"],
  isOnlyWhileLasting: true,
} as const;
const twoClusters = { ...conflict, isMutual: true, title: "reports a second cluster" };

function entry(reason: LifeCycleReason, kind: Omit<Problem, "cause" | "remedy">): readonly [string, Problem] {
  const meaning = lifeCycleReasons[reason];
  const cause = meaning.charAt(0).toLowerCase() + meaning.slice(1);
  // The member's own text has the paths and addresses.
  return [lifeCycleKey(reason), { ...kind, reason, cause, remedy: ({ error }) => [error] }];
}

export function lifeCycleKey(reason: string): string {
  return `life-cycle ${reason}`;
}

export const lifeCycleProblems: ReadonlyMap<string, Problem> = new Map([
  entry("copy", conflict),
  entry("replaced", conflict),
  entry("ambiguous-cluster", { ...twoClusters, title: "cannot tell which cluster to join" }),
  entry("second-cluster", twoClusters),
  entry("older-cluster", { ...conflict, severity: "warning", isOutcome: true, title: "gave its data up" }),
  [
    lifeCycleKey("survivor"),
    {
      ...{ rule: "wrong-cluster", severity: "warning", isOutcome: true, title: "gave up a lost majority" },
      cause:
        "most temporary voters were gone with their directories, so a new cluster began. Writes that only they had are lost",
      remedy: () => ["keep TMPDIR across restarts, or give the replicas a dataDir"],
    },
  ],
  entry("no-cluster", waiting),
  entry("no-quorum", waiting),
  entry("unidentified-peer", waiting),
  entry("cluster-seen", waiting),
  entry("silent-peers", waiting),
  entry("awaits-init", waiting),
  entry("archive-unknown", waiting),
  entry("archive-needs-restore", waiting),
  entry("archive-of-other-deployment", waiting),
  entry("archive-leased", waiting),
]);
