/**
 * The searches of `npm run explore`. The number of states grows by a factor of ten to a hundred with each further input, so each search
 * spends its limits on one subject. The core's README has the results.
 */

import type { Bounds, Limits } from "./search.ts";

type Flag = Exclude<keyof Bounds, "limits">;

function bounds(limits: Limits, ...flags: readonly Flag[]): Bounds {
  const unset = {
    hasLeader: false,
    preVote: false,
    hasSmallAppends: false,
    hasOneFaulty: false,
    losesOldMessages: false,
  };
  return { ...unset, ...Object.fromEntries(flags.map((flag) => [flag, true])), limits };
}

const narrow = ["hasLeader", "hasOneFaulty", "losesOldMessages"] as const;

/** Together they take under a minute. */
export const quickSearches: Readonly<Record<string, Bounds>> = {
  "first-election": bounds({ campaign: 1, crash: 1 }),
  "first-pre-vote": bounds({ campaign: 1, crash: 1 }, "preVote"),
  snapshot: bounds({ propose: 1, heartbeat: 1, compact: 1 }, "hasLeader"),
  "deposed-reader": bounds({ campaign: 1, read: 1, forward: 1 }, "hasLeader"),
  "two-reads": bounds({ campaign: 1, read: 2 }, ...narrow),
  "restarted-reader": bounds({ propose: 1, crash: 1, read: 1, forward: 1 }, "hasLeader"),
  transfer: bounds({ propose: 1, transfer: 1 }, ...narrow),
  "two-pre-votes": bounds({ campaign: 2 }, "preVote", ...narrow),
  "joint-change": bounds({ crash: 1, change: 1 }, "hasLeader"),
  "two-elections": bounds({ campaign: 2, crash: 1 }),
  "lost-entry": bounds({ campaign: 2, propose: 1, crash: 1 }, ...narrow),
};

/** Together they take about twelve minutes. */
export const longSearches: Readonly<Record<string, Bounds>> = {
  "three-elections": bounds({ campaign: 3, crash: 2 }, "hasOneFaulty", "losesOldMessages"),
  "pre-votes": bounds({ campaign: 2, crash: 1 }, "preVote", "losesOldMessages"),
  "pre-votes-and-entry": bounds({ campaign: 2, propose: 1 }, "preVote", ...narrow),
  "joint-election": bounds({ campaign: 1, change: 1 }, ...narrow),
  "joint-election-and-crash": bounds({ campaign: 1, crash: 1, change: 1 }, ...narrow),
  "lost-entry-anywhere": bounds({ campaign: 2, propose: 1, crash: 1 }, "hasLeader", "losesOldMessages"),
  "read-and-election": bounds({ campaign: 1, propose: 1, crash: 1, read: 1, forward: 1 }, ...narrow),
  "two-crashes": bounds({ campaign: 2, propose: 1, crash: 2 }, ...narrow),
  "late-messages": bounds({ campaign: 2, crash: 2 }),
  "snapshot-and-election": bounds({ campaign: 1, propose: 1, crash: 1, compact: 1 }, ...narrow),
  "transfer-and-election": bounds({ campaign: 1, propose: 1, crash: 1, transfer: 1 }, ...narrow),
  "small-appends": bounds({ campaign: 2, propose: 1 }, "hasSmallAppends", ...narrow),
};
