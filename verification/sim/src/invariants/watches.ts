/**
 * etcd's watch guarantees (W1 to W7): compares each delivery with the committed history and with the same watch's earlier
 * deliveries.
 */

import type { EventSeen, GroupSeen, RowSeen } from "@quorate/testkit/models";
import { isInRange, isSameRow } from "@quorate/testkit/models";
import type { Ghost } from "../observe/ghost.ts";
import type { Observation } from "../observe/observation.ts";
import { type Checker, onePerRun, type SharedMemory } from "./checker.ts";
import { historyMemory, historyOf } from "./revision-history.ts";

type Opened = Observation & { readonly kind: "watch-opened" };

/** One watch. */
type WatchTrack = {
  readonly opened: Opened;
  /** Highest revision that was delivered; 0: none. */
  lastRevision: number;
  /** The watch has reported delivery up to this revision; initially the revision before its start. */
  throughRevision: number;
  /** The deliveries of this watch and of those that it resumes, by revision. */
  readonly delivered: Map<number, readonly EventSeen[]>;
  /** The revision that the resumed watch had reached; 0 if it resumes none. */
  readonly resumedThrough: number;
};

/**
 * The state of a run's watches before an observation, which W1 to W7 share. Each observation is recorded only when the next
 * one arrives, so that all checkers see the state before it.
 */
class WatchIndex {
  readonly tracks = new Map<number, WatchTrack>();
  private pending: Observation | null = null;

  /** Takes in what came before an observation. */
  take(observation: Observation): void {
    if (this.pending !== null) this.takePending(this.pending);
    this.pending = observation;
  }

  /** The watch that an observation is about, as it stood before; undefined if it is about none. */
  before(observation: Observation): WatchTrack | undefined {
    return "watch" in observation ? this.tracks.get(observation.watch) : undefined;
  }

  private takePending(observation: Observation): void {
    switch (observation.kind) {
      case "watch-opened":
        this.open(observation);
        break;
      case "watch-delivered": {
        const track = this.tracks.get(observation.watch);
        if (track === undefined) return;
        for (const { revision, events } of observation.groups) {
          track.lastRevision = Math.max(track.lastRevision, revision);
          const before = track.delivered.get(revision);
          track.delivered.set(revision, before === undefined ? events : [...before, ...events]);
        }
        track.throughRevision = Math.max(
          track.throughRevision,
          observation.throughRevision,
          track.lastRevision,
        );
        break;
      }
      case "watch-progress": {
        const track = this.tracks.get(observation.watch);
        if (track !== undefined)
          track.throughRevision = Math.max(track.throughRevision, observation.revision);
        break;
      }
      default:
        break;
    }
  }

  private open(opened: Opened): void {
    const former = this.tracks.get(opened.resumes);
    this.tracks.set(opened.watch, {
      opened,
      lastRevision: 0,
      throughRevision: opened.startRevision - 1,
      delivered: former?.delivered ?? new Map<number, readonly EventSeen[]>(),
      resumedThrough: former === undefined ? 0 : former.throughRevision,
    });
    if (former !== undefined) this.tracks.delete(opened.resumes);
  }
}

/** Whether a change matches a watch. */
function wants({ key, rangeEnd, noPut, noDelete }: Opened, event: EventSeen): boolean {
  return !(event.type === "put" ? noPut : noDelete) && isInRange(event.key, key, rangeEnd);
}

/**
 * The first committed group in `[from, to]` of which a watch wants something; undefined if there is none. Linear in what is
 * passed over, each of which a watch passes once.
 */
function firstWanted(ghost: Ghost, opened: Opened, from: number, to: number): GroupSeen | undefined {
  const history = historyOf(ghost);
  for (let position = history.positionOf(from); position < history.groups.length; position++) {
    const group = history.groups[position];
    if (group === undefined || group.revision > to) return undefined;
    if (group.events.some((event) => wants(opened, event))) return group;
  }
  return undefined;
}

/** The watch index of a run. */
const indexFor = onePerRun(() => new WatchIndex());

const watchMemory: SharedMemory = {
  kinds: ["watch-opened", "watch-delivered", "watch-progress", "watch-ended"],
  take: (observation, ghost) => indexFor(ghost).take(observation),
};

/** The state that W1 to W7 share: the watch index and the committed history. */
const watchMemories: readonly SharedMemory[] = [historyMemory, watchMemory];

/** A watch for people. */
function nameOf({ watch, node, key, rangeEnd }: Opened): string {
  const range = rangeEnd === "" ? key : `${key}–${rangeEnd === "\0" ? "" : rangeEnd}`;
  return `watch ${watch} of ${range} at ${node}`;
}

type WatchObservationKind = "watch-delivered" | "watch-progress" | "watch-ended";

/** A checker that receives a watch's observations, with the watch's previous state. */
function makeWatchChecker<Kind extends WatchObservationKind>(
  id: string,
  title: string,
  kinds: readonly Kind[],
  judge: (told: Observation & { readonly kind: Kind }, track: WatchTrack, ghost: Ghost) => string | null,
): Checker {
  const isMeant = (observation: Observation): observation is Observation & { readonly kind: Kind } =>
    kinds.some((kind) => kind === observation.kind);
  return {
    id,
    title: `watch: ${title}`,
    kinds,
    shares: watchMemories,
    see(observation, ghost) {
      const track = indexFor(ghost).before(observation);
      return track === undefined || !isMeant(observation) ? null : judge(observation, track, ghost);
    },
  };
}

const deliveries = ["watch-delivered"] as const;

/**
 * W1: a watch delivers only events that match its keys, event types and start revision (etcd's watch guarantees: filtered).
 */
export function watchFilteringChecker(): Checker {
  return makeWatchChecker("W1", "filtered", deliveries, ({ groups }, { opened }) => {
    for (const { revision, events } of groups) {
      if (revision < opened.startRevision)
        return `${nameOf(opened)}, which starts at ${opened.startRevision}, delivered revision ${revision}`;
      const other = events.find((event) => !wants(opened, event));
      if (other !== undefined)
        return `${nameOf(opened)} delivered a ${other.type} of ${other.key}, which is outside its range, at revision ${revision}`;
    }
    return null;
  });
}

/** W2: a watch delivers revisions in their order (etcd's watch guarantees: ordered). */
export function watchOrderChecker(): Checker {
  return makeWatchChecker("W2", "ordered", deliveries, ({ groups }, { opened, lastRevision }) => {
    let last = lastRevision;
    for (const { revision, events } of groups) {
      if (revision < last) return `${nameOf(opened)} delivered revision ${revision} after ${last}`;
      const other = events.find(({ modRevision }) => modRevision !== revision);
      if (other !== undefined)
        return `${nameOf(opened)} delivered a change of revision ${other.modRevision} with revision ${revision}`;
      last = revision;
    }
    return null;
  });
}

/** W3: a watch and its resumptions deliver each change once (etcd's watch guarantees: unique). */
export function watchUniquenessChecker(): Checker {
  return makeWatchChecker("W3", "unique", deliveries, ({ groups }, { opened, delivered }) => {
    let highest = 0;
    for (const [at, { revision, events }] of groups.entries()) {
      const before = delivered.get(revision) ?? noEvents;
      // Only one that is out of order may have been in this delivery already.
      const here = revision > highest ? noEvents : eventsOf(groups.slice(0, at), revision);
      highest = Math.max(highest, revision);
      const twice = events.find(
        ({ key }, position) => hasKey(before, key) || hasKey(here, key) || hasKey(events, key, position),
      );
      if (twice !== undefined)
        return `${nameOf(opened)} delivered the change of ${twice.key} at revision ${revision} twice`;
    }
    return null;
  });
}

const noEvents: readonly EventSeen[] = [];

function eventsOf(groups: readonly GroupSeen[], revision: number): readonly EventSeen[] {
  return groups.flatMap((group) => (group.revision === revision ? group.events : noEvents));
}

/** Whether one of the first `count` is of a key. */
function hasKey(events: readonly EventSeen[], key: string, count = events.length): boolean {
  for (let at = 0; at < count; at++) if (events[at]?.key === key) return true;
  return false;
}

/** W4: a watch delivers a revision whole, in one piece (etcd's watch guarantees: atomic). */
export function watchAtomicityChecker(): Checker {
  return makeWatchChecker("W4", "atomic", deliveries, ({ groups }, { opened, lastRevision }, ghost) => {
    const history = historyOf(ghost);
    let last = lastRevision;
    for (const { revision, events } of groups) {
      if (revision === last) return `${nameOf(opened)} delivered revision ${revision} in pieces`;
      last = revision;
      const group = history.groups[history.positionOf(revision)];
      if (group?.revision !== revision) continue;
      const expected = group.events.filter((event) => wants(opened, event)).length;
      if (events.length < expected)
        return `${nameOf(opened)} delivered ${events.length} of ${expected} changes of revision ${revision}`;
    }
    return null;
  });
}

/**
 * W5: a watch delivers exactly the requested slice of the committed history, without gaps or differences (etcd's watch
 * guarantees: reliable). W6 covers the time before its first delivery.
 */
export function watchCompletenessChecker(): Checker {
  return makeWatchChecker("W5", "reliable", deliveries, ({ groups }, { opened, lastRevision }, ghost) => {
    const history = historyOf(ghost);
    let last = lastRevision;
    for (const { revision, events } of groups) {
      const skipped = last === 0 ? undefined : firstWanted(ghost, opened, last + 1, revision - 1);
      if (skipped !== undefined)
        return `${nameOf(opened)} delivered revision ${revision} after ${last} and skipped ${skipped.revision}`;
      last = revision;
      const group = history.groups[history.positionOf(revision)];
      const expected =
        group?.revision === revision ? group.events.filter((event) => wants(opened, event)) : noEvents;
      const wrong = events.find((event, position) => !isSame(event, expected[position]));
      if (wrong !== undefined)
        return `${nameOf(opened)} delivered ${show(wrong)} at revision ${revision}; expected: ${expected.map(show).join(", ") || "nothing"}`;
    }
    return null;
  });
}

function isSame(one: EventSeen, other: EventSeen | undefined): boolean {
  if (other === undefined || one.type !== other.type || one.key !== other.key) return false;
  if (one.type === "delete") return true;
  return (
    one.value === other.value && one.version === other.version && one.createRevision === other.createRevision
  );
}

function show({ type, key, value, version }: EventSeen): string {
  return type === "put" ? `${key} = ${value} (version ${version})` : `the deletion of ${key}`;
}

/**
 * W6: a watch can start at any uncompacted revision, at any member, and misses nothing from there on. A compaction cancels
 * it only if it needs compacted revisions (etcd's watch guarantees: resumable).
 */
export function watchResumptionChecker(): Checker {
  const kinds = ["watch-delivered", "watch-ended"] as const;
  return makeWatchChecker("W6", "resumable", kinds, (told, track, ghost) => {
    const { opened, lastRevision, throughRevision, resumedThrough } = track;
    if (told.kind === "watch-ended") {
      const { compactRevision } = told;
      if (compactRevision === 0) return null;
      if (compactRevision > historyOf(ghost).compactRevision)
        return `${nameOf(opened)} was cancelled by a compaction at ${compactRevision}; the committed compaction is at ${historyOf(ghost).compactRevision || "none"}`;
      return throughRevision + 1 < compactRevision || opened.startRevision < 0
        ? null
        : `${nameOf(opened)} was cancelled by a compaction at ${compactRevision}, but needed only revisions from ${throughRevision + 1} on`;
    }
    const [first] = told.groups;
    if (first === undefined || lastRevision > 0) return null;
    const missed = firstWanted(ghost, opened, opened.startRevision, first.revision - 1);
    const from = resumedThrough > 0 ? `, resumed after ${resumedThrough},` : "";
    return missed === undefined
      ? null
      : `${nameOf(opened)}${from} begins at ${opened.startRevision}, delivered ${first.revision} first, and skipped ${missed.revision}`;
  });
}

/**
 * W7: a progress notification is accurate: every event up to its revision was delivered, and none arrives later (etcd's
 * watch guarantees: bookmarkable).
 */
export function watchProgressChecker(): Checker {
  const kinds = ["watch-delivered", "watch-progress"] as const;
  return makeWatchChecker("W7", "bookmarkable", kinds, (told, track, ghost) => {
    const { opened, throughRevision, lastRevision } = track;
    if (told.kind === "watch-progress") return seeBookmark(track, lastRevision, told.revision, ghost);
    const [first] = told.groups;
    // What was delivered before is W3's or W4's.
    if (
      first !== undefined &&
      first.revision <= throughRevision &&
      first.revision > lastRevision &&
      first.revision >= opened.startRevision
    )
      return `${nameOf(opened)} had reported progress up to ${throughRevision}, and then delivered revision ${first.revision}`;
    const last = told.groups.at(-1)?.revision ?? lastRevision;
    return seeBookmark(track, last, told.throughRevision, ghost);
  });
}

function seeBookmark(
  { opened, throughRevision }: WatchTrack,
  last: number,
  revision: number,
  ghost: Ghost,
): string | null {
  const committed = historyOf(ghost).revision;
  if (revision > committed && revision >= opened.startRevision)
    return `${nameOf(opened)} reported progress up to ${revision}; the committed revision is ${committed}`;
  const from = Math.max(last, throughRevision, opened.startRevision - 1) + 1;
  const missed = firstWanted(ghost, opened, from, revision);
  return missed === undefined
    ? null
    : `${nameOf(opened)} reported progress up to ${revision}, but did not deliver ${missed.revision}`;
}

/**
 * W8: an event includes the key's lease and, if requested and not compacted, the previous version (etcd's `prev_kv`). It
 * applies to watches whose clients report these fields.
 */
export function watchEventDetailsChecker(): Checker {
  return makeWatchChecker("W8", "complete events", deliveries, ({ groups }, { opened }, ghost) => {
    const history = historyOf(ghost);
    for (const { revision, events } of groups) {
      const group = history.groups[history.positionOf(revision)];
      if (group?.revision !== revision) continue;
      for (const event of events) {
        const due = group.events.find(({ key }) => key === event.key);
        if (due === undefined || event.before === undefined) continue;
        if (event.lease !== due.lease)
          return `${nameOf(opened)} delivered ${show(event)} at revision ${revision} with lease ${event.lease}; expected: ${due.lease}`;
        const before = opened.prevKv === true ? (due.before ?? null) : null;
        const isForgotten = event.before === null && revision <= history.compactRevision;
        if (isForgotten || isSameRow(event.before, before)) continue;
        return `${nameOf(opened)} delivered ${show(event)} at revision ${revision} with the previous value ${showRow(event.before)}; expected: ${showRow(before)}`;
      }
    }
    return null;
  });
}

function showRow(row: RowSeen | null): string {
  return row === null ? "nothing" : `${row.key} = ${row.value} of revision ${row.modRevision}`;
}
