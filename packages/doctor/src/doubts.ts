/**
 * What keeps the doctor from calling a cluster healthy: trouble that no rule explains, and positive evidence that is missing.
 */

import type { EventKind, LogEvent } from "./event.ts";
import { countOf, evidenceOf, formatDurationMs, type LogFinding, listOf, maxOf } from "./finding.ts";
import { reasonOf } from "./findings/elections.ts";
import { isOngoing, isWaitForNewVoter, unexplainedSilences } from "./findings/open-silences.ts";
import { Explained } from "./findings/rule.ts";
import { isMaintenance } from "./findings/slowness.ts";
import type { History } from "./history/history.ts";
import { showsLeader } from "./history/leadership.ts";
import { isId } from "./history/roster.ts";
import { around, endOf, lengthOf, momentsOf, SpanSet } from "./history/spans.ts";
import type { Doubt } from "./judgement.ts";
import { lifeCycleProblems } from "./problems/life-cycle.ts";
import { clientOf } from "./problems/remedies.ts";

/** Kinds of events that need a finding. Rules and doubts of their own judge the other kinds. */
const troubleKinds: ReadonlySet<EventKind> = new Set([
  "failed",
  "damaged",
  "problem",
  "symptom",
  "unrecognized",
  "tls",
  "wrong-cluster",
  "hashes-differ",
  "backup-failed",
]);

const liveCheck = "quorate doctor --cluster --endpoints ADDRESS   # queries the running members";
const errorLinesMax = 10;
const otherLinesMax = 3;
/** Requests fail and connections are rejected for this long around a restart, a leader change or a membership change. */
const operationMs = 10_000;
/** A shorter time without a leader, or without contact, needs no explanation if an operation is near. */
const glitchMs = 3000;

/** The doubts about a history, the most telling first. */
export function doubtsOf(history: History, findings: readonly LogFinding[]): readonly Doubt[] {
  const explained = new Set(findings.flatMap(({ events }) => events));
  const found = new Explained(findings);
  const operations = operationsOf(history);
  const open = history.events.filter((event) => {
    const { kind, level, atMs } = event;
    if (explained.has(event) || kind === "removed") return false;
    if (lifeCycleProblems.get(event.problem)?.isOnlyWhileLasting === true) return false;
    const isExcused = (ms: number): boolean => operations.overlaps(around(ms)) || found.during(around(ms));
    if (kind === "symptom" && level !== "fatal" && isExcused(atMs) && isExcused(endOf(event))) return false;
    return level === "fatal" || troubleKinds.has(kind);
  });
  const isError = ({ kind, level }: LogEvent): boolean =>
    kind === "failed" || level === "fatal" || level === "error";
  return [
    eventCodeDoubt(history),
    errorDoubt(open.filter(isError)),
    orderDoubt(history),
    ...leaderlessDoubts(history),
    silenceDoubt(history, operations),
    ...exitDoubts(history),
    electionDoubt(history),
    latencyDoubt(history, operations),
    warningDoubt(open.filter((event) => !isError(event))),
    summaryDoubt(history),
    missingLogsDoubt(history, findings),
    evidenceDoubt(history),
  ].filter((doubt) => doubt !== null);
}

/** The periods around starts, exits, leader changes and membership changes. */
function operationsOf(history: History): SpanSet {
  // etcd logs past membership changes again while it starts.
  const changes = history
    .of("hands-over", "member-added", "member-removed")
    .filter((event) => !history.isStarting(event));
  const elections = history.leaderChanges.filter(({ previous }) => previous !== "").map(({ event }) => event);
  // The first request of a member that joins a running cluster may time out.
  const formedMs = history.leaderChanges[0]?.event.atMs ?? Infinity;
  const exits = history.incarnations.flatMap(({ exit }) => exit ?? []);
  return new SpanSet([
    ...history.vacancies.filter((vacancy) => isWaitForNewVoter(history, vacancy)),
    ...[...changes, ...elections, ...exits].map(({ atMs }) => around(atMs, glitchMs, operationMs)),
    ...history.incarnations.flatMap(({ start, events }) =>
      start === null
        ? []
        : {
            fromMs: start.atMs - glitchMs,
            toMs: (events.find(showsLeader) ?? start).atMs + (start.atMs > formedMs ? operationMs : glitchMs),
          },
    ),
  ]);
}

/** The worst lines, one of each wording and member, with the number of lines like it. */
function worstLines(events: readonly LogEvent[], countMax: number): Doubt["evidence"] {
  const alike = Map.groupBy(
    events,
    ({ member, text }) => `${member} ${text.slice(0, 120).replaceAll(/[\da-f]{6,}|\d+/g, "")}`,
  );
  const rank = ({ level }: LogEvent): number => ["fatal", "error", "warning", "info", "debug"].indexOf(level);
  return Array.from(alike.values(), (same) => ({ ...(same[0] as LogEvent), count: countOf(same) }))
    .sort((one, other) => rank(one) - rank(other))
    .slice(0, countMax)
    .map(evidenceOf);
}

function writersOf(events: readonly LogEvent[]): string {
  return listOf([...new Set(events.map(({ member }) => member))].sort());
}

function eventCodeDoubt({ lacksEventCodes }: History): Doubt | null {
  if (!lacksEventCodes) return null;
  return {
    reason: "no line of Quorate has an event code, so none was recognized",
    evidence: [],
    collect: ["logs of Quorate 0.6.0 or later, with the field event of each line"],
    isAlwaysShown: true,
  };
}

function errorDoubt(errors: readonly LogEvent[]): Doubt | null {
  const evidence = worstLines(errors, errorLinesMax);
  const [worst] = evidence;
  if (worst === undefined) return null;
  const fatal = errors.filter(({ kind, level }) => kind === "failed" || level === "fatal");
  const hidden = worstLines(errors, Infinity).length - evidence.length;
  const what =
    fatal.length > 0 ? `${writersOf(fatal)} logged a fatal error` : `${writersOf(errors)} logged errors`;
  return {
    reason: `${what} that no rule explains: ${worst.text.slice(0, 200)}${hidden > 0 ? ` (${hidden} more kinds of errors are not shown)` : ""}`,
    evidence,
    collect: [`the 100 lines before ${worst.place}, and the system log of that machine (journalctl -k)`],
    isAlwaysShown: true,
  };
}

function warningDoubt(warnings: readonly LogEvent[]): Doubt | null {
  const evidence = worstLines(warnings, 2 * otherLinesMax);
  const [worst] = evidence;
  if (worst === undefined) return null;
  return {
    reason: `${writersOf(warnings)} logged warnings that no rule explains: ${worst.text.slice(0, 200)}`,
    evidence,
    collect: [],
  };
}

function leaderlessDoubts(history: History): readonly Doubt[] {
  const serious = history.vacancies.filter((vacancy) => {
    const { member, end, isAtStart, toMs } = vacancy;
    if (history.roster.former.has(member) || isWaitForNewVoter(history, vacancy)) return false;
    const isLast =
      end === null && history.incarnationAt(member, toMs) === history.incarnationsOf(member).at(-1);
    if (isLast) return toMs < history.shutdownMs || lengthOf(vacancy) > glitchMs;
    return !isAtStart && lengthOf(vacancy) > operationMs / 2;
  });
  return Array.from(
    Map.groupBy(serious, ({ member }) => member),
    ([name, own]) => ({
      reason:
        own.at(-1)?.end === null
          ? `${name} has no leader and reaches no quorum; the logs do not show whether it is partitioned or the others are down`
          : `${name} had no leader for ${formatDurationMs(maxOf(own, lengthOf))}, and the logs do not show why`,
      evidence: worstLines(
        own.flatMap(({ signs }) => signs),
        otherLinesMax,
      ),
      collect: [`the log of ${name} from before it lost its leader`, liveCheck],
    }),
  );
}

function silenceDoubt(history: History, operations: SpanSet): Doubt | null {
  const silences = unexplainedSilences(history).filter(
    (silence) => isOngoing(history, silence) || lengthOf(silence) > glitchMs || !operations.overlaps(silence),
  );
  const [longest] = silences.toSorted((one, other) => lengthOf(other) - lengthOf(one));
  if (longest === undefined) return null;
  const { hearer, silent } = longest;
  const length = lengthOf(longest) < 1000 ? "for a moment" : `for ${formatDurationMs(lengthOf(longest))}`;
  const when = isOngoing(history, longest) ? "where the logs end" : length;
  return {
    reason: `${hearer} could not reach ${silent} ${when}; a restart of ${silent} would look the same as a fault`,
    evidence: worstLines(
      silences.flatMap(({ complaints }) => complaints),
      otherLinesMax,
    ),
    collect: [`the log of ${silent} from that time`],
  };
}

function exitDoubts(history: History): readonly Doubt[] {
  return history.members.flatMap(({ name }): readonly Doubt[] => {
    const runs = history.incarnationsOf(name);
    const last = runs.at(-1);
    if (history.roster.former.has(name) || last === undefined) return [];
    if (history.isDown(name))
      return [
        {
          reason: `${name} is down where the logs end`,
          evidence: [evidenceOf(last.exit ?? last.last)],
          collect: [liveCheck],
        },
      ];
    // Others lost a member whose log begins with its next start.
    const start = runs[0]?.start ?? null;
    const lost = history
      .silencesAbout(name)
      .find(({ fromMs, begin }) => begin.kind === "unheard" && fromMs < (start?.atMs ?? 0));
    const wasKnown = history
      .of("heard", "follows")
      .some(({ peer, atMs }) => peer === name && atMs < (lost?.fromMs ?? 0));
    if (start === null || lost === undefined || !wasKnown) return [];
    return [
      {
        reason: `${name} restarted, and the log of its previous run is missing`,
        evidence: [lost.begin, start].map(evidenceOf),
        collect: [`the earlier log of ${name} (kubectl logs --previous, or its rotated files)`],
      },
    ];
  });
}

function electionDoubt(history: History): Doubt | null {
  const waits = new SpanSet(history.vacancies.filter((vacancy) => isWaitForNewVoter(history, vacancy)));
  const changes = history.leaderChanges.filter(
    (change) =>
      change.event.atMs < history.shutdownMs &&
      !waits.overlaps(around(change.event.atMs)) &&
      reasonOf(history, change) === "timeout",
  );
  const last = changes.at(-1);
  if (last === undefined) return null;
  return {
    reason: `the leader was lost ${changes.length === 1 ? "once" : `${changes.length} times`}, and the logs do not show why`,
    evidence: changes.slice(-otherLinesMax).map(({ event }) => evidenceOf(event)),
    collect: [
      `the log of ${last.previous || "the previous leader"} from that time, and the load on its machine`,
    ],
  };
}

const slowMomentsMin = 3;
const slowRequestMs = 1000;

function latencyDoubt(history: History, operations: SpanSet): Doubt | null {
  const slow = history
    .of("slow-request", "slow-disk", "late-heartbeat", "held-up")
    .filter((event) => !operations.overlaps(around(event.atMs)) && !isMaintenance(event));
  const slowestMs = maxOf(slow, ({ ms }) => ms);
  const isAllThatIsShown = slow.length > 0 && history.of("follows", "leader", "progress").length === 0;
  if (momentsOf(slow, 1000) < slowMomentsMin && slowestMs < slowRequestMs && !isAllThatIsShown) return null;
  const worst = slow.toSorted((one, other) => other.ms - one.ms);
  return {
    reason: `${writersOf(slow)} logged ${countOf(slow) === 1 ? "a slow operation" : `${countOf(slow)} slow operations`} (up to ${formatDurationMs(slowestMs)}); the usual cause is a slow disk or too little CPU, here or on the leader, and the logs do not show which`,
    evidence: worstLines(worst, otherLinesMax),
    collect: [
      "iostat -x 1; vmstat 1   # on each machine",
      `${clientOf(history.product)} endpoint status --cluster`,
      liveCheck,
    ],
  };
}

function orderDoubt({ clockSteps, recreation }: History): Doubt | null {
  if (recreation !== null)
    return {
      reason: `${recreation.member} started again from empty or restored data, so earlier elections were not compared`,
      evidence: [evidenceOf(recreation)],
      collect: ["the logs from that start on"],
    };
  const [step] = clockSteps;
  if (step === undefined) return null;
  return {
    reason: `the times in the log of ${step.member} step back by ${formatDurationMs(step.ms)}: its clock was set, or the log was edited`,
    evidence: [evidenceOf(step)],
    collect: [`chronyc tracking   # on ${step.member}`],
  };
}

function summaryDoubt({ detailFromMs }: History): Doubt | null {
  if (detailFromMs === null) return null;
  const time = new Date(detailFromMs).toISOString();
  return {
    reason: `the logs hold too many events, so before ${time} only fatal errors and known problems were examined`,
    evidence: [],
    collect: [`quorate doctor --logs FILE… --until ${time}   # examines the earlier part`],
    isAlwaysShown: true,
  };
}

function missingLogsDoubt(history: History, findings: readonly LogFinding[]): Doubt | null {
  const { names, voters, former, isComplete, size } = history.roster;
  const read = history.members.map(({ name }) => name);
  const missing = names.filter((name) => !history.isRead(name));
  // A member may write under its name while the others know it by its ID.
  const unlisted = read.filter((name) => !voters.includes(name) && !former.has(name) && !isId(name));
  const isCovered = missing.every(isId) && missing.length <= unlisted.length;
  if (isCovered && (isComplete || read.length >= size)) return null;
  const others = missing.length > 0 && isComplete ? listOf(missing) : "the other members";
  return {
    reason: `the ${read.length === 1 ? "log" : "logs"} of ${listOf(read)} alone cannot show that the cluster is healthy`,
    evidence: [],
    collect: [`the logs of ${others}, for the same period`, liveCheck],
    isAlwaysShown: findings.some(({ confidence }) => confidence !== "high"),
  };
}

function evidenceDoubt(history: History): Doubt | null {
  const quiet = history.members.filter(({ name }) => {
    const events = history.incarnationsOf(name).at(-1)?.events ?? [];
    // Replaying the log after a start logs progress without a quorum.
    const hasProgress = events[0]?.kind !== "started" && events.some(({ kind }) => kind === "progress");
    return !history.roster.former.has(name) && !hasProgress && !events.some(showsLeader);
  });
  if (quiet.length === 0 && history.members.length > 0) return null;
  return {
    reason: `no line shows that ${listOf(quiet.map(({ name }) => name))} had a leader or applied a change`,
    evidence: [],
    collect: ["logs at level info that reach back to the last start or election", liveCheck],
  };
}
