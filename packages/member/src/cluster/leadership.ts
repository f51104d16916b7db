/**
 * Leader-only work: started when leadership is confirmed, and aborted when it ends or can no longer be confirmed.
 *
 * A read round that a quorum acknowledges proves that there was no other leader when it *started*, and that none of
 * those voters elects another for an election timeout from then, because they have heard this leader. Work may continue
 * until that time, less a margin for ticks and clock drift, and is aborted unless a newer round succeeds first: a
 * partitioned leader must stop before its successor starts the same work. If rounds take longer than that, the limit
 * grows with them, because work that is always aborted is useless; the fencing token still protects.
 */

import { aborted, pause } from "@quorate/foundation";
import { definiteError, MemberError } from "@quorate/foundation/member-error";
import { Role } from "@quorate/raft";
import type { Engine } from "../loop/engine.ts";
import { tickMs } from "../timing.ts";

/** The abort signal and fencing token passed to work that runs only on the leader. */
export type Leadership = {
  /** Aborted when leadership is lost or the member stops. */
  readonly signal: AbortSignal;
  /**
   * A number that increases with every leader. Pass it to each resource that the work changes, and have the resource
   * reject lower numbers: a paused process cannot see its signal, so it does not know that it has lost leadership.
   */
  readonly fencingToken: number;
};

/** Leadership in a term, with the start time and duration of the read round that confirmed it. */
type Proven = { readonly term: number; readonly atMs: number; readonly roundMs: number };

/**
 * Runs `work` whenever this member is the leader, until `stop` is aborted or the member stops. The work starts only
 * after a quorum has confirmed leadership, and is awaited before it starts again: with a higher token in a later term,
 * or with the same token if confirmation was only interrupted. If the work throws, this function rejects with its
 * error.
 */
export async function runWhileLeader(
  engine: Engine,
  work: (leadership: Leadership) => Promise<void>,
  stop: AbortSignal,
): Promise<void> {
  const isOver = (): boolean => stop.aborted || !engine.isRunning;
  while (!isOver()) {
    let proven: Proven;
    try {
      proven = await becomesLeader(engine, stop);
    } catch (error) {
      if (isOver()) return;
      throw error;
    }
    const controller = new AbortController();
    const abort = (): void => controller.abort();
    const withdraw = onLeadershipEnd(engine, proven, abort);
    stop.addEventListener("abort", abort, { once: true });
    if (stop.aborted) abort();
    try {
      await work({ signal: controller.signal, fencingToken: proven.term });
      // Work that returns without being aborted is finished for this term.
      if (!controller.signal.aborted) await aborted(controller.signal);
    } catch (error) {
      if (!controller.signal.aborted) throw error;
    } finally {
      withdraw();
      stop.removeEventListener("abort", abort);
    }
  }
}

/**
 * Resolves when this member is the leader and a quorum has acknowledged a read round.
 * @throws MemberError if the member stops
 */
async function becomesLeader(engine: Engine, stop: AbortSignal): Promise<Proven> {
  for (;;) {
    await waitForRole(engine, stop);
    const { term } = engine.node;
    let atMs: number;
    try {
      // The first round of a term waits for a commit as well; the second shows how long a round takes.
      await confirmRound(engine);
      atMs = engine.clock.now();
      await confirmRound(engine);
    } catch (error) {
      if (!(error instanceof MemberError) || !engine.isRunning) throw error;
      // Rejections can be immediate, so retrying without a pause would starve the event loop.
      await pause(engine.clock, tickMs);
      continue;
    }
    if (engine.node.role === Role.leader && engine.node.term === term)
      return { term, atMs, roundMs: engine.clock.now() - atMs };
  }
}

/** Runs a read round. Success means that this member is the leader in its term and has applied all earlier entries. */
function confirmRound(engine: Engine): Promise<unknown> {
  return engine.read(() => engine.checkFence(), "linearizable", engine.limits.requestTimeoutMs);
}

/** Resolves when this member is the leader; rejects when it stops or `stop` is aborted. */
function waitForRole(engine: Engine, stop: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const settle = (): void => {
      if (stop.aborted || !engine.isRunning) {
        finish();
        reject(definiteError("stopped", "this member is stopping"));
      } else if (engine.node.role === Role.leader) {
        finish();
        resolve();
      }
    };
    const withdraw = engine.watchLeadership(settle);
    const finish = (): void => {
      withdraw();
      stop.removeEventListener("abort", settle);
    };
    stop.addEventListener("abort", settle, { once: true });
    settle();
  });
}

/**
 * Calls back once when leadership in a term ends or its confirmation expires. Returns a function that cancels the
 * callback.
 */
function onLeadershipEnd(engine: Engine, proven: Proven, callback: () => void): () => void {
  let isOver = false;
  const end = (): void => {
    if (isOver) return;
    isOver = true;
    callback();
  };
  const check = (): void => {
    if (!engine.isRunning || engine.node.role !== Role.leader || engine.node.term !== proven.term) end();
  };
  const proof = new LeadershipProof(engine, proven, end);
  const withdraw = engine.watchLeadership(check);
  check();
  return () => {
    proof.stop();
    withdraw();
  };
}

/** Confirms leadership repeatedly, and reports when confirmation fails. */
class LeadershipProof {
  private readonly engine: Engine;
  private readonly onLost: () => void;
  private readonly limitMs: number;
  private provenAtMs: number;
  private roundMs: number;
  private nextAskAtMs: number;
  private isOver = false;

  constructor(engine: Engine, { atMs, roundMs }: Proven, onLost: () => void) {
    const { electionTicks } = engine.timing;
    this.engine = engine;
    this.onLost = onLost;
    this.limitMs = (electionTicks - 2 - Math.ceil(electionTicks / 10)) * tickMs;
    this.provenAtMs = atMs;
    this.nextAskAtMs = atMs;
    this.roundMs = roundMs;
    this.poll();
  }

  /** No more proof is needed. */
  stop(): void {
    this.isOver = true;
  }

  private poll(): void {
    if (this.isOver) return;
    const nowMs = this.engine.clock.now();
    if (nowMs - this.provenAtMs > Math.max(this.limitMs, 3 * this.roundMs)) {
      this.stop();
      this.onLost();
      return;
    }
    if (nowMs >= this.nextAskAtMs) {
      this.nextAskAtMs = nowMs + this.limitMs / 4;
      void this.ask(nowMs);
    }
    this.engine.clock.setTimer(() => this.poll(), tickMs);
  }

  private async ask(askedAtMs: number): Promise<void> {
    try {
      await confirmRound(this.engine);
    } catch (error) {
      // No proof; whether it matters is a question of time.
      if (error instanceof MemberError) return;
      throw error;
    }
    const tookMs = this.engine.clock.now() - askedAtMs;
    this.roundMs += (tookMs - this.roundMs) / 8;
    this.provenAtMs = Math.max(this.provenAtMs, askedAtMs);
  }
}
