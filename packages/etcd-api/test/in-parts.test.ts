import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  Compare,
  encode,
  fromJsonText,
  fromJsonTextInParts,
  isLong,
  KeyValue,
  type MessageType,
  messageTypes,
  PutResponse,
  RangeResponse,
  ResponseOp,
  sizeInParts,
  TxnRequest,
  TxnResponse,
  toJsonText,
  toJsonTextInParts,
  writeInParts,
} from "../src/index.ts";
import { arbitraryMessage } from "./arbitrary-message.ts";

/** Runs incremental work to completion, and counts how often it yields. */
function finish<Result>(steps: Generator<void, Result, void>): { result: Result; yields: number } {
  for (let yields = 0; ; yields++) {
    const step = steps.next();
    if (step.done === true) return { result: step.value, yields };
  }
}

function encodeInParts<T extends object>(type: MessageType<T>, message: T): Uint8Array {
  const size = finish(sizeInParts(type, message)).result;
  const target = new Uint8Array(size);
  assert.equal(finish(writeInParts(type, message, target, size)).result, 0);
  return target;
}

test("incremental and one-shot encoding and JSON parsing agree for every message type", async () => {
  for (const type of messageTypes.values()) {
    await fc.assert(
      fc.property(arbitraryMessage(type), (message) => {
        assert.deepEqual(encodeInParts(type, message), new Uint8Array(encode(type, message)));
        const text = toJsonText(type, message);
        assert.equal(finish(toJsonTextInParts(type, message)).result, text);
        assert.deepEqual(finish(fromJsonTextInParts(type, text)).result, fromJsonText(type, text));
      }),
      { numRuns: 20, seed: 7 },
    );
  }
});

test("incremental encoding and parsing yield within very long lists, including nested ones", () => {
  const kvs = Array.from({ length: 10_000 }, (_, at) => KeyValue.create({ key: Uint8Array.of(at, at >> 8) }));
  const range = RangeResponse.create({ kvs, count: 10_000 });
  const inner = ResponseOp.create({ response: { case: "responseRange", value: range } });
  const txn = TxnResponse.create({ responses: [inner, inner] });
  assert.ok(isLong(RangeResponse, range) && isLong(TxnResponse, txn));
  assert.ok(!isLong(PutResponse, PutResponse.create()));
  const size = TxnResponse.size(txn);
  assert.ok(finish(sizeInParts(TxnResponse, txn)).yields >= 8);
  assert.ok(finish(writeInParts(TxnResponse, txn, new Uint8Array(size), size)).yields >= 8);
  assert.deepEqual(encodeInParts(TxnResponse, txn), new Uint8Array(encode(TxnResponse, txn)));
  const written = finish(toJsonTextInParts(RangeResponse, range));
  assert.ok(written.yields >= 4);
  assert.equal(written.result, toJsonText(RangeResponse, range));
  const request = toJsonText(
    TxnRequest,
    TxnRequest.create({ compare: Array.from({ length: 10_000 }, () => Compare.create({ result: 1 })) }),
  );
  const read = finish(fromJsonTextInParts(TxnRequest, request));
  assert.ok(read.yields >= 4);
  assert.deepEqual(read.result, fromJsonText(TxnRequest, request));
});

test("incremental encoding yields within a short list of large values, also inside a transaction", () => {
  const kvs = Array.from({ length: 6 }, () => KeyValue.create({ value: new Uint8Array(1024 * 1024) }));
  const value = RangeResponse.create({ kvs });
  const txn = TxnResponse.create({ responses: [{ response: { case: "responseRange", value } }] });
  assert.ok(isLong(TxnResponse, txn));
  const size = TxnResponse.size(txn);
  assert.ok(finish(writeInParts(TxnResponse, txn, new Uint8Array(size), size)).yields >= 3);
  const written = finish(toJsonTextInParts(TxnResponse, txn));
  assert.ok(written.yields >= 3);
  assert.ok(written.result === toJsonText(TxnResponse, txn));
});
