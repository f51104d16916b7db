/**
 * Decides whether this member may rest, and runs its periodic timers together while it does. The core agrees on a rest with the other
 * members. See "Rest" in the README.
 */

import type { CancelTimer } from "@quorate/foundation";
import { type NodeId, none } from "@quorate/raft";
import { restMs, tickMs } from "../timing.ts";
import type { LoopContext } from "./context.ts";
import { dutyTicks } from "./ticker.ts";

/** With more requests in one interval of {@link restMs}, a rest saves nothing, and lease reads would lose their lease. */
const requestsMax = 25;
/** The transport's limit on the silence of a working link at rest. */
const excusedMsMax = 1500;
/** Longer than any silence that the failure detector tolerates. */
const quietKeptMs = 60_000;

/** What the loop is doing. */
export type Activity = {
  hasWrites(): boolean;
  hasReads(): boolean;
  /** Whether anything needs the periodic work at its ordinary rate. Asked after each run of it. */
  isBusy(): boolean;
};

/** A timer that was set during a rest. `cancel` is set once the rest has ended. */
type HeldTimer = { readonly dueMs: number; readonly callback: () => void; cancel: CancelTimer | null };

/** The rest of one member. @internal */
export class Rest {
  /** Follows the core at the end of each iteration. */
  isResting = false;
  private readonly loop: LoopContext;
  private readonly activity: Activity;
  private readonly isEnabled: boolean;
  private readonly timers = new Set<HeldTimer>();
  private endedAtMs = Number.NEGATIVE_INFINITY;
  private quiet: ReadonlySet<NodeId> = new Set();
  /** When each link has ceased to be quiet. */
  private readonly quietUntilMs = new Map<NodeId, number>();
  /** The result of the latest {@link poll}. */
  private isCalm = false;
  /** The requests since `countedAtMs`, and whether the interval before had too many. */
  private requests = 0;
  private countedAtMs = 0;
  private wasDense = false;
  /** The requests to the leader, other than reads and writes, that have no response yet. */
  private openRequests = 0;
  private cancelPatience: CancelTimer | null = null;

  constructor(loop: LoopContext, activity: Activity, isEnabled: boolean) {
    this.loop = loop;
    this.activity = activity;
    this.isEnabled = isEnabled;
  }

  /**
   * A timer for periodic work. During a rest it fires with the heartbeat that is nearest to its time: up to half of {@link restMs} early,
   * or a whole one and a little more late. Otherwise it is one of the clock's shared timers, if it has any, or exact.
   */
  setTimer(callback: () => void, delayMs: number): CancelTimer {
    const { clock } = this.loop;
    if (!this.isResting) return (clock.sharedTimers ?? clock).setTimer(callback, delayMs);
    const timer: HeldTimer = { dueMs: clock.now() + delayMs, callback, cancel: null };
    this.timers.add(timer);
    return () => {
      this.timers.delete(timer);
      timer.cancel?.();
    };
  }

  /** From when the silence of a peer counts that was last heard at `heardAtMs`. A rest excuses some of it. */
  silentSinceMs(heardAtMs: number, nowMs: number, peer: NodeId = none): number {
    const restedAtMs =
      this.isResting || this.isQuiet(peer)
        ? nowMs
        : Math.max(this.endedAtMs, this.quietUntilMs.get(peer) ?? Number.NEGATIVE_INFINITY);
    return Math.max(heardAtMs, Math.min(restedAtMs, heardAtMs + excusedMsMax));
  }

  /** Keeps the links to these peers, and no others, at the pace of a rest while this member is awake. */
  quieten(peers: ReadonlySet<NodeId>, nowMs: number): void {
    const { quietUntilMs } = this;
    if (!this.isEnabled) return;
    for (const [peer, untilMs] of quietUntilMs) if (nowMs - untilMs > quietKeptMs) quietUntilMs.delete(peer);
    for (const peer of this.quiet) if (!peers.has(peer)) quietUntilMs.set(peer, nowMs);
    this.quiet = peers;
    this.loop.transport.quieten?.(peers);
  }

  isQuiet(peer: NodeId): boolean {
    return this.quiet.has(peer);
  }

  /** Counts a request for a read index. */
  noteRead(): void {
    this.requests++;
  }

  /** Follows a request to the leader. If its response is overdue, the rest ends, so that a silent leader is replaced. */
  follow<Value>(response: Promise<Value>): Promise<Value> {
    if (!this.isEnabled) return response;
    this.requests++;
    this.openRequests++;
    this.watchRequests();
    return response.finally(() => {
      this.openRequests--;
      this.watchRequests();
    });
  }

  /** Ends a rest from outside an iteration. Call it before any input that ends one, because the ticks so far belong to the rest. */
  end(): void {
    const { loop } = this;
    if (!loop.isRunning || !loop.node.isResting) return;
    loop.catchUp();
    loop.node.allowRest(false);
    loop.wake();
  }

  /** Called before an iteration's input. A waiting request prevents a rest, but ends one only when it is overdue. */
  beginTurn(hasPaused: boolean): void {
    if (!this.isEnabled) return;
    const { node } = this.loop;
    const isIdle = this.isCalm && !hasPaused && !this.activity.hasWrites();
    node.allowRest(isIdle && (node.isResting || !this.isWaiting));
  }

  /** Called after the periodic work. */
  poll(nowMs: number): void {
    if (!this.isEnabled) return;
    const isDense = this.requests > requestsMax;
    this.isCalm = !isDense && !this.wasDense && !this.activity.isBusy();
    if (!this.isCalm) this.loop.node.allowRest(false);
    if (nowMs - this.countedAtMs < restMs) return;
    [this.requests, this.countedAtMs, this.wasDense] = [0, nowMs, isDense];
  }

  /** Called after an iteration. The timers run if it has done the periodic work. */
  endTurn(nowMs: number, hasPolled: boolean): void {
    const { node, isRunning, clock } = this.loop;
    if (!isRunning) return;
    const hasChanged = this.isEnabled && node.isResting !== this.isResting;
    if (hasChanged) this.change(node.isResting);
    else if (hasPolled && this.isResting) this.runTimers(nowMs + restMs / 2);
    this.watchRequests();
    if (hasChanged || hasPolled) clock.sharedTimers?.run(this.isResting ? restMs : dutyTicks * tickMs);
  }

  /** The loop has ended, so no heartbeat runs the timers any more. */
  stop(): void {
    const { clock } = this.loop;
    if (this.isResting) this.change(false);
    if (clock.sharedTimers !== undefined) clock.defer(() => clock.sharedTimers?.run(0));
    this.watchRequests();
  }

  private get isWaiting(): boolean {
    return this.openRequests > 0 || this.activity.hasReads();
  }

  private watchRequests(): void {
    const { clock, node } = this.loop;
    if (this.isResting && this.isWaiting) {
      this.cancelPatience ??= clock.setTimer(() => {
        this.cancelPatience = null;
        this.end();
      }, node.restPatienceTicks * tickMs);
    } else if (this.cancelPatience !== null) {
      this.cancelPatience();
      this.cancelPatience = null;
    }
  }

  private change(isResting: boolean): void {
    const { loop, timers } = this;
    const nowMs = loop.clock.now();
    this.isResting = isResting;
    loop.transport.rest(isResting ? this : null);
    if (!isResting) {
      this.endedAtMs = nowMs;
      for (const timer of timers)
        timer.cancel = loop.clock.setTimer(timer.callback, Math.max(0, timer.dueMs - nowMs));
      timers.clear();
    }
    loop.emit({ kind: isResting ? "rest-started" : "rest-ended" });
  }

  private runTimers(untilMs: number): void {
    // A callback may cancel other timers, and usually sets its own again.
    for (const timer of [...this.timers])
      if (timer.dueMs <= untilMs && this.timers.delete(timer)) timer.callback();
  }
}
