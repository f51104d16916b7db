/**
 * Breaks the time of a write and of an election down into its parts. The notes are findings of the doctor's rules.
 */

import { shellWord } from "@quorate/foundation";
import { blankReading } from "./reading.ts";
import { checkReadings } from "./rules.ts";
import type { MemberTimings } from "./timings.ts";

/** A part of a write's or an election's time. */
export type Share = {
  readonly what: string;
  readonly ms: number;
  /** What would make it shorter. */
  readonly remedy: string;
};

/** The breakdown of one operation, the longest part first. */
export type Account = {
  readonly title: string;
  readonly shares: readonly Share[];
  readonly notes: readonly string[];
};

/** When a member has a new entry on its disk, from the leader's point of view. */
type Arrival = { readonly member: MemberTimings; readonly linkMs: number; readonly diskMs: number };

/** The account of a write; null without a leader among the members, or before anything was written. */
export function accountWrite(members: readonly MemberTimings[]): Account | null {
  const leader = members.find(({ isLeader }) => isLeader);
  if (leader === undefined || leader.disk === null) return null;
  const voters = members.filter(({ isVoter }) => isVoter);
  const arrivals = voters
    .map((member): Arrival => {
      const linkMs = member === leader ? 0 : (leader.roundTripsMs.get(member.id) ?? 0);
      return { member, linkMs, diskMs: member.disk?.medianMs ?? 0 };
    })
    .toSorted((one, other) => one.linkMs + one.diskMs - other.linkMs - other.diskMs);
  // The entry is committed when this one has it: a majority with those that were quicker.
  const last = arrivals[voters.length >> 1];
  if (last === undefined) return null;
  const { member, linkMs, diskMs } = last;
  const { writes } = leader;
  const queueMs = writes?.queue.medianMs ?? 0;
  const shares: Share[] = [
    { what: `the disk of ${member.name}`, ms: diskMs, remedy: quickerDisk(voters, member, leader) },
    {
      what: `the round trip from ${leader.name} to ${member.name}`,
      ms: linkMs,
      remedy: `keep the leader close to a majority: ${moveLeader(voters, leader)}`,
    },
    { what: `waiting to enter the log of ${leader.name}`, ms: queueMs, remedy: profile(leader) },
    {
      what: "waiting for other writes and for CPU",
      ms: (writes?.commit.medianMs ?? 0) - linkMs - diskMs,
      remedy: profile(leader),
    },
  ];
  const whole =
    writes === null
      ? ""
      : `: ${msText(queueMs + writes.commit.medianMs)}, at worst ${msText(writes.queue.worstMs + writes.commit.worstMs)}`;
  return {
    title: `Write latency at ${leader.name}${whole}`,
    shares: sorted(shares),
    notes: notesOf(members, ["slow-disk", "held-up", "slow-event-loop"]),
  };
}

/** The account of an election, as the next one would go; null without members. */
export function accountElection(members: readonly MemberTimings[]): Account | null {
  const [first] = members;
  if (first === undefined) return null;
  const voters = members.filter(({ isVoter }) => isVoter);
  const lowMs = Math.min(...voters.map(({ electionMs }) => electionMs.low));
  const highMs = Math.max(...voters.map(({ electionMs }) => electionMs.high));
  const trips = voters.flatMap(({ roundTripsMs }) => [...roundTripsMs.values()]);
  const slowestTrip = Math.max(0, ...trips);
  const slowestDisk = voters.toSorted((one, other) => worstDisk(other) - worstDisk(one))[0] ?? first;
  const seen = voters.reduce(
    (most, each) => (each.elections.count > most.elections.count ? each : most),
    first,
  );
  const shares: Share[] = [
    {
      what: "detecting the leader's failure",
      ms: (lowMs + highMs) / 2,
      remedy: "shorter timeouts (--timing-profile lan), if they stay above ten round trips",
    },
    // The pre-vote and the vote.
    { what: "two rounds of votes", ms: 2 * slowestTrip, remedy: "place the members closer to each other" },
    {
      what: `making votes durable (${slowestDisk.name} is the slowest)`,
      ms: 2 * (slowestDisk.disk?.medianMs ?? 0),
      remedy: `a faster disk for the log of ${slowestDisk.name} (--wal-dir)`,
    },
  ];
  const whole =
    seen.elections.count === 0
      ? ""
      : `: ${msText(seen.elections.meanMs)} on average over ${seen.elections.count}, after the failure was detected`;
  return { title: `Election time${whole}`, shares: sorted(shares), notes: notesOf(voters, ["split-votes"]) };
}

/** Occasional delays do not show in a median. None of these rules depends on the time of day. */
function notesOf(members: readonly MemberTimings[], rules: readonly string[]): readonly string[] {
  const readings = members.map(({ name, endpoint, metrics }) => ({
    ...blankReading,
    name,
    endpoint,
    metrics,
  }));
  return checkReadings(readings, 0)
    .filter(({ rule }) => rules.includes(rule))
    .map(({ title, cause }) => `${title}: ${cause}`);
}

function worstDisk({ disk }: MemberTimings): number {
  return disk?.worstMs ?? 0;
}

/** If the disks are about equally fast, replacing one does not help. */
function quickerDisk(voters: readonly MemberTimings[], slow: MemberTimings, leader: MemberTimings): string {
  const times = voters.map(({ disk }) => disk?.medianMs ?? 0);
  if (Math.max(...times) < 2 * Math.min(...times))
    return "faster disks for the logs of all members (--wal-dir)";
  return slow === leader
    ? moveLeader(voters, leader)
    : `a faster disk for the log of ${slow.name} (--wal-dir)`;
}

/** To the member with the quickest disk. */
function moveLeader(members: readonly MemberTimings[], leader: MemberTimings): string {
  const quickest = members
    .filter((member) => member.isVoter && member !== leader)
    .toSorted((one, other) => (one.disk?.medianMs ?? 0) - (other.disk?.medianMs ?? 0))[0];
  if (quickest === undefined) return `a faster disk for the log of ${leader.name} (--wal-dir)`;
  return `quorate move-leader ${quickest.id.toString(16)} --endpoints ${shellWord(leader.endpoint)}`;
}

function profile({ endpoint }: MemberTimings): string {
  return `quorate profile cpu --endpoints ${shellWord(endpoint)}`;
}

function sorted(shares: readonly Share[]): readonly Share[] {
  return shares.filter((share) => share.ms >= 0.05).toSorted((one, other) => other.ms - one.ms);
}

/** Formats milliseconds. */
export function msText(value: number): string {
  return `${value < 10 ? value.toFixed(1) : value.toFixed(0)} ms`;
}
