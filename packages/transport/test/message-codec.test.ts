import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ByteWriter } from "@quorate/foundation/bytes";
import { EntryType, type Message, MessageType, makeEntry, makeMessage, messageName } from "@quorate/raft";
import { WireError } from "../src/transport-error.ts";
import {
  decodeBatch,
  decodeMessage,
  encodeBatched,
  encodeMessage,
  messageBytes,
  messageCodecVersion,
} from "../src/wire/message-codec.ts";
import { anyMessage, append, snapshotMessage } from "./messages.ts";
import { fc } from "./property.ts";

function encode(message: Message): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter();
  encodeMessage(writer, message);
  return writer.copy();
}

/** The message, or null if the bytes were refused as they should be. */
function decodeOrRefuse(bytes: Uint8Array): Message | null {
  try {
    return decodeMessage(bytes);
  } catch (error) {
    assert.ok(error instanceof WireError, String(error));
    assert.equal(error.fault, "corrupt");
    return null;
  }
}

describe("message codec", () => {
  it("round-trips every message", async () => {
    await fc.assert(
      fc.property(anyMessage, (message) => {
        assert.deepEqual(decodeMessage(encode(message)), message);
      }),
      { numRuns: 1000 },
    );
  });

  it("encodes the cluster incarnation as released versions do, and decodes to the one message shape", () => {
    const released = "24e7000102070590f1d9a2a30209";
    const fields = { to: 1, from: 2, term: 7, commit: 5, clusterIncarnation: 0x12_3456_7890, rejectHint: 9 };
    const message = makeMessage(MessageType.MsgAppResp, fields);
    assert.equal(Buffer.from(encode(message)).toString("hex"), released);
    assert.deepEqual(Object.entries(decodeMessage(Buffer.from(released, "hex"))), Object.entries(message));
  });

  it("round-trips every message of a batch, in order", async () => {
    await fc.assert(
      fc.property(fc.array(anyMessage, { maxLength: 5 }), (messages) => {
        const writer = new ByteWriter();
        for (const message of messages) encodeBatched(writer, message);
        const decoded: Message[] = [];
        decodeBatch(writer.copy(), (message) => decoded.push(message));
        assert.deepEqual(decoded, messages);
      }),
    );
  });

  it("gives the same bytes whether large entries are copied or referenced", async () => {
    const lengths = fc.array(fc.constantFrom(0, 10, 65_535, 65_536, 200_000), { maxLength: 4 });
    await fc.assert(
      fc.property(fc.array(lengths, { maxLength: 3 }), (batch) => {
        const copying = new ByteWriter();
        const lending = new ByteWriter({ mayLend: true });
        for (const each of batch) {
          const entries = each.map((length, at) =>
            makeEntry(EntryType.normal, 7, at + 5, new Uint8Array(length).fill(at + 1)),
          );
          const message = makeMessage(MessageType.MsgApp, { from: 1, to: 2, term: 7, index: 4, entries });
          for (const writer of [copying, lending]) encodeBatched(writer, message);
        }
        assert.equal(lending.totalBytes, copying.length);
        assert.ok(Buffer.concat(lending.takePieces()).equals(copying.copy()));
        assert.equal(lending.totalBytes, 0);
      }),
      { numRuns: 50 },
    );
  });

  it("never exceeds its size estimate", async () => {
    await fc.assert(
      fc.property(anyMessage, (message) => {
        const writer = new ByteWriter();
        encodeBatched(writer, message);
        assert.ok(writer.length <= messageBytes(message));
      }),
      { numRuns: 1000 },
    );
  });

  it("rejects arbitrary bytes only with WireError, and accepts only canonical encodings", async () => {
    const firstByte = fc.nat(23).map((type) => type | (messageCodecVersion << 5));
    const likely = fc
      .tuple(firstByte, fc.uint8Array({ maxLength: 60 }))
      .map(([first, rest]) => Uint8Array.of(first, ...rest));
    await fc.assert(
      fc.property(fc.oneof(likely, fc.uint8Array({ maxLength: 60 })), (bytes) => {
        const message = decodeOrRefuse(bytes);
        if (message !== null) assert.deepEqual(encode(message), bytes);
      }),
      { numRuns: 20_000 },
    );
  });

  it("rejects or decodes every one-byte change of a message", () => {
    const entries = [1, 2, 3].map((at) => makeEntry(EntryType.normal, 7, 200 + at, Uint8Array.of(at, at)));
    const message = makeMessage(MessageType.MsgApp, { from: 1, to: 300, term: 7, index: 200, entries });
    for (const original of [encode(message), encode(snapshotMessage(1, 2))]) {
      for (let at = 0; at < original.length; at++) {
        for (let value = 0; value < 256; value++) {
          const changed = original.slice();
          changed[at] = value;
          const decoded = decodeOrRefuse(changed);
          if (decoded !== null) assert.deepEqual(encode(decoded), changed);
        }
      }
    }
  });

  it("rejects truncated messages and trailing bytes", () => {
    const bytes = encode(snapshotMessage(1, 2));
    for (let length = 0; length < bytes.length; length++) {
      assert.equal(decodeOrRefuse(bytes.subarray(0, length)), null);
    }
    assert.equal(decodeOrRefuse(Uint8Array.of(...bytes, 0)), null);
  });

  it("rejects counts that exceed the input, without allocating for them", () => {
    // An append (type 3) with entries only: 2^52 of them, then nothing.
    const head = [3 | (messageCodecVersion << 5), 0x00, 0x10];
    const huge = [0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x08];
    assert.equal(decodeOrRefuse(Uint8Array.of(...head, ...huge)), null);
    // One entry whose data claims as much.
    assert.equal(decodeOrRefuse(Uint8Array.of(...head, 1, 0, ...huge)), null);
  });

  it("does not copy entries' data", () => {
    const bytes = encode(append(1, 2, 5, 100));
    const data = decodeMessage(bytes).entries[0]?.data;
    assert.equal(data?.buffer, bytes.buffer);
  });

  it("spends two bytes per entry beyond its data where a leader appends in sequence", () => {
    const entries = [1, 2, 3, 4].map((at) =>
      makeEntry(EntryType.normal, 7, 1_000_000 + at, Uint8Array.of(at)),
    );
    const without = makeMessage(MessageType.MsgApp, { from: 1, to: 2, term: 7, index: 1_000_000 });
    const bytes = encode({ ...without, entries }).length - encode(without).length;
    assert.equal(bytes, 1 + 4 * (2 + 1));
  });

  it("asserts that messages are for peers and numbers are safe", () => {
    const wrong: Message[] = [
      makeMessage(MessageType.MsgStorageAppend, { to: -1 }),
      makeMessage(MessageType.MsgApp, { to: 1, responses: [makeMessage(MessageType.MsgAppResp)] }),
      makeMessage(MessageType.MsgApp, { to: 1, term: -1 }),
      makeMessage(MessageType.MsgApp, { to: 1, term: 0.5 }),
      makeMessage(MessageType.MsgApp, { to: 1, term: 2 ** 53 }),
    ];
    for (const message of wrong) {
      assert.throws(() => encode(message), RangeError, messageName(message.type));
    }
  });
});
