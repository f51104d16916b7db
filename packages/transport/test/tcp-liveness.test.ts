/** Connections that die, stall or come back, under a manual clock. */

import assert from "node:assert/strict";
import { createServer, type Socket } from "node:net";
import { describe, it } from "node:test";
import { iterations, until } from "@quorate/testkit";
import { TransportError } from "../src/transport-error.ts";
import { FrameType, makeFrame } from "../src/wire/frame.ts";
import { Lane } from "../src/wire/lane.ts";
import {
  decodePing,
  decodeRequest,
  encodePing,
  encodePong,
  encodeResponse,
  ResponseStatus,
} from "../src/wire/payload.ts";
import { append, heartbeat } from "./messages.ts";
import { RawAcceptor, RawDialer } from "./raw-peer.ts";
import { type TcpMember, type TcpMemberOptions, TcpNetwork } from "./tcp-network.ts";

type Body = (one: TcpMember, acceptor: RawAcceptor, network: TcpNetwork) => Promise<void>;

/** Member 1 with a raw acceptor as member 2. */
function test(title: string, options: TcpMemberOptions, body: Body): void {
  it(title, { timeout: 30_000 }, async () => {
    const network = new TcpNetwork();
    const acceptor = await RawAcceptor.listen();
    const one = await network.add(1, options);
    try {
      await body(one, acceptor, network);
    } finally {
      acceptor.close();
      await network.close();
    }
  });
}

async function connect(one: TcpMember, acceptor: RawAcceptor): Promise<void> {
  one.transport.setPeers(new Map([[2, [acceptor.address]]]));
  await until(() => one.of("connected").length === 2 && acceptor.incoming.length === 2);
}

describe("TCP liveness", () => {
  test("a ping goes out at once and then every period", {}, async (one, acceptor) => {
    await connect(one, acceptor);
    const urgent = acceptor.lane(Lane.urgent);
    await until(() => urgent?.units.length === 1);
    one.clock.advanceSync(100);
    one.clock.advanceSync(100);
    await until(() => urgent?.units.length === 3);
    assert.deepEqual(
      urgent?.units.map(({ type, payload }) => [type, decodePing(payload).sentAtMs]),
      [
        [FrameType.ping, 1000],
        [FrameType.ping, 1100],
        [FrameType.ping, 1200],
      ],
    );
  });

  test(
    "a ping that is nearly due goes with a heartbeat, and starts the next period",
    {},
    async (one, acceptor) => {
      await connect(one, acceptor);
      const pings = () =>
        acceptor.lane(Lane.urgent)?.units.filter(({ type }) => type === FrameType.ping) ?? [];
      for (const passedMs of [50, 30]) {
        one.clock.advanceSync(passedMs);
        one.transport.send([heartbeat(1, 2, 0)]);
      }
      one.clock.advanceSync(100);
      await until(() => pings().length === 3);
      assert.deepEqual(
        pings().map(({ payload }) => decodePing(payload).sentAtMs),
        [1000, 1080, 1180],
      );
    },
  );

  test("a pong gives round trip and clock offset", {}, async (one, acceptor) => {
    await connect(one, acceptor);
    const urgent = acceptor.lane(Lane.urgent);
    await until(() => urgent?.units.length === 1);
    const ping = decodePing(urgent?.units[0]?.payload ?? new Uint8Array(0));
    one.clock.advanceSync(40);
    const peerWallMs = ping.sentWallMs + 20 + 7;
    const pong = encodePong({ ...ping, receivedWallMs: peerWallMs, answeredWallMs: peerWallMs });
    urgent?.socket.write(makeFrame(FrameType.pong, Lane.urgent, 0, 0, pong, 0, pong.length));
    await until(() => one.transport.stats(2)?.srttMs !== null);
    const stats = one.transport.stats(2);
    assert.deepEqual([stats?.srttMs, stats?.rttvarMs, stats?.clockOffsetMs], [40, 20, 7]);
    assert.equal(stats?.clockUncertaintyMs, 21);
    // It answers, but has not said anything by itself.
    assert.deepEqual(
      [stats?.roundTripMs, stats?.answeredAtMs, stats?.spokeAtMs],
      [40, one.clock.now(), null],
    );
  });

  test("both connections to a silent peer are closed and redialed", {}, async (one, acceptor) => {
    await connect(one, acceptor);
    for (let atMs = 0; atMs < 1500; atMs += 100) one.clock.advanceSync(100);
    assert.equal(one.of("disconnected").length, 0);
    one.clock.advanceSync(100);
    assert.deepEqual(
      one.of("disconnected").map(({ lane, cause }) => [lane, cause]),
      [
        ["urgent", "silent"],
        ["bulk", "silent"],
      ],
    );
    await until(() => one.unreachable.includes(2));
    one.clock.advanceSync(50);
    await until(() => one.of("connected").length === 4);
  });

  test("a peer is not timed out for silence while this process was paused", {}, async (one, acceptor) => {
    await connect(one, acceptor);
    one.clock.jump(60_000);
    assert.equal(one.of("disconnected").length, 0);
    for (let atMs = 0; atMs < 1500; atMs += 100) one.clock.advanceSync(100);
    assert.equal(one.of("disconnected").length, 0);
    one.clock.advanceSync(100);
    assert.equal(one.of("disconnected").length, 2);
  });

  test("a dead address is dialed again with growing delays", {}, async (one, acceptor) => {
    const address = acceptor.address;
    acceptor.close();
    await iterations();
    one.transport.setPeers(new Map([[2, [address]]]));
    for (let failures = 1; failures <= 8; failures++) {
      await until(() => one.of("dial-failed").length === 2 * failures);
      one.clock.advanceSync(one.of("dial-failed").at(-1)?.retryMs ?? 0);
    }
    const delays = one.of("dial-failed").filter((event) => event.lane === "urgent");
    assert.deepEqual(
      delays.slice(0, 8).map((event) => event.retryMs),
      [50, 100, 200, 400, 800, 1600, 2000, 2000],
    );
  });

  // So few pings that the next timer is always that of the back-off.
  const quiet = { heartbeatMs: 1e6, silenceMs: 4e6 };
  test("only a long-lived connection resets the back-off", { limits: quiet }, async (one, acceptor) => {
    const delays: (number | null)[] = [];
    one.transport.setPeers(new Map([[2, [acceptor.address]]]));
    for (const livedMs of [0, 999, 10, 1000]) {
      const open = (): number => acceptor.incoming.filter((each) => !each.isClosed).length;
      await until(() => open() === 2 && one.of("connected").length === 2 * (delays.length + 1));
      one.clock.advanceSync(livedMs);
      for (const { socket } of acceptor.incoming) socket.destroy();
      await until(() => open() === 0 && one.of("disconnected").length === 2 * (delays.length + 1));
      const nextMs = one.clock.nextInMs();
      delays.push(nextMs);
      one.clock.advanceSync(nextMs ?? 0);
    }
    assert.deepEqual(delays, [50, 100, 200, 50]);
  });

  test(
    "a peer that ends a long silence is dialed at once, with the delays reset",
    {},
    async (one, acceptor) => {
      const { address } = acceptor;
      acceptor.close();
      // The peer's own connection stays open throughout, as that of a paused process does.
      const dialer = new RawDialer(one.tcp.port);
      dialer.hello();
      await until(() => dialer.answer() !== null);
      const ping = async (): Promise<void> => {
        const pongs = dialer.units().length;
        dialer.socket.write(dialer.frame(FrameType.ping, encodePing({ sentAtMs: 0, sentWallMs: 0 })));
        await until(() => dialer.units().length > pongs);
      };
      const delays = (): number[] => one.of("dial-failed").map(({ retryMs }) => retryMs);
      await ping();
      one.transport.setPeers(new Map([[2, [address]]]));
      for (const [failures, delayMs] of [50, 100, 200, 400, 800, 1600, 0].entries()) {
        await until(() => delays().length === 2 * (failures + 1));
        one.clock.advanceSync(delayMs);
      }
      assert.deepEqual(delays().slice(12), [2000, 2000]);

      await ping();
      await until(() => delays().length === 16);
      await ping();
      await iterations(100);
      assert.deepEqual(delays().slice(14), [50, 50], "further pings do not shorten the delays");
    },
  );

  test("a send to a peer known to be down fails at once", {}, async (one, acceptor) => {
    const address = acceptor.address;
    acceptor.close();
    await iterations();
    one.transport.setPeers(new Map([[2, [address]]]));
    await until(() => one.of("dial-failed").length === 2);
    one.transport.send([heartbeat(1, 2, 1), append(1, 2, 1)]);
    await until(() => one.unreachable.length > 0);
    assert.equal(one.transport.stats(2)?.droppedMessages, 2);
    await assert.rejects(one.transport.request(2, 1, Uint8Array.of(1)), (error) => {
      return error instanceof TransportError && error.code === "unreachable" && !error.indefinite;
    });
  });

  test("a dial times out if the peer accepts but never responds", {}, async (one) => {
    const silent = createServer();
    const sockets: Socket[] = [];
    silent.on("connection", (socket) => sockets.push(socket));
    await new Promise<void>((resolve) => silent.listen({ host: "127.0.0.1", port: 0 }, resolve));
    const address = silent.address();
    const port = typeof address === "object" && address !== null ? address.port : 0;
    one.transport.setPeers(new Map([[2, [`127.0.0.1:${port}`]]]));
    await until(() => sockets.length === 2);
    await iterations();
    one.clock.advanceSync(500);
    assert.deepEqual(
      one.of("dial-failed").map((event) => event.cause),
      ["timeout", "timeout"],
    );
    for (const socket of sockets) socket.destroy();
    silent.close();
  });

  test("a peer to which connecting takes longer than the timeout is reached", {}, async (one, acceptor) => {
    one.transport.setPeers(new Map([[2, [acceptor.address]]]));
    // Sockets connect between the turns of this test: what the clock is moved by before that is what it takes.
    one.clock.advanceSync(200);
    assert.equal(one.of("dial-failed").length, 2);
    one.clock.advanceSync(50 + 300);
    assert.equal(one.of("dial-failed").length, 2);
    await until(() => one.of("connected").length === 2);
  });

  test(
    "timeouts grow up to four times, and are short again after a quick connection",
    { limits: quiet },
    async (one, acceptor) => {
      const timeouts = (): readonly string[] =>
        one
          .of("dial-failed")
          .flatMap(({ lane, text }) => (lane === "urgent" ? (/\d+ ms/.exec(text) ?? []) : []));
      one.transport.setPeers(new Map([[2, [acceptor.address]]]));
      one.clock.advanceSync(200 + 50 + 400 + 100 + 800 + 200 + 800 + 400);
      assert.deepEqual(timeouts(), ["200 ms", "400 ms", "800 ms", "800 ms"]);
      await until(() => one.of("connected").length === 2);
      one.clock.advanceSync(1000);
      for (const { socket } of acceptor.incoming) socket.destroy();
      await until(() => one.of("disconnected").length === 2);
      one.clock.advanceSync(50 + 200);
      assert.deepEqual(timeouts().slice(4), ["200 ms"]);
    },
  );

  test("a refusal from a newer protocol version is still recognized", {}, async (one, acceptor) => {
    acceptor.answer = () => ({ kind: "refusal", cause: 99, detail: "of a later version" });
    one.transport.setPeers(new Map([[2, [acceptor.address]]]));
    await until(() => one.of("refused-by-peer").length === 2);
    assert.deepEqual(
      one.of("refused-by-peer").map(({ cause, text }) => [cause, text]),
      [
        ["unknown", "of a later version"],
        ["unknown", "of a later version"],
      ],
    );
  });

  test("addresses are tried in order, and the working one is kept", {}, async (one, acceptor) => {
    const dead = await RawAcceptor.listen();
    const deadAddress = dead.address;
    dead.close();
    await iterations();
    one.transport.setPeers(new Map([[2, [deadAddress, acceptor.address]]]));
    await until(() => one.of("dial-failed").length === 2);
    one.clock.advanceSync(50);
    await until(() => acceptor.incoming.length === 2);
    for (const { socket } of acceptor.incoming) socket.destroy();
    await until(() => one.of("disconnected").length === 2);
    one.clock.advanceSync(100);
    await until(() => acceptor.incoming.length === 4);
    assert.equal(one.of("dial-failed").length, 2);
  });

  test("a peer that moved is dialed at its new address", {}, async (one, acceptor) => {
    await connect(one, acceptor);
    const other = await RawAcceptor.listen();
    one.transport.setPeers(new Map([[2, [other.address]]]));
    one.clock.advanceSync(50);
    await until(() => other.incoming.length === 2);
    await until(() => acceptor.incoming.every((each) => each.isClosed));
    other.close();
  });

  test("a peer that shows up is dialed without waiting", {}, async (one, acceptor, network) => {
    acceptor.close();
    const two = await network.add(2);
    const address = two.address;
    await two.tcp.close();
    one.transport.setPeers(new Map([[2, [address]]]));
    await until(() => one.of("dial-failed").length === 2);
    const again = await network.add(2, { port: Number(address.split(":")[1]), incarnation: 3 });
    again.transport.setPeers(new Map([[1, [one.address]]]));
    await until(() => one.transport.stats(2)?.connected === true);
  });

  test("a request in flight at a disconnect has an unknown outcome", {}, async (one, acceptor) => {
    await connect(one, acceptor);
    const failed = assert.rejects(one.transport.request(2, 1, Uint8Array.of(1)), (error) => {
      return error instanceof TransportError && error.code === "unreachable" && error.indefinite;
    });
    const urgent = acceptor.lane(Lane.urgent);
    await until(() => urgent?.units.some((unit) => unit.type === FrameType.request) === true);
    urgent?.socket.destroy();
    await failed;
  });

  test(
    "after a pause of this process, responses are read before requests time out",
    {},
    async (one, acceptor) => {
      await connect(one, acceptor);
      const ends: string[] = [];
      for (const name of ["answered", "lost"]) {
        one.transport.request(2, 1, Uint8Array.of(1), { timeoutMs: 100 }).then(
          () => ends.push(`${name}: ok`),
          (error: unknown) => ends.push(`${name}: ${error instanceof TransportError ? error.code : "?"}`),
        );
      }
      const urgent = acceptor.lane(Lane.urgent);
      const requests = (): Uint8Array[] =>
        (urgent?.units ?? []).filter(({ type }) => type === FrameType.request).map(({ payload }) => payload);
      await until(() => requests().length === 2);
      one.clock.jump(60_000);
      const { id } = decodeRequest(requests()[0] ?? new Uint8Array(0));
      const answer = encodeResponse({ id, status: ResponseStatus.ok, bytes: Uint8Array.of(1) });
      urgent?.socket.write(makeFrame(FrameType.response, Lane.urgent, 0, 0, answer, 0, answer.length));
      await until(() => ends.length === 1);
      one.clock.advanceSync(100);
      await until(() => ends.length === 2);
      assert.deepEqual(ends, ["answered: ok", "lost: timeout"]);
    },
  );

  test("setting the same peers again changes nothing", {}, async (one, acceptor) => {
    const address = acceptor.address;
    acceptor.close();
    await iterations();
    one.transport.setPeers(new Map([[2, [address]]]));
    await until(() => one.of("dial-failed").length === 2);
    one.transport.setPeers(new Map([[2, [address]]]));
    await iterations(100);
    assert.equal(one.of("dial-failed").length, 2, "the back-off goes on");
    one.clock.advanceSync(50);
    await until(() => one.of("dial-failed").length === 4);
  });

  test(
    "a queue overflow emits one event with the number of dropped messages",
    { limits: { urgentQueue: { messagesMax: 2, bytesMax: 1e6 } } },
    async (one, acceptor) => {
      await connect(one, acceptor);
      one.transport.send([1, 2, 3, 4, 5].map((at) => heartbeat(1, 2, at)));
      assert.deepEqual(one.of("messages-dropped"), [
        { kind: "messages-dropped", peer: 2, lane: "urgent", cause: "queue-full", count: 3 },
      ]);
    },
  );

  test("a response to an unknown request is ignored", {}, async (one, acceptor) => {
    await connect(one, acceptor);
    const urgent = acceptor.lane(Lane.urgent);
    const answer = encodeResponse({ id: 77, status: ResponseStatus.ok, bytes: Uint8Array.of(1) });
    urgent?.socket.write(makeFrame(FrameType.response, Lane.urgent, 0, 0, answer, 0, answer.length));
    one.transport.send([heartbeat(1, 2, 1)]);
    await until(() => urgent?.units.some((unit) => unit.type === FrameType.messages) === true);
    assert.equal(one.of("disconnected").length, 0);
  });
});

describe("TCP lanes", () => {
  test("an urgent message overtakes a bulk transfer that is stuck", {}, async (one, acceptor) => {
    // The peer reads nothing of the bulk lane: 50 MiB fill the socket's buffers and wait.
    acceptor.reads = (lane) => lane !== Lane.bulk;
    await connect(one, acceptor);
    const mebibyte = 1 << 20;
    for (let index = 1; index <= 50; index++) one.transport.send([append(1, 2, index, mebibyte)]);
    one.transport.send([heartbeat(1, 2, 42)]);
    const urgent = acceptor.lane(Lane.urgent);
    await until(() => urgent?.units.some((unit) => unit.type === FrameType.messages) === true);
    const bulk = acceptor.lane(Lane.bulk);
    assert.equal(bulk?.units.length, 0, "not one bulk frame was read when the heartbeat came");
    // 50 MiB are more than sockets buffer: the rest waits where it is counted and bounded.
    assert.ok((one.transport.stats(2)?.bulkQueue.bytes ?? 0) > 0);
    // Once it is read, everything arrives in order.
    bulk?.socket.resume();
    await until(() => bulk?.units.length === 50);
    assert.equal(one.transport.stats(2)?.bulkQueue.messages, 0);
    assert.equal(one.transport.stats(2)?.droppedMessages, 0);
  });

  test("a bulk lane that takes no bytes for long is closed", {}, async (one, acceptor) => {
    acceptor.reads = (lane) => lane !== Lane.bulk;
    await connect(one, acceptor);
    for (let index = 1; index <= 50; index++) one.transport.send([append(1, 2, index, 1 << 20)]);
    await iterations();
    const urgent = acceptor.lane(Lane.urgent);
    let sequence = 0;
    // The urgent lane lives: whatever is said there keeps it from being silent.
    for (let atMs = 0; atMs <= 10_100 && one.of("disconnected").length === 0; atMs += 100) {
      const pong = encodePong({ sentAtMs: 0, sentWallMs: 0, receivedWallMs: 0, answeredWallMs: 0 });
      const heardAtMs = one.transport.stats(2)?.lastHeardAtMs;
      urgent?.socket.write(makeFrame(FrameType.pong, Lane.urgent, 0, sequence++, pong, 0, pong.length));
      await until(() => one.transport.stats(2)?.lastHeardAtMs !== heardAtMs);
      one.clock.advanceSync(100);
    }
    assert.deepEqual(
      one.of("disconnected").map(({ lane, cause }) => [lane, cause]),
      [["bulk", "silent"]],
    );
  });

  test("messages of one send share a frame", {}, async (one, acceptor) => {
    await connect(one, acceptor);
    one.transport.send(Array.from({ length: 100 }, (_, at) => append(1, 2, at + 1)));
    const bulk = acceptor.lane(Lane.bulk);
    await until(() => bulk?.units.length === 1);
    await iterations();
    assert.equal(bulk?.units.length, 1);
  });
});
