/**
 * Describes the cluster's state in sentences: the doctor's findings, how many failures the cluster tolerates, and the
 * effect of an action.
 */

import {
  alarmText,
  blankReading,
  checkStatus,
  countMajority,
  directionOf,
  isArchiveLate,
  isLinkAlive,
  type Majority,
  type Reading,
  stateRules,
  thresholds,
  usageOf,
} from "@quorate/doctor";
import { bytesText, shellWord, spanText } from "@quorate/foundation";
import type {
  ClusterView,
  EventView,
  FindingView,
  KnownMember,
  LimitView,
  LinkView,
  LossReason,
  MemberView,
} from "./view.ts";

/** A severity. */
export type Level = "good" | "warning" | "critical";

/** The page's headline, and the sentences below it. */
export type Verdict = { readonly level: Level; readonly title: string; readonly details: readonly string[] };

/** A member's status that is older than this is stale. */
export const freshMs = 5000;

/** `512 B`, `1.5 MB`, `2 GB`, in powers of 1024. */
export function sizeText(bytes: number): string {
  return bytesText(bytes, 1024).replace(".0 ", " ");
}

/** `a`, `a and b`, `a, b and c`. */
export function listText(names: readonly string[]): string {
  if (names.length < 2) return names[0] ?? "no member";
  return `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}

/** A member's name, or its ID if it has not published a name yet. */
export function nameOf(cluster: Pick<ClusterView, "members"> | null, id: string): string {
  if (id === "") return "no member";
  return cluster?.members.find((member) => member.id === id)?.name || id;
}

/** Whether the member's status is current. */
export function isFresh({ view, ageMs }: KnownMember): boolean {
  return view !== null && ageMs !== null && ageMs < freshMs;
}

/** Whether an administrator isolated the member, according to the member itself or another one. */
export function isIsolated({ isIsolated: isReported, view }: KnownMember): boolean {
  return isReported || view?.isIsolated === true;
}

/** Whether the member responds and is not isolated. */
export function takesPart(member: KnownMember): boolean {
  return isFresh(member) && member.error === "" && !isIsolated(member);
}

/**
 * Whether the member is running. A member without a status may be busy, and still respond to its peers.
 */
export function isUp(cluster: ClusterView, member: KnownMember): boolean {
  if (takesPart(member)) return true;
  const isReached = cluster.members.some(
    (other) => isFresh(other) && other.view?.links.some((link) => link.to === member.id && isLinkAlive(link)),
  );
  return isReached && !isIsolated(member);
}

/** The leader that most members follow in the highest term that has one; null if there is none. */
export function leaderOf(cluster: ClusterView): KnownMember | null {
  const led = cluster.members.filter((member) => takesPart(member) && member.view?.lead !== "");
  const term = Math.max(...led.map(({ view }) => view?.term ?? 0));
  const leads = Map.groupBy(
    led.filter(({ view }) => view?.term === term),
    ({ view }) => view?.lead ?? "",
  );
  const [most] = [...leads].sort((one, other) => other[1].length - one[1].length);
  return cluster.members.find(({ id }) => id === most?.[0]) ?? null;
}

/** Whether the member that serves the page can reach no majority. */
export function lacksQuorum({ members, self }: ClusterView): boolean {
  const view = members.find(({ id }) => id === self)?.view;
  return view?.lead === "" || view?.hasLostQuorum === true;
}

/** Counts the healthy voters. `without` and `removed` suppose that a member is down, or has been removed. */
export function majorityOf(
  cluster: ClusterView,
  { without = "", removed = "", added = 0 }: { without?: string; removed?: string; added?: number } = {},
): Majority {
  const leader = leaderOf(cluster);
  const links = leader !== null && isFresh(leader) ? (leader.view?.links ?? []) : [];
  const excluded = new Set([without, ...links.filter(({ isUnhealthy }) => isUnhealthy).map(({ to }) => to)]);
  const up = cluster.members.filter((member) => !excluded.has(member.id) && isUp(cluster, member));
  const voters = cluster.voters.map((set) => set.filter((id) => id !== removed));
  return countMajority(voters, new Set(up.map(({ id }) => id)), added);
}

/** Describes how many failures the cluster tolerates. */
export function toleranceText({ voters, up, needed, spare }: Majority): string {
  if (spare < 0)
    return `${up} of ${voters} voters ${up === 1 ? "responds" : "respond"}, and ${needed} are needed.`;
  if (voters === 1) return "The cluster has one voter: if it fails, reads and writes stop.";
  if (spare === 0) return "One more failure and writes stop.";
  return spare === 1
    ? "The cluster tolerates the failure of one voter."
    : `The cluster tolerates the failure of ${spare} voters.`;
}

/** The page's data as the doctor's readings. Following the current leader stands in for a linearizable read. */
function readingsOf(cluster: ClusterView): readonly Reading[] {
  const { voters } = cluster;
  const leader = leaderOf(cluster);
  const errors = cluster.alarms.map(({ member, alarm }) => alarmText(member, alarm));
  const members = cluster.members.map((member) => ({
    id: member.id,
    name: nameOf(cluster, member.id),
    clientUrls: member.clientUrls,
    isLearner: member.role === "learner",
    isIsolated: isIsolated(member),
  }));
  return cluster.members.map((member): Reading => {
    const { id, view, error, clientUrls } = member;
    const known = { ...blankReading, name: nameOf(cluster, id), endpoint: clientUrls[0] ?? id };
    if (view === null || error !== "" || !isFresh(member))
      return { ...known, error: error || "no recent response" };
    const { lead, term, commit, dbBytes, version, links, limits, leadMs } = view;
    return {
      ...known,
      ...{ members, voters, links, limits },
      status: { id, leader: lead, term, index: commit, dbBytes, version, errors },
      readMs: lead === leader?.id ? 0 : null,
      ...(lead === "" ? { leaderlessMs: leadMs } : {}),
    };
  });
}

/**
 * The findings of the banner and of the list below it, the worst first. The doctor's rules run here on the latest data; `fetched` adds
 * the findings that need metrics, which the member computes less often. An isolated member has no data about the others.
 */
export function findingsOf(cluster: ClusterView, fetched: readonly FindingView[]): readonly FindingView[] {
  const fresh = checkStatus(readingsOf(cluster), cluster.nowMs);
  if (cluster.members.some((member) => member.id === cluster.self && isIsolated(member)))
    return fresh.filter(({ rule }) => rule === "isolated");
  const further = fetched.filter(
    ({ rule }) => !stateRules.has(rule) && !fresh.some((one) => one.rule === rule),
  );
  return (["critical", "warning", "info"] as const).flatMap((level) =>
    [...fresh, ...further].filter(({ severity }) => severity === level),
  );
}

/** The flag with which a command reaches the member that serves the page. A replica of `join()` has no client URL. */
export function endpointsFlagOf(cluster: ClusterView): string {
  const url = cluster.members.find(({ id }) => id === cluster.self)?.clientUrls[0];
  return `--endpoints ${shellWord(url ?? `replica://${nameOf(cluster, cluster.self)}`)}`;
}

/** The headline: the first of {@link findingsOf}, or that all is well. */
export function judge(cluster: ClusterView, fetched: readonly FindingView[] = []): Verdict {
  const self = cluster.members.find(({ id }) => id === cluster.self);
  if (self !== undefined && isIsolated(self))
    return {
      level: "warning",
      title: `${nameOf(cluster, self.id)} is isolated, and has no data about the others`,
      details: [
        "An operator disconnected it from clients and members. Reinstate it, or open another member.",
      ],
    };
  const [worst, ...rest] = findingsOf(cluster, fetched).flatMap(({ severity, title, cause }) =>
    severity === "info" ? [] : [{ level: severity, title, cause }],
  );
  const leader = leaderOf(cluster);
  const leads = `${nameOf(cluster, leader?.id ?? "")} is the leader`;
  const majority = majorityOf(cluster);
  const distance = leader === null && majority.spare >= 0 ? "Writes need a leader." : toleranceText(majority);
  if (worst === undefined && leader !== null)
    return { level: "good", title: `All is well: ${leads}`, details: [distance] };
  if (worst === undefined) return { level: "warning", title: "No leader is known", details: [distance] };
  // A member's name keeps its case.
  const sentence = (text: string): string =>
    cluster.members.some(
      ({ id }) => text.startsWith(`${nameOf(cluster, id)} `) || text.startsWith(`${nameOf(cluster, id)}, `),
    )
      ? text
      : text.charAt(0).toUpperCase() + text.slice(1);
  const state = leader === null ? [] : [`${leads}.`];
  const advice = worst.level === "critical" ? `Cause: ${worst.cause}.` : distance;
  return {
    level: worst.level,
    title: sentence(worst.title),
    details: [...state, advice, ...rest.map(({ title }) => `${sentence(title)}.`)],
  };
}

/** The shortest election timeout of the default timing. */
const slowRoundTripMs = 150;

/** A link in one direction. */
export type LinkState = {
  /** `works`: the sender's messages arrive; `silent`: they do not; `unknown`: neither end has current data. */
  readonly state: "works" | "silent" | "unknown";
  /** How long no message has arrived. */
  readonly silentMs: number | null;
  /** The round-trip time, as measured by the sender. */
  readonly roundTripMs: number | null;
  /** Whether the round trip is long enough to cause elections with the default timing. */
  readonly isSlow: boolean;
  /** How old the reading is. */
  readonly ageMs: number | null;
};

/** Whether one member's messages reach another. */
export function linkState(cluster: ClusterView, from: string, to: string): LinkState {
  const [sender, receiver] = [from, to].map((end) => cluster.members.find(({ id }) => id === end));
  const linkOf = (member: KnownMember | undefined, peer: string): LinkView | undefined =>
    member?.view?.links.find((link) => link.to === peer);
  const atSender = sender !== undefined && isFresh(sender) ? linkOf(sender, to) : undefined;
  const atReceiver = receiver !== undefined && isFresh(receiver) ? linkOf(receiver, from) : undefined;
  const roundTripMs = linkOf(sender, to)?.roundTripMs ?? null;
  return {
    ...directionOf(atSender, atReceiver),
    roundTripMs,
    isSlow: roundTripMs !== null && roundTripMs >= slowRoundTripMs,
    ageMs: (atReceiver === undefined ? sender : receiver)?.ageMs ?? null,
  };
}

/** Why a leader was lost, as a clause. */
export function lossText(
  cluster: ClusterView | null,
  { lead, reason, by }: { readonly lead: string; readonly reason: LossReason; readonly by: string },
): string {
  const name = nameOf(cluster, lead);
  switch (reason) {
    case "heartbeat-timeout":
      return `${name} sent no heartbeat within the election timeout`;
    case "higher-term":
      return by === ""
        ? `another member had a higher term than ${name}`
        : `${nameOf(cluster, by)} was elected in a higher term than ${name}'s`;
    case "no-quorum":
      return `${name} lost contact with the majority`;
    case "stepdown":
      return `${name} stepped down: it was isolated, or its disk stalled`;
    case "transfer":
      return `${name} transferred its leadership`;
  }
}

/** A first-hand reason ranks before that of a member that only learned of a newer leader. */
export const reasonRank: readonly LossReason[] = [
  "transfer",
  "stepdown",
  "no-quorum",
  "heartbeat-timeout",
  "higher-term",
];

/** Why the previous leader was lost, according to the best-informed member; null if no member has a record. */
export function lastLoss(cluster: ClusterView): { readonly text: string; readonly agoMs: number } | null {
  const reported = cluster.members.flatMap(({ view, ageMs }) =>
    view?.lost === undefined || view.lost === null
      ? []
      : [{ ...view.lost, agoMs: view.lost.agoMs + (ageMs ?? 0) }],
  );
  // A brief loss of contact with the current leader is no evidence about the previous one.
  const leader = leaderOf(cluster);
  const sinceMs = leader?.view?.lead === leader?.id ? (leader?.view?.leadMs ?? 0) : 0;
  const before = reported.filter(({ agoMs }) => agoMs > sinceMs - thresholds.electionMs);
  const latest = Math.min(...before.map(({ agoMs }) => agoMs));
  const [best] = before
    .filter(({ agoMs }) => agoMs - latest < thresholds.electionMs)
    .sort((one, other) => reasonRank.indexOf(one.reason) - reasonRank.indexOf(other.reason));
  return best === undefined ? null : { text: lossText(cluster, best), agoMs: best.agoMs };
}

/** Describes an event as a sentence about the member that reported it. */
export function eventText(cluster: ClusterView | null, reporter: string, event: EventView): string {
  const name = nameOf(cluster, reporter);
  const after = event.forMs === 0 ? "" : ` after ${spanText(event.forMs)}`;
  switch (event.kind) {
    case "leader":
      return `${nameOf(cluster, event.lead)} is the leader in term ${event.term}`;
    case "leader-lost":
      return event.reason === null
        ? `${nameOf(cluster, event.lead)} is no longer the leader`
        : `A leader was lost: ${lossText(cluster, { ...event, reason: event.reason })}`;
    case "campaign":
      return `${name} is a candidate${event.forMs === 0 ? "" : `, for ${spanText(event.forMs)}`}`;
    case "quorum-lost":
      return `${name} lost its quorum`;
    case "quorum-regained":
      return `${name} regained its quorum${after}`;
    case "isolated":
      return `${name} was isolated by an administrator`;
    case "reinstated":
      return `${name} was reinstated`;
    case "disk-stalled":
      return `The disk of ${name} stalled`;
    case "disk-recovered":
      return `The disk of ${name} recovered${after}`;
    case "paused":
      return `${name} was paused for ${spanText(event.forMs)}`;
    case "restored":
      return `${name} installed a snapshot from the leader`;
  }
}

const limitNames: Readonly<Record<LimitView["kind"], string>> = {
  quota: "store",
  disk: "disk",
  memory: "memory",
  files: "open files",
};

/** The usage of a limited resource. */
export type Headroom = { readonly level: Level; readonly share: number; readonly text: string };

/** Describes how much of a resource is left. */
export function limitText(limit: LimitView): Headroom {
  const { kind, used, max } = limit;
  const { level, share } = usageOf(limit);
  const amount = kind === "files" ? String(max - used) : sizeText(Math.max(0, max - used));
  return { level, share, text: `${limitNames[kind]}: ${amount} left, ${Math.round(share * 100)} % used` };
}

/** The archive as the leader sees it, or else the member that knows the latest state; null if no member has one. */
export function archiveOf(
  cluster: ClusterView,
): (NonNullable<MemberView["archive"]> & { readonly level: Level }) | null {
  const leader = leaderOf(cluster);
  const [archive] = cluster.members
    .filter((member) => takesPart(member))
    .sort((one, other) => Number(other === leader) - Number(one === leader))
    .flatMap(({ view }) => view?.archive ?? [])
    .sort((one, other) => other.revision - one.revision);
  if (archive === undefined) return null;
  const { lagMs, lagLimitMs, leaseMs, problem } = archive;
  const isFailing = problem !== null || isArchiveLate(lagMs, lagLimitMs);
  return { ...archive, level: leaseMs === 0 ? "critical" : isFailing ? "warning" : "good" };
}

/** The predicted effect of an action on the cluster. */
export type Effect = { readonly isDangerous: boolean; readonly text: string };

/** Predicts the effect of a membership change, an isolation or a reinstatement. */
export function effectOf(
  cluster: ClusterView,
  action: "isolate" | "reinstate" | "remove" | "promote" | "add",
  id: string,
): Effect {
  const name = nameOf(cluster, id);
  const isVoter = cluster.voters.some((set) => set.includes(id));
  const isLeader = leaderOf(cluster)?.id === id;
  const before = majorityOf(cluster);
  const handsOver =
    isLeader && before.voters > 1 ? `${name} is the leader: another member is elected first. ` : "";
  const { autopilot, members } = cluster;
  const isManaged = members.some((one) => one.id === id && one.leaderPriority !== undefined);
  const hasStandby =
    autopilot?.isPaused === false &&
    members.some((one) => one.role === "learner" && one.leaderPriority !== undefined && takesPart(one));
  const successor = isManaged && hasStandby ? "The autopilot can then give its vote to a standby. " : "";
  const reported = (after: Majority, what: string): Effect => {
    const isDangerous = after.spare < 0;
    return {
      isDangerous,
      text: isDangerous ? `${what}Writes stop: ${toleranceText(after)}` : `${what}${toleranceText(after)}`,
    };
  };
  switch (action) {
    case "isolate":
      if (!isVoter) return { isDangerous: false, text: `${name} serves no clients; it has no vote.` };
      return reported(
        majorityOf(cluster, { without: id }),
        `${handsOver}${name} serves no clients, and its vote does not count. ${successor}`,
      );
    case "reinstate":
      return { isDangerous: false, text: `${name} returns to service and catches up.` };
    case "remove": {
      const outlook = isManaged
        ? `If ${name} still runs or starts again, it joins as a new member.`
        : `The removal is permanent: ${name} cannot rejoin with its data.`;
      if (!isVoter)
        return { isDangerous: false, text: `${name} has no vote: the quorum does not change. ${outlook}` };
      if (before.voters === 1)
        return { isDangerous: true, text: `${name} is the only voter: without it there is no cluster.` };
      const after = majorityOf(cluster, { removed: id });
      return reported(
        after,
        `${handsOver}${after.voters} ${after.voters === 1 ? "voter remains" : "voters remain"}. ${outlook} ${successor}`,
      );
    }
    case "promote": {
      const after = majorityOf(cluster, { added: 1 });
      const undoing =
        autopilot !== undefined && after.voters > autopilot.voters
          ? "When the autopilot is resumed, one voter becomes a standby again. "
          : "";
      return reported(
        after,
        `${name} gets a vote once it has caught up: ${after.needed} of ${after.voters} voters are needed then. ${undoing}`,
      );
    }
    case "add": {
      const after = majorityOf(cluster, { added: 1 });
      const even =
        after.voters % 2 === 0
          ? ` ${after.voters} voters tolerate no more failures than ${after.voters - 1}.`
          : "";
      return {
        isDangerous: false,
        text: `The new member joins as a learner, and becomes a voter when it has caught up: ${after.needed} of ${after.voters} voters are needed then.${even}`,
      };
    }
  }
}
