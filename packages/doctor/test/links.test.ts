/**
 * Unreachable peers, DNS, lost quorums, clocks and late heartbeats: from one log and from all, each with its confidence.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { etcdCluster, etcdMember } from "./etcd-cluster.ts";
import { type EtcdLine, etcd, examineLogs, type Logs } from "./written-logs.ts";

const errors = {
  refused: "dial tcp 192.0.2.3:2380: connect: connection refused",
  timeout: "dial tcp 192.0.2.3:2380: i/o timeout",
  dns: "dial tcp: lookup db-c.example on 192.0.2.53:53: no such host",
  resolver: "dial tcp: lookup db-c.example on 192.0.2.53:53: server misbehaving",
};

const probes = (peer: string, error: string, times = [20, 25, 30, 35]): readonly EtcdLine[] =>
  times.map((at) => [
    at,
    "prober detected unhealthy status",
    { level: "warn", "remote-peer-id": peer, error },
  ]);
const lost = (peer: string, at: number, error: string): EtcdLine => [
  at,
  "peer became inactive (message send to peer failed)",
  { level: "warn", "peer-id": peer, error },
];
const drift = (peer: string): readonly EtcdLine[] =>
  [20, 50].map((at) => [
    at,
    "prober found high clock drift",
    { level: "warn", "remote-peer-id": peer, "clock-drift": "38.2s" },
  ]);
const late = (by: string, times: readonly number[]): readonly EtcdLine[] =>
  times.map((at) => [
    at,
    "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk",
    { level: "warn", to: "2b", "exceeded-duration": by },
  ]);
const campaigns = (id: string): readonly EtcdLine[] =>
  [21, 23, 25, 36].map((at) => [at, `${id} is starting a new election at term 2`]);
const inOrder = (...lines: readonly EtcdLine[]): readonly EtcdLine[] =>
  lines.toSorted(([one], [other]) => one - other);
const excerpt = (...lines: readonly EtcdLine[]): Logs => ({ "m.log": etcd(inOrder(...lines)) });
const whole = (...lines: readonly EtcdLine[]): Logs => ({ "m.log": etcdMember("2b", inOrder(...lines)) });

const cases: readonly (readonly [what: string, logs: Logs, expected: readonly string[], text?: RegExp])[] = [
  [
    "a peer refuses connections",
    excerpt(...probes("3c", errors.refused)),
    ["medium down: 3c"],
    /process is down/,
  ],
  ["a peer times out", excerpt(...probes("3c", errors.timeout)), ["medium down: 3c"], /firewall/],
  ["one failed probe", excerpt(...probes("3c", errors.refused, [20])), ["low down: 3c"]],
  ["one failed probe in a whole log", whole(...probes("3c", errors.timeout, [20])), []],
  [
    "a peer's name does not resolve",
    excerpt(...probes("3c", errors.dns)),
    ["medium dns: 3c"],
    /db-c\.example/,
  ],
  ["the DNS server fails", excerpt(...probes("3c", errors.resolver)), ["medium dns: m"], /DNS server/],
  [
    "a name does not resolve while its member runs",
    etcdCluster({ "1a": probes("3c", errors.dns), "2b": probes("3c", errors.dns) }),
    ["high dns: 3c"],
  ],
  [
    "a member that was just added has not started",
    whole([19, "added member", { "added-peer-id": "4d" }], ...probes("4d", errors.refused)),
    [],
  ],
  [
    "a peer is flapping",
    whole(
      ...[20, 60, 100, 140, 180].flatMap((at): readonly EtcdLine[] => [
        lost("3c", at, "EOF"),
        [at + 2, "peer became active", { "peer-id": "3c" }],
      ]),
    ),
    ["medium down: 3c"],
    /5 times/,
  ],
  [
    "both peers refuse connections",
    whole(...probes("1a", errors.refused), ...probes("3c", errors.refused), ...campaigns("2b")),
    ["medium no-quorum: 1a 3c"],
  ],
  [
    "both peers time out",
    whole(...probes("1a", errors.timeout), ...probes("3c", errors.timeout), ...campaigns("2b")),
    ["medium cut-off: 2b"],
    /would look the same/,
  ],
  [
    "a partitioned member, whose peers write nothing more",
    etcdCluster({
      "1a": [lost("3c", 20, errors.timeout)],
      "2b": [lost("3c", 20, errors.timeout)],
      "3c": inOrder(lost("1a", 20.1, errors.timeout), lost("2b", 20.1, errors.timeout), ...campaigns("3c")),
    }),
    ["high cut-off: 3c"],
  ],
  [
    "a partitioned member that only one peer has reported so far",
    etcdCluster({ "1a": probes("3c", errors.timeout), "3c": campaigns("3c") }),
    ["medium cut-off: 3c"],
  ],
  [
    "a member that stops logging while connections to it time out",
    etcdCluster({ "1a": probes("3c", errors.timeout), "2b": probes("3c", errors.timeout) }),
    ["medium down: 3c"],
    /frozen/,
  ],
  [
    "a member that is shut down and left down",
    etcdCluster({ "1a": probes("3c", errors.refused), "3c": [[19, "received signal; shutting down"]] }),
    ["high down: 3c"],
    /was shut down/,
  ],
  [
    "the leader disappears, and is replaced",
    whole(
      lost("1a", 20, "EOF"),
      [21.5, "2b became leader at term 3"],
      [28, "peer became active", { "peer-id": "1a" }],
    ),
    ["medium down: 1a"],
    /without transferring/,
  ],
  [
    "the leader is replaced, and then disappears, as in a restart",
    whole([19.9, "raft.node: 2b elected leader 3c at term 3"], lost("1a", 20, "EOF"), [
      28,
      "peer became active",
      { "peer-id": "1a" },
    ]),
    [],
  ],
  [
    "elections of one member, while the leader's log just ends",
    {
      "a.log": etcdMember("1a", []),
      "c.log": etcd([3, 4, 5, 6].map((term) => [20 + term, `3c became candidate at term ${term}`])),
    },
    [],
  ],
  [
    "a member that its peers cannot reach, whose log begins later and shows it running",
    {
      ...etcdCluster({ "1a": [lost("3c", 10, errors.timeout)], "2b": [lost("3c", 10, errors.timeout)] }),
      "3c.log": etcd(campaigns("3c")),
    },
    ["medium cut-off: 3c"],
  ],
  [
    "a member that was shut down, in logs that end with its peer noticing",
    etcdCluster({ "1a": [lost("3c", 19.5, "EOF")], "3c": [[19, "received signal; shutting down"]] }),
    ["low down: 3c"],
  ],
  [
    "two peers time out in an excerpt, which may be of a cluster of five",
    excerpt(...probes("4d", errors.timeout), ...probes("5e", errors.timeout)),
    ["medium down: 4d", "medium down: 5e"],
  ],
  ["one peer's clock differs", excerpt(...drift("3c")), ["medium clock: 3c m"], /differ by 38\.2 s/],
  ["both peers' clocks differ", whole(...drift("1a"), ...drift("3c")), ["medium clock: 2b"]],
  [
    "two members report the third clock",
    etcdCluster({ "1a": drift("3c"), "2b": drift("3c") }),
    ["high clock: 3c"],
  ],
  [
    "heartbeats are late again and again",
    { "m.log": etcdMember("1a", late("700ms", [20, 50])) },
    ["medium slow-leader: 1a"],
  ],
  [
    "heartbeats are a little late once, in a whole log",
    { "m.log": etcdMember("1a", late("120ms", [20, 20])) },
    [],
  ],
  [
    "heartbeats are a little late once, in an excerpt",
    excerpt(...late("120ms", [20, 20])),
    ["low slow-leader: m"],
  ],
];

for (const [what, logs, expected, text] of cases) {
  test(`diagnoses from logs: ${what}`, () => {
    const { findings, outcome } = examineLogs(logs);
    assert.deepEqual(
      findings.map(({ confidence, rule, members }) => `${confidence} ${rule}: ${members.join(" ")}`),
      expected,
    );
    assert.equal(outcome, expected.length === 0 ? "unknown" : "problem");
    if (text !== undefined) assert.match(`${findings[0]?.title} ${findings[0]?.cause}`, text);
    for (const step of findings.flatMap(({ remedy }) => remedy))
      assert.doesNotMatch(step, /^quorate |member remove/);
  });
}

test("a partition that recurs for days is one finding", () => {
  const times = Array.from({ length: 3000 }, (_, round) => 100 + 100 * round);
  const outages = (...peers: readonly string[]): readonly EtcdLine[] =>
    times.flatMap((at) => [
      ...peers.map((peer) => lost(peer, at, errors.timeout)),
      [at + 4, "finished scheduled compaction"] as const,
      ...peers.map((peer): EtcdLine => [at + 8, "peer became active", { "peer-id": peer }]),
    ]);
  const { findings } = examineLogs(
    etcdCluster({ "1a": outages("3c"), "2b": outages("3c"), "3c": outages("1a", "2b") }),
  );
  assert.deepEqual(
    findings.map(({ title }) => title),
    ["3c was partitioned from 1a and 2b for 8 s, and 2999 more times"],
  );
});
