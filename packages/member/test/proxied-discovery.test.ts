/** Founders beside an address at which only a proxy accepts connections, as in a service mesh. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { freePort } from "@quorate/testkit";
import { TestClock } from "@quorate/testkit/clock";
import { Tally } from "@quorate/testkit/fixtures/member/tally";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import { makeNodeHost } from "../src/host.ts";
import { startStateMachine } from "../src/node.ts";
import { findRunningMember, openDiscovery } from "../src/peer-discovery/node-discovery.ts";

const identity = { clusterId: 1n, memberId: 1 };
const access = { secret: "0123456789abcdef0123456789abcdef" };

for (const [what, onConnection, isMute] of [
  ["ends without a byte", (socket: Socket) => socket.end(), true],
  ["is reset", (socket: Socket) => socket.once("data", () => socket.resetAndDestroy()), true],
  [
    "ends without a byte after the poll has given up",
    (socket: Socket) => setTimeout(() => socket.end(), 1100),
    true,
  ],
  [
    "gets a response in another protocol",
    (socket: Socket) => socket.end("HTTP/1.1 400 Bad Request\r\n\r\n"),
    false,
  ],
] as const) {
  test(`a connection that ${what} shows ${isMute ? "no" : "a"} process`, { timeout: 30_000 }, async (t) => {
    const server = createServer((socket) => void onConnection(socket.on("error", () => undefined).resume()));
    await once(server.listen(0, "127.0.0.1"), "listening");
    const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    const discovery = openDiscovery(makeNodeHost(), access, [address], identity);
    t.after(() => {
      discovery.close();
      server.close();
    });
    const running = findRunningMember(makeNodeHost(), access, identity, [address]);
    const withoutSecret = what.includes("after the poll")
      ? running
      : findRunningMember(makeNodeHost(), {}, identity, [address]);
    const { failures } = await discovery.poll();
    await discovery.examineStalled(failures);
    assert.deepEqual(
      failures.map((failure) => discovery.isMute(failure)),
      [isMute],
    );
    assert.equal(await running, isMute ? null : address);
    assert.equal(await withoutSecret, await running);
  });
}

for (const [own, theirs] of [
  [access, {}],
  [{}, access],
] as const)
  test(`a member ${theirs === access ? "with" : "without"} a secret is no proxy to a node that differs in that`, {
    timeout: 30_000,
  }, async (t) => {
    const dataDir = mkdtempSync(`${tmpdir()}/quorate-`);
    const member = await startStateMachine(makeNodeHost(), {
      name: "a",
      peers: { a: "127.0.0.1:0" },
      dataDir,
      stateMachine: new Tally(),
      ...theirs,
    });
    t.after(() => member.stop().then(() => rmSync(dataDir, { recursive: true })));
    assert.equal(
      await findRunningMember(makeNodeHost(), own, identity, member.addresses),
      member.addresses[0],
    );
  });

test("a closed search opens no connection", { timeout: 30_000 }, async (t) => {
  let connections = 0;
  const server = createServer((socket) => {
    connections++;
    socket.destroy();
  });
  t.after(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const discovery = openDiscovery(makeNodeHost(), access, [address], identity);
  discovery.close();
  const { failures } = await discovery.poll();
  assert.deepEqual([connections, failures.map(({ text }) => text)], [0, ["the search has ended"]]);
});

test("a closed discovery no longer polls its certificate files", { timeout: 30_000 }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "quorate-discovery-"));
  const server = createServer((socket) => socket.destroy());
  t.after(() => {
    server.close();
    rmSync(folder, { recursive: true });
  });
  const port = await freePort();
  await once(server.listen(port, "127.0.0.1"), "listening");
  const authority = new TestAuthority("members");
  const { cert, key } = authority.issue({ commonName: "member", dnsNames: ["localhost"] });
  const tls = { certFile: join(folder, "cert"), keyFile: join(folder, "key"), caFile: join(folder, "ca") };
  writeFileSync(tls.certFile, cert);
  writeFileSync(tls.keyFile, key);
  writeFileSync(tls.caFile, authority.cert);
  const clock = new TestClock();
  const discovery = openDiscovery({ ...makeNodeHost(), clock }, { tls }, [], identity);
  await discovery.probe([`127.0.0.1:${port}`], null);
  assert.equal(clock.timers, 1);
  discovery.close();
  await clock.advance(0);
  assert.equal(clock.timers, 0);
});
