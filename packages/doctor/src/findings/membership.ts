/**
 * Rules about followers that do not take part: those that never catch up, and those that were isolated on purpose.
 */

import { shellWord } from "@quorate/foundation";
import { countOf, type LogFinding, makeFinding } from "../finding.ts";
import type { History } from "../history/history.ts";
import { groupsWithin, momentsOf } from "../history/spans.ts";
import { clientOf } from "../problems/remedies.ts";

const againWithinMs = 10 * 60_000;
/** One transfer may be logged by several lines, and is retried while the receiver starts. */
const oneTransferMs = 5000;
const snapshotsMax = 2;

/** A follower that needs one snapshot after another. */
export function snapshotLoop(history: History): readonly (LogFinding | null)[] {
  return Array.from(
    Map.groupBy(history.of("sends-snapshot"), ({ peer }) => peer),
    ([name, snapshots]) => {
      const series = groupsWithin(snapshots, againWithinMs).filter(
        (each) => momentsOf(each, oneTransferMs) > snapshotsMax,
      );
      const flag =
        history.product === "etcd" ? "etcd --snapshot-catchup-entries" : "quorate serve --snapshot-count";
      return makeFinding("snapshot-loop", {
        severity: "warning",
        confidence: "medium",
        title: `${name} was sent ${countOf(series.flat())} snapshots in a row, and does not catch up`,
        members: [name],
        cause:
          "the leader compacts its log before the follower has installed the snapshot: the follower's link or disk is too slow",
        remedy: [
          `${clientOf(history.product)} endpoint status --cluster   # twice: the follower's index must approach the leader's`,
          `${flag} N   # a higher value on all members keeps more of the log`,
        ],
        evidence: series.flat(),
      });
    },
  );
}

/** An administrator isolated a member. */
export function isolatedMember(history: History): readonly (LogFinding | null)[] {
  return Array.from(
    Map.groupBy(history.of("isolated"), ({ member }) => member),
    ([name, evidence]) =>
      makeFinding("isolated", {
        severity: "info",
        confidence: "high",
        title: `${name} was isolated by an administrator`,
        members: [name],
        cause: "an administrator requested it",
        remedy: [`quorate member reinstate ${shellWord(name)}   # to let it take part again`],
        evidence,
      }),
  );
}
