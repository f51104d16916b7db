/**
 * Nobody leads before its own vote is durable (Raft §5.2, with asynchronous writes). Found by simulation: a candidate won by
 * the others' votes while its own disk was slow, led, lost power, and was elected by the same voters in the same term again.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Message, MessageType, Role } from "../src/index.ts";
import { Member, makeDisk, text } from "./member.ts";

const settings = { asyncStorageWrites: true, preVote: false, checkQuorum: false };

function give(messages: readonly Message[], to: Member): void {
  for (const message of messages) if (message.to === to.id) to.node.step(message);
}

function threeMembers(): readonly [Member, Member, Member] {
  const make = (id: number): Member => new Member(id, makeDisk({ voters: [1, 2, 3] }), settings);
  return [make(1), make(2), make(3)];
}

/** 1 campaigns with a disk that takes its time. 2 and 3 grant requests that its former process, of release 0.7.0, had sent before its write. */
function campaignOnSlowDisk([slow, ...others]: readonly [Member, Member, Member]): void {
  slow.node.campaign();
  slow.process();
  for (const other of others)
    give(other.receive(MessageType.MsgVote, { from: 1, term: 2, index: 1, logTerm: 1 }), slow);
}

test("a candidate becomes leader only once its own vote is durable, even with all other votes", () => {
  const members = threeMembers();
  const [slow] = members;
  campaignOnSlowDisk(members);
  assert.equal(slow.node.role, Role.candidate);
  assert.equal(slow.durableHardState().term, 1);
  slow.drain();
  assert.equal(slow.node.role, Role.leader);
  const { term, vote } = slow.durableHardState();
  assert.deepEqual([term, vote], [2, 1]);
});

test("a member is never leader twice in one term, so an index and term identify one entry", () => {
  const members = threeMembers();
  const [slow, second, third] = members;
  const exchange = (rounds: number, others: readonly Member[]): void => {
    for (let round = 0; round < rounds; round++) {
      slow.node.tick();
      const sent = slow.drain();
      for (const other of others) {
        give(sent, other);
        give(other.drain(), slow);
      }
    }
  };
  campaignOnSlowDisk(members);
  slow.node.propose(text("X"));
  // What it sends before its disk has anything reaches 2 alone; then its power fails.
  for (let round = 0; round < 3; round++) {
    give(slow.process(), second);
    give(second.drain(), slow);
  }
  slow.restart();
  slow.node.campaign();
  give(slow.drain(), third);
  give(third.drain(), slow);
  exchange(2, [third]);
  slow.node.propose(text("Y"));
  exchange(8, [third]);
  exchange(8, [second, third]);
  for (const member of members) assert.deepEqual(member.appliedTexts(), ["Y"], `member ${member.id}`);
});
