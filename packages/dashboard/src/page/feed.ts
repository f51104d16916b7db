/**
 * Keeps the page's data up to date. It polls once a second while the tab is visible, and not at all while it is hidden.
 * Histories are fetched incrementally.
 */

import { errorMessage } from "@quorate/foundation";
import type {
  ClusterHistory,
  ClusterView,
  EventView,
  FindingView,
  HistoryView,
  SamplesView,
} from "../view.ts";
import { type Api, ApiError } from "./api.ts";

/** Histories and findings change slowly. */
const slowPolls = 5;
const keptMs = 3_600_000;
/** A member responds within milliseconds; data older than this are stale. */
export const staleAfterMs = 3500;
/** Smaller changes of a clock's offset are ignored. */
const clockStepMs = 500;

/** The state of the page's connection to its member. */
export type Contact =
  | { readonly kind: "first-look" | "live" | "login" }
  | { readonly kind: "starting" | "lost" | "denied"; readonly message: string };

/** A member's history, with its times on the browser's clock. */
export type MemberHistory = { readonly samples: SamplesView; readonly events: readonly EventView[] };

/** The data of one login. */
export class Feed {
  contact: Contact = { kind: "first-look" };
  cluster: ClusterView | null = null;
  findings: readonly FindingView[] | null = null;
  /** By member. */
  readonly past = new Map<string, MemberHistory>();
  /** The member's public health status, shown before a login. */
  health = "";
  /** The time of the member's last response. */
  answeredAtMs: number = Date.now();
  private readonly ahead = new Map<string, number>();
  private readonly api: Api;
  private readonly onNews: () => void;
  private readonly onRejected: () => void;
  private polls = 0;
  private isAsking = false;

  /** `onRejected` is called when the member asks for a login. */
  constructor(api: Api, onNews: () => void, onRejected: () => void) {
    this.onRejected = onRejected;
    this.api = api;
    this.onNews = onNews;
  }

  /** Whether {@link cluster} may be out of date. Nothing may then be concluded from it. */
  get isStale(): boolean {
    return this.contact.kind !== "live" || Date.now() - this.answeredAtMs > staleAfterMs;
  }

  /** Reloads everything immediately, after an action. */
  refresh(): void {
    this.polls = 0;
    this.poll();
  }

  /** How far a member's clock is ahead of the browser's, estimated from its responses. */
  aheadMs(id: string): number {
    return this.ahead.get(id) ?? 0;
  }

  private noteClocks({ members }: ClusterView): void {
    for (const { id, view, ageMs } of members) {
      if (view === null || ageMs === null) continue;
      const aheadMs = view.nowMs + ageMs - this.answeredAtMs;
      // Response times vary, and that must not shift the times of events.
      if (Math.abs(aheadMs - (this.ahead.get(id) ?? Infinity)) > clockStepMs) this.ahead.set(id, aheadMs);
    }
  }

  /** Call it once a second. */
  poll(): void {
    // Ages grow with or without a response. A background tab does not poll, but its title is visible.
    this.onNews();
    if (document.hidden || this.isAsking) return;
    this.isAsking = true;
    void (this.contact.kind === "login" ? this.pollHealth() : this.pollCluster()).finally(() => {
      this.isAsking = false;
      this.onNews();
    });
  }

  private async pollCluster(): Promise<void> {
    try {
      this.cluster = await this.api.get<ClusterView>("/dashboard/cluster");
      this.answeredAtMs = Date.now();
      this.noteClocks(this.cluster);
      this.contact = { kind: "live" };
    } catch (error) {
      this.noteFailure(error);
      return;
    }
    const isSlowTurn = this.polls++ % slowPolls === 0;
    if (!isSlowTurn) return;
    this.onNews();
    await Promise.all([
      this.askHistory().catch(() => undefined),
      this.api.get<readonly FindingView[]>("/dashboard/findings").then(
        (findings) => {
          this.findings = findings;
        },
        () => {
          this.findings = null;
        },
      ),
    ]);
  }

  private async pollHealth(): Promise<void> {
    this.health = await this.api.get("/health").then(
      () => "This member is healthy.",
      (error: unknown) => {
        if (error instanceof ApiError && error.status === 403) this.noteFailure(error);
        return `This member is not healthy: ${errorMessage(error)}`;
      },
    );
  }

  private noteFailure(error: unknown): void {
    const status = error instanceof ApiError ? error.status : 0;
    if (status === 401) this.onRejected();
    else if (status === 403) {
      this.cluster = null;
      this.contact = { kind: "denied", message: errorMessage(error) };
    } else if (status === 503) {
      this.answeredAtMs = Date.now();
      this.contact = { kind: "starting", message: errorMessage(error) };
    } else this.contact = { kind: "lost", message: errorMessage(error) };
  }

  private async askHistory(): Promise<void> {
    const after = [...this.past].map(([id, { samples }]) => `${id}:${samples.atMs.at(-1) ?? 0}`).join();
    const { members } = await this.api.get<ClusterHistory>(`/dashboard/history?after=${after}`);
    for (const [id, news] of Object.entries(members)) this.past.set(id, joined(this.past.get(id), news));
  }
}

/** Appends new history to the known history, and drops what is too old. */
function joined(known: MemberHistory | undefined, news: HistoryView): MemberHistory {
  if (known === undefined) return news;
  const last = news.samples.atMs.at(-1) ?? known.samples.atMs.at(-1) ?? 0;
  const first = known.samples.atMs.findIndex((atMs) => atMs > last - keptMs);
  const from = first < 0 ? known.samples.atMs.length : first;
  const column = <Name extends keyof SamplesView>(name: Name): SamplesView[Name] =>
    [...known.samples[name].slice(from), ...news.samples[name]] as unknown as SamplesView[Name];
  const lastEvent = known.events.at(-1)?.atMs ?? 0;
  return {
    samples: {
      atMs: column("atMs"),
      term: column("term"),
      commit: column("commit"),
      syncMs: column("syncMs"),
      delayMs: column("delayMs"),
    },
    events: [
      ...known.events.filter(({ atMs }) => atMs > last - keptMs),
      ...news.events.filter(({ atMs }) => atMs > lastEvent),
    ],
  };
}
