/**
 * Estimates the offsets between members' clocks from the messages of elections. With messages in both directions their
 * travel time cancels out, as in NTP.
 */

import { median } from "@quorate/foundation";
import type { LogEvent } from "../event.ts";
import type { ReadMember } from "../log-reader.ts";
import { type Pair, pairsOf } from "./causal-order.ts";

/** A member's clock. */
export type ClockEstimate = {
  /** How far it is ahead of the clock that all are compared with. */
  readonly offsetMs: number;
  /** By how much that may be wrong. */
  readonly uncertaintyMs: number;
  /** The part of the offset that is a time zone, or a missing date. */
  readonly zoneMs: number;
};

const exact: ClockEstimate = { offsetMs: 0, uncertaintyMs: 0, zoneMs: 0 };
const quarterHourMs = 15 * 60_000;
/** Where times have no zone, they may have no fractions of seconds either. */
const coarseMs = 1000;

/** A member that has just started may vote this long after the candidate has won. */
const lateVoteMs = 1000;

/** Compares all clocks with that of the member that is connected with most others. */
export function compareClocks(
  members: readonly ReadMember[],
  events: readonly LogEvent[],
): ReadonlyMap<string, ClockEstimate> {
  const reports = events.filter(({ kind }) => kind === "clock");
  const suspects = new Set(reports.flatMap(({ member, peer }) => [member, peer]));
  const delays = delaysOf(pairsOf(events), suspects);
  const reach = (name: string): number =>
    members.filter((other) => delays.has(`${name}\n${other.name}`)).length;
  const [reference] = [...members].sort((one, other) => reach(other.name) - reach(one.name));
  const clocks = new Map<string, ClockEstimate>();
  if (reference === undefined) return clocks;
  clocks.set(reference.name, exact);
  // A member that exchanged no message with the reference is compared through one that did.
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
  // The median clock is taken to be right.
  // Negated twice, which takes the lower of two middle offsets.
  const middleMs = 0 - median(Array.from(clocks.values(), ({ offsetMs, zoneMs }) => zoneMs - offsetMs));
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
    // A message may have waited for a stalled member, so clocks that could agree are taken to agree.
    const offMs = Math.abs(middle.offsetMs - middle.zoneMs);
    if (offMs > middle.uncertaintyMs) return middle;
    return { ...middle, offsetMs: middle.zoneMs, uncertaintyMs: middle.uncertaintyMs + offMs };
  }
  // A message may take any time, so only a negative one shows an offset. Whole quarters of an hour are a time zone.
  const oneWayMs = there ?? -(back ?? 0);
  const isImpossible = there === undefined ? oneWayMs > coarse : oneWayMs < -coarse;
  const { zoneMs } = make(oneWayMs, 0);
  if (zoneMs !== 0 && Math.abs(oneWayMs - zoneMs) <= 2 * coarseMs) return make(zoneMs, 0);
  return make(isImpossible ? oneWayMs : 0, 0);
}

function chain(via: ClockEstimate, next: ClockEstimate): ClockEstimate {
  return {
    offsetMs: via.offsetMs + next.offsetMs,
    uncertaintyMs: via.uncertaintyMs + next.uncertaintyMs,
    zoneMs: via.zoneMs + next.zoneMs,
  };
}

/** The shortest travel time in each direction between two members, by their own clocks, so it includes their offset. */
function delaysOf(pairs: readonly Pair[], suspects: ReadonlySet<string>): ReadonlyMap<string, number> {
  const delays = new Map<string, number>();
  for (const { from, to } of pairs) {
    const delayMs = to.atMs - from.atMs;
    // A vote after the election is over is late, unless a member also reports that the voter's clock is off.
    if (from.kind === "votes" && delayMs < 0 && (delayMs > -lateVoteMs || !suspects.has(from.member)))
      continue;
    const direction = `${from.member}\n${to.member}`;
    delays.set(direction, Math.min(delayMs, delays.get(direction) ?? delayMs));
  }
  return delays;
}
