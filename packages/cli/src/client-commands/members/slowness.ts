/**
 * Where the time of a write and of an election goes, by what the members measured: who is waited for, for what, and what to do.
 */

import { shellWord } from "@quorate/doctor";
import type { MemberFigures, Spread } from "./member-figures.ts";

/** A part of a write's or an election's time. */
export type Share = {
  readonly what: string;
  readonly ms: number;
  /** What would make it shorter. */
  readonly remedy: string;
};

/** An account of one kind of work: its parts, the longest first. */
export type Account = {
  readonly title: string;
  readonly shares: readonly Share[];
  readonly notes: readonly string[];
};

/** When a member has a new entry on its disk, from the leader's point of view. */
type Arrival = { readonly member: MemberFigures; readonly wayMs: number; readonly diskMs: number };

/** The account of a write; null without a leader among the members, or before anything was written. */
export function accountWrite(members: readonly MemberFigures[]): Account | null {
  const leader = members.find(({ isLeader }) => isLeader);
  if (leader === undefined || leader.disk === null) return null;
  const voters = members.filter(({ isVoter }) => isVoter);
  const arrivals = voters
    .map((member): Arrival => {
      const wayMs = member === leader ? 0 : (leader.roundTripsMs.get(member.id) ?? 0);
      return { member, wayMs, diskMs: member.disk?.medianMs ?? 0 };
    })
    .toSorted((one, other) => one.wayMs + one.diskMs - other.wayMs - other.diskMs);
  // The entry is committed when this one has it: a majority with those that were quicker.
  const last = arrivals[voters.length >> 1];
  if (last === undefined) return null;
  const { member, wayMs, diskMs } = last;
  const { writes } = leader;
  const queueMs = writes?.queue.medianMs ?? 0;
  const shares: Share[] = [
    { what: `the disk of ${member.name}`, ms: diskMs, remedy: quickerDisk(voters, member, leader) },
    {
      what: `the way from ${leader.name} to ${member.name} and back`,
      ms: wayMs,
      remedy: `have the leader near to a majority: ${moveLeader(voters, leader)}`,
    },
    { what: `until it is in the log of ${leader.name}`, ms: queueMs, remedy: profile(leader) },
    {
      what: "behind other writes, and for processors",
      ms: (writes?.commit.medianMs ?? 0) - wayMs - diskMs,
      remedy: profile(leader),
    },
  ];
  const whole =
    writes === null
      ? ""
      : `: ${ms(queueMs + writes.commit.medianMs)}, at worst ${ms(writes.queue.worstMs + writes.commit.worstMs)}`;
  return {
    title: `A write at ${leader.name}${whole}`,
    shares: sorted(shares),
    notes: [
      ...holdUps("one write in a hundred waits longer for the disk", members, ({ disk }) => disk, 100),
      ...holdUps("event loops are held up", members, ({ loop }) => loop, 50),
    ],
  };
}

/** The account of an election, as the next one would go; null if no member tells. */
export function accountElection(members: readonly MemberFigures[]): Account | null {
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
  const campaigns = voters.reduce((sum, each) => sum + each.campaigns, 0);
  const shares: Share[] = [
    {
      what: "noticing that the leader is gone",
      ms: (lowMs + highMs) / 2,
      remedy: "shorter timeouts (--timing-profile lan), if they stay above ten round trips",
    },
    // One for the question whether there would be votes, one for the votes.
    { what: "two rounds of votes", ms: 2 * slowestTrip, remedy: "members that are nearer to each other" },
    {
      what: `making votes durable (${slowestDisk.name} is the slowest)`,
      ms: 2 * (slowestDisk.disk?.medianMs ?? 0),
      remedy: `a faster disk for the log of ${slowestDisk.name} (--wal-dir)`,
    },
  ];
  const notes =
    seen.elections.count > 0 && campaigns > 2 * seen.elections.count
      ? [
          `${campaigns} campaigns for ${seen.elections.count} leaders: votes were split, or a member is cut off; quorate doctor --endpoints … tells which`,
        ]
      : [];
  const whole =
    seen.elections.count === 0
      ? ""
      : `: ${ms(seen.elections.meanMs)} on average of ${seen.elections.count}, once the loss was noticed`;
  return { title: `An election${whole}`, shares: sorted(shares), notes };
}

/** What is held up now and then does not show in the middle of what is measured. */
function holdUps(
  what: string,
  members: readonly MemberFigures[],
  of: (member: MemberFigures) => Spread | null,
  limitMs: number,
): readonly string[] {
  const held = members.filter((member) => (of(member)?.worstMs ?? 0) > limitMs);
  if (held.length === 0) return [];
  return [`${what}: ${held.map((member) => `${member.name} ${ms(of(member)?.worstMs ?? 0)}`).join(", ")}`];
}

function worstDisk({ disk }: MemberFigures): number {
  return disk?.worstMs ?? 0;
}

/** Disks that are alike are all to be changed, or none. */
function quickerDisk(voters: readonly MemberFigures[], slow: MemberFigures, leader: MemberFigures): string {
  const times = voters.map(({ disk }) => disk?.medianMs ?? 0);
  if (Math.max(...times) < 2 * Math.min(...times))
    return "faster disks for the logs of all members (--wal-dir)";
  return slow === leader
    ? moveLeader(voters, leader)
    : `a faster disk for the log of ${slow.name} (--wal-dir)`;
}

/** To the member with the quickest disk. */
function moveLeader(members: readonly MemberFigures[], leader: MemberFigures): string {
  const quickest = members
    .filter((member) => member.isVoter && member !== leader)
    .toSorted((one, other) => (one.disk?.medianMs ?? 0) - (other.disk?.medianMs ?? 0))[0];
  if (quickest === undefined) return `a faster disk for the log of ${leader.name} (--wal-dir)`;
  return `quorate move-leader ${quickest.id.toString(16)} --endpoints ${shellWord(leader.endpoint)}`;
}

function profile({ endpoint }: MemberFigures): string {
  return `quorate profile cpu --endpoints ${shellWord(endpoint)}`;
}

function sorted(shares: readonly Share[]): readonly Share[] {
  return shares.filter((share) => share.ms >= 0.05).toSorted((one, other) => other.ms - one.ms);
}

/** Milliseconds for people. */
export function ms(value: number): string {
  return `${value < 10 ? value.toFixed(1) : value.toFixed(0)} ms`;
}
