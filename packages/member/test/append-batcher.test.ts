import assert from "node:assert/strict";
import { test } from "node:test";
import { EntryType, type Message, MessageType, makeEntry, makeMessage } from "@quorate/raft";
import { TestClock } from "@quorate/testkit/clock";
import { AppendBatcher } from "../src/loop/append-batcher.ts";

const append = (to: number, first: number, last = first, commit = last - 1, bytes = 1) =>
  makeMessage(MessageType.MsgApp, {
    ...{ to, term: 1, index: first - 1, logTerm: 1, commit },
    entries: Array.from({ length: last - first + 1 }, (_, at) =>
      makeEntry(EntryType.normal, 1, first + at, new Uint8Array(bytes)),
    ),
  });
const notice = (to: number, commit: number, index = commit) => append(to, index + 1, index, commit);
const acknowledgement = (from: number, index: number, fields = {}) =>
  makeMessage(MessageType.MsgAppResp, { from, to: 1, term: 1, index, ...fields });

/** Member 1 leads. `write` replicates and commits one entry, which the followers in `live` acknowledge if it is sent to them. */
function leader(voters = [1, 2, 3], learners: number[] = []) {
  const time = new TestClock();
  const sent: Message[] = [];
  const config = { voters, votersOutgoing: [] as number[], learners, learnersNext: [], autoLeave: false };
  const batcher = new AppendBatcher(time, { config }, 1000, (due) => {
    sent.push(...due);
    for (const { to, index, entries } of due)
      if (live.has(to)) batcher.noteMessage(acknowledgement(to, index + entries.length));
  });
  const followers = [...voters.slice(1), ...learners];
  const live = new Set(followers);
  let last = 0;
  const propose = (bytes = 1) => {
    last++;
    batcher.send(followers.map((to) => append(to, last, last, last - 1, bytes)));
    return last;
  };
  const write = async (count: number, pauseMs = 0.5) => {
    for (let left = count; left > 0; left--) {
      await time.advance(pauseMs);
      propose();
      batcher.send(followers.map((to) => notice(to, last)));
    }
  };
  const holders = (index: number) =>
    sent.filter(({ entries }) => entries.some((entry) => entry.index === index)).map(({ to }) => to);
  return { time, sent, batcher, config, live, propose, write, holders };
}

test("back-to-back writes piggyback the commit index, and the last commit is sent shortly after", async () => {
  const { time, sent, write } = leader([1, 2]);
  await write(40);
  assert.deepEqual(sent.slice(-3), [append(2, 38), append(2, 39), append(2, 40)]);
  await time.advance(5);
  assert.deepEqual(sent.at(-1), notice(2, 40));
});

test("isolated writes and their commits are sent to everybody at once", async () => {
  const { sent, write } = leader();
  await write(40, 6);
  assert.equal(sent.length, 160);
});

test("the first write after a pause is an isolated one", async () => {
  const { sent, write } = leader();
  await write(100);
  await write(1, 60);
  assert.deepEqual(sent.slice(-4), [append(2, 101), append(3, 101), notice(2, 101), notice(3, 101)]);
});

for (const [voters, learners, needed] of [
  [[1, 2, 3], [], 1],
  [[1, 2, 3, 4], [], 2],
  [[1, 2, 3, 4, 5], [6], 2],
  [[1], [2], 0],
] as [number[], number[], number][])
  test(`of ${voters.length} voters, ${needed} followers get each entry of a stream at once, and all get every entry in order`, async () => {
    const { time, sent, write, propose, holders } = leader(voters, learners);
    await write(200);
    const index = propose();
    assert.equal(holders(index).length, needed);
    assert.ok(holders(index).every((id) => voters.includes(id)));
    await time.advance(5);
    for (const id of [...voters.slice(1), ...learners]) {
      let end = 0;
      for (const message of sent.filter(({ to }) => to === id)) {
        assert.equal(message.index, end);
        for (const entry of message.entries) assert.equal(entry.index, ++end);
      }
      assert.equal(end, index);
    }
    const followers = voters.length - 1 + learners.length;
    assert.ok(sent.length < 200 * needed + 70 * followers, `${sent.length} messages`);
  });

test("a follower that stops acknowledging is replaced within the longest delay", async () => {
  const { time, live, write, propose, holders } = leader();
  await write(100);
  const [chosen = 0] = holders(propose());
  live.delete(chosen);
  await write(1);
  await time.advance(5);
  assert.equal(holders(102).length, 2);
  await write(3);
  assert.deepEqual(holders(propose()), [5 - chosen]);
});

test("a follower's own writes and their commits are sent at once, until its clients have been quiet for a second", async () => {
  const { sent, batcher, write, propose, holders } = leader();
  await write(100);
  for (let index = 101; index < 120; index++) {
    for (const peer of [2, 3]) batcher.noteProposed(peer, index, index);
    await write(1);
    assert.deepEqual(sent.slice(-2), [notice(2, index), notice(3, index)]);
  }
  await write(100);
  assert.equal(holders(propose()).length, 2);
  await write(2000);
  assert.equal(holders(propose()).length, 1);
});

test("a notice waits for the commit of later entries, unless its follower awaits it", async () => {
  const { time, sent, batcher, propose } = leader();
  batcher.noteProposed(2, 1, 1);
  propose();
  batcher.send([append(2, 2, 2, 0), append(3, 2, 2, 0)]);
  sent.length = 0;
  batcher.send([notice(2, 1, 2), notice(3, 1, 2)]);
  assert.deepEqual(sent, [notice(2, 1, 2)]);
  batcher.send([notice(2, 2), notice(3, 2)]);
  await time.advance(10);
  assert.deepEqual(sent.slice(1), [notice(2, 2), notice(3, 2)]);
});

test("a ReadIndex response is not sent before the commit index that it refers to", async () => {
  const { sent, batcher, write } = leader([1, 2]);
  await write(40);
  const answer = makeMessage(MessageType.MsgReadIndexResp, { to: 2, index: 40 });
  batcher.send([answer]);
  assert.deepEqual(sent.slice(-2), [notice(2, 40), answer]);
});

test("large entries, membership changes and the entries of a joint configuration are not delayed", async () => {
  const { batcher, config, write, propose, holders } = leader();
  await write(100);
  assert.equal(holders(propose(100_000)).length, 2);
  config.votersOutgoing = [1, 2, 3];
  assert.equal(holders(propose()).length, 2);
  config.votersOutgoing = [];
  batcher.noteChange(200);
  await write(50);
  assert.equal(holders(propose()).length, 2);
});

test("joined appends stay within the size of a message", async () => {
  const { time, sent, write, propose } = leader([1], [2]);
  await write(40);
  await time.advance(5);
  sent.length = 0;
  for (const bytes of [400, 400, 400, 5000]) propose(bytes);
  assert.deepEqual(
    sent.map(({ entries }) => entries.length),
    [2, 1, 1],
  );
});

test("appends that do not continue each other are not joined", async () => {
  const { time, sent, batcher, write } = leader([1], [2]);
  await write(40);
  await time.advance(5);
  sent.length = 0;
  batcher.send([append(2, 41), append(2, 7)]);
  await time.advance(5);
  assert.deepEqual(sent, [append(2, 41), append(2, 7)]);
});

test("a follower does not repeat an acknowledgement, except later, in another term or after a rejection", async () => {
  const { time, sent, batcher } = leader();
  const [first, rejection] = [acknowledgement(2, 7), acknowledgement(2, 7, { reject: true })];
  batcher.send([first, first]);
  assert.deepEqual(sent, [first]);
  await time.advance(20);
  const later = [first, rejection, rejection, first, acknowledgement(2, 7, { term: 2 })];
  batcher.send(later);
  assert.deepEqual(sent.slice(1), later);
});
