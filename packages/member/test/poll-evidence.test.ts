/** What a node concludes from its own polls, and from those of others. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DataDirectory, joinRecord, MemoryDisk, NodeDisk } from "@quorate/storage";
import { TestClock } from "@quorate/testkit/clock";
import { Discovery } from "../src/forming/discovery.ts";
import { anyLeader, encodeMessage, type Status } from "../src/forming/messages.ts";
import { Newcomer } from "../src/forming/newcomer.ts";
import { RivalWatch } from "../src/forming/rival-watch.ts";
import { autopilotTimingDefault } from "../src/index.ts";
import { LifeCycle } from "../src/life-cycle/life-cycle.ts";
import { Roster } from "../src/replica/roster.ts";

const ignore = (): void => undefined;
const [own, other] = ["10.0.0.1:2380", "10.0.0.2:2380"];
const self = {
  ...{ id: 1, name: "a", addresses: [own] },
  placement: { zone: "", leaderPriority: 0, recoverAfterMs: 35_000 },
};

/** The parts of a node whose name lists one other address, which responds with this status or not at all. */
function nodeBeside(status: Status | null) {
  const clock = new TestClock();
  const discovery = new Discovery({
    ...{ names: ["app"], port: 2380, self, clock, process: 1, close: ignore },
    resolve: () => Promise.resolve([own, other]),
    inquire: () =>
      status === null
        ? Promise.resolve({ ok: false, cause: null, text: "no response" })
        : Promise.resolve({ ok: true, bytes: encodeMessage(status) }),
    openTunnel: () => Promise.resolve(null),
  });
  const directory = new DataDirectory(new NodeDisk(), { dataDir: "unused" });
  const life = new LifeCycle(clock, directory, { isStatic: false, isTemporary: true, isForced: false }, null);
  return { clock, discovery, life, wallNow: () => clock.now() };
}

test("a node without data passes on the poll of a member as a sign of life, but not that of another new node", async () => {
  const node = nodeBeside(null);
  const start = new AbortController();
  const newcomer = new Newcomer({
    ...node,
    ...{ self, expect: 3, replica: undefined, timing: autopilotTimingDefault, signal: start.signal },
    ...{ emit: ignore, onWaiting: ignore, random: { below: () => 0 } },
    record: joinRecord(new MemoryDisk(), "data"),
  });
  const ended = assert.rejects(newcomer.run(), { code: "aborted" });
  const question = { ask: "status", id: 3, at: [] } as const;
  assert.ok(await node.clock.until(() => newcomer.answer(question) !== null, 1000));
  newcomer.answer({ ask: "status", id: 2, at: [other], incarnation: 7, hasLeader: true });
  await node.clock.advance(1000);
  assert.deepEqual(newcomer.answer(question)?.heard, [
    { id: 2, ageMs: 1000 },
    { id: anyLeader, ageMs: 1000 },
  ]);
  start.abort();
  await node.clock.run(ended);
});

test("a member reports a second cluster under its name, unless the archive decides which one serves", async () => {
  for (const autoRecover of [false, true]) {
    const node = nodeBeside({
      stage: "member",
      ...{ node: { id: 2, addresses: [other] }, hasLeader: true, incarnation: 8 },
      ...{ founding: null, isRemoved: false, contacts: [], scope: { names: "app", addresses: [own, other] } },
    });
    const { life, discovery } = node;
    life.settings = { ...life.settings, autoRecover };
    const watch = new RivalWatch({ ...node, id: self.id, transport: { peers: () => [], stats: () => null } });
    const poll = await discovery.poll({ incarnation: 7, isForeign: () => true });
    await watch.observe(() => ({ roster: new Roster(), incarnation: 7 }), poll);
    assert.equal(life.peers, autoRecover ? "no-cluster" : "second-cluster");
  }
});
