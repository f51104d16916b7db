/** The DNS server on real sockets: UDP, TCP and connection limits. */

import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { describe, type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { decode, encode, type OptAnswer, streamDecode } from "dns-packet";
import { DnsServer, type DnsSettings } from "../src/dns/dns-server.ts";
import { DnsKit } from "./dns-kit.ts";
import { replyAddressesProgram } from "./dns-reply-addresses.ts";

const host = "127.0.0.1";

/** A server with a registry that has one instance of `web`, and its port. */
async function serving(
  context: TestContext,
  settings: Partial<DnsSettings> = {},
): Promise<{ readonly server: DnsServer; readonly kit: DnsKit; readonly port: number }> {
  const server = await DnsServer.listen({ addresses: [{ host, port: 0 }], ...settings });
  context.after(() => server.stop());
  const kit = new DnsKit();
  kit.register("a");
  server.open(kit);
  return { server, kit, port: Number(server.addresses[0]?.split(":")[1]) };
}

function question(name = "web.service.consul", id = 1): Buffer {
  return encode({ type: "query", id, questions: [{ name, type: "A" }] });
}

/** A question with its length in front. */
function framed(message: Buffer): Buffer {
  const length = Buffer.alloc(2);
  length.writeUInt16BE(message.length);
  return Buffer.concat([length, message]);
}

async function askUdp(port: number, ...messages: readonly Buffer[]): Promise<Buffer> {
  const socket = createSocket("udp4");
  try {
    for (const message of messages) socket.send(message, port, host);
    const [answer] = (await once(socket, "message")) as [Buffer];
    return answer;
  } finally {
    socket.close();
  }
}

async function connected(context: TestContext, port: number): Promise<Socket> {
  const socket = connect({ port, host });
  context.after(() => socket.destroy());
  await once(socket, "connect");
  return socket;
}

/** Resolves when a connection has ended, in order or not. */
function closed(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    socket.on("error", () => undefined).once("close", resolve);
    socket.resume();
  });
}

/** IDs of the next answers on a connection. */
async function nextIds(socket: Socket, count: number): Promise<readonly (number | undefined)[]> {
  const ids: (number | undefined)[] = [];
  let rest = Buffer.alloc(0);
  while (ids.length < count) {
    const [chunk] = (await once(socket, "data")) as [Buffer];
    rest = Buffer.concat([rest, chunk]);
    while (rest.length >= 2 && rest.length >= 2 + rest.readUInt16BE(0)) {
      ids.push(streamDecode(rest).id);
      rest = rest.subarray(2 + rest.readUInt16BE(0));
    }
  }
  return ids;
}

describe("DNS server over UDP", () => {
  test("responds to queries, and drops a packet that is not a query", async (context) => {
    const { port } = await serving(context);
    const noise = [Buffer.alloc(0), Buffer.from("hello?"), question().subarray(0, 20)];
    const answer = decode(await askUdp(port, ...noise, question("web.service.consul", 9)));
    assert.deepEqual([answer.id, answer.answers?.length], [9, 1]);
  });

  test("a response fills the size that the client states, up to 8192 bytes", async (context) => {
    const { kit, port } = await serving(context);
    const query = async (udpPayloadSize: number) => {
      const edns = { type: "OPT", name: ".", udpPayloadSize } as OptAnswer;
      const questions = [{ name: "_big._tcp.service.consul", type: "SRV" } as const];
      const bytes = await askUdp(port, encode({ type: "query", questions, additionals: [edns] }));
      const { answers = [], additionals = [], flag_tc } = decode(bytes);
      return { size: bytes.length, counts: [answers.length, additionals.length - 1, flag_tc] };
    };
    const grow = (count: number): void => {
      for (let at = 0; at < count; at++)
        kit.register(`big-${at}`, { service: "big", address: `10.0.1.${at}` });
    };
    grow(130);
    assert.deepEqual((await query(8192)).counts, [130, 130, false]);
    grow(200);
    for (const [stated, limit] of [
      [1232, 1232],
      [4096, 4096],
      [65_535, 8192],
    ] as const) {
      const { size, counts } = await query(stated);
      assert.ok(size <= limit && size > limit - 44 && counts[2] === true, `${size} of ${stated}`);
    }
  });

  const hasNamespaces = spawnSync("unshare", ["-rn", "ip", "link", "set", "lo", "up"]).status === 0;
  const skip = hasNamespaces ? false : "adding host addresses needs unshare and ip";
  test("a wildcard listener responds from the address that was queried", {
    skip,
    timeout: 60_000,
  }, async () => {
    await promisify(execFile)("unshare", ["-rn", process.execPath, replyAddressesProgram], {
      timeout: 50_000,
    });
  });

  test("returns SERVFAIL while it has no registry", async (context) => {
    const server = await DnsServer.listen({ addresses: [{ host, port: 0 }] });
    context.after(() => server.stop());
    const answer = await askUdp(Number(server.addresses[0]?.split(":")[1]), question());
    assert.equal(answer.readUInt8(3) & 0xf, 2);
  });
});

test("DNS server: logs an internal error and returns SERVFAIL", async (context) => {
  const lines: string[] = [];
  const log = { write: (_level: string, text: string) => void lines.push(text) };
  const { server, kit, port } = await serving(context, { log });
  const below = (): number => {
    throw new RangeError("no chance");
  };
  const { catalog, directory, clock, wallNow } = kit;
  server.open({ catalog, directory, clock, wallNow, random: { below } });
  const answer = await askUdp(port, question());
  assert.equal(answer.readUInt8(3) & 0xf, 2);
  assert.equal(lines.at(-1), "DNS: a query failed");
});

describe("DNS server over TCP", () => {
  test("serves many queries on one connection, however they are fragmented", async (context) => {
    const { port } = await serving(context);
    const socket = await connected(context, port);
    const ids = Array.from({ length: 100 }, (_, id) => id);
    const bytes = Buffer.concat(ids.map((id) => framed(question("web.service.consul", id))));
    const answered = nextIds(socket, ids.length);
    socket.write(bytes.subarray(0, 1));
    socket.write(bytes.subarray(1, 50));
    socket.end(bytes.subarray(50));
    assert.deepEqual(await answered, ids);
    await closed(socket);
  });

  test("closes a connection that sends something other than a query", async (context) => {
    const { port } = await serving(context);
    for (const noise of [framed(Buffer.from("no question")), Buffer.from([0xff, 0xff, 1, 2, 3])]) {
      const socket = await connected(context, port);
      socket.write(noise);
      await closed(socket);
    }
  });

  test("closes a connection that completes no query in time, even if bytes arrive", async (context) => {
    const { port } = await serving(context, { idleMs: 50 });
    const socket = await connected(context, port);
    const drip = setInterval(() => socket.write("\0"), 10);
    context.after(() => clearInterval(drip));
    await closed(socket);
  });

  test("evicts the longest-idle connection at the connection limit", async (context) => {
    const { port } = await serving(context, { connectionsMax: 2 });
    const first = await connected(context, port);
    const second = await connected(context, port);
    for (const socket of [second, first]) {
      const answered = nextIds(socket, 1);
      socket.write(framed(question()));
      await answered;
    }
    const left = closed(second);
    await connected(context, port);
    await left;
    const answered = nextIds(first, 1);
    first.write(framed(question("web.service.consul", 5)));
    assert.deepEqual(await answered, [5]);
  });
});

describe("DNS server", () => {
  test("reports a port in use, and closes its connections on shutdown", async (context) => {
    const { server, port } = await serving(context);
    await assert.rejects(DnsServer.listen({ addresses: [{ host, port }] }), { code: "EADDRINUSE", port });
    const socket = await connected(context, port);
    const answered = nextIds(socket, 1);
    socket.write(framed(question()));
    await answered;
    const left = closed(socket);
    await server.stop();
    await Promise.all([left, server.stop()]);
    const again = await DnsServer.listen({ addresses: [{ host, port }] });
    await again.stop();
  });

  test("rejects a domain in which no name would fit", async () => {
    for (const domain of ["x".repeat(64), "a..b", `${"x".repeat(59)}.`.repeat(4)])
      await assert.rejects(DnsServer.listen({ addresses: [], domains: [domain] }), /at most 215 characters/);
  });

  test("warns once about services without a valid DNS name", async (context) => {
    const lines: string[] = [];
    const log = { write: (level: string, text: string) => void lines.push(`${level} ${text}`) };
    const { kit } = await serving(context, { log });
    lines.length = 0;
    kit.addHost("db.example.com", "10.0.0.9");
    for (const [at, service] of ["Web", "my_app", "my app", "a.b", "x".repeat(64), "my_app", "ok"].entries())
      kit.register(`${at}`, { service });
    assert.equal(lines.length, 5);
    assert.match(lines[0] ?? "", /^warn the services "Web" and "web" have the same DNS name/);
    assert.match(lines[1] ?? "", /"my_app" may not be found by DNS/);
    for (const line of lines.slice(2)) assert.match(line, /cannot be found by DNS/);
  });
});

test("DNS server: exceptions from the registry and the logger affect only one query", {
  timeout: 10_000,
}, async (context) => {
  const lines: string[] = [];
  const log = {
    write(_level: string, message: string): never {
      lines.push(message);
      throw new Error("the disk is full");
    },
  };
  const { server, kit, port } = await serving(context, { log });
  kit.register("b", { service: "no name" });
  const { catalog, directory, clock, random } = kit;
  const wallNow = (): never => {
    throw new Error("out of order");
  };
  server.open({ catalog, directory, clock, random, wallNow });
  const code = async (): Promise<number> => (await askUdp(port, question())).readUInt16BE(2) & 0xf;
  assert.equal(await code(), 2);
  assert.ok(lines.includes("DNS: a query failed"));
  server.open(kit);
  assert.equal(await code(), 0);
});
