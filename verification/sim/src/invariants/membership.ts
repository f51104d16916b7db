/**
 * Membership: configurations, their changes, and which members count in a quorum (C1 to C4).
 */

import {
  type ConfState,
  type Entry,
  EntryType,
  equalConfStates,
  MessageType,
  type NodeId,
  Role,
} from "@quorate/raft";
import type { Ghost } from "../observe/ghost.ts";
import { MemberMap } from "../observe/member-map.ts";
import type { Observation } from "../observe/observation.ts";
import type { Checker } from "./checker.ts";
import {
  describeConfig,
  halvesOf,
  isVoter,
  latestConfig,
  majorityOf,
  missingMajority,
} from "./configurations.ts";

/**
 * C1: the effective configuration follows from the log by one rule on all members: a change is in effect from when it is
 * applied until the next one is. (Thesis §4.1 uses the append; using the apply means that nothing must be reverted.) It is
 * the same on all members after the same entry, also after a restart or a snapshot.
 */
export function configurationFollowsTheLogChecker(): Checker {
  /** Where changes were ever appended, and in which terms. */
  const changes = new Map<number, Set<number>>();
  return {
    id: "C1",
    title: "effective configuration",
    kinds: ["appended", "config"],
    see(observation, ghost) {
      if (observation.kind === "appended") {
        for (const { type, index, term } of observation.entries)
          if (type !== EntryType.normal) changes.set(index, (changes.get(index) ?? new Set()).add(term));
        return null;
      }
      return observation.kind === "config" ? seeConfig(observation, changes, ghost) : null;
    },
  };
}

function seeConfig(
  { node, index, config, by }: Observation & { readonly kind: "config" },
  changes: ReadonlyMap<number, ReadonlySet<number>>,
  ghost: Ghost,
): string | null {
  if (by === "entry") {
    const term = ghost.nodes.get(node)?.log.term(index);
    if (index > ghost.lastCommitted)
      return `${node} applied a membership change at ${index}, but only ${ghost.lastCommitted} is committed`;
    if (term !== undefined && changes.get(index)?.has(term) !== true)
      return `${node} changed its configuration after entry ${index}, which is not a membership change`;
  }
  // A state at an index comes from a member that applied everything up to it, so its configuration is known.
  const known = by === "entry" ? (ghost.configs.get(index) ?? null) : latestConfig(ghost.configs, index);
  return known === null || equalConfStates(known, config)
    ? null
    : `${node} has ${describeConfig(config)} after entry ${index}; expected: ${describeConfig(known)}`;
}

/**
 * C2: at most one membership change is pending. No log has two uncommitted changes. A leader proposes one only after
 * applying every earlier change and every entry that it had when elected, which requires a commit in its own term unless
 * all of them were already committed (thesis §4.1 and its correction of 2015: otherwise two leaders may change the same
 * configuration independently).
 */
export function onePendingChangeChecker(): Checker {
  const inherited = new MemberMap<number>();
  /** Indexes of the changes in each member's log that are not committed yet, rising: one, or two when this fires. */
  const pending = new MemberMap<readonly number[]>();
  return {
    id: "C2",
    title: "one pending change",
    kinds: ["raft", "appended", "recovered", "life"],
    events: ["role-changed", "conf-change-proposed"],
    see(observation, ghost) {
      const { node } = observation;
      if (observation.kind === "life") {
        if (observation.what === "started") inherited.delete(node);
        return null;
      }
      if (observation.kind === "appended" || observation.kind === "recovered") {
        const isNew = observation.kind === "recovered";
        const left = replacePending(
          isNew ? noIndexes : (pending.get(node) ?? noIndexes),
          observation.entries,
          ghost.lastCommitted,
        );
        if (left.length > 0) pending.set(node, left);
        else pending.delete(node);
        return left.length < 2
          ? null
          : `${node} has membership changes at ${left.join(" and ")} in its log, but only ${ghost.lastCommitted} is committed`;
      }
      if (observation.kind !== "raft") return null;
      const { event } = observation;
      if (event.kind === "role-changed" && event.role === Role.leader)
        inherited.set(node, ghost.inspect(node)?.lastIndex ?? 0);
      if (event.kind !== "conf-change-proposed") return null;
      const view = ghost.inspect(node);
      const last = inherited.get(node) ?? 0;
      if (view === null) return null;
      if (view.applied < last)
        return `${node} proposes a membership change in term ${event.term}, but began that term with a log ending at ${last} and has applied only ${view.applied}`;
      const other = pending.get(node)?.find((index) => index > view.applied && index !== event.index);
      return other === undefined
        ? null
        : `${node} proposes a membership change at ${event.index} before the one at ${other} is applied`;
    },
  };
}

const noIndexes: readonly number[] = [];

/** Linear in the entries, which are looked at for their type only. */
function replacePending(
  before: readonly number[],
  entries: readonly Entry[],
  committed: number,
): readonly number[] {
  if (before.length === 0 && !entries.some(isChange)) return noIndexes;
  const first = entries[0]?.index ?? Number.POSITIVE_INFINITY;
  const left = before.filter((index) => index < first && index > committed);
  for (const entry of entries) if (isChange(entry) && entry.index > committed) left.push(entry.index);
  return left;
}

function isChange({ type }: Entry): boolean {
  return type !== EntryType.normal;
}

/** C3: every majority of a configuration overlaps every majority of the next (Raft §6, figure 10; thesis §4.1, §4.3). */
export function majoritiesOverlapChecker(): Checker {
  const before = new MemberMap<ConfState>();
  return {
    id: "C3",
    title: "quorums overlap",
    kinds: ["config"],
    see(observation) {
      if (observation.kind !== "config") return null;
      const { node, config, by } = observation;
      const last = before.get(node);
      before.set(node, config);
      // A snapshot may skip many changes at once, and so may what another member's state gave at a start.
      if (last === undefined || by !== "entry" || overlap(last, config)) return null;
      return `${node} went from ${describeConfig(last)} to ${describeConfig(config)}: their majorities may not overlap`;
    },
  };
}

/** Joint ones demand majorities of both halves; so it is enough that one half of each meets one half of the other. */
function overlap(one: ConfState, other: ConfState): boolean {
  const left = halvesOf(one);
  const right = halvesOf(other);
  if (left.length === 0) return true;
  return left.some((half) => right.some((next) => majoritiesMeet(half, next)));
}

function majoritiesMeet(one: readonly NodeId[], other: readonly NodeId[]): boolean {
  const all = new Set([...one, ...other]);
  // Two majorities can miss each other only if together they fit into all members.
  return majorityOf(one.length) + majorityOf(other.length) > all.size;
}

type Grants = { readonly term: number; readonly from: Set<NodeId> };

/**
 * C4: only voters become leader, elected by a majority of voters (of both halves of a joint configuration) that really
 * voted in that term. A leader that is removed or demoted steps down at once (Raft §5.2, §6; thesis §4.2.2). S6 covers
 * acknowledgements.
 */
export function onlyVotersLeadChecker(): Checker {
  /** Votes that were sent to a candidate, of the latest term in which there are any. */
  const grants = new MemberMap<Grants>();
  /** Leaders whose configuration has them no more. */
  const removed = new Set<NodeId>();
  return {
    id: "C4",
    title: "roles of members",
    kinds: ["raft", "sent", "config", "life"],
    messages: [MessageType.MsgVoteResp],
    see(observation, ghost) {
      const { node } = observation;
      switch (observation.kind) {
        case "life":
          removed.delete(node);
          return null;
        case "sent": {
          const { type, reject, to, term } = observation.message;
          if (type !== MessageType.MsgVoteResp || reject) return null;
          const known = grants.get(to);
          if (known === undefined || known.term < term) grants.set(to, { term, from: new Set([node]) });
          else if (known.term === term) known.from.add(node);
          return null;
        }
        case "config":
          if (!isVoter(observation.config, node) && ghost.inspect(node)?.role === Role.leader)
            removed.add(node);
          return null;
        case "raft":
          return seeRole(observation, grants.get(node), removed, ghost);
        default:
          return null;
      }
    },
  };
}

function seeRole(
  { node, event }: Observation & { readonly kind: "raft" },
  grants: Grants | undefined,
  removed: Set<NodeId>,
  ghost: Ghost,
): string | null {
  if (event.kind !== "role-changed") {
    // While stepping down, it reports the reads that it drops.
    if (removed.size === 0 || !removed.has(node) || event.kind === "read-dropped") return null;
    return ghost.inspect(node)?.role === Role.leader
      ? `${node} remains leader of term ${event.term}, but is no longer a voter`
      : null;
  }
  removed.delete(node);
  const view = ghost.inspect(node);
  if (event.role !== Role.leader || view === null) return null;
  const { config } = view;
  const { term } = event;
  if (!isVoter(config, node))
    return `${node} is leader of term ${term}, but is not among the voters ${config.voters.join(", ")}`;
  const missing = missingMajority(
    config,
    (voter) => voter === node || (grants?.term === term && grants.from.has(voter)),
  );
  return missing === null
    ? null
    : `${node} is leader of term ${term} with the votes of only ${missing.counted.join(", ") || "none"} of voters ${missing.half.join(", ")}`;
}
