/**
 * The judge finds violations and pauses in a ledger. It knows nothing else, and shares no code with the product.
 */

import { beatEveryMs, type HoldKind, type LedgerEvent, slotEveryMs } from "./ledger.ts";
import type { RecipeName } from "./recipes.ts";

export type Violation = {
  readonly kind: "two holders" | "token" | "slot" | "counter" | "lost write" | "audit";
  readonly text: string;
  /** Why the guarantees permit it; null if they do not. */
  readonly excuse: string | null;
};

type Work = HoldKind | "write";

export type Episode = {
  readonly name: string;
  readonly recipe: RecipeName;
  readonly durationMs: number;
  /** The sum of the gaps in each kind of work. */
  readonly pausesMs: Readonly<Record<Work, number>>;
  /** The longer pause of the lock and the singleton, without the time in which the platform delayed a working replica's restart. */
  readonly pauseWithoutBackOffMs: number;
  readonly longestWriteMs: number;
  readonly missedSlots: number;
  readonly failedCalls: number;
  /** The machine delayed the singleton's timers by over 10 ms on average, so the pauses may not be the product's. */
  readonly isDisturbed: boolean;
  readonly violations: readonly Violation[];
  /** What a person had to do. */
  readonly interventions: readonly string[];
  readonly notes: readonly string[];
};

type EventOf<What extends LedgerEvent["what"]> = LedgerEvent & { readonly what: What };
type HoldEvent = EventOf<"enter" | "beat" | "leave" | "abort">;
type Span = { readonly fromMs: number; toMs: number };

/** The application's own rhythm leaves gaps up to this long. */
const normalGapMsMax = 1500;
/** An archive may lose the last 5 s. One more second allows for the upload. */
const archiveLossMsMax = 6000;

/** Returns the finished episodes of a ledger. A violation between two episodes belongs to the earlier one. */
export function judge(ledger: readonly LedgerEvent[]): Episode[] {
  const events = ledger.toSorted((one, other) => one.atMs - other.atMs);
  const history = new History();
  const episodes: Episode[] = [];
  let current: OpenEpisode | null = null;
  for (const event of events) {
    if (event.what === "begin") current = new OpenEpisode(event, history);
    else if (current !== null && event.what === "end") episodes.push(current.finish(event.atMs));
    else current?.add(event);
  }
  return episodes;
}

/** What carries over from one episode to the next. */
class History {
  /** By process: when it ran a release that can work, and when it was last paused. */
  readonly uptimes = new Map<number, Span>();
  readonly stalls = new Map<number, Span>();
  readonly ready = new Set<number>();
  readonly buggy = new Set<number>();
  readonly holders = new Map<HoldKind, HoldEvent>();
  readonly slots = new Set<number>();
  /** The time at which each key was acknowledged. */
  readonly writes = new Map<string, number>();
  lastSlotMs = Number.POSITIVE_INFINITY;
  lastBeat: HoldEvent | null = null;
  highestCount = { value: 0, atMs: 0 };
}

class OpenEpisode {
  private readonly begin: EventOf<"begin">;
  private readonly history: History;
  private readonly workMs: Record<Work, number[]> = { lock: [], singleton: [], write: [] };
  private readonly backOffs: Span[] = [];
  private readonly violations: Violation[] = [];
  private readonly interventions: string[] = [];
  private readonly notes: string[] = [];
  private readonly totals = { longestWriteMs: 0, missedSlots: 0, failedCalls: 0 };
  private readonly beats = { count: 0, delayMs: 0 };
  private excuse: string | null = null;
  private hasCrash = false;
  private lostDirectories = 0;

  constructor(begin: EventOf<"begin">, history: History) {
    this.begin = begin;
    this.history = history;
  }

  add(event: LedgerEvent): void {
    if ("kind" in event) this.addHold(event);
    else if (event.what === "slot") this.addSlot(event);
    else if (event.what === "count" || event.what === "write") this.addWrite(event);
    else if (event.what === "audit") this.addAudit(event);
    else if (event.what === "error") this.totals.failedCalls++;
    else if ("id" in event) this.addProcessChange(event);
    else if (event.what === "excuse") this.excuse ??= event.reason;
    else if (event.what === "person") this.interventions.push(event.action);
    else if (event.what === "unhealthy") this.notes.push("the cluster did not become healthy again");
    else if (event.what === "unaudited") this.find("audit", "a working replica could not read the map");
  }

  finish(endMs: number): Episode {
    const { name, recipe, atMs } = this.begin;
    const uptimes = [...this.history.uptimes.values()];
    const pauseMs = (work: Work, ignored: readonly Span[] = []): number =>
      gapsIn([atMs, ...this.workMs[work], endMs])
        .flatMap((gap) => overlaps(gap, uptimes))
        .reduce((sum, part) => sum + lengthMs([part]) - lengthMs(overlaps(part, ignored)), 0);
    return {
      name,
      recipe,
      durationMs: endMs - atMs,
      pausesMs: { lock: pauseMs("lock"), singleton: pauseMs("singleton"), write: pauseMs("write") },
      pauseWithoutBackOffMs: Math.max(pauseMs("lock", this.backOffs), pauseMs("singleton", this.backOffs)),
      ...this.totals,
      isDisturbed: this.beats.delayMs > 10 * this.beats.count,
      violations: this.violations,
      interventions: this.interventions,
      notes: this.notes,
    };
  }

  private addProcessChange(event: LedgerEvent & { readonly id: number }): void {
    const { uptimes, stalls, ready, buggy } = this.history;
    const { id, atMs } = event;
    const close = (span: Span | undefined): void => {
      if (span !== undefined) span.toMs = Math.min(span.toMs, atMs);
    };
    const fromNow = { fromMs: atMs, toMs: Number.POSITIVE_INFINITY };
    if (event.what === "start" && (event.bug === null || event.bug === "late")) uptimes.set(id, fromNow);
    else if (event.what === "ready") ready.add(id);
    else if (event.what === "bug") buggy.add(id);
    else if (event.what === "pause") stalls.set(id, fromNow);
    else if (event.what === "resume") close(stalls.get(id));
    else if (event.what === "terminate") close(uptimes.get(id));
    else if (event.what === "back-off" && ready.has(id))
      this.backOffs.push({ fromMs: atMs, toMs: atMs + event.forMs });
    else if (event.what === "lost") {
      this.hasCrash = true;
      if (event.hasLostData && ++this.lostDirectories > 1) this.excuse ??= "two replicas lost their data";
    } else if (event.what === "exit") {
      close(uptimes.get(id));
      this.hasCrash ||= event.code !== 0;
      const isExplained = event.code === null || buggy.has(id) || (event.code === 0 && event.isExpected);
      if (!isExplained) this.notes.push(`process ${id} exited by itself, with code ${event.code}`);
    }
  }

  private addHold(event: HoldEvent): void {
    const { what, kind, id, token, atMs } = event;
    const { holders, stalls, lastBeat } = this.history;
    const [holder, stall] = [holders.get(kind), stalls.get(id)];
    if (what === "enter") {
      if (holder !== undefined && token <= holder.token)
        this.find("token", `the ${kind}'s token ${token} followed ${holder.token}`);
      holders.set(kind, event);
    } else if (holder !== undefined && (holder.id !== id || holder.token !== token)) {
      // A paused process sees its signal only when it resumes. It must not claim the hold even then.
      const wasPaused = stall !== undefined && stall.fromMs < holder.atMs && holder.atMs < stall.toMs + 100;
      this.find(
        "two holders",
        `process ${id} had the ${kind} (${what}) ${(atMs - holder.atMs).toFixed(0)} ms after process ${holder.id} got it`,
        what === "abort" && wasPaused ? "a signal cannot stop a paused process" : null,
      );
    }
    if (what === "enter" || what === "beat") this.workMs[kind].push(atMs);
    if (what !== "beat") return;
    if (lastBeat?.token === token && (stall === undefined || stall.toMs <= lastBeat.atMs - 500)) {
      this.beats.count++;
      this.beats.delayMs += atMs - lastBeat.atMs - beatEveryMs;
    }
    this.history.lastBeat = event;
  }

  private addSlot({ slotMs }: EventOf<"slot">): void {
    const { history } = this;
    if (history.slots.has(slotMs))
      this.find(
        "slot",
        `slot ${slotMs} ran twice`,
        this.begin.recipe === "archive" ? this.excuseOfLoss(0) : null,
      );
    this.totals.missedSlots += Math.max(0, (slotMs - history.lastSlotMs) / slotEveryMs - 1);
    history.slots.add(slotMs);
    history.lastSlotMs = slotMs;
  }

  private addWrite(event: EventOf<"count" | "write">): void {
    const { history, totals } = this;
    this.workMs.write.push(event.atMs);
    totals.longestWriteMs = Math.max(totals.longestWriteMs, event.atMs - event.sinceMs);
    if (event.what === "write") {
      history.writes.set(event.key, event.atMs);
      return;
    }
    const highest = history.highestCount;
    // Calls that overlap may return in any order.
    if (event.value < highest.value && event.sinceMs <= highest.atMs) return;
    if (event.value <= highest.value)
      this.find("counter", `the counter went from ${highest.value} to ${event.value}`, this.excuseOfLoss(0));
    history.highestCount = event;
  }

  private addAudit({ sinceMs, keys }: EventOf<"audit">): void {
    const { writes } = this.history;
    const present = new Set(keys);
    const lost = [...writes].filter(([key, atMs]) => atMs < sinceMs && !present.has(key));
    if (lost.length === 0) return;
    const spanMs = (lost.at(-1)?.[1] ?? 0) - (lost[0]?.[1] ?? 0);
    this.find("lost write", `${lost.length} of ${writes.size} writes are missing`, this.excuseOfLoss(spanMs));
    for (const [key] of lost) writes.delete(key);
  }

  /** Why the writes of `spanMs` may be missing. An archive may lose only the last ones, and only in a crash. */
  private excuseOfLoss(spanMs: number): string | null {
    return this.begin.recipe !== "archive" || (this.hasCrash && spanMs <= archiveLossMsMax)
      ? this.excuse
      : null;
  }

  private find(kind: Violation["kind"], text: string, excuse: string | null = null): void {
    this.violations.push({ kind, text, excuse });
  }
}

function gapsIn(timesMs: readonly number[]): Span[] {
  return timesMs
    .map((toMs, at) => ({ fromMs: timesMs[at - 1] ?? toMs, toMs }))
    .filter(({ fromMs, toMs }) => toMs - fromMs > normalGapMsMax);
}

/** The disjoint parts of `whole` that any of `spans` covers. `spans` are in the order of their starts. */
function overlaps(whole: Span, spans: readonly Span[]): Span[] {
  const parts: Span[] = [];
  for (const span of spans) {
    const fromMs = Math.max(span.fromMs, parts.at(-1)?.toMs ?? whole.fromMs);
    const toMs = Math.min(span.toMs, whole.toMs);
    if (toMs > fromMs) parts.push({ fromMs, toMs });
  }
  return parts;
}

function lengthMs(spans: readonly Span[]): number {
  return spans.reduce((sum, { fromMs, toMs }) => sum + toMs - fromMs, 0);
}
