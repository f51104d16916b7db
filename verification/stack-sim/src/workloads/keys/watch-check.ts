/**
 * Checks what one watch delivered against the history of its prefix.
 */

import type { WatchBatch, WatchEvent } from "@quorate/client";
import { type Change, isInRange } from "@quorate/sim";
import type { Violation } from "./call-check.ts";
import { describeChange, type History, isSameChange, toChange } from "./history.ts";

export type WatchRecord = {
  readonly name: string;
  readonly key: string;
  readonly rangeEnd: string;
  readonly withPrevious: boolean;
  readonly omitted: readonly Change["type"][];
  /** The first watched revision. */
  readonly startRevision: number;
  readonly batches: WatchBatch[];
};

/** The known changes from one revision to another, inclusive, that a watch must deliver. */
export function changesFor(watch: WatchRecord, history: History, low: number, high: number): Change[] {
  return history.groups
    .filter(({ revision }) => revision >= low && revision <= high)
    .flatMap(({ changes }) => changes)
    .filter(({ type, key }) => isInRange(key, watch.key, watch.rangeEnd) && !watch.omitted.includes(type));
}

/** The first revision that a watch has not reported on. */
export function positionOf({ batches, startRevision }: WatchRecord): number {
  return Math.max(startRevision, (batches.at(-1)?.revision ?? 0) + 1);
}

/** Returns the first violation, or null. `needsCompaction` receives each revision that must have been compacted for that. */
export function checkWatch(
  watch: WatchRecord,
  history: History,
  needsCompaction: (revision: number) => void,
): Violation | null {
  let position = watch.startRevision;
  for (const { kind, events, revision, fromRevision } of watch.batches) {
    const first = events[0]?.keyValue.modRevision ?? position;
    if (first < position || (kind === "gap" && fromRevision < position))
      return ["XW2", `${watch.name} repeats a revision before ${position} in its ${kind} batch`];
    if (kind === "gap") needsCompaction(revision - 1);
    const due = changesFor(watch, history, position, kind === "gap" ? fromRevision - 1 : revision);
    const seen = events.filter(({ keyValue: { modRevision: at } }) => history.covers(at - 1, at));
    for (let at = 0; at < Math.max(due.length, seen.length); at++) {
      const [change, event] = [due[at], seen[at]];
      const told = event === undefined ? undefined : toChange(event, null);
      if (change === undefined || event === undefined || told === undefined || !isSameChange(change, told)) {
        const text = `has ${describeChange(told)}, not ${describeChange(change)}`;
        return ["XW1", `the ${kind} batch of ${watch.name} up to revision ${revision} ${text}`];
      }
      const before = watch.withPrevious ? change.before : null;
      if (before !== null && event.previous === null) needsCompaction(change.modRevision - 1);
      else if (!hasPrevious(event, before))
        return ["XW3", `${watch.name} has a wrong previous value for ${describeChange(change)}`];
      if (event.isCreation !== (change.type === "put" && change.before === null))
        return ["XW3", `${watch.name} has a wrong isCreation for ${describeChange(change)}`];
    }
    position = Math.max(position, revision + 1);
  }
  return null;
}

function hasPrevious({ previous }: WatchEvent, before: Change | null): boolean {
  if (previous === null || before === null) return previous === before;
  return isSameChange(before, toChange({ type: "put", keyValue: previous }, null));
}
