import assert from "node:assert/strict";
import { test } from "node:test";
import { tcpLimitsDefault } from "../src/limits.ts";
import { PingPacer } from "../src/tcp/ping-pacer.ts";

const usual = {
  yields: false,
  hasHeartbeats: false,
  hearsPeer: true,
  isBusy: false,
  echoMs: 1 as number | null,
  peerEvery: 0,
};

/** The pings of 16 intervals. The peer pings in one of `peerEvery`. */
function countPings(changes: Partial<typeof usual>): number {
  const { yields, hasHeartbeats, hearsPeer, isBusy, echoMs, peerEvery } = { ...usual, ...changes };
  const pacer = new PingPacer(tcpLimitsDefault, yields);
  return Array.from({ length: 16 }, (_, at) => at * 100).filter((nowMs, at) => {
    if (hasHeartbeats) pacer.noteHeartbeat(nowMs);
    if (isBusy) pacer.noteActivity();
    if (at % peerEvery === 0) pacer.notePeerPing(nowMs - 10);
    const isSent = pacer.takesPing(nowMs, hearsPeer ? nowMs - 10 : null);
    if (isSent && echoMs !== null) pacer.noteEcho(echoMs);
    return isSent;
  }).length;
}

test("PingPacer: skips most pings beside heartbeats, or beside the pings of the peer to which it yields", () => {
  assert.equal(countPings({ hasHeartbeats: true }), 2);
  assert.equal(countPings({ yields: true, peerEvery: 1 }), 2);
});

for (const [condition, changes] of Object.entries({
  "without other traffic": {},
  "if the peer yields": { peerEvery: 1 },
  "if the peer pings less often": { yields: true, peerEvery: 3 },
  "if heartbeats get no response": { hasHeartbeats: true, hearsPeer: false },
  "if pings get no echo": { hasHeartbeats: true, echoMs: null },
  "on a slow link": { hasHeartbeats: true, echoMs: 40 },
  "on a busy link": { hasHeartbeats: true, isBusy: true },
}))
  test(`PingPacer: skips none ${condition}`, () => assert.equal(countPings(changes), 16));

test("PingPacer: at rest, pings with every fourth heartbeat, or every second if it must keep the peer heard", () => {
  const count = (yields: boolean, hasHeartbeats: boolean): number => {
    const pacer = new PingPacer(tcpLimitsDefault, yields);
    let heardAtMs = 0;
    return Array.from({ length: 16 }, (_, at) => at * 500).filter((nowMs) => {
      const isSent = pacer.takesPingAtRest(nowMs, heardAtMs);
      if (isSent || hasHeartbeats) heardAtMs = nowMs;
      return isSent;
    }).length;
  };
  assert.deepEqual([count(false, true), count(true, false), count(false, false)], [4, 4, 8]);
});
