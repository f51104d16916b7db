/**
 * A member's last hour for the dashboard: periodic samples and events, in a fixed amount of memory.
 */

import { LeaderLoss, type SourcedEvent } from "@quorate/member";
import { EventLoopDelay, type Instruments, repeat } from "@quorate/server";
import type { StoreMember } from "@quorate/store-member";
import type { EventView, HistoryView, LostLeaderView } from "../view.ts";
import { RevisionTimes } from "./revision-times.ts";

/** Between two samples. */
const stepMs = 5000;
const samplesMax = 720;
const eventsMax = 500;
/** A busy member always has some entries to apply. */
const lagEntriesMax = 100;
/** A shorter pause cannot cost a member its leadership. */
const pauseMsMin = 250;

const columns = ["atMs", "term", "commit", "syncMs", "delayMs"] as const;
type Column = (typeof columns)[number];
type MemberEvent = Extract<SourcedEvent, { source: "member" }>["event"];

/** Formats a member ID. ID 0 becomes the empty string. */
export function idText(id: number): string {
  return id === 0 ? "" : id.toString(16);
}

/** The history of one member. */
export class MemberHistory {
  /** These reach back to the member's start. */
  readonly revisionTimes = new RevisionTimes();
  /** Rings of one length, NaN where there is nothing. */
  private readonly samples = Object.fromEntries(
    columns.map((column) => [column, new Float64Array(samplesMax).fill(Number.NaN)]),
  ) as Readonly<Record<Column, Float64Array>>;
  private readonly events: EventView[] = [];
  private readonly loss = new LeaderLoss();
  private readonly instruments: Instruments;
  /** Null if the process is not measured. */
  private readonly delay: EventLoopDelay | null;
  private taken = 0;
  private syncMs = Number.NaN;
  private term = 0;
  private leadAtMs: number;
  private lost: (Omit<LostLeaderView, "agoMs"> & { readonly atMs: number }) | null = null;
  private stopSampling: (() => void) | null = null;

  constructor(instruments: Instruments) {
    this.instruments = instruments;
    this.leadAtMs = instruments.wallNow();
    this.delay = instruments.measuresProcess ? new EventLoopDelay() : null;
  }

  /** Whether the process is measured. */
  get measuresProcess(): boolean {
    return this.instruments.measuresProcess;
  }

  /** How long the process has run; 0 if it is not measured. */
  get uptimeMs(): number {
    return this.measuresProcess ? process.uptime() * 1000 : 0;
  }

  /** Records an event. Most come from Raft or the log, and are dismissed by their kind. */
  note(sourced: SourcedEvent): void {
    const lost = this.loss.take(sourced);
    const { source, event } = sourced;
    if (source === "storage") {
      // `syncMs` is NaN until it is measured, and every comparison with NaN is false.
      if (event.kind === "batch-durable" && !(event.syncMs <= this.syncMs)) this.syncMs = event.syncMs;
      return;
    }
    if (source === "raft") {
      if (event.kind === "campaign-started") this.noteCampaign(event.term);
      return;
    }
    if (source !== "member") return;
    if (lost !== null) {
      const details = { lead: idText(lost.lead), reason: lost.reason, by: idText(lost.by) };
      this.lost = { ...details, atMs: this.instruments.wallNow() };
      this.record({ kind: "leader-lost", ...details });
    }
    this.noteMember(event);
  }

  /** Begins to take samples. */
  attach({ member, store }: StoreMember): void {
    this.delay?.start();
    const takeSample = (): void => {
      this.sample(member.term, member.commitIndex);
      // The store of a member that is behind lacks keys that exist already.
      if (member.lead !== 0 && member.appliedIndex >= member.commitIndex - lagEntriesMax)
        this.revisionTimes.note(store.revision, this.instruments.wallNow());
    };
    takeSample();
    this.stopSampling = repeat(member.periodicTimers, stepMs, takeSample);
  }

  /** Stops sampling. */
  close(): void {
    this.stopSampling?.();
    this.delay?.stop();
  }

  /** How long this member has had its current leader, or has had none. */
  get leadMs(): number {
    return this.instruments.wallNow() - this.leadAtMs;
  }

  /** The leader that was lost last. */
  get lostLeader(): LostLeaderView | null {
    if (this.lost === null) return null;
    const { atMs, ...details } = this.lost;
    return { ...details, agoMs: this.instruments.wallNow() - atMs };
  }

  /** The slowest sync and the longest delay of the event loop since the last whole sample, or in that. */
  latest(): { readonly syncMs: number | null; readonly delayMs: number } {
    const last = (this.taken - 1 + samplesMax) % samplesMax;
    const known = (column: Column): number => this.samples[column][last] as number;
    const syncMs = Math.max(...[this.syncMs, known("syncMs")].filter((ms) => !Number.isNaN(ms)));
    return {
      syncMs: Number.isFinite(syncMs) ? syncMs : null,
      delayMs: Math.max(this.delayMs(), known("delayMs") || 0),
    };
  }

  /** Returns the samples and events after a time on this member's clock. */
  since(afterMs: number): HistoryView {
    const first = Math.max(0, this.taken - samplesMax);
    const places = Array.from({ length: this.taken - first }, (_, at) => (first + at) % samplesMax).filter(
      (place) => (this.samples.atMs[place] as number) > afterMs,
    );
    const values = (column: Column): readonly number[] =>
      places.map((place) => this.samples[column][place] as number);
    return {
      samples: {
        atMs: values("atMs"),
        term: values("term"),
        commit: values("commit"),
        syncMs: values("syncMs").map((ms) => (Number.isNaN(ms) ? null : rounded(ms))),
        delayMs: values("delayMs").map(rounded),
      },
      events: this.events.filter(({ atMs }) => atMs > afterMs),
    };
  }

  private sample(term: number, commit: number): void {
    const place = this.taken++ % samplesMax;
    const now = {
      atMs: this.instruments.wallNow(),
      term,
      commit,
      syncMs: this.syncMs,
      delayMs: this.delayMs(),
    };
    for (const column of columns) this.samples[column][place] = now[column];
    this.syncMs = Number.NaN;
    this.delay?.reset();
  }

  private delayMs(): number {
    return this.delay?.figureMs("max") ?? 0;
  }

  /** Without a quorum a member campaigns several times a second: that is one event that lasts. */
  private noteCampaign(term: number): void {
    const last = this.events.at(-1);
    if (last?.kind !== "campaign") this.record({ kind: "campaign", term });
    else
      this.events[this.events.length - 1] = { ...last, term, forMs: this.instruments.wallNow() - last.atMs };
  }

  private noteMember(event: MemberEvent): void {
    switch (event.kind) {
      case "leader-changed":
        this.leadAtMs = this.instruments.wallNow();
        this.term = event.term;
        if (event.lead !== 0) this.record({ kind: "leader", lead: idText(event.lead) });
        return;
      case "quorum-lost":
      case "disk-stalled":
        this.record({ kind: event.kind });
        return;
      case "quorum-regained":
        this.record({ kind: event.kind, forMs: event.lostMs });
        return;
      case "disk-recovered":
        this.record({ kind: event.kind, forMs: event.afterMs });
        return;
      case "paused":
        if (event.pausedMs >= pauseMsMin) this.record({ kind: event.kind, forMs: event.pausedMs });
        return;
      case "isolated":
        this.record({ kind: event.on ? "isolated" : "reinstated" });
        return;
      case "snapshot-restored":
        this.record({ kind: "restored" });
        return;
      default:
        return;
    }
  }

  private record(event: Pick<EventView, "kind"> & Partial<EventView>): void {
    if (this.events.length === eventsMax) this.events.shift();
    this.events.push({
      atMs: this.instruments.wallNow(),
      term: this.term,
      lead: "",
      reason: null,
      by: "",
      forMs: 0,
      ...event,
    });
  }
}

function rounded(ms: number): number {
  return Math.round(ms * 100) / 100;
}
