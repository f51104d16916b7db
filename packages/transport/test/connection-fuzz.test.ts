/**
 * Fuzz tests of a transport on loopback whose peer sends frames with right checksums and wrong contents. An uncaught exception
 * fails the test by itself.
 */

import assert from "node:assert/strict";
import { iterations, until } from "@quorate/testkit";
import { fuzz } from "@quorate/testkit/fixtures/fuzz/fuzz";
import type { Mutator } from "@quorate/testkit/fixtures/fuzz/mutator";
import { FrameType, makeFrame, type Unit } from "../src/wire/frame.ts";
import { Lane } from "../src/wire/lane.ts";
import * as payloads from "../src/wire/payload.ts";
import { checksumOf, MemorySink, MemorySource } from "./memory-snapshots.ts";
import { snapshotMessage } from "./messages.ts";
import { RawAcceptor, RawDialer } from "./raw-peer.ts";
import { TcpNetwork } from "./tcp-network.ts";

const content = new Uint8Array(600).fill(7);

function mutatedFrames(mutator: Mutator, lane: Lane, units: readonly Unit[]): Buffer {
  const frames = mutator.list(units).map(({ type, payload: valid }, sequence) => {
    const payload = mutator.sometimes(units.length, valid);
    return makeFrame(
      mutator.oneIn(15) ? mutator.pick(Object.values(FrameType)) : type,
      lane,
      0,
      sequence,
      payload,
      0,
      payload.length,
    );
  });
  return Buffer.concat(frames);
}

function oddTime(mutator: Mutator, valid: number): number {
  return mutator.oneIn(4)
    ? mutator.pick([0, -1, 1e308, -1e308, Number.NaN, Number.POSITIVE_INFINITY])
    : valid;
}

fuzz("peer-acceptor", { cases: 50 }, () => async (mutator) => {
  const network = new TcpNetwork();
  const sink = new MemorySink();
  const member = await network.add(1, { sink });
  const offer = {
    id: "a",
    totalBytes: content.length,
    checksum: checksumOf(content),
    message: snapshotMessage(2, 1),
  };
  const lane = mutator.pick([Lane.urgent, Lane.snapshot]);
  const units: readonly Unit[] =
    lane === Lane.snapshot
      ? [
          { type: FrameType.snapshotOffer, payload: payloads.encodeSnapshotOffer(offer) },
          ...[0, 300].map((at) => ({
            type: FrameType.snapshotChunk,
            payload: payloads.encodeSnapshotChunk(at, content.subarray(at, at + 300)),
          })),
        ]
      : [
          {
            type: FrameType.ping,
            payload: payloads.encodePing({ sentAtMs: oddTime(mutator, 1), sentWallMs: oddTime(mutator, 1) }),
          },
          {
            type: FrameType.request,
            payload: payloads.encodeRequest({
              id: 1,
              kind: 2,
              timeoutMs: Number(mutator.integer(53)),
              bytes: content.subarray(0, 3),
            }),
          },
          { type: FrameType.note, payload: content.subarray(0, 3) },
        ];
  const dialer = new RawDialer(member.tcp.port);
  try {
    dialer.hello({ lane });
    await until(() => dialer.answer() !== null);
    assert.equal(dialer.answer()?.kind, "welcome");
    for (const chunk of mutator.chunks(mutatedFrames(mutator, lane, units))) {
      dialer.socket.write(chunk);
      await iterations(3);
    }
    member.clock.advanceSync(mutator.pick([0, 60_000]));
    dialer.socket.end();
    await until(() => dialer.closed && sink.openWriters === 0);
  } finally {
    dialer.socket.destroy();
    await network.close();
  }
});

fuzz("peer-dialer", { cases: 50 }, () => async (mutator) => {
  const network = new TcpNetwork();
  const acceptor = await RawAcceptor.listen();
  try {
    const member = await network.add(1, { source: new MemorySource(content) });
    member.transport.setPeers(new Map([[2, [acceptor.address]]]));
    const request = member.transport.request(2, 1, content, { timeoutMs: 1000 }).catch(() => undefined);
    member.transport.send([snapshotMessage(1, 2)]);
    const lane = mutator.pick([Lane.urgent, Lane.snapshot]);
    const find = () => acceptor.incoming.find(({ hello, units }) => hello.lane === lane && units.length > 0);
    await until(() => find() !== undefined);
    const [sentAtMs = 0, sentWallMs = 0, receivedWallMs = 0, answeredWallMs = 0] = [
      member.clock.now(),
      1,
      1,
      1,
    ].map((time) => oddTime(mutator, time));
    const units: readonly Unit[] =
      lane === Lane.snapshot
        ? [
            { type: FrameType.snapshotResume, payload: payloads.encodePosition(mutator.pick([0, 300])) },
            { type: FrameType.snapshotProgress, payload: payloads.encodePosition(content.length) },
            {
              type: FrameType.snapshotResult,
              payload: payloads.encodeSnapshotResult({ ok: true, text: "" }),
            },
          ]
        : [
            {
              type: FrameType.pong,
              payload: payloads.encodePong({ sentAtMs, sentWallMs, receivedWallMs, answeredWallMs }),
            },
            {
              type: FrameType.response,
              payload: payloads.encodeResponse({ id: 1, status: 0, bytes: content.subarray(0, 3) }),
            },
          ];
    for (const chunk of mutator.chunks(mutatedFrames(mutator, lane, units))) {
      find()?.socket.write(chunk);
      await iterations(3);
    }
    // Timeouts are derived from these.
    JSON.stringify(member.transport.stats(2), (name, value: unknown) => {
      assert.ok(typeof value !== "number" || Number.isFinite(value), `${name} is ${String(value)}`);
      return value;
    });
    member.clock.advanceSync(2000);
    await request;
  } finally {
    await network.close();
    acceptor.close();
  }
});
