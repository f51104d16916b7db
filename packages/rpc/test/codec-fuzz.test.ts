/**
 * Fuzz tests of the decoders, without I/O: protobuf, the gateway's JSON, gRPC framing and HPACK.
 */

import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import {
  DecodeError,
  decode,
  encode,
  fromJson,
  fromJsonText,
  fromJsonTextInParts,
  JsonError,
  type MessageType,
  services,
  TxnRequest,
  toJsonText,
} from "@quorate/etcd-api";
import { testBudget } from "@quorate/testkit/fixtures/budget";
import { fuzz } from "@quorate/testkit/fixtures/fuzz/fuzz";
import type { Mutator } from "@quorate/testkit/fixtures/fuzz/mutator";
import { randomHeaderBlock } from "@quorate/testkit/fixtures/rpc/fuzz-headers";
import { grpcFrame, mutatedProtobuf, randomJson } from "@quorate/testkit/fixtures/rpc/fuzz-messages";
import type { CallCodec, Steps } from "../src/calls/call-codec.ts";
import { decompressorOf } from "../src/calls/compression.ts";
import { jsonCodec } from "../src/calls/json-codec.ts";
import { protobufCodec } from "../src/calls/protobuf-codec.ts";
import { RpcError } from "../src/calls/rpc-error.ts";
import { tableBytesMax } from "../src/http2/header-table.ts";
import { HpackDecoder } from "../src/http2/hpack-decoder.ts";
import { Http2Error } from "../src/http2/http2-error.ts";

const types = Object.values(services).flatMap(({ methods }) =>
  Object.values(methods).flatMap(({ request, response }) => [request, response]),
);

/** Transactions contain most other messages, and themselves. */
function randomType(mutator: Mutator): MessageType<object> {
  return mutator.oneIn(4) ? TxnRequest : mutator.pick(types);
}

/** The result, or that the input was rejected. */
function outcomeOf<Result>(work: () => Result): Result | "rejected" {
  try {
    return work();
  } catch (error) {
    if (error instanceof JsonError || error instanceof RpcError) return "rejected";
    throw error;
  }
}

function finish<Result>(parts: Steps<Result>): Result {
  for (;;) {
    const step = parts.next();
    if (step.done === true) return step.value;
  }
}

fuzz("protobuf", { cases: 1000, rejections: [DecodeError] }, () => (mutator) => {
  const type = randomType(mutator);
  const valid = outcomeOf(() => fromJson(type, randomJson(mutator, type)));
  const message = decode(type, mutatedProtobuf(mutator, type, valid === "rejected" ? type.create() : valid));
  const bytes = encode(type, message);
  assert.deepEqual(
    outcomeOf(() => encode(type, fromJsonText(type, toJsonText(type, message)))),
    bytes,
  );
  assert.deepEqual(encode(type, decode(type, bytes)), bytes);
});

fuzz("json", { cases: 400, rejections: [JsonError] }, () => (mutator) => {
  const type = randomType(mutator);
  // White space makes a text long enough to be parsed in parts.
  const padded = mutator
    .json(randomJson(mutator, type))
    .replace(mutator.pick([",", ":", "[", "}"]), (token) => token + " ".repeat(mutator.pick([0, 0, 17_000])));
  const text = mutator.sometimes(3, Buffer.from(padded)).toString();
  assert.deepEqual(
    outcomeOf(() => finish(fromJsonTextInParts(type, text))),
    outcomeOf(() => fromJsonText(type, text)),
  );
  decode(type, encode(type, fromJsonText(type, text)));
});

/** The messages in a request's body; asserts that the budget gets all its bytes back. */
function split(codec: CallCodec, chunks: readonly Uint8Array[]): Buffer[] {
  const account = testBudget({ requestBytes: 2 ** 30 }).open("client:1");
  const source = codec.makeSource({ messageBytesMax: 10_000 }, account, decompressorOf("gzip"));
  const messages: Buffer[] = [];
  try {
    for (const chunk of chunks) {
      source.push(chunk);
      for (let message = source.next(); message !== null; message = source.next())
        messages.push(Buffer.from(message));
    }
    return messages;
  } finally {
    source.clear();
    assert.equal(account.requestBytes, 0);
  }
}

fuzz("message-framing", { cases: 750 }, () => (mutator) => {
  const isJson = mutator.oneIn(2);
  const messages = mutator.some(3, () => {
    const bytes = Buffer.from(
      JSON.stringify({
        a: { b: mutator.some(60, () => mutator.pick(['"', "\\", "{", "}", "text"])).join("") },
      }),
    );
    if (isJson) return bytes;
    return mutator.oneIn(3) ? grpcFrame(mutator.bytes(gzipSync(bytes)), true) : grpcFrame(bytes);
  });
  const body = mutator.bytes(Buffer.concat(messages));
  const codec = isJson ? jsonCodec : protobufCodec;
  assert.deepEqual(
    outcomeOf(() => split(codec, mutator.chunks(body))),
    outcomeOf(() => split(codec, [body])),
  );
});

fuzz("hpack", { cases: 1500, rejections: [Http2Error] }, () => (mutator) => {
  const listBytesMax = 8192;
  const decoder = new HpackDecoder(listBytesMax);
  for (let blocks = 1 + mutator.below(4); blocks > 0; blocks--) {
    const block = mutator.sometimes(2, randomHeaderBlock(mutator));
    const { fields } = decoder.decode(
      Buffer.concat([Buffer.of(0xff), block, Buffer.of(0xff)]),
      1,
      1 + block.length,
    );
    assert.ok(fields.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) <= listBytesMax);
    let tableBytes = 0;
    for (let index = 62; decoder.table.at(index) !== undefined; index++)
      tableBytes += decoder.table.at(index)?.sizeBytes ?? 0;
    assert.ok(tableBytes <= tableBytesMax);
  }
});
