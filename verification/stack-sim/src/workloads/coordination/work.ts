/**
 * One piece of work under a hold, from the first line of its callback to the last, whatever its signal says meanwhile.
 */

import type { ClientError, ClientErrorCode, Hold, MultiPermit } from "@quorate/client";
import type { Round } from "../../run/round.ts";
import type { ReplicaConnections } from "./replica-connections.ts";

export const holdKinds = ["singleton", "job", "semaphore", "mutex", "lock"] as const;

/** What the client has promised to a piece of work. */
export type Terms = {
  readonly kind: (typeof holdKinds)[number];
  /** Whether the program has taken the hold by `acquire()` or `lock()`, so that the client does not see the work. */
  readonly isAcquired?: boolean;
  readonly stopTimeoutMs?: number | undefined;
  readonly timeoutMs?: number | undefined;
};

/** What work needs of its replica; see `Replica`. */
export type WorkHost = {
  readonly name: string;
  readonly ttlMs: number;
  readonly connections: ReplicaConnections;
  readonly longWork: Set<Work>;
  readonly hasEnded: boolean;
  readonly isDestroyed: boolean;
  note(text: string): void;
  sleep(delayMs: number): Promise<void>;
  takeLongWork(kind: Terms["kind"]): boolean;
  beginEnd(): void;
  close(caller: Work): Promise<void>;
};

/** No replica's clock runs faster than this. */
export const speedMax = 1.03;

/** The option `stopTimeoutMs`, or its default. */
export function drawStopTimeout({ random }: Round): { readonly stopTimeoutMs?: number } {
  return random.chance(500_000) ? {} : { stopTimeoutMs: random.pick([0, 500, 500]) };
}

/** The options `stopTimeoutMs` and `timeoutMs`, or their defaults. */
export function drawJobLimits(round: Round): { stopTimeoutMs?: number; timeoutMs?: number } {
  return { ...drawStopTimeout(round), ...(round.random.chance(300_000) && { timeoutMs: 2000 }) };
}

/** The errors that a schedule with these limits may report. */
export function jobCodes({ timeoutMs }: Pick<Terms, "timeoutMs">): readonly ClientErrorCode[] {
  return timeoutMs === undefined ? ["lost", "closed", "skipped"] : ["lost", "closed", "skipped", "timeout"];
}

export class Work<Host extends WorkHost = WorkHost> {
  readonly replica: Host;
  readonly terms: Terms;
  readonly startMs: number;
  /** Whether it has called the client's `close()`, which does not wait for it, and whether it still awaits that. */
  hasCalledClose = false;
  awaitsClose = false;
  /** Whether it waits only for its signal, or for a call that has no end unless `close()` gives it one. */
  dependsOnClose = false;
  hasEnded = false;
  private readonly round: Round;
  private readonly signal: AbortSignal;
  /** The lease of each key of its hold. */
  private readonly leases: ReadonlyMap<string, bigint>;
  /** This work, and the permit's work that it awaits, if any. */
  private readonly nest: Work[] = [this];
  private job: Work = this;
  private abortedAtMs = Number.POSITIVE_INFINITY;

  constructor(
    round: Round,
    replica: Host,
    { signal, held }: Pick<Hold | MultiPermit, "signal" | "held">,
    terms: Terms,
  ) {
    this.round = round;
    this.replica = replica;
    this.terms = terms;
    this.signal = signal;
    this.startMs = round.nowMs;
    this.leases = new Map(
      [held]
        .flat()
        .map(({ key }) => Buffer.from(key).toString())
        .map((key) => [key, replica.connections.leases.leaseOf(key)]),
    );
    if (signal.aborted) this.noteAbort();
    else signal.addEventListener("abort", () => this.noteAbort(), { once: true });
  }

  /** How long `close()` may wait for it. If that is unlimited, `close()` must wait. */
  get awaitedMsMax(): number {
    const {
      isAcquired,
      stopTimeoutMs = Number.POSITIVE_INFINITY,
      timeoutMs = Number.POSITIVE_INFINITY,
    } = this.terms;
    const { ttlMs } = this.replica;
    return isAcquired === true ? ttlMs : Math.min(stopTimeoutMs, timeoutMs + ttlMs);
  }

  /**
   * Whether its hold may pass on although it still runs: the lease has lapsed, or the work has a limit and has outlived its signal by a
   * TTL. That the signal of a lapsed lease is aborted is checked with the holds. `keyPart` selects one name of a list.
   */
  isOverdue(keyPart: string): boolean {
    const { replica } = this;
    for (const [key, lease] of this.leases)
      if (key.includes(keyPart) && replica.connections.leases.hasLapsed(lease)) return true;
    const isLimited = this.hasCalledClose || Number.isFinite(this.awaitedMsMax);
    return isLimited && this.round.nowMs >= this.abortedAtMs + replica.ttlMs / speedMax;
  }

  /** Notes that this job has requested the permit of `inner`, and awaits that work. */
  enclose(inner: Work): void {
    this.nest.push(inner);
    inner.job = this;
  }

  toString(): string {
    const { nowMs } = this.round;
    const signal = this.signal.aborted
      ? `aborted as ${(this.signal.reason as ClientError).code} ${Math.round(nowMs - this.abortedAtMs)} ms ago`
      : "not aborted";
    return `the work of ${this.replica.name} (begun ${Math.round(nowMs - this.startMs)} ms ago, ${signal}, ${JSON.stringify(this.terms)})`;
  }

  /**
   * At times goes on without regard to the signal, for longer than any TTL. Meanwhile the replica may end, or the work itself may close
   * the client.
   */
  async overstay(): Promise<void> {
    const { round, replica, signal, terms } = this;
    const { random } = round;
    if (!round.isActive) return;
    const isLong = signal.aborted ? random.chance(200_000) : replica.takeLongWork(terms.kind);
    if (!isLong) return signal.aborted ? replica.sleep(random.pick([0, 0, 100, 1500])) : undefined;
    const event = replica.hasEnded ? "nothing" : random.pick(["nothing", "end", "end", "close"] as const);
    replica.note(`begins long work under its ${terms.kind}, with ${event}`);
    round.mark(`long work under a ${terms.kind}`);
    replica.longWork.add(this);
    if (event === "end") replica.beginEnd();
    if (event === "close" && terms.isAcquired !== true) {
      round.mark("work awaits close()");
      for (const work of this.nest) Object.assign(work, { hasCalledClose: true, awaitsClose: true });
      await replica.close(this);
      for (const work of this.nest) work.awaitsClose = false;
    }
    await replica.sleep(random.pick([4000, 6500, 6500]));
    replica.note(`ends long work under its ${terms.kind}`);
    replica.longWork.delete(this);
  }

  private noteAbort(): void {
    const { round, replica } = this;
    const { terms } = this.job;
    this.abortedAtMs = round.nowMs;
    if (terms.kind !== "job" || this.hasEnded || this.hasCalledClose || replica.isDestroyed) return;
    if (
      (this.signal.reason as ClientError).code === "closed" &&
      terms.stopTimeoutMs === undefined &&
      terms.timeoutMs === undefined
    )
      round.failUnlessRolledBack("XP62", `a stop without a limit has aborted ${this.toString()}`);
  }
}
