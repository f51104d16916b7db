/** The checkers of terms, votes and leaders report violations and accept near misses. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { MessageType, Role, VoteRefusal } from "@quorate/raft";
import { durableBeforeSendingChecker, indexesNeverFallChecker } from "../src/invariants/durability.ts";
import {
  leaderCompletenessChecker,
  leaderHasItsVotesChecker,
  messagesInOwnTermChecker,
  oneLeaderPerTermChecker,
  oneVotePerTermChecker,
  votesFitTheLogChecker,
} from "../src/invariants/elections.ts";
import { entry, hard, replicated, Stage, snapshot, voters } from "./check-stage.ts";

describe("S1 election safety", () => {
  test("reports two leaders in one term", () => {
    const stage = new Stage(oneLeaderPerTermChecker);
    assert.equal(stage.role(1, 5, Role.leader), null);
    assert.equal(stage.role(2, 5, Role.leader), "2 is leader of term 5, and so was 1");
  });
  test("reports a member that is leader of the same term again after a crash", () => {
    const stage = new Stage(oneLeaderPerTermChecker);
    stage.role(1, 5, Role.leader);
    stage.restart(1, hard(4), []);
    assert.equal(stage.role(1, 5, Role.leader), "1 became leader of term 5 a second time");
  });
  test("accepts several candidates in one term, and leaders of different terms", () => {
    const stage = new Stage(oneLeaderPerTermChecker);
    assert.equal(stage.role(1, 5, Role.candidate), null);
    assert.equal(stage.role(2, 5, Role.leader), null);
    assert.equal(stage.role(1, 5, Role.follower), null);
    assert.equal(stage.role(1, 6, Role.leader), null);
  });
});

describe("S4 leader completeness", () => {
  test("reports a leader that lacks a committed entry", () => {
    const stage = replicated(new Stage(leaderCompletenessChecker), 2);
    stage.append(3, entry(1, 1));
    assert.equal(
      stage.role(3, 2, Role.leader),
      "3 is leader of term 2, but its log (ending at 1) lacks entries committed up to 2",
    );
  });
  test("accepts a leader whose snapshot covers the committed entry", () => {
    const stage = replicated(new Stage(leaderCompletenessChecker), 2);
    stage.see(3, { kind: "snapshot-installed", metadata: snapshot(2), hardState: hard(1) });
    assert.equal(stage.role(3, 2, Role.leader), null);
    assert.equal(stage.role(2, 3, Role.leader), null);
  });
});

describe("S7 monotonic positions", () => {
  const tick = (stage: Stage): string | null => stage.raft(1, 1, { kind: "leader-forgotten", lead: 0 });
  test("reports log positions that decrease or overtake each other", () => {
    const stage = new Stage(indexesNeverFallChecker);
    stage.view(1, { term: 5, commit: 4, applied: 3, lastIndex: 6 });
    assert.equal(tick(stage), null);
    stage.view(1, { term: 4 });
    assert.equal(tick(stage), "1 went back from term 5 to 4");
    stage.view(1, { term: 5, commit: 2 });
    assert.equal(tick(stage), "1 went back from commit index 4 to 2");
    stage.view(1, { commit: 4, applied: 2 });
    assert.equal(tick(stage), "1 went back from applied index 3 to 2");
    stage.view(1, { applied: 5 });
    assert.equal(tick(stage), "1 applied 5, but its commit index is only 4");
    stage.view(1, { applied: 3, commit: 7 });
    assert.equal(tick(stage), "1 has commit index 7, beyond its last log index 6");
  });
  test("reports a restart that loses a term in which the member responded", () => {
    const stage = new Stage(indexesNeverFallChecker);
    stage.send(1, 2, MessageType.MsgAppResp, { term: 7, index: 1 });
    assert.equal(stage.restart(1, hard(6), []), "1 restarted with term 6, but had sent a message in term 7");
  });
  test("reports a restart that loses its snapshot or leaves a gap before the log", () => {
    const stage = new Stage(indexesNeverFallChecker);
    stage.see(1, { kind: "snapshot-installed", metadata: snapshot(8), hardState: hard(1) });
    assert.equal(
      stage.restart(1, hard(1), [entry(1, 1)]),
      "1 restarted with a snapshot at 0, but had a durable one at 8",
    );
    assert.equal(
      stage.restart(2, hard(1), [entry(5, 1)]),
      "2 restarted with a log that starts at 5, but its snapshot reaches only 0",
    );
  });
  test("reports log compaction beyond the applied index", () => {
    const stage = new Stage(indexesNeverFallChecker).view(1, { applied: 3, commit: 5, lastIndex: 5 });
    assert.equal(
      stage.see(1, { kind: "log-compacted", upTo: 4 }),
      "1 compacted its log up to 4, but has applied only 3",
    );
  });
  test("accepts a lost pre-vote term and lower commit and applied indexes after a restart", () => {
    const stage = new Stage(indexesNeverFallChecker);
    stage.view(1, { term: 6, commit: 4, applied: 4, lastIndex: 6 });
    tick(stage);
    stage.send(1, 2, MessageType.MsgPreVote, { term: 7 });
    stage.send(1, 2, MessageType.MsgPreVoteResp, { term: 9 });
    assert.equal(stage.restart(1, hard(6), [entry(1, 1)]), null);
    stage.view(1, { term: 6, commit: 2, applied: 1, lastIndex: 6 });
    assert.equal(tick(stage), null);
  });
});

describe("S8 one vote per term", () => {
  test("reports votes for two candidates without a restart", () => {
    const stage = new Stage(oneVotePerTermChecker);
    assert.equal(grant(stage, 1, 2, 5), null);
    assert.equal(grant(stage, 1, 3, 5), "1 voted for 3 in term 5, and before that for 2");
  });
  test("reports a member that votes for itself and for another candidate", () => {
    const stage = new Stage(oneVotePerTermChecker);
    stage.role(1, 5, Role.candidate);
    assert.equal(grant(stage, 1, 3, 5), "1 voted for 3 in term 5, and before that for 1");
  });
  test("reports a second vote after a restart lost a vote that had been sent", () => {
    const stage = new Stage(oneVotePerTermChecker);
    grant(stage, 1, 2, 5);
    stage.send(1, 2, MessageType.MsgVoteResp, { term: 5 });
    assert.equal(
      stage.restart(1, hard(5), []),
      "1 voted for 2 in term 5, but restarted with a vote for none",
    );
    assert.equal(grant(stage, 1, 3, 5), "1 voted for 3 in term 5, and before that for 2");
  });
  test("reports a write that clears or changes the vote", () => {
    for (const [vote, words] of [
      [0, "none"],
      [3, "3"],
    ] as const) {
      const stage = new Stage(oneVotePerTermChecker);
      assert.equal(stage.write(1, hard(5, 2)), null);
      assert.equal(
        stage.write(1, hard(5, vote)),
        `1 revokes its vote for 2 in term 5 and writes one for ${words}`,
      );
      assert.equal(stage.write(1, hard(6)), null, "a new term has none");
    }
  });
  test("accepts a repeated vote, and a new vote if the lost one was never sent", () => {
    const stage = new Stage(oneVotePerTermChecker);
    grant(stage, 1, 2, 5);
    assert.equal(stage.restart(1, hard(4), []), null);
    assert.equal(grant(stage, 1, 3, 5), null);
    assert.equal(stage.write(1, hard(5, 3)), null);
    assert.equal(stage.restart(1, hard(5, 3), []), null);
    assert.equal(grant(stage, 1, 3, 5), null);
  });
});

function grant(stage: Stage, node: number, candidate: number, candidateTerm: number): string | null {
  return stage.raft(node, candidateTerm, {
    ...{ kind: "vote-granted", type: MessageType.MsgVote, candidate, candidateTerm },
    ...{ candidateLastIndex: 1, candidateLastTerm: 1, vote: 0, refusal: VoteRefusal.none },
    ...{ leaseTicks: 0, lastIndex: 1, lastTerm: 1 },
  });
}

describe("S9 persist before send", () => {
  test("reports a message sent before its vote, term or entry is on disk", () => {
    const stage = new Stage(durableBeforeSendingChecker);
    stage.write(1, hard(4));
    assert.equal(
      stage.send(1, 2, MessageType.MsgVoteResp, { term: 5 }),
      "1 sent a message of type 6 in term 5 with term 4 on disk",
    );
    stage.write(1, hard(5, 3));
    assert.equal(
      stage.send(1, 2, MessageType.MsgVoteResp, { term: 5 }),
      "1 granted its vote of term 5 to 2 with a vote for 3 on disk",
    );
    assert.equal(
      stage.send(1, 2, MessageType.MsgAppResp, { term: 5, index: 1 }),
      "1 acknowledged 1 while its log on disk ends at 0",
    );
  });
  test("reports a vote request whose term is not on disk, but no such pre-vote request", () => {
    const stage = new Stage(durableBeforeSendingChecker);
    stage.write(1, hard(4));
    assert.equal(stage.send(1, 2, MessageType.MsgPreVote, { term: 5 }), null);
    assert.equal(
      stage.send(1, 2, MessageType.MsgVote, { term: 5 }),
      "1 sent a message of type 5 in term 5 with term 4 on disk",
    );
  });
  test("reports a leader whose own vote is not on disk", () => {
    const stage = new Stage(durableBeforeSendingChecker);
    stage.write(1, hard(4));
    assert.equal(
      stage.send(1, 2, MessageType.MsgApp, { term: 5 }),
      "1 sent a message of type 3 in term 5 with term 4 on disk",
    );
    stage.write(1, hard(5));
    assert.equal(
      stage.send(1, 2, MessageType.MsgHeartbeat, { term: 5 }),
      "1 sent a message of type 8 in term 5 as leader with a vote for none on disk",
    );
  });
  test("reports an acknowledgement of entries that differ from the leader's", () => {
    const stage = new Stage(durableBeforeSendingChecker);
    stage.append(2, entry(1, 1), entry(2, 3));
    stage.role(2, 3, Role.leader);
    stage.store(1, hard(3, 2), entry(1, 1), entry(2, 2));
    assert.equal(stage.send(1, 2, MessageType.MsgAppResp, { term: 3, index: 1 }), null);
    assert.equal(
      stage.send(1, 2, MessageType.MsgAppResp, { term: 3, index: 2 }),
      "1 acknowledged 2 to 2, leader of term 3, whose log differs up to that index",
    );
  });
  test("accepts pre-vote requests, append rejections, and state overwritten by a later term", () => {
    const stage = new Stage(durableBeforeSendingChecker);
    stage.store(1, hard(5, 3), entry(1, 5));
    assert.equal(stage.send(1, 2, MessageType.MsgPreVote, { term: 6 }), null);
    assert.equal(stage.send(1, 2, MessageType.MsgHeartbeatResp, { term: 6 }), null);
    assert.equal(stage.send(1, 2, MessageType.MsgAppResp, { term: 5, index: 9, reject: true }), null);
    assert.equal(stage.send(1, 2, MessageType.MsgAppResp, { term: 4, index: 3 }), null);
    assert.equal(stage.send(1, 2, MessageType.MsgVoteResp, { term: 4 }), null);
  });
});

describe("S14 message terms", () => {
  test("reports a message with a term that its sender is not in", () => {
    const stage = new Stage(messagesInOwnTermChecker).view(1, { term: 3 });
    assert.equal(stage.send(1, 2, MessageType.MsgApp, { term: 4 }), "1 in term 3 sent a message of term 4");
    assert.equal(
      stage.send(1, 2, MessageType.MsgPreVote, { term: 5 }),
      "1 in term 3 sent a message of term 5",
    );
  });
  test("accepts the next term in pre-votes and their grants, and an older term in late messages", () => {
    const stage = new Stage(messagesInOwnTermChecker).view(1, { term: 3 });
    assert.equal(stage.send(1, 2, MessageType.MsgPreVote, { term: 4 }), null);
    assert.equal(stage.send(1, 2, MessageType.MsgPreVoteResp, { term: 9 }), null);
    assert.equal(stage.send(1, 2, MessageType.MsgAppResp, { term: 2 }), null);
  });
});

describe("S15 elected by a majority", () => {
  const { MsgVoteResp } = MessageType;
  const candidate = (): Stage => {
    const stage = new Stage(leaderHasItsVotesChecker);
    stage.view(1, { config: voters([1, 2, 3, 4, 5]) });
    stage.write(1, hard(5, 1));
    return stage;
  };
  test("reports a leader elected by too few, wrong-term, misdirected or refused votes", () => {
    const stage = candidate();
    stage.send(2, 1, MsgVoteResp, { term: 5 });
    stage.send(3, 1, MsgVoteResp, { term: 4 });
    stage.send(4, 2, MsgVoteResp, { term: 5 });
    stage.send(5, 1, MsgVoteResp, { term: 5, reject: true });
    assert.equal(
      stage.role(1, 5, Role.leader),
      "1 is leader of term 5 with the votes of only 1, 2 of voters 1, 2, 3, 4, 5",
    );
  });
  test("reports a leader whose own vote is not on its disk", () => {
    const stage = new Stage(leaderHasItsVotesChecker);
    stage.send(2, 1, MsgVoteResp, { term: 5 });
    assert.equal(
      stage.role(1, 5, Role.leader),
      "1 is leader of term 5 with the votes of only 2 of voters 1, 2, 3",
    );
  });
  test("reports a leader elected by only one half of a joint configuration", () => {
    const stage = new Stage(leaderHasItsVotesChecker);
    stage.view(1, { config: voters([1, 2, 3], { votersOutgoing: [1, 4, 5] }) });
    stage.write(1, hard(5, 1));
    stage.send(2, 1, MsgVoteResp, { term: 5 });
    assert.equal(
      stage.role(1, 5, Role.leader),
      "1 is leader of term 5 with the votes of only 1 of voters 1, 4, 5",
    );
  });
  test("accepts a leader with a majority, and a candidate without one", () => {
    const stage = candidate();
    assert.equal(stage.role(1, 5, Role.candidate), null);
    stage.send(2, 1, MsgVoteResp, { term: 5 });
    stage.send(4, 1, MsgVoteResp, { term: 5 });
    assert.equal(stage.role(1, 5, Role.leader), null);
  });
});

describe("S17 votes are for the candidate's log", () => {
  const { MsgVote, MsgVoteResp, MsgPreVoteResp } = MessageType;
  const refusal = VoteRefusal.none;
  const grant = (stage: Stage, candidateLastIndex: number): unknown =>
    stage.raft(2, 5, {
      ...{ kind: "vote-granted", type: MsgVote, candidate: 1, candidateTerm: 5, candidateLastIndex },
      ...{ candidateLastTerm: 4, vote: 0, refusal, leaseTicks: 0, lastIndex: 1, lastTerm: 4 },
    });
  const count = (stage: Stage, type: MessageType = MsgVoteResp): string | null =>
    stage.raft(1, 5, { kind: "vote-received", type, from: 2, granted: true, refusal });
  /** Member 2 has voted for the two entries of member 1. */
  const voted = (): Stage => {
    const stage = new Stage(votesFitTheLogChecker);
    stage.append(1, entry(1, 4), entry(2, 4));
    grant(stage, 2);
    return stage;
  };
  test("reports a vote for an entry that a crash has taken", () => {
    const stage = voted();
    stage.restart(1, hard(4), [entry(1, 4)]);
    assert.equal(
      count(stage),
      "1 counts the vote of 2 in term 5, which was granted for entry 2 of term 4; its log (ending at 1) lacks that entry",
    );
  });
  test("accepts a vote for the present log, a pre-vote, and a vote that was granted again for the shorter log", () => {
    const stage = voted();
    assert.equal(count(stage), null);
    stage.restart(1, hard(4), [entry(1, 4)]);
    assert.equal(count(stage, MsgPreVoteResp), null);
    grant(stage, 1);
    assert.equal(count(stage), null);
  });
});
