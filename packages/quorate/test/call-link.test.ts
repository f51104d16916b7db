/** The end of the link between a member and a process that shares it. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { scratch } from "@quorate/testkit";
import { CallLink } from "../src/join/calls/call-link.ts";

async function socketPair(context: TestContext): Promise<readonly [Socket, Socket]> {
  const path = join(scratch(context), "socket");
  const server = createServer({ allowHalfOpen: true }).listen(path);
  const client = connect(path);
  const [accepted] = await Promise.all([
    new Promise<Socket>((resolve) => server.once("connection", resolve)),
    once(client, "connect"),
  ]);
  server.close();
  context.after(() => void accepted.destroy());
  return [client, accepted];
}

test("a member reads a process's last note, although it writes after that process has finished", async (context) => {
  const [near, far] = await socketPair(context);
  const notes: unknown[] = [];
  const member = new CallLink(far, (message) => notes.push("note" in message && message.note));
  const guest = new CallLink(near, () => undefined);
  guest.note({ isClosing: true });
  await Promise.resolve();
  guest.finish();
  member.note({});
  await Promise.all([member.closed, guest.closed]);
  assert.deepEqual(notes, [{ isClosing: true }]);
});

test("a link finishes although the member never ends its side", async (context) => {
  const [near] = await socketPair(context);
  const guest = new CallLink(near, () => undefined);
  guest.finish();
  await guest.closed;
  assert.ok(near.destroyed);
});
