/**
 * Rules about links between members that both run. The member that complains is rarely at fault, so the complaints of one
 * period are taken together, and the fewest members that explain them are named.
 */

import type { ConnectionError } from "@quorate/foundation";
import {
  countOf,
  formatDurationMs,
  type LogFinding,
  listOf,
  makeFinding,
  maxOf,
  mergeRepeats,
  minOf,
} from "../finding.ts";
import type { History } from "../history/history.ts";
import { isLostContact, lastContactOf, type Silence } from "../history/silences.ts";
import {
  around,
  eventsIn,
  firstWhere,
  groupsWithin,
  lengthOf,
  momentsOf,
  SpanSet,
  SpansByName,
} from "../history/spans.ts";
import { clientOf } from "../problems/remedies.ts";
import { isConfirmed, isOngoing, isSeenFromBothSides, networkSilences } from "./open-silences.ts";
import { Explained } from "./rule.ts";

/** Silences that begin within this time of each other, or that overlap, have one cause. */
const togetherMs = 2000;
/** A shorter loss of contact is a busy moment, unless it recurs. */
const lostMsMin = 1000;
/** etcd drops and redials streams routinely, and a first connection may take a few attempts. */
const redialMsMin = 3000;
const recurrencesMin = 5;
/** A member loses its leader up to this long before it reports the broken link. */
const noticeMs = 10_000;

/** Members that run and have no contact with each other. */
export function brokenLinks(
  history: History,
  earlier: readonly LogFinding[],
): readonly (LogFinding | null)[] {
  const silences = networkSilences(history, earlier).filter(
    (silence) => isSeenFromBothSides(history, silence) && !silence.errors.has("dns"),
  );
  const dns = new Explained(earlier, ["dns"]);
  const links = Map.groupBy(silences, ({ hearer, silent }) => `${hearer}\n${silent}`);
  const recurring = new Set(
    [...links.values()]
      .filter(
        (own) =>
          groupsWithin(
            own.map(({ begin }) => begin),
            togetherMs,
          ).length >= recurrencesMin,
      )
      .flat(),
  );
  const spans = new SpansByName(
    silences.map((silence) => ({ ...silence, member: `${silence.hearer}\n${silence.silent}` })),
  );
  const isMutual = (silence: Silence): boolean =>
    (history.product === "quorate" || silence.errors.has("timeout")) &&
    spans.overlaps(`${silence.silent}\n${silence.hearer}`, silence);
  const serious = silences.filter(
    (silence) =>
      (isLong(history, silence) ||
        (isLostContact(silence) && (recurring.has(silence) || isMutual(silence)))) &&
      !dns.blames(silence.hearer, silence) &&
      !dns.blames(silence.silent, silence),
  );
  return mergeRepeats(episodesOf(history, serious).map((episode) => linkFinding(history, episode)));
}

function isLong(history: History, silence: Silence): boolean {
  if (history.product === "quorate" && isLostContact(silence))
    return silence.toMs - (silence.end === "heard" ? lastContactOf(silence) : silence.fromMs) >= lostMsMin;
  if (history.product === "quorate" && countOf(silence.complaints) < 3) return false;
  return (
    isConfirmed(history, silence) &&
    lengthOf(silence) >= (silence.errors.has("timeout") ? lostMsMin : redialMsMin)
  );
}

/** Groups silences that began together or ended together. etcd's members notice one fault up to 30 s apart. */
function episodesOf(history: History, silences: readonly Silence[]): readonly (readonly Silence[])[] {
  const episodes: Silence[][] = [];
  let toMs = Number.NEGATIVE_INFINITY;
  for (const silence of silences) {
    const last = episodes.at(-1)?.at(-1);
    const isOverlapping =
      silence.fromMs < toMs && (history.product === "etcd" || Math.abs(silence.toMs - toMs) <= togetherMs);
    const isTogether = last !== undefined && (silence.fromMs - last.fromMs <= togetherMs || isOverlapping);
    if (!isTogether) episodes.push([]);
    episodes.at(-1)?.push(silence);
    toMs = isTogether ? Math.max(toMs, silence.toMs) : silence.toMs;
  }
  return episodes;
}

function linkFinding(history: History, episode: readonly Silence[]): LogFinding | null {
  const directions = new Set(episode.map(({ hearer, silent }) => `${silent}\n${hearer}`));
  const fromMs = minOf(episode, lastContactOf);
  const toMs = maxOf(episode, (silence) => silence.toMs);
  const isFullySeen = episode.every(({ silent, hearer }) =>
    [silent, hearer].every((name) => history.covers(name, fromMs)),
  );
  const vacancies = history.vacancies.slice(
    firstWhere(history.vacancies, (vacancy) => vacancy.fromMs >= fromMs - noticeMs),
    firstWhere(history.vacancies, (vacancy) => vacancy.fromMs > toMs),
  );
  const leaderless = new Set(
    vacancies.filter((vacancy) => lengthOf(vacancy) >= redialMsMin).map(({ member }) => member),
  );
  // etcd may take 30 s to report a lost peer, but a member that has lost its leader is missing one too.
  const isOneWay =
    isFullySeen &&
    episode.every(
      ({ hearer, silent }) =>
        !directions.has(`${hearer}\n${silent}`) && !(history.product === "etcd" && leaderless.has(silent)),
    );
  const ends = fewestCovering(episode.map(({ hearer, silent }) => [hearer, silent]));
  const stranded = ends.filter((name) => leaderless.has(name));
  const members = history.product === "etcd" && stranded.length > 0 ? stranded : ends;
  const others = [...new Set(episode.flatMap(({ hearer, silent }) => [hearer, silent]))]
    .filter((name) => !members.includes(name))
    .sort();
  const ignoredVotes = eventsIn(history.of("ignores-vote"), { fromMs, toMs }).filter(({ peer }) =>
    members.includes(peer),
  );
  const duration = episode.some((silence) => isOngoing(history, silence))
    ? "until the logs end"
    : `for ${formatDurationMs(toMs - fromMs)}`;
  const errors = new Set(episode.flatMap((silence) => [...silence.errors]));
  return makeFinding(isOneWay ? "one-way-link" : "cut-off", {
    severity: "warning",
    confidence: isFullySeen && new Set(episode.map(({ hearer }) => hearer)).size > 1 ? "high" : "medium",
    title: `${isOneWay ? oneWayTitle(episode, members) : partitionTitle(members, others)} ${duration}`,
    members,
    cause: causeOf(isOneWay, errors),
    remedy: [
      `${clientOf(history.product)} member list   # the peer URLs`,
      `nc -vz HOST PORT   # the peer port, from ${members[0]} to ${others[0] ?? members[1]} and back`,
      "ping -M do -s 1400 HOST   # shows a path with too small an MTU",
    ],
    evidence: [...episode.flatMap(({ complaints }) => complaints), ...ignoredVotes],
    fromMs,
    toMs,
  });
}

function causeOf(isOneWay: boolean, errors: ReadonlySet<ConnectionError>): string {
  if (errors.has("refused"))
    return "connections are refused although both processes run: the advertised peer URL is not the address that the member listens on, or a firewall or proxy rejects them";
  return isOneWay
    ? "the link works in one direction only: a firewall rule, a wrong route or MTU, or an advertised address that others cannot reach"
    : "the network between them is partitioned while their processes run: a switch, a firewall rule or a changed address";
}

function partitionTitle(members: readonly string[], others: readonly string[]): string {
  if (others.length === 0) return `${listOf(members)} could not reach each other`;
  return `${listOf(members)} ${members.length === 1 ? "was" : "were"} partitioned from ${listOf(others)}`;
}

function oneWayTitle(episode: readonly Silence[], members: readonly string[]): string {
  const hearers = [...new Set(episode.map(({ hearer }) => hearer))].sort();
  const silents = [...new Set(episode.map(({ silent }) => silent))].sort();
  if (hearers.length > 1 && silents.length > 1)
    return `the links of ${listOf(members)} worked in one direction only`;
  return `one-way link: ${listOf(hearers)} lost contact with ${listOf(silents)}, but not the reverse,`;
}

/** The fewest members that have a part in every pair; both ends if a single link remains. */
export function fewestCovering(pairs: readonly (readonly [string, string])[]): readonly string[] {
  const found: string[] = [];
  let left = [...new Map(pairs.map((pair) => [pair.join("\n"), pair])).values()];
  while (left.length > 0) {
    const counts = [...Map.groupBy(left.flat(), (name) => name)].sort(
      ([, one], [, other]) => other.length - one.length,
    );
    const chosen = counts.slice(0, counts.length === 2 ? 2 : 1).map(([name]) => name);
    found.push(...chosen);
    left = left.filter((pair) => !pair.some((name) => chosen.includes(name)));
  }
  return found.sort();
}

const attemptsWithinMs = 60_000;
const attemptsMin = 3;
/** Requests that arrive closer together had been queued. */
const attemptsApartMs = 20;
/** A member that has just started or was just added may campaign before it receives the leader's first heartbeat. */
const joiningMs = 10_000;

/** One member keeps starting elections while the others have a leader. */
export function disruptiveMember(
  history: History,
  earlier: readonly LogFinding[],
): readonly (LogFinding | null)[] {
  const explained = new Explained(earlier);
  const added = new SpansByName(
    history.of("member-added").map(({ peer, atMs }) => ({ member: peer, ...around(atMs, 0, joiningMs) })),
  );
  const won = new Set(history.leaderChanges.map(({ event }) => event.term));
  const signs = history
    .of("candidate", "ignores-vote")
    .filter(({ kind, term }) => kind !== "candidate" || !won.has(term));
  const suspects = Map.groupBy(signs, ({ kind, member, peer }) => (kind === "candidate" ? member : peer));
  return Array.from(suspects, ([name, all]) => {
    // A leader whose log just ends may be gone.
    const lastMs = new Map(history.members.map((member) => [member.name, member.lastMs]));
    const led = new SpanSet(
      history.leaderships
        .filter(({ member }) => member !== name)
        .map(({ member, fromMs, toMs }) => ({ fromMs, toMs: Math.min(toMs, lastMs.get(member) ?? toMs) })),
    );
    const stranded = new SpanSet(
      history.vacancies.filter((vacancy) => vacancy.member === name && lengthOf(vacancy) > joiningMs),
    );
    const isJoining = (atMs: number): boolean =>
      added.overlaps(name, around(atMs)) || history.isAway(name, around(atMs, joiningMs, 0));
    const own = all.filter(
      ({ kind, atMs }) =>
        (kind === "ignores-vote" || led.overlaps(around(atMs))) &&
        !explained.during(around(atMs)) &&
        (!isJoining(atMs) || stranded.overlaps(around(atMs))),
    );
    const runs = groupsWithin(own, attemptsWithinMs).filter((run) =>
      [...Map.groupBy(run, ({ member }) => member).values()].some(
        (some) => momentsOf(some, attemptsApartMs) >= attemptsMin,
      ),
    );
    return makeFinding("restless-member", {
      severity: "warning",
      confidence: "medium",
      title: `${name} kept starting elections while the others had a leader`,
      members: [name],
      cause:
        "it does not receive the leader's heartbeats, although its own messages arrive: its link is broken in one direction, or it is overloaded",
      remedy: [
        `${clientOf(history.product)} endpoint status --cluster   # compare terms and leaders`,
        `nc -vz HOST PORT   # the peer port of ${name}, from the leader`,
      ],
      evidence: runs.flat(),
    });
  });
}
