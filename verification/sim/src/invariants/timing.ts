/**
 * Timing (T1, T2): a follower's promise to its leader, and how far election timeouts adapt to slow disks and links.
 */

import { type TickTiming, tickMs } from "@quorate/member";
import { MessageType, type RaftEvent } from "@quorate/raft";
import { MemberMap } from "../observe/member-map.ts";
import type { Checker } from "./checker.ts";

/** A heartbeat as it arrived at a follower. */
type Heard = { readonly term: number; readonly round: number; readonly atUs: number };

/**
 * T1: with lease reads, a member that acknowledges a heartbeat neither campaigns nor votes for an election timeout after
 * its arrival, even across restarts, except in a leadership transfer (thesis §6.4.1). A read is stale only if a majority
 * violates this at the worst moment; this check detects the first member that does.
 */
export function readLeasePromiseChecker(): Checker {
  const heard = new MemberMap<Heard>();
  const answered = new MemberMap<Heard>();
  let promisedUs = 0;
  let handedOverIn = 0;
  return {
    id: "T1",
    title: "followers honour the leader's lease",
    kinds: ["setup", "sent", "received", "raft"],
    events: ["campaign-started", "vote-granted", "timeout-now-sent"],
    sent: [MessageType.MsgHeartbeatResp],
    received: [MessageType.MsgHeartbeat],
    see(observation) {
      if (observation.kind === "setup" && observation.leaseReads && observation.timing !== undefined) {
        // The tick in which it came may have been nearly over, and one behind a late turn is shorter.
        const leastMs = (observation.timing.electionTicks - 2) * tickMs;
        promisedUs = leastMs * 1000 * (1 - observation.driftPpm / 1_000_000);
      }
      if (promisedUs <= 0) return null;
      const { node, atUs } = observation;
      if (observation.kind === "received") {
        heard.set(node, { term: observation.message.term, round: observation.message.context, atUs });
      } else if (observation.kind === "sent") {
        const last = heard.get(node);
        const { term, context } = observation.message;
        if (last?.term === term && last.round === context) answered.set(node, last);
      } else if (observation.kind === "raft") {
        const { event } = observation;
        if (event.kind === "timeout-now-sent") handedOverIn = Math.max(handedOverIn, event.term);
        const promise = answered.get(node);
        if (promise === undefined || promise.term <= handedOverIn) return null;
        const action = actionAgainst(promise.term, event);
        if (action !== null && atUs - promise.atUs < promisedUs)
          return `${node} ${action} ${Math.floor((atUs - promise.atUs) / 1000)} ms after a heartbeat of term ${promise.term}, whose leader relies on ${Math.floor(promisedUs / 1000)} ms`;
      }
      return null;
    },
  };
}

function actionAgainst(term: number, event: RaftEvent): string | null {
  if (event.kind === "campaign-started") return "campaigns";
  return event.kind === "vote-granted" && event.candidateTerm > term ? `votes for ${event.candidate}` : null;
}

/** The state of one incarnation of a member. */
type Adaption = {
  lowMs: number;
  /** The slowest write since the last report of link latencies. */
  slowestWriteMs: number;
  /** Since when nothing explains the window; null: something does. */
  unexplainedSinceUs: number | null;
};

/** A member checks ten times a second, unless it is paused. */
const unexplainedUsMax = 2_000_000;

/**
 * T2: election timeouts stay within the configured range, and are no longer than link latencies and recent writes justify,
 * because they determine how long a lost leader goes undetected (Raft §5.6).
 */
export function electionTimeoutRangeChecker(): Checker {
  const lives = new MemberMap<Adaption>();
  let timing: TickTiming | null = null;
  return {
    id: "T2",
    title: "timeouts adapt within bounds",
    kinds: ["setup", "life", "member", "links-measured"],
    see(observation) {
      if (observation.kind === "setup") timing = observation.timing ?? null;
      if (timing === null) return null;
      const { node, atUs } = observation;
      const leastMs = timing.electionTicks * tickMs;
      if (observation.kind === "life" && observation.what === "started")
        lives.set(node, { lowMs: leastMs, slowestWriteMs: 0, unexplainedSinceUs: null });
      const life = lives.get(node);
      if (life === undefined) return null;
      if (observation.kind === "member") {
        const { event } = observation;
        if (event.kind === "disk-write")
          life.slowestWriteMs = Math.max(life.slowestWriteMs, event.durationMs);
        if (event.kind !== "election-window") return null;
        life.lowMs = event.lowMs;
        life.unexplainedSinceUs = null;
        const mostMs = leastMs * timing.adaptionMax;
        return event.lowMs >= leastMs && event.lowMs <= mostMs
          ? null
          : `${node} waits ${event.lowMs} ms before it campaigns; the configured range is ${leastMs} to ${mostMs} ms`;
      }
      if (observation.kind !== "links-measured") return null;
      const { slowestWriteMs } = life;
      life.slowestWriteMs = 0;
      // A mean and four deviations are five times the slowest at most.
      const explainedMs = leastMs + 2 * (observation.slowestMs + 5 * slowestWriteMs + tickMs);
      life.unexplainedSinceUs = life.lowMs <= explainedMs ? null : (life.unexplainedSinceUs ?? atUs);
      return atUs - (life.unexplainedSinceUs ?? atUs) <= unexplainedUsMax
        ? null
        : `${node} still waits ${life.lowMs} ms before it campaigns, though its writes take ${Math.ceil(slowestWriteMs)} ms and its links ${Math.ceil(observation.slowestMs)} ms`;
    },
  };
}
