/** The dashboard's assessment of a cluster. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { adviceAgainst } from "../src/action-advice.ts";
import {
  archiveOf,
  effectOf,
  findingsOf,
  judge,
  lastLoss,
  leaderOf,
  limitText,
  linkState,
  majorityOf,
  toleranceText,
} from "../src/assessment.ts";
import { leaderPeriodsOf, lineOf, mergeEvents, type ReportedEvent, rateOf } from "../src/event-history.ts";
import type { ClusterView, KnownMember, LinkView, MemberView } from "../src/view.ts";

/** What is different from a member that is well, follows `a`, and hears everybody. */
type Difference = Partial<Omit<KnownMember, "view">> & {
  readonly view?: Partial<MemberView> | null;
  /** Whom it does not hear. */
  readonly deafTo?: readonly string[];
  /** Though it tells nothing, the others have its answers. */
  readonly isMute?: boolean;
};

const names = ["a", "b", "c", "d", "e"];

function clusterOf(count: number, differences: Readonly<Record<string, Difference>> = {}): ClusterView {
  const ids = names.slice(0, count);
  const link = (to: string, isHeard: boolean): LinkView => {
    const isConnected = differences[to]?.error === undefined || differences[to]?.isMute === true;
    return {
      ...{ to, isConnected, roundTripMs: 0.5, clockOffMs: null, lag: null, trouble: null },
      heardAgoMs: isHeard && isConnected ? 80 : 60_000,
      answeredAgoMs: isConnected ? 90 : 60_000,
    };
  };
  const members = ids.map((id): KnownMember => {
    const { view, deafTo = [], isMute: _isMute, ...known } = differences[id] ?? {};
    const well: MemberView = {
      ...{ id, name: id, version: "1", nowMs: 0, upMs: 1000, lead: "a", leadMs: 60_000, lost: null },
      role: id === "a" ? "leader" : "follower",
      ...{ term: 4, commit: 10, applied: 10, revision: 3, dbBytes: 1, dbInUseBytes: 1, keys: 1, leases: 0 },
      ...{ isLearner: false, isIsolated: false, isDiskStalled: false, hasLostQuorum: false },
      ...{ watches: 0, syncMs: 1, delayMs: 1, limits: [], clients: [] },
      links: ids.filter((to) => to !== id).map((to) => link(to, !deafTo.includes(to))),
    };
    return {
      ...{
        id,
        name: id,
        peerAddresses: [],
        clientUrls: [],
        role: "voter",
        awaitsVote: false,
        isIsolated: false,
      },
      ...{ ageMs: 20, error: "", via: "" },
      ...known,
      view: view === null ? null : { ...well, ...view },
    };
  });
  return {
    ...{ self: "a", clusterId: "1", nowMs: 0, deadline: "", alarms: [], user: null, mayAdminister: true },
    voters: [ids],
    members,
  };
}

const dead: Difference = { ageMs: 12_000, error: "unreachable" };
const leaderless = { view: { lead: "", leadMs: 9000, role: "pre-candidate" } } as const;

describe("the cluster verdict", () => {
  test("names the leader and the failure tolerance of a healthy cluster", () => {
    assert.deepEqual(judge(clusterOf(3)), {
      level: "good",
      title: "All is well: a is the leader",
      details: ["The cluster tolerates the failure of one voter."],
    });
    assert.match(judge(clusterOf(5)).details.join(), /tolerates the failure of 2 voters/);
    assert.match(judge(clusterOf(1)).details.join(), /one voter/);
  });

  test("warns that one more failure would stop writes", () => {
    const { level, title, details } = judge(clusterOf(3, { c: dead }));
    assert.equal(level, "warning");
    assert.equal(title, "c does not respond");
    assert.deepEqual(details, ["a is the leader.", "One more failure and writes stop."]);
  });

  test("reports that writes have stopped, and why", () => {
    const lost = judge(clusterOf(3, { a: dead, b: dead, c: leaderless }));
    assert.equal(lost.level, "critical");
    assert.equal(lost.title, "Writes have stopped: 1 of 3 voters is available, and 2 are needed");
    const stuck = judge(clusterOf(3, { a: leaderless, b: leaderless, c: leaderless }));
    assert.equal(stuck.title, "Writes have stopped: no leader for 9 s, although enough voters are running");
    const young = { view: { lead: "", leadMs: 200 } };
    assert.equal(judge(clusterOf(3, { a: young, b: young, c: young })).title, "An election is in progress");
  });

  test("reports a member that does not follow the leader, and explains alarms", () => {
    const { details, title } = judge(clusterOf(3, { c: { view: { lead: "" } } }));
    assert.equal(title, "c does not follow the current leader");
    assert.equal(details[0], "a is the leader.");
    const full = { ...clusterOf(3), alarms: [{ member: "b", alarm: "NOSPACE" }] };
    assert.equal(judge(full).title, "b has reached the quota: writes are rejected");
    const corrupt = judge({ ...clusterOf(3), alarms: [{ member: "c", alarm: "CORRUPT" }] });
    assert.deepEqual(
      [corrupt.level, corrupt.title],
      ["critical", "The CORRUPT alarm is raised for c: writes are rejected"],
    );
  });

  test("includes findings from metrics, but no outdated ones about liveness", () => {
    const finding = { severity: "critical", members: ["c"], cause: "", remedy: [], evidence: [] } as const;
    const { level, title } = judge(clusterOf(3), [
      { ...finding, rule: "down", title: "c does not respond" },
      { ...finding, rule: "certificate", title: "the certificate of c has expired" },
    ]);
    assert.deepEqual([level, title], ["critical", "The certificate of c has expired"]);
  });

  test("counts a member as up if it returns no status but is connected to its peers", () => {
    const { title, details } = judge(clusterOf(3, { c: { ...dead, error: "upgrade it", isMute: true } }));
    assert.match(title, /^c is connected to its peers, but could not be examined/);
    assert.match(details.join(" "), /tolerates the failure of one voter/);
  });

  test("of an isolated member reports that it has no data about the others", () => {
    const { title } = judge(clusterOf(3, { a: { isIsolated: true }, b: dead, c: dead }));
    assert.equal(title, "a is isolated, and has no data about the others");
  });

  test("takes the leader from the highest term", () => {
    const old = clusterOf(3, { b: { view: { lead: "b", term: 5 } }, c: { view: { lead: "b", term: 5 } } });
    assert.equal(leaderOf(old)?.id, "b");
  });
});

describe("links", () => {
  test("that work in only one direction are reported as such", () => {
    const cluster = clusterOf(3, { c: { deafTo: ["b"] } });
    assert.equal(linkState(cluster, "b", "c").state, "silent");
    assert.equal(linkState(cluster, "c", "b").state, "works");
    assert.equal(
      judge(cluster).title,
      "c receives nothing from b, but b receives from c: the link works in one direction",
    );
  });

  test("of a member that is down are unknown, and not reported as faults", () => {
    const cluster = clusterOf(3, { a: { deafTo: ["c"] }, b: { deafTo: ["c"] }, c: dead });
    assert.equal(linkState(cluster, "c", "a").state, "unknown");
    assert.doesNotMatch(judge(cluster).details.join(), /hear/);
  });

  test("use the sender's view while the receiver cannot be queried", () => {
    const cluster = clusterOf(2, { b: { view: null, ageMs: null, error: "refused", isMute: true } });
    assert.equal(linkState(cluster, "a", "b").state, "works");
  });
});

describe("predicted effects of actions", () => {
  test("warn when writes would stop", () => {
    const well = clusterOf(3);
    assert.equal(effectOf(well, "isolate", "b").isDangerous, false);
    assert.match(effectOf(well, "isolate", "a").text, /^a is the leader: another member is elected first\./);
    const wounded = clusterOf(3, { c: dead });
    const { isDangerous, text } = effectOf(wounded, "isolate", "b");
    assert.ok(isDangerous);
    assert.match(text, /Writes stop: 1 of 3 voters responds, and 2 are needed\./);
    assert.equal(effectOf(wounded, "remove", "c").isDangerous, false);
    assert.ok(effectOf(wounded, "remove", "b").isDangerous);
    assert.ok(effectOf(clusterOf(1), "remove", "a").isDangerous);
  });

  test("do not count a voter that responds but is unhealthy according to the leader", () => {
    const cluster = clusterOf(3);
    const members = cluster.members.map(({ view, ...member }) => {
      const links = (view?.links ?? []).map((link) =>
        link.to === "c" ? { ...link, isUnhealthy: true as const } : link,
      );
      return { ...member, view: view && { ...view, links } };
    });
    assert.deepEqual([majorityOf(cluster).spare, majorityOf({ ...cluster, members }).spare], [1, 0]);
  });

  test("count both voter sets of a joint configuration", () => {
    const cluster = {
      ...clusterOf(5, { d: dead, e: dead }),
      voters: [
        ["a", "b", "c"],
        ["c", "d", "e"],
      ],
    };
    assert.equal(majorityOf(cluster).spare, -1);
    assert.match(toleranceText(majorityOf(cluster)), /^1 of 3 voters responds/);
  });
});

test("a limit's usage is formatted as text with a severity", () => {
  assert.deepEqual(limitText({ kind: "disk", used: 90, max: 100, path: "/d", uses: {}, isFull: false }), {
    level: "warning",
    share: 0.9,
    text: "disk: 10 B left, 90 % used",
  });
});

test("the reason for a leader loss comes from the best-informed member", () => {
  const cluster = clusterOf(3, {
    a: { view: { leadMs: 5000, lost: { lead: "c", reason: "heartbeat-timeout", by: "", agoMs: 5200 } } },
    b: { view: { lost: { lead: "c", reason: "higher-term", by: "a", agoMs: 5000 } } },
    // It lost sight of the present one for a moment.
    c: { view: { lost: { lead: "a", reason: "heartbeat-timeout", by: "", agoMs: 400 } } },
  });
  assert.match(lastLoss(cluster)?.text ?? "", /^c sent no heartbeat/);
});

describe("the timeline of the last hour", () => {
  const event = (reporter: string, atMs: number, fields: Partial<ReportedEvent>): ReportedEvent => ({
    ...{ reporter, atMs, kind: "leader", term: 0, lead: "", reason: null, by: "", forMs: 0 },
    ...fields,
  });
  const events = [
    event("a", 1000, { term: 2, lead: "c" }),
    event("b", 1010, { term: 2, lead: "c" }),
    event("a", 5000, { kind: "leader-lost", term: 2, lead: "c", reason: "higher-term", by: "b" }),
    event("b", 4800, { kind: "leader-lost", term: 2, lead: "c", reason: "heartbeat-timeout" }),
    event("b", 5000, { term: 3, lead: "b" }),
  ];

  test("shows each leadership period from its first event to its last", () => {
    assert.deepEqual(leaderPeriodsOf(events, { lead: "b", term: 3, fromMs: 5001 }, 9000), [
      { lead: "c", term: 2, fromMs: 1000, toMs: 4800 },
      { lead: "b", term: 3, fromMs: 5000, toMs: 9000 },
    ]);
  });

  test("merges an event that several members reported", () => {
    const moments = mergeEvents(events, clusterOf(3));
    assert.deepEqual(
      moments.map(({ text }) => text),
      [
        "b is the leader in term 3",
        "c sent no heartbeat within the election timeout",
        "c is the leader in term 2",
      ],
    );
    assert.deepEqual(moments.at(-1)?.reporters, ["a", "b"]);
  });

  test("leaves a gap where there are no samples", () => {
    assert.deepEqual(lineOf([0, 5000, 65_000], [1, 2, 3]), [
      [0, 1],
      [5000, 2],
      [5001, null],
      [65_000, 3],
    ]);
    assert.deepEqual(rateOf([0, 5000, 10_000], [100, 150, 40]), [
      [0, null],
      [5000, 10],
      [10_000, null],
    ]);
  });
});

test("the archive is shown as the leader sees it, with a level for its lag, its error and its lease", () => {
  const healthy = {
    name: "/archive",
    isEncrypted: false,
    revision: 3,
    lagMs: 2000,
    lagLimitMs: 5000,
    leaseMs: null,
    problem: null,
  };
  const levelOf = (changes: Partial<NonNullable<MemberView["archive"]>>): string | undefined => {
    const [a, b] = [{ ...healthy, ...changes }, healthy].map((archive) => ({ view: { archive } }));
    return archiveOf(clusterOf(3, { a: a ?? {}, b: b ?? {} }))?.level;
  };
  assert.equal(archiveOf(clusterOf(3)), null);
  assert.deepEqual([{}, { lagMs: 60_000 }, { problem: "denied" }, { leaseMs: 0 }].map(levelOf), [
    "good",
    "warning",
    "warning",
    "critical",
  ]);
});

describe("the banner and the list of findings", () => {
  const fetched = (rule: string, severity: "warning" | "critical") =>
    ({ rule, severity, title: rule, members: ["c"], cause: "", remedy: [], evidence: [] }) as const;
  const severities = (cluster: ClusterView, ...all: Parameters<typeof fetched>[]) => {
    const findings = all.map((one) => fetched(...one));
    return [judge(cluster, findings).level, ...findingsOf(cluster, findings).map(({ severity }) => severity)];
  };

  test("agree after a quorum has returned", () => {
    assert.deepEqual(severities(clusterOf(3, { c: dead }), ["no-quorum", "critical"]), [
      "warning",
      "warning",
    ]);
    assert.deepEqual(severities(clusterOf(3), ["no-quorum", "critical"]), ["good"]);
  });

  test("both put a critical finding from metrics first", () => {
    const found = severities(clusterOf(3, { c: dead }), ["certificate", "critical"]);
    assert.deepEqual(found, ["critical", "critical", "warning"]);
  });

  test("agree on an isolated member", () => {
    const cluster = clusterOf(3, { a: { isIsolated: true }, b: dead, c: dead });
    assert.deepEqual(severities(cluster, ["down", "critical"]), ["warning", "warning"]);
  });
});

test("a link with a long round trip is slow", () => {
  const isSlow = (roundTripMs: number): boolean => {
    const links = (clusterOf(2).members[0]?.view?.links ?? []).map((link) => ({ ...link, roundTripMs }));
    return linkState(clusterOf(2, { a: { view: { links } } }), "a", "b").isSlow;
  };
  assert.deepEqual([0.5, 40, 1400].map(isSlow), [false, false, true]);
});

describe("actions under the autopilot", () => {
  const managed = (differences: Readonly<Record<string, Difference>>, isPaused = false): ClusterView => {
    const cluster = clusterOf(3, differences);
    const members = cluster.members.map((member) => ({ leaderPriority: 0, ...member }));
    return { ...cluster, members, autopilot: { voters: 3, isPaused } };
  };

  test("a voter can be removed only while it is down, and the effect says that it can return", () => {
    const cluster = managed({ c: { error: "refused", ageMs: 60_000 } });
    assert.match(adviceAgainst(cluster, "remove", "b"), /b is running, and would join again/);
    assert.equal(adviceAgainst(cluster, "remove", "c"), "");
    assert.match(effectOf(cluster, "remove", "c").text, /starts again, it joins as a new member/);
    assert.equal(adviceAgainst(clusterOf(3), "remove", "b"), "");
    assert.match(effectOf(clusterOf(3), "remove", "b").text, /The removal is permanent/);
  });

  test("the leadership is not transferred to a lower priority, unless the autopilot is paused", () => {
    const high = { leaderPriority: 1 };
    assert.equal(adviceAgainst(managed({}), "transfer"), "");
    assert.match(adviceAgainst(managed({ a: high }), "transfer"), /move the leadership to a.*pause/);
    assert.equal(adviceAgainst(managed({ a: high }, true), "transfer"), "");
    const shared = managed({ a: high, b: high });
    assert.deepEqual(
      ["", "b", "c"].map((to) => adviceAgainst(shared, "transfer", to) === ""),
      [true, true, false],
    );
  });
});
