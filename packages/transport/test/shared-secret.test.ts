import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer as createTcpServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { createServer } from "node:tls";
import { inspect } from "node:util";
import { MessageType } from "@quorate/raft";
import { until } from "@quorate/testkit";
import { parseAddress } from "../src/address.ts";
import { keepSelfSigned } from "../src/certificates/self-signed.ts";
import { makeNodeClock, nodeWallClock } from "../src/node-seams.ts";
import { Inquirer } from "../src/tcp/inquiry.ts";
import { heartbeat } from "./messages.ts";
import { clusterId, type TcpMember, TcpNetwork } from "./tcp-network.ts";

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

const [old, next] = ["0a".repeat(32), "1b".repeat(32)];
const wrapped = `${"Wx+/".repeat(16)}\n${"Yz+/".repeat(5)}Yw==`;

test("a text with a line that may or may not be a secret is rejected, and not shown", async (context) => {
  for (const text of [
    `Cluster secret for production\n${next}`,
    `${old}\n${secret}`,
    `#a-comment-without-spaces\n${old}`,
    `-----BEGIN KEY-----\n${old}\n-----END KEY-----`,
    wrapped,
  ])
    await assert.rejects(networkFor(context).add(1, { secret: text }), {
      code: "config",
      message:
        /^the secret has several lines, and one is not hexadecimal\. Put the line "# secret" above[^0-9]*$/,
    });
});

/** One secret uses the handshake of release 0.4, on both sides. */
for (const [what, own, other, isAccepted] of [
  ["a list, and its first secret", `${old}\n${next}`, old, true],
  ["a list, and its second secret", `${old}\n${next}`, next, true],
  ["lists in opposite orders", [old, next], `# rotated in May\r\n${next}\r\n${old}\r\n`, true],
  ["lists with only the last secret in common", [secret, wrapped, old], [next, old], true],
  [
    "a list with a marked sentence, and that sentence",
    `# secret\n${secret}, too\n${next}`,
    `${secret}, too`,
    true,
  ],
  ["a list, and its whole text as one secret", `${old}\n${next}`, [`${old}\n${next}`], true],
  ["a list, and a secret that it has dropped", [next, secret], old, false],
  [
    "a list from a file, and its old secret with the file's line break",
    `${old}\n${next}\n`,
    [`${old}\n`],
    true,
  ],
  ["a list from a file, and its new secret from a file", `${next}\n${old}\n`, `${next}\n`, true],
  ["a list with marked Base64 of two lines, and that", `# secret\n${wrapped}\n${next}`, [wrapped], true],
  [
    "a list with marked Base64 of two lines, and its first",
    `${next}\n# secret\n${wrapped}`,
    wrapped.slice(0, 64),
    false,
  ],
  [
    "two marked secrets, and one that begins with #",
    `# secret\n${secret}\n# secret\n#${secret}`,
    `#${secret}`,
    true,
  ],
  ["a list, and its comment", `# a comment of some length\n${old}`, "# a comment of some length", false],
  ["a secret with a comma, and its first part", `${old},${next}`, old, false],
  ["a secret with a space, and its first part", `${old} ${next}`, old, false],
] as const)
  test(`shared secret: nodes with ${what} ${isAccepted ? "connect" : "reject each other"}`, {
    timeout: 30_000,
  }, async (context) => {
    const network = networkFor(context);
    const nodes = [await network.add(1, { secret: own }), await network.add(2, { secret: other })] as const;
    for (const [secret, { address }] of [
      [own, nodes[1]],
      [other, nodes[0]],
    ] as const) {
      const seams = { clock: makeNodeClock(), wallNow: nodeWallClock };
      const inquirer = await Inquirer.open({ clusterId, tls: null, secret, ...seams });
      const response = await inquirer.ask(address, Uint8Array.of(1), 20_000);
      assert.match(
        response.ok ? "accepted" : response.text,
        isAccepted ? /^accepted$/ : /another shared secret.*To change the secret/,
      );
    }
    for (const { transport } of nodes) transport.setPeers(network.addresses());
    const failures = (node: TcpMember): number => node.of("dial-failed").length;
    await until(() => {
      // The time stands still, so a redial needs this.
      for (const node of nodes) if (failures(node) > 0) void node.clock.advance(20);
      return nodes.every((node) =>
        isAccepted ? node.transport.stats(3 - node.id)?.connected : failures(node) > 8,
      );
    });
    assert.equal(
      nodes.some((node) => node.of("connected").length > 0),
      isAccepted,
    );
    assert.doesNotMatch(inspect(nodes, { depth: 8 }), /0a0a0a0a|1b1b1b1b/);
  });

test("shared secret: a node with a list finds the key of a hello that arrives in pieces", {
  timeout: 30_000,
}, async (context) => {
  const { address } = await networkFor(context).add(1, { secret: [old, next] });
  const forward = async (client: Socket): Promise<void> => {
    const server = connect(parseAddress(address)).setNoDelay(true);
    for (const socket of [client, server]) socket.on("error", () => undefined);
    server.pipe(client);
    const [hello] = (await once(client, "data")) as [Buffer];
    for (const byte of hello) {
      server.write(Uint8Array.of(byte));
      await setImmediate();
    }
    client.pipe(server);
  };
  const relay = createTcpServer((client) => void forward(client)).listen(0, "127.0.0.1");
  context.after(() => relay.close());
  await once(relay, "listening");
  const seams = { clock: makeNodeClock(), wallNow: nodeWallClock };
  const inquirer = await Inquirer.open({ clusterId, tls: null, secret: next, ...seams });
  const { port } = relay.address() as AddressInfo;
  const response = await inquirer.ask(`127.0.0.1:${port}`, Uint8Array.of(1), 20_000);
  assert.equal(response.ok, true);
});

test("shared secret: a node with a list drops connections that are not TLS, or have an empty hello", {
  timeout: 30_000,
}, async (context) => {
  const node = await networkFor(context).add(1, { secret: [old, next] });
  for (const bytes of ["GET / HTTP/1.1\r\n\r\n", "\x16\x03\x01\x00\x00", "\x16\x03"])
    await once(
      connect(parseAddress(node.address))
        .on("error", () => undefined)
        .end(bytes)
        .resume(),
      "close",
    );
  await until(() => node.of("stranger-dropped").length === 3);
});

test("shared secret: an empty list, and one with a short secret, are rejected", async (context) => {
  for (const secret of [[], [old, "hunter2"]])
    await assert.rejects(networkFor(context).add(1, { secret }), { code: "config" });
});

const both = { secret, insecure: true };

for (const [what, own, other, isAccepted] of [
  ["no secret", both, {}, true],
  ["the same settings", both, both, true],
  ["only the secret", both, { secret }, true],
  ["only the second of its secrets", { secret: [old, next], insecure: true }, { secret: next }, true],
  ["only another secret", both, { secret: old }, false],
  ["another secret and insecure", both, { secret: old, insecure: true }, false],
] as const)
  test(`insecure beside a secret: ${isAccepted ? "connects to" : "rejects"} a node with ${what}`, {
    timeout: 30_000,
  }, async (context) => {
    const network = networkFor(context);
    const nodes = [await network.add(1, own), await network.add(2, other)] as const;
    for (const [credentials, { address }] of [
      [own, nodes[1]],
      [other, nodes[0]],
    ] as const) {
      const seams = { clock: makeNodeClock(), wallNow: nodeWallClock };
      const inquirer = await Inquirer.open({ clusterId, tls: null, ...credentials, ...seams });
      assert.equal((await inquirer.ask(address, Uint8Array.of(1), 20_000)).ok, isAccepted);
    }
    for (const { transport } of nodes) transport.setPeers(network.addresses());
    await until(() => {
      for (const node of nodes) if (node.of("dial-failed").length > 0) void node.clock.advance(20);
      return nodes.every((node) =>
        isAccepted ? node.transport.stats(3 - node.id)?.connected : node.of("dial-failed").length > 4,
      );
    });
    if (!isAccepted) return assert.deepEqual(nodes[0].of("connected").concat(nodes[1].of("connected")), []);
    for (const { id, transport } of nodes) transport.send([heartbeat(id, 3 - id, 0)]);
    await until(() => nodes.every(({ messages }) => messages.length === 1));
  });

for (const [what, options, expected] of [
  ["only a secret never dials without TLS", { secret }, ["tls"]],
  ["insecure beside a secret dials without TLS after a peer has ignored it", both, ["tls", "plain"]],
] as const)
  test(`a node with ${what}`, { timeout: 30_000 }, async (context) => {
    const kinds: string[] = [];
    const server = createTcpServer((socket) =>
      socket.once("data", (bytes: Buffer) => {
        kinds.push(bytes[0] === 22 ? "tls" : "plain");
        socket.destroy();
      }),
    ).listen(0, "127.0.0.1");
    context.after(() => server.close());
    await once(server, "listening");
    const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    const seams = { clock: makeNodeClock(), wallNow: nodeWallClock };
    const inquirer = await Inquirer.open({ clusterId, tls: null, ...options, ...seams });
    await inquirer.ask(address, Uint8Array.of(1), 20_000);
    assert.deepEqual(kinds.splice(0), expected);
    const node = await networkFor(context).add(1, options);
    node.transport.setPeers(new Map([[2, [address]]]));
    await until(() => {
      if (node.of("dial-failed").length > 0) void node.clock.advance(20);
      return node.of("dial-failed").length > 4;
    });
    assert.deepEqual([...new Set(kinds)], expected);
  });
