/**
 * Revisions of the store, and versions of its keys (M1, M2).
 */

import type { RowSeen } from "@quorate/testkit/models";
import type { Checker } from "./checker.ts";
import { historyMemory, historyOf, type RevisionHistory } from "./revision-history.ts";

/**
 * M1: the revision rises by one for a command that changes any number of keys, and not at all for other commands. All
 * members report the same revision for the same entry (etcd's data model; README of the store, invariant 4).
 */
export function revisionStepsChecker(): Checker {
  /** By index. */
  const revisions: (number | undefined)[] = [];
  return {
    id: "M1",
    title: "revision steps",
    kinds: ["applied"],
    see(observation, ghost) {
      if (observation.kind !== "applied") return null;
      const { node, entry } = observation;
      const { index, outcome } = entry;
      const history = historyOf(ghost);
      const step = history.take(observation);
      const revision = outcome?.ok === true ? outcome.response.revision : 0;
      const known = revisions[index];
      if (known === undefined) revisions[index] = revision;
      else if (known !== revision)
        return `${node} is at revision ${revision || "none"} after entry ${index}; other members are at ${known || "none"}`;
      if (step === null || outcome?.ok !== true || revision === history.revision) return null;
      return `entry ${index} (${step.command.kind}) changed ${step.events.length} keys at ${node} and produced revision ${revision}; expected: ${history.revision}`;
    },
  };
}

/**
 * M2: create, mod and version of a key agree with what was committed, and a read below the compacted revision fails (etcd's
 * data model; README of the store, invariants 5 and 6). O(rows read).
 */
export function keyVersionsChecker(): Checker {
  let compacted = 0;
  /** Reads in progress: the requested revision, and the compacted revision at that time. */
  const calls = new Map<number, { readonly at: number; readonly compacted: number }>();
  return {
    id: "M2",
    title: "key versions",
    kinds: ["compaction-answered", "read-called", "read-answered", "read-failed"],
    shares: [historyMemory],
    see(observation, ghost) {
      switch (observation.kind) {
        case "compaction-answered":
          compacted = Math.max(compacted, observation.revision);
          return null;
        case "read-called":
          calls.set(observation.call, { at: observation.at, compacted });
          return null;
        case "read-failed":
          calls.delete(observation.call);
          return null;
        case "read-answered": {
          const { call, node, rows, revision } = observation;
          const name = `read ${call} at ${node}`;
          const asked = calls.get(call);
          calls.delete(call);
          if (asked !== undefined && asked.at > 0 && asked.at < asked.compacted)
            return `${name} at revision ${asked.at} succeeded, although everything before ${asked.compacted} had been compacted`;
          const at = asked !== undefined && asked.at > 0 ? asked.at : revision;
          const history = historyOf(ghost);
          for (const row of rows) {
            const problem = problemOf(row, at, history);
            if (problem !== null) return `${name} found ${show(row)}: ${problem}`;
          }
          return null;
        }
        default:
          return null;
      }
    },
  };
}

function problemOf(row: RowSeen, at: number, history: RevisionHistory): string | null {
  const { key, createRevision, modRevision, version, value } = row;
  if (modRevision > at) return `the response has revision ${at}`;
  const isOrdered = createRevision >= 1 && createRevision <= modRevision && version >= 1;
  if (!isOrdered || (version === 1) !== (createRevision === modRevision))
    return "these numbers contradict each other";
  const group = history.groups[history.positionOf(modRevision)];
  const event = group?.revision === modRevision ? group.events.find((one) => one.key === key) : undefined;
  if (event === undefined || event.type === "delete") return "the key was not written at that revision";
  const isSame =
    event.value === value && event.createRevision === createRevision && event.version === version;
  return isSame ? null : `the committed version is ${show(event)}`;
}

function show({ key, value, createRevision, modRevision, version }: RowSeen): string {
  return `${key} = ${value} (created ${createRevision}, modified ${modRevision}, version ${version})`;
}
