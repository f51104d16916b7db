/**
 * The time of a replica's commands: its own clock, unless that is far from the members'. etcd does not report its time. There, the
 * replicas check each other, which they cannot if one is alone, or if they share a computer.
 */

import { maintenanceService, StatusRequest } from "@quorate/etcd-api";
import { ClientError } from "@quorate/etcd-client/error";
import { hasFakeDate } from "@quorate/etcd-client/fake-timers";
import { systemClock } from "@quorate/foundation/system-clock";
import { clockSkewMsMax, majorityTimeMs } from "@quorate/machine";
import { readMembersTimeMs } from "../members-time.ts";
import type { LocalState } from "./log-follower.ts";
import { type MachineContext, probeEveryMs } from "./machine-context.ts";
import type { RunningReplica, RunningReplicas } from "./running-replicas.ts";

/** A check of the members' time. `errorMs` is null if they do not report it. */
type Check = { readonly atMs: number; readonly wallMs: number; readonly errorMs: number | null };

/** A machine's time that is further ahead than this advances at that rate, so that timers go on firing while the clocks catch up. */
const stallMsMax = 1_000;
const slewRate = 0.9;

/** Supplies the time for a replica's commands, and checks its clock against the cluster's. */
export class ClusterClock {
  private readonly context: MachineContext;
  private readonly replicas: RunningReplicas;
  private latest: Check | null = null;
  /** Since when this replica's clock has seemed too far ahead of the others', by the monotonic clock. */
  private doubtedSinceMs: number | null = null;
  /** What is added to a test's fake `Date`, so that it is not behind the machine's time. */
  private fakeLagMs = 0;
  /** The machine's latest `nowMs`, and a value that it has had at a time of the monotonic clock. */
  private machine = { nowMs: 0, fromMs: 0, atMs: 0, isAhead: false };

  constructor(context: MachineContext, replicas: RunningReplicas) {
    this.context = context;
    this.replicas = replicas;
  }

  /** Whether {@link stampMs} needs a {@link check} first: this wall clock has jumped, the process was suspended, or a clock was wrong. */
  get isCheckDue(): boolean {
    const { coordinator } = this.context;
    const { latest } = this;
    if (this.isTestTime) return false;
    if (latest === null) return true;
    const elapsedMs = coordinator.clock.now() - latest.atMs;
    const hasJumped = Math.abs(coordinator.wallMs() - latest.wallMs - elapsedMs) > probeEveryMs;
    return hasJumped || ((latest.errorMs ?? 0) !== 0 && elapsedMs > probeEveryMs);
  }

  /** Requests the members' time. Throws ClientError. */
  async check(): Promise<void> {
    const { coordinator, serving, subject } = this.context;
    const { clock, caller } = coordinator;
    const [atMs, wallMs] = [clock.now(), coordinator.wallMs()];
    const status = caller.unary(maintenanceService.methods.status, StatusRequest.create(), {
      signal: serving,
    });
    const clusterTimeMs = await readMembersTimeMs(status, subject);
    // The members have read their clock at some time during the call.
    const [earlyMs, lateMs] = [
      wallMs - clusterTimeMs,
      Math.round(wallMs + clock.now() - atMs - clusterTimeMs),
    ];
    const errorMs = earlyMs > clockSkewMsMax || lateMs < -clockSkewMsMax ? lateMs : 0;
    this.latest = {
      atMs: clock.now(),
      wallMs: wallMs + clock.now() - atMs,
      errorMs: clusterTimeMs === 0 ? null : errorMs,
    };
    if (clusterTimeMs > 0 && errorMs !== 0)
      this.context.warn(
        "clock",
        `this replica's clock is ${Math.round(Math.abs(errorMs) / 1000)} s ${errorMs > 0 ? "ahead of" : "behind"} the cluster's members, so ${subject} uses theirs; synchronize the clocks`,
      );
  }

  /**
   * The time for an entry; null while other replicas must report their clocks.
   * @throws ClientError `failed-precondition` if this replica's clock is far ahead of theirs
   */
  stampMs(): number | null {
    const { coordinator, subject } = this.context;
    const [wallMs, nowMs] = [coordinator.wallMs(), coordinator.clock.now()];
    const errorMs = this.isTestTime ? null : (this.latest?.errorMs ?? null);
    if (errorMs !== null) return Math.max(1, this.slew(wallMs - errorMs));
    // A record's time plus its age here is a lower bound of that replica's clock.
    const others = this.replicas.serving.filter(({ isSelf }) => !isSelf);
    const clockOf = (one: RunningReplica): number => one.wallMs + nowMs - one.seenMs;
    const agreedMs = Math.floor(majorityTimeMs([wallMs, ...others.map(clockOf)]));
    if (wallMs <= agreedMs + clockSkewMsMax) {
      this.rest();
      const ownMs = this.hasFakeDate ? wallMs + this.fakeLagMs : this.slew(wallMs);
      return Math.max(1, ownMs, agreedMs);
    }
    if (this.doubtedSinceMs === null) this.replicas.publish();
    const sinceMs = (this.doubtedSinceMs ??= nowMs);
    // Only the records that were seen since then are proof.
    const provenMs = majorityTimeMs([
      wallMs,
      ...others.map((one) => (one.seenMs > sinceMs ? clockOf(one) : wallMs)),
    ]);
    if (wallMs <= provenMs + clockSkewMsMax) return null;
    const text = `this replica's clock is more than ${clockSkewMsMax / 1_000} s ahead of the other replicas of ${subject}`;
    throw new ClientError("failed-precondition", text, { remedy: "synchronize the clocks" });
  }

  /** About what {@link stampMs} would return, without asking anybody. */
  estimateMs(): number {
    const wallMs = this.context.coordinator.wallMs();
    if (this.hasFakeDate) return wallMs + this.fakeLagMs;
    return this.slew(wallMs - (this.isTestTime ? 0 : (this.latest?.errorMs ?? 0)));
  }

  /** Called when the state has changed. A fake `Date` often begins in the past, and timers must follow it although `nowMs` never goes back. */
  noteState({ nowMs, tasks }: LocalState): void {
    const { machine } = this;
    // To begin anew at each entry would lose the time that entries take.
    if (nowMs < machine.nowMs || nowMs > this.slewedMs())
      this.machine = { nowMs, fromMs: nowMs, atMs: this.context.coordinator.clock.now(), isAhead: false };
    else machine.nowMs = nowMs;
    if (tasks.size > 0 && this.hasFakeDate)
      this.fakeLagMs = Math.max(this.fakeLagMs, nowMs - this.context.coordinator.wallMs());
  }

  /** Called when no command waits. */
  rest(): void {
    this.doubtedSinceMs = null;
  }

  /** Whether a test controls `Date` around `join()`. */
  get hasFakeDate(): boolean {
    const { clock, caller } = this.context.coordinator;
    return caller.settings.isEmbedded === true && hasFakeDate(clock);
  }

  /** Returns a clock's time, unless another clock has taken the machine's time beyond it. */
  private slew(clockMs: number): number {
    const { context, machine } = this;
    const aheadMs = machine.nowMs - clockMs;
    // Two replicas' clocks may differ by this much without being corrected.
    if (aheadMs > 2 * clockSkewMsMax && !this.isCheckDue)
      context.warn(
        "time ahead",
        `the nowMs of ${context.subject} is ${Math.round(aheadMs / 1000)} s ahead of the clock, because a clock is or was wrong; it never goes back, so it and the timers run ${Math.round(100 * (1 - slewRate))} % slower until the clock has caught up; synchronize the clocks`,
      );
    machine.isAhead ||= aheadMs > stallMsMax;
    return machine.isAhead ? Math.max(clockMs, this.slewedMs()) : clockMs;
  }

  private slewedMs(): number {
    const { fromMs, atMs } = this.machine;
    return fromMs + Math.floor(slewRate * (this.context.coordinator.clock.now() - atMs));
  }

  /** The `clock` option, or a fake `Date`, is unrelated to the members' time. */
  private get isTestTime(): boolean {
    return this.context.coordinator.clock !== systemClock || this.hasFakeDate;
  }
}
