/** Inquiries, which are requests without a member ID: responses, rejections and limits. */

import assert from "node:assert/strict";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { describe, it } from "node:test";
import { iterations, until } from "@quorate/testkit";
import { TestClock } from "@quorate/testkit/clock";
import { RefusalCause } from "../src/connections/admission.ts";
import { MemoryNetwork } from "../src/memory/memory-network.ts";
import { Inquirer, type InquiryResponse } from "../src/tcp/inquiry.ts";
import { TransportError } from "../src/transport-error.ts";
import { encodeHandshake, inquiryBytesMax, protocolVersions, replyBytesMax } from "../src/wire/handshake.ts";
import { RawDialer } from "./raw-peer.ts";
import { RecordingMember } from "./recording-member.ts";
import { clusterId, type TcpMember, type TcpMemberOptions, TcpNetwork } from "./tcp-network.ts";

const question = Uint8Array.of(1, 2, 3);

/** Asks at an address; the clock is for its timeout. */
async function ask(
  address: string,
  options: { readonly cluster?: bigint; readonly bytes?: Uint8Array; readonly clock?: TestClock } = {},
): Promise<InquiryResponse> {
  const clock = options.clock ?? new TestClock(1000);
  const cluster = options.cluster ?? clusterId;
  const inquirer = await Inquirer.open({ clusterId: cluster, tls: null, clock, wallNow: () => 0 });
  return inquirer.ask(address, options.bytes ?? question).finally(() => inquirer.close());
}

function test(
  title: string,
  options: TcpMemberOptions,
  body: (one: TcpMember, dial: () => Promise<RawDialer>) => Promise<void>,
): void {
  it(title, { timeout: 30_000 }, async () => {
    const network = new TcpNetwork();
    const dialers: RawDialer[] = [];
    try {
      const one = await network.add(1, options);
      await body(one, async () => {
        const dialer = new RawDialer(one.tcp.port);
        dialers.push(dialer);
        await until(() => dialer.connected || dialer.closed);
        return dialer;
      });
    } finally {
      for (const dialer of dialers) dialer.socket.destroy();
      await network.close();
    }
  });
}

describe("inquiries (requests without a member ID)", () => {
  test("get responses up to the maximum size, and leave no state behind", {}, async (one) => {
    assert.deepEqual(await ask(one.address), { ok: true, bytes: question });
    for (const length of [0, inquiryBytesMax]) {
      const bytes = new Uint8Array(length).fill(9);
      assert.deepEqual(await ask(one.address, { bytes }), { ok: true, bytes });
    }
    const long = new Uint8Array(replyBytesMax).fill(5);
    one.inquiryHandler = async () => long;
    assert.deepEqual(await ask(one.address), { ok: true, bytes: long });
    assert.deepEqual(one.transport.peers(), []);
    assert.equal(one.of("connected").length, 0);
    await assert.rejects(
      async () => ask(one.address, { bytes: new Uint8Array(inquiryBytesMax + 1) }),
      RangeError,
    );
  });

  test("are rejected with the cause", {}, async (one) => {
    const refusal = async (cluster = clusterId): Promise<unknown> => {
      const answer = await ask(one.address, { cluster });
      return answer.ok ? "answered" : [answer.cause, answer.text];
    };
    assert.deepEqual(await refusal(1n), ["wrongCluster", "cluster 1 is not deadbeef01234567"]);
    one.inquiryHandler = async () => {
      throw new TransportError("refused", "no leader", false);
    };
    assert.deepEqual(await refusal(), ["notNow", "no leader"]);
    one.inquiryHandler = async () => {
      throw new Error("a bug");
    };
    assert.deepEqual(await refusal(), ["notNow", "a bug"]);
    one.inquiryHandler = async () => new Uint8Array(replyBytesMax + 1);
    assert.deepEqual(await refusal(), ["notNow", `a response of ${replyBytesMax + 1} bytes is too large`]);
    one.transport.isolate(true);
    assert.deepEqual(await refusal(), ["isolated", "member 1 is isolated"]);
    assert.equal(one.of("inquiry-refused").length, 5);
  });

  test("are rejected with a code: the cluster's ID, or that of the handler's error if it fits", {}, async (one) => {
    const codeOf = async (cluster = clusterId): Promise<unknown> => {
      const response = await ask(one.address, { cluster });
      return response.ok ? "answered" : [response.cause, response.code];
    };
    assert.deepEqual(await codeOf(1n), ["wrongCluster", "deadbeef01234567"]);
    for (const [code, sent] of [
      ["name-exists", "name-exists"],
      ["x".repeat(33), undefined],
      [7, undefined],
    ]) {
      one.inquiryHandler = () => Promise.reject(Object.assign(new Error("any wording"), { code }));
      assert.deepEqual(await codeOf(), ["notNow", sent]);
    }
  });

  test("with an unsupported version are rejected", { versions: { min: 98, max: 99 } }, async (one) => {
    const answer = await ask(one.address);
    assert.deepEqual([answer.ok, answer.ok ? null : answer.cause], [false, "noCommonVersion"]);
  });

  it("to a member before 0.8.0 fail with the way to upgrade it", async () => {
    const detail = "versions 8-8 and 6-7";
    const refusal = encodeHandshake({ kind: "refusal", cause: RefusalCause.noCommonVersion, detail });
    const server = createServer((socket) => socket.once("data", () => socket.end(refusal)));
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const answer = await ask(`127.0.0.1:${(server.address() as AddressInfo).port}`).finally(() =>
      server.close(),
    );
    assert.match(answer.ok ? "" : answer.text, /^versions 8-8 and 6-7\. .*upgrade it to 0\.8\.0 first/);
  });

  test("are rate-limited", { limits: { inquiriesPerSecondMax: 2 } }, async (one) => {
    assert.equal((await ask(one.address)).ok, true);
    assert.equal((await ask(one.address)).ok, true);
    const third = await ask(one.address);
    assert.deepEqual(third, { ok: false, cause: "notNow", text: "too many inquiries at this member" });
    one.clock.advanceSync(1000);
    assert.equal((await ask(one.address)).ok, true);
  });

  test("are limited in concurrency", { limits: { inquiriesMax: 1 } }, async (one) => {
    const { promise, resolve } = Promise.withResolvers<Uint8Array>();
    let isAsked = false;
    one.inquiryHandler = () => {
      isAsked = true;
      return promise;
    };
    const first = ask(one.address);
    await until(() => isAsked);
    const second = await ask(one.address);
    assert.equal(second.ok ? "" : second.cause, "notNow");
    resolve(question);
    assert.equal((await first).ok, true);
    assert.equal((await ask(one.address)).ok, true);
  });

  test(
    "without a response time out on both sides",
    { limits: { inquiryTimeoutMs: 700 } },
    async (one, dial) => {
      let asked = 0;
      one.inquiryHandler = () => {
        asked++;
        return new Promise(() => {});
      };
      const clock = new TestClock(1000);
      const answer = ask(one.address, { clock });
      await until(() => asked === 1);
      clock.advanceSync(3000);
      assert.deepEqual(await answer, {
        ok: false,
        cause: null,
        contact: "stalled",
        text: "no response within 3000 ms",
      });
      const dialer = await dial();
      dialer.socket.write(inquiry());
      await until(() => asked === 2);
      one.clock.advanceSync(699);
      await iterations();
      assert.equal(dialer.closed, false);
      one.clock.advanceSync(1);
      await until(() => dialer.closed);
    },
  );

  test("must not be followed by more data", {}, async (one, dial) => {
    const dialer = await dial();
    dialer.socket.write(Buffer.concat([inquiry(), Buffer.from("more")]));
    await until(() => dialer.closed);
    assert.equal(one.of("stranger-dropped")[0]?.cause, "too-much");
    const late = await dial();
    const { promise, resolve } = Promise.withResolvers<Uint8Array>();
    let isAsked = false;
    one.inquiryHandler = () => {
      isAsked = true;
      return promise;
    };
    late.socket.write(inquiry());
    await until(() => isAsked);
    late.hello();
    resolve(question);
    await until(() => late.closed);
    assert.equal(one.of("connected").length, 0, "who asked cannot become a peer on the same connection");
    assert.deepEqual(one.transport.peers(), []);
  });

  test("are dropped if malformed", {}, async (one, dial) => {
    const whole = inquiry();
    const corrupt = Buffer.from(whole);
    corrupt[20] = (corrupt[20] ?? 0) ^ 1;
    const oversized = Buffer.from(whole);
    oversized.writeUInt16LE(5000, 6);
    const reply = Buffer.from(encodeHandshake({ kind: "reply", bytes: new Uint8Array(60_000) }));
    const welcome = Buffer.from(encodeHandshake({ kind: "welcome", from: 2, version: 1, incarnation: 1 }));
    for (const bytes of [corrupt, oversized, reply, welcome]) {
      const dialer = await dial();
      dialer.socket.write(bytes);
      await until(() => dialer.closed);
      assert.equal(dialer.received.length, 0);
    }
    assert.deepEqual(
      one.of("stranger-dropped").map(({ cause }) => cause),
      ["corrupt", "oversized", "garbage", "garbage"],
    );
    assert.equal(one.of("inquiry-answered").length, 0);
  });

  test(
    "that arrive byte by byte are subject to the handshake timeout",
    { limits: { handshakeTimeoutMs: 500 } },
    async (one, dial) => {
      const dialer = await dial();
      dialer.socket.write(inquiry().subarray(0, 20));
      await iterations();
      one.clock.advanceSync(500);
      await until(() => dialer.closed);
      assert.equal(one.of("stranger-dropped")[0]?.cause, "timeout");
    },
  );

  it("report an address where no member listens", { timeout: 30_000 }, async () => {
    const refused = await ask("127.0.0.1:1");
    assert.match(refused.ok ? "" : refused.text, /ECONNREFUSED/);
    const nonsense = await ask("nonsense");
    assert.match(nonsense.ok ? "" : nonsense.text, /not a peer address/);
    const answers: readonly [Uint8Array, RegExp][] = [
      [Buffer.from("HTTP/1.1 400 Bad Request\r\n\r\n"), /not the handshake/],
      [encodeHandshake({ kind: "welcome", from: 2, version: 1, incarnation: 1 }), /got welcome instead/],
      [inquiry(), /got inquiry instead/],
      [Buffer.from([0x51, 0x52, 0x4d, 0x31, 1, 0, 0xff, 0xff]), /claims 65535 bytes/],
      [encodeHandshake({ kind: "refusal", cause: 200, detail: "later" }), /later/],
      [new Uint8Array(0), /closed without a response/],
    ];
    for (const [bytes, pattern] of answers) {
      const impostor = await listenAndSay(bytes);
      const answer = await ask(impostor.address);
      impostor.server.close();
      assert.equal(answer.ok, false);
      assert.match(answer.ok ? "" : answer.text, pattern);
    }
  });

  it("on the memory network get a response only from the addressed member", async () => {
    const network = new MemoryNetwork();
    const clock = new TestClock(1000);
    const transport = network.attach({ self: 1, incarnation: 1, clock, wallNow: () => 0 });
    const member = new RecordingMember(1, transport, clock);
    transport.start(member);
    assert.deepEqual(await network.inquire(1, question), question);
    await assert.rejects(network.inquire(2, question), { code: "unreachable" });
    transport.isolate(true);
    await assert.rejects(network.inquire(1, question), { code: "refused" });
  });
});

function inquiry(): Buffer {
  return Buffer.from(
    encodeHandshake({ kind: "inquiry", clusterId, versions: protocolVersions, bytes: question }),
  );
}

/** Somebody who says the same to everybody, and hangs up. */
async function listenAndSay(
  bytes: Uint8Array,
): Promise<{ readonly server: Server; readonly address: string }> {
  const server = createServer((socket: Socket) => {
    socket.on("error", () => {});
    socket.on("data", () => {});
    socket.end(bytes);
  });
  await new Promise<void>((resolve) => server.listen({ host: "127.0.0.1", port: 0 }, resolve));
  const address = server.address();
  return { server, address: `127.0.0.1:${typeof address === "object" ? address?.port : 0}` };
}
