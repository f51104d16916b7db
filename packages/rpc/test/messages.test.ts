import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { deflateSync, gzipSync } from "node:zlib";
import { testBudget } from "@quorate/testkit/fixtures/budget";
import { frameOf } from "@quorate/testkit/fixtures/rpc/grpc-client";
import * as fc from "fast-check";
import { parseTimeout } from "../src/calls/accept-call.ts";
import { BytePieces } from "../src/calls/byte-pieces.ts";
import { decompressorOf } from "../src/calls/compression.ts";
import { encodeStatusMessage } from "../src/calls/http2-wire.ts";
import { JsonSource } from "../src/calls/json-codec.ts";
import { MessageFrames, protobufCodec } from "../src/calls/protobuf-codec.ts";
import { RpcError } from "../src/calls/rpc-error.ts";
import { protocolOf } from "../src/listen/listener.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** The first two arguments of a message source. */
function limits(messageBytesMax = 100_000, requestBytes = 1_000_000) {
  return [{ messageBytesMax }, testBudget({ requestBytes }).open("client:1")] as const;
}

/** Cuts bytes at these places. */
function cut(bytes: Uint8Array, places: readonly number[]): Uint8Array[] {
  const edges = [0, ...[...places].sort((one, other) => one - other), bytes.length];
  return edges.slice(1).map((edge, at) => bytes.subarray(edges[at], edge));
}

function statusOf(action: () => unknown): string {
  try {
    action();
  } catch (error) {
    if (error instanceof RpcError) return `${error.code} ${error.message}`;
    throw error;
  }
  return "ok";
}

describe("gRPC message framing", () => {
  test("yields the same messages at every split point", () => {
    const messages = [
      new Uint8Array(0),
      encoder.encode("a"),
      new Uint8Array(300).fill(7),
      encoder.encode("end"),
    ];
    const bytes = Buffer.concat(messages.map((message) => frameOf(message)));
    for (let first = 0; first <= bytes.length; first++) {
      const { account, frames, got } = collect(cut(bytes, [first, Math.min(bytes.length, first + 3)]));
      assert.deepEqual(
        got,
        messages.map((message) => Buffer.from(message)),
        `cut at ${first}`,
      );
      assert.equal(frames.heldBytes, 0);
      assert.equal(account.requestBytes, 0);
    }
  });

  test("reassembles random messages from random chunks", async () => {
    const messages = fc.array(fc.uint8Array({ maxLength: 9000 }), { maxLength: 6 });
    await fc.assert(
      fc.property(messages, fc.array(fc.nat(60_000), { maxLength: 60 }), (all, places) => {
        const bytes = Buffer.concat(all.map((message) => frameOf(message)));
        const { account, got } = collect(
          cut(
            bytes,
            places.map((place) => Math.min(place, bytes.length)),
          ),
        );
        assert.deepEqual(
          got,
          all.map((message) => Buffer.from(message)),
        );
        assert.equal(account.requestBytes, 0);
      }),
      { numRuns: 200 },
    );
  });

  test("reassembles messages that arrive byte by byte", () => {
    const message = new Uint8Array(40_000).map((_, at) => at % 251);
    const bytes = frameOf(message);
    const { got } = collect(Array.from(bytes, (_, at) => bytes.subarray(at, at + 1)));
    assert.deepEqual(got, [Buffer.from(message)]);
  });

  test("reassembles multi-megabyte messages from chunks of any size", () => {
    const long = Uint8Array.from({ length: 2_500_000 }, (_, at) => at % 251);
    const messages = [long, encoder.encode("between"), long.subarray(7, 1_200_007), encoder.encode("end")];
    const bytes = Buffer.concat(messages.map((message) => frameOf(message)));
    for (const lengths of [[65_536], [16_384, 9], [1000], [1, 700_000], [1_900_000, 3, 100]]) {
      const pieces: Uint8Array[] = [];
      for (let at = 0; at < bytes.length; at += pieces.at(-1)?.length ?? 0) {
        pieces.push(bytes.subarray(at, at + (lengths[pieces.length % lengths.length] as number)));
      }
      const all = limits(3_000_000, 6_000_000);
      const { account, frames, got } = collect(pieces, all);
      assert.deepEqual(
        got.map((message, at) => message.equals(messages[at] as Uint8Array)),
        [true, true, true, true],
        `pieces of ${lengths.join(", ")} bytes`,
      );
      assert.deepEqual([frames.heldBytes, account.requestBytes], [0, 0]);
    }
  });

  test("allocates a long message's buffer once half has arrived, then fills it incrementally", () => {
    const pieces = new BytePieces();
    const piece = new Uint8Array(65_536).fill(1);
    const bytes = 64 * piece.length;
    for (let count = 1; count < 64; count++) {
      pieces.push(piece);
      pieces.gather(bytes);
      const isJoining = pieces.peek(1).buffer.byteLength === bytes;
      assert.equal(isJoining, count >= 32, `${count} pieces`);
    }
    assert.equal(pieces.peek(1).length, 63 * piece.length);
  });

  test("rejects an oversized length prefix with the standard message, without allocating", () => {
    const frames = new MessageFrames(...limits(1000), null);
    frames.push(Buffer.from([0, 0xff, 0xff, 0xff, 0xff]));
    assert.equal(
      statusOf(() => frames.next()),
      "8 grpc: received message larger than max (4294967295 vs. 1000)",
    );
    assert.equal(protobufCodec.only(frameOf(new Uint8Array(1001)), 1000), null);
    assert.equal(protobufCodec.only(frameOf(new Uint8Array(1000)), 1000)?.length, 1000);
  });

  test("limits the memory that all calls hold together, and releases it", () => {
    const budget = testBudget({ requestBytes: 1500, poolBytes: 0 });
    const first = new MessageFrames({ messageBytesMax: 1000 }, budget.open("client:1"), null);
    const second = new MessageFrames({ messageBytesMax: 1000 }, budget.open("client:2"), null);
    first.push(new Uint8Array(1000));
    assert.throws(
      () => second.push(new Uint8Array(501)),
      /too many requests: .* 1.5 kB that --memory-budget allows/,
    );
    first.clear();
    second.push(new Uint8Array(1500));
    assert.equal(budget.statistics().requestBytes, 1500);
  });

  test("rejects flags that were not negotiated", () => {
    for (const [flag, text] of [
      [1, "13 grpc: compressed flag set with identity or empty encoding"],
      [2, "13 grpc: received unexpected payload format 2"],
    ] as const) {
      const frames = new MessageFrames(...limits(), null);
      frames.push(frameOf(encoder.encode("x"), flag));
      assert.equal(
        statusOf(() => frames.next()),
        text,
      );
    }
  });

  test("inflates compressed messages up to the size limit", () => {
    const text = encoder.encode("quorate ".repeat(100));
    for (const [encoding, bytes] of [
      ["gzip", gzipSync(text)],
      ["deflate", deflateSync(text)],
    ] as const) {
      const frames = new MessageFrames(...limits(), decompressorOf(encoding));
      frames.push(frameOf(bytes, 1));
      assert.deepEqual(Buffer.from(frames.next() ?? []), Buffer.from(text));
    }
    const bomb = gzipSync(new Uint8Array(1_000_000));
    const frames = new MessageFrames(...limits(10_000), decompressorOf("gzip"));
    frames.push(frameOf(bomb, 1));
    assert.match(
      statusOf(() => frames.next()),
      /^8 grpc: received message after decompression larger than max/,
    );
    const broken = new MessageFrames(...limits(), decompressorOf("gzip"));
    broken.push(frameOf(encoder.encode("not gzip"), 1));
    assert.match(
      statusOf(() => broken.next()),
      /^13 grpc: failed to decompress/,
    );
    assert.match(
      statusOf(() => decompressorOf("snappy")),
      /^12 grpc: Decompressor is not installed for grpc-encoding "snappy".*gzip/,
    );
  });
});

function collect(pieces: readonly Uint8Array[], shared = limits()) {
  const frames = new MessageFrames(...shared, null);
  const got: Buffer[] = [];
  for (const piece of pieces) {
    frames.push(piece);
    for (let message = frames.next(); message !== null; message = frames.next())
      got.push(Buffer.from(message));
  }
  return { account: shared[1], frames, got };
}

describe("JSON stream splitting", () => {
  const json = fc.array(
    fc.dictionary(
      fc.string(),
      fc.oneof(
        fc.string(),
        fc.integer(),
        fc.constant({ inner: '}{"\\' }),
        fc.constant(null),
        fc.constantFrom('\\"}', "\\", "x").map((some) => `${"y".repeat(50)}${some.repeat(90)}`),
      ),
    ),
    { maxLength: 5 },
  );

  test("reassembles random objects from random chunks", async () => {
    await fc.assert(
      fc.property(
        json,
        fc.constantFrom("", "\n", " \r\n\t"),
        fc.array(fc.nat(500)),
        (objects, between, places) => {
          const bytes = encoder.encode(objects.map((object) => JSON.stringify(object)).join(between));
          const shared = limits();
          const source = new JsonSource(...shared);
          const got: unknown[] = [];
          for (const piece of cut(
            bytes,
            places.map((place) => Math.min(place, bytes.length)),
          )) {
            source.push(piece);
            for (let one = source.next(); one !== null; one = source.next())
              got.push(JSON.parse(decoder.decode(one)));
          }
          assert.deepEqual(
            got,
            objects.map((object) => JSON.parse(JSON.stringify(object)) as unknown),
          );
          assert.equal(shared[1].requestBytes, 0);
        },
      ),
      { numRuns: 300 },
    );
  });

  test("rejects non-objects and oversized objects", () => {
    assert.match(
      statusOf(() => new JsonSource(...limits()).push(encoder.encode(" [1]"))),
      /^3 invalid character/,
    );
    const source = new JsonSource(...limits(10));
    source.push(encoder.encode('{"a":"'));
    assert.equal(
      statusOf(() => source.push(encoder.encode("xxxxxxxx"))),
      "8 a request is larger than 10 bytes",
    );
  });
});

describe("header values and protocol detection", () => {
  test("grpc-timeout values are parsed", () => {
    const cases = { "1S": 1000, "250m": 250, "1H": 3_600_000, "2M": 120_000, "1500u": 2, "1n": 1, "0S": 0 };
    for (const [text, timeoutMs] of Object.entries(cases)) assert.equal(parseTimeout(text), timeoutMs, text);
    assert.equal(parseTimeout("99999999H"), 2 ** 31 - 1);
    for (const text of ["", "S", "1", "1s", "-1S", "1.5S", "123456789S", " 1S"])
      assert.equal(parseTimeout(text), null, text);
  });

  test("status messages round-trip through percent-encoding", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: "grapheme" }), (text) => {
        const encoded = encodeStatusMessage(text);
        assert.match(encoded, /^[\x20-\x7e]*$/);
        assert.equal(decodeURIComponent(encoded), text);
      }),
    );
  });

  test("the protocol is detected from the first bytes", () => {
    const preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    for (let length = 0; length < preface.length; length++) {
      assert.equal(protocolOf(encoder.encode(preface.slice(0, length))), "unknown");
      assert.equal(protocolOf(encoder.encode(`${preface.slice(0, length)}\0`)), "http1");
    }
    assert.equal(protocolOf(encoder.encode(`${preface}more`)), "http2");
    assert.equal(protocolOf(encoder.encode("GET / HTTP/1.1\r\n")), "http1");
    assert.equal(protocolOf(encoder.encode("PUT")), "http1");
  });
});
