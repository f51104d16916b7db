import assert from "node:assert/strict";
import { test } from "node:test";
import { EntryType, type Message, MessageType, makeEntry, makeMessage } from "@quorate/raft";
import { TestClock } from "@quorate/testkit/clock";
import { CommitNotices } from "../src/loop/commit-notices.ts";

const append = (index: number): Message =>
  makeMessage(MessageType.MsgApp, {
    ...{ to: 2, commit: index - 1 },
    entries: [makeEntry(EntryType.normal, 1, index, Uint8Array.of(1))],
  });
const notice = (commit: number): Message => makeMessage(MessageType.MsgApp, { to: 2, commit });

/** Twenty writes, `pauseMs` apart, up to the notice of the last. */
async function written(pauseMs: number, isAwaited = false) {
  const time = new TestClock();
  const sent: Message[] = [];
  const notices = new CommitNotices(time, (due) => sent.push(...due));
  for (let index = 1; index <= 20; index++) {
    await time.advance(pauseMs);
    for (const message of [append(index), notice(index)]) notices.send([message], isAwaited ? index : 0);
  }
  return { time, sent, notices };
}

test("back-to-back writes piggyback the commit index, and the last commit is sent shortly after", async () => {
  const { time, sent } = await written(0.5);
  assert.deepEqual(sent.slice(-3), [append(18), append(19), append(20)]);
  await time.advance(2);
  assert.deepEqual(sent.at(-1), notice(20));
});

test("the commit index is sent at once for isolated writes and for a follower's own writes", async () => {
  assert.equal((await written(5)).sent.length, 40);
  assert.equal((await written(0.5, true)).sent.length, 40);
});

test("a ReadIndex response is not sent before the commit index that it refers to", async () => {
  const { sent, notices } = await written(0.5);
  const answer = makeMessage(MessageType.MsgReadIndexResp, { to: 2, index: 20 });
  notices.send([answer], 0);
  assert.deepEqual(sent.slice(-2), [notice(20), answer]);
});
