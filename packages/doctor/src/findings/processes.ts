/**
 * Rules about processes: killed, left down, stalled, restarted together, or back with less than they had.
 */

import type { LogEvent } from "../event.ts";
import {
  andAgain,
  countOf,
  formatDurationMs,
  type LogFinding,
  listOf,
  makeFinding,
  maxOf,
  minOf,
} from "../finding.ts";
import type { History } from "../history/history.ts";
import type { Incarnation } from "../history/incarnations.ts";
import type { Silence } from "../history/silences.ts";
import { around, firstIn, groupsWithin, lengthOf, SpanSet } from "../history/spans.ts";
import { hasWarningsOnly } from "../history/warnings-only.ts";
import { clientOf, replaceMember } from "../problems/remedies.ts";
import { beganInPause, unexplainedSilences } from "./open-silences.ts";
import { Explained, strangersIn } from "./rule.ts";

function isUnfinished({ start, joined, exit, last }: Incarnation): boolean {
  return start !== null && joined === null && exit === null && last.level !== "fatal";
}

/** The unfinished starts directly before one that repaired the data. A damaged database can crash a start without a log line. */
function crashesBeforeRepairs(runs: readonly Incarnation[]): readonly Incarnation[] {
  let isNextRepaired = false;
  return runs.toReversed().filter((run) => {
    const isExplained = isNextRepaired && isUnfinished(run);
    const joinedMs = run.joined?.atMs ?? Infinity;
    isNextRepaired =
      isExplained ||
      run.events.some(({ problem, atMs }) => problem === "repaired-from-peers" && atMs <= joinedMs);
    return isExplained;
  });
}

/** Members that keep exiting while they start, without logging an error, or that did so until they repaired their data. */
export function crashLoop(history: History): readonly (LogFinding | null)[] {
  return history.members.map(({ name }) => {
    const runs = history.incarnationsOf(name);
    const latest = runs.slice(runs.findLastIndex((run) => !isUnfinished(run)) + 1);
    // The latest attempt may still be starting.
    const isOver = latest.length < 2;
    const attempts = isOver ? crashesBeforeRepairs(runs) : latest;
    return makeFinding("failed", {
      severity: isOver ? "warning" : "critical",
      confidence: "medium",
      title: isOver
        ? `${name} exited while it started, without logging an error, until it repaired its data`
        : `${name} exits while it starts, without logging an error (${attempts.length} attempts)`,
      members: [name],
      cause:
        "its exit status shows why: SIGBUS or SIGSEGV means a damaged database file; SIGKILL means too little memory, or a startup probe that does not wait long enough",
      remedy: [
        "systemctl status UNIT   # the exit status; on Kubernetes: kubectl describe pod",
        "dmesg -T | tail   # on its machine",
        `${clientOf(history.product)} endpoint health --cluster`,
      ],
      evidence: attempts.flatMap(({ start, last }) => [...(start === null ? [] : [start]), last]),
      ...(!isOver && { toMs: history.toMs }),
    });
  });
}

/** Processes that exited without logging a shutdown or an error. */
export function killedMember(
  history: History,
  earlier: readonly LogFinding[],
): readonly (LogFinding | null)[] {
  const explained = new Explained(earlier, ["failed", "damaged-data", "killed"]);
  const absences = history.absences.filter(
    ({ member, after, fromMs }) =>
      after?.exit === null &&
      !(explained.blames(member, around(fromMs)) && explained.has(after.last)) &&
      // The fatal line is the better explanation, even if no rule knows it.
      after.last.level !== "fatal",
  );
  return Array.from(
    Map.groupBy(absences, ({ member }) => member),
    ([name, own]) => {
      const times = new SpanSet(own);
      const isDown = history.isMissing(name);
      const silences = history.silencesAbout(name).filter((silence) => times.overlaps(silence));
      const errors = new Set(silences.flatMap((silence) => [...silence.errors]));
      // The host of a killed process closes its connections and refuses new ones.
      const isFrozen =
        isDown &&
        own.length === 1 &&
        (errors.has("timeout") || errors.has("no-route")) &&
        !errors.has("refused");
      const mayBeFrozen = isDown && own.length === 1 && !errors.has("refused") && !errors.has("closed");
      if (!isFrozen && hasWarningsOnly(history.by(name))) return unloggedExit(history, name, silences);
      const wasLeader = history.leaderships.some(
        ({ member, end, toMs }) => member === name && end === null && times.overlaps(around(toMs)),
      );
      const subject = `${name}${wasLeader ? ", the leader," : ""}`;
      const restarts = own.flatMap(({ toMs, after }) => {
        const next = history.incarnationAt(name, toMs);
        return next === after ? [] : (next?.start ?? []);
      });
      const health = `${clientOf(history.product)} endpoint health --cluster`;
      return makeFinding(isFrozen ? "down" : "killed", {
        severity: "warning",
        confidence: errors.has("refused") || (restarts.length > 0 && silences.length > 0) ? "high" : "medium",
        title:
          isFrozen || mayBeFrozen
            ? `${subject} stopped logging and responding`
            : `${subject} exited without logging a shutdown${own.length > 1 ? ` ${own.length} times` : ""}${isDown ? ", and is down" : ", and was started again"}`,
        members: [name],
        cause: isFrozen
          ? "its machine is down, or its process is frozen or paused; if its log was only truncated, the network to it may be partitioned"
          : `it was killed (kill -9, the out-of-memory killer, a failed liveness probe), or its machine lost power${mayBeFrozen ? "; a frozen process would look the same" : ""}`,
        remedy: [
          ...(isFrozen
            ? [
                `check that the machine of ${name} is up and that the process is not stopped (state T or D in ps)`,
              ]
            : []),
          "dmesg -T | grep -i -e oom -e killed   # on its machine; on Kubernetes: kubectl describe pod",
          ...(isDown && !isFrozen ? [`start ${name} again`] : []),
          health,
        ],
        evidence: [
          ...own.flatMap(({ after }) => after?.last ?? []),
          ...silences.flatMap(({ complaints }) => complaints),
          ...restarts,
        ],
        fromMs: minOf(own, ({ fromMs }) => fromMs),
        toMs: maxOf(own, ({ toMs }) => toMs),
      });
    },
  );
}

/** A log of warnings need not show a shutdown, so its absence is no sign of a kill. */
function unloggedExit(history: History, name: string, silences: readonly Silence[]): LogFinding | null {
  if (!history.isMissing(name)) return null;
  return makeFinding("down", {
    severity: "warning",
    confidence: maxOf(silences, lengthOf) < 2 * leftDownMs ? "low" : "medium",
    title: `${name} stopped logging and responding`,
    members: [name],
    cause: "it was killed, shut down or restarted; its log has only warnings, which do not show which",
    remedy: [`check whether ${name} runs`, `${clientOf(history.product)} endpoint health --cluster`],
    evidence: silences.flatMap(({ complaints }) => complaints),
    toMs: history.toMs,
  });
}

/** A member that is back sooner was only restarted. */
const leftDownMs = 5000;

/** Members that were shut down and not started again while the others ran on. */
export function stoppedMember(history: History): readonly (LogFinding | null)[] {
  return history.members.map(({ name }) => {
    const exit = history.incarnationsOf(name).at(-1)?.exit;
    if (exit?.kind !== "stopped" || !history.isDown(name) || history.roster.former.has(name)) return null;
    const missed = history
      .silencesAbout(name)
      .filter(({ end, toMs }) => end === "open" || (end !== "heard" && toMs - exit.atMs >= leftDownMs));
    if (missed.length === 0) return null;
    return makeFinding("down", {
      severity: "warning",
      confidence: history.toMs - exit.atMs >= leftDownMs ? "high" : "low",
      title: `${name} was shut down and has not started again`,
      members: [name],
      cause:
        "an operator or its supervisor sent it a signal to stop; until it is back, the cluster tolerates one failure less",
      remedy: [`start ${name} again`, `${clientOf(history.product)} endpoint health --cluster`],
      evidence: [exit, ...missed.flatMap(({ complaints }) => complaints)],
      toMs: history.toMs,
    });
  });
}

/** A supervisor that stops a member this often within this time is not deploying it. */
const stopsMin = 4;
const stopsWithinMs = 600_000;

/** Members that are stopped soon after every start. */
export function repeatedlyStopped(history: History): readonly (LogFinding | null)[] {
  return history.members.map(({ name }) => {
    const exits = history
      .incarnationsOf(name)
      .slice(0, -1)
      .flatMap(({ exit }) => (exit?.kind === "stopped" ? [exit] : []));
    const stops = groupsWithin(exits, stopsWithinMs).findLast(({ length }) => length >= stopsMin);
    if (stops === undefined) return null;
    const lengthMs = maxOf(stops, ({ atMs }) => atMs) - minOf(stops, ({ atMs }) => atMs);
    return makeFinding("restart-loop", {
      severity: "warning",
      confidence: "medium",
      title: `${name} was shut down and restarted ${stops.length} times within ${formatDurationMs(lengthMs)}`,
      members: [name],
      cause:
        "something keeps sending it a signal to stop: a failing liveness probe, a watchdog or a deployment tool",
      remedy: [
        "journalctl -u UNIT   # who stops it; on Kubernetes: kubectl describe pod",
        `${clientOf(history.product)} endpoint health --cluster`,
      ],
      evidence: stops,
    });
  });
}

/** Every log ends with its member's exit, so no member is left to miss the others. */
export function stoppedCluster(history: History): LogFinding | null {
  const stops = history.members.flatMap(({ name }) => {
    const exit = history.incarnationsOf(name).at(-1)?.exit;
    return exit?.kind === "stopped" && exit.atMs >= history.shutdownMs && !history.roster.former.has(name)
      ? [exit]
      : [];
  });
  if (stops.length === 0) return null;
  const names = stops.map(({ member }) => member);
  return makeFinding("down", {
    severity: "warning",
    confidence: "medium",
    title: `${listOf(names)} ${names.length === 1 ? "was" : "were"} shut down, and the logs show no later start`,
    members: names,
    cause:
      "an operator or a supervisor sent a signal to stop; unless later logs are missing, the cluster serves nothing",
    remedy: [`start ${listOf(names)} again`, `${clientOf(history.product)} endpoint health --cluster`],
    evidence: stops,
    toMs: history.toMs,
  });
}

/** A shorter stall that no other member noticed is a busy moment, unless it recurs. */
const longStallMs = 1000;
const stallsMin = 3;

/** Processes that stalled. */
export function stalledMember(history: History): readonly (LogFinding | null)[] {
  // A silence that outlasts a stall by far belongs to another finding. Those of etcd may lack the line that ends them.
  const unexplained = new Set(history.product === "etcd" ? [] : unexplainedSilences(history));
  return Array.from(
    Map.groupBy(history.pauses, ({ member }) => member),
    ([name, pauses]) => {
      const reports = pauses.map(({ event }) => event);
      const isReported = reports.some(({ kind }) => kind === "held-up");
      const silences = history
        .silencesAbout(name)
        .filter((silence) => beganInPause(history, silence) && !unexplained.has(silence));
      const times = isReported ? countOf(reports) : pauses.length;
      const hadEffect =
        silences.length > 0 ||
        history.leaderChanges.some(
          ({ previous, event }) => previous === name && history.isPaused(name, around(event.atMs, 1000, 0)),
        );
      if (!hadEffect && times < stallsMin && maxOf(pauses, lengthOf) < longStallMs) return null;
      return makeFinding("held-up", {
        severity: "warning",
        confidence: isReported ? "high" : "medium",
        title: `the process of ${name} stalled for ${isReported ? "" : "at least "}${formatDurationMs(maxOf(pauses, lengthOf))}${andAgain(times - 1)}`,
        members: [name],
        cause:
          "it was paused (SIGSTOP, a debugger, a migrated or suspended virtual machine), swapped out, starved of CPU or blocked by its disk",
        remedy: [
          "vmstat 1   # on its machine: swapping (si, so), I/O wait (wa), stolen time (st)",
          `${clientOf(history.product)} endpoint status --cluster`,
        ],
        evidence: [...reports, ...silences.flatMap(({ complaints }) => complaints)],
        fromMs: minOf(pauses, ({ fromMs }) => fromMs),
        toMs: maxOf(pauses, ({ toMs }) => toMs),
      });
    },
  );
}

const restartsWithinMs = 60_000;
/** A new member's log holds only its configuration. */
const newLogEntriesMax = 10;

/** All members restarted within a minute, and most of them were down at the same time. */
export function restartedTogether(history: History): readonly (LogFinding | null)[] {
  const names = history.members.map(({ name }) => name).filter((name) => !history.roster.former.has(name));
  const restarts = history.incarnations
    .flatMap((run) => (run.start !== null && isRestart(history, run) ? [run.start] : []))
    .sort((one, other) => one.atMs - other.atMs);
  // Before a log that begins with a start, the process may have run until just then.
  const wasDown = (name: string, atMs: number): boolean =>
    history.isAway(name, around(atMs)) && history.incarnationAt(name, atMs) !== undefined;
  const waves = groupsWithin(restarts, restartsWithinMs).filter(
    (wave) =>
      names.length > Math.max(1, history.roster.size / 2) &&
      names.every((name) => wave.some(({ member }) => member === name)) &&
      wave.some(({ atMs }) => names.filter((name) => wasDown(name, atMs)).length * 2 > history.roster.size),
  );
  const [first] = waves;
  // A restore requires all members to restart.
  if (first === undefined || history.recreation !== null) return [];
  const lengthMs = maxOf(first, ({ atMs }) => atMs) - minOf(first, ({ atMs }) => atMs);
  return [
    makeFinding("restarted-together", {
      severity: "warning",
      confidence: "high",
      title: `${listOf(names)} all restarted within ${formatDurationMs(lengthMs)}${andAgain(waves.length - 1)}`,
      members: names,
      cause:
        "an upgrade, a timer or a power failure hit all members at once, so the cluster had no quorum meanwhile",
      remedy: [
        `restart one member at a time, and before the next run: ${clientOf(history.product)} endpoint health --cluster`,
      ],
      evidence: waves.flat(),
    }),
  ];
}

function isRestart(history: History, run: Incarnation): boolean {
  const isFirst = history.incarnationsOf(run.member)[0] === run;
  return !isFirst || run.events.some(({ kind, index }) => kind === "opened" && index > newLogEntriesMax);
}

/** What a member reported this long before its exit was on its disk. */
const durableAfterMs = 1000;

/** A member restarted with a shorter log than it had before. */
export function lostEntries(
  history: History,
  earlier: readonly LogFinding[],
): readonly (LogFinding | null)[] {
  const strangers = strangersIn(earlier);
  const changes = history.of("member-removed", "removed", "config");
  return history.members.map(({ name }) => {
    const runs = strangers.has(name) ? [] : history.incarnationsOf(name);
    const losses = runs.flatMap((run, at): readonly (readonly [LogEvent, LogEvent])[] => {
      const before = runs[at - 1];
      const opened = run.events.find(({ kind }) => kind === "opened");
      if (before === undefined || opened === undefined) return [];
      // A member that is replaced under its old name starts empty.
      if (opened.index === 0 && firstIn(changes, { fromMs: before.toMs - durableAfterMs, toMs: run.fromMs }))
        return [];
      const durable = before.events.filter(({ atMs }) => atMs <= before.toMs - durableAfterMs);
      const index = maxOf(durable, (event) => event.index);
      const known = durable.find((event) => event.index === index);
      return known === undefined || index <= opened.index ? [] : [[known, opened]];
    });
    const [known, opened] = losses[0] ?? [];
    const confidence = history.members.length > 1 ? "high" : "medium";
    return makeFinding("lost-entries", {
      severity: "critical",
      confidence,
      title: `${name} had entries up to ${known?.index}, and restarted with only ${opened?.index}${andAgain(losses.length - 1)}`,
      members: [name],
      cause:
        "its disk acknowledged syncs that it did not perform, or its data directory was emptied or replaced by an older copy",
      remedy: replaceMember(history.product, name, confidence),
      evidence: losses.flat(),
    });
  });
}
