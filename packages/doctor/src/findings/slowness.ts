/**
 * Rules about slow disks, late heartbeats and expensive requests.
 */

import { shellWord } from "@quorate/foundation";
import type { EventKind, LogEvent } from "../event.ts";
import {
  countOf,
  formatDurationMs,
  type LogFinding,
  listOf,
  makeFinding,
  maxOf,
  mergeRepeats,
} from "../finding.ts";
import type { History } from "../history/history.ts";
import { around, firstIn, groupsWithin, momentsOf } from "../history/spans.ts";
import { clientOf, stepDown } from "../problems/remedies.ts";
import { Explained } from "./rule.ts";

/** Slow writes of several members within this time have one cause. */
const togetherMs = 5000;
/** Lines that are closer than this report the same incident. */
const momentMs = 1000;
/** Incidents that are further apart than this are unrelated. */
const againWithinMs = 5 * 60_000;
/** One write that takes this long is a problem. Shorter ones are if they recur. */
const longWriteMs = 500;
const recurrencesMin = 3;
/** The first write after a repair waits until a whole segment is filled with zeros. It ends within this time on a sound disk. */
const afterRepairMs = 3000;

const diskCheck =
  "fio --name=sync --rw=write --bs=2300 --size=22m --fdatasync=1 --directory=DIR   # on that disk: p99 should be under 10 ms";

/** Slow disks: of one member, or of several at the same moment. */
export function slowDisks(history: History): readonly (LogFinding | null)[] {
  const moments = groupsWithin(slowWrites(history), togetherMs);
  const isShared = (group: readonly LogEvent[]): boolean =>
    group.some(({ member }) => member !== group[0]?.member);
  const alone = Map.groupBy(moments.filter((group) => !isShared(group)).flat(), ({ member }) => member);
  return [
    ...mergeRepeats(moments.filter(isShared).map(sharedDisk)),
    ...Array.from(alone, ([name, writes]) => slowDisk(history, name, writes)),
  ];
}

function sharedDisk(writes: readonly LogEvent[]): LogFinding | null {
  const members = [...new Set(writes.map(({ member }) => member))].sort();
  return makeFinding("shared-disk", {
    severity: "warning",
    confidence: "medium",
    title: `the disks of ${listOf(members)} were slow at the same time${upTo(writes)}`,
    members,
    cause: "they share a host or a storage array, or a job such as a backup runs on all of them at once",
    remedy: [
      "iostat -x 1   # on their machines: what else writes",
      diskCheck,
      "spread the members over hosts and arrays",
    ],
    evidence: writes,
  });
}

function slowDisk(history: History, name: string, writes: readonly LogEvent[]): LogFinding | null {
  const late = history.by(name).filter(({ kind }) => kind === "late-heartbeat");
  const loss = leadershipLostAfter(history, name, writes);
  return makeFinding("slow-disk", {
    severity: "warning",
    // One slow sync is also what a paused process measures.
    confidence: momentsOf(writes, momentMs) > 1 ? "high" : "medium",
    title: `the disk of ${name} was slow${upTo(writes)}${loss.length === 0 ? "" : ", and it lost its leadership"}`,
    members: [name],
    cause: "its disk is too slow for a write-ahead log, is failing, or is busy with other work",
    remedy: [
      "iostat -x 1   # on its machine: what else writes",
      diskCheck,
      `${stepDown(history.product)}   # if ${name} is the leader: to a faster member`,
    ],
    evidence: [...writes, ...late, ...loss],
  });
}

function slowWrites(history: History): readonly LogEvent[] {
  const writes = history
    .of("slow-disk")
    .filter(({ member, atMs }) => !history.isPaused(member, around(atMs, momentMs / 10)));
  const byMember = Map.groupBy(writes, ({ member }) => member);
  const recurring = new Set(
    [...byMember.values()]
      .flatMap((own) => groupsWithin(own, againWithinMs))
      .filter((group) => countOf(group) >= recurrencesMin)
      .flat(),
  );
  const expected = new Set(
    history
      .of("damaged")
      .filter(({ problem }) => problem === "repaired-from-peers")
      .map(({ member, atMs }) => firstIn(byMember.get(member) ?? [], around(atMs, 0, afterRepairMs))),
  );
  const isShared = ({ member, atMs }: LogEvent): boolean =>
    [...byMember].some(([name, own]) => name !== member && firstIn(own, around(atMs, togetherMs)));
  const isLong = (event: LogEvent): boolean =>
    event.ms >= longWriteMs && (!expected.has(event) || isShared(event));
  // Some lines give no duration.
  return writes.filter((event) => event.ms === 0 || isLong(event) || recurring.has(event));
}

const latencyKinds: ReadonlySet<EventKind> = new Set(["late-heartbeat", "slow-request", "symptom"]);

/** Whether a log is only about latency. Lines that the user picked count for more than a busy moment in a whole log. */
function isPicked(history: History, name: string): boolean {
  return history.by(name).every(({ kind }) => latencyKinds.has(kind));
}

/** A leader whose heartbeats are late although it reports no slow sync. */
export function slowLeader(history: History, earlier: readonly LogFinding[]): readonly (LogFinding | null)[] {
  const disks = new Explained(earlier, ["slow-disk", "shared-disk"]);
  const late = history
    .of("late-heartbeat")
    .filter(
      (event) =>
        !history.isAway(event.member, around(event.atMs, momentMs)) &&
        !disks.has(event) &&
        !disks.blames(event.member, around(event.atMs)),
    );
  return Array.from(
    Map.groupBy(late, ({ member }) => member),
    ([name, all]) => {
      const loss = leadershipLostAfter(history, name, all);
      const series = groupsWithin(all, againWithinMs).filter(
        (group) =>
          isSerious(history, group) || loss.some(({ atMs }) => firstIn(group, around(atMs, togetherMs))),
      );
      const signs = series.length === 0 && isPicked(history, name) ? all : series.flat();
      return makeFinding("slow-leader", {
        severity: "warning",
        confidence: series.length > 0 ? "medium" : "low",
        title: `${name}, the leader, sent its heartbeats late${upTo(signs)}${loss.length === 0 ? "" : ", and lost its leadership"}`,
        members: [name],
        cause:
          "it is overloaded: most often its disk is slow; otherwise it gets too little CPU time, or the heartbeat interval is too short for this machine",
        remedy: [
          "iostat -x 1; vmstat 1   # on its machine",
          diskCheck,
          `${stepDown(history.product)}   # to another member`,
        ],
        evidence: [...signs, ...loss],
      });
    },
  );
}

/** The later the heartbeats were, the fewer incidents make a problem. */
function isSerious({ product }: History, late: readonly LogEvent[]): boolean {
  const thresholds = [
    [1000, 1],
    [500, 2],
    // Quorate's default heartbeat interval is shorter, so a busy machine makes it report more often.
    [100, product === "etcd" ? 4 : 10],
    [0, 10],
  ] as const;
  return thresholds.some(
    ([msMin, times]) =>
      momentsOf(
        late.filter(({ ms }) => ms >= msMin),
        momentMs,
      ) >= times,
  );
}

function upTo(events: readonly LogEvent[]): string {
  const slowestMs = maxOf(events, ({ ms }) => ms);
  return slowestMs > 0 ? ` (up to ${formatDurationMs(slowestMs)})` : "";
}

/** The event in which a member lost its leadership right after one of some signs; none if it did not, or gave it up on request. */
function leadershipLostAfter(
  history: History,
  name: string,
  signs: readonly LogEvent[],
): readonly LogEvent[] {
  const lost = history.leaderships.find(({ member, end, toMs }) => {
    if (member !== name) return false;
    const before = around(toMs, togetherMs, momentMs);
    const isRequested = firstIn(history.of("hands-over"), before) !== undefined && end?.kind !== "steps-down";
    const sign = firstIn(signs, before);
    return end !== null && sign !== undefined && !isRequested && !history.isAway(name, before);
  });
  return lost === undefined || lost.end === null ? [] : [lost.end];
}

const requestsMin = 3;
const longRequestMs = 1000;
/** A response of this size is slow on any disk. */
const largeBytes = 1_000_000;
const manyKeys = 1000;
const findingsMax = 3;

/** Requests that are slow because they read many keys. */
export function expensiveRequests(
  history: History,
  earlier: readonly LogFinding[],
): readonly (LogFinding | null)[] {
  const explained = new Explained(earlier);
  const elections = history.leaderChanges.map(({ event }) => event);
  const slow = history
    .of("slow-request")
    .filter(
      (event) =>
        (history.product === "quorate" ? !isMaintenance(event) : isLargeRange(event.detail)) &&
        !explained.during(around(event.atMs)) &&
        !history.isAway(event.member, around(event.atMs, togetherMs, 0)) &&
        firstIn(elections, around(event.atMs, togetherMs)) === undefined &&
        firstIn(history.of("slow-disk"), around(event.atMs, togetherMs)) === undefined,
    );
  return [...Map.groupBy(slow, ({ detail }) => subjectOf(detail))]
    .filter(([, alike]) => momentsOf(alike, momentMs / 10) >= requestsMin)
    .sort(([, one], [, other]) => countOf(other) - countOf(one))
    .slice(0, findingsMax)
    .map(([subject, alike]) => {
      const clients = [...new Set(alike.map(({ peer }) => peer))].filter((peer) => peer !== "").slice(0, 3);
      return makeFinding("dear-requests", {
        severity: "warning",
        confidence: "medium",
        title: `${countOf(alike)} requests for ${subject} were slow${upTo(alike)}${clients.length === 0 ? "" : `; they come from ${listOf(clients)}`}`,
        members: [...new Set(alike.map(({ member }) => member))],
        cause: "a client reads a large range at once, or many clients repeat the same expensive request",
        remedy: [
          `${clientOf(history.product)} get ${prefixIn(subject)} --prefix --count-only${history.product === "etcd" ? " -w fields" : ""}`,
          "make the client read in pages, or watch instead of polling",
        ],
        evidence: alike,
      });
    });
}

/** A log of etcd that shows nothing but slow requests, other than large ones and those that failed, which has many causes. */
export function slowRequests(
  history: History,
  earlier: readonly LogFinding[],
): readonly (LogFinding | null)[] {
  if (earlier.length > 0 || history.product !== "etcd") return [];
  // etcd 3.2 does not describe the request.
  const slow = history
    .of("slow-request")
    .filter(({ detail }) => detail === "" || (/\bsize:\d/.test(detail) && !isLarge(detail)))
    .filter((event) => !isMaintenance(event));
  return Array.from(
    Map.groupBy(slow, ({ member }) => member),
    ([name, own]) => {
      const long = own.filter(({ ms }) => ms >= longRequestMs);
      const signs = history.by(name).filter(({ kind }) => kind !== "progress");
      const isTelling = isPicked(history, name)
        ? countOf(own) >= requestsMin || long.length > 0
        : signs.every(({ kind }) => latencyKinds.has(kind)) && momentsOf(long, momentMs) > 1;
      if (!isTelling) return null;
      return makeFinding("slow-requests", {
        severity: "warning",
        confidence: "low",
        title: `${name} was slow to serve requests${upTo(own)}`,
        // A follower is slow too if its leader is.
        members: [],
        cause:
          "most often a slow disk, here or on the leader; otherwise too little CPU time, expensive requests, or a slow network between the members",
        remedy: ["iostat -x 1; vmstat 1   # on each member's machine", diskCheck],
        evidence: signs,
      });
    },
  );
}

/** Whether a request is one that takes long by its nature, such as a defragmentation. */
export function isMaintenance({ detail }: LogEvent): boolean {
  return /Maintenance\/|Archive\/Wait|\/Compact\b|compaction:/.test(detail);
}

/** Whether etcd describes a range whose response was large, or of a size that it does not give. */
function isLargeRange(request: string): boolean {
  if (!/range_end:[^;]/.test(request)) return false;
  return /\bsize:\d/.test(request) ? isLarge(request) : !/error:|count_only:true/.test(request);
}

function isLarge(request: string): boolean {
  const bytes = /\bsize:(\d+)/.exec(request)?.[1];
  const keys = /range_response_count:(\d+)/.exec(request)?.[1];
  return Number(bytes) >= largeBytes || Number(keys) >= manyKeys;
}

/** The key of a request, without what differs from call to call. */
function subjectOf(request: string): string {
  const [, key] = /key:\\?"((?:[^"\\]|\\(?!"))*)/.exec(request) ?? [];
  return key === undefined ? request.slice(0, 60) : `"${key}"`;
}

function prefixIn(subject: string): string {
  // A key with escapes is in the log's notation, which is not the shell's.
  return /^"[^-\\][^\\]*"$/.test(subject) ? shellWord(subject.slice(1, -1)) : "KEY";
}
