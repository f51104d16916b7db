/**
 * The scrubber: reads the log, the latest snapshot and the machine's own disk again in the background, and reports damage while other
 * members still have good copies. It takes one small step per poll, so it needs no wake-ups of its own.
 */

import { damageOf } from "../damage.ts";
import type { LoopContext } from "./context.ts";

/** Yields the bytes that each step has verified, and throws at the first damage. */
type Scan = Iterator<number, void> | AsyncIterator<number, void>;

type Round = { readonly scans: Scan[]; readonly startedAtMs: number; bytes: number; damaged: number };

/** A member that restarts often must still be scrubbed, but not while it catches up. */
const firstRoundAfterMs = 10 * 60_000;

export class Scrubber {
  private readonly loop: LoopContext;
  private readonly onDamage: (cause: unknown) => void;
  private readonly intervalMs: number;
  private dueAtMs: number;
  private round: Round | null = null;
  private step: Promise<void> | null = null;

  constructor(loop: LoopContext, onDamage: (cause: unknown) => void) {
    this.loop = loop;
    this.onDamage = onDamage;
    this.intervalMs = loop.limits.scrubIntervalMs || Number.POSITIVE_INFINITY;
    const firstMs = Number.isFinite(this.intervalMs)
      ? Math.min(this.intervalMs, firstRoundAfterMs)
      : this.intervalMs;
    this.dueAtMs = loop.clock.now() + firstMs;
  }

  /** Whether a round is in progress. */
  get isBusy(): boolean {
    return this.round !== null;
  }

  /** Called ten times per second. */
  poll(nowMs: number): void {
    if (nowMs < this.dueAtMs || this.step !== null) return;
    const { log, replica } = this.loop;
    const round = (this.round ??= {
      scans: [...log.scrub(), ...(replica.durable?.scrub === undefined ? [] : [replica.durable.scrub()])],
      startedAtMs: nowMs,
      bytes: 0,
      damaged: 0,
    });
    this.step = this.advance(round).finally(() => (this.step = null));
  }

  /** Closes the files of an unfinished round. Never rejects. */
  async stop(): Promise<void> {
    this.dueAtMs = Number.POSITIVE_INFINITY;
    await this.step;
    await Promise.allSettled((this.round?.scans ?? []).map(async (scan) => scan.return?.()));
  }

  private async advance(round: Round): Promise<void> {
    const { loop } = this;
    // The poll is part of an iteration of the loop, which the step must not prolong.
    await new Promise<void>((resolve) => loop.clock.defer(resolve));
    if (!loop.isRunning) return;
    try {
      const result = await round.scans[0]?.next();
      if (result?.done === false) round.bytes += result.value;
      else round.scans.shift();
    } catch (cause) {
      if (!loop.isRunning) return;
      round.scans.shift();
      round.damaged++;
      loop.emit({
        kind: "damage-found",
        message: damageOf(cause, () => true)?.message ?? String(cause),
        cause,
      });
      this.onDamage(cause);
    }
    if (round.scans.length > 0 || !loop.isRunning) return;
    const { bytes, damaged, startedAtMs } = round;
    this.round = null;
    this.dueAtMs = startedAtMs + this.intervalMs;
    loop.emit({ kind: "scrub-finished", bytes, damaged, durationMs: loop.clock.now() - startedAtMs });
  }
}
