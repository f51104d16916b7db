/** Which connections are admitted, and how the others are refused. */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { iterations, until } from "@quorate/testkit";
import { remedyOf } from "../src/connections/admission.ts";
import { TransportError } from "../src/transport-error.ts";
import { FrameType, frameHeaderBytes } from "../src/wire/frame.ts";
import { handshakeBytesMax } from "../src/wire/handshake.ts";
import { Lane } from "../src/wire/lane.ts";
import { heartbeat } from "./messages.ts";
import { RawDialer } from "./raw-peer.ts";
import { type TcpMember, type TcpMemberOptions, TcpNetwork } from "./tcp-network.ts";

type Body = (network: TcpNetwork, one: TcpMember, dial: () => Promise<RawDialer>) => Promise<void>;

function test(title: string, options: TcpMemberOptions, body: Body): void {
  it(title, { timeout: 30_000 }, async () => {
    const network = new TcpNetwork();
    const dialers: RawDialer[] = [];
    const one = await network.add(1, options);
    try {
      await body(network, one, async () => {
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

describe("TCP admission", () => {
  test(
    "a member that cannot check a dialer yet rejects it with a code, whatever its text",
    { isExpected: (peer) => peer === 2 && "any wording" },
    async (network, one) => {
      for (const [id, code] of [
        [2, "undecided"],
        [3, undefined],
      ] as const) {
        const dialer = await network.add(id);
        dialer.transport.setPeers(new Map([[1, [one.address]]]));
        await until(() => dialer.of("refused-by-peer").length > 0);
        for (const event of [
          dialer.of("refused-by-peer")[0],
          one.of("peer-refused").find(({ peer }) => peer === id),
        ])
          assert.deepEqual([event?.cause, event?.code], ["identity", code]);
      }
    },
  );

  test(
    "a member of another cluster is refused, and both sides report the cause and the remedy",
    {},
    async (network, one) => {
      const two = await network.add(2, { clusterId: 0xbadn });
      two.transport.setPeers(new Map([[1, [one.address]]]));
      await until(() => one.of("peer-refused").length > 0 && two.of("refused-by-peer").length > 0);
      const refused = one.of("peer-refused")[0];
      const refusal = two.of("refused-by-peer")[0];
      assert.deepEqual([refused?.peer, refused?.cause], [2, "wrongCluster"]);
      assert.deepEqual([refusal?.peer, refusal?.cause], [1, "wrongCluster"]);
      assert.equal(refused?.text, "cluster bad is not deadbeef01234567");
      assert.equal(refusal?.text, refused?.text);
      assert.equal(refused?.remedy, remedyOf("wrongCluster"));
      assert.equal(refusal?.remedy, remedyOf("wrongCluster"));
      await until(() => two.of("dial-failed").length === 2);
      assert.deepEqual(
        two.of("dial-failed").map(({ cause, retryMs }) => ({ cause, retryMs })),
        [
          { cause: "refused", retryMs: 2000 },
          { cause: "refused", retryMs: 2000 },
        ],
      );
    },
  );

  test("a removed ID is refused", { tombstones: [2] }, async (network, one) => {
    const two = await network.add(2);
    two.transport.setPeers(new Map([[1, [one.address]]]));
    await until(() => two.of("refused-by-peer").length > 0);
    assert.equal(one.of("peer-refused")[0]?.cause, "removed");
    assert.equal(two.of("refused-by-peer")[0]?.cause, "removed");
    assert.match(two.of("refused-by-peer")[0]?.remedy ?? "", /under its old ID/);
  });

  test("an address that leads to another member is refused", {}, async (network, one) => {
    const two = await network.add(2);
    two.transport.setPeers(new Map([[3, [one.address]]]));
    await until(() => two.of("refused-by-peer").length > 0);
    assert.equal(two.of("refused-by-peer")[0]?.cause, "wrongTarget");
  });

  test("an address that leads back to the member itself is refused", {}, async (_network, one) => {
    one.transport.setPeers(new Map([[3, [one.address]]]));
    await until(() => one.of("refused-by-peer").length > 0);
    assert.equal(one.of("refused-by-peer")[0]?.cause, "ownId");
  });

  test(
    "without a common version there is no connection",
    { versions: { min: 2, max: 3 } },
    async (network, one) => {
      const two = await network.add(2, { versions: { min: 1, max: 1 } });
      two.transport.setPeers(new Map([[1, [one.address]]]));
      await until(() => two.of("refused-by-peer").length > 0);
      assert.equal(one.of("peer-refused")[0]?.cause, "noCommonVersion");
      assert.equal(one.of("peer-refused")[0]?.text, "versions 1-1 and 2-3");
    },
  );

  test("the highest common version is spoken", { versions: { min: 1, max: 3 } }, async (network, one) => {
    const two = await network.add(2, { versions: { min: 2, max: 7 } });
    two.transport.setPeers(new Map([[1, [one.address]]]));
    await until(() => two.of("connected").length > 0 && one.of("connected").length > 0);
    assert.equal(two.of("connected")[0]?.version, 3);
    assert.equal(one.of("connected")[0]?.version, 3);
    assert.equal(two.transport.stats(1)?.protocolVersion, 3);
  });

  const upgradePath =
    /upgrade it to 0\.8\.0 first, one member and one release at a time, or stop all members and upgrade them together if they have disks\.$/;

  test(
    "a dialer before 0.8.0 is rejected, and both sides learn how to upgrade it",
    {},
    async (network, one) => {
      const old = await network.add(2, { versions: { min: 6, max: 7 } });
      old.transport.setPeers(new Map([[1, [one.address]]]));
      await until(() => old.of("refused-by-peer").length > 0);
      assert.equal(one.of("peer-refused")[0]?.cause, "noCommonVersion");
      assert.match(one.of("peer-refused")[0]?.remedy ?? "", upgradePath);
      // The dialer's remedy is that of its own release, so the text must have this one's.
      assert.match(old.of("refused-by-peer")[0]?.text ?? "", upgradePath);
    },
  );

  test("a dialer learns how to upgrade an acceptor before 0.8.0", {}, async (network, one) => {
    const old = await network.add(2, { versions: { min: 6, max: 7 } });
    one.transport.setPeers(new Map([[2, [old.address]]]));
    await until(() => one.of("refused-by-peer").length > 0);
    assert.equal(one.of("refused-by-peer")[0]?.cause, "noCommonVersion");
    assert.match(one.of("refused-by-peer")[0]?.remedy ?? "", upgradePath);
  });

  test("a peer of 0.8.0 gets version 8, as does one of this release", {}, async (network, one) => {
    const peers = [await network.add(2, { versions: { min: 7, max: 8 } }), await network.add(3)];
    one.transport.setPeers(new Map(peers.map(({ address }, at) => [at + 2, [address]])));
    await until(() => [2, 3].every((id) => one.transport.stats(id)?.connected === true));
    assert.deepEqual(
      [2, 3].map((id) => one.transport.stats(id)?.protocolVersion),
      [8, 8],
    );
  });

  test("a handler can omit a response, but not an error", {}, async (network, one) => {
    const current = await network.add(2);
    current.transport.setPeers(new Map([[1, [one.address]]]));
    await until(() => current.transport.stats(1)?.connected === true);
    one.handler = async (_peer, kind, bytes, _timeoutMs, omitResponse) => {
      omitResponse?.();
      if (kind === 2) throw new TransportError("refused", "no", false);
      return bytes;
    };
    const [sent, own] = [Uint8Array.of(1), Uint8Array.of(2)];
    const { promise: inferred, resolve } = Promise.withResolvers<Uint8Array>();
    const response = current.transport.request(1, 1, sent, { inferred });
    // The error follows where the response would be.
    await assert.rejects(current.transport.request(1, 2, sent), { code: "refused", indefinite: false });
    resolve(own);
    assert.equal(await response, own);
    assert.equal(current.transport.stats(1)?.requestsPending, 0);
  });

  test("garbage closes the connection at its first byte", {}, async (_network, one, dial) => {
    const dialer = await dial();
    dialer.socket.write("G");
    await until(() => dialer.closed);
    assert.equal(one.of("stranger-dropped")[0]?.cause, "garbage");
    assert.equal(dialer.received.length, 0);
  });

  test(
    "an incomplete hello times out",
    { limits: { handshakeTimeoutMs: 500 } },
    async (_network, one, dial) => {
      const dialer = await dial();
      dialer.socket.write("QRM1");
      await iterations();
      one.clock.advanceSync(499);
      dialer.socket.write(Uint8Array.of(1));
      await iterations();
      assert.equal(one.of("stranger-dropped").length, 0);
      one.clock.advanceSync(1);
      await until(() => dialer.closed);
      assert.equal(one.of("stranger-dropped")[0]?.cause, "timeout");
    },
  );

  test("a hello that declares an excessive length closes the connection", {}, async (_network, one, dial) => {
    const dialer = await dial();
    dialer.socket.write(Buffer.from([0x51, 0x52, 0x4d, 0x31, 1, 0, 0xff, 0xff]));
    await until(() => dialer.closed);
    assert.equal(one.of("stranger-dropped")[0]?.cause, "oversized");
  });

  test("data sent before the handshake ends is rejected", {}, async (_network, one, dial) => {
    const dialer = await dial();
    dialer.socket.cork();
    dialer.hello();
    dialer.socket.write(Buffer.alloc(handshakeBytesMax));
    dialer.socket.uncork();
    await until(() => dialer.closed);
    assert.equal(one.of("stranger-dropped")[0]?.cause, "too-much");
  });

  test(
    "the number of unidentified connections is limited",
    { limits: { unauthenticatedMax: 2 } },
    async (_network, one, dial) => {
      const [first, second] = [await dial(), await dial()];
      await iterations();
      const third = await dial();
      await until(() => third.closed);
      assert.equal(one.of("stranger-dropped")[0]?.cause, "too-much");
      assert.deepEqual([first.closed, second.closed], [false, false]);
      // Whoever is let in makes room.
      first.hello();
      await until(() => first.answer() !== null);
      const fourth = await dial();
      fourth.hello({ from: 3 });
      await until(() => fourth.answer() !== null);
      assert.equal(fourth.answer()?.kind, "welcome");
    },
  );

  test("a frame with a wrong checksum ends the connection", {}, async (_network, one, dial) => {
    const dialer = await dial();
    dialer.hello();
    await until(() => dialer.answer() !== null);
    const frame = dialer.frame(FrameType.ping, new Uint8Array(16));
    frame[frameHeaderBytes] = 1;
    dialer.socket.write(frame);
    await until(() => dialer.closed);
    const disconnected = one.of("disconnected").find((event) => event.direction === "in");
    assert.deepEqual([disconnected?.peer, disconnected?.lane, disconnected?.cause], [2, "urgent", "corrupt"]);
  });

  test("an oversized frame is rejected by its header", {}, async (_network, one, dial) => {
    const dialer = await dial();
    dialer.hello();
    await until(() => dialer.answer() !== null);
    const header = dialer.frame(FrameType.messages, new Uint8Array(1)).subarray(0, frameHeaderBytes);
    header.writeUInt32LE(0x7fff_ffff, 4);
    dialer.socket.write(header);
    await until(() => dialer.closed);
    assert.equal(one.of("disconnected").find((event) => event.direction === "in")?.cause, "oversized");
  });

  test("a message with the wrong sender or recipient is rejected", {}, async (_network, one, dial) => {
    const { ByteWriter } = await import("@quorate/foundation/bytes");
    const { encodeBatched } = await import("../src/wire/message-codec.ts");
    for (const message of [
      heartbeat(3, 1, 1),
      heartbeat(2, 9, 1),
      { ...heartbeat(2, 1, 1), type: 0 as const },
    ]) {
      const dialer = await dial();
      dialer.hello();
      await until(() => dialer.answer() !== null);
      const writer = new ByteWriter();
      encodeBatched(writer, message);
      dialer.socket.write(dialer.frame(FrameType.messages, writer.copy()));
      await until(() => dialer.closed);
    }
    const causes = one.of("disconnected").filter((event) => event.direction === "in");
    assert.deepEqual(
      causes.map((event) => event.cause),
      ["forbidden", "forbidden", "forbidden"],
    );
    assert.deepEqual(one.messages, []);
  });

  test(
    "responses from a dialer and snapshots on the wrong lane are rejected",
    {},
    async (_network, one, dial) => {
      for (const type of [
        FrameType.pong,
        FrameType.response,
        FrameType.snapshotOffer,
        FrameType.snapshotChunk,
      ]) {
        const dialer = await dial();
        dialer.hello();
        await until(() => dialer.answer() !== null);
        dialer.socket.write(dialer.frame(type, new Uint8Array(32)));
        await until(() => dialer.closed);
      }
      assert.equal(one.of("disconnected").filter((event) => event.cause === "forbidden").length, 4);
    },
  );

  test("a new connection of a peer supersedes the one before", {}, async (_network, one, dial) => {
    const first = await dial();
    first.hello({ incarnation: 5 });
    await until(() => first.answer() !== null);
    const second = await dial();
    second.hello({ incarnation: 6 });
    await until(() => second.answer() !== null && first.closed);
    assert.equal(second.closed, false);
    assert.equal(one.of("disconnected").find((event) => event.direction === "in")?.cause, "superseded");
    assert.deepEqual(one.transport.peers(), [2], "the end of the old one does not end the peer");
    assert.deepEqual(one.of("peer-restarted"), [
      { kind: "peer-restarted", peer: 2, before: 5, incarnation: 6 },
    ]);
    const other = await dial();
    other.hello({ incarnation: 6, lane: Lane.bulk });
    await until(() => other.answer() !== null);
    await iterations();
    assert.equal(second.closed, false);
  });

  test("an unlisted peer is forgotten when its connections close", {}, async (_network, one, dial) => {
    const dialer = await dial();
    dialer.hello({ addresses: ["nonsense", "127.0.0.1:1"] });
    await until(() => one.transport.peers().length === 1);
    dialer.socket.destroy();
    await until(() => one.transport.peers().length === 0);
  });

  test("marking a peer as removed closes its connections", {}, async (_network, one, dial) => {
    const dialer = await dial();
    dialer.hello();
    await until(() => dialer.answer() !== null);
    one.transport.tombstone(2);
    await until(() => dialer.closed);
    const again = await dial();
    again.hello();
    await until(() => again.answer() !== null);
    const answer = again.answer();
    assert.equal(answer?.kind === "refusal" ? answer.cause : 0, 4);
  });
});
