/** A start on all interfaces while the name to join does not exist. */

import assert from "node:assert/strict";
import dns from "node:dns/promises";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { makeNodeHost, waitForOwnHost } from "@quorate/member/node";
import { startStoreMember } from "@quorate/store-member/node";
import { freePort, scratch } from "@quorate/testkit";
import { startEmbeddedServer } from "../src/embedded.ts";

const names = ["peers.invalid:2380"];
const several = ["192.0.2.1", "192.0.2.2"];
const dualStack = ["192.0.2.1", "2001:db8::1"];

/** Replaces the machine's addresses and its resolver. */
function fakeMachine(context: TestContext, addresses: readonly string[]) {
  const machine = { addresses, lookUp: (): Promise<string> => Promise.reject(new Error("ENOTFOUND")) };
  context.mock.method(os, "networkInterfaces", () => ({
    eth0: machine.addresses.map((address) => ({ address, internal: false })),
  }));
  context.mock.method(dns, "lookup", async (name: string) => [
    { address: name === "127.0.0.1" ? name : await machine.lookUp() },
  ]);
  syncBuiltinESMExports();
  context.after(() => {
    context.mock.restoreAll();
    syncBuiltinESMExports();
  });
  return machine;
}

function search(logDir: string, more: Partial<Parameters<typeof waitForOwnHost>[1]> = {}): Promise<string> {
  const onWaiting = (): never => assert.fail("waits");
  return waitForOwnHost(makeNodeHost(), {
    ...{ names, logDir, onWaiting, expect: 3, wildcard: "::", port: 2380, signal: undefined },
    ...more,
  });
}

test("a new node waits for the name only if its address depends on it", async (context) => {
  const empty = scratch(context);
  const machine = fakeMachine(context, ["192.0.2.1", "fe80::1"]);
  assert.equal(await search(empty), "192.0.2.1");
  machine.addresses = dualStack;
  assert.equal(await search(empty, { wildcard: "0.0.0.0" }), "192.0.2.1");
  assert.equal(await search(empty, { expect: 1 }), "192.0.2.1");
  await assert.rejects(search(empty), /waits/);
  machine.addresses = several;
  const onWaiting = (): void => {
    machine.lookUp = () => Promise.resolve("127.0.0.1");
  };
  assert.equal(await search(empty, { onWaiting }), "127.0.0.1");
});

test("a member with data uses its route to the recorded members during a DNS outage", async (context) => {
  const dataDir = scratch(context);
  const listen = `127.0.0.1:${await freePort()}`;
  await (
    await startStoreMember({
      name: "a",
      dataDir,
      listen,
      join: listen,
      bootstrapExpect: 1,
      exitOnFailure: false,
    })
  ).stop();
  fakeMachine(context, several);
  assert.equal(await search(join(dataDir, "log")), "127.0.0.1");
});

test("a server and a member report the wait for the name, and end it on the signal or the timeout", async (context) => {
  const machine = fakeMachine(context, several);
  const common = { name: "a", dataDir: scratch(context), join: names, bootstrapExpect: 3 };
  const [listen, secret] = [`0.0.0.0:${await freePort()}`, "s".repeat(32)];
  const server = {
    ...common,
    listenPeerUrls: [`http://${listen}`],
    listenClientUrls: [],
    peerSecret: secret,
  };
  const member = { ...common, listen, secret };
  const aborted = { code: "aborted", message: /peers.invalid:2380 cannot be resolved yet/ };
  let waiting = new AbortController();
  const note = (event: unknown): void => void (event === "join-waiting" && waiting.abort());
  await assert.rejects(
    startEmbeddedServer(server, {
      signal: waiting.signal,
      log: { write: (_level, _text, fields) => note(fields?.["event"]) },
    }),
    aborted,
  );
  waiting = new AbortController();
  await assert.rejects(
    startStoreMember({ ...member, signal: waiting.signal, onEvent: ({ event }) => note(event.kind) }),
    aborted,
  );

  // A real look-up keeps the process alive too.
  machine.lookUp = () =>
    new Promise(() => {
      const timer = setInterval(() => undefined, 1000);
      context.after(() => clearInterval(timer));
    });
  await assert.rejects(startEmbeddedServer(server, { startTimeoutMs: 20 }), { code: "timeout" });
  await assert.rejects(startStoreMember({ ...member, startTimeoutMs: 20 }), { code: "timeout" });
});
