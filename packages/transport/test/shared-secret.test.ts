import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { createServer } from "node:tls";
import { inspect } from "node:util";
import { MessageType } from "@quorate/raft";
import { until } from "@quorate/testkit";
import { keepSelfSigned } from "../src/certificates/certificate-maker.ts";
import { makeNodeClock, nodeWallClock } from "../src/node-seams.ts";
import { Inquirer } from "../src/tcp/inquiry.ts";
import { heartbeat } from "./messages.ts";
import { clusterId, TcpNetwork } from "./tcp-network.ts";

const secret = "the secret of these members";

function networkFor(context: TestContext): TcpNetwork {
  const network = new TcpNetwork();
  context.after(() => network.close());
  return network;
}

test("peers accept a member's new address if it has the shared secret", {
  timeout: 30_000,
}, async (context) => {
  const network = networkFor(context);
  const one = await network.add(1, { secret, followsMoves: true });
  const two = await network.add(2, { secret, followsMoves: true });
  one.transport.setPeers(new Map([[2, ["127.0.0.1:1"]]]));
  two.transport.setPeers(new Map([[1, [one.address]]]));
  await until(() => one.transport.stats(2)?.connected === true);
  one.transport.send([heartbeat(1, 2, 0)]);
  await until(() => two.messages.length === 1);
  assert.doesNotMatch(inspect(one.tcp, { depth: 6 }), /secret of these/);
});

test("a second process with a connected member's ID is refused, and gets none of its messages", {
  timeout: 30_000,
}, async (context) => {
  const network = networkFor(context);
  const one = await network.add(1, { secret, followsMoves: true });
  const two = await network.add(2, { secret });
  one.transport.setPeers(network.addresses());
  await until(() => one.transport.stats(2)?.connected === true);
  const copy = await networkFor(context).add(2, { secret, incarnation: 99 });
  copy.transport.setPeers(network.addresses());
  await until(() => copy.of("refused-by-peer").some(({ cause }) => cause === "identity"));
  one.transport.send([heartbeat(1, 2, 0)]);
  await until(() => two.messages.length === 1);
  assert.deepEqual(one.tcp.addressesOf(2), [two.address]);
});

for (const [what, other] of [
  ["another secret", { secret: "the secret of somebody else" }],
  ["no secret", {}],
] as const) {
  test(`a node with ${what} cannot connect, or change a member's address`, {
    timeout: 30_000,
  }, async (context) => {
    const network = networkFor(context);
    const one = await network.add(1, { secret, followsMoves: true });
    const stranger = await network.add(2, other);
    one.transport.setPeers(new Map([[2, ["127.0.0.1:1"]]]));
    stranger.transport.setPeers(new Map([[1, [one.address]]]));
    await until(() => stranger.of("dial-failed").length > 0 && one.of("stranger-dropped").length > 0);
    assert.match(one.of("stranger-dropped")[0]?.text ?? "", /another shared secret, or none/);
    assert.deepEqual(one.of("connected"), []);
    assert.deepEqual(one.tcp.addressesOf(2), ["127.0.0.1:1"]);
  });
}

test("no inquiry is sent to a server that has a certificate instead of the shared secret", {
  timeout: 30_000,
}, async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "quorate-secret-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const files = [join(folder, "cert.pem"), join(folder, "key.pem")] as const;
  await keepSelfSigned(...files, { hosts: ["127.0.0.1"], years: 1 }, Date.now());
  const [cert, key] = files.map((file) => readFileSync(file));
  let received = 0;
  const server = createServer({ cert, key }, (socket) => {
    socket.on("data", (bytes: Buffer) => (received += bytes.length)).on("error", () => undefined);
  }).listen(0, "127.0.0.1");
  context.after(() => server.close());
  await once(server, "listening");
  const inquirer = await Inquirer.open({
    clusterId,
    tls: null,
    secret,
    clock: makeNodeClock(),
    wallNow: nodeWallClock,
  });
  const response = await inquirer.ask(
    `127.0.0.1:${(server.address() as AddressInfo).port}`,
    Uint8Array.of(1),
    20_000,
  );
  assert.deepEqual(response, {
    ok: false,
    cause: null,
    contact: "rejected",
    text: "the peer uses a certificate, not the shared secret",
  });
  assert.equal(received, 0);
});

test("a short secret is rejected, and not shown", async (context) => {
  await assert.rejects(networkFor(context).add(1, { secret: "hunter2" }), {
    code: "config",
    message:
      /^the shared secret must be a text of 16 to 4096 characters; create one with: openssl rand -hex 32$/,
  });
});

test("without a shared secret, an unlisted address is accepted only for a leader", {
  timeout: 30_000,
}, async (context) => {
  const network = networkFor(context);
  const [returning, moved] = [await network.add(1), await network.add(2)];
  returning.transport.setPeers(new Map([[2, ["127.0.0.1:1"]]]));
  moved.transport.setPeers(new Map([[1, [returning.address]]]));
  await until(() => moved.transport.stats(1)?.connected === true);
  moved.transport.send([{ ...heartbeat(2, 1, 0), type: MessageType.MsgHeartbeatResp }]);
  await until(() => returning.messages.length === 1);
  assert.deepEqual(returning.tcp.addressesOf(2), ["127.0.0.1:1"]);
  moved.transport.send([heartbeat(2, 1, 0)]);
  await until(() => returning.transport.stats(2)?.connected === true);
});
