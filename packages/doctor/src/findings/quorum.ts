/**
 * The rule about a lost quorum.
 */

import { formatDurationMs, type LogFinding, listOf, makeFinding, mergeRepeats } from "../finding.ts";
import type { History } from "../history/history.ts";
import type { Vacancy } from "../history/leadership.ts";
import type { Silence } from "../history/silences.ts";
import { around, firstIn, lengthOf, SpanSet, SpansByName } from "../history/spans.ts";
import { clientOf } from "../problems/remedies.ts";
import { isOngoing, isWaitForNewVoter, networkSilences } from "./open-silences.ts";

/** A shorter time without a leader is an election. */
const outageMsMin = 3000;
const shutdownMsMax = 10_000;

/** No leader can be elected, because half of the voters or more are down or cannot reach each other. */
export function lostQuorum(history: History, earlier: readonly LogFinding[]): readonly (LogFinding | null)[] {
  // Without its log, a peer that does not refuse connections may be fine while the hearer is partitioned.
  // A hearer that one peer refuses is not partitioned, so its other closed connections count too.
  const all = networkSilences(history, earlier);
  const refusals = new SpansByName(
    all
      .filter(({ errors }) => errors.has("refused"))
      .map((silence) => ({ ...silence, member: silence.hearer })),
  );
  // etcd may log no failed attempt for 30 s. Until then, the likeliest reason for a closed connection is an exit.
  const isUnprobed = ({ complaints, errors }: Silence): boolean =>
    history.product === "etcd" &&
    !errors.has("timeout") &&
    complaints.every(({ kind }) => kind === "unheard");
  const silences = all.filter(
    (silence) =>
      history.covers(silence.silent, silence.fromMs) ||
      silence.errors.has("refused") ||
      (silence.errors.has("closed") && (refusals.overlaps(silence.hearer, silence) || isUnprobed(silence))),
  );
  const unheard = new SpansByName(silences.map((silence) => ({ ...silence, member: linkOf(silence) })));
  const leaders = history.members.map(({ name }) => ({
    name,
    led: new SpanSet(history.leaderships.filter(({ member }) => member === name)),
  }));
  const leaderless = new SpansByName(history.vacancies);
  const outages: Outage[] = [];
  for (const vacancy of history.vacancies) {
    const { member, end } = vacancy;
    const isLast =
      end === null && history.incarnationAt(member, vacancy.toMs) === history.incarnationsOf(member).at(-1);
    const isReported = vacancy.signs.some(({ kind }) => kind === "no-quorum");
    const isLong = isReported || lengthOf(vacancy) >= outageMsMin;
    const isAfterCrash = isLong && history.roster.voters.some((name) => history.isMissing(name));
    const isCutShort = vacancy.toMs < history.toMs && lengthOf(vacancy) < shutdownMsMax && !isAfterCrash;
    // It is normal to wait for the other members to start, and to be the last one that is shut down.
    if (isLast ? isCutShort : vacancy.isAtStart || !isLong || isWaitForNewVoter(history, vacancy)) continue;
    const moment = around(isLast ? vacancy.toMs : (vacancy.fromMs + vacancy.toMs) / 2);
    // The others may have had a leader until all were shut down.
    const isShutDown = isLast && history.incarnationsOf(member).at(-1)?.end === "stopped";
    const lateMs = Math.max(vacancy.fromMs + outageMsMin, vacancy.toMs - shutdownMsMax);
    const span = isShutDown ? { fromMs: Math.min(lateMs, vacancy.toMs), toMs: vacancy.toMs } : moment;
    if (leaders.some(({ name, led }) => name !== member && led.overlaps(span))) continue;
    const lost = history.roster.voters.filter(
      (name) =>
        name !== member &&
        (history.isAway(name, moment) || unheard.overlaps(linkOf({ hearer: member, silent: name }), moment)),
    );
    if (lost.length * 2 < history.roster.size || history.roster.former.has(member)) continue;
    // Running members that miss no leader have one, even if their logs begin after its election.
    const content = lost.filter(
      (name) =>
        history.covers(name, moment.fromMs) &&
        !history.isAway(name, moment) &&
        !leaderless.overlaps(name, vacancy),
    );
    if ((lost.length - content.length) * 2 < history.roster.size) continue;
    const last = outages.at(-1);
    if (last !== undefined && vacancy.fromMs <= last.vacancy.toMs) last.signs.push(vacancy.signs);
    else outages.push({ vacancy, lost, isOngoing: isLast, signs: [vacancy.signs] });
  }
  const ongoing = silences.filter((silence) => isOngoing(history, silence));
  return mergeRepeats(outages.map((outage) => outageFinding(history, outage, ongoing)));
}

type Outage = {
  readonly vacancy: Vacancy;
  readonly lost: readonly string[];
  readonly isOngoing: boolean;
  readonly signs: Vacancy["signs"][];
};

function linkOf({ hearer, silent }: Pick<Silence, "hearer" | "silent">): string {
  return `${hearer}\n${silent}`;
}

function outageFinding(history: History, outage: Outage, ongoing: readonly Silence[]): LogFinding | null {
  const { vacancy, lost, signs } = outage;
  const { size } = history.roster;
  const client = clientOf(history.product);
  const isSeen = lost.every((name) => history.isRead(name));
  const complaints = outage.isOngoing
    ? ongoing.filter(({ silent }) => lost.includes(silent)).flatMap((silence) => silence.complaints)
    : [];
  const exits = lost.flatMap((name) => history.incarnationAt(name, vacancy.fromMs)?.exit ?? []);
  const firstLoss = firstIn(history.of("unheard"), around(vacancy.fromMs, outageMsMin));
  const needed = `${Math.floor(size / 2) + 1} of ${size} voters are needed`;
  const title = outage.isOngoing
    ? `${isSeen ? "there is" : `${vacancy.member} has`} no quorum: ${listOf(lost)} cannot be reached, and ${needed}`
    : `${isSeen ? "there was" : `${vacancy.member} had`} no quorum for ${formatDurationMs(lengthOf(vacancy))}: ${listOf(lost)} could not be reached, and ${needed}`;
  const guide =
    history.product === "etcd" ? "etcd's disaster recovery guide" : '"Lost majority" in docs/operations.md';
  return makeFinding("no-quorum", {
    severity: outage.isOngoing ? "critical" : "warning",
    confidence: isSeen ? "high" : "medium",
    title,
    members: lost,
    cause: isSeen
      ? "half of the voters or more are down, or cannot reach each other; without a leader no write succeeds"
      : `most likely their processes are down; the log of ${vacancy.member} would look the same if a firewall or proxy rejected its connections`,
    remedy: [
      ...(outage.isOngoing ? [`start ${listOf(lost)} again, or repair the network to them`] : []),
      `${client} endpoint health --cluster`,
      ...(outage.isOngoing ? [`if their disks are lost for good, see ${guide}`] : []),
    ],
    evidence: [
      ...signs.flat(),
      ...complaints,
      ...exits.filter(({ kind }) => kind === "stopped"),
      ...(firstLoss === undefined ? [] : [firstLoss]),
      ...(vacancy.end === null ? [] : [vacancy.end]),
    ],
    fromMs: vacancy.fromMs,
    toMs: vacancy.toMs,
  });
}
