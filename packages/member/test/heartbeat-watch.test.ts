import assert from "node:assert/strict";
import { test } from "node:test";
import { MessageType, makeMessage } from "@quorate/raft";
import { HeartbeatWatch } from "../src/loop/heartbeat-watch.ts";

test("heartbeats count as late when a full interval is missed within one term", () => {
  const late: [number, number][] = [];
  const watch = new HeartbeatWatch(50, (peers, lateMs) => late.push([peers, lateMs]));
  const beat = (atMs: number, term: number): void => {
    const messages = [2, 3].map((to) => makeMessage(MessageType.MsgHeartbeat, { to, from: 1, term }));
    watch.note([makeMessage(MessageType.MsgApp, { to: 2, from: 1, term }), ...messages], () => atMs);
  };
  beat(1000, 1);
  beat(1050, 1);
  beat(1150, 1);
  assert.deepEqual(late, []);
  beat(1251, 1);
  assert.deepEqual(late, [[2, 51]]);
  watch.note([makeMessage(MessageType.MsgApp, { to: 2, from: 1, term: 1 })], () => 9000);
  // Another term: it did not lead in between.
  beat(9000, 3);
  assert.equal(late.length, 1);
});
