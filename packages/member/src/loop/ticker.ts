/**
 * Delivers elapsed ticks to the core, and wakes the loop only for ticks that matter. An idle member sleeps in between.
 */

import { Role } from "@quorate/raft";
import { tickMs } from "../timing.ts";
import type { Conditions } from "./conditions.ts";
import type { LoopContext } from "./context.ts";

/**
 * The periodic work is due after `dutyTicks`. From `earlyDutyTicks` before that, any iteration does it, so that an idle member
 * wakes only for heartbeats.
 */
export const dutyTicks = 12;
const earlyDutyTicks = 3;
/** More than a rounding error. */
const earlyMs = 0.1;

/** Gives the core of one member its ticks. */
export class Ticker {
  private readonly loop: LoopContext;
  private readonly conditions: Pick<Conditions, "isHeldBack" | "isSoleVoter" | "mayCampaign">;
  private readonly pacer: Pacer;
  private ticksToDuty = dutyTicks;
  private cancel: (() => void) | null = null;
  private armedForMs = 0;
  /** Node's timers fire up to a millisecond early, which would cost a second wake-up. */
  private slackMs = 0;
  /** True until a member that started from stored state may first campaign. */
  private isRestarting: boolean;

  constructor(loop: LoopContext, conditions: Pick<Conditions, "isHeldBack" | "isSoleVoter" | "mayCampaign">) {
    this.loop = loop;
    this.conditions = conditions;
    this.pacer = new Pacer(loop.clock.now());
    this.isRestarting = loop.replica.applied > 0;
  }

  /** Starts an iteration. */
  begin(nowMs: number): Beat {
    return this.pacer.begin(nowMs);
  }

  /** Counts ticks; {@link act} does the work that becomes due. */
  count(ticks: number): void {
    if (ticks === 0) return;
    this.ticksToDuty -= ticks;
    if (!this.isHeld) this.loop.check(this.loop.node.elapse(ticks));
  }

  /** Lets the core send due heartbeats or campaign. Called after the input, which may make that unnecessary. */
  act(): void {
    if (this.isHeld) return;
    const { isRestarting } = this;
    this.isRestarting = false;
    // A sole voter has no leader to wait for. If the core rejects the campaign, the election timeout still applies.
    if (isRestarting && this.conditions.isSoleVoter) this.loop.check(this.loop.node.campaign());
    this.loop.check(this.loop.node.actOnTime());
  }

  /** Counts the quiet ticks that have passed since the last iteration. */
  catchUp(): void {
    this.count(this.pacer.countQuiet(this.loop.clock.now()));
  }

  /** Whether the periodic work is due. Returns true once per interval. */
  takesDuty(): boolean {
    if (this.ticksToDuty > earlyDutyTicks) return false;
    this.ticksToDuty = dutyTicks;
    this.stop();
    return true;
  }

  /**
   * Sets the timer for the next tick that has an effect. An earlier timer stays set, and its iteration finds nothing to
   * do. A resting member avoids that wake-up, and has no timer for the periodic work.
   */
  arm(nowMs: number): void {
    const quiet = this.isHeld ? dutyTicks : this.loop.node.ticksToEvent();
    const { isResting } = this.loop.node;
    const atMs = this.pacer.plan(isResting ? quiet : Math.min(this.ticksToDuty, quiet));
    if (this.cancel !== null) {
      if (this.armedForMs <= atMs && !isResting) return;
      this.cancel();
    }
    this.armedForMs = atMs;
    this.cancel = this.loop.clock.setTimer(this.ring, Math.max(0, atMs - nowMs + this.slackMs));
  }

  stop(): void {
    this.cancel?.();
    this.cancel = null;
  }

  private readonly ring = (): void => {
    this.cancel = null;
    if (this.loop.clock.now() < this.armedForMs - earlyMs) this.slackMs = 1;
    this.loop.wake();
  };

  /** A member whose disk stalls must not campaign: it could not even vote for itself. */
  get isHeld(): boolean {
    if (this.loop.node.role === Role.leader) return false;
    return this.conditions.isHeldBack || !this.conditions.mayCampaign(this.conditions.isSoleVoter);
  }
}

/** An iteration that is late by more than this many ticks indicates a process pause, not a late timer. */
const pauseTicks = 4;

/** The elapsed time at the start of an iteration. Its ticks precede the iteration's input and are counted first. */
export type Beat = {
  /** The ticks before the planned one, which have no effect. */
  readonly quietTicks: number;
  /** The planned tick, and the next if the iteration is that late: 0 to 2. */
  readonly ticks: number;
  /** A lower bound on how long the process was paused, in milliseconds; 0 if it was not. */
  readonly pausedMs: number;
  /** Whether less was counted than time has passed, so that a lease counted in ticks would last too long. */
  readonly isShort: boolean;
};

const nothing: Beat = { quietTicks: 0, ticks: 0, pausedMs: 0, isShort: false };

/**
 * Derives ticks from the monotonic clock. An iteration is planned for the next tick that has an effect; the ticks
 * before it are quiet, and whichever iteration comes next counts them. A late iteration counts at most one tick more
 * than planned. After a pause it counts none, because the peers' messages are still in the sockets and must be read
 * first.
 */
export class Pacer {
  private nextTickAtMs: number;
  /** The tick for which an iteration is planned; 1 is the next. */
  private plannedTicks = 1;

  constructor(nowMs: number) {
    this.nextTickAtMs = nowMs + tickMs;
  }

  /** Plans an iteration `ticks` ticks from now, and returns its time. */
  plan(ticks: number): number {
    this.plannedTicks = ticks;
    return this.plannedAtMs;
  }

  private get plannedAtMs(): number {
    return this.nextTickAtMs + (this.plannedTicks - 1) * tickMs;
  }

  /** Starts an iteration at `nowMs`. */
  begin(nowMs: number): Beat {
    if (nowMs < this.nextTickAtMs) return nothing;
    const pausedMs = nowMs - this.plannedAtMs;
    if (pausedMs > pauseTicks * tickMs) {
      this.nextTickAtMs = nowMs + tickMs;
      this.plannedTicks = 1;
      return { quietTicks: 0, ticks: 0, pausedMs, isShort: true };
    }
    const quietTicks = this.countQuiet(nowMs);
    if (nowMs < this.nextTickAtMs) return { quietTicks, ticks: 0, pausedMs: 0, isShort: false };
    const due = this.duePassed(nowMs);
    const ticks = Math.min(2, due);
    const isShort = due > ticks;
    this.nextTickAtMs = isShort ? nowMs + tickMs / 2 : this.nextTickAtMs + ticks * tickMs;
    this.plannedTicks = 1;
    return { quietTicks, ticks, pausedMs: 0, isShort };
  }

  /** Counts the quiet ticks that have passed, outside an iteration, and returns their number. */
  countQuiet(nowMs: number): number {
    if (nowMs < this.nextTickAtMs) return 0;
    const quietTicks = Math.min(this.plannedTicks - 1, this.duePassed(nowMs));
    this.nextTickAtMs += quietTicks * tickMs;
    this.plannedTicks -= quietTicks;
    return quietTicks;
  }

  /** The number of elapsed ticks that are not counted yet; at least one must have elapsed. */
  private duePassed(nowMs: number): number {
    return 1 + Math.floor((nowMs - this.nextTickAtMs) / tickMs);
  }
}
