/**
 * Snapshots and log compaction (N1 to N3).
 */

import { equalConfStates, type NodeId } from "@quorate/raft";
import type { Ghost } from "../observe/ghost.ts";
import { MemberMap } from "../observe/member-map.ts";
import type { Observation } from "../observe/observation.ts";
import type { Checker } from "./checker.ts";
import { describeConfig, latestConfig } from "./configurations.ts";

/**
 * N1: a snapshot contains the configuration, state, sessions and members at its index and nothing later (Raft §7, thesis
 * §5.1, §6.3). The state when it was taken, when it is restored, and on a member that continues from that index is the
 * same.
 */
export function snapshotContentsChecker(): Checker {
  /** Of state, sessions and members together. */
  const digests = new Map<number, string>();
  /** The same at index 1, by cluster incarnation. A founder may store the first state of a bootstrap that the others repeat. */
  const firstDigests = new Map<number, string>();
  /** Of the state alone, in the order of the log. */
  const applied: { readonly index: number; readonly digest: string }[] = [];
  let lastApplied = 0;
  return {
    id: "N1",
    title: "snapshot content",
    kinds: ["snapshot-durable", "snapshot-installed", "replicated", "applied", "restored"],
    see(observation, ghost) {
      const { node } = observation;
      switch (observation.kind) {
        case "applied": {
          const { index } = observation.entry;
          if (index <= lastApplied) return null;
          lastApplied = index;
          applied.push({ index, digest: observation.digest });
          return null;
        }
        case "restored": {
          const { index, digest } = observation;
          const expected = latestUpTo(applied, index);
          // Empty: it was not taken there.
          return expected === undefined || expected === "" || expected === digest
            ? null
            : `${node} restored the state at ${index} with digest ${digest}; expected: ${expected}`;
        }
        case "replicated": {
          const { index, digest, by, incarnation = 0 } = observation;
          const [all, key] = index === 1 ? [firstDigests, incarnation] : [digests, index];
          const known = all.get(key);
          if (known === undefined) all.set(key, digest);
          return known === undefined || known === digest
            ? null
            : `${node} has the replicated state ${digest} at ${index} (${by}); other members had ${known} at that index`;
        }
        case "snapshot-durable":
        case "snapshot-installed": {
          const { index, term, confState } = observation.metadata;
          const committed = ghost.committed[index];
          if (committed !== undefined && committed.term !== term)
            return `${node} has a snapshot at ${index} in term ${term}; the committed entry has term ${committed.term}`;
          const expected = latestConfig(ghost.configs, index);
          return expected === null || equalConfStates(expected, confState)
            ? null
            : `${node} has a snapshot at ${index} with ${describeConfig(confState)}; the configuration at that index was ${describeConfig(expected)}`;
        }
        default:
          return null;
      }
    },
  };
}

/** A binary search; states are queried only at starts and restores. */
function latestUpTo(
  applied: readonly { readonly index: number; readonly digest: string }[],
  index: number,
): string | undefined {
  let low = 0;
  let high = applied.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((applied[middle]?.index ?? 0) <= index) low = middle + 1;
    else high = middle;
  }
  return applied[low - 1]?.digest;
}

/** The index up to which each of a member's disks has its state. */
type Covered = {
  /** The latest snapshot that the log is based on. */
  snapshot: number;
  /** The latest one that has the state itself; a light one only says that the machine's disk has it. */
  full: number;
  /** What the machine's own disk has. */
  machine: number;
  /** The log is gone up to here. */
  cut: number;
};

/**
 * N2: the log is compacted only behind a durable snapshot (Raft §7). Behind a light snapshot, the state machine's own disk
 * must have everything up to that index, and still have it after a restart. Anything reported as durable must survive a
 * power loss.
 */
export function compactionBehindSnapshotsChecker(): Checker {
  const all = new MemberMap<Covered>();
  return {
    id: "N2",
    title: "a snapshot covers every compaction",
    kinds: [
      "life",
      "recovered",
      "member",
      "restored",
      "snapshot-durable",
      "snapshot-installed",
      "log-compacted",
    ],
    see(observation, ghost) {
      const { node } = observation;
      if (observation.kind === "member") {
        // Nearly all of these are of no concern here.
        const { kind } = observation.event;
        if (kind !== "state-flushed" && kind !== "snapshot-done") return null;
      }
      let covered = all.get(node);
      if (covered === undefined || (observation.kind === "life" && observation.what === "wiped")) {
        covered = { snapshot: 0, full: 0, machine: 0, cut: 0 };
        all.set(node, covered);
      }
      return seeCover(observation, covered, ghost);
    },
  };
}

function seeCover(observation: Observation, covered: Covered, ghost: Ghost): string | null {
  const { node } = observation;
  switch (observation.kind) {
    case "member":
      if (observation.event.kind === "state-flushed")
        covered.machine = Math.max(covered.machine, observation.event.index);
      // One that is sent from a view is on no disk.
      if (observation.event.kind === "snapshot-done" && observation.event.index === covered.snapshot)
        covered.full = covered.snapshot;
      return null;
    case "life":
      // A machine that begins empty says nothing.
      if (observation.what === "started") covered.machine = 0;
      return null;
    case "recovered":
      // Of which kind it is does not show; if it is a light one, then the machine has as much.
      covered.snapshot = observation.snapshot?.index ?? 0;
      covered.full = covered.snapshot;
      covered.cut = Math.max(covered.cut, observation.firstIndex - 1);
      return null;
    case "restored":
      covered.machine = observation.index;
      if (observation.by === "snapshot" || observation.index >= covered.cut || covered.full >= covered.cut)
        return null;
      return `${node} restarted with the state at ${observation.index}, but its log is compacted up to ${covered.cut}`;
    case "snapshot-installed":
      covered.snapshot = observation.metadata.index;
      covered.full = covered.snapshot;
      return null;
    case "snapshot-durable": {
      // One that was received counts when it is installed.
      const { index } = observation.metadata;
      if (!observation.isOnPlatter)
        return `${node} reports the snapshot at ${index} as durable, but it would not survive a power loss`;
      if (index <= (ghost.inspect(node)?.applied ?? 0)) covered.snapshot = Math.max(covered.snapshot, index);
      return null;
    }
    case "log-compacted":
      return seeCut(node, observation.upTo, covered);
    default:
      return null;
  }
}

function seeCut(node: NodeId, upTo: number, covered: Covered): string | null {
  const { snapshot, full, machine } = covered;
  if (upTo > snapshot)
    return `${node} compacted its log up to ${upTo}; its latest durable snapshot is at ${snapshot}`;
  covered.cut = Math.max(covered.cut, upTo);
  return upTo <= Math.max(full, machine)
    ? null
    : `${node} compacted its log up to ${upTo} behind a light snapshot at ${snapshot}; its state machine has ${machine} on disk`;
}

/**
 * N3: a snapshot never moves a member backwards: neither its core behind its commit index, nor its log and state behind its
 * applied index (Raft §7, figure 13).
 */
export function snapshotsNeverRewindChecker(): Checker {
  return {
    id: "N3",
    title: "snapshots never roll back state",
    kinds: ["raft", "snapshot-installed", "restored"],
    events: ["log-restoring"],
    see(observation, ghost) {
      const { node } = observation;
      if (observation.kind === "raft") {
        if (observation.event.kind !== "log-restoring") return null;
        const { log, snapshot } = observation.event;
        return snapshot.index > log.committed
          ? null
          : `${node} accepts a snapshot at ${snapshot.index}, but its commit index is ${log.committed}`;
      }
      const applied = ghost.inspect(node)?.applied;
      if (applied === undefined) return null;
      if (observation.kind === "snapshot-installed" && observation.metadata.index <= applied)
        return `${node} installed a snapshot at ${observation.metadata.index}, but had applied ${applied}`;
      const isBehind =
        observation.kind === "restored" && observation.by === "snapshot" && observation.index < applied;
      return isBehind
        ? `${node} restored the state at ${observation.index}, but had applied ${applied}`
        : null;
    },
  };
}
