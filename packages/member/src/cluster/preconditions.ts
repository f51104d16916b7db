/**
 * What must still hold when an operator's action starts: the cluster is as the operator saw it, and the request is recent.
 *
 * A request can wait for any time in the socket of a paused process. So it carries a deadline on the monotonic clock of its
 * receiver, which the sender has read before. Only durations pass from one clock to another, and each conversion errs towards
 * an earlier deadline.
 */

import { actionLifetimeMs } from "@quorate/foundation";
import { definiteError, type MemberError } from "@quorate/foundation/member-error";
import { type NodeId, none } from "@quorate/raft";
import type { Engine } from "../loop/engine.ts";

/** A time on the monotonic clock of one process. */
export type Instant = {
  readonly member: NodeId;
  /** Distinguishes the member's processes, each of which has a clock of its own. It is only tested for equality. */
  readonly process: number;
  readonly atMs: number;
};

/** The conditions of an action. One that is absent is not checked. */
export type Preconditions = {
  readonly deadline?: Instant | undefined;
  /** The leader that the operator saw; 0 if there was none. */
  readonly lead?: NodeId | undefined;
  /** The voters that the operator saw, outgoing ones included. */
  readonly voters?: readonly NodeId[] | undefined;
};

/** Issues, converts and checks the preconditions at one member. */
export class PreconditionChecker {
  private readonly engine: Engine;
  private readonly process: number;

  constructor(engine: Engine, process: number) {
    this.engine = engine;
    this.process = process;
  }

  now(): Instant {
    return { member: this.engine.id, process: this.process, atMs: this.engine.clock.now() };
  }

  /** The deadline of an action that is requested now. */
  newDeadline(): Instant {
    return later(this.now(), actionLifetimeMs);
  }

  /** The time until a deadline of this process. @throws MemberError `refused` if there is none left */
  remainingMs(deadline: Instant): number {
    const remainingMs = between(this.now(), deadline);
    if (remainingMs <= 0) throw expired();
    return remainingMs;
  }

  /** Converts a deadline of this process to a clock that has just been read. @throws MemberError `refused` */
  toClockOf(reading: Instant, deadline: Instant): Instant {
    return later(reading, this.remainingMs(deadline));
  }

  /** Converts another member's deadline to this process's clock. @throws MemberError */
  async toOwnClock(deadline: Instant, readClock: () => Promise<Instant>): Promise<Instant> {
    const before = this.now();
    const reading = await readClock();
    return later(before, between(reading, deadline));
  }

  /** Call it with no wait between it and the action. @throws MemberError `refused` */
  check({ deadline, lead, voters }: Preconditions = {}): void {
    const { node } = this.engine;
    if (deadline !== undefined) this.remainingMs(deadline);
    if (lead !== undefined && node.lead !== none && node.lead !== lead)
      throw outdated(`member ${node.lead} has become the leader`);
    if (voters === undefined) return;
    const present = [...node.config.voters, ...node.config.votersOutgoing];
    const added = present.find((id) => !voters.includes(id));
    if (added !== undefined) throw outdated(`member ${added} has become a voter`);
    if (voters.some((id) => !present.includes(id))) throw outdated("a voter has left");
  }
}

function later(instant: Instant, byMs: number): Instant {
  return { ...instant, atMs: instant.atMs + byMs };
}

/** 0 for instants of different clocks. */
function between(from: Instant, to: Instant): number {
  return from.member === to.member && from.process === to.process ? to.atMs - from.atMs : 0;
}

function expired(): MemberError {
  return definiteError("refused", "the request expired before it could be carried out; send it again");
}

function outdated(change: string): MemberError {
  return definiteError("refused", `the request is out of date: ${change}; check the cluster and try again`);
}
