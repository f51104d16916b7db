/**
 * Limits that a running cluster reaches, and requests that it rejects.
 */

import type { Product } from "../event.ts";
import type { Problem, Problems } from "./problem.ts";
import { clientOf } from "./remedies.ts";

/** The commands that free space in the database, and disarm the NOSPACE alarm if it is raised. */
export function reclaimSpace(product: Product, hasAlarm: boolean): readonly string[] {
  const client = clientOf(product);
  return [
    `${client} compaction REVISION   # the revision from: ${client} endpoint status -w json`,
    `${client} defrag   # on each member in turn, the leader last`,
    ...(hasAlarm ? [`${client} alarm disarm`] : []),
  ];
}

/** The steps that clear a NOSPACE alarm. */
export function quotaRemedy(product: Product): readonly string[] {
  return [
    ...reclaimSpace(product, true),
    "to prevent it, set --auto-compaction-retention or raise --quota-backend-bytes",
  ];
}

export const quotaProblem: Problem = {
  rule: "no-space",
  severity: "critical",
  pattern:
    /database space exceeded|etcdserver: no space(?! left)|alarm: ?NOSPACE|ALARM NOSPACE|exceeded backend quota/,
  title: "reached the database quota",
  cause:
    "old revisions were not compacted, values are large, or the database file is fragmented. The disk itself need not be full",
  remedy: ({ product }) => quotaRemedy(product),
};

export const limitProblems: Problems = {
  quota: quotaProblem,
  "files-nearly-exhausted": {
    rule: "open-files",
    severity: "warning",
    title: "is close to its limit on open files",
    cause:
      "the limit is too low, or a client opens connections and does not close them. At the limit, new clients cannot connect",
    remedy: ({ member }) => [
      "ss -tn state established   # which clients hold the connections",
      `raise the limit (LimitNOFILE=65536 in the unit, or ulimit -n), then restart ${member}`,
    ],
  },
  "request-too-large": {
    rule: "rejected-requests",
    severity: "warning",
    pattern: /request is too large|message larger than max|too many operations in txn/,
    title: "rejects requests that are too large",
    cause:
      "a request exceeds --max-request-bytes (1.5 MiB by default), --max-txn-ops or the client's message size limit",
    remedy: () => ["split the value or the transaction, or raise the limit on every member"],
  },
  "too-many-requests": {
    rule: "overloaded",
    severity: "warning",
    pattern: /etcdserver: too many requests(?!: )/,
    title: "rejects writes because it cannot apply them fast enough",
    cause:
      "more than 5,000 committed entries are waiting to be applied: writes or lease expiries arrive faster than its disk and CPU allow",
    remedy: () => [
      "iostat -x 1; top   # on its machine",
      "reduce the rate of writes, and spread out leases that expire at the same time",
    ],
  },
  "unread-responses": {
    rule: "overloaded",
    severity: "warning",
    title: "drops responses that a client does not read",
    cause: "the client requests more than it reads, and other calls need the memory",
    remedy: () => ["fix or stop the client that the log names", "or raise --memory-budget"],
  },
  "send-buffer-full": {
    rule: "overloaded",
    severity: "warning",
    confidence: "medium",
    linesMin: 5,
    title: "drops Raft messages because its send buffer is full",
    cause:
      "the link to the peer is congested, or the peer is too slow to read, for example while it restores a snapshot",
    remedy: () => [
      "ss -ti 'dport = :2380'   # retransmissions and round-trip times towards the peers",
      "etcdctl endpoint status --cluster -w table   # the member whose index lags; check its disk and CPU",
    ],
  },
  "receive-buffer-full": {
    rule: "overloaded",
    severity: "warning",
    confidence: "medium",
    linesMin: 5,
    title: "drops Raft messages because its receive buffer is full",
    cause:
      "it processes messages more slowly than they arrive, or forwarded writes pile up while it has no leader",
    remedy: () => ["iostat -x 1; top   # on its machine", "etcdctl endpoint status --cluster -w table"],
  },
  "invalid-token": {
    rule: "auth-failures",
    severity: "warning",
    linesMin: 20,
    title: "rejects invalid authentication tokens",
    cause:
      "a client uses a token that has expired or was issued before a restart, or members have different JWT keys. A few such lines are normal",
    remedy: () => [
      "make the client authenticate again when its token is rejected",
      "use --auth-token jwt with the same keys on every member; these tokens survive restarts",
    ],
  },
  "foreign-token": {
    rule: "auth-failures",
    severity: "warning",
    confidence: "medium",
    title: "rejects tokens that another key signed",
    cause: "the members have different JWT keys, or the key was replaced while clients kept their tokens",
    remedy: () => [
      "sha256sum FILE   # the key in --auth-token, on every member",
      "give all members the same key, and make the clients authenticate again",
    ],
  },
  "wrong-password": {
    rule: "auth-failures",
    severity: "warning",
    linesMin: 5,
    title: "rejects logins",
    cause: "a client sends a wrong user name or password",
    remedy: () => ["etcdctl user list", "correct the credentials of the client that logs in as this user"],
  },
  "reconfiguration-rejected": {
    rule: "rejected-requests",
    severity: "warning",
    endedBy: ["member-added", "member-removed"],
    title: "rejected a membership change that could cost the quorum",
    cause: "a member is down, was added but never started, or has been connected for less than 5 s",
    remedy: () => [
      "etcdctl member list -w table; etcdctl endpoint health --cluster",
      "start the missing member and repeat the change; when replacing a member, take the old one out before adding the new one",
    ],
  },
};
