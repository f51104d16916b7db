/** Checkers R1-R3, K1-K3, M1, M2, L1 and L2 report violations and accept near misses. The real store applies commands. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { type Entry, EntryType, MessageType, makeEntry, Role } from "@quorate/raft";
import {
  deleteRangeRequest,
  encodeCommand,
  type Outcome,
  putRequest,
  rangeRequest,
  txnRequest,
} from "@quorate/store";
import type { RowSeen } from "@quorate/testkit/models";
import type { MakeChecker } from "../src/invariants/checker.ts";
import { commandsApplyOnceChecker } from "../src/invariants/commands.ts";
import {
  leasesFollowTheLogChecker,
  leasesSurviveElectionsChecker,
  noEarlyExpiryChecker,
} from "../src/invariants/leases.ts";
import { leaseReadsChecker, readIndexChecker, readsSeeWritesChecker } from "../src/invariants/reads.ts";
import { keyVersionsChecker, revisionStepsChecker } from "../src/invariants/revisions.ts";
import { sessionOrderChecker } from "../src/invariants/sessions.ts";
import type { ReadKind } from "../src/observe/observation.ts";
import { bytes, entry, hard, Stage } from "./check-stage.ts";

const put = (key: string, value: string, lease = 0n) =>
  putRequest({ key: bytes(key), value: bytes(value), lease });

function called(stage: Stage, call: number, read: ReadKind = "linearizable", at = 0): string | null {
  return stage.see(1, { kind: "read-called", call, read, at });
}

function answered(
  stage: Stage,
  call: number,
  revision: number,
  rows: readonly RowSeen[] = [],
): string | null {
  return stage.see(1, { kind: "read-answered", call, revision, rows });
}

function written(stage: Stage, call: number, revision: number): string | null {
  return stage.see(1, { kind: "command-answered", call, fate: "answered", revision });
}

describe("R1 linearizable read", () => {
  test("reports a read that is older than a previously completed write or read", () => {
    const stage = new Stage(readsSeeWritesChecker);
    written(stage, 1, 7);
    called(stage, 2);
    assert.equal(
      answered(stage, 2, 6),
      "read 2 at 1 returned revision 6, but call 1 had returned revision 7 before the read began",
    );
    called(stage, 3);
    answered(stage, 3, 9);
    called(stage, 4);
    assert.match(answered(stage, 4, 8) ?? "", /read 3 had returned revision 9/);
  });
  test("accepts concurrent, serializable and historical reads", () => {
    const stage = new Stage(readsSeeWritesChecker);
    called(stage, 2);
    written(stage, 1, 7);
    assert.equal(answered(stage, 2, 6), null);
    called(stage, 3, "serializable");
    assert.equal(answered(stage, 3, 1), null);
    called(stage, 4, "linearizable", 2);
    assert.equal(answered(stage, 4, 2), null);
  });
});

/** Member 1 leads in term 2, something of which is committed; member 2 asks. */
function asked(make: MakeChecker, leaseReads: boolean): Stage {
  const stage = new Stage(make);
  stage.see(0, { kind: "setup", leaseReads, driftPpm: 100_000 });
  for (const node of [1, 2, 3]) stage.store(node, hard(2, 1), entry(1, 1), entry(2, 2));
  stage.role(1, 2, Role.leader);
  stage.commit(1, 2, 2);
  stage.send(1, 2, MessageType.MsgHeartbeat, { term: 2, context: 1 });
  stage.receive(1, 2, MessageType.MsgReadIndex, { context: 8 });
  stage.send(1, 3, MessageType.MsgHeartbeat, { term: 2, context: 2 });
  return stage;
}

const confirm = (stage: Stage, context: number, from = 2): string | null =>
  stage.receive(1, from, MessageType.MsgHeartbeatResp, { term: 2, context });
const reply = (stage: Stage, index: number): string | null =>
  stage.send(1, 2, MessageType.MsgReadIndexResp, { term: 2, index, context: 8 });

describe("R2 ReadIndex", () => {
  test("reports a response without a heartbeat round that began after the request", () => {
    const stage = asked(readIndexChecker, false);
    confirm(stage, 1);
    assert.equal(
      reply(stage, 2),
      "1, leader of term 2, served read 8 of 2 with index 2; heartbeats sent after the request were acknowledged by 1 of voters 1, 2, 3",
    );
  });
  test("reports a read index below the commit index", () => {
    const stage = asked(readIndexChecker, false);
    confirm(stage, 2);
    assert.equal(
      reply(stage, 1),
      "1, leader of term 2, served read 8 of 2 with index 1; 2 was committed when the read was requested",
    );
  });
  test("reports a response before the leader has committed in its own term", () => {
    const stage = new Stage(readIndexChecker);
    for (const node of [1, 2, 3]) stage.store(node, hard(2, 1), entry(1, 1), entry(2, 2));
    stage.role(1, 2, Role.leader);
    stage.view(1, { commit: 1 });
    stage.receive(1, 2, MessageType.MsgReadIndex, { context: 8 });
    confirm(stage, 1);
    assert.equal(
      reply(stage, 1),
      "1, leader of term 2, served read 8 of 2 with index 1 before it had committed an entry of its term",
    );
  });
  test("accepts a lease read, and a later heartbeat round confirmed by either follower", () => {
    const stage = asked(readIndexChecker, false);
    confirm(stage, 2, 3);
    assert.equal(reply(stage, 2), null);
    assert.equal(reply(asked(readIndexChecker, true), 2), null);
  });
});

describe("R3 lease read", () => {
  test("reports a lease read after a leader of a higher term has committed", () => {
    const stage = asked(leaseReadsChecker, true);
    stage.role(3, 3, Role.leader);
    stage.commit(3, 3, 2);
    assert.equal(
      reply(stage, 2),
      "1, leader of term 2, served read 8 of 2 from its lease, but a leader of term 3 has already committed",
    );
  });
  test("reports a lease read after a leadership transfer has started", () => {
    const stage = asked(leaseReadsChecker, true);
    stage.send(1, 3, MessageType.MsgTimeoutNow, { term: 2 });
    assert.match(reply(stage, 2) ?? "", /from its lease after it started a leadership transfer/);
  });
  test("reports a stale response that reaches a client", () => {
    const stage = asked(leaseReadsChecker, true);
    written(stage, 1, 7);
    called(stage, 2);
    assert.match(answered(stage, 2, 6) ?? "", /read 2 at 1 returned revision 6/);
  });
  test("accepts a read confirmed by heartbeats, and a read within the lease", () => {
    const stage = asked(leaseReadsChecker, true);
    assert.equal(reply(stage, 2), null);
    const other = asked(leaseReadsChecker, true);
    other.role(3, 3, Role.leader);
    assert.equal(reply(other, 2), null);
  });
});

describe("K3 sessions", () => {
  const openSession = (index: number) =>
    makeEntry(EntryType.normal, 1, index, Uint8Array.of(0x12, 1, 200, 1, 1));
  const command = (index: number, session: number, number: number, term = 1) =>
    makeEntry(EntryType.normal, term, index, Uint8Array.of(0x11, 1, 200, 1, 1, session, number, 7));
  /** Members keep two sessions; 3 and 4 are open. */
  const begin = (...entries: readonly Entry[]): Stage => {
    const stage = new Stage(sessionOrderChecker);
    stage.see(0, { kind: "setup", leaseReads: false, driftPpm: 0, sessionsMax: 2 });
    stage.append(1, entry(1, 1), entry(2, 1), openSession(3), openSession(4), ...entries);
    stage.role(1, 1, Role.leader);
    stage.commit(1, 1, 4 + entries.length);
    return stage;
  };
  test("reports eviction of an active session, execution in an ended one, and double execution", () => {
    const busy = begin(command(5, 3, 1), openSession(6), command(7, 3, 2), entry(8, 1));
    assert.equal(busy.apply(1, 5, put("k", "a")), null);
    assert.equal(
      busy.apply(1, 8, put("k", "b")),
      "command 2 of session 3, entry 7, was not executed; the session is one of the 2 most recently used",
    );
    const idle = begin(command(5, 3, 1), openSession(6), command(7, 4, 1));
    idle.apply(1, 5, put("k", "a"));
    assert.match(idle.apply(1, 7, put("k", "b")) ?? "", /^command 1 of session 4, entry 7, was executed/);
    const again = begin(command(5, 3, 1), command(6, 3, 1));
    again.apply(1, 5, put("k", "a"));
    assert.match(again.apply(1, 6, put("k", "a")) ?? "", /^command 1 of session 3, entry 6, was executed/);
  });
  test("counts a retried command as session use, but not an uncommitted one", () => {
    const repeated = begin(
      command(5, 3, 1),
      command(6, 4, 1),
      command(7, 3, 1),
      openSession(8),
      command(9, 3, 2),
    );
    repeated.append(2, command(6, 3, 9, 2));
    for (const index of [5, 6, 9]) assert.equal(repeated.apply(1, index, put("k", `${index}`)), null);
  });
});

describe("K1 exactly once", () => {
  const begin = (): Stage => {
    const stage = new Stage(commandsApplyOnceChecker);
    stage.see(1, { kind: "command-called", call: 1, data: encodeCommand(put("k", "a")) });
    return stage;
  };
  test("reports a command applied twice, despite rejection, never, or with a different result", () => {
    const stage = begin();
    stage.apply(1, 3, put("k", "a"));
    assert.equal(
      stage.apply(1, 5, put("k", "a")),
      "the command of call 1 took effect at entry 3 and again at 5",
    );
    const refused = begin();
    refused.see(1, { kind: "command-answered", call: 1, fate: "refused", revision: 0 });
    assert.equal(
      refused.apply(1, 3, put("k", "a")),
      "call 1 failed with a definite error, but took effect at entry 3",
    );
    assert.equal(written(begin(), 1, 2), "call 1 returned revision 2, but no entry executed it");
    const other = begin();
    other.apply(1, 3, put("k", "a"));
    assert.equal(written(other, 1, 9), "call 1 returned revision 9; entry 3, which executed it, produced 2");
  });
  test("reports a command applied twice, once as an authenticated user", () => {
    const stage = begin();
    const principal = { kind: "user", name: "u", authRevision: 1 } as const;
    assert.equal(stage.apply(1, 3, put("k", "a"), { principal }), null);
    assert.match(stage.apply(1, 5, put("k", "a")) ?? "", /took effect at entry 3 and again at 5/);
  });
  test("accepts one execution per member, unknown outcomes and rejected commands", () => {
    const stage = begin();
    for (const node of [1, 2, 3]) assert.equal(stage.apply(node, 3, put("k", "a")), null);
    assert.equal(written(stage, 1, 2), null);
    const unknown = begin();
    unknown.see(1, { kind: "command-answered", call: 1, fate: "unknown", revision: 0 });
    assert.equal(unknown.apply(1, 3, put("k", "a")), null);
    const refused = new Stage(commandsApplyOnceChecker);
    const command = put("k", "a", 77n);
    refused.see(1, { kind: "command-called", call: 1, data: encodeCommand(command) });
    refused.apply(1, 3, command);
    assert.equal(refused.see(1, { kind: "command-answered", call: 1, fate: "refused", revision: 0 }), null);
  });
});

const gone = (stage: Stage, node: number, keys = 0, id = 7n): string | null =>
  stage.see(node, { kind: "store", event: { kind: "lease-removed", id, keys } });

describe("K2 expiry at one index", () => {
  test("reports a lease that expires on one member but not on another", () => {
    const stage = new Stage(leasesFollowTheLogChecker);
    gone(stage, 1, 2);
    stage.apply(1, 3, put("k", "a"));
    assert.equal(
      stage.apply(2, 3, put("k", "a")),
      "entry 3 at 2 changes no lease; on other members it removes 7 and its 2 keys",
    );
    gone(stage, 3, 1);
    assert.equal(
      stage.apply(3, 3, put("k", "a")),
      "entry 3 at 3 removes 7 and its 1 keys; on other members it removes 7 and its 2 keys",
    );
  });
  test("accepts expiry at the same entry, even later in time or after a crash", () => {
    const stage = new Stage(leasesFollowTheLogChecker);
    gone(stage, 1);
    stage.apply(1, 3, put("k", "a"));
    stage.apply(1, 4, put("k", "b"));
    gone(stage, 2);
    stage.life(2, "killed");
    gone(stage, 2);
    assert.equal(stage.apply(2, 3, put("k", "a")), null);
    assert.equal(stage.apply(2, 4, put("k", "b")), null);
  });
});

describe("M1 revision steps", () => {
  const at = (revision: number): Outcome => ({ ok: true, response: { kind: "put", revision, prevKv: null } });
  test("reports a revision that skips, fails to advance, or differs between members", () => {
    assert.equal(
      new Stage(revisionStepsChecker).apply(1, 3, put("k", "a"), { outcome: at(3) }),
      "entry 3 (put) changed 1 keys at 1 and produced revision 3; expected: 2",
    );
    assert.match(
      new Stage(revisionStepsChecker).apply(1, 3, put("k", "a"), { outcome: at(1) }) ?? "",
      /expected: 2/,
    );
    const stage = new Stage(revisionStepsChecker);
    stage.apply(1, 3, put("k", "a"));
    assert.equal(
      stage.apply(2, 3, put("k", "a"), { outcome: at(5) }),
      "2 is at revision 5 after entry 3; other members are at 2",
    );
  });
  test("accepts transactions, ranges, empty deletes, leases and rejected commands", () => {
    const stage = new Stage(revisionStepsChecker);
    const all = deleteRangeRequest({ key: bytes("a"), rangeEnd: bytes("z") });
    const commands = [
      put("a", "1"),
      txnRequest({ success: [put("a", "2"), put("b", "2"), rangeRequest({ key: bytes("a") })] }),
      txnRequest({ success: [rangeRequest({ key: bytes("a") })] }),
      txnRequest({ success: [txnRequest({ success: [put("c", "3")] })] }),
      all,
      all,
      { kind: "lease-grant", id: 7n, ttlSeconds: 10 },
      put("k", "leased", 7n),
      put("k", "refused", 8n),
      { kind: "lease-revoke", id: 7n },
      { kind: "compaction", revision: 3 },
      put("a", "4"),
    ] as const;
    for (const node of [1, 2])
      for (const [position, command] of commands.entries())
        assert.equal(stage.apply(node, position + 2, command), null, command.kind);
  });
});

describe("M2 versions of keys", () => {
  const row = (fields: Partial<RowSeen> = {}): RowSeen => ({
    ...{ key: "k", value: "b", createRevision: 2, modRevision: 3, version: 2 },
    ...fields,
  });
  const stageOf = (): Stage => {
    const stage = new Stage(keyVersionsChecker);
    stage.apply(1, 2, put("k", "a"));
    stage.apply(1, 3, put("k", "b"));
    stage.apply(1, 4, deleteRangeRequest({ key: bytes("k") }));
    return stage;
  };
  const read = (fields: Partial<RowSeen>, revision = 3): string | null => {
    const stage = stageOf();
    called(stage, 1);
    return answered(stage, 1, revision, [row(fields)]);
  };
  test("reports key versions and revisions that contradict each other or the committed log", () => {
    const found = "read 1 at 1 found k = b";
    assert.equal(
      read({ version: 1 }),
      `${found} (created 2, modified 3, version 1): these numbers contradict each other`,
    );
    assert.equal(
      read({ version: 3 }),
      `${found} (created 2, modified 3, version 3): the committed version is k = b (created 2, modified 3, version 2)`,
    );
    assert.match(read({ value: "c" }) ?? "", /the committed version is k = b/);
    assert.match(read({}, 2) ?? "", /the response has revision 2/);
    assert.match(read({ modRevision: 4 }, 4) ?? "", /the key was not written at that revision/);
  });
  test("reports a successful read of a compacted revision", () => {
    const stage = stageOf();
    stage.see(1, { kind: "compaction-answered", revision: 3 });
    called(stage, 1, "linearizable", 2);
    assert.equal(
      answered(stage, 1, 4),
      "read 1 at 1 at revision 2 succeeded, although everything before 3 had been compacted",
    );
  });
  test("accepts correct reads, including those concurrent with a compaction", () => {
    assert.equal(read({}), null);
    const stage = stageOf();
    called(stage, 1, "linearizable", 2);
    stage.see(1, { kind: "compaction-answered", revision: 3 });
    assert.equal(answered(stage, 1, 4, [row({ value: "a", modRevision: 2, version: 1 })]), null);
    called(stage, 2, "linearizable", 3);
    assert.equal(answered(stage, 2, 4, [row()]), null);
  });
});

describe("L1 lease duration", () => {
  const kept = (
    stage: Stage,
    sentAtUs: number,
    kind: "lease-kept" | "lease-granted" = "lease-kept",
  ): string | null => stage.see(1, { kind, lease: 7n, ttlMs: 10, sentAtUs });
  test("reports a lease that expires early, or before a response that calls it alive", () => {
    const stage = new Stage(noEarlyExpiryChecker);
    kept(stage, 1000);
    stage.nowUs = 9998;
    assert.equal(
      gone(stage, 2),
      "lease 7 was removed at 9999 µs; according to its keep-alive sent at 1000 µs it lasts until 10000 µs",
    );
    assert.equal(
      kept(stage, 9000),
      "lease 7 was removed at 9999 µs; according to its keep-alive sent at 9000 µs it lasts until 18000 µs",
    );
  });
  test("accepts expiry within clock drift, explicit revocation, and the same expiry on another member", () => {
    const stage = new Stage(noEarlyExpiryChecker);
    kept(stage, 1000, "lease-granted");
    stage.nowUs = 9999;
    assert.equal(gone(stage, 2), null);
    assert.equal(gone(stage, 1), null);
    const other = new Stage(noEarlyExpiryChecker);
    kept(other, 1000);
    other.see(1, { kind: "lease-revoke-called", lease: 7n });
    assert.equal(gone(other, 2), null);
  });
});

describe("L2 lease after an election", () => {
  const granted = (): Stage => {
    const stage = new Stage(leasesSurviveElectionsChecker);
    stage.apply(1, 2, { kind: "lease-grant", id: 7n, ttlSeconds: 1 });
    stage.apply(1, 3, put("k", "leased", 7n));
    stage.nowUs = 2_000_000;
    stage.role(2, 5, Role.leader);
    return stage;
  };
  const revoke = { kind: "lease-revoke", id: 7n } as const;
  test("reports a lease that a new leader expires too early", () => {
    const stage = granted();
    stage.nowUs = 2_800_000;
    assert.equal(
      stage.apply(1, 4, revoke, { term: 5 }),
      "entry 4 of term 5 expired lease 7 at 2800001 µs; that term's leader must allow it 1000 ms from 2000001 µs",
    );
  });
  test("reports an expiry that deletes keys other than those attached", () => {
    const stage = granted();
    stage.nowUs = 4_000_000;
    gone(stage, 1, 2);
    assert.equal(
      stage.apply(1, 4, revoke, { term: 5 }),
      "entry 4 revoked lease 7 at 1 with 2 keys; it had 1",
    );
  });
  test("accepts expiry after a full TTL or a checkpoint, and explicit revocation", () => {
    const full = granted();
    full.nowUs = 3_000_000;
    gone(full, 1, 1);
    assert.equal(full.apply(1, 4, revoke, { term: 5 }), null);
    const asked = granted();
    asked.see(1, { kind: "lease-revoke-called", lease: 7n });
    assert.equal(asked.apply(1, 4, revoke, { term: 5 }), null);
    const long = new Stage(leasesSurviveElectionsChecker);
    long.apply(1, 2, { kind: "lease-grant", id: 7n, ttlSeconds: 60 });
    long.apply(1, 3, { kind: "lease-checkpoint", checkpoints: [{ id: 7n, remainingTtlSeconds: 2 }] });
    long.role(2, 5, Role.leader);
    long.nowUs = 2_000_000;
    // What it writes itself binds its successors only.
    const later = { kind: "lease-checkpoint", checkpoints: [{ id: 7n, remainingTtlSeconds: 9 }] } as const;
    assert.equal(long.apply(1, 4, later, { term: 5 }), null);
    assert.equal(long.apply(1, 5, revoke, { term: 5 }), null);
  });
  test("reports an expiry based on a former leader's outdated checkpoint", () => {
    const stage = new Stage(leasesSurviveElectionsChecker);
    stage.apply(1, 2, { kind: "lease-grant", id: 7n, ttlSeconds: 60 });
    for (const [index, remainingTtlSeconds] of [
      [3, 2],
      [4, 9],
    ] as const)
      stage.apply(1, index, { kind: "lease-checkpoint", checkpoints: [{ id: 7n, remainingTtlSeconds }] });
    stage.role(2, 5, Role.leader);
    stage.nowUs = 3_000_000;
    assert.match(stage.apply(1, 5, revoke, { term: 5 }) ?? "", /must allow it 9000 ms/);
  });
});
