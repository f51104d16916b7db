/**
 * Rules about cluster identity: members that belong to different clusters, and members that cannot join theirs.
 *
 * A cluster ID mismatch is symmetric: both sides log it. The side at fault is the one without a working majority. Lists in
 * --initial-cluster that differ prove nothing by themselves, because they differ after every change of membership.
 */

import { connectionErrorOf } from "@quorate/foundation";
import type { LogEvent } from "../event.ts";
import { type Confidence, countOf, type LogFinding, listOf, makeFinding, maxOf } from "../finding.ts";
import type { History } from "../history/history.ts";
import { clientOf, replaceMember } from "../problems/remedies.ts";

/** Members retry all their peers in turn, so this many rejections by one peer suggest that the others accept. */
const retriesMin = 5;

/** A report of a mismatch. The cluster IDs are empty if the line has none. */
type Mismatch = {
  readonly event: LogEvent;
  /** A member dials a peer under the ID from its own list, and accepts it under the ID that the peer states. */
  readonly isAccepted: boolean;
  readonly local: string;
  readonly remote: string;
};

/** What one member's log shows, in the process that reported its last mismatch. */
type View = {
  readonly name: string;
  readonly cluster: string;
  readonly mismatches: readonly Mismatch[];
  /** The peers of another cluster, each under one name. */
  readonly foreign: readonly string[];
  /** Whether it has a leader together with other members. */
  readonly hasMajority: boolean;
  /** Its election, if it is the leader. */
  readonly leads: LogEvent | null;
  /** Whether it looks for a leader, or misses a peer that is not foreign. */
  readonly isTroubled: boolean;
  /** The line with its --initial-cluster. */
  readonly start: LogEvent | null;
};

/** The members that belong to another cluster than the rest. */
type Stranger = {
  /** Empty if the logs cannot show which side is at fault. */
  readonly names: readonly string[];
  readonly confidence: Confidence;
  readonly views: readonly View[];
};

/** Finds the members of another cluster; null if no member reports a mismatch. */
function findStranger(history: History): Stranger | null {
  const byMember = Map.groupBy(mismatchesOf(history), ({ event }) => event.member);
  const views = Array.from(byMember, ([name, mismatches]) => viewOf(history, name, mismatches));
  if (views.length === 0) return null;
  const together = history
    .of("follows")
    .flatMap(({ member, peer }) => (member === peer ? [] : [member, peer]));
  const [odd, confidence] = oddSide(views, new Set(together.filter((name) => !byMember.has(name))));
  const names = [...new Set(odd)].sort();
  return { names, confidence, views };
}

function mismatchesOf(history: History): readonly Mismatch[] {
  // Quorate takes a new member that could not finish its bootstrap because of TLS for one with other data.
  const blocked = new Set(history.of("tls").map(({ peer }) => peer));
  return history.of("wrong-cluster").flatMap((event) => {
    const [, direction, local = "", remote = ""] =
      /^(dialed|accepted) local=(\w*) remote=(\w*)/.exec(event.detail) ?? [];
    if (direction === undefined && event.peer !== "" && blocked.has(event.peer)) return [];
    return [{ event, isAccepted: direction === "accepted", local, remote }];
  });
}

function viewOf(history: History, name: string, mismatches: readonly Mismatch[]): View {
  const peersOf = (isAccepted: boolean): readonly string[] => [
    ...new Set(
      mismatches
        .filter((each) => each.isAccepted === isAccepted && each.event.peer !== "")
        .map(({ event }) => event.peer),
    ),
  ];
  const [dialed, accepted] = [peersOf(false), peersOf(true)];
  const foreign = new Set([...dialed, ...accepted]);
  const lastMs = maxOf(mismatches, ({ event }) => event.atMs);
  const all = history.by(name);
  const startAt = all.findLastIndex(({ kind, atMs }) => kind === "started" && atMs <= lastMs);
  const endAt = all.findIndex(({ kind, atMs }) => kind === "started" && atMs > lastMs);
  const life = all.slice(Math.max(0, startAt), endAt < 0 ? undefined : endAt);
  // The list can be on an earlier line of the same start.
  const before = all.slice(0, startAt + 1);
  const start =
    before
      .slice(before.findLastIndex(({ kind }) => kind !== "started") + 1)
      .find(({ detail }) => detail.includes("=")) ?? null;
  const isAlly = ({ peer }: LogEvent): boolean => peer !== "" && peer !== name && !foreign.has(peer);
  const role = life.findLast(({ kind }) =>
    ["follows", "leader", "leaderless", "campaigns", "no-quorum"].includes(kind),
  );
  const hasLeader = role?.kind === "follows" || role?.kind === "leader";
  const hasAlly = life.some((event) => (event.kind === "heard" || event.kind === "follows") && isAlly(event));
  const isLeader = hasLeader && (role.kind === "leader" || role.peer === name);
  return {
    name,
    cluster: mismatches.findLast(({ local }) => local !== "")?.local ?? "",
    mismatches,
    foreign: accepted.length > dialed.length ? accepted : dialed,
    hasMajority: hasLeader && !isAlone(name, life, start) && (hasAlly || listIn(start).length > 1),
    leads: isLeader ? role : null,
    isTroubled:
      ((role !== undefined || startAt >= 0) && !hasLeader) ||
      life.some((event) => ["unheard", "unreachable"].includes(event.kind) && isAlly(event)),
    start,
  };
}

/**
 * Whether a member is the only one in its configuration. It may still have contact with the members of the cluster that
 * it left.
 */
function isAlone(name: string, life: readonly LogEvent[], start: LogEvent | null): boolean {
  const config = life.findLast(({ kind }) => kind === "config");
  if (config !== undefined) return !config.detail.includes(",");
  return (
    listIn(start).length === 1 &&
    !life.some(({ kind, peer }) => (kind === "member-added" || kind === "follows") && peer !== name)
  );
}

/** `settled`: members that have a leader in common with another one, and report no mismatch. */
function oddSide(
  views: readonly View[],
  settled: ReadonlySet<string>,
): readonly [names: readonly string[], confidence: Confidence] {
  const clusters = [
    ...Map.groupBy(views, ({ cluster, name, hasMajority }) => cluster || (hasMajority ? "" : name)).values(),
  ];
  const working = clusters.filter((members) => members.some(({ hasMajority }) => hasMajority));
  const largest = maxOf(clusters, ({ length }) => length);
  const [main, rival] =
    working.length > 0 ? working : clusters.filter(({ length }) => length === largest && length > 1);
  if (rival !== undefined) return [[], "medium"];
  if (main !== undefined) {
    const outside = clusters.filter((members) => members !== main).flat();
    if (outside.length > 0) return [outside.map(({ name }) => name), "high"];
    return [main.flatMap(({ foreign }) => foreign), main.length > 1 ? "high" : "medium"];
  }
  // No log shows a majority. A member that several peers of one cluster reject is outnumbered.
  const outnumbered = views.filter(
    (view) =>
      view.leads !== null ||
      isOutnumbered(view) ||
      (view.isTroubled && view.foreign.some((peer) => settled.has(peer))),
  );
  if (outnumbered.length > 0) return [outnumbered.map(({ name }) => name), "medium"];
  if (clusters.length > 2) return [views.map(({ name }) => name), "high"];
  const [only, second] = views;
  const isCalm = only !== undefined && second === undefined && !only.isTroubled && only.foreign.length === 1;
  return isCalm &&
    countOf(only.mismatches.filter(({ isAccepted }) => !isAccepted).map(({ event }) => event)) >= retriesMin
    ? [only.foreign, "low"]
    : [[], "medium"];
}

function isOutnumbered({ foreign, mismatches }: View): boolean {
  return foreign.length > 1 && new Set(mismatches.map(({ remote }) => remote).filter(Boolean)).size <= 1;
}

/** Members of different clusters that try to talk to each other. */
export function wrongCluster(history: History): readonly (LogFinding | null)[] {
  const stranger = findStranger(history);
  if (stranger === null) return [];
  const { names, confidence, views } = stranger;
  const odd = views.filter(({ name }) => names.includes(name));
  const mismatches = views.flatMap((view) => view.mismatches);
  const leads = odd.flatMap((view) => view.leads ?? []);
  const lastMs = maxOf(mismatches, ({ event }) => event.atMs + event.repeatsForMs);
  // Quorate logs contact with a member with other data too, so only a common leader shows that it has joined.
  const joined = new Set(
    history.of("heard", "follows").flatMap(({ kind, member, peer, atMs }) => {
      if (member === peer || atMs <= lastMs) return [];
      return kind === "follows" ? [member] : history.product === "etcd" ? [peer] : [];
    }),
  );
  const isOver = names.length > 0 && names.every((name) => joined.has(name));
  const clusterIds = new Set(mismatches.flatMap(({ local, remote }) => [local, remote]).filter(Boolean));
  const isSplit = clusterIds.size > 2;
  const who = listOf(names.length > 0 ? names : views.map(({ name }) => name));
  const title = isSplit
    ? `the members belong to ${clusterIds.size} different clusters`
    : names.length === 0
      ? `${who} ${views.length > 1 ? "belong to different clusters" : "and a peer belong to different clusters"}`
      : leads.length > 0
        ? `${who} is the leader of a separate cluster`
        : `${who} ${names.length > 1 ? "belong" : "belongs"} to another cluster`;
  const cause = isSplit
    ? "the members were bootstrapped, or restored from a snapshot, with different --initial-cluster lists or tokens"
    : `${names.length > 0 ? who : "one side"} was bootstrapped or restored with another --initial-cluster or --initial-cluster-token, was started as a new cluster instead of joining, or has the data directory of another cluster`;
  const caveat =
    confidence === "high"
      ? ""
      : names.length > 0
        ? ". Both sides log a mismatch, so confirm with the other members' logs which side has the majority"
        : ". These logs do not show which side is the intended cluster";
  return [
    makeFinding("wrong-cluster", {
      severity: !isOver && (leads.length > 0 || isSplit) ? "critical" : "warning",
      confidence,
      title: `${title}${idsOf(views, odd, clusterIds)}${isOver ? " (resolved: it joined afterwards)" : ""}`,
      members: names,
      ...(isOver ? {} : { toMs: history.toMs }),
      cause: `${cause}${listsOf(views, odd)}${caveat}`,
      remedy: mismatchRemedy(
        history,
        isOver || isSplit || confidence !== "high" ? "" : who,
        leads.length > 0,
        isSplit,
      ),
      evidence: [
        ...leads,
        ...mismatches.map(({ event }) => event),
        ...views.flatMap(({ start }) => start ?? []),
      ],
    }),
  ];
}

function idsOf(views: readonly View[], odd: readonly View[], all: ReadonlySet<string>): string {
  if (all.size > 2) return `: cluster ID mismatch (${[...all].slice(0, 5).join(", ")})`;
  const view = odd[0] ?? views[0];
  const mismatch = view?.mismatches.findLast(({ local, remote }) => local !== "" && remote !== "");
  if (view === undefined || mismatch === undefined) return "";
  return `: cluster ID mismatch (${mismatch.local} at ${view.name}, ${mismatch.remote} at the other side)`;
}

function listsOf(views: readonly View[], odd: readonly View[]): string {
  const own = listIn(odd[0]?.start ?? null).join(",");
  const common = listIn(views.find((view) => !odd.includes(view))?.start ?? null).join(",");
  return own === "" || common === "" || own === common ? "" : `. It was given ${own}, the others ${common}`;
}

/** The entries of an --initial-cluster list, sorted. The detail of a start is the flag's value or a JSON array. */
function listIn(start: LogEvent | null): readonly string[] {
  const entries = start?.detail.split(/[\s,"]+/).filter((entry) => entry.includes("=")) ?? [];
  // A member with several peer URLs has several entries.
  return Array.from(Map.groupBy(entries.sort(), (entry) => entry.split("=")[0]).values(), (urls) =>
    urls.join(","),
  );
}

/** `name` is the member to replace; empty if that is not certain. */
function mismatchRemedy(
  history: History,
  name: string,
  isLeading: boolean,
  isSplit: boolean,
): readonly string[] {
  const client = clientOf(history.product);
  const checks = [
    `${client} endpoint status -w json --endpoints ADDRESS   # for each member: compare the cluster ID and the revision`,
    `${client} member list --endpoints ADDRESS   # on each side`,
  ];
  if (isSplit)
    return [
      ...checks,
      "compare --initial-cluster and --initial-cluster-token: they must be identical on all members when a cluster is created",
    ];
  if (name === "") return checks;
  return [
    ...checks,
    ...(isLeading
      ? [
          `${client} snapshot save FILE --endpoints ADDRESS   # from ${name}: it may hold writes that the others lack`,
        ]
      : []),
    ...replaceMember(history.product, name, "high"),
  ];
}

type JoinAdvice = { readonly title: string; readonly cause: string; readonly remedy: readonly string[] };

/** Why a start can fail for reasons of identity, by the key of the problem. */
const joinFailures: Readonly<Record<string, (name: string, history: History) => JoinAdvice>> = {
  "already-bootstrapped": (name, { product }) => ({
    title: "has an empty data directory, but has already been bootstrapped in the cluster",
    cause:
      "its data directory was lost, or --data-dir points to another place (a volume that is not mounted), so it tried to start as a new member",
    remedy: [
      `check --data-dir and its mount on ${name}: if the old data exist, start it with them. Otherwise:`,
      ...replaceMember(product, name, "high"),
    ],
  }),
  "other-cluster-data": (name, { product }) => ({
    title: "has a data directory that belongs to another member or cluster",
    cause: "--name or --data-dir is wrong, or the other members were bootstrapped again without it",
    remedy: [
      `${clientOf(product)} member list   # on another member`,
      `check --name and --data-dir of ${name}, and keep the directory until you know whose data it holds`,
    ],
  }),
  "member-count": (name, history) => ({
    title:
      "cannot join: its --initial-cluster has another number of members than the cluster (member count is unequal)",
    cause: "it was not added with `member add`, or its list is out of date",
    remedy: joinRemedy(name, history),
  }),
  "peer-urls": (name, history) => ({
    title: "cannot join: the peer URLs in its --initial-cluster do not match the cluster's",
    cause:
      "it was not added with `member add`, a URL differs in scheme, host or port, or a host name does not resolve",
    remedy: joinRemedy(name, history),
  }),
  "no-cluster-info": (name, history) => ({
    title: "cannot join: it cannot fetch the cluster info from any peer",
    cause: fetchCause(name, history),
    remedy: [
      `${clientOf(history.product)} endpoint health --cluster   # on another member`,
      `curl PEER_URL/members   # from ${name}, for each URL in its --initial-cluster`,
    ],
  }),
};

function joinRemedy(name: string, { product }: History): readonly string[] {
  const client = clientOf(product);
  return [
    `${client} member list   # on another member: --initial-cluster must list exactly these peer URLs`,
    `${client} member add NAME --peer-urls URL   # only if ${name} is not listed; use the list that it prints`,
  ];
}

function fetchAttempts(name: string, history: History): readonly LogEvent[] {
  return history.by(name).filter(({ kind, peer }) => kind === "unreachable" && peer.includes("://"));
}

function fetchCause(name: string, history: History): string {
  const error = connectionErrorOf(fetchAttempts(name, history).at(-1)?.detail ?? "");
  if (error === "dns") return "the host names in its --initial-cluster do not resolve (DNS)";
  if (error === "tls") return "its TLS handshakes with the peers fail";
  return "the peers in its --initial-cluster are down or unreachable, or it has --initial-cluster-state existing although the cluster does not exist yet";
}

/** Whether a process failed to start for a reason that {@link failedJoin} explains. */
export function isOfJoin({ kind, problem }: LogEvent): boolean {
  return kind === "failed" && Object.hasOwn(joinFailures, problem);
}

/** Members that exit at startup because they and the cluster disagree about who they are. */
export function failedJoin(history: History): readonly (LogFinding | null)[] {
  const groups = Map.groupBy(
    history.of("failed").filter(isOfJoin),
    ({ member, problem }) => `${problem} ${member}`,
  );
  return Array.from(groups.values(), (failures) => {
    const last = failures.at(-1);
    const advice = last === undefined ? undefined : joinFailures[last.problem]?.(last.member, history);
    if (last === undefined || advice === undefined) return null;
    const { member, problem } = last;
    const isOver = history.by(member).some(({ kind, atMs }) => kind === "follows" && atMs > last.atMs);
    const isFetch = problem === "no-cluster-info";
    return makeFinding("wrong-cluster", {
      severity: isOver ? "warning" : "critical",
      confidence: isFetch ? "medium" : "high",
      title: `${member} ${advice.title}${isOver ? " (resolved: it joined afterwards)" : ""}`,
      members: [member],
      ...(isOver ? {} : { toMs: history.toMs }),
      cause: advice.cause,
      remedy: isOver ? [`${clientOf(history.product)} member list`] : advice.remedy,
      evidence: [...failures, ...(isFetch ? fetchAttempts(member, history) : [])],
    });
  });
}
