/**
 * The three outcomes: a cluster is healthy only on positive evidence, and what no rule explains is shown.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { etcdCluster, etcdMember, restartOf } from "./etcd-cluster.ts";
import {
  calm,
  cluster,
  type EtcdLine,
  etcd,
  examineLogs,
  found,
  type Logs,
  quorate,
} from "./written-logs.ts";

const refused = "dial tcp 192.0.2.3:2380: connect: connection refused";
const transfer: readonly EtcdLine[] = [
  [30, "1a [term 2] starts to transfer leadership to 2b"],
  [30.02, "raft.node: 1a elected leader 2b at term 3"],
];
const takeOver = (at: number): readonly EtcdLine[] => [
  [at, "2b became candidate at term 3"],
  [at + 0.01, "2b became leader at term 3"],
];
const follow = (at: number): readonly EtcdLine[] => [[at, "raft.node: 3c elected leader 2b at term 3"]];
const outageOf = (id: string, from: number, to: number): readonly EtcdLine[] => [
  [
    from,
    "peer became inactive (message send to peer failed)",
    { level: "warn", "peer-id": id, error: "EOF" },
  ],
  [from + 2, "prober detected unhealthy status", { level: "warn", "remote-peer-id": id, error: refused }],
  [to, "peer became active", { "peer-id": id }],
];
const compaction: readonly EtcdLine[] = [[300, "finished scheduled compaction"]];

const healthy: Readonly<Record<string, Logs>> = {
  "an uneventful Quorate cluster": cluster({}),
  "an uneventful etcd cluster": etcdCluster({}),
  "logs of three members that show only compactions": Object.fromEntries(
    ["x", "y", "z"].map((name, place) => [
      `${name}.log`,
      etcd([300, 600].map((at) => [at + place / 100, "finished scheduled compaction"])),
    ]),
  ),
  "a leadership transfer": etcdCluster({ "1a": transfer, "2b": takeOver(30.01), "3c": follow(30.03) }),
  "a follower that is restarted": etcdCluster({
    "1a": outageOf("3c", 20.1, 24.2),
    "2b": outageOf("3c", 20.1, 24.2),
    "3c": restartOf("3c", 20, 24),
  }),
  "a probe that reports a restarted peer once more after it is back": etcdCluster({
    "1a": [
      ...outageOf("3c", 20.1, 24.2),
      [26, "prober detected unhealthy status", { level: "warn", "remote-peer-id": "3c", error: refused }],
    ],
    "3c": restartOf("3c", 20, 24),
  }),
  "a member that is stopped and removed": etcdCluster({
    "1a": [
      ...outageOf("3c", 20.1, 99).slice(0, 2),
      [23, "removed member", { "removed-remote-peer-id": "3c" }],
      ...compaction,
    ],
    "3c": [[20, "received signal; shutting down"]],
  }),
};

for (const [what, logs] of Object.entries(healthy)) {
  test(`healthy: ${what}`, () => {
    const { outcome, verdict, findings, doubts } = examineLogs(logs);
    assert.deepEqual(
      { outcome, verdict, findings, doubts },
      { outcome: "healthy", verdict: "nothing is wrong", findings: [], doubts: [] },
    );
  });
}

const unknown: readonly (readonly [what: string, logs: Logs, verdict: RegExp])[] = [
  ["an uneventful log from only one of three members", { "m.log": etcdMember("1a", []) }, /log of 1a alone/],
  [
    "logs that show no leader",
    Object.fromEntries(["a", "b", "c"].map((name) => [name, quorate(name, calm.b.slice(0, 1))])),
    /no line shows that a, b and c had a leader/,
  ],
  [
    "a fatal line that no rule knows",
    etcdCluster({ "2b": [[9, "the flux is out of range", { level: "fatal" }]] }),
    /2b logged a fatal error that no rule explains: the flux/,
  ],
  [
    "an error that no rule knows",
    etcdCluster({ "2b": [[9, "the flux is low", { level: "error" }]] }),
    /2b logged errors/,
  ],
  [
    "a warning that no rule knows",
    etcdCluster({ "2b": [[9, "the flux is odd", { level: "warn" }]] }),
    /2b logged warnings/,
  ],
  [
    "an election soon after the start, without a cause",
    etcdCluster({
      "2b": takeOver(4),
      "3c": follow(4.02),
      "1a": [[4.02, "raft.node: 1a elected leader 2b at term 3"]],
    }),
    /leader was lost once/,
  ],
  [
    "a short outage of a peer whose log is missing",
    { "m.log": etcdMember("1a", outageOf("3c", 20, 26)) },
    /1a could not reach 3c for 6 s/,
  ],
  [
    "elections in one log, with no line about links",
    { "m.log": etcd([5, 6, 7, 8].map((term) => [term, `1a became candidate at term ${term}`])) },
    /1a has no leader and reaches no quorum/,
  ],
  [
    "slow requests that failed",
    {
      "m.log": etcd(
        [1, 5, 9].map((at) => [
          at,
          "apply request took too long",
          { level: "warn", took: "2s", request: 'key:"/health" ', error: "context canceled" },
        ]),
      ),
    },
    /3 slow operations \(up to 2 s\); the usual cause is a slow disk/,
  ],
  [
    "a restarted member whose earlier log is missing",
    {
      ...etcdCluster({ "1a": outageOf("3c", 20.1, 24.2) }),
      "3c.log": etcd(restartOf("3c", 20, 24).slice(1)),
    },
    /3c restarted, and the log of its previous run is missing/,
  ],
  [
    "a log whose times step back",
    etcdCluster({ "2b": [900, 500].map((at) => [at, "raft.node: 2b elected leader 1a at term 2"]) }),
    /step back/,
  ],
];

for (const [what, logs, verdict] of unknown) {
  test(`cannot tell: ${what}`, () => {
    const diagnosis = examineLogs(logs);
    assert.deepEqual([diagnosis.outcome, found(diagnosis)], ["unknown", []]);
    assert.match(diagnosis.verdict, /^cannot tell: /);
    assert.match(diagnosis.verdict, verdict);
  });
}

test("an error that no rule explains is shown beside a finding, the worst first", () => {
  const diagnosis = examineLogs(
    etcdCluster({
      "1a": [
        [9, "slow fdatasync", { level: "warn", took: "3s" }],
        [20, "the flux is low", { level: "error" }],
      ],
      "2b": [[30, "the flux is gone", { level: "panic" }]],
    }),
  );
  assert.deepEqual(found(diagnosis), ["warning slow-disk: 1a"]);
  assert.deepEqual(
    diagnosis.unexplained.map(({ text }) => text),
    ["the flux is gone", "the flux is low"],
  );
  assert.ok(diagnosis.collect.length > 0);
});

test("a member that dies during every start is not reported as killed", () => {
  const starts = [11, 16, 21].map((at) => [at, 0, "starting"] as const);
  const diagnosis = examineLogs(cluster({ c: [[10, 1, "stopped"], ...starts] }));
  assert.deepEqual(found(diagnosis), ["critical failed: c"]);
  assert.match(diagnosis.findings[0]?.cause ?? "", /damaged database file/);
});

test("a cluster that was recreated in the same logs has no double votes", () => {
  const again = (id: string): readonly EtcdLine[] => [
    [100, "received signal; shutting down"],
    [500, "starting an etcd server"],
    [500.1, `newRaft ${id} [peers: [], term: 0, commit: 0, applied: 0, lastindex: 0, lastterm: 0]`],
    id === "2b"
      ? [501, "2b became leader at term 2"]
      : [501, `${id} [logterm: 1, index: 3, vote: 0] cast MsgVote for 2b [logterm: 1, index: 3] at term 2`],
    [501.1, `raft.node: ${id} elected leader 2b at term 2`],
  ];
  const { findings } = examineLogs(etcdCluster({ "1a": again("1a"), "2b": again("2b"), "3c": again("3c") }));
  assert.deepEqual(
    findings.filter(({ severity }) => severity === "critical"),
    [],
  );
});

test("a member that restarts long after the election is not assumed to be in another time zone", () => {
  const { members, findings } = examineLogs({
    "a.log": ["raft2026/12/20 10:00:01 INFO: 1a became leader at term 2"],
    "b.log": ["raft2026/12/20 10:11:40 INFO: raft.node: 2b elected leader 1a at term 2"],
  });
  assert.deepEqual([members.map(({ clock }) => clock.offsetMs), findings], [[0, 0], []]);
});

test("problem: a cluster shutdown is reported without the quorum loss that it caused", () => {
  const logs = etcdCluster({
    "1a": [
      ...outageOf("3c", 20.1, 99).slice(0, 2),
      [23, "1a stepped down to follower since quorum is not active"],
      [24, "received signal; shutting down"],
    ],
    "2b": [[21, "received signal; shutting down"]],
    "3c": [[20, "received signal; shutting down"]],
  });
  const { outcome, verdict } = examineLogs(logs);
  assert.deepEqual(
    [outcome, verdict],
    ["problem", "1a, 2b and 3c were shut down, and the logs show no later start"],
  );
});

test("a final shutdown is reported beside an unexplained warning, and does not hide it", () => {
  const stop: EtcdLine = [20, "received signal; shutting down"];
  const odd: EtcdLine = [9, "the flux is odd", { level: "warn" }];
  const { doubts } = examineLogs(etcdCluster({ "1a": [stop], "2b": [odd, stop], "3c": [stop] }));
  assert.match(doubts.join("; "), /the flux is odd; .* were shut down/);
});

test("problem: a member that is stopped after every start", () => {
  const logs = etcdCluster({ "3c": [20, 50, 80, 110].flatMap((at) => restartOf("3c", at, at + 1)) });
  assert.match(examineLogs(logs).verdict, /^3c was shut down and restarted 4 times/);
});

test("problem: an HTTP proxy rejects a client's connections", () => {
  const error = "transport: Error while dialing: failed to do connect handshake, response: 503";
  const log = etcd([[1, "retrying of unary invoker failed", { level: "warn", error }]]);
  assert.match(examineLogs({ "m.log": log }).verdict, /HTTP proxy/);
});

test("problem: no quorum, although a pager has truncated the peers' errors", () => {
  const error = `${refused.slice(0, -11)}>`;
  const probes = ["1a", "3c"].map(
    (id): EtcdLine => [
      31,
      "prober detected unhealthy status",
      { level: "warn", "remote-peer-id": id, error },
    ],
  );
  const log = etcdMember("2b", [[30, "2b became candidate at term 3"], ...probes]);
  assert.match(examineLogs({ "m.log": log }).verdict, /2b has no quorum/);
});
