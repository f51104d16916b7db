/** Each kind of problem as it appears in logs. The doctor blames the faulty member, whichever member reports it. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { calm, cluster, etcd, examineLogs, found, killedLeader, type Logs, quorate } from "./written-logs.ts";

const silent = { silentMs: 1000 };

const cases: readonly (readonly [what: string, logs: Logs, expected: readonly string[]])[] = [
  ["a healthy cluster", cluster({}), []],
  ["a killed leader", killedLeader, ["warning killed: a"]],
  [
    "a killed leader, in logs that end with the election of its successor",
    cluster({
      a: [[10.6, 1, "peer-active", { peer: "c" }]],
      b: [
        [11, 1, "peer-silent", { peer: "a", silentMs: 300 }],
        [11.1, 2, "became-candidate"],
        [11.2, 2, "became-leader"],
      ],
      c: [
        [11, 1, "peer-silent", { peer: "a", silentMs: 300 }],
        [11.15, 2, "vote-granted", { peer: "b", candidateTerm: 2 }],
      ],
    }),
    ["warning killed: a"],
  ],
  [
    "two leaders in one term: the member that voted twice is at fault",
    {
      "a.log": quorate("a", calm.a),
      "b.log": quorate("b", [
        ...calm.b,
        [5, 0, "starting"],
        [6, 1, "vote-granted", { peer: "c", candidateTerm: 1 }],
      ]),
      "c.log": quorate("c", [
        [0, 0, "starting"],
        [5.9, 1, "became-candidate"],
        [6.1, 1, "became-leader"],
      ]),
    },
    ["critical two-leaders: b", "critical double-vote: b", "warning killed: b"],
  ],
  [
    "no problem when leaders of different terms briefly overlap",
    cluster({
      a: [[9, 2, "became-follower", { reason: "higher term", by: "b" }]],
      b: [
        [8, 2, "became-candidate"],
        [8.1, 2, "became-leader"],
      ],
      c: [[8.05, 2, "vote-granted", { peer: "b", candidateTerm: 2 }]],
    }),
    ["info old-leader: a"],
  ],
  [
    "an election storm",
    cluster({
      b: [2, 4, 6].map((term) => [10 + term, term, "became-candidate"] as const),
      c: [3, 5, 7].map((term) => [10 + term, term, "became-candidate"] as const),
    }),
    ["warning election-storm: b c"],
  ],
  [
    "a one-way link failure from the leader to one member",
    cluster({
      a: [[12, 1, "vote-ignored", { peer: "b", candidateTerm: 2 }]],
      b: [
        [11, 1, "peer-silent", { ...silent, peer: "a" }],
        [11, 1, "peer-silent", { ...silent, peer: "c" }],
      ],
    }),
    ["warning one-way-link: b"],
  ],
  [
    "a leaderless follower that can dial its peers but cannot be dialed",
    cluster({
      a: [10, 10.2, 10.5, 70].flatMap((at) => [
        [
          at,
          1,
          "peer-unreachable",
          { peer: "b", cause: "timeout", error: "no connection within 200 ms" },
        ] as const,
        [at + 0.1, 1, "vote-ignored", { peer: "b", candidateTerm: 2 }] as const,
      ]),
      b: [[10.1, 1, "election-started", { leader: "a", reason: "heartbeat timeout" }]],
    }),
    ["warning one-way-link: a b"],
  ],
  [
    "an unreachable member as down, not as a link failure",
    cluster({
      a: [
        [9, 1, "peer-silent", { ...silent, peer: "b" }],
        ...[10, 10.2, 10.5].map(
          (at) => [at, 1, "peer-unreachable", { peer: "b", cause: "timeout" }] as const,
        ),
      ],
      c: [[9, 1, "peer-silent", { ...silent, peer: "b" }]],
    }),
    ["warning killed: b"],
  ],
  [
    "a partitioned member",
    cluster({
      a: [[11, 1, "peer-silent", { ...silent, peer: "c" }]],
      b: [[11, 1, "peer-silent", { ...silent, peer: "c" }]],
      c: [
        [11, 1, "peer-silent", { ...silent, peer: "a" }],
        [11, 1, "peer-silent", { ...silent, peer: "b" }],
        [14, 1, "quorum-lost", { sinceMs: 3000 }],
      ],
    }),
    ["warning cut-off: c"],
  ],
  [
    "a leader that loses leadership because of a slow disk",
    cluster({
      a: [
        [10, 1, "disk-stalled", { forMs: 1200 }],
        [10.2, 1, "stepped-down", { cause: "resigned" }],
      ],
      b: [
        [10.3, 2, "became-candidate"],
        [10.4, 2, "became-leader"],
      ],
    }),
    ["warning slow-disk: a"],
  ],
  [
    "a stalled process, without blaming its peers",
    cluster({
      a: [[11, 1, "peer-silent", { ...silent, peer: "b" }]],
      b: [
        [15, 1, "process-stalled", { pausedMs: 5000 }],
        [15, 1, "peer-silent", { ...silent, peer: "a" }],
      ],
      c: [[11, 1, "peer-silent", { ...silent, peer: "b" }]],
    }),
    ["warning held-up: b"],
  ],
  [
    "clock skew that two peers report",
    cluster({
      a: [[9, 1, "peer-clock-offset", { peer: "c", offsetMs: 80 }]],
      b: [[9, 1, "peer-clock-offset", { peer: "c", offsetMs: 80 }]],
      c: [[9, 1, "peer-clock-offset", { peer: "a", offsetMs: -80 }]],
    }),
    ["warning clock: c"],
  ],
  [
    "clock skew that a time server reports",
    cluster({
      b: [[9, 1, "clock-offset", { timeServer: "ntp", offsetMs: -90 }]],
    }),
    ["warning clock: b"],
  ],
  [
    "disks that are slow together",
    cluster({
      a: [[9, 1, "disk-slow", { durationMs: 700 }]],
      b: [[9.2, 1, "disk-slow", { durationMs: 900 }]],
    }),
    ["warning shared-disk: a b"],
  ],
  [
    "a disk that is somewhat slow all the time",
    cluster({
      a: [10, 12, 14].map((at) => [at, 1, "disk-slow", { durationMs: 260 }] as const),
    }),
    ["warning slow-disk: a"],
  ],
  [
    "one write and one heartbeat that were somewhat late",
    cluster({
      a: [
        [10, 1, "disk-slow", { durationMs: 260 }],
        [10, 1, "heartbeat-late", { lateMs: 180 }],
      ],
      b: [[10, 1, "disk-slow", { durationMs: 260 }]],
    }),
    [],
  ],
  [
    "no clock skew from the late vote of a member that started after the election",
    {
      "a.log": quorate("a", calm.a),
      "b.log": quorate("b", calm.b),
      "c.log": quorate("c", [
        [0.9, 0, "starting"],
        [1.12, 1, "vote-granted", { peer: "a", candidateTerm: 1 }],
        [1.13, 1, "leader-changed", { peer: "a" }],
      ]),
    },
    [],
  ],
  [
    "a majority that is down",
    cluster({
      a: [
        [10, 1, "peer-silent", { ...silent, peer: "b" }],
        [10, 1, "peer-silent", { ...silent, peer: "c" }],
        [10.5, 1, "stepped-down", { cause: "quorum inactive" }],
        [14, 1, "quorum-lost", { sinceMs: 3500 }],
        [30, 1, "election-started"],
      ],
    }),
    ["critical no-quorum: b c", "warning killed: b", "warning killed: c"],
  ],
  [
    "a member that cannot join because its member list differs",
    {
      ...cluster({}),
      "d.log": quorate("d", [
        [5, 0, "starting", { initialCluster: ["d=http://d:7000", "x=http://x:7000"] }],
        [6, 0, "rejected-by-peer", { cause: "wrongCluster", peer: "a", error: "it is of another cluster" }],
      ]),
    },
    ["warning wrong-cluster: d"],
  ],
  [
    "a member configured alone as a separate cluster, not as a second leader",
    (() => {
      const list = { initialCluster: ["a=http://a:7000", "b=http://b:7000", "c=http://c:7000"] };
      const other =
        "new, and waiting: c began with another list of members; --initial-cluster must be the same for all";
      const { a, b } = calm;
      return {
        "a.log": quorate("a", [[0, 0, "starting", list], [0.5, 0, other], ...a.slice(1)]),
        "b.log": quorate("b", [[0, 0, "starting", list], [0.5, 0, other], ...b.slice(1)]),
        "c.log": quorate("c", [
          [0, 0, "starting", { initialCluster: ["c=http://c:7000"] }],
          [0.2, 1, "became-candidate"],
          [0.3, 1, "became-leader"],
          [1.2, 1, "peer-other-incarnation", { peer: "a" }],
        ]),
      };
    })(),
    ["critical wrong-cluster: c"],
  ],
  [
    "a removed member that keeps connecting",
    cluster({
      a: [[9, 1, "peer-rejected", { cause: "removed", peer: "x", error: "it was removed from the cluster" }]],
    }),
    ["warning removed-member: x"],
  ],
  [
    "repeated snapshot transfers",
    cluster({
      a: [10, 60, 110].map((at) => [at, 1, "snapshot-needed", { peer: "c" }] as const),
    }),
    ["warning snapshot-loop: c"],
  ],
  [
    "a full store",
    cluster({ b: [[9, 1, "alarm-raised", { alarm: "NOSPACE", peer: "a" }]] }),
    ["critical no-space: a"],
  ],
  [
    "missing backups",
    cluster({ b: [[9, 1, "backup-failed", { error: "the disk of /b has 3 MiB left", dir: "/b" }]] }),
    ["warning failed-backup: b"],
  ],
  [
    "diverged data",
    cluster({ a: [[9, 1, "alarm-raised", { alarm: "CORRUPT", peer: "c" }]] }),
    ["critical different-data: c"],
  ],
  [
    "an expired certificate",
    cluster({
      a: [[9, 1, "peer-unreachable", { peer: "c", error: "TLS: its certificate expired on 2026-12-20" }]],
      b: [[9, 1, "peer-unreachable", { peer: "c", error: "TLS: its certificate expired on 2026-12-20" }]],
    }),
    ["critical certificate: c"],
  ],
  [
    "an expired certificate, from the logs of its owner and its verifiers",
    cluster({
      a: [
        [
          9,
          1,
          "peer-unreachable",
          { peer: "c", cause: "error", error: "its certificate expired on 2026-12-20 [CN=c]" },
        ],
        [
          9,
          1,
          "handshake-failed",
          { address: "10.0.0.3:47260", error: "TLS: its certificate expired on 2026-12-20 [CN=c]" },
        ],
      ],
      c: [
        [
          9,
          1,
          "peer-unreachable",
          { peer: "a", cause: "refused", error: "its certificate expired on 2026-12-20" },
        ],
        [
          9,
          1,
          "rejected-by-peer",
          { cause: "certificate", peer: "a", error: "its certificate expired on 2026-12-20" },
        ],
      ],
    }),
    ["critical certificate: c"],
  ],
  [
    "a killed and restarted etcd member, not as a stall",
    {
      "m1.log": etcd([
        [0, "starting an etcd server"],
        [0.1, "starting local member", { "local-member-id": "1a" }],
        [1, "raft.node: 1a elected leader 1a at term 2"],
        [16, "starting an etcd server"],
        [16.1, "starting local member", { "local-member-id": "1a" }],
        [16.2, "raft.node: 1a elected leader 2b at term 3"],
      ]),
      "m2.log": etcd([
        [0, "starting an etcd server"],
        [0.1, "starting local member", { "local-member-id": "2b" }],
        [1, "raft.node: 2b elected leader 1a at term 2"],
        [8, "peer became inactive (message send to peer failed)", { "peer-id": "1a" }],
        [9, "2b became candidate at term 3"],
        [9.1, "2b became leader at term 3"],
        [16.2, "peer became active", { "peer-id": "1a" }],
      ]),
    },
    ["warning killed: 1a"],
  ],
  [
    "expensive etcd requests",
    {
      "n1.log": etcd([
        [0, "raft.node: 1a elected leader 1a at term 2"],
        ...[10, 11, 12, 13].map(
          (at) =>
            [
              at,
              "apply request took too long",
              { took: "1.2s", request: 'key:"/registry/pods/" range_end:"/registry/pods0" ' },
            ] as const,
        ),
      ]),
    },
    ["warning dear-requests: 1a"],
  ],
  [
    "flapping leadership",
    {
      "a.log": quorate(
        "a",
        [1, 3, 5]
          .map((term) => [10 * term, term, "became-leader"] as const)
          .flatMap((line) => [line, [line[0] + 9, line[1] + 1, "became-follower"] as const]),
      ),
      "b.log": quorate(
        "b",
        [2, 4, 6]
          .map((term) => [10 * term, term, "became-leader"] as const)
          .flatMap((line) => [line, [line[0] + 9, line[1] + 1, "became-follower"] as const]),
      ),
    },
    ["warning leader-flips: a b"],
  ],
  [
    "a log that is shorter after a restart",
    cluster({
      b: [
        [10, 1, "leader-changed", { peer: "a", index: 500 }],
        [20, 1, "peer-active", { peer: "c", index: 510 }],
        [30, 0, "starting"],
        [30.1, 1, "log-opened", { lastIndex: 200, lastTerm: 1, index: 200 }],
      ],
    }),
    ["critical lost-entries: b", "warning killed: b"],
  ],
  [
    "a simultaneous restart of all members",
    cluster({
      a: [
        [50, 1, "stopped"],
        [51, 0, "starting"],
      ],
      b: [
        [50.2, 1, "stopped"],
        [51.2, 0, "starting"],
      ],
      c: [
        [50.4, 1, "stopped"],
        [51.4, 0, "starting"],
      ],
    }),
    ["warning restarted-together: a b c"],
  ],
  [
    "members that were all stopped as down, not as killed or partitioned",
    cluster({
      a: [[50, 1, "stopped"]],
      b: [
        [50.1, 1, "peer-silent", { peer: "a" }],
        [51, 1, "stopped"],
      ],
      c: [[50.2, 1, "stopped"]],
    }),
    ["warning down: a b c"],
  ],
];

for (const [what, logs, expected] of cases) {
  test(`the doctor recognizes ${what}`, () => {
    const diagnosis = examineLogs(logs);
    assert.deepEqual(found(diagnosis), expected);
    for (const { evidence, remedy, title } of diagnosis.findings) {
      assert.ok(evidence.length > 0 && remedy.length > 0, title);
      for (const { place } of evidence) assert.match(place, /^\w+\.log:\d+$/);
    }
  });
}

test("a fatal message without a name or timestamp is attributed to the process that wrote it", () => {
  const logs = cluster({ c: [[9, 0, "starting"]] });
  const words =
    "quorate: /etc/c.pem expired on Dec 20 10:00:08 2026 GMT; renew it (event=start-failed reason=certificate)";
  const { findings } = examineLogs({ ...logs, "c.log": [...(logs["c.log"] ?? []), words] });
  const [finding] = findings;
  assert.equal(finding?.title, "the certificate of c expired on 2026-12-20T10:00:08Z");
  assert.deepEqual(finding.members, ["c"]);
});

test("a key from a log is quoted in the command that is suggested", () => {
  const request = 'key:"/a b/$(x)`y`" range_end:"0" ';
  const slow = [10, 11, 12, 13].map(
    (at) => [at, "apply request took too long", { took: "1.2s", request }] as const,
  );
  const { findings } = examineLogs({
    "n1.log": etcd([[0, "raft.node: 1a elected leader 1a at term 2"], ...slow]),
  });
  assert.equal(findings[0]?.remedy[0], "etcdctl get '/a b/$(x)`y`' --prefix --count-only -w fields");
});

test("the term history shows each leader and each vote", () => {
  const { terms } = examineLogs(cluster({}));
  assert.deepEqual(
    terms.map(({ term, leaders, votes }) => [term, leaders, Object.fromEntries(votes)]),
    [[1, ["a"], { a: ["a"], b: ["a"], c: ["a"] }]],
  );
});

test("a member that logs nothing is assumed to be still running", () => {
  const { stretches, toMs } = examineLogs(cluster({ a: [[60, 1, "peer-active", { peer: "c" }]] }));
  assert.deepEqual(
    ["a", "b", "c"].map((name) => stretches.get(name)?.at(-1)?.toMs),
    [toMs, toMs, toMs],
  );
});

test("a member that learns of a leader late is not assumed to have a clock offset", () => {
  const { members } = examineLogs({
    ...cluster({ a: [[15, 2, "leader-changed", { peer: "b" }]] }),
    "b.log": quorate("b", [
      [1.025, 1, "leader-changed", { peer: "a" }],
      [10, 2, "became-leader"],
    ]),
  });
  assert.deepEqual(
    members.map(({ clock }) => clock.offsetMs),
    [0, 0, 0],
  );
});
