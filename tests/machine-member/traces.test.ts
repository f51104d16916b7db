/** The tracing channel of the commands of `startMember`. tests/client/traces.test.ts covers the spans. */

import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { rmSync } from "node:fs";
import { Readable } from "node:stream";
import { type TestContext, test } from "node:test";
import { defineMachine } from "@quorate/machine/define";
import { defineDiskMachine } from "@quorate/machine/define-disk";
import { startMember } from "@quorate/machine-member/node";
import { freePorts, scratch } from "@quorate/testkit";

async function setUp(context: TestContext) {
  const dataDir = scratch();
  const messages: unknown[] = [];
  const onMessage = (message: unknown): void => void messages.push(message);
  subscribe("tracing:quorate.command:asyncEnd", onMessage);
  context.after(() => {
    unsubscribe("tracing:quorate.command:asyncEnd", onMessage);
    rmSync(dataDir, { recursive: true });
  });
  const peers = { a: `127.0.0.1:${(await freePorts(1))[0]}` };
  return { messages, settings: { name: "a", peers, dataDir, limits: { requestTimeoutMs: 30_000 } } };
}

test("a typed member publishes the names of its commands, those of a session too", async (context) => {
  const { messages, settings } = await setUp(context);
  const machine = defineMachine({ initial: { count: 0 }, commands: { add: (state) => ++state.count } });
  await using member = await startMember({ ...settings, machine });
  assert.equal(await member.propose("add"), 1);
  assert.equal(await (await member.openSession()).propose("add"), 2);
  const error = await member.propose("secret" as "add").catch((thrown: unknown) => thrown);
  assert.deepEqual(messages, [{ name: "add" }, { name: "add" }, { name: undefined, error }]);
});

test("a disk member publishes its commands without their contents", async (context) => {
  const { messages, settings } = await setUp(context);
  const machine = defineDiskMachine({
    open: () => ({ state: {}, position: 0 }),
    apply: (_, command: string) => command.length,
    commit: () => undefined,
    snapshot: () => Readable.from([]),
    restore: () => Promise.resolve(),
    close: () => undefined,
  });
  await using member = await startMember({ ...settings, machine });
  assert.equal(await member.propose("secret"), 6);
  assert.deepEqual(messages, [{}]);
});
