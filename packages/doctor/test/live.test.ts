/**
 * Findings and outcomes for a running cluster's responses.
 */

import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { examine, examinedMetrics, type Finding, type Reading, readMetrics } from "../src/index.ts";
import type { Sample } from "../src/live/metrics.ts";
import { mergeFindings } from "../src/live/recent-logs.ts";

const nowMs = Date.UTC(2026, 11, 20);

/** A member that is well, and what is different about it. */
function reading(name: string, different: Partial<Reading> = {}, metrics = ""): Reading {
  return {
    name,
    endpoint: `${name}:2379`,
    error: "",
    status: {
      id: `${name}1`,
      leader: "a1",
      term: 3,
      index: 100,
      dbBytes: 1000,
      version: "3.5.0",
      errors: [],
    },
    readMs: 2,
    readError: "",
    hash: { hash: 7, revision: "9" },
    metrics: readMetrics(metrics),
    ...different,
  };
}

const silent: Partial<Reading> = { error: "refused", status: null, readMs: null, hash: null };
const status = (name: string, different: Partial<NonNullable<Reading["status"]>>): Partial<Reading> => ({
  status: { ...(reading(name).status as NonNullable<Reading["status"]>), ...different },
});
const bucket = (le: string, count: number): string =>
  `etcd_disk_wal_fsync_duration_seconds_bucket{le="${le}"} ${count}\n`;
const listed = (...names: string[]): Partial<Reading> => ({
  members: names.map((name) => ({
    id: `${name}1`,
    name,
    clientUrls: [`http://${name}:2379`],
    isLearner: false,
  })),
});
const abc = listed("a", "b", "c");
const noLeader = (name: string): Partial<Reading> => ({ ...status(name, { leader: "" }), readMs: null });
/** etcd's metrics, with the peers that it is connected to. */
const etcd = (...peers: string[]): string =>
  `go_goroutines 9\netcd_server_is_learner 0\n${peers.map((peer) => `etcd_network_active_peers{Remote="${peer}1"} 1\n`).join("")}`;
const started = (agoSeconds: number): string => `process_start_time_seconds ${nowMs / 1000 - agoSeconds}\n`;
const changes = (count: number): string => `etcd_server_leader_changes_seen_total ${count}\n`;
const clock = (offsetMs: number): Partial<Reading> => ({ clock: { offsetMs, errorMs: 510 } });
const otherHash = { hash: { hash: 8, revision: "9" } };

const cases: readonly (readonly [what: string, readings: readonly Reading[], expected: readonly string[]])[] =
  [
    ["three healthy members", [reading("a"), reading("b"), reading("c")], []],
    ["an unresponsive member", [reading("a"), reading("b"), reading("c", silent)], ["warning down: c"]],
    [
      "a sole surviving member",
      [
        reading("a", { ...status("a", { leader: "" }), readMs: null }),
        reading("b", silent),
        reading("c", silent),
      ],
      ["critical no-quorum: b c"],
    ],
    ["no member responds", [reading("a", silent)], ["critical down: a"]],
    [
      "two leaders in one term",
      [reading("a"), reading("b", status("b", { leader: "b1" })), reading("c")],
      ["critical two-leaders: a b"],
    ],
    [
      "a member that is the leader of a separate cluster",
      [
        reading("a", {}, 'etcd_network_known_peers{Local="a1",Remote="b1"} 1'),
        reading("b"),
        reading("c", status("c", { leader: "c1" })),
      ],
      ["critical two-leaders: c"],
    ],
    [
      "a member that receives nothing from the leader",
      [reading("a"), reading("b"), reading("c", { ...status("c", { leader: "", term: 9 }), readMs: null })],
      ["warning restless-member: c"],
    ],
    [
      "a member that an operator isolated",
      [
        reading("a", {}, 'quorate_peer_last_contact_seconds{direction="in",peer="c1"} 60'),
        reading("b"),
        reading(
          "c",
          { ...status("c", { leader: "" }), readMs: null },
          'quorate_isolated 1\nquorate_peer_last_contact_seconds{direction="in",peer="a1"} 60',
        ),
      ],
      ["warning isolated: c"],
    ],
    [
      "a one-way failure from the leader, blamed on the link",
      [
        reading("a", {}, 'quorate_peer_last_contact_seconds{direction="in",peer="c1"} 0.04'),
        reading("b"),
        reading(
          "c",
          { ...status("c", { leader: "" }), readMs: null },
          'quorate_peer_last_contact_seconds{direction="in",peer="a1"} 31',
        ),
      ],
      ["warning one-way-link: c a"],
    ],
    [
      "two members that reach a third but not each other",
      [
        reading("a", {}, 'quorate_peer_last_contact_seconds{direction="in",peer="b1"} 30'),
        reading(
          "b",
          { ...status("b", { leader: "" }), readMs: null },
          'quorate_peer_last_contact_seconds{direction="in",peer="a1"} 31',
        ),
        reading("c"),
      ],
      ["warning cut-off: a b"],
    ],
    [
      "a fully partitioned member",
      [
        reading("a", {}, 'quorate_peer_last_contact_seconds{direction="in",peer="b1"} 30'),
        reading(
          "b",
          { ...status("b", { leader: "" }), readMs: null },
          ["a1", "c1"]
            .map((peer) => `quorate_peer_last_contact_seconds{direction="in",peer="${peer}"} 31\n`)
            .join(""),
        ),
        reading("c", {}, 'quorate_peer_last_contact_seconds{direction="in",peer="b1"} 30'),
      ],
      ["warning cut-off: b"],
    ],
    [
      "a member with diverged data, ignoring an unknown hash",
      [
        reading("a"),
        reading("b"),
        reading("c", { hash: { hash: 8, revision: "9" } }),
        reading("d", { hash: null }),
        reading("e"),
      ],
      ["critical different-data: c"],
    ],
    [
      "a full store",
      [reading("a", status("a", { errors: ["memberID:1 alarm:NOSPACE "] })), reading("b"), reading("c")],
      ["critical no-space: a"],
    ],
    [
      "a store that is nearly full",
      [reading("a", {}, "etcd_server_quota_backend_bytes 1010"), reading("b")],
      ["warning no-space: a"],
    ],
    [
      "a nearly full volume",
      [
        reading("a", { limits: [{ kind: "disk", used: 90, max: 100, path: "/d", uses: {}, isFull: false }] }),
        reading("b"),
        reading("c"),
      ],
      ["warning low-resources: a"],
    ],
    [
      "a full volume",
      [
        reading("a", { limits: [{ kind: "disk", used: 99, max: 100, path: "/d", uses: {}, isFull: true }] }),
        reading("b"),
        reading("c"),
      ],
      ["critical disk-full: a"],
    ],
    [
      "a slow disk",
      [
        reading(
          "a",
          {},
          `${bucket("0.064", 900)}${bucket("0.128", 950)}etcd_disk_wal_fsync_duration_seconds_count 1000`,
        ),
        reading(
          "b",
          {},
          `${bucket("0.064", 999)}${bucket("0.128", 1000)}etcd_disk_wal_fsync_duration_seconds_count 1000`,
        ),
      ],
      ["warning slow-disk: a"],
    ],
    [
      "clock skew that two peers report",
      [
        reading("a", {}, 'quorate_peer_clock_offset_seconds{To="c1"} 0.09'),
        reading("b", {}, 'quorate_peer_clock_offset_seconds{To="c1"} 0.09'),
        reading("c", {}, 'quorate_peer_clock_offset_seconds{To="a1"} -0.09'),
      ],
      ["warning clock: c"],
    ],
    [
      "a certificate that expires in ten days, and an expired one",
      [
        reading("a", {}, `quorate_cert_expiry_timestamp_seconds{file="a.pem"} ${nowMs / 1000 + 864_000}`),
        reading("b", {}, `quorate_cert_expiry_timestamp_seconds{file="b.pem"} ${nowMs / 1000 - 1}`),
      ],
      ["critical certificate: b", "warning certificate: a"],
    ],
    [
      "a link that works in one direction",
      [
        reading("a", {}, 'quorate_peer_last_contact_seconds{peer="b1",direction="in"} 0.1'),
        reading("b", {}, 'quorate_peer_last_contact_seconds{peer="a1",direction="in"} 60'),
      ],
      ["warning one-way-link: b a"],
    ],
    [
      "a follower that is far behind, and a stalled process",
      [
        reading("a", {}, 'quorate_peer_replication_lag_entries{To="b1"} 20000'),
        reading("b", {}, "quorate_event_loop_stall_seconds 2"),
      ],
      ["warning lagging: b", "warning held-up: b"],
    ],
    [
      "hashes of two versions are not compared",
      [reading("a"), reading("b"), reading("c", { ...status("c", { version: "3.6.0" }), ...otherHash })],
      ["info hashes-not-comparable: a b c"],
    ],
    [
      "hashes under two compactions are not compared",
      [reading("a"), reading("b", { hash: { hash: 8, revision: "9, compacted 4" } })],
      ["info hashes-not-comparable: a b"],
    ],
    [
      "a CORRUPT alarm",
      ["a", "b"].map((name) =>
        reading(name, { ...status(name, { errors: ["memberID:177 alarm:CORRUPT"] }), readMs: null }),
      ),
      ["critical different-data: b"],
    ],
    ["one member at two of its URLs", [reading("a"), reading("a", { endpoint: "other:2379" })], []],
    ["an unexamined member that its peer cannot reach", [reading("a", abc, etcd("b"))], ["warning down: c"]],
    [
      "unexamined members, just after the examined one started",
      [reading("a", abc, etcd("b") + started(1))],
      [],
    ],
    [
      "a member that only its peers reach",
      [reading("a", abc, etcd("b", "c")), reading("c", silent)],
      ["warning unresponsive: c"],
    ],
    [
      "a survivor, with no other member queried",
      [reading("a", { ...abc, ...noLeader("a") }, etcd())],
      ["critical no-quorum: b c"],
    ],
    [
      "a partitioned member of etcd",
      [
        reading("a", abc, etcd("b")),
        reading("b", abc, etcd("a")),
        reading("c", { ...abc, ...noLeader("c") }, etcd()),
      ],
      ["warning cut-off: c"],
    ],
    [
      "a member with another cluster ID",
      [
        ...["a", "b"].map((name) => reading(name, { ...abc, ...status(name, { clusterId: "1" }) })),
        reading("c", { ...listed("c"), ...status("c", { clusterId: "2", leader: "c1" }), ...otherHash }),
      ],
      ["critical wrong-cluster: c"],
    ],
    [
      "a removed member that still runs",
      [
        reading("a", listed("a", "b")),
        reading("b", listed("a", "b")),
        reading("c", { ...abc, ...noLeader("c") }),
      ],
      ["warning removed-member: c"],
    ],
    [
      "a member that has never started",
      [
        reading(
          "a",
          {
            members: [
              ...(listed("a").members ?? []),
              { id: "d1", name: "", clientUrls: [], isLearner: false },
            ],
          },
          etcd(),
        ),
      ],
      ["warning unstarted: d1"],
    ],
    [
      "a member that is starting",
      [reading("a", { ...silent, error: "", readError: "etcdserver: server is starting" })],
      ["warning starting: a"],
    ],
    [
      "an expired certificate in the handshake",
      [reading("a", { ...silent, error: "certificate has expired" })],
      ["critical certificate: a"],
    ],
    [
      "a certificate of etcd that expires soon",
      [reading("a", { certificateExpiryMs: nowMs + 1e8 })],
      ["warning certificate: a"],
    ],
    [
      "an etcd member's clock skew, from the Date header",
      [
        reading("a", clock(-400), etcd()),
        reading("b", clock(500), etcd()),
        reading("c", clock(38_000), etcd()),
      ],
      ["warning clock: c"],
    ],
    [
      "few file descriptors left",
      [reading("a", {}, "process_open_fds 900\nprocess_max_fds 1024")],
      ["warning open-files: a"],
    ],
    [
      "leader changes of a rolling restart",
      ["a", "b", "c", "d", "e"].map((name, at) =>
        reading(name, {}, started(300 - 30 * at) + changes(7 - at)),
      ),
      [],
    ],
    [
      "leader changes without restarts",
      ["a", "b", "c"].map((name) => reading(name, {}, started(300) + changes(7))),
      ["warning leader-flips: a b c"],
    ],
  ];

for (const [what, readings, expected] of cases) {
  test(`diagnoses a running cluster: ${what}`, () => {
    const { findings } = examine(readings, readings.length, nowMs);
    assert.deepEqual(
      findings.map(({ rule, severity, members }) => `${severity} ${rule}: ${members.join(" ")}`),
      expected,
    );
    for (const { evidence } of findings) assert.ok(evidence.length > 0);
  });
}

test("the exported list of metrics covers those that the rules read", () => {
  const asked = new Set<string>();
  const metrics = new Map<string, readonly Sample[]>();
  const samples = [{ labels: { direction: "in", peer: "b1" }, value: 0 }];
  metrics.get = (name) => {
    asked.add(name.replace(/_(?:count|bucket)$/, ""));
    return name === "quorate_backup_last_failed" ? [{ labels: {}, value: 1 }] : samples;
  };
  const all = ["a", "b"].map((name) =>
    reading(name, { ...abc, ...status(name, { leader: `${name}1` }), metrics }),
  );
  for (const isEtcd of [false, true]) {
    metrics.has = () => isEtcd;
    examine(all, 2, nowMs);
  }
  assert.deepEqual([...asked].sort(), [...examinedMetrics].sort());
});

test("a cluster is healthy only if every member responded and could read", () => {
  const outcomeOf = (...readings: Reading[]): string => examine(readings, 3, nowMs).outcome;
  const [a, b] = [reading("a", abc), reading("b", abc)] as const;
  assert.equal(outcomeOf(a, b, reading("c")), "healthy");
  assert.equal(outcomeOf(a, b), "unknown");
  assert.equal(outcomeOf(reading("a", { ...silent, error: "socket hang up" })), "unknown");
  assert.equal(outcomeOf(reading("a")), "unknown");
  assert.equal(outcomeOf(a, b, reading("c", { readMs: null, readError: "timed out" })), "unknown");
  assert.equal(
    outcomeOf(a, b, reading("c", { readMs: null, accessError: "authentication failed" })),
    "unknown",
  );
  assert.equal(
    outcomeOf(reading("a", { ...silent, error: "unable to verify the first certificate" })),
    "unknown",
  );
});

test("replacing a member is advised only if a majority with comparable hashes disagrees with it", () => {
  const remedyOf = (size: number, ...readings: Reading[]): string =>
    examine(readings, size, nowMs)
      .findings.flatMap(({ remedy }) => remedy)
      .join("\n");
  const [a, b, c] = [reading("a", {}, etcd()), reading("b"), reading("c", otherHash)] as const;
  assert.match(remedyOf(3, a, b, c), /etcdctl member remove/);
  for (const remedy of [
    remedyOf(5, a, b, c),
    remedyOf(3, a, reading("b", status("b", { version: "3.6.0" })), c),
  ]) {
    assert.match(remedy, /endpoint hashkv/);
    assert.doesNotMatch(remedy, /remove/);
  }
});

function logged(rule: string, agoMs: number): Finding {
  const evidence = [{ place: "a:2379/log:1", member: "a", atMs: nowMs - agoMs, text: "a line" }];
  const times = { fromMs: nowMs - agoMs, toMs: nowMs - agoMs };
  return {
    rule,
    severity: "warning",
    confidence: "high",
    title: rule,
    members: ["c"],
    cause: "",
    remedy: [],
    evidence,
    ...times,
  };
}

test("every rule of the log doctor is reported for a running cluster too", () => {
  const names = globSync(`${import.meta.dirname}/../src/{findings,problems}/*.ts`).flatMap((file) =>
    Array.from(
      readFileSync(file, "utf8").matchAll(/(?:makeFinding\(\s*|rule: )"([a-z-]+)"/g),
      ([, name = ""]) => name,
    ),
  );
  assert.ok(new Set(names).size > 25, names.join());
  const fromResponses = new Set(
    cases.flatMap(([, , expected]) => expected).map((text) => /\S+(?=:)/.exec(text)?.[0]),
  );
  // These describe what has already ended.
  const past = new Set(["killed", "restarted-together", "election-storm", "old-leader"]);
  for (const name of names) {
    const [finding] = mergeFindings([], [logged(name, 1000)], nowMs);
    assert.equal(finding?.rule, name);
    assert.ok(finding.severity === "warning" || fromResponses.has(name) || past.has(name), name);
  }
});

test("findings from logs are merged with the current state, and expire", () => {
  const merged = (current: readonly Finding[], ...fromLogs: Finding[]): readonly string[] =>
    mergeFindings(current, fromLogs, nowMs).map(
      ({ severity, rule, evidence }) => `${severity} ${rule} ${evidence.length}`,
    );
  assert.deepEqual(merged([logged("down", 0)], logged("killed", 5000)), ["warning down 2"]);
  assert.deepEqual(merged([logged("cut-off", 0)], logged("certificate", 5000)), ["warning certificate 1"]);
  assert.deepEqual(merged([], logged("cut-off", 5000)), ["info cut-off 1"]);
  assert.deepEqual(merged([], logged("slow-disk", 600_000)), ["info slow-disk 1"]);
  assert.deepEqual(merged([], logged("slow-disk", 7_200_000)), []);
});

test("a client that the memory budget rejects, or that holds much of it, is named", () => {
  const client = (peer: string, bytes: number, rejections: number): string =>
    `quorate_client_memory_bytes{client="${peer}"} ${bytes}\nquorate_client_rejections_per_second{client="${peer}"} ${rejections}\n`;
  const clients =
    client("10.0.0.1:1", 1000, 5) + client("10.0.0.2:2", 5e7, 0) + client("10.0.0.3:3", 2e6, 0.1);
  const { findings } = examine([reading("a", {}, `quorate_memory_budget_bytes 256e6\n${clients}`)], 1, nowMs);
  assert.deepEqual(
    findings
      .filter(({ rule }) => rule === "heavy-client")
      .map(({ severity, title }) => `${severity}: ${title}`),
    [
      "warning: the client 10.0.0.1:1 exceeds its part of the memory budget of a",
      "info: the client 10.0.0.2:2 holds much of the memory budget of a",
    ],
  );
});

test("late heartbeats become a note two minutes after the last one", () => {
  const severityAfter = (agoMs: number) => {
    const line = {
      level: "warn",
      service: "quorate",
      node: "a",
      event: "heartbeat-late",
      lateMs: 300,
      msg: "",
    };
    const log = [JSON.stringify({ ...line, ts: new Date(nowMs - agoMs).toISOString() })];
    const leader = reading("a", { log }, "etcd_server_heartbeat_send_failures_total 39\n");
    return examine([leader, reading("b"), reading("c")], 3, nowMs).findings.find(
      ({ rule }) => rule === "slow-leader",
    )?.severity;
  };
  assert.deepEqual([10_000, 130_000].map(severityAfter), ["warning", "info"]);
});

test("a registry that rejects new instances is a warning", () => {
  const line = { level: "warn", service: "quorate", node: "a", event: "registry-full", msg: "" };
  const log = [JSON.stringify({ ...line, ts: new Date(nowMs - 50_000).toISOString() })];
  const { findings } = examine([reading("a", { log }), reading("b"), reading("c")], 3, nowMs);
  assert.deepEqual(
    findings.map(({ severity, title }) => `${severity} ${title}`),
    ["warning a rejects new instances"],
  );
});
