/**
 * The history of a cluster: all members' events in one order, and the periods that rules reason about.
 */

import type { EventKind, LogEvent, Product } from "../event.ts";
import type { ReadLogs, ReadMember } from "../log-reader.ts";
import { causalOrder } from "./causal-order.ts";
import { type ClockEstimate, compareClocks } from "./clocks.ts";
import { type Incarnation, incarnationsOf, isShutdownNoise } from "./incarnations.ts";
import {
  type LeaderChange,
  type Leadership,
  leaderChangesOf,
  leadershipsOf,
  type Vacancy,
  vacanciesOf,
} from "./leadership.ts";
import { movedTo, ownOrder } from "./own-order.ts";
import { type Pause, pausesOf } from "./pauses.ts";
import { withoutEarlierCluster } from "./recreation.ts";
import { type Roster, rosterOf } from "./roster.ts";
import { lastContactOf, type Silence, silencesOf } from "./silences.ts";
import { around, firstWhere, type Span, SpansByName } from "./spans.ts";
import { withImpliedBeginning } from "./truncated-start.ts";
import { withImpliedRestarts } from "./warnings-only.ts";

/** A member whose log was read, with the estimate of its clock. */
export type HistoryMember = ReadMember & { readonly clock: ClockEstimate };

/** A period in which a member's process was down or still starting. */
export type Absence = Span & {
  readonly member: string;
  /** The incarnation that ended; null if the member's log begins with the start. */
  readonly after: Incarnation | null;
};

/** A member counts as gone when others miss it and its log ends this much earlier than theirs. */
const goneMs = 1000;
/** A starting member may replay its log for this long after it has first heard a peer. */
const replayMs = 1000;
/** Members that are shut down within this time of each other are shut down together. */
const shutdownTogetherMs = 10_000;

/** All lists are sorted by time, and all times are corrected for clock offsets. */
export class History {
  readonly members: readonly HistoryMember[];
  /** The product whose commands the remedies use. */
  readonly product: Product;
  readonly events: readonly LogEvent[];
  readonly fromMs: number;
  readonly toMs: number;
  /** See {@link ReadLogs.detailFromMs}. */
  readonly detailFromMs: number | null;
  /** See {@link ReadLogs.lacksEventCodes}. */
  readonly lacksEventCodes: boolean;
  readonly roster: Roster;
  readonly incarnations: readonly Incarnation[];
  readonly leaderships: readonly Leadership[];
  readonly vacancies: readonly Vacancy[];
  readonly leaderChanges: readonly LeaderChange[];
  readonly silences: readonly Silence[];
  readonly pauses: readonly Pause[];
  readonly absences: readonly Absence[];
  /** Lines whose time lies before that of the preceding line, by `ms`. */
  readonly clockSteps: readonly LogEvent[];
  /** The start after which the cluster had been bootstrapped again or restored; null if there is none. */
  readonly recreation: LogEvent | null;
  /** When the shutdown of all running members began, with which the logs end; Infinity if they do not. */
  readonly shutdownMs: number;
  private readonly byName: ReadonlyMap<string, HistoryMember>;
  private readonly byKind: ReadonlyMap<EventKind, readonly LogEvent[]>;
  private readonly byMember: ReadonlyMap<string, readonly LogEvent[]>;
  private readonly runs: ReadonlyMap<string, readonly Incarnation[]>;
  private readonly bySilent: ReadonlyMap<string, readonly Silence[]>;
  private readonly paused: SpansByName;
  private readonly away: SpansByName;
  private readonly excerpts: ReadonlySet<string>;
  private readonly missing: ReadonlySet<string>;

  constructor(logs: ReadLogs) {
    const own = ownOrder(logs.events);
    const { byMember, recreation } = withoutEarlierCluster(
      new Map(
        Array.from(withImpliedRestarts(own.byMember), ([name, events]) => [
          name,
          withImpliedBeginning(events),
        ]),
      ),
      logs.members,
    );
    const clocks = compareClocks(logs.members, [...byMember.values()].flat());
    const offsetOf = (name: string): number => clocks.get(name)?.offsetMs ?? 0;
    const corrected = (event: LogEvent): LogEvent => movedTo(event, event.atMs - offsetOf(event.member));
    this.members = logs.members
      .map((member) => correctMember(member, clocks.get(member.name)))
      .sort((one, other) => (one.name < other.name ? -1 : 1));
    this.byName = new Map(this.members.map((member) => [member.name, member]));
    this.product = this.members.some(({ product }) => product === "quorate") ? "quorate" : "etcd";
    this.detailFromMs = logs.detailFromMs;
    this.lacksEventCodes = logs.lacksEventCodes;
    this.clockSteps = own.clockSteps.map(corrected);
    this.recreation = recreation === null ? null : corrected(recreation);

    const ordered = causalOrder(new Map(Array.from(byMember, ([name, all]) => [name, all.map(corrected)])));
    this.shutdownMs = finalShutdownOf(this.incarnationsIn(ordered));
    this.runs = this.incarnationsIn(
      ordered.filter((event) => event.atMs < this.shutdownMs || !isShutdownNoise(event)),
    );
    this.incarnations = [...this.runs.values()].flat();
    const kept = new Set(this.incarnations.flatMap(({ events }) => events));
    this.events = ordered.filter((event) => kept.has(event));
    this.byKind = Map.groupBy(this.events, ({ kind }) => kind);
    this.byMember = Map.groupBy(this.events, ({ member }) => member);
    const isContext = ({ kind }: LogEvent): boolean =>
      ["started", "heard", "follows", "leader", "progress"].includes(kind);
    this.excerpts = new Set([...this.byName.keys()].filter((name) => !this.by(name).some(isContext)));
    this.roster = rosterOf([...this.byName.keys()], this.events);
    this.fromMs = this.members.reduce((least, { firstMs }) => Math.min(least, firstMs), Infinity);
    this.toMs = this.members.reduce((most, { lastMs }) => Math.max(most, lastMs), ordered.at(-1)?.atMs ?? 0);

    this.silences = sorted(
      this.members.flatMap(({ name, product }) => silencesOf(this.by(name), product, this.toMs)),
    );
    this.bySilent = Map.groupBy(this.silences, ({ silent }) => silent);
    const claims = sorted(this.incarnations.flatMap((run) => leadershipsOf(run, run.toMs)));
    this.pauses = sorted(
      this.members.flatMap((member) =>
        pausesOf({
          member,
          events: this.by(member.name),
          silences: this.silencesAbout(member.name),
          leaderships: claims,
        }),
      ),
    );
    this.paused = new SpansByName(this.pauses);
    this.missing = new Set(this.members.map(({ name }) => name).filter((name) => this.hasVanished(name)));
    this.absences = sorted(this.members.flatMap(({ name }) => this.absencesOf(name)));
    this.away = new SpansByName([...this.pauses, ...this.absences]);
    this.leaderships = sorted(this.incarnations.flatMap((run) => leadershipsOf(run, this.exitMsOf(run))));
    this.vacancies = sorted(this.incarnations.flatMap((run) => vacanciesOf(run, this.exitMsOf(run)))).filter(
      ({ fromMs }) => fromMs < this.shutdownMs,
    );
    this.leaderChanges = leaderChangesOf(this.of("leader", "follows"));
  }

  /** The events of some kinds. */
  of(...kinds: readonly EventKind[]): readonly LogEvent[] {
    const [only, second] = kinds;
    if (only !== undefined && second === undefined) return this.byKind.get(only) ?? [];
    const wanted = new Set(kinds);
    return this.events.filter(({ kind }) => wanted.has(kind));
  }

  /** The events of a member. */
  by(name: string): readonly LogEvent[] {
    return this.byMember.get(name) ?? [];
  }

  /** The incarnations of a member. */
  incarnationsOf(name: string): readonly Incarnation[] {
    return this.runs.get(name) ?? [];
  }

  /** The latest incarnation of a member that had begun at a time. */
  incarnationAt(name: string, atMs: number): Incarnation | undefined {
    const runs = this.incarnationsOf(name);
    return runs[firstWhere(runs, ({ fromMs }) => fromMs > atMs) - 1];
  }

  /** The silences in which a member is the silent one. */
  silencesAbout(name: string): readonly Silence[] {
    return this.bySilent.get(name) ?? [];
  }

  /** Whether a member's log was read. */
  isRead(name: string): boolean {
    return this.byName.has(name);
  }

  /** Whether a member's log reaches back to a time, or to the start of its process. */
  covers(name: string, atMs: number): boolean {
    const member = this.byName.get(name);
    if (member === undefined) return false;
    return member.firstMs <= atMs || (this.incarnationsOf(name)[0]?.start ?? null) !== null;
  }

  /** Whether a member's log is a few lines of complaints, which count for more than the same lines in a whole log. */
  isExcerpt(name: string): boolean {
    return this.excerpts.has(name);
  }

  /** Whether a member's log ends without an exit while the others lose contact with it. */
  isMissing(name: string): boolean {
    return this.missing.has(name);
  }

  /** Whether a member's process has exited where the logs end, other than in the final shutdown of all. */
  isDown(name: string): boolean {
    const last = this.incarnationsOf(name).at(-1);
    if (last === undefined) return false;
    return last.exit === null
      ? this.isMissing(name)
      : last.end === "failed" || last.exit.atMs < this.shutdownMs;
  }

  /** Whether a member wrote a line while it was starting, when etcd replays old changes. */
  isStarting({ member, atMs }: LogEvent): boolean {
    const run = this.incarnationAt(member, atMs);
    return run !== undefined && run.start !== null && atMs <= (run.joined ?? run.last).atMs + replayMs;
  }

  /** Whether a member stalled during a span. */
  isPaused(name: string, span: Span): boolean {
    return this.paused.overlaps(name, span);
  }

  /** The period that overlaps a span and in which a member was down, starting or stalled. */
  awayIn(name: string, span: Span): Span | undefined {
    return this.away.find(name, span);
  }

  /** Whether a member was down, starting or stalled during a span. */
  isAway(name: string, span: Span): boolean {
    return this.away.overlaps(name, span);
  }

  /** When an incarnation stopped taking part; the end of the logs if it did not, since a healthy member writes little. */
  exitMsOf({ member, end, exit, toMs }: Incarnation): number {
    if (exit !== null) return exit.atMs;
    if (end === "open" && !this.isMissing(member)) return this.toMs;
    // A killed process ran at least until its peers last heard from it.
    const silences = this.silencesAbout(member);
    const silence = silences[firstWhere(silences, ({ fromMs }) => fromMs >= toMs)];
    const runs = this.incarnationsOf(member);
    const nextMs = runs[firstWhere(runs, ({ fromMs }) => fromMs > toMs)]?.fromMs ?? this.toMs;
    return silence === undefined || silence.fromMs > nextMs ? toMs : Math.max(toMs, lastContactOf(silence));
  }

  private incarnationsIn(events: readonly LogEvent[]): ReadonlyMap<string, readonly Incarnation[]> {
    const groups = Map.groupBy(events, ({ member }) => member);
    return new Map(
      this.members.map(({ name, lastMs }) => [name, incarnationsOf(groups.get(name) ?? [], lastMs)]),
    );
  }

  private absencesOf(member: string): readonly Absence[] {
    const runs = this.incarnationsOf(member);
    const backMs = (run: Incarnation | undefined): number => {
      if (run === undefined) return this.toMs;
      // A member that cannot reach any peer has finished starting once it logs that.
      const complaint = run.events.find(({ kind }) => kind === "unreachable" || kind === "unheard");
      return Math.min(run.joined?.atMs ?? run.toMs, complaint?.atMs ?? Infinity);
    };
    const [first] = runs;
    const beforeLog =
      (first?.start ?? null) === null
        ? []
        : [{ member, after: null, fromMs: -Infinity, toMs: backMs(first) }];
    const exits = runs
      .map((run, at) => ({ member, after: run, fromMs: this.exitMsOf(run), toMs: backMs(runs[at + 1]) }))
      .filter(({ after }) => after.end !== "open" || this.isMissing(member));
    return [...beforeLog, ...exits];
  }

  /** Whether a member is gone. A healthy member writes little, so the end of its log alone does not show it. */
  private hasVanished(name: string): boolean {
    const run = this.incarnationsOf(name).at(-1);
    if (run !== undefined && run.end !== "open") return false;
    const misses = this.missesOf(name);
    const [first] = misses;
    if (first === undefined) return false;
    const requests = this.of("ignores-vote", "refuses-vote", "votes");
    if (requests.some(({ peer, atMs }) => peer === name && atMs > first.fromMs + goneMs)) return false;
    const lastMs = this.byName.get(name)?.lastMs ?? 0;
    const isReplaced = this.of("leader").some(({ member, atMs }) => member !== name && atMs > lastMs);
    if (this.toMs - lastMs <= goneMs && !(isReplaced && first.fromMs >= lastMs)) return false;
    const errors = new Set(misses.flatMap((silence) => [...silence.errors]));
    if (errors.has("refused")) return true;
    if (errors.has("tls") || errors.has("rejected") || (errors.has("dns") && !errors.has("closed")))
      return false;
    // If other members still have contact with it, those that lost contact are partitioned from it.
    const witnesses = this.members.filter(
      ({ name: other }) =>
        other !== name &&
        this.covers(other, first.fromMs) &&
        this.missesOf(other).length === 0 &&
        (this.incarnationsOf(other).at(-1)?.exit?.atMs ?? Infinity) > first.fromMs &&
        !this.isPaused(other, around(first.fromMs, goneMs, 0)),
    );
    return new Set(misses.map(({ hearer }) => hearer)).size * 2 > witnesses.length;
  }

  /** The silences that began after a member's last line and never ended, unless it misses the hearer too. */
  private missesOf(name: string): readonly Silence[] {
    const lastMs = this.byName.get(name)?.lastMs ?? 0;
    const isUnresolved = ({ end }: Silence): boolean => end === "open" || end === "interrupted";
    return this.silencesAbout(name).filter(
      (silence) =>
        isUnresolved(silence) &&
        lastContactOf(silence) > lastMs - goneMs &&
        // A member that has just resumed reports all its peers as silent.
        !this.isPaused(silence.hearer, around(silence.fromMs, goneMs, 0)) &&
        (silence.errors.has("refused") ||
          !this.silencesAbout(silence.hearer).some(({ hearer, end }) => hearer === name && end === "open")),
    );
  }
}

function correctMember(member: ReadMember, clock: ClockEstimate | undefined): HistoryMember {
  const offsetMs = clock?.offsetMs ?? 0;
  return {
    ...member,
    firstMs: member.firstMs - offsetMs,
    lastMs: member.lastMs - offsetMs,
    gaps: member.gaps.map(({ fromMs, toMs }) => ({ fromMs: fromMs - offsetMs, toMs: toMs - offsetMs })),
    clock: clock ?? { offsetMs, uncertaintyMs: 0, zoneMs: 0 },
  };
}

/** The beginning of the chain of shutdowns that ends the logs; Infinity if a member runs on after it. */
function finalShutdownOf(runs: ReadonlyMap<string, readonly Incarnation[]>): number {
  const lasts = [...runs.values()].flatMap((own) => own.slice(-1));
  if (lasts.some(({ end }) => end === "open")) return Infinity;
  const stops = lasts.flatMap(({ exit, toMs }) =>
    exit?.kind === "stopped" ? [{ fromMs: exit.atMs, toMs }] : [],
  );
  let beginMs = Infinity;
  for (const { fromMs, toMs } of sorted(stops).toReversed()) {
    if (beginMs !== Infinity && beginMs - toMs > shutdownTogetherMs) break;
    beginMs = fromMs;
  }
  return beginMs;
}

function sorted<Item extends Span>(spans: readonly Item[]): readonly Item[] {
  return spans.toSorted((one, other) => (one.fromMs === other.fromMs ? 0 : one.fromMs - other.fromMs));
}
