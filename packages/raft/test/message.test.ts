import assert from "node:assert/strict";
import { describe, test } from "node:test";
import {
  appendThread,
  applyThread,
  equalConfStates,
  isLocalMessage,
  isLocalTarget,
  isResponseMessage,
  MessageType,
  makeMessage,
  messageName,
  Role,
  roleName,
} from "../src/index.ts";

describe("messages", () => {
  test("types have etcd's names and stable numbers, 0 to 23", () => {
    const numbers = Object.values(MessageType);
    assert.deepEqual(
      numbers,
      Array.from({ length: 24 }, (_, number) => number),
    );
    for (const [name, number] of Object.entries(MessageType)) assert.equal(messageName(number), name);
  });

  test("all have the same fields in the same order", () => {
    const keys = Object.keys(makeMessage(MessageType.MsgHup));
    const given = makeMessage(MessageType.MsgApp, { commit: 3, to: 2, responses: [], term: 1 });
    assert.deepEqual(Object.keys(given), keys);
    assert.deepEqual([given.commit, given.to, given.term, given.from, given.snapshot], [3, 2, 1, 0, null]);
  });

  test("no type is both local and sent by peers", () => {
    const names = (is: (type: MessageType) => boolean): string[] =>
      Object.values(MessageType).filter(is).map(messageName);
    assert.deepEqual(names(isResponseMessage), [
      "MsgAppResp",
      "MsgVoteResp",
      "MsgHeartbeatResp",
      "MsgUnreachable",
      "MsgReadIndexResp",
      "MsgPreVoteResp",
      "MsgStorageAppendResp",
      "MsgStorageApplyResp",
    ]);
    assert.equal(names(isLocalMessage).length, 9);
  });

  test("storage thread IDs are not member IDs", () => {
    assert.deepEqual([appendThread, applyThread, 1, 0].map(isLocalTarget), [true, true, false, false]);
  });
});

describe("roles and configurations", () => {
  test("roles have names", () => {
    assert.deepEqual(Object.values(Role).map(roleName), ["follower", "pre-candidate", "candidate", "leader"]);
  });

  test("configuration equality ignores order but not roles", () => {
    const config = { voters: [1, 2], votersOutgoing: [3], learners: [4], learnersNext: [3], autoLeave: true };
    assert.equal(equalConfStates(config, { ...config, voters: [2, 1] }), true);
    for (const other of [
      { voters: [1] },
      { voters: [1, 3] },
      { votersOutgoing: [] },
      { learners: [5] },
      { learnersNext: [] },
      { autoLeave: false },
    ]) {
      assert.equal(equalConfStates(config, { ...config, ...other }), false);
    }
  });
});
