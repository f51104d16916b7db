/**
 * An observer that collects the statistics for a run's report. It is attached only on request, so it costs
 * nothing otherwise, and it does not change the run.
 */

import { type MessageType, messageName, type NodeId, Role } from "@quorate/raft";
import { messageBytes } from "@quorate/transport";
import type { Observation } from "../observe/observation.ts";
import type { Plan } from "../plan/plan.ts";
import { LagMeter } from "./lag-meter.ts";
import { LaneMeter } from "./lane-meter.ts";
import {
  type ElectionsMeasured,
  type MessagesMeasured,
  type RequestsMeasured,
  type RunMeasurement,
  spreadOf,
} from "./measurement.ts";
import { OutageMeter } from "./outage-meter.ts";

/** Steps that the lag of the safety phase is drawn in, at most. */
const lagStepsMax = 300;
const lagStepMinMs = 20;

export class RunMeter {
  private readonly plan: Plan;
  private readonly nameOf: (node: NodeId) => string;
  private readonly untilUs: number;
  private readonly outages: OutageMeter;
  private readonly requests = new RequestMeter();
  private readonly elections = new ElectionMeter();
  private readonly traffic = new TrafficMeter();
  private readonly lag: LagMeter;
  private readonly lanes = new LaneMeter();
  private livenessMs: number | null = null;

  /** `nameOf`: returns a member's name; also called at the end of the run. */
  constructor(plan: Plan, nameOf: (node: NodeId) => string) {
    this.plan = plan;
    this.nameOf = nameOf;
    this.untilUs = plan.safetyMs * 1000;
    this.outages = new OutageMeter(nameOf);
    this.lag = new LagMeter(nameOf, Math.max(lagStepMinMs, Math.ceil(plan.safetyMs / lagStepsMax)));
  }

  /** Takes an observation; changes nothing but itself. */
  readonly take = (observation: Observation): void => {
    const isMeasured = observation.atUs < this.untilUs;
    this.lag.take(observation, isMeasured);
    this.lanes.take(observation);
    this.requests.takeAnswer(observation);
    if (observation.kind === "liveness-begun") this.livenessMs = observation.atUs / 1000;
    if (!isMeasured) return;
    this.requests.takeCall(observation);
    this.outages.take(observation);
    this.elections.take(observation);
    this.traffic.take(observation);
  };

  /** What was measured until then. */
  finish(endUs: number): RunMeasurement {
    const { lag, plan, nameOf } = this;
    const endMs = endUs / 1000;
    return {
      safetyMs: Math.min(plan.safetyMs, endMs),
      outages: this.outages.finish(),
      requests: this.requests.finish(),
      lag: lag.finish(),
      elections: this.elections.finish(),
      messages: this.traffic.finish(),
      timeline: {
        endMs,
        livenessMs: this.livenessMs,
        lagStepMs: lag.stepMs,
        committed: lag.committed,
        ...this.lanes.finish(endMs, nameOf, (node) => lag.stepsOf(node)),
      },
    };
  }
}

/**
 * Counts client requests, their outcomes and latencies. Receives the calls of the measured phase, and all responses.
 */
class RequestMeter {
  private readonly openWrites = new Map<number, number>();
  private readonly openReads = new Map<number, number>();
  private readonly writesMs: number[] = [];
  private readonly readsMs: number[] = [];
  private writes = 0;
  private reads = 0;
  private refused = 0;
  private unknown = 0;
  private readsFailed = 0;

  /** A call; shown only while the phase lasts. */
  takeCall(observation: Observation): void {
    if (observation.kind === "command-called") {
      this.writes++;
      this.openWrites.set(observation.call, observation.atUs);
    } else if (observation.kind === "read-called") {
      this.reads++;
      this.openReads.set(observation.call, observation.atUs);
    }
  }

  /** An answer. */
  takeAnswer(observation: Observation): void {
    if (observation.kind === "command-answered") {
      const { call, fate, atUs } = observation;
      const calledUs = this.openWrites.get(call);
      if (calledUs === undefined) return;
      this.openWrites.delete(call);
      if (fate === "answered") this.writesMs.push((atUs - calledUs) / 1000);
      else if (fate === "refused") this.refused++;
      else this.unknown++;
    } else if (observation.kind === "read-answered" || observation.kind === "read-failed") {
      const calledUs = this.openReads.get(observation.call);
      if (calledUs === undefined) return;
      this.openReads.delete(observation.call);
      if (observation.kind === "read-failed") this.readsFailed++;
      else this.readsMs.push((observation.atUs - calledUs) / 1000);
    }
  }

  /** Calls that are open by now never end. */
  finish(): RequestsMeasured {
    return {
      writes: this.writes,
      reads: this.reads,
      answered: this.writesMs.length + this.readsMs.length,
      refused: this.refused,
      unknown: this.unknown + this.openWrites.size,
      readsFailed: this.readsFailed + this.openReads.size,
      writeMs: spreadOf(this.writesMs),
      readMs: spreadOf(this.readsMs),
    };
  }
}

/** Elections: the candidates and the leader of each term. */
class ElectionMeter {
  private readonly candidacies = new Map<number, number>();
  private readonly leaders = new Set<number>();
  private preVotes = 0;

  take(observation: Observation): void {
    if (observation.kind !== "raft" || observation.event.kind !== "role-changed") return;
    const { role, term } = observation.event;
    if (role === Role.candidate) this.candidacies.set(term, (this.candidacies.get(term) ?? 0) + 1);
    else if (role === Role.preCandidate) this.preVotes++;
    else if (role === Role.leader) this.leaders.add(term);
  }

  finish(): ElectionsMeasured {
    const counts = [...this.candidacies.values()];
    const leaders = this.leaders.size;
    return {
      terms: this.candidacies.size,
      candidacies: counts.reduce((sum, count) => sum + count, 0),
      mostInTerm: Math.max(0, ...counts),
      preVotes: this.preVotes,
      leaders,
      leaderChanges: Math.max(0, leaders - 1),
    };
  }
}

type Count = { sent: number; received: number; sentBytes: number };

/** Messages by type: how many, and how large. */
class TrafficMeter {
  private readonly counts = new Map<MessageType, Count>();

  take(observation: Observation): void {
    if (observation.kind === "sent") {
      const count = this.count(observation.message.type);
      count.sent++;
      count.sentBytes += messageBytes(observation.message);
    } else if (observation.kind === "received") this.count(observation.message.type).received++;
  }

  /** Those that there were, most bytes first. */
  finish(): readonly MessagesMeasured[] {
    return [...this.counts]
      .map(([type, count]) => ({ type: messageName(type), ...count }))
      .sort((one, other) => other.sentBytes - one.sentBytes || other.received - one.received);
  }

  private count(type: MessageType): Count {
    let count = this.counts.get(type);
    if (count === undefined) {
      count = { sent: 0, received: 0, sentBytes: 0 };
      this.counts.set(type, count);
    }
    return count;
  }
}
