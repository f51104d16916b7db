/** `startMember` with names to join, on real sockets and disks, and the limits of a start. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { startMember } from "@quorate/machine-member/node";
import type { Member } from "@quorate/member";
import type { StartSettings } from "@quorate/member/node";
import { freePorts, scratch } from "@quorate/testkit";
import { Tally, text } from "@quorate/testkit/fixtures/member/tally";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";

async function nodesFor(context: TestContext) {
  const folder = scratch();
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const running: Member<number>[] = [];
  context.after(async () => {
    await Promise.all(running.map((member) => member.stop()));
    rmSync(folder, { recursive: true });
  });
  const start = async (at: number, settings: Partial<StartSettings<number>>): Promise<Member<number>> => {
    const member = await startMember<number>({
      ...{ name: `n${at}`, dataDir: join(folder, `n${at}`), listen: addresses[at] ?? "" },
      ...{ stateMachine: new Tally(), exitOnFailure: false, ...settings },
    });
    running.push(member);
    return member;
  };
  return { folder, addresses, start };
}

test("three nodes that know one address bootstrap a cluster over mutual TLS", {
  timeout: 60_000,
}, async (context) => {
  const { folder, addresses, start } = await nodesFor(context);
  const authority = new TestAuthority("members");
  // The name to join resolves to an address that the certificate does not have.
  const { cert, key } = authority.issue({ commonName: "member", dnsNames: ["localhost"] });
  const tls = { certFile: join(folder, "cert"), keyFile: join(folder, "key"), caFile: join(folder, "ca") };
  writeFileSync(tls.certFile, cert);
  writeFileSync(tls.keyFile, key);
  writeFileSync(tls.caFile, authority.cert);
  const named = addresses.map((address) => address.replace("127.0.0.1", "localhost"));
  const members = await Promise.all(
    named.map((own, at) => start(at, { join: named[0] ?? "", bootstrapExpect: 3, advertise: [own], tls })),
  );
  for (const member of members) assert.equal(await member.ready({ quorumWaitMs: 30_000 }), true);
  assert.equal(await members[1]?.propose(text("one")), 1);
  assert.deepEqual(members[2]?.status().autopilot, { voters: 3, isPaused: false });
});

test("a waiting start fails with the reason on timeout or abort, and keeps its member ID", {
  timeout: 60_000,
}, async (context) => {
  const { folder, addresses, start } = await nodesFor(context);
  const [a = "", b = ""] = addresses;
  const settings = { join: [a, b], bootstrapExpect: 2 };
  await assert.rejects(start(0, { ...settings, startTimeoutMs: 1500 }), {
    code: "timeout",
    message: `the start took more than 1500 ms: found 1 of 2 founders (n0); ${b}: connect ECONNREFUSED ${b}`,
  });
  const recordPath = join(folder, "n0", "joining");
  const record = readFileSync(recordPath);
  const controller = new AbortController();
  const onEvent = (): void => controller.abort();
  await assert.rejects(start(0, { ...settings, signal: controller.signal, onEvent }), { code: "aborted" });
  await assert.rejects(start(0, { peers: { n0: a, n1: b }, startTimeoutMs: 1500 }), {
    code: "timeout",
    message: new RegExp(`waiting for n1\\. A new cluster needs a response from ${b}: start these members`),
  });
  writeFileSync(recordPath, record.with(20, 0));
  await assert.rejects(start(0, settings), {
    code: "corrupt",
    message: /join record is damaged.*remove the file/s,
  });
  writeFileSync(recordPath, record);
  const [first] = await Promise.all([start(0, settings), start(1, settings)]);
  assert.ok(record.includes(`"id":${first.id},`));
});

test("empty nodes do not bootstrap while a node with another secret is among their addresses", {
  timeout: 60_000,
}, async (context) => {
  const { addresses, start } = await nodesFor(context);
  await start(0, { peers: { n0: addresses[0] ?? "" }, secret: "the secret of the cluster" });
  const settings = {
    join: addresses,
    bootstrapExpect: 2,
    secret: "a secret with a typing error",
    startTimeoutMs: 5000,
  };
  await Promise.all(
    [1, 2].map((at) =>
      assert.rejects(start(at, settings), /accepts connections, and may belong to a cluster/),
    ),
  );
});

test("founders name a silent address at their start timeout, and found no cluster", {
  timeout: 60_000,
}, async (context) => {
  const { addresses, start } = await nodesFor(context);
  // A proxy in front of a machine that is switched off.
  const proxy = createServer((socket) => socket.destroy());
  await once(proxy.listen(Number(addresses[2]?.split(":")[1]), "127.0.0.1"), "listening");
  context.after(() => void proxy.close());
  const settings = { join: addresses, bootstrapExpect: 2, startTimeoutMs: 8000 };
  const message = new RegExp(`every listed address to say that it is empty, and ${addresses[2]} has not`);
  await Promise.all([0, 1].map((at) => assert.rejects(start(at, settings), { code: "timeout", message })));
});
