/**
 * Logs that look like another event than the one that happened: the end of a shutdown, a restore, a growing cluster, a
 * frozen process, a partition behind a proxy.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { etcdCluster, etcdMember } from "./etcd-cluster.ts";
import {
  calm,
  cluster,
  type EtcdLine,
  etcd,
  examineLogs,
  found,
  type Logs,
  type QuorateLine,
  quorate,
} from "./written-logs.ts";

const refused = "dial tcp 192.0.2.3:2380: connect: connection refused";
const reset = "read tcp 192.0.2.2:50000->192.0.2.3:2380: read: connection reset by peer";
const timeout = "read tcp 192.0.2.2:50000->192.0.2.3:2380: i/o timeout";

const lost = (at: number, peer: string, error: string): EtcdLine => [
  at,
  "peer became inactive (message send to peer failed)",
  { level: "warn", "peer-id": peer, error },
];
const probe = (at: number, peer: string, error: string): EtcdLine => [
  at,
  "prober detected unhealthy status",
  { level: "warn", "remote-peer-id": peer, error },
];
const closing = (at: number, self: string, peer: string): readonly EtcdLine[] => [
  lost(at, peer, `failed to read ${peer} on stream Message (context canceled)`),
  [at, "stopped stream reader with remote peer", { "local-member-id": self, "remote-peer-id": peer }],
  [at, "stopped remote peer", { "remote-peer-id": peer }],
];
const withoutPeers = (error: string): readonly EtcdLine[] => [
  lost(20, "1a", "EOF"),
  lost(20, "3c", "EOF"),
  [21, "2b is starting a new election at term 2"],
  ...[23, 28].flatMap((at) => [probe(at, "1a", error), probe(at, "3c", error)]),
];
const missing = (error: string): readonly QuorateLine[] => [
  [10, 1, "peer-silent", { peer: "c", silentMs: 400 }],
  [12, 1, "cannot connect to c", { event: "peer-unreachable", peer: "c", error }],
];

/** A Quorate member that leads or votes in term 3, is shut down, and does so again after a restore of term 2. */
function restored(name: string, first: string, second: string): readonly string[] {
  const election = (at: number, winner: string): readonly QuorateLine[] =>
    winner === name
      ? [
          [at, 3, "became-candidate"],
          [at + 0.02, 3, "became-leader"],
        ]
      : [
          [at + 0.01, 3, "vote-granted", { peer: winner, candidateTerm: 3 }],
          [at + 0.03, 3, "leader-changed", { peer: winner }],
        ];
  return quorate(name, [
    ...election(10, first),
    [20, 3, "stopped"],
    [60, 0, "starting"],
    [60.1, 2, "opened the write-ahead log", { event: "log-opened", lastIndex: 40, lastTerm: 2 }],
    ...election(61, second),
  ]);
}

const founder = (id: string, clusterId: string, at: number): readonly string[] =>
  etcd([
    [at, "starting local member", { "local-member-id": id, "cluster-id": clusterId }],
    [at + 1, `${id} became leader at term 2`],
    [at + 9, "received signal; shutting down"],
  ]);

/** A rolling restart as a member of etcd logs it at level warn. */
function rollingWarnings(self: string): readonly string[] {
  const warn = { level: "warn", "local-member-id": self };
  const started = (at: number): EtcdLine => [at, "Running http and grpc server on single port.", warn];
  const ids = ["1a", "2b", "3c"];
  const lines = ids.flatMap((id, place): readonly EtcdLine[] => {
    const at = 10 + 4 * place;
    if (id !== self) return [lost(at + 0.1, id, "EOF"), probe(at + 1, id, refused)];
    return [
      [
        at,
        "stopping insecure grpc server due to error",
        { ...warn, error: "accept tcp 192.0.2.1:2379: use of closed network connection" },
      ],
      ...ids.filter((peer) => peer !== self).map((peer) => lost(at + 0.1, peer, "context canceled")),
      started(at + 2),
      started(at + 2.01),
    ];
  });
  return etcd([started(0), started(0.01), ...lines]);
}

const silent = (at: number, peer: string, error = "connect ECONNREFUSED 192.0.2.3:2380"): QuorateLine => [
  at,
  1,
  `${peer} is not responding`,
  { level: "warn", event: "peer-silent", peer, silentMs: 400, error },
];

const cases: readonly (readonly [what: string, logs: Logs, outcome: string, findings: readonly string[]])[] =
  [
    [
      "the last lines of members that were shut down one after the other",
      {
        "x.log": etcd([...closing(10, "1a", "2b"), ...closing(10, "1a", "3c")]),
        "y.log": etcd([...closing(10.1, "2b", "1a"), ...closing(10.1, "2b", "3c")]),
        "z.log": etcd([...closing(17, "3c", "1a"), ...closing(17, "3c", "2b")]),
      },
      "unknown",
      [],
    ],
    [
      "the last lines of a member that was shut down and left down",
      {
        "x.log": etcdMember("1a", [
          lost(10, "3c", "EOF"),
          probe(15, "3c", refused),
          probe(30, "3c", refused),
        ]),
        "z.log": etcd([...closing(10, "3c", "1a"), ...closing(10, "3c", "2b")]),
      },
      "problem",
      ["warning down: 3c"],
    ],
    [
      "a log that begins in the middle of a removal",
      {
        "x.log": etcd([
          ...closing(10, "1a", "3c"),
          [10, "removed remote peer", { "removed-remote-peer-id": "3c" }],
          [
            10.1,
            "rejected stream from remote peer because it was removed",
            { level: "warn", "remote-peer-id-from": "3c" },
          ],
          [30, "finished scheduled compaction"],
        ]),
      },
      "unknown",
      [],
    ],
    [
      "a cluster that is restored under new IDs",
      { "old.log": founder("1a", "c1", 0), "new.log": founder("4d", "c2", 60) },
      "unknown",
      [],
    ],
    [
      "a cluster that is restored and repeats a term",
      {
        "a.log": restored("a", "a", "b"),
        "b.log": restored("b", "a", "b"),
        "c.log": restored("c", "a", "b"),
      },
      "unknown",
      [],
    ],
    [
      "a single member waits for the second one to start",
      {
        "x.log": etcd([
          [0, "starting local member", { "local-member-id": "1a" }],
          [1, "1a became leader at term 2"],
          [10, "added member", { "added-peer-id": "2b" }],
          [12, "1a stepped down to follower since quorum is not active"],
          [20.1, "peer became active", { "peer-id": "2b" }],
          [21, "1a became leader at term 3"],
        ]),
        "y.log": etcd([
          [20, "starting local member", { "local-member-id": "2b" }],
          [
            20.05,
            "failed to convert response",
            { level: "warn", error: "strconv.ParseBool: invalid syntax" },
          ],
          [20.1, "peer became active", { "peer-id": "1a" }],
          [21.1, "raft.node: 2b elected leader 1a at term 3"],
        ]),
      },
      "healthy",
      [],
    ],
    [
      "queued vote requests arrive together",
      etcdCluster({
        "2b": [30, 30.001, 30.002].map((at) => [
          at,
          "2b [logterm: 2, index: 9, vote: 0] ignored MsgPreVote from 3c [logterm: 2, index: 6] at term 2: lease is not expired (remaining ticks: 9)",
        ]),
      }),
      "healthy",
      [],
    ],
    [
      "a log of Quorate has a learner only in the configuration, by its ID",
      {
        "a.log": quorate("a", [
          ...calm.a,
          [10, 1, "configuration-changed", { voters: ["a"], learners: ["33841b13cfea5"] }],
          [12, 1, "peer-active", { peer: "33841b13cfea5" }],
          [13, 1, "configuration-changed", { voters: ["a", "b"] }],
        ]),
        "b.log": quorate("b", [
          [11, 0, "starting"],
          [12, 1, "leader-changed", { peer: "a" }],
        ]),
      },
      "healthy",
      [],
    ],
    [
      "a frozen Quorate member accepts connections and never responds",
      cluster({ a: missing("no handshake within 500 ms"), b: missing("no handshake within 500 ms") }),
      "problem",
      ["warning down: c"],
    ],
    [
      "a frozen leader resumes, in logs that begin after its election",
      {
        "x.log": etcd([
          [1, "ready to serve client requests", { "local-member-id": "1a" }],
          [20, "1a became follower at term 3"],
          probe(20, "2b", timeout),
          probe(20, "3c", timeout),
        ]),
        "y.log": etcd([
          [0, "ready to serve client requests", { "local-member-id": "2b" }],
          ...[9, 14, 19].map((at) => probe(at, "1a", timeout)),
          [22, "finished scheduled compaction"],
        ]),
      },
      "problem",
      ["warning held-up: 1a"],
    ],
    [
      "a frozen follower resumes and finds that all its probes failed",
      etcdCluster({
        "1a": [10, 15, 20].map((at) => probe(at, "3c", timeout)),
        "2b": [10.2, 15.2, 20.2].map((at) => probe(at, "3c", timeout)),
        "3c": [probe(22, "1a", timeout), probe(22, "2b", timeout)],
      }),
      "problem",
      ["warning held-up: 3c"],
    ],
    [
      "a proxy resets all connections of one member",
      { "y.log": etcdMember("2b", withoutPeers(reset)) },
      "problem",
      ["warning cut-off: 2b"],
    ],
    [
      "one peer refuses connections, and the other has closed its own",
      { "y.log": etcdMember("2b", [...withoutPeers(refused).slice(0, 4), probe(28, "1a", refused)]) },
      "problem",
      ["critical no-quorum: 1a 3c"],
    ],
    [
      "etcd has lost both peers and not yet probed them",
      {
        "y.log": etcdMember("2b", [
          ...withoutPeers(reset).slice(0, 3),
          [30, "2b is starting a new election at term 2"],
        ]),
      },
      "problem",
      ["critical no-quorum: 1a 3c"],
    ],
    [
      "Quorate's connections are reset rather than refused",
      {
        "b.log": quorate("b", [
          ...calm.b,
          silent(10, "a", "read ECONNRESET"),
          silent(10, "c", "read ECONNRESET"),
          [10.1, 1, "election-started"],
          [14, 1, "election-started"],
        ]),
      },
      "unknown",
      [],
    ],
    [
      "a partitioned member is the last one that is shut down",
      etcdCluster({
        "1a": [lost(20, "2b", "EOF"), probe(23, "2b", reset), [33, "received signal; shutting down"]],
        "2b": [...withoutPeers(reset), [34, "received signal; shutting down"]],
        "3c": [lost(20, "2b", "EOF"), probe(23, "2b", reset), [33.5, "received signal; shutting down"]],
      }),
      "problem",
      ["warning cut-off: 2b"],
    ],
    [
      "slow reads of one key are not expensive requests",
      {
        "y.log": etcd(
          [1, 2, 3].map((at) => [
            at,
            "trace",
            { operation: "range", detail: "{range_begin:a; range_end:; }", duration: "3s" },
          ]),
        ),
      },
      "unknown",
      [],
    ],
    [
      "two members are killed, and the third is shut down soon afterwards",
      etcdCluster({
        "2b": [
          ...withoutPeers(refused),
          [29, "received signal; shutting down"],
          [29.1, "closed etcd server"],
        ],
      }),
      "problem",
      ["critical no-quorum: 1a 3c", "warning killed: 1a", "warning killed: 3c"],
    ],
    [
      "a rolling restart of etcd at level warn",
      { "x.log": rollingWarnings("1a"), "y.log": rollingWarnings("2b"), "z.log": rollingWarnings("3c") },
      "unknown",
      [],
    ],
    [
      "Quorate at level warn shows that members came back, but not why the last one is gone",
      {
        "a.log": quorate("a", [silent(15, "b"), silent(25, "c")]),
        "b.log": quorate("b", [silent(5, "a"), silent(25, "c")]),
        "c.log": quorate("c", [silent(5, "a"), silent(15, "b")]),
      },
      "problem",
      ["warning down: c"],
    ],
    [
      "one member of three has no leader, and the excerpts of the others do not show theirs",
      {
        "x.log": etcd([
          [9, "ready to serve client requests", { "local-member-id": "1a" }],
          probe(23, "2b", reset),
          probe(28, "2b", reset),
        ]),
        "y.log": etcdMember("2b", withoutPeers(reset)),
        "z.log": etcd([
          [8, "ready to serve client requests", { "local-member-id": "3c" }],
          probe(23.1, "2b", reset),
          probe(28.1, "2b", reset),
        ]),
      },
      "problem",
      ["warning cut-off: 2b"],
    ],
    [
      "an excerpt shows one peer lost for longer than the other",
      {
        "y.log": etcd([
          [19, "2b is starting a new election at term 2"],
          probe(20, "1a", reset),
          probe(25, "1a", reset),
          probe(25, "3c", reset),
        ]),
      },
      "problem",
      ["warning cut-off: 2b"],
    ],
    [
      "a member that lost all peers for a while does not blame the former leader",
      {
        "b.log": quorate("b", [
          ...calm.b,
          [10, 1, "peer-silent", { peer: "a", silentMs: 400 }],
          [10, 1, "peer-silent", { peer: "c", silentMs: 400 }],
          [20, 2, "leader-changed", { peer: "c" }],
          [20, 2, "peer-active", { peer: "c" }],
          [20.1, 2, "peer-active", { peer: "a" }],
        ]),
      },
      "unknown",
      [],
    ],
    [
      "a restore, where only one log reaches back to the repeated term",
      {
        "a.log": restored("a", "a", "b"),
        "b.log": restored("b", "a", "b").slice(3),
        "c.log": restored("c", "a", "b").slice(3),
      },
      "unknown",
      [],
    ],
    [
      "both sides of a partition have just timed out",
      etcdCluster({
        "1a": [lost(20, "3c", timeout)],
        "2b": [lost(20.1, "3c", timeout)],
        "3c": [lost(20.2, "1a", timeout), lost(20.2, "2b", timeout)],
      }),
      "problem",
      ["warning cut-off: 3c"],
    ],
  ];

for (const [what, logs, outcome, findings] of cases) {
  test(`the outcome is "${outcome}": ${what}`, () => {
    const diagnosis = examineLogs(logs);
    assert.deepEqual([diagnosis.outcome, found(diagnosis)], [outcome, findings], diagnosis.verdict);
  });
}
