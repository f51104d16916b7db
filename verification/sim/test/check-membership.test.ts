/** Checkers C1-C4 and N1-N3 report violations and accept near misses. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { ConfChangeTransition, type ConfChangeV2, MessageType, noData, Role } from "@quorate/raft";
import { putRequest } from "@quorate/store";
import {
  configurationFollowsTheLogChecker,
  majoritiesOverlapChecker,
  onePendingChangeChecker,
  onlyVotersLeadChecker,
} from "../src/invariants/membership.ts";
import {
  compactionBehindSnapshotsChecker,
  snapshotContentsChecker,
  snapshotsNeverRewindChecker,
} from "../src/invariants/snapshots.ts";
import { bytes, change, durableSnapshot, entry, hard, Stage, snapshot, voters } from "./check-stage.ts";

const anyChange: ConfChangeV2 = { transition: ConfChangeTransition.auto, changes: [], context: noData };

/** Member 1 leads in term 1 with a change at 2 that is committed. */
function changed(make: ConstructorParameters<typeof Stage>[0]): Stage {
  const stage = new Stage(make);
  for (const node of [1, 2]) stage.store(node, hard(1, 1), entry(1, 1), change(2, 1), entry(3, 1));
  stage.role(1, 1, Role.leader);
  stage.commit(1, 1, 3);
  return stage;
}

describe("C1 effective configuration", () => {
  test("reports configurations that differ after the same entry or after a restart", () => {
    const stage = changed(configurationFollowsTheLogChecker);
    assert.equal(stage.config(1, 2, voters([1, 2, 3, 4])), null);
    assert.equal(
      stage.config(2, 2, voters([1, 2, 3])),
      "2 has voters 1 2 3 after entry 2; expected: voters 1 2 3 4",
    );
    assert.equal(
      stage.config(2, 3, voters([1, 2, 3]), "start"),
      "2 has voters 1 2 3 after entry 3; expected: voters 1 2 3 4",
    );
  });
  test("reports a change that takes effect on append or before it is committed", () => {
    const stage = changed(configurationFollowsTheLogChecker);
    assert.equal(
      stage.config(1, 3, voters([1, 2, 3, 4])),
      "1 changed its configuration after entry 3, which is not a membership change",
    );
    stage.append(1, change(4, 1));
    assert.equal(
      stage.config(1, 4, voters([1, 2, 3, 4])),
      "1 applied a membership change at 4, but only 3 is committed",
    );
  });
  test("accepts the same members in another order, and a snapshot that skips a change", () => {
    const stage = changed(configurationFollowsTheLogChecker);
    stage.config(1, 1, voters([1, 2, 3]), "start");
    stage.config(1, 2, voters([1, 2, 3, 4]));
    assert.equal(stage.config(2, 2, voters([4, 3, 2, 1])), null);
    assert.equal(stage.config(3, 3, voters([1, 2, 3, 4]), "snapshot"), null);
    assert.equal(stage.config(4, 1, voters([1, 2, 3]), "start"), null);
  });
  test("ignores the empty configuration of a joiner that starts before bootstrap", () => {
    const stage = new Stage(configurationFollowsTheLogChecker);
    stage.config(4, 0, voters([]), "start");
    assert.equal(stage.config(1, 1, voters([1, 2, 3]), "start"), null);
  });
});

describe("C2 one pending change", () => {
  const propose = (stage: Stage, index: number): string | null =>
    stage.raft(1, 2, { kind: "conf-change-proposed", index, change: anyChange });
  test("reports a change proposed before the leader has applied inherited entries", () => {
    const stage = new Stage(onePendingChangeChecker).view(1, { applied: 2, lastIndex: 3 });
    stage.role(1, 2, Role.leader);
    assert.equal(
      propose(stage, 5),
      "1 proposes a membership change in term 2, but began that term with a log ending at 3 and has applied only 2",
    );
  });
  test("reports a change proposed while another is pending", () => {
    const stage = new Stage(onePendingChangeChecker).view(1, {});
    stage.role(1, 2, Role.leader);
    stage.append(1, entry(1, 2), change(2, 2));
    assert.equal(propose(stage, 2), null);
    assert.equal(propose(stage, 3), "1 proposes a membership change at 3 before the one at 2 is applied");
    assert.equal(
      stage.append(1, change(3, 2)),
      "1 has membership changes at 2 and 3 in its log, but only 0 is committed",
    );
  });
  test("accepts a change that overwrites another, and consecutive changes", () => {
    const stage = new Stage(onePendingChangeChecker);
    stage.append(2, entry(1, 1), change(2, 1));
    assert.equal(stage.append(2, entry(2, 2), change(3, 2)), null);
    const other = changed(onePendingChangeChecker).view(1, { applied: 3 });
    assert.equal(other.append(1, change(4, 1)), null);
    assert.equal(propose(other, 4), null);
  });
});

describe("C3 quorums overlap", () => {
  test("reports a simple change of two members at once", () => {
    const stage = new Stage(majoritiesOverlapChecker);
    stage.config(1, 1, voters([1, 2, 3]), "start");
    assert.equal(
      stage.config(1, 2, voters([3, 4, 5])),
      "1 went from voters 1 2 3 to voters 3 4 5: their majorities may not overlap",
    );
  });
  test("accepts single-member changes, joint configurations and snapshots", () => {
    const stage = new Stage(majoritiesOverlapChecker);
    stage.config(1, 1, voters([1, 2, 3]), "start");
    assert.equal(stage.config(1, 2, voters([1, 2, 3, 4])), null);
    assert.equal(stage.config(1, 3, voters([5, 6, 7], { votersOutgoing: [1, 2, 3, 4] })), null);
    assert.equal(stage.config(1, 4, voters([5, 6, 7])), null);
    assert.equal(stage.config(1, 9, voters([8, 9]), "snapshot"), null);
  });
});

describe("C4 roles of members", () => {
  const votes = (stage: Stage, term: number, ...from: readonly number[]): Stage => {
    for (const node of from) stage.send(node, 1, MessageType.MsgVoteResp, { term });
    return stage;
  };
  test("reports a leader elected by non-voters, wrong-term votes or refused votes", () => {
    const stage = new Stage(onlyVotersLeadChecker).view(1, { config: voters([1, 2, 3], { learners: [4] }) });
    votes(stage, 4, 2, 3);
    votes(stage, 5, 4);
    stage.send(2, 1, MessageType.MsgVoteResp, { term: 5, reject: true });
    stage.send(3, 1, MessageType.MsgPreVoteResp, { term: 5 });
    assert.equal(
      stage.role(1, 5, Role.leader),
      "1 is leader of term 5 with the votes of only 1 of voters 1, 2, 3",
    );
  });
  test("reports a leader elected by one half of a joint configuration", () => {
    const stage = new Stage(onlyVotersLeadChecker).view(1, {
      config: voters([1, 4, 5], { votersOutgoing: [1, 2, 3] }),
    });
    votes(stage, 5, 4, 5);
    assert.equal(
      stage.role(1, 5, Role.leader),
      "1 is leader of term 5 with the votes of only 1 of voters 1, 2, 3",
    );
  });
  test("reports a leader that is not a voter, or that stays leader after its removal", () => {
    const stage = votes(new Stage(onlyVotersLeadChecker).view(1, { config: voters([2, 3]) }), 5, 2, 3);
    assert.equal(stage.role(1, 5, Role.leader), "1 is leader of term 5, but is not among the voters 2, 3");
    const other = votes(new Stage(onlyVotersLeadChecker).view(1, {}), 5, 2);
    assert.equal(other.role(1, 5, Role.leader), null);
    other.config(1, 7, voters([2, 3]));
    assert.equal(other.raft(1, 5, { kind: "read-dropped", cause: "term-changed", reads: 1 }), null);
    assert.equal(other.commit(1, 5, 8), "1 remains leader of term 5, but is no longer a voter");
  });
  test("accepts a removed leader that steps down, or stays until the joint configuration ends", () => {
    const stage = votes(new Stage(onlyVotersLeadChecker).view(1, {}), 5, 2);
    stage.role(1, 5, Role.leader);
    stage.config(1, 6, voters([2, 3, 4], { votersOutgoing: [1, 2, 3] }));
    assert.equal(stage.commit(1, 5, 7), null);
    stage.config(1, 8, voters([2, 3, 4]));
    assert.equal(stage.role(1, 5, Role.follower), null);
    assert.equal(stage.commit(1, 5, 9), null);
  });
});

describe("N1 snapshot content", () => {
  test("reports a snapshot with a later configuration or the wrong term", () => {
    const stage = changed(snapshotContentsChecker);
    stage.config(1, 1, voters([1, 2, 3]), "start");
    stage.config(1, 2, voters([1, 2, 3, 4]));
    assert.equal(
      stage.see(1, durableSnapshot(snapshot(1, 1, voters([1, 2, 3, 4])))),
      "1 has a snapshot at 1 with voters 1 2 3 4; the configuration at that index was voters 1 2 3",
    );
    assert.equal(
      stage.see(1, durableSnapshot(snapshot(1, 7))),
      "1 has a snapshot at 1 in term 7; the committed entry has term 1",
    );
  });
  test("reports a snapshot with the wrong state or missing sessions", () => {
    const stage = changed(snapshotContentsChecker);
    stage.apply(1, 1, putRequest({ key: bytes("k") }), { digest: "aa" });
    assert.equal(
      stage.see(2, { kind: "restored", index: 2, digest: "bb", by: "snapshot" }),
      "2 restored the state at 2 with digest bb; expected: aa",
    );
    stage.see(1, { kind: "replicated", index: 2, digest: "aa.s1", by: "made" });
    assert.equal(
      stage.see(2, { kind: "replicated", index: 2, digest: "aa.s0", by: "restored" }),
      "2 has the replicated state aa.s0 at 2 (restored); other members had aa.s1 at that index",
    );
  });
  test("accepts different states only at the first index of different cluster incarnations", () => {
    const stage = new Stage(snapshotContentsChecker);
    const see = (index: number, incarnation: number, digest: string) =>
      stage.see(1, { kind: "replicated", index, digest, by: "start", incarnation });
    for (const [index, incarnation, digest] of [
      [1, 7, "x"],
      [1, 8, "y"],
      [2, 8, "y"],
    ] as const)
      assert.equal(see(index, incarnation, digest), null);
    assert.match(see(1, 7, "y") ?? "", /other members had x/);
    assert.match(see(2, 7, "x") ?? "", /other members had y/);
  });
  test("accepts a snapshot that matches the log", () => {
    const stage = changed(snapshotContentsChecker);
    stage.config(1, 1, voters([1, 2, 3]), "start");
    stage.config(1, 3, voters([1, 2, 3, 4]));
    stage.apply(1, 1, putRequest({ key: bytes("k") }), { digest: "aa" });
    assert.equal(
      stage.see(2, { kind: "snapshot-installed", metadata: snapshot(2), hardState: hard(1) }),
      null,
    );
    assert.equal(stage.see(2, { kind: "restored", index: 2, digest: "aa", by: "snapshot" }), null);
  });
});

describe("N2 a snapshot covers the compacted log", () => {
  const flushed = (stage: Stage, index: number): string | null =>
    stage.see(1, { kind: "member", event: { kind: "state-flushed", index, durationMs: 1 } });
  test("reports compaction with no snapshot, an uninstalled one, or state that is not durable", () => {
    const stage = new Stage(compactionBehindSnapshotsChecker).view(1, { applied: 5 });
    assert.equal(
      stage.see(1, { kind: "log-compacted", upTo: 4 }),
      "1 compacted its log up to 4; its latest durable snapshot is at 0",
    );
    stage.see(1, durableSnapshot(snapshot(9)));
    assert.match(stage.see(1, { kind: "log-compacted", upTo: 4 }) ?? "", /snapshot is at 0/);
    stage.see(1, durableSnapshot(snapshot(5)));
    flushed(stage, 3);
    assert.equal(
      stage.see(1, { kind: "log-compacted", upTo: 4 }),
      "1 compacted its log up to 4 behind a light snapshot at 5; its state machine has 3 on disk",
    );
  });
  test("reports compaction behind a snapshot that would not survive a power failure", () => {
    const stage = new Stage(compactionBehindSnapshotsChecker).view(1, { applied: 5 });
    assert.equal(
      stage.see(1, durableSnapshot(snapshot(5), false)),
      "1 reports the snapshot at 5 as durable, but it would not survive a power loss",
    );
  });
  test("reports a restart with a gap between the state and the log", () => {
    const stage = new Stage(compactionBehindSnapshotsChecker).view(1, { applied: 5 });
    stage.see(1, durableSnapshot(snapshot(5)));
    flushed(stage, 5);
    stage.see(1, { kind: "log-compacted", upTo: 4 });
    assert.equal(
      stage.see(1, { kind: "restored", index: 2, digest: "aa", by: "start" }),
      "1 restarted with the state at 2, but its log is compacted up to 4",
    );
  });
  test("accepts full snapshots, installed snapshots, and light snapshots of durable state", () => {
    const stage = new Stage(compactionBehindSnapshotsChecker).view(1, { applied: 5 });
    stage.see(1, durableSnapshot(snapshot(5)));
    stage.see(1, { kind: "member", event: { kind: "snapshot-done", index: 5, bytes: 1 } });
    assert.equal(stage.see(1, { kind: "log-compacted", upTo: 4 }), null);
    stage.see(1, { kind: "snapshot-installed", metadata: snapshot(9), hardState: hard(1) });
    assert.equal(stage.see(1, { kind: "log-compacted", upTo: 9 }), null);
    stage.see(1, durableSnapshot(snapshot(12)));
    stage.view(1, { applied: 12 });
    stage.see(1, durableSnapshot(snapshot(12)));
    flushed(stage, 12);
    assert.equal(stage.see(1, { kind: "log-compacted", upTo: 12 }), null);
  });
});

describe("N3 snapshots never roll state back", () => {
  test("reports an installed snapshot below the applied or commit index", () => {
    const stage = new Stage(snapshotsNeverRewindChecker).view(1, { applied: 8 });
    assert.equal(
      stage.see(1, { kind: "snapshot-installed", metadata: snapshot(7), hardState: hard(1) }),
      "1 installed a snapshot at 7, but had applied 8",
    );
    assert.equal(
      stage.see(1, { kind: "restored", index: 6, digest: "", by: "snapshot" }),
      "1 restored the state at 6, but had applied 8",
    );
    const log = {
      committed: 9,
      applied: 8,
      applying: 8,
      unstableOffset: 1,
      unstableOffsetInProgress: 1,
      unstableLength: 0,
    };
    assert.equal(
      stage.raft(1, 1, { kind: "log-restoring", log, snapshot: snapshot(9) }),
      "1 accepts a snapshot at 9, but its commit index is 9",
    );
    assert.equal(stage.raft(1, 1, { kind: "log-restoring", log, snapshot: snapshot(10) }), null);
  });
  test("accepts a newer snapshot, and loading an older local state at startup", () => {
    const stage = new Stage(snapshotsNeverRewindChecker).view(1, { applied: 8 });
    assert.equal(
      stage.see(1, { kind: "snapshot-installed", metadata: snapshot(9), hardState: hard(1) }),
      null,
    );
    assert.equal(stage.see(1, { kind: "restored", index: 3, digest: "", by: "start" }), null);
  });
});
