/**
 * Joins readings into one picture of the cluster, including the members that were not examined. The rules work on that.
 */

import type { Product } from "../event.ts";
import { type Finding, listOf } from "../finding.ts";
import { clientOf } from "../problems/remedies.ts";
import { tlsErrorOf } from "../tls-error.ts";
import { sampleOf, sumOf } from "./metrics.ts";
import { blankReading, type Link, type ListedMember, type Reading } from "./reading.ts";
import { thresholds } from "./thresholds.ts";

/** A member, or an endpoint that could not be matched to one. */
export type Member = Reading & {
  /** The name stands in for an ID that is not known. */
  readonly id: string;
  /** `tls`: something listens at its endpoint, and the handshake fails. */
  readonly state: "responds" | "tls" | "silent" | "unexamined";
  readonly isStarted: boolean;
  readonly isLearner: boolean;
  readonly isIsolated: boolean;
  /** Null: not known. */
  readonly uptimeMs: number | null;
  readonly links: readonly Link[];
};

/** How many voters there are, are up, and are needed. `spare` is how many more may fail; negative without a quorum. */
export type Majority = {
  readonly voters: number;
  readonly up: number;
  readonly needed: number;
  readonly spare: number;
};

/** The picture. */
export type Cluster = {
  readonly nowMs: number;
  readonly product: Product;
  /** The command-line client for remedies. */
  readonly client: string;
  readonly members: readonly Member[];
  readonly responding: readonly Member[];
  /** Endpoints that report another cluster ID, and endpoints whose ID is no longer in the member list. */
  readonly foreign: readonly Member[];
  readonly removed: readonly Member[];
  readonly listed: readonly ListedMember[];
  /** Including learners, and members of which only the number is known. */
  readonly size: number;
  readonly voters: readonly (readonly string[])[];
};

/** A finding as a rule writes it. Each piece of evidence is a member, what was requested, and the response. */
export type Draft = Pick<Finding, "rule" | "severity" | "confidence" | "title" | "cause" | "remedy"> & {
  readonly members: readonly Member[];
  /** Who is at fault, if the members only report the problem. */
  readonly atFault?: readonly string[];
  readonly evidence: readonly (readonly [from: Member, request: string, text: string])[];
};

/** Checks a cluster for one kind of problem. */
export type Rule = (cluster: Cluster) => readonly Draft[];

/** Builds the picture. `memberCount` matters only if no reading has a member list. */
export function clusterOf(readings: readonly Reading[], memberCount: number, nowMs: number): Cluster {
  const distinct = withoutDuplicates(readings);
  const clusterId = mainClusterId(distinct);
  const isForeign = ({ status }: Reading): boolean => (status?.clusterId ?? clusterId) !== clusterId;
  const related = distinct.filter((reading) => !isForeign(reading));
  const source = related.filter(({ status }) => status !== null).sort(byAuthority)[0];
  const everyone = source?.members ?? listFromMetrics(source);
  // A standby that has stopped in order is not missed.
  const departed = everyone.filter(
    ({ id }) => sampleOf(source?.metrics ?? null, "quorate_peer_departed", { peer: id }) === 1,
  );
  const listed = everyone.filter((entry) => !departed.includes(entry));
  const own = related.filter(
    ({ status, name }) => status !== null || departed.every((entry) => entry.name !== name),
  );
  const product = readings.some(({ metrics }) => metrics?.has("go_goroutines")) ? "etcd" : "quorate";
  const build = (reading: Reading, entry: ListedMember | undefined): Member =>
    memberOf(reading, entry, { listed, readings: own, nowMs });
  const examined = own.map((reading) => {
    const { status, name } = reading;
    return build(
      reading,
      listed.find((entry) => (status === null ? (entry.name || entry.id) === name : entry.id === status.id)),
    );
  });
  const isListed = ({ id }: Member): boolean => listed.some((entry) => entry.id === id);
  // A member that cannot read may have an outdated list.
  const isListCurrent = source?.members !== undefined && source.readMs !== null;
  const removed = examined.filter(
    (member) => isListCurrent && member.status !== null && member.readMs === null && !isListed(member),
  );
  const unmatched = examined.filter((member) => member.status === null && !isListed(member));
  const absent = listed
    .filter(({ id }) => !examined.some((member) => member.id === id))
    .sort((one, other) => (one.name < other.name ? -1 : 1));
  // A list without URLs cannot be matched with endpoints, but equal numbers leave no other choice.
  const isPaired =
    absent.length === unmatched.length &&
    absent.every(({ clientUrls, name }) => clientUrls.length === 0 && name !== "");
  const unexamined = (isPaired ? [] : absent).map((entry): Member => {
    const reading = { ...blankReading, name: entry.name || entry.id, endpoint: entry.clientUrls[0] ?? "" };
    return { ...build(reading, entry), state: "unexamined" };
  });
  const members = [...examined.filter((member) => !removed.includes(member)), ...unexamined];
  const counted =
    listed.length === 0 || isPaired ? members : members.filter((one) => !unmatched.includes(one));
  const unnamed = listed.length > 0 ? 0 : Math.max(0, memberCount - readings.length);
  const voters = [
    ...counted.filter(({ isLearner }) => !isLearner).map(({ id }) => id),
    ...Array.from({ length: unnamed }, () => ""),
  ];
  return {
    nowMs,
    product,
    client: clientOf(product),
    members,
    responding: members.filter(({ state }) => state === "responds"),
    foreign: distinct.filter(isForeign).map((reading) => build(reading, undefined)),
    removed,
    listed,
    size: counted.length + unnamed,
    voters: source?.voters ?? [voters],
  };
}

/** One member may be examined at several of its URLs. */
function withoutDuplicates(readings: readonly Reading[]): readonly Reading[] {
  const keyOf = ({ status, name }: Reading): string =>
    status === null ? name : `${status.clusterId} ${status.id}`;
  return Array.from(Map.groupBy(readings, keyOf).values(), (same) => same.slice(0, 1)).flat();
}

/** The ID that most endpoints report; in a tie, that of the cluster with the most members. */
function mainClusterId(readings: readonly Reading[]): string | undefined {
  const known = readings.filter(({ status }) => status?.clusterId !== undefined);
  const sizeOf = ([first]: readonly Reading[]): number => first?.members?.length ?? 0;
  return [...Map.groupBy(known, ({ status }) => status?.clusterId)].sort(
    ([, one], [, other]) => other.length - one.length || sizeOf(other) - sizeOf(one),
  )[0]?.[0];
}

/** The reading whose member list is most likely to be current comes first. */
function byAuthority(one: Reading, other: Reading): number {
  const rank = ({ members, readMs }: Reading): number =>
    (members === undefined ? 0 : 2) + Number(readMs !== null);
  return (
    rank(other) - rank(one) ||
    (other.members?.length ?? 0) - (one.members?.length ?? 0) ||
    (other.status?.index ?? 0) - (one.status?.index ?? 0)
  );
}

function listFromMetrics(reading: Reading | undefined): readonly ListedMember[] {
  return (reading?.metrics?.get("etcd_network_known_peers") ?? [])
    .filter(({ value }) => value > 0)
    .map(({ labels }) => labels["Remote"] ?? "")
    .map((id) => ({ id, name: id, clientUrls: [], isLearner: false }));
}

function memberOf(
  reading: Reading,
  entry: ListedMember | undefined,
  { listed, readings, nowMs }: Pick<Cluster, "listed" | "nowMs"> & { readonly readings: readonly Reading[] },
): Member {
  const { name, error, status, metrics, clock } = reading;
  const startSeconds = sumOf(metrics, "process_start_time_seconds");
  const isolation = `member ${name} is isolated by an operator`;
  return {
    ...reading,
    id: status?.id ?? entry?.id ?? name,
    state: error === "" ? "responds" : tlsErrorOf(error) === null ? "silent" : "tls",
    isStarted: entry?.name !== "",
    isLearner: entry?.isLearner === true || sumOf(metrics, "etcd_server_is_learner") === 1,
    isIsolated:
      entry?.isIsolated === true ||
      sumOf(metrics, "quorate_isolated") === 1 ||
      (status === null && readings.some((other) => other.status?.errors.includes(isolation))),
    uptimeMs: startSeconds === null ? null : nowMs + (clock?.offsetMs ?? 0) - 1000 * startSeconds,
    links: reading.links ?? linksFromMetrics(reading, listed),
  };
}

function linksFromMetrics({ metrics, status }: Reading, listed: readonly ListedMember[]): readonly Link[] {
  const contact = "quorate_peer_last_contact_seconds";
  const active = "etcd_network_active_peers";
  const heard = metrics?.get(contact)?.filter(({ labels }) => labels["direction"] === "in") ?? [];
  if (heard.length > 0)
    return heard.map(({ labels: { peer = "" }, value }) => {
      const answered = sampleOf(metrics, contact, { peer, direction: "out" });
      return {
        to: peer,
        isConnected: sampleOf(metrics, active, { Remote: peer }) === 1,
        heardAgoMs: 1000 * value,
        answeredAgoMs: answered === null ? null : 1000 * answered,
      };
    });
  // etcd has no series for a peer that it has never reached, and before 3.4 it may have none at all.
  const hasSeries = metrics?.has(active) === true || metrics?.has("etcd_server_is_learner") === true;
  return (hasSeries ? listed : [])
    .filter(({ id }) => id !== status?.id)
    .map(({ id }) => {
      const isConnected = (sampleOf(metrics, active, { Remote: id }) ?? 0) > 0;
      const agoMs = isConnected ? 0 : null;
      return { to: id, isConnected, heardAgoMs: agoMs, answeredAgoMs: agoMs };
    });
}

/** Whether a link is connected and has carried a response recently. */
export function isLinkAlive({ isConnected, answeredAgoMs }: Link): boolean {
  return isConnected && answeredAgoMs !== null && answeredAgoMs < thresholds.silentMs;
}

/** The responding members that have a working link to a member. */
export function connectedTo({ responding }: Cluster, { id }: Member): readonly Member[] {
  return responding.filter(({ links }) => links.some((link) => link.to === id && isLinkAlive(link)));
}

/** Whether a member has run for long enough to have connected to its peers. */
export function isSettled({ uptimeMs }: Member): boolean {
  return uptimeMs === null || uptimeMs >= thresholds.settleMs;
}

/** Whether a member runs and may vote, by its own response or by its peers' links. */
export function isUp(cluster: Cluster, member: Member): boolean {
  const runs =
    member.state === "responds" || member.state === "tls" || connectedTo(cluster, member).length > 0;
  return runs && !member.isIsolated;
}

/** Counts the set of voters that is closest to losing its majority. `added` supposes that many more voters, all up. */
export function countMajority(
  voters: readonly (readonly string[])[],
  upIds: ReadonlySet<string>,
  added = 0,
): Majority {
  const sets = voters.map((set): Majority => {
    const up = set.filter((id) => upIds.has(id)).length + added;
    const needed = Math.floor((set.length + added) / 2) + 1;
    return { voters: set.length + added, up, needed, spare: up - needed };
  });
  return sets.sort((one, other) => one.spare - other.spare)[0] ?? { voters: 0, up: 0, needed: 1, spare: -1 };
}

/** `a`, `a and b`, `a, b and c`. */
export function namesOf(members: readonly Member[]): string {
  return listOf(members.map(({ name }) => name));
}

/** The names followed by a verb in the right number: `a has`, `a and b have`. */
export function subjectOf(members: readonly Member[], singular: string, plural: string): string {
  return `${namesOf(members)} ${members.length === 1 ? singular : plural}`;
}

/** The command that diagnoses log files, as a step of a remedy. */
export function readLogsStep(members: readonly Member[]): string {
  return `quorate doctor --logs FILE…   # the ${members.length === 1 ? "log" : "logs"} of ${namesOf(members)}`;
}

/** The step that examines these members. It cannot be `--cluster` alone if one has no client URL of its own. */
export function examineStep({ listed }: Cluster, members: readonly Member[], usual: string): string {
  const hasOwnUrl = (member: ListedMember): boolean =>
    member.clientUrls.some((url) =>
      listed.every((other) => other === member || !other.clientUrls.includes(url)),
    );
  return listed.some((one) => members.some(({ id }) => id === one.id) && !hasOwnUrl(one))
    ? "open /dashboard at this endpoint, or run the doctor where a replica of join() runs; servers need distinct --advertise-client-urls"
    : usual;
}
