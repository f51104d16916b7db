/**
 * Rules that need only one side of a link: peers that cannot be reached, and names that do not resolve.
 */

import { type ConnectionError, shellWord } from "@quorate/foundation";
import {
  type Confidence,
  formatDurationMs,
  type LogFinding,
  listOf,
  makeFinding,
  maxOf,
  minOf,
} from "../finding.ts";
import type { History } from "../history/history.ts";
import { isLostContact, type Silence } from "../history/silences.ts";
import { around, firstWhere, groupsWithin, lengthOf } from "../history/spans.ts";
import { clientOf } from "../problems/remedies.ts";
import { reasonOf } from "./elections.ts";
import {
  isConfirmed,
  isJustAdded,
  isOngoing,
  isSeenFromBothSides,
  networkSilences,
  startupMs,
} from "./open-silences.ts";
import { Explained } from "./rule.ts";

/** A restart takes about this long, so a shorter outage at the end of a log may be one. */
const restartMs = 10_000;
/** An outage that is over counts only if it was longer than a reboot. */
const rebootMs = 5 * 60_000;
/** An election that ends sooner after the loss of the leader began before it. */
const handoverMs = 50;
const outagesMin = 5;
const outagesWithinMs = 10 * 60_000;

const causes: readonly (readonly [ConnectionError, string])[] = [
  [
    "refused",
    "its host refuses connections to the peer port: the process is down, or it listens on another address than it advertises",
  ],
  [
    "no-route",
    "there is no route to its host: the machine is down, its address has changed, or a firewall rejects the traffic",
  ],
  [
    "timeout",
    "connections to it time out: its machine is down, its process is frozen, or a firewall or a network partition drops the traffic",
  ],
];
const unknownCause = "its process crashed, was killed or is frozen, or the network to it is partitioned";

/** Peers whose logs are missing and that others cannot reach. */
export function unreachablePeers(
  history: History,
  earlier: readonly LogFinding[],
): readonly (LogFinding | null)[] {
  const explained = new Explained(earlier, ["no-quorum", "dns"]);
  const silences = networkSilences(history, earlier).filter(
    (silence) =>
      !isSeenFromBothSides(history, silence) &&
      !silence.errors.has("dns") &&
      !explained.blames(silence.silent, silence) &&
      !explained.blames(silence.hearer, silence),
  );
  const isolated = [...Map.groupBy(silences, ({ hearer }) => hearer)].filter(([name, own]) => {
    const lasting = own.filter((silence) => isLasting(history, silence));
    // A member that has no leader either needs no second complaint about each peer.
    const isLeaderless = history.vacancies.some(({ member, end }) => member === name && end === null);
    return isMostPeers(history, isLeaderless && lasting.length > 0 ? own : lasting);
  });
  const rest = silences.filter(({ hearer }) => !isolated.some(([name]) => name === hearer));
  return [
    ...isolated.map(([name, own]) => isolatedFinding(history, name, own)),
    ...Array.from(
      Map.groupBy(rest, ({ silent }) => silent),
      ([name, own]) => peerFinding(history, name, own),
    ),
  ];
}

/** Whether a silence is too long for a restart, or is still going on. */
function isLasting(history: History, silence: Silence): boolean {
  const { errors, hearer } = silence;
  if (lengthOf(silence) >= rebootMs) return true;
  if (!isOngoing(history, silence) || !isConfirmed(history, silence)) return false;
  if (isJustAdded(history, silence)) return lengthOf(silence) >= startupMs;
  const hasFailedDial = errors.has("dns") || causes.some(([error]) => errors.has(error));
  return (hasFailedDial || lengthOf(silence) >= restartMs / 2) && !history.roster.former.has(hearer);
}

/** Whether one member misses so many peers, without any of them refusing it, that the fault is probably its own. */
function isMostPeers(history: History, own: readonly Silence[]): boolean {
  const ongoing = own.filter((silence) => isOngoing(history, silence));
  const peers = new Set(ongoing.map(({ silent }) => silent));
  // In an excerpt, two peers may be two of four. Then only a missing leader shows that they are all.
  const isLeaderless = history.vacancies.some(({ member, end }) => member === own[0]?.hearer && end === null);
  return (
    (history.roster.isComplete || isLeaderless) &&
    peers.size > 1 &&
    peers.size >= history.roster.size - 1 &&
    !ongoing.some(({ errors }) => errors.has("refused"))
  );
}

function isolatedFinding(history: History, name: string, own: readonly Silence[]): LogFinding | null {
  const peers = [...new Set(own.map(({ silent }) => silent))].sort();
  return makeFinding("cut-off", {
    severity: "warning",
    confidence: "medium",
    title: `${name} cannot reach any of its peers (${listOf(peers)}), so it has no quorum`,
    members: [name],
    cause: `most likely ${name} is partitioned from the network, or a firewall blocks the peer port; its log would look the same if the other machines were all down`,
    remedy: [
      `${clientOf(history.product)} endpoint health --cluster   # from another machine`,
      `nc -vz HOST PORT   # the peer port of ${peers[0]}, from ${name}`,
    ],
    evidence: own.flatMap(({ complaints }) => complaints),
    toMs: history.toMs,
  });
}

function peerFinding(history: History, name: string, all: readonly Silence[]): LogFinding | null {
  const lasting = all.filter((silence) => isLasting(history, silence));
  const outages = outagesOf(all);
  const asLeader = all.filter((silence) => hasCostLeadership(history, silence));
  const own = lasting.length > 0 ? lasting : outages >= outagesMin ? all : asLeader;
  const hearers = listOf([...new Set(own.map(({ hearer }) => hearer))].sort());
  const isDown = own.some((silence) => isOngoing(history, silence));
  const errors = new Set(own.flatMap((silence) => [...silence.errors]));
  const length = formatDurationMs(maxOf(own, lengthOf));
  const titles = {
    down: `${hearers} cannot reach ${name}`,
    long: `${hearers} could not reach ${name} for ${length}`,
    leader: `${name}, the leader, became unreachable without transferring its leadership, and was replaced`,
    flapping: `${hearers} lost contact with ${name} ${outages} times`,
  };
  return makeFinding("down", {
    severity: "warning",
    confidence: own === asLeader ? "medium" : confidenceOf(own),
    title:
      titles[lasting.length > 0 ? (isDown ? "down" : "long") : outages >= outagesMin ? "flapping" : "leader"],
    members: [name],
    cause: causes.find(([error]) => errors.has(error))?.[1] ?? unknownCause,
    remedy: [
      `check whether ${name} runs, and read the end of its log`,
      `nc -vz HOST PORT   # its peer port, from ${own[0]?.hearer}`,
      `${clientOf(history.product)} endpoint health --cluster`,
    ],
    evidence: own.flatMap(({ complaints }) => complaints),
    fromMs: minOf(own, ({ fromMs }) => fromMs),
    toMs: maxOf(own, ({ toMs }) => toMs),
  });
}

/** Whether the silent member was the leader and was replaced. One that shuts down hands over before its connections close. */
function hasCostLeadership(history: History, silence: Silence): boolean {
  const { leaderChanges } = history;
  const change =
    leaderChanges[firstWhere(leaderChanges, ({ event }) => event.atMs >= silence.fromMs + handoverMs)];
  if (change?.previous !== silence.silent || change.event.atMs > silence.toMs || !isLostContact(silence))
    return false;
  // A member that lost contact with the new leader too was partitioned itself.
  const ofSuccessor = history.silencesAbout(change.leader);
  const from = firstWhere(ofSuccessor, ({ fromMs }) => fromMs >= silence.fromMs - restartMs / 5);
  const to = firstWhere(ofSuccessor, ({ fromMs }) => fromMs >= change.event.atMs);
  if (ofSuccessor.slice(from, to).some(({ hearer }) => hearer === silence.hearer)) return false;
  if (history.isStarting(silence.begin)) return false;
  return reasonOf(history, change) === "timeout" && !history.roster.former.has(silence.silent);
}

/** The largest number of separate outages in close succession. */
function outagesOf(silences: readonly Silence[]): number {
  const onsets = groupsWithin(
    silences.map(({ begin }) => ({ ...begin, repeatsForMs: 0 })),
    restartMs,
  ).flatMap((group) => group.slice(0, 1));
  return maxOf(groupsWithin(onsets, outagesWithinMs), ({ length }) => length);
}

function confidenceOf(silences: readonly Silence[]): Confidence {
  return silences.length < outagesMin && maxOf(silences, lengthOf) < restartMs ? "low" : "medium";
}

/** Peer names that do not resolve. */
export function unresolvedNames(
  history: History,
  earlier: readonly LogFinding[],
): readonly (LogFinding | null)[] {
  const silences = networkSilences(history, earlier).filter(
    (silence) =>
      silence.errors.has("dns") &&
      (isLasting(history, silence) ||
        // Quorate states how long it has failed to connect, even if the peer connects to it meanwhile.
        silence.complaints.some(({ kind, ms }) => kind === "unreachable" && ms >= restartMs) ||
        (isSeenFromBothSides(history, silence) && lengthOf(silence) >= restartMs)),
  );
  return nameFindings(history, "dns", silences, (own) =>
    own.some((silence) => isSeenFromBothSides(history, silence)) ? "high" : confidenceOf(own),
  );
}

/** Connected peers whose names do not resolve. That explains no outage, so the rule has its own name and runs last. */
export function namelessPeers(
  history: History,
  earlier: readonly LogFinding[],
): readonly (LogFinding | null)[] {
  const explained = new Explained(earlier, ["dns"]);
  const failures = history
    .of("unresolved")
    .filter(({ member, peer, atMs }) => ![member, peer].some((name) => explained.blames(name, around(atMs))))
    .map((event) => ({
      hearer: event.member,
      silent: event.peer,
      complaints: [event],
      toMs: event.atMs + event.repeatsForMs,
    }));
  return nameFindings(history, "unresolved-name", failures, () => "high");
}

function nameFindings<Failure extends Pick<Silence, "hearer" | "silent" | "complaints" | "toMs">>(
  history: History,
  rule: string,
  failures: readonly Failure[],
  confidence: (own: readonly Failure[]) => Confidence,
): readonly (LogFinding | null)[] {
  // A member that resolves none of several names has a broken resolver, unless others fail on the same names.
  const byHearer = Map.groupBy(failures, ({ hearer }) => hearer);
  const isResolver = byHearer.size === 1 && new Set(failures.map(({ silent }) => silent)).size > 1;
  return Array.from(isResolver ? byHearer : Map.groupBy(failures, ({ silent }) => silent), ([name, own]) => {
    const complaints = own.flatMap((failure) => failure.complaints);
    const hosts = [...new Set(complaints.flatMap(({ detail }) => hostIn(detail) ?? []))].slice(0, 3);
    const hearers = [...new Set(own.map(({ hearer }) => hearer))].sort();
    const isServerDown = complaints.some(({ detail }) =>
      /:53\b.*(?:timeout|refused|misbehaving)|EAI_AGAIN/.test(detail),
    );
    const names = hosts.length === 0 ? "" : ` (${hosts.join(", ")})`;
    return makeFinding(rule, {
      severity: "warning",
      confidence: confidence(own),
      title: isResolver
        ? `${name} cannot resolve the host names of its peers${names}`
        : `${listOf(hearers)} cannot resolve the host name of ${name}${names}`,
      members: isServerDown ? hearers : [name],
      cause: isServerDown
        ? "the DNS server fails or does not respond"
        : "DNS has no such host: the peer URL is misspelled, the record is missing, or the member is down and its record went with it, as a pod's does",
      remedy: [
        `getent hosts ${hosts[0] === undefined ? "HOST" : shellWord(hosts[0])}   # on ${hearers[0]}`,
        `${clientOf(history.product)} member list   # compare the peer URLs`,
        "on Kubernetes, check that the pod runs and that its headless Service sets publishNotReadyAddresses",
      ],
      evidence: complaints,
      toMs: maxOf(own, ({ toMs }) => toMs),
    });
  });
}

function hostIn(error: string): string | undefined {
  return /(?:lookup|ENOTFOUND|EAI_AGAIN) (\w[\w.-]*)/.exec(error)?.[1];
}
