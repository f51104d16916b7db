/**
 * The history of a key prefix as a user can know it: listings of the keys, each followed by the changes that a watch delivered.
 * Compaction can leave gaps, and nothing is checked inside a gap.
 */

import type { KeyValue } from "@quorate/client";
import { type Change, StoreModel } from "@quorate/sim";
import { isSameRow } from "@quorate/testkit/models";

/** The changes of one revision. */
export type Group = { readonly revision: number; readonly changes: readonly Change[] };

/** One change as a watch reports it. */
export type Reported = { readonly type: "put" | "delete"; readonly keyValue: KeyValue };

/** The keys are known at the revisions `from` to `to`, inclusive, and the changes after `from`. */
type Segment = {
  readonly from: number;
  to: number;
  readonly listing: readonly Change[];
  readonly groups: Group[];
};

export class History {
  /** The work of all calls of {@link modelAt}. */
  replayedChanges = 0;
  private readonly segments: Segment[] = [];
  private current = new Map<string, Change>();

  /** The last known revision. */
  get revision(): number {
    return this.segments.at(-1)?.to ?? 0;
  }

  /** All known changes, in order. */
  get groups(): readonly Group[] {
    return this.segments.flatMap(({ groups }) => groups);
  }

  /** Continues after a gap with the keys as they were from one revision to another. */
  restart(keyValues: readonly KeyValue[], from: number, to: number): void {
    const listing = keyValues.map((keyValue) => toChange({ type: "put", keyValue }, null));
    this.current = new Map(listing.map((change) => [change.key, change]));
    this.segments.push({ from, to, listing, groups: [] });
  }

  /** Adds the events of whole revisions, which must be later than {@link revision}. */
  append(events: readonly Reported[]): void {
    const segment = this.segments.at(-1) as Segment;
    for (const [revision, reported] of Map.groupBy(events, ({ keyValue }) => keyValue.modRevision)) {
      const changes = reported.map((event) => {
        const change = toChange(event, this.current.get(event.keyValue.keyText()) ?? null);
        if (change.type === "put") this.current.set(change.key, change);
        else this.current.delete(change.key);
        return change;
      });
      segment.groups.push({ revision, changes });
      segment.to = revision;
    }
  }

  /** Whether the keys are known at all revisions from `low` to `high`. */
  covers(low: number, high: number): boolean {
    return this.segments.some(({ from, to }) => from <= low && high <= to);
  }

  /** A new model of the store at a known revision. The caller may change it. */
  modelAt(revision: number): StoreModel {
    const { listing, groups } = this.segments.findLast(({ from }) => from <= revision) as Segment;
    const model = new StoreModel();
    const changes = listing.concat(
      ...groups.filter((group) => group.revision <= revision).map((group) => group.changes),
    );
    // The model adds keys fastest in order. The sort is stable, so each key's changes keep theirs.
    changes.sort((one, other) => (one.key < other.key ? -1 : one.key > other.key ? 1 : 0));
    for (const change of changes) model.keys.add(change);
    this.replayedChanges += changes.length;
    model.revision = revision;
    return model;
  }
}

export function toChange({ type, keyValue }: Reported, before: Change | null): Change {
  const { createRevision, modRevision, version, lease } = keyValue;
  const [key, value] = [keyValue.keyText(), keyValue.text()];
  return { type, key, value, createRevision, modRevision, version, lease, before };
}

/** Whether two changes are equal, apart from what they replaced. */
export function isSameChange(one: Change, other: Change): boolean {
  return one.type === other.type && isSameRow(one, other);
}

export function describeChange(change: Change | null | undefined): string {
  if (change === null || change === undefined) return "nothing";
  const { type, key, value, createRevision, modRevision, version, lease } = change;
  const details = `= ${value.slice(0, 20)} (created ${createRevision}, version ${version}, lease ${lease})`;
  return `${type} ${JSON.stringify(key)} at revision ${modRevision}${type === "put" ? ` ${details}` : ""}`;
}
