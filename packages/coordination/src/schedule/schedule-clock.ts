/**
 * The time of schedules: the replica's wall clock, unless that is far ahead of the members'. A claim never moves back, so such a clock
 * would use up future slots. A clock that is behind only starts runs late, and is left alone.
 */

import type { StatusResponse } from "@quorate/etcd-api";
import { hasFakeDate } from "@quorate/etcd-client/fake-timers";
import type { FullClock } from "@quorate/foundation";
import { systemClock } from "@quorate/foundation/system-clock";
import { readMembersTimeMs } from "../members-time.ts";
import { clockAgreementMs } from "./schedule-state.ts";

/** What the clock needs. */
export type ScheduleClockDeps = {
  readonly clock: FullClock;
  readonly readStatus: () => Promise<StatusResponse>;
  /** Called when a check finds that the clock has gone ahead. */
  readonly onAhead?: (text: string) => void;
};

/** The monotonic clock and the wall clock at a check. `aheadMs` is 0 for a wall clock that can be used. */
type Check = { readonly atMs: number; readonly wallMs: number; readonly aheadMs: number };

/** A wall clock that has moved this far against the monotonic clock has jumped, or the process was suspended. */
const jumpMsMin = 5_000;
/** The members' clocks may be the wrong ones, and be corrected. */
const recheckMs = 30_000;

/** Supplies the time by which slots are due, and detects a wall clock that is far ahead. */
export class ScheduleClock {
  private readonly deps: ScheduleClockDeps;
  private latest: Check | null = null;
  private checking: Promise<void> | null = null;

  constructor(deps: ScheduleClockDeps) {
    this.deps = deps;
  }

  /** Whether {@link nowMs} needs a {@link check} before a write may depend on it. */
  get isCheckDue(): boolean {
    const { latest } = this;
    if (this.isTestTime) return false;
    if (latest === null || this.hasJumped(latest)) return true;
    return latest.aheadMs > 0 && this.deps.clock.now() - latest.atMs > recheckMs;
  }

  /** Describes the wall clock if the latest check has found it far ahead; otherwise null. */
  get problem(): string | null {
    const aheadMs = this.isTestTime ? 0 : (this.latest?.aheadMs ?? 0);
    if (aheadMs === 0) return null;
    return `this replica's clock is ${Math.round(aheadMs / 1_000)} s ahead of the cluster's members`;
  }

  /** Milliseconds since 1970. A jump counts only after the next check. */
  nowMs(): number {
    const { latest } = this;
    const { clock } = this.deps;
    const wallMs = clock.wallNow();
    if (latest === null || this.isTestTime || (latest.aheadMs === 0 && !this.hasJumped(latest, wallMs)))
      return Math.floor(wallMs);
    return Math.floor(latest.wallMs - latest.aheadMs + clock.now() - latest.atMs);
  }

  /** Returns a function that gives the time of this call. If a check is due, that time is corrected after the check. */
  mark(): () => number {
    const { clock } = this.deps;
    let [markMs, isChecked] = [this.nowMs(), !this.isCheckDue];
    if (isChecked) return () => markMs;
    const atMs = clock.now();
    return () => {
      if (isChecked || this.isCheckDue) return markMs;
      isChecked = true;
      const checkedMs = Math.floor(this.nowMs() - (clock.now() - atMs));
      if (!this.isTestTime && Math.abs(checkedMs - markMs) > jumpMsMin) markMs = checkedMs;
      return markMs;
    };
  }

  /** Requests the members' time if that is due. Throws ClientError. */
  async check(): Promise<void> {
    if (this.isCheckDue) await (this.checking ??= this.compare().finally(() => (this.checking = null)));
  }

  private async compare(): Promise<void> {
    const { clock, readStatus, onAhead } = this.deps;
    const [atMs, wallMs] = [clock.now(), clock.wallNow()];
    const membersMs = await readMembersTimeMs(readStatus(), "a schedule");
    // The members have read their clock later, so a slow call only lowers the difference.
    const isAhead = membersMs > 0 && wallMs - membersMs > clockAgreementMs;
    const wasAhead = this.problem !== null;
    this.latest = { atMs, wallMs, aheadMs: isAhead ? wallMs + clock.now() - atMs - membersMs : 0 };
    if (this.problem !== null && !wasAhead) onAhead?.(this.problem);
  }

  private hasJumped(since: Check, wallMs = this.deps.clock.wallNow()): boolean {
    return Math.abs(wallMs - since.wallMs - (this.deps.clock.now() - since.atMs)) > jumpMsMin;
  }

  /** The `clock` option, or a fake `Date`, is unrelated to the members' time. */
  private get isTestTime(): boolean {
    return this.deps.clock !== systemClock || hasFakeDate(this.deps.clock);
  }
}
