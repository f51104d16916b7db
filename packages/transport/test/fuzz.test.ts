/**
 * Fuzz tests of what a member reads from a peer's connection. Checksums are repaired after most mutations.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { ByteWriter, crc32 } from "@quorate/foundation/bytes";
import type { Message } from "@quorate/raft";
import { fuzz } from "@quorate/testkit/fixtures/fuzz/fuzz";
import { WireError } from "../src/transport-error.ts";
import {
  continuedFlag,
  FrameReader,
  FrameType,
  makeFrame,
  partBytesMin,
  type Unit,
} from "../src/wire/frame.ts";
import { encodeHandshake, type Handshake, parseHandshake } from "../src/wire/handshake.ts";
import { Lane } from "../src/wire/lane.ts";
import { decodeBatch, encodeBatched } from "../src/wire/message-codec.ts";
import * as payloads from "../src/wire/payload.ts";
import { anyMessage, append, snapshotMessage } from "./messages.ts";
import { fc } from "./property.ts";
import { helloOf } from "./raw-peer.ts";

const bytes = Uint8Array.of(1, 2, 3);
const handshakes: readonly Handshake[] = [
  helloOf({ addresses: ["a:2380", "[::1]:2380"] }),
  { kind: "welcome", from: 1, version: 2, incarnation: 3 },
  { kind: "refusal", cause: 1, detail: "another cluster" },
  { kind: "inquiry", clusterId: 7n, versions: { min: 1, max: 2 }, bytes },
  { kind: "reply", bytes },
];

fuzz("peer-handshake", { cases: 1000, rejections: [WireError] }, () => (mutator) => {
  const valid = Buffer.from(encodeHandshake(mutator.pick(handshakes)));
  const mutated = Buffer.concat([
    valid.subarray(0, 8),
    mutator.bytes(valid.subarray(8, -4)),
    Buffer.alloc(4),
  ]);
  const end = mutated.length - 4;
  mutated.writeUInt16LE((end - 8) & 0xffff, 6);
  mutated.writeUInt32LE(crc32(mutated, 0, 0, end), end);
  const input = mutator.sometimes(5, mutated);
  assert.ok((parseHandshake(input, !mutator.oneIn(4))?.bytes ?? 0) <= input.length);
});

function batchOf(messages: readonly Message[]): Uint8Array {
  const writer = new ByteWriter();
  for (const message of messages) encodeBatched(writer, message);
  return writer.copy();
}

const decoders: Readonly<Record<FrameType, (payload: Uint8Array) => unknown>> = {
  // What is accepted can be encoded again.
  [FrameType.messages]: (payload) => decodeBatch(payload, (message) => batchOf([message])),
  [FrameType.request]: payloads.decodeRequest,
  [FrameType.response]: payloads.decodeResponse,
  [FrameType.ping]: payloads.decodePing,
  [FrameType.pong]: payloads.decodePong,
  [FrameType.snapshotOffer]: payloads.decodeSnapshotOffer,
  [FrameType.snapshotResume]: payloads.decodePosition,
  [FrameType.snapshotChunk]: payloads.decodeSnapshotChunk,
  [FrameType.snapshotProgress]: payloads.decodePosition,
  [FrameType.snapshotResult]: payloads.decodeSnapshotResult,
  [FrameType.note]: () => undefined,
};

fuzz("peer-frames", { cases: 1500, rejections: [WireError] }, async () => {
  const messages = [...(await fc.sample(anyMessage, { numRuns: 200 })), append(1, 2, 5, 3 * partBytesMin)];
  const times = { sentAtMs: 1, sentWallMs: 2, receivedWallMs: 3, answeredWallMs: 4 };
  const others: readonly Unit[] = [
    { type: FrameType.request, payload: payloads.encodeRequest({ id: 1, kind: 2, timeoutMs: 3, bytes }) },
    { type: FrameType.response, payload: payloads.encodeResponse({ id: 1, status: 0, bytes }) },
    { type: FrameType.ping, payload: payloads.encodePing(times) },
    { type: FrameType.pong, payload: payloads.encodePong(times) },
    {
      type: FrameType.snapshotOffer,
      payload: payloads.encodeSnapshotOffer({
        id: "a",
        totalBytes: 9,
        checksum: bytes,
        message: snapshotMessage(1, 2),
      }),
    },
    { type: FrameType.snapshotResume, payload: payloads.encodePosition(300) },
    {
      type: FrameType.snapshotChunk,
      payload: payloads.encodeSnapshotChunk(300, new Uint8Array(3 * partBytesMin)),
    },
    {
      type: FrameType.snapshotResult,
      payload: payloads.encodeSnapshotResult({ ok: false, text: "no space" }),
    },
  ];
  return (mutator) => {
    const randomUnit = (): Unit =>
      mutator.oneIn(2)
        ? mutator.pick(others)
        : { type: FrameType.messages, payload: batchOf([mutator.pick(messages)]) };
    const parts = [randomUnit(), ...mutator.some(2, randomUnit)].flatMap(({ type, payload: valid }) => {
      const payload = mutator.sometimes(2, valid);
      // A batch begins with the length of its message.
      if (type === FrameType.messages && payload.length >= 4 && !mutator.oneIn(4))
        payload.writeUInt32LE(payload.length - 4);
      const count = Math.max(1, Math.ceil(payload.length / partBytesMin));
      return Array.from({ length: count }, (_, index) => ({
        type,
        flags: index < count - 1 ? continuedFlag : 0,
        part: payload.subarray(index * partBytesMin, (index + 1) * partBytesMin),
      }));
    });
    const frames = mutator
      .list(parts)
      .map(({ type, flags, part }, sequence) =>
        makeFrame(type, Lane.bulk, flags, sequence, part, 0, part.length),
      );
    const reader = new FrameReader(Lane.bulk, { frameBytesMax: 4096, unitBytesMax: 32_768 });
    for (const chunk of mutator.chunks(mutator.sometimes(5, Buffer.concat(frames)))) {
      reader.push(chunk);
      for (let unit = reader.next(2000); unit !== null || reader.isJoining; unit = reader.next(2000)) {
        if (unit !== null) decoders[unit.type](unit.payload);
      }
    }
  };
});

test("a pong with invalid timestamps is rejected", () => {
  const valid = { sentAtMs: 1, sentWallMs: 2, receivedWallMs: 3, answeredWallMs: 4 };
  for (const name of Object.keys(valid)) {
    for (const time of [Number.NaN, Number.NEGATIVE_INFINITY, 1e308])
      assert.throws(() => payloads.decodePong(payloads.encodePong({ ...valid, [name]: time })), WireError);
  }
});
