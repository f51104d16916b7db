/**
 * Injects a plan's faults into real members, selecting the targets by the simulator's rules.
 */

import { Role } from "@quorate/raft";
import {
  describeLinks,
  describeMembers,
  type Fault,
  faultyLinks,
  type RandomStream,
  select,
} from "@quorate/sim";
import type { Workload } from "../clients/workload.ts";
import { LabError } from "../lab-error.ts";
import type { LiveCluster } from "../members/live-cluster.ts";
import { type LiveMember, orNull } from "../members/live-member.ts";
import { beginDiskFault } from "./disk.ts";
import { beginStress } from "./stress.ts";

/** Ends a fault; may return a promise. */
export type End = () => unknown;

/** What faults act on. */
export type Stage = {
  readonly cluster: LiveCluster;
  readonly workload: Workload;
  readonly random: RandomStream;
};

/** A fault in progress: the members or links that it hit, and the functions that end it. */
type Injection = { readonly whom: string; readonly ends: readonly End[] };

const loadEveryMs = 10;

/** Begins a fault, or resolves with null if it finds no running target. @throws LabError */
export async function beginFault(fault: Fault, stage: Stage): Promise<Injection | null> {
  const { cluster, random } = stage;
  const ways = faultyLinks(fault, cluster, random);
  if (ways !== null) {
    const places = ways.pairs.map(([from, to]) => [from.id - 1, to.id - 1] as const);
    const whom = describeLinks(ways.pairs, cluster);
    return whom === null || cluster.network === null || !ways.pairs.some((pair) => pair.every(isRunning))
      ? null
      : { whom, ends: [cluster.network.afflict(places, ways.wayFault)] };
  }
  // All members share one machine, so the selection does not matter.
  if (fault.kind === "stress-cpu") return { whom: "all members", ends: [beginStress(fault.workers, 0)] };
  if (fault.kind === "stress-memory") return { whom: "all members", ends: [beginStress(1, fault.mebibytes)] };
  if (fault.kind === "x-transfer-leadership") return handOver(stage);
  const members = select(fault.selector, cluster, random).filter(
    (member) => fault.kind !== "x-event-loop-pause" || isRunning(member),
  );
  const whom = describeMembers(members);
  if (whom === null || !members.some(isRunning)) return null;
  const begun = await Promise.allSettled(members.map((member) => beginAt(member, fault, stage)));
  const ends = begun.flatMap((one) => (one.status === "fulfilled" ? [one.value] : []));
  const failed = begun.find((one) => one.status === "rejected");
  if (failed === undefined) return { whom, ends };
  for (const end of ends) await end();
  throw failed.reason;
}

/** A member that the lab did not start counts as running. */
function isRunning({ process }: LiveMember): boolean {
  return process?.pid !== null;
}

async function beginAt(member: LiveMember, fault: Fault, { cluster, workload }: Stage): Promise<End> {
  if (fault.kind === "x-client-cut" || fault.kind === "x-client-delay")
    return workload.afflict(member, fault);
  if (fault.kind === "x-write-load") {
    let due = 0;
    return repeat(loadEveryMs, () => {
      for (due += (fault.perSecond * loadEveryMs) / 1000; due >= 1; due--) workload.burden(member);
    });
  }
  const { process } = member;
  if (process === null) throw new LabError(`${fault.kind} needs a member that the lab started`);
  switch (fault.kind) {
    case "pod-kill":
    case "pod-failure":
      return process.holdDown();
    case "x-restart-storm":
      return repeat(fault.everyMs, () => process.kill());
    case "x-event-loop-pause":
      return process.pause();
    case "io-latency":
    case "io-fault":
    case "x-io-stall":
      return beginDiskFault(fault, process);
    case "time-offset":
      cluster.clocks.get(member)?.move(fault.offsetMs);
      return () => cluster.clocks.get(member)?.move(-fault.offsetMs);
    default:
      throw new LabError(`${fault.kind} can only be simulated`);
  }
}

async function handOver({ cluster, random }: Stage): Promise<Injection | null> {
  const leader = cluster.members.find(({ view }) => view?.role === Role.leader);
  const successor = select({ mode: "x-role", value: "follower" }, cluster, random)[0]?.memberId ?? null;
  if (leader === undefined || successor === null) return null;
  return (await orNull(leader.client.maintenance.moveLeader(successor))) === null
    ? null
    : { whom: leader.name, ends: [] };
}

function repeat(everyMs: number, act: () => void): End {
  act();
  const timer = setInterval(act, everyMs);
  return () => clearInterval(timer);
}
