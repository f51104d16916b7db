/** The checkers of logs and commits report violations and accept near misses. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { MessageType, Role } from "@quorate/raft";
import { putRequest } from "@quorate/store";
import {
  acknowledgedEntriesStayChecker,
  logReadsWhatWasWrittenChecker,
  majoritiesKeepCommitsChecker,
} from "../src/invariants/durability.ts";
import {
  acknowledgedIndexChecker,
  commitByMajorityChecker,
  followerCommitIndexChecker,
  leaderOnlyAppendsChecker,
  logMatchingChecker,
  sameAppliedEntriesChecker,
} from "../src/invariants/replication.ts";
import { bytes, durableSnapshot, entry, hard, replicated, Stage, snapshot, voters } from "./check-stage.ts";

const command = (text: string) => putRequest({ key: bytes("k"), value: bytes(text) });

describe("S2 log matching", () => {
  test("reports logs that share an index and term but differ before it", () => {
    const stage = new Stage(logMatchingChecker);
    stage.append(1, entry(1, 1, "a"), entry(2, 2));
    assert.equal(
      stage.append(2, entry(1, 1, "b")),
      "2 appended entry 1 of term 1, but another log differs at or before that index",
    );
  });
  test("accepts a conflicting entry that is replaced", () => {
    const stage = new Stage(logMatchingChecker);
    stage.append(1, entry(1, 1), entry(2, 2));
    stage.append(2, entry(1, 1), entry(2, 3));
    assert.equal(stage.append(1, entry(2, 3), entry(3, 3)), null);
    assert.equal(stage.append(2, entry(3, 3)), null);
  });
  // Seed 19606: the member had died while it installed the snapshot, right where its own log had another entry.
  test("accepts a restart from an unreported snapshot that replaces a conflicting entry", () => {
    const stage = new Stage(logMatchingChecker);
    stage.store(2, hard(1, 2), entry(1, 1));
    stage.store(1, hard(2, 1), entry(1, 2));
    stage.commit(1, 2, 1);
    assert.equal(stage.append(1, entry(2, 2)), null);
    stage.restart(2, hard(2), [], { snapshot: snapshot(1, 2) });
    assert.equal(stage.append(2, entry(2, 2)), null);
  });
});

describe("S3 leader append-only", () => {
  test("reports a leader that overwrites its log", () => {
    const stage = new Stage(leaderOnlyAppendsChecker);
    stage.append(1, entry(1, 1), entry(2, 1));
    stage.role(1, 2, Role.leader);
    assert.equal(
      stage.raft(1, 2, { kind: "entries-appended", firstIndex: 2, lastIndex: 2 }),
      "1, leader of term 2, wrote at 2 though its log reached 2",
    );
  });
  test("reports a leader that truncates its log", () => {
    const stage = new Stage(leaderOnlyAppendsChecker);
    stage.role(1, 2, Role.leader);
    assert.equal(
      stage.raft(1, 2, { kind: "unstable-truncated", index: 4 }),
      "1, leader of term 2, truncated its log at 4",
    );
  });
  test("accepts a follower that overwrites or truncates, and a leader that appends", () => {
    const stage = new Stage(leaderOnlyAppendsChecker);
    stage.append(1, entry(1, 1), entry(2, 1));
    stage.role(1, 2, Role.follower);
    assert.equal(stage.raft(1, 2, { kind: "unstable-truncated", index: 2 }), null);
    assert.equal(stage.raft(1, 2, { kind: "entries-appended", firstIndex: 2, lastIndex: 2 }), null);
    stage.role(1, 3, Role.leader);
    assert.equal(stage.raft(1, 3, { kind: "entries-appended", firstIndex: 3, lastIndex: 3 }), null);
  });
});

describe("S5 state-machine safety", () => {
  const settled = (): Stage => replicated(new Stage(sameAppliedEntriesChecker), 3);
  test("reports different states after the same entry", () => {
    const stage = settled();
    stage.apply(1, 1, command("a"), { digest: "aa" });
    assert.equal(
      stage.apply(2, 1, command("a"), { digest: "bb" }),
      "2 has digest bb after entry 1; other members have aa",
    );
  });
  test("reports an entry applied twice, uncommitted, or with the wrong term", () => {
    const stage = settled();
    assert.equal(
      stage.apply(3, 1, command("c"), { term: 4 }),
      "3 applied an entry of term 4 at 1; the committed entry has term 1",
    );
    stage.apply(1, 2, command("a"));
    assert.equal(stage.apply(1, 2, command("a")), "1 applied entry 2 after 2");
    assert.equal(stage.apply(2, 9, command("b")), "2 applied entry 9, which is not committed");
  });
  test("reports a restored state that differs from the original", () => {
    const stage = settled();
    stage.apply(1, 2, command("a"), { digest: "aa" });
    assert.equal(
      stage.see(2, { kind: "restored", index: 2, digest: "bb", by: "snapshot" }),
      "2 restored the state at 2 with digest bb; other members had aa at that index",
    );
  });
  test("accepts a restart that replays from an empty or older state", () => {
    const stage = settled();
    stage.apply(1, 1, command("a"));
    stage.apply(1, 2, command("b"));
    stage.restart(1, hard(1), [entry(1, 1), entry(2, 1)]);
    assert.equal(stage.apply(1, 1, command("a")), null);
    assert.equal(stage.apply(1, 2, command("b")), null);
  });
});

describe("S6 commit rule", () => {
  test("reports a commit of an entry that only the leader has on disk", () => {
    const stage = new Stage(commitByMajorityChecker);
    stage.view(1, {}).role(1, 1, Role.leader);
    stage.store(1, hard(1, 1), entry(1, 1));
    stage.append(2, entry(1, 1));
    assert.equal(
      stage.commit(1, 1, 1),
      "1, leader of term 1, committed 1, which only 1 of voters 1, 2, 3 has on disk",
    );
  });
  test("reports a commit whose majority includes a disk with a failed sync", () => {
    const stage = new Stage(commitByMajorityChecker);
    stage.view(1, {}).role(1, 1, Role.leader);
    stage.store(1, hard(1, 1), entry(1, 1));
    stage.writeInVain(2, hard(1, 1), entry(1, 1));
    assert.equal(
      stage.commit(1, 1, 1),
      "1, leader of term 1, committed 1, which only 1 of voters 1, 2, 3 has on disk",
    );
  });
  test("reports a commit of an earlier term's entry by counting replicas", () => {
    const stage = new Stage(commitByMajorityChecker);
    for (const node of [1, 2, 3]) stage.store(node, hard(1), entry(1, 1));
    stage.role(1, 2, Role.leader);
    assert.equal(stage.commit(1, 2, 1), "1, leader of term 2, committed up to 1, an entry of term 1");
  });
  test("reports a commit by only the new half of a joint configuration, and ignores learners", () => {
    const stage = new Stage(commitByMajorityChecker);
    for (const node of [1, 4, 5]) stage.store(node, hard(1), entry(1, 1));
    stage.view(1, { config: voters([1, 4, 5], { votersOutgoing: [1, 2, 3], learners: [6] }) });
    stage.role(1, 1, Role.leader);
    assert.equal(
      stage.commit(1, 1, 1),
      "1, leader of term 1, committed 1, which only 1 of voters 1, 2, 3 has on disk",
    );
  });
  test("a snapshot that was received and not installed does not count", () => {
    const stage = new Stage(commitByMajorityChecker);
    stage.store(1, hard(1), entry(1, 1));
    stage.see(2, durableSnapshot(snapshot(1)));
    stage.role(1, 1, Role.leader);
    assert.match(stage.commit(1, 1, 1) ?? "", /only 1 of voters/);
  });
  test("accepts a majority of followers without the leader, which commits earlier entries too", () => {
    const stage = new Stage(commitByMajorityChecker);
    stage.append(1, entry(1, 1), entry(2, 2));
    for (const node of [2, 3]) stage.store(node, hard(2), entry(1, 1), entry(2, 2));
    stage.role(1, 2, Role.leader);
    assert.equal(stage.commit(1, 2, 2), null);
  });
});

describe("S10 acknowledged entries are kept", () => {
  const acknowledged = (): Stage => {
    const stage = new Stage(acknowledgedEntriesStayChecker);
    stage.store(1, hard(2), entry(1, 1), entry(2, 2), entry(3, 2));
    stage.send(1, 2, MessageType.MsgAppResp, { term: 2, index: 3 });
    return stage;
  };
  test("reports a log that is shorter or different after a restart", () => {
    assert.equal(
      acknowledged().restart(1, hard(2), [entry(1, 1), entry(2, 2)]),
      "1 acknowledged entry 3, but restarted with a log that ends at 2",
    );
    assert.equal(
      acknowledged().restart(1, hard(2), [entry(1, 1), entry(2, 1), entry(3, 2)]),
      "1 acknowledged entry 3, but restarted with a different entry at or before that index",
    );
  });
  test("reports a leader that loses entries that it counted toward a commit", () => {
    const stage = new Stage(acknowledgedEntriesStayChecker);
    stage.role(1, 2, Role.leader);
    stage.store(1, hard(2, 1), entry(1, 2));
    assert.equal(
      stage.restart(1, hard(2, 1), []),
      "1 acknowledged entry 1, but restarted with a log that ends at 0",
    );
  });
  test("reports a committed entry that is overwritten", () => {
    const stage = acknowledged();
    stage.commit(1, 2, 3);
    assert.equal(
      stage.store(1, hard(3), entry(3, 3)),
      "1 overwrites the committed entry 3 of term 2 with an entry of term 3",
    );
  });
  test("accepts an overwrite by a later leader, even if a crash interrupts it", () => {
    const stage = acknowledged();
    stage.append(1, entry(3, 3));
    stage.see(1, { kind: "log-writing", write: { hardState: hard(3), entries: [entry(3, 3)] } });
    assert.equal(stage.restart(1, hard(2), [entry(1, 1), entry(2, 2)]), null);
  });
  test("reports the loss of entries that precede an interrupted overwrite", () => {
    const stage = acknowledged();
    stage.see(1, { kind: "log-writing", write: { hardState: hard(3), entries: [entry(3, 3)] } });
    assert.equal(
      stage.restart(1, hard(2), [entry(1, 1)]),
      "1 acknowledged entry 2, but restarted with a log that ends at 1",
    );
  });
  test("reports missing entries after a restart even if the disk was corrupted", () => {
    assert.equal(
      acknowledged().restart(1, hard(2), [entry(1, 1), entry(2, 2)], { isCharged: true }),
      "1 acknowledged entry 3, but restarted with a log that ends at 2",
    );
  });
  test("accepts undetectable disk losses, and entries covered by a snapshot", () => {
    assert.equal(acknowledged().restart(1, hard(2), [], { mayLack: true }), null);
    assert.equal(acknowledged().restart(1, hard(2), [entry(4, 2)], { snapshot: snapshot(3) }), null);
  });
});

describe("S11 no silent corruption", () => {
  test("reports an entry that is read or recovered with different contents", () => {
    const stage = new Stage(logReadsWhatWasWrittenChecker);
    stage.store(1, hard(1), entry(1, 1), entry(2, 1, "right"));
    assert.equal(
      stage.see(1, { kind: "log-read", entries: [entry(2, 1, "wrong")] }),
      "1 read an entry 2 that differs from the one it wrote",
    );
    assert.equal(
      stage.restart(1, hard(1), [entry(1, 1), entry(2, 1, "wrong")], { isCharged: true }),
      "1 restarted with an entry 2 of term 1 that differs from the one it wrote",
    );
  });
  test("accepts a lost tail, and an older entry of another term", () => {
    const stage = new Stage(logReadsWhatWasWrittenChecker);
    stage.store(1, hard(1), entry(1, 1), entry(2, 1), entry(3, 1));
    assert.equal(stage.see(1, { kind: "log-read", entries: [entry(2, 1), entry(3, 1)] }), null);
    stage.append(1, entry(3, 2));
    assert.equal(stage.restart(1, hard(1), [entry(1, 1), entry(2, 1), entry(3, 1)]), null);
    assert.equal(stage.restart(1, hard(1), [entry(1, 1)]), null);
  });
});

describe("S12 committed entries survive", () => {
  test("reports a committed entry that a majority has lost", () => {
    const stage = replicated(new Stage(majoritiesKeepCommitsChecker), 2);
    assert.equal(
      stage.restart(2, hard(1), [entry(1, 1)]),
      "entry 2 is committed, but after the restart of 2 it is missing on 2, 3 of voters 1, 2, 3",
    );
  });
  test("accepts one member that loses a fully replicated entry, and a wiped member", () => {
    const stage = replicated(new Stage(majoritiesKeepCommitsChecker), 3);
    assert.equal(stage.restart(2, hard(1), [], { isCharged: true }), null);
    stage.life(3, "wiped");
    assert.equal(stage.restart(1, hard(1), [entry(1, 1), entry(2, 1)]), null);
  });
  test("accepts an entry kept by one half of a joint configuration", () => {
    const stage = replicated(new Stage(majoritiesKeepCommitsChecker), 3);
    stage.config(1, 2, voters([4, 5, 6], { votersOutgoing: [1, 2, 3] }));
    assert.equal(stage.restart(2, hard(1), [entry(1, 1)], { isCharged: true }), null);
    assert.match(
      stage.restart(3, hard(1), [entry(1, 1)], { isCharged: true }) ?? "",
      /after the restart of 3 it is missing on 4, 5, 6 of voters 4, 5, 6/,
    );
  });
});

describe("S13 follower's commit index", () => {
  const follower = (): Stage =>
    new Stage(followerCommitIndexChecker).view(2, { role: Role.follower, term: 3, lastIndex: 9 });
  test("reports a commit index beyond the verified entries or the leader's commit index", () => {
    const stage = follower();
    stage.receive(2, 1, MessageType.MsgApp, { term: 3, index: 4, entries: [entry(5, 3)], commit: 9 });
    assert.equal(
      stage.commit(2, 3, 9),
      "2, which is not the leader, raised its commit index from 0 to 9; its leader's messages verify and commit only up to 5",
    );
  });
  test("reports a commit caused by a message of another term", () => {
    const stage = follower();
    stage.receive(2, 1, MessageType.MsgHeartbeat, { term: 2, commit: 4 });
    assert.equal(
      stage.commit(2, 3, 4),
      "2, which is not the leader, raised its commit index from 0 to 4; its leader's messages verify and commit only up to 0",
    );
  });
  test("reports a heartbeat whose commit index exceeds what was acknowledged in this term", () => {
    const stage = new Stage(followerCommitIndexChecker).view(1, { role: Role.leader, term: 3 });
    stage.receive(1, 2, MessageType.MsgAppResp, { term: 3, index: 4 });
    assert.equal(stage.send(1, 2, MessageType.MsgHeartbeat, { term: 3, commit: 4 }), null);
    assert.equal(
      stage.send(1, 2, MessageType.MsgHeartbeat, { term: 3, commit: 5 }),
      "1 sent 2 a heartbeat in term 3 with commit index 5; 2 has acknowledged only 4",
    );
  });
  test("accepts batched, duplicated and reordered messages", () => {
    const stage = follower();
    stage.receive(2, 1, MessageType.MsgApp, { term: 3, index: 4, entries: [entry(5, 3)], commit: 7 });
    stage.receive(2, 1, MessageType.MsgApp, { term: 3, index: 5, entries: [entry(6, 3)], commit: 7 });
    stage.receive(2, 1, MessageType.MsgHeartbeat, { term: 3, commit: 6 });
    stage.receive(2, 1, MessageType.MsgSnap, {
      term: 3,
      snapshot: { metadata: snapshot(8), data: new Uint8Array(0) },
    });
    assert.equal(stage.commit(2, 3, 5), null);
    assert.equal(stage.commit(2, 3, 6), null);
    assert.equal(stage.commit(2, 3, 8), null);
  });
  test("ignores a leader's own commit index", () => {
    const stage = new Stage(followerCommitIndexChecker).view(1, { role: Role.leader, term: 3 });
    assert.equal(stage.commit(1, 3, 4), null);
  });
});

describe("S16 only verified entries are acknowledged", () => {
  const { MsgApp, MsgAppResp } = MessageType;
  const follower = (): Stage =>
    new Stage(acknowledgedIndexChecker).view(2, { term: 3, commit: 4, lastIndex: 9 });
  test("reports an acknowledgement beyond the last entry of its append", () => {
    const stage = follower();
    stage.receive(2, 1, MsgApp, { term: 3, index: 4, entries: [entry(5, 3)], commit: 9 });
    assert.equal(
      stage.send(2, 1, MsgAppResp, { term: 3, index: 9 }),
      "2 acknowledged 9 to 1 in term 3; no append verified exactly that index, and the commit index is 4",
    );
  });
  test("reports a duplicate acknowledgement, and one for an append from before a restart", () => {
    const stage = follower();
    stage.receive(2, 1, MsgApp, { term: 3, index: 4, entries: [entry(5, 3)] });
    assert.equal(stage.send(2, 1, MsgAppResp, { term: 3, index: 5 }), null);
    assert.match(stage.send(2, 1, MsgAppResp, { term: 3, index: 5 }) ?? "", /^2 acknowledged 5 to 1/);
    stage.receive(2, 1, MsgApp, { term: 3, index: 5, entries: [entry(6, 3)] });
    stage.life(2, "started");
    assert.match(stage.send(2, 1, MsgAppResp, { term: 3, index: 6 }) ?? "", /^2 acknowledged 6 to 1/);
  });
  test("accepts acknowledgements of committed entries, reordered appends and earlier terms", () => {
    const stage = follower();
    stage.receive(2, 1, MsgApp, { term: 3, index: 6, entries: [entry(7, 3)] });
    stage.receive(2, 1, MsgApp, { term: 3, index: 4, entries: [entry(5, 3), entry(6, 3)] });
    stage.receive(2, 1, MsgApp, { term: 3, index: 2, entries: [entry(3, 3)] });
    assert.equal(stage.send(2, 1, MsgAppResp, { term: 3, index: 6, reject: true }), null);
    assert.equal(stage.send(2, 1, MsgAppResp, { term: 3, index: 6 }), null);
    assert.equal(stage.send(2, 1, MsgAppResp, { term: 3, index: 4 }), null);
    stage.receive(2, 1, MsgApp, { term: 3, index: 7, entries: [entry(8, 3)] });
    stage.receive(2, 3, MsgApp, { term: 4, index: 9, entries: [entry(10, 4)] });
    assert.equal(stage.send(2, 1, MsgAppResp, { term: 3, index: 8 }), null);
  });
});
