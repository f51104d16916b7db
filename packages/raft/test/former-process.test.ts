/** A message that was meant for a member's former process decides nothing in the next one. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Message, MessageType, Role } from "../src/index.ts";
import { Cluster } from "./cluster.ts";
import { Member, makeDisk, text } from "./member.ts";

const settings = { asyncStorageWrites: true, preVote: false, checkQuorum: false };

function makeMember(id: number, more = {}): Member {
  return new Member(id, makeDisk({ voters: [1, 2, 3] }), { ...settings, ...more });
}

function give(messages: readonly Message[], to: Member): Member {
  for (const message of messages) if (message.to === to.id) to.node.step(message);
  return to;
}

test("a candidate that has lost an unsynced entry is not elected by a vote for its former process", () => {
  const [leader, voter, candidate] = [makeMember(1), makeMember(2), makeMember(3)];
  const members = [leader, voter, candidate];
  leader.node.campaign();
  for (let round = 0; round < 5; round++) {
    const sent = members.flatMap((member) => member.drain());
    for (const member of members) give(sent, member);
  }
  leader.node.propose(text("acknowledged"));
  const appends = leader.drain();
  give(give(appends, voter).drain(), leader).drain();
  assert.deepEqual(leader.appliedTexts(), ["acknowledged"]);

  give(appends, candidate).node.campaign();
  const late = give(candidate.process(), voter).drain();
  candidate.restart();
  assert.equal(candidate.node.lastIndex, leader.node.commit - 1);
  candidate.node.campaign();
  candidate.drain();
  give(late, candidate).drain();
  assert.equal(candidate.node.role, Role.candidate);
});

test("a vote request leaves when the candidate's term is durable, and a pre-vote request at once", () => {
  const types = (messages: readonly Message[]): number[] => messages.map(({ type }) => type);
  const candidate = makeMember(1);
  candidate.node.campaign();
  assert.deepEqual(candidate.process(), []);
  assert.deepEqual(types(candidate.runAppend()), [MessageType.MsgVote, MessageType.MsgVote]);
  const preCandidate = makeMember(1, { preVote: true });
  preCandidate.node.campaign();
  assert.deepEqual(types(preCandidate.process()), [MessageType.MsgPreVote, MessageType.MsgPreVote]);
});

test("a candidate's election timeout begins when its requests leave", () => {
  const candidate = makeMember(1, { electionTicks: 10, electionSpreadTicks: 1 });
  candidate.node.campaign();
  candidate.node.tick(9);
  const requests = candidate.drain();
  candidate.node.tick(9);
  give(give(requests, makeMember(2)).drain(), candidate);
  assert.deepEqual([candidate.node.role, candidate.node.term], [Role.leader, 2]);
});

test("a leader does not take a read request of its former process for its own", () => {
  const cluster = new Cluster({ settings: { readMode: "safe" } });
  cluster.elect(1);
  cluster.get(3).node.readIndex(1);
  const [request] = cluster.get(3).drain();
  assert.ok(request !== undefined);
  const restarted = cluster.reconfigure(3, { seed: 99 });
  cluster.get(1).node.transferLeadership(3);
  cluster.settle();
  assert.equal(cluster.leader(), restarted);
  // Member 1 forwards the request to its sender. The read's round gets no response before the next entry is committed.
  cluster.get(1).node.step(request);
  cluster.filter = ({ type }) => type !== MessageType.MsgHeartbeatResp;
  cluster.settle();
  cluster.propose(3, "a");
  cluster.heal();
  restarted.node.readIndex(1);
  cluster.settle();
  assert.deepEqual(restarted.readStates, [{ requestId: 1, index: restarted.node.commit }]);
});
