/**
 * How far the clocks of members are apart, by what must have come after what: a vote after the call for it, a leadership after
 * the votes for it, and that others know of it after that.
 *
 * Each pair of events has a message between them. With messages in both directions the time that they took cancels out, as with NTP.
 */

import type { LogEvent } from "../event.ts";
import type { ReadMember } from "../log-reader.ts";

/** A member's clock. */
export type ClockEstimate = {
  /** How far it is ahead of the clock that all are compared with. */
  readonly offsetMs: number;
  /** By how much that may be wrong. */
  readonly uncertaintyMs: number;
  /** The part of the offset that is a time zone, or a missing date. */
  readonly zoneMs: number;
};

/** One event at its sender, and one that a message made of it at another member. */
type Pair = { readonly from: LogEvent; readonly to: LogEvent };

const exact: ClockEstimate = { offsetMs: 0, uncertaintyMs: 0, zoneMs: 0 };
const quarterHourMs = 15 * 60_000;
/** Where times have no zone, they may have no fractions of seconds either. */
const coarseMs = 1000;

/** Compares all clocks with that of the member that is connected with most others. */
export function compareClocks(
  members: readonly ReadMember[],
  events: readonly LogEvent[],
): ReadonlyMap<string, ClockEstimate> {
  const delays = delaysOf(pairsOf(events));
  const reach = (name: string): number =>
    members.filter((other) => delays.has(`${name}\n${other.name}`)).length;
  const [reference] = [...members].sort((one, other) => reach(other.name) - reach(one.name));
  const clocks = new Map<string, ClockEstimate>();
  if (reference === undefined) return clocks;
  clocks.set(reference.name, exact);
  // Whoever exchanged no message with the reference is compared by way of somebody who did.
  const known = [reference];
  for (const via of known) {
    for (const member of members) {
      if (clocks.has(member.name)) continue;
      const there = delays.get(`${via.name}\n${member.name}`);
      const back = delays.get(`${member.name}\n${via.name}`);
      if (there === undefined && back === undefined) continue;
      const hasZones = via.hasZone && member.hasZone;
      clocks.set(member.name, chain(clocks.get(via.name) ?? exact, estimate(there, back, hasZones)));
      known.push(member);
    }
  }
  for (const { name } of members) if (!clocks.has(name)) clocks.set(name, exact);
  // Right is what most clocks show.
  const middleMs = median(Array.from(clocks.values(), ({ offsetMs, zoneMs }) => offsetMs - zoneMs));
  return new Map(
    Array.from(clocks, ([name, clock]) => [name, { ...clock, offsetMs: clock.offsetMs - middleMs }]),
  );
}

/** `there` and `back`: the shortest times of messages to the member and from it, with the offset in them. */
function estimate(there: number | undefined, back: number | undefined, hasZones: boolean): ClockEstimate {
  const coarse = hasZones ? 0 : coarseMs;
  const make = (offsetMs: number, uncertaintyMs: number): ClockEstimate => {
    const zoneMs = hasZones ? 0 : Math.round(offsetMs / quarterHourMs) * quarterHourMs;
    return { offsetMs, uncertaintyMs: uncertaintyMs + coarse, zoneMs };
  };
  if (there !== undefined && back !== undefined) {
    const middle = make((there - back) / 2, Math.abs(there + back) / 2);
    // A message may have waited for a member that stood still: clocks that can be right are taken to be.
    const offMs = Math.abs(middle.offsetMs - middle.zoneMs);
    if (offMs > middle.uncertaintyMs) return middle;
    return { ...middle, offsetMs: middle.zoneMs, uncertaintyMs: middle.uncertaintyMs + offMs };
  }
  // A message may take any time, but none that is below zero: only that says something, and what must be a zone.
  const oneWayMs = there ?? -(back ?? 0);
  const isImpossible = there === undefined ? oneWayMs > 0 : oneWayMs < 0;
  const isZone = !hasZones && Math.abs(oneWayMs) > quarterHourMs / 2;
  return make(isImpossible || isZone ? oneWayMs : 0, 0);
}

function chain(via: ClockEstimate, next: ClockEstimate): ClockEstimate {
  return {
    offsetMs: via.offsetMs + next.offsetMs,
    uncertaintyMs: via.uncertaintyMs + next.uncertaintyMs,
    zoneMs: via.zoneMs + next.zoneMs,
  };
}

/** A vote may be given when the candidate has won without it: a member that just started is late by less than this. */
const lateVoteMs = 1000;

/** The shortest time of a message from one member to another, by their own clocks: the offset is in it. */
function delaysOf(pairs: readonly Pair[]): ReadonlyMap<string, number> {
  const samples = new Map<string, number[]>();
  for (const { from, to } of pairs) {
    const isLateVote = from.kind === "votes" && to.atMs < from.atMs && from.atMs - to.atMs < lateVoteMs;
    if (isLateVote) continue;
    const way = `${from.member}\n${to.member}`;
    const known = samples.get(way);
    if (known === undefined) samples.set(way, [to.atMs - from.atMs]);
    else known.push(to.atMs - from.atMs);
  }
  return new Map(Array.from(samples, ([way, delays]) => [way, Math.min(...delays)]));
}

function median(values: readonly number[]): number {
  const sorted = [...values].sort((one, other) => one - other);
  return sorted[Math.floor((sorted.length - 1) / 2)] ?? 0;
}

/**
 * Events that a message connects, each once: the first of a kind in its term. They hold for votes that counted, and not for one
 * that came too late to count.
 */
export function pairsOf(events: readonly LogEvent[]): readonly Pair[] {
  const first = new Map<string, LogEvent>();
  for (const event of events) {
    const key = `${event.kind} ${event.term} ${event.member}`;
    if (event.term > 0 && !first.has(key)) first.set(key, event);
  }
  const pairs: Pair[] = [];
  for (const event of first.values()) {
    const { kind, term, peer } = event;
    if (peer === event.member) continue;
    const leads = first.get(`leader ${term} ${peer}`);
    if (kind === "votes") {
      const asks = first.get(`candidate ${term} ${peer}`);
      if (asks !== undefined) pairs.push({ from: asks, to: event });
      if (leads !== undefined) pairs.push({ from: event, to: leads });
    }
    if (kind === "follows" && leads !== undefined) pairs.push({ from: leads, to: event });
  }
  return pairs;
}
