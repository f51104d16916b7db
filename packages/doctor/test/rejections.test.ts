/**
 * Members and clients that reject each other: TLS, cluster identity and removal, from all logs and from one side alone.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type EtcdLine, etcd, examineLogs, type Logs, quorate } from "./written-logs.ts";

const rules = new Set(["certificate", "wrong-cluster", "removed-member"]);
const ids = { a: "1a", b: "2b", c: "3c" } as const;
type Name = keyof typeof ids;

const start = (
  at: number,
  name: Name,
  list = "a=http://a:1,b=http://b:1,c=http://c:1",
  id: string = ids[name],
): EtcdLine[] => [
  [at, "starting an etcd server", { name, "initial-cluster": list }],
  [at + 0.01, "starting local member", { "local-member-id": id }],
];
const active = (at: number, peer: Name): EtcdLine => [at, "peer became active", { "peer-id": ids[peer] }];
const follows = (at: number, name: Name, leader: Name): EtcdLine => [
  at,
  `raft.node: ${ids[name]} elected leader ${ids[leader]} at term 2`,
];
const warn = (at: number, message: string, fields = {}): EtcdLine => [
  at,
  message,
  { level: "warn", ...fields },
];
const fatal = (at: number, error: string): EtcdLine => [at, "discovery failed", { level: "fatal", error }];
const probe = (at: number, peer: Name, error: string): EtcdLine =>
  warn(at, "prober detected unhealthy status", { "remote-peer-id": ids[peer], error });
const rejected = (at: number, listener: string, error: string): EtcdLine =>
  warn(at, `rejected connection on ${listener} endpoint`, {
    "remote-addr": `10.0.0.3:${40_000 + Math.round(at * 10)}`,
    error,
  });
const dialed = (at: number, peer: string, local: string, remote: string): EtcdLine =>
  warn(at, "request sent was ignored by remote peer due to cluster ID mismatch", {
    "remote-peer-id": peer,
    "local-member-cluster-id": local,
    "remote-peer-cluster-id": remote,
  });
const accepted = (at: number, peer: string, local: string, remote: string): EtcdLine =>
  warn(at, "request cluster ID mismatch", {
    "remote-peer-server-name": peer,
    "local-member-cluster-id": local,
    "remote-peer-cluster-id": remote,
  });
const removal = (at: number): EtcdLine => [at, "removed member", { "removed-remote-peer-id": ids.c }];
const exit = (at: number): EtcdLine =>
  warn(at, "server error", { error: "the member has been permanently removed from the cluster" });
const rejectsRemoved = (at: number): EtcdLine =>
  warn(at, "rejected stream from remote peer because it was removed", { "remote-peer-id-from": ids.c });

/** a and b form a majority. */
const a = (...more: EtcdLine[]): Logs => ({
  "a.log": etcd([...start(0, "a"), active(0.5, "b"), follows(1, "a", "a"), ...more]),
});
const b = (...more: EtcdLine[]): Logs => ({
  "b.log": etcd([...start(0, "b"), active(0.5, "a"), follows(1, "b", "a"), ...more]),
});
const c = (...more: EtcdLine[]): Logs => ({ "c.log": etcd([...start(0, "c"), ...more]) });
const excerpt = (...lines: EtcdLine[]): Logs => ({ "m.log": etcd(lines) });
/** capnslog's lines, a second apart. */
const plain = (...lines: string[]): Logs => ({
  "m.log": lines.map((line, at) => `2026-12-20 10:00:0${at}.000000 ${line}`),
});

const unknownCa = "tls: failed to verify certificate: x509: certificate signed by unknown authority";
const caAlert = "remote error: tls: unknown certificate authority";
const badCertificate = "remote error: tls: bad certificate";
const validity = "x509: certificate has expired or is not yet valid: current time 2026-12-20T10:00:00Z is";
const expired = `${validity} after 2026-12-01T00:00:00Z`;
const early = `${validity} before 2027-01-01T00:00:00Z`;
const rejectsC = [rejected(4, "peer", unknownCa), probe(5, "c", unknownCa)];
const rejectedByBoth = [rejected(4, "peer", badCertificate), probe(5, "a", caAlert), probe(5, "b", caAlert)];
const rejectsBoth = [rejected(4, "peer", unknownCa), probe(5, "a", unknownCa), probe(5, "b", unknownCa)];
const rejectedByC = [rejected(4, "peer", badCertificate), probe(5, "c", caAlert)];
const foreignC = [accepted(4, "9f", "c1", "c2"), dialed(4.1, ids.c, "c1", "c2")];
const foreignBoth = [
  dialed(4, "7d", "c2", "c1"),
  dialed(4, "8e", "c2", "c1"),
  accepted(4, ids.a, "c2", "c1"),
];

/** Each finding is `severity confidence [members] title`. */
const cases: readonly (readonly [what: string, logs: Logs, ...expected: RegExp[]])[] = [
  [
    "a certificate from another CA",
    { ...a(...rejectsC), ...b(...rejectsC), ...c(...rejectedByBoth) },
    /^critical high \[c\] the certificate of c is signed by an unknown CA$/,
  ],
  ["wrong CA, verifier's log only", a(...rejectsC), /^critical medium \[3c\] .* unknown CA$/],
  ["wrong CA, owner's log only", c(...rejectedByBoth), /^critical high \[c\] .* unknown CA$/],
  [
    "a wrong CA file",
    { ...a(...rejectedByC), ...b(...rejectedByC), ...c(...rejectsBoth) },
    /^critical high \[c\] c rejects the certificates of a and b/,
  ],
  [
    "a wrong CA file, from the log of a rejected member",
    a(...rejectedByC),
    /^critical medium \[3c\] 3c rejects/,
  ],
  ["wrong CA file, verifier's log", c(...rejectsBoth), /^critical medium \[c\] c rejects/],
  [
    "a member with a CA of its own",
    { ...a(...rejectsC), ...b(...rejectsC), ...c(...rejectsBoth) },
    /^critical high \[c\] /,
  ],
  [
    "a clock that is behind",
    c(probe(5, "a", early), probe(5, "b", early)),
    /^critical medium \[c\] .* not yet valid$/,
  ],
  [
    "certificates that expire together",
    c(probe(5, "a", expired), probe(5, "b", expired)),
    /^critical high \[1a,2b\] .* expired on 2026-12-01T00:00:00Z$/,
  ],
  [
    "a TLS error whose reason and owner are in different logs",
    {
      ...a(rejected(4, "peer", "x509: certificate specifies an incompatible key usage")),
      ...c(probe(5, "a", badCertificate), probe(5, "b", badCertificate)),
    },
    /^critical high \[c\] .* wrong key usage$/,
  ],
  [
    "a rejected peer that is identified by its address",
    a(
      [2, "added member", { "added-peer-id": ids.c, "added-peer-peer-urls": ["https://10.0.0.3:2380"] }],
      rejected(4, "peer", expired),
    ),
    /^critical high \[3c\] /,
  ],
  [
    "a certificate that was replaced, and a late probe",
    a(...rejectsC, active(9, "c"), probe(10, "c", unknownCa)),
    /^warning medium \[3c\] .*resolved/,
  ],
  [
    "a rejected client",
    a(rejected(4, "client", expired)),
    /^warning high \[\] the certificate of the client at 10\.0\.0\.3 expired/,
  ],
  [
    "a client that rejects the member",
    a(rejected(4, "client", badCertificate)),
    /^warning medium \[a\] .*reported by the client at 10\.0\.0\.3/,
  ],
  [
    "a peer without TLS",
    a(probe(5, "c", "tls: first record does not look like a TLS handshake")),
    /^critical high \[3c\] 3c uses plain HTTP/,
  ],
  [
    "a mismatched TLS key",
    c(fatal(1, "tls: private key does not match public key")),
    /^critical high \[c\] the private key of c/,
  ],
  [
    "a missing TLS file",
    plain("C | etcdmain: open /etc/etcd/peer.crt: no such file or directory"),
    /^critical high \[m\] m cannot load/,
  ],
  [
    "a peer's address is not in its SANs, in capnslog",
    plain(
      String.raw`I | embed: rejected connection from "[fd00::3]:4100" (error "tls: \"fd00::3\" does not match any of DNSNames [\"a\"]", ServerName "", IPAddresses [], DNSNames ["a"])`,
    ),
    /^critical high \[\] the certificate of the peer at fd00::3 does not match/,
  ],
  [
    "capnslog does not name the listener",
    plain(
      'I | etcdmain: rejected connection from "10.0.0.3:4100" (error "transport: certificate serial 17 revoked", ServerName "")',
    ),
    /^warning medium \[\] .* client or peer at 10\.0\.0\.3 is revoked$/,
  ],
  [
    "health probes and port scans",
    a(
      rejected(4, "client", "EOF"),
      rejected(5, "peer", "read tcp 10.0.0.1:2380->10.0.0.3:4100: read: connection reset by peer"),
    ),
  ],

  [
    "another cluster token",
    { ...a(...foreignC), ...b(...foreignC), ...c(...foreignBoth) },
    /^warning high \[c\] c belongs to another cluster.*c2 at c, c1 at/,
  ],
  ["wrong token, majority's logs", a(...foreignC), /^warning medium \[3c\] /],
  ["wrong token, the member's own log", c(...foreignBoth), /^warning medium \[c\] /],
  [
    "another cluster token, from an excerpt that sees one peer under two IDs",
    excerpt(...[1, 2, 3, 4, 5].flatMap(() => foreignC)),
    /^warning low \[3c\] /,
  ],
  [
    "a cluster ID mismatch, in an excerpt that cannot show which side is wrong",
    plain("E | rafthttp: request cluster ID mismatch (got c1 want c2)"),
    /^warning medium \[\] .*c2 at m, c1 at/,
  ],
  [
    "a member that is the leader of a separate cluster",
    {
      ...a(dialed(9, ids.c, "c1", "c2")),
      ...c(
        active(0.5, "a"),
        follows(1, "c", "a"),
        ...start(7, "c", "c=http://c:1"),
        follows(8, "c", "c"),
        accepted(9, ids.a, "c2", "c1"),
      ),
    },
    /^critical high \[c\] c is the leader of a separate cluster/,
  ],
  [
    "members that were restored with different lists",
    c(dialed(4, "7d", "c3", "c1"), dialed(4, "8e", "c3", "c2")),
    /^critical medium \[\] the members belong to 3 different clusters/,
  ],
  [
    "one rejected request, which cannot show which side is wrong",
    excerpt(dialed(4, ids.c, "c1", "c2")),
    /^warning medium \[\] /,
  ],
  ["a repaired cluster ID mismatch", a(...foreignC, active(30, "c")), /^warning medium \[3c\] .*resolved/],
  [
    "a longer member list after a member was added",
    { ...a(), ...b(), "c.log": etcd(start(9, "c", "a=http://a:1,b=http://b:1,c=http://c:1,d=http://d:1")) },
  ],
  [
    "a lost data directory",
    c(fatal(1, "member 3c has already been bootstrapped")),
    /^critical high \[c\] .*already been bootstrapped/,
  ],
  [
    "a member that was not added, with the reason at the end of a long line",
    plain(
      `C | etcdmain: error validating peerURLs {ClusterID:c1 Members:[${"&{ID:1a} ".repeat(300)}]}: member count is unequal`,
    ),
    /^critical high \[m\] .*member count is unequal/,
  ],
  [
    "a mismatched peer URL",
    c(fatal(1, "error validating peerURLs {}: PeerURLs: no match found for existing member")),
    /^critical high \[c\] .*peer URLs/,
  ],
  [
    "no peer to join",
    c(fatal(1, "cannot fetch cluster info from peer urls: could not retrieve cluster information")),
    /^critical medium \[c\] .*cannot fetch/,
  ],

  [
    "an ordinary removal",
    { ...a(removal(9), rejectsRemoved(9.1)), ...b(removal(9)), ...c(follows(1, "c", "a"), exit(9.1)) },
  ],
  ["wrong token, the member's own log", c(follows(1, "c", "a"), exit(9.1))],
  [
    "an ordinary removal, from an excerpt",
    excerpt([9, "removed member", { "local-member-id": ids.c, "removed-remote-peer-id": ids.c }], exit(9.1)),
  ],
  [
    "a replacement, in an excerpt that begins after the removal",
    excerpt(rejectsRemoved(9), [20, "added member", { "added-peer-id": "4d" }]),
  ],
  ["an exit after removal", excerpt(exit(9)), /^warning low \[m\] m exited because it was removed/],
  [
    "a removed member that is started again",
    c(follows(1, "c", "a"), exit(9), ...start(20, "c"), removal(20.1), exit(20.2)),
    /^warning high \[c\] .*started again with its old data$/,
  ],
  [
    "a restarted removed member, from another member's log",
    a(removal(9), rejectsRemoved(9.1), rejectsRemoved(20)),
    /^warning high \[3c\] .*still connects/,
  ],
  [
    "removed, in capnslog",
    plain(
      "I | etcdserver: restarting member 3c in cluster c1 at commit index 9",
      "E | etcdserver: the member has been permanently removed from the cluster",
    ),
    /^warning high \[\w+\] .*started again/,
  ],

  [
    "Quorate: a rejected certificate is blamed on its owner",
    {
      "c.log": quorate(
        "c",
        ["a", "b"].map((peer) => [
          4,
          0,
          "",
          {
            level: "warn",
            event: "rejected-by-peer",
            peer,
            cause: "certificate",
            error: "its certificate was revoked (serial number 17)",
          },
        ]),
      ),
    },
    /^critical high \[c\] the certificate of c is revoked$/,
  ],
  [
    "Quorate: a lone leader that is still contacted by the cluster that it left",
    {
      "c.log": quorate("c", [
        [0, 0, "", { event: "starting", initialCluster: ["c=http://c:1"] }],
        [0.5, 1, "", { event: "peer-active", peer: "2b" }],
        [1, 2, "", { event: "became-leader" }],
        [1.1, 2, "", { event: "peer-other-incarnation", peer: "1a" }],
      ]),
      "a.log": quorate("a", [[2, 2, "", { event: "peer-active", peer: "c" }]]),
    },
    /^critical medium \[c\] c is the leader of a separate cluster$/,
  ],
  [
    "Quorate: an identity conflict is reported although the member has a leader",
    {
      "c.log": quorate("c", [
        [1, 2, "", { event: "became-leader" }],
        [2, 2, "", { event: "identity-conflict", error: "another process has this member's ID" }],
      ]),
    },
    /^critical \w+ \[\] c reports a copy of a member, or a second cluster/,
  ],
  [
    "Quorate: a removed member that its peers know only by its ID",
    {
      "a.log": quorate(
        "a",
        [10, 20].map((at) => [
          at,
          2,
          "",
          { event: "peer-rejected", peer: "3c", cause: "removed", error: "removed" },
        ]),
      ),
      "c.log": quorate(
        "c",
        [10, 20].flatMap(
          (at) =>
            [
              [at - 1, 0, "", { event: "starting" }],
              [at, 0, "", { event: "removed" }],
            ] as const,
        ),
      ),
    },
    /^warning high \[c\] .*started again/,
  ],
  [
    "Quorate: a removed member, from another member's log",
    {
      "a.log": quorate("a", [
        [5, 2, "", { event: "member-removed", peer: "c", peerId: "3c" }],
        [20, 2, "", { event: "peer-rejected", peer: "3c", cause: "removed", error: "removed" }],
      ]),
    },
    /^warning high \[c\] .*still connects/,
  ],
  [
    "Quorate: a silent peer's reason for rejecting this member",
    {
      "c.log": quorate(
        "c",
        ["a", "b"].map((peer) => [
          4,
          0,
          "",
          { event: "peer-silent", peer, error: "its certificate is signed by an unknown authority (CN=x)" },
        ]),
      ),
    },
    /^critical high \[c\] the certificate of c is signed by an unknown CA$/,
  ],
  [
    "Quorate: this member's reason for rejecting a silent peer",
    {
      "a.log": quorate("a", [
        [
          4,
          0,
          "",
          {
            event: "peer-silent",
            peer: "c",
            error: "its certificate is signed by an unknown authority (CN=x) [CN=c]",
          },
        ],
      ]),
    },
    /^critical medium \[c\] the certificate of c is signed by an unknown CA$/,
  ],
];

for (const [what, logs, ...expected] of cases) {
  test(`diagnoses rejections: ${what}`, () => {
    const findings = examineLogs(logs).findings.filter(({ rule }) => rules.has(rule));
    const found = findings.map(
      ({ severity, confidence, members, title }) => `${severity} ${confidence} [${members.join()}] ${title}`,
    );
    assert.equal(found.length, expected.length, found.join("\n"));
    for (const [at, pattern] of expected.entries()) assert.match(found[at] ?? "", pattern);
    for (const { confidence, remedy } of findings)
      if (confidence !== "high")
        assert.doesNotMatch(remedy.join("\n"), /member remove|delete|wipe|aside|restore/);
  });
}

test("a failed start yields exactly one finding", () => {
  for (const error of [
    "member 3c has already been bootstrapped",
    "tls: private key does not match public key",
  ])
    assert.equal(examineLogs(c(fatal(1, error))).findings.length, 1, error);
});

test("a removed member's fatal exit line is not reported as a second problem", () => {
  const last: EtcdLine = [1.1, "listener failed", { level: "fatal", error: "server is stopping" }];
  const { findings, unexplained } = examineLogs(c(exit(1), last));
  assert.deepEqual([findings.map(({ rule }) => rule), unexplained], [["removed-member"], []]);
});

test("the remedy for certificates that kubeadm manages is to renew them with kubeadm", () => {
  const running: EtcdLine = [
    0,
    "Running: ",
    { args: ["etcd", "--cert-file=/etc/kubernetes/pki/etcd/server.crt"] },
  ];
  const remedyOf = (logs: Logs): string =>
    examineLogs(logs)
      .findings.find(({ rule }) => rule === "certificate")
      ?.remedy.join("\n") ?? "";
  assert.match(remedyOf(excerpt(running, rejected(4, "client", expired))), /kubeadm certs renew/);
  assert.doesNotMatch(remedyOf(excerpt(rejected(4, "client", expired))), /kubeadm/);
});
