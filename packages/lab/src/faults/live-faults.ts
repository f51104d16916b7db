/**
 * Injects a plan's faults into real members, selecting the targets by the simulator's rules.
 */

import { Role } from "@quorate/raft";
import { type Fault, faultyLinks, type RandomStream, select } from "@quorate/sim";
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

const loadEveryMs = 10;

/** Begins a fault, and resolves with the functions that end it; none if it selected no member. @throws LabError */
export async function beginFault(fault: Fault, stage: Stage): Promise<readonly End[]> {
  const { cluster, random } = stage;
  const ways = faultyLinks(fault, cluster, random);
  if (ways !== null) {
    const places = ways.pairs.map(([from, to]) => [from.id - 1, to.id - 1] as const);
    return places.length === 0 || cluster.network === null
      ? []
      : [cluster.network.afflict(places, ways.wayFault)];
  }
  // All members share one machine, so the selection does not matter.
  if (fault.kind === "stress-cpu") return [beginStress(fault.workers, 0)];
  if (fault.kind === "stress-memory") return [beginStress(1, fault.mebibytes)];
  if (fault.kind === "x-transfer-leadership") return handOver(stage);
  const begun = await Promise.allSettled(
    select(fault.selector, cluster, random).map((member) => beginAt(member, fault, stage)),
  );
  const ends = begun.flatMap((one) => (one.status === "fulfilled" ? [one.value] : []));
  const failed = begun.find((one) => one.status === "rejected");
  if (failed === undefined) return ends;
  for (const end of ends) await end();
  throw failed.reason;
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

async function handOver({ cluster, random }: Stage): Promise<readonly End[]> {
  const leader = cluster.members.find(({ view }) => view?.role === Role.leader);
  const successor = select({ mode: "x-role", value: "follower" }, cluster, random)[0]?.memberId ?? null;
  if (leader === undefined || successor === null) return [];
  return (await orNull(leader.client.maintenance.moveLeader(successor))) === null ? [] : [() => undefined];
}

function repeat(everyMs: number, act: () => void): End {
  act();
  const timer = setInterval(act, everyMs);
  return () => clearInterval(timer);
}
