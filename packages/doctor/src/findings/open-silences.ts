/**
 * Selects the silences that need an explanation of their own: those that no restart, pause or rejection accounts for.
 */

import type { LogFinding } from "../finding.ts";
import type { History } from "../history/history.ts";
import type { Vacancy } from "../history/leadership.ts";
import { isId, isMemberName } from "../history/roster.ts";
import { isLostContact, lastContactOf, type Silence } from "../history/silences.ts";
import { around, eventsIn, lengthOf, momentsOf } from "../history/spans.ts";
import { Explained } from "./rule.ts";

/** Peers notice an exit this much before it is logged, at most. */
const beforeExitMs = 2000;
/** Members reconnect within this time after one of them is back. */
const reconnectMs = 10_000;
/** A process that resumes finds its connections broken within this time. */
const afterPauseMs = 1000;

/** A member that was added has this long to start. */
export const startupMs = 60_000;

/** Rules whose findings mean that connections are rejected, or that a process is gone. */
const rejectionRules = ["certificate", "wrong-cluster", "removed-member"];

/** The silences that neither the members' absences nor a removal explain. */
export function unexplainedSilences(history: History): readonly Silence[] {
  // etcd reports some failures by URL as well as by ID.
  const hasNames = new Set(
    history.silences.filter(({ silent }) => isMemberName(silent)).map(({ hearer }) => hearer),
  );
  return history.silences.filter(
    (silence) =>
      (isMemberName(silence.silent) || !hasNames.has(silence.hearer)) && !isOrdinary(history, silence),
  );
}

/** The unexplained silences in which the network or the peer failed, rather than a handshake. */
export function networkSilences(history: History, earlier: readonly LogFinding[]): readonly Silence[] {
  const rejections = new Explained(earlier, rejectionRules);
  return unexplainedSilences(history).filter(
    (silence) =>
      !silence.errors.has("tls") &&
      !silence.errors.has("rejected") &&
      !rejections.blames(silence.silent, silence) &&
      !rejections.blames(silence.hearer, silence) &&
      !silence.complaints.some((complaint) => rejections.has(complaint)),
  );
}

/** Whether contact was still missing when the hearer's log ended. */
export function isOngoing(history: History, silence: Silence): boolean {
  const { end, hearer, toMs, fromMs } = silence;
  if (end !== "interrupted") return end === "open" && !history.isMissing(hearer);
  // A silence that began just before the hearer's shutdown is probably part of the same operation.
  const isLastRun = history.incarnationAt(hearer, fromMs) === history.incarnationsOf(hearer).at(-1);
  return isLastRun && toMs - fromMs > reconnectMs;
}

/** Whether the silent member's own log shows what it did during a silence. */
export function isSeenFromBothSides(
  history: History,
  { silent, fromMs, end, lastComplaintMs }: Silence,
): boolean {
  return history.covers(silent, end === "open" ? history.toMs : Math.max(fromMs, lastComplaintMs - 1000));
}

/** Whether the silent member had just been added, so that it may not have been started yet. */
export function isJustAdded(history: History, { silent, fromMs }: Silence): boolean {
  const span = around(fromMs, startupMs, beforeExitMs);
  const additions = eventsIn(history.of("member-added"), span).filter(({ peer }) => peer === silent);
  // A member without a leader logs only the configuration, with the new member's ID.
  const listings = eventsIn(history.of("config"), span).filter(
    ({ text }) => isId(silent) && text.includes(`"${silent}"`),
  );
  const added = [...additions, ...listings].find((event) => !history.isStarting(event));
  return (
    added !== undefined &&
    !eventsIn(history.of("heard"), { fromMs: added.atMs, toMs: fromMs }).some(({ peer }) => peer === silent)
  );
}

/** Whether a member had no leader only until a new voter started, as when a cluster grows from one member to two. */
export function isWaitForNewVoter(history: History, vacancy: Vacancy): boolean {
  if (vacancy.end === null || lengthOf(vacancy) > startupMs) return false;
  return eventsIn(history.of("member-added"), around(vacancy.fromMs, reconnectMs, 0)).some(
    (added) => !history.isStarting(added) && history.isAway(added.peer, around(vacancy.fromMs)),
  );
}

/** Whether a silence rests on more than one failed probe, whose success on the next attempt would not be logged. */
export function isConfirmed(history: History, silence: Silence): boolean {
  return (
    isLostContact(silence) || momentsOf(silence.complaints, 1000) > 1 || history.isExcerpt(silence.hearer)
  );
}

/** Whether the silent member was stalled when a silence began. The pauses of etcd are inferred, and have no exact start. */
export function beganInPause(history: History, silence: Silence): boolean {
  const toMs = history.product === "etcd" ? silence.toMs : silence.fromMs;
  return history.isPaused(silence.silent, { fromMs: lastContactOf(silence), toMs });
}

function isOrdinary(history: History, silence: Silence): boolean {
  const { hearer, silent, fromMs, toMs, end } = silence;
  const isShort = lengthOf(silence) <= reconnectMs;
  if (end !== "heard" && history.roster.former.has(silent) && (isShort || !history.isRead(silent)))
    return true;
  if (end !== "heard" && history.roster.former.has(hearer) && isShort) return true;
  if (end === "heard" && lengthOf(silence) <= startupMs && isJustAdded(history, silence)) return true;
  if (end === "interrupted" && isShort && toMs >= history.shutdownMs) return true;
  const onset = { fromMs: lastContactOf(silence), toMs: Math.min(toMs, fromMs + beforeExitMs) };
  if (isShort && history.isPaused(hearer, { fromMs: onset.fromMs - afterPauseMs, toMs: fromMs })) return true;
  // A stall during a silence is not its cause.
  const awayFromMs = history.awayIn(silent, onset)?.fromMs;
  if (awayFromMs === undefined) return false;
  if (history.isPaused(silent, around(awayFromMs)) && !beganInPause(history, silence)) return false;
  return history.isAway(silent, around(toMs, reconnectMs, 0));
}
