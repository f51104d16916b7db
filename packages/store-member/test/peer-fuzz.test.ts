/**
 * Fuzz test of the store's requests and responses between members, and of commands as a follower forwards them.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { FormatError } from "@quorate/member";
import { decodeCommand, encodeCommand, putRequest, rangeRequest, StoreError } from "@quorate/store";
import { fuzz } from "@quorate/testkit/fixtures/fuzz/fuzz";
import { varint } from "@quorate/testkit/fixtures/fuzz/mutator";
import * as peer from "../src/peer-requests.ts";

const key = Uint8Array.of(1, 2, 3);
const put = putRequest({ key, value: key, lease: 7n });

/** Decoders, each with a valid input. */
const samples: readonly (readonly [(payload: Uint8Array) => unknown, Uint8Array])[] = [
  [peer.decodeStoreRequest, peer.encodeStoreRequest({ kind: "renew", ids: [7n, -1n] })],
  [peer.decodeStoreRequest, peer.encodeStoreRequest({ kind: "hash", revision: 300 })],
  [peer.decodeStoreRequest, peer.encodeStoreRequest({ kind: "encryption", key: { id: "a", check: key } })],
  [peer.decodeEncryptionAnswer, Uint8Array.of(1, 1, 1, 1, 97, 1, 0, 1, 1, 97)],
  [peer.decodeRenewals, peer.encodeRenewals([60, -1])],
  [peer.decodeLeaseSeconds, peer.encodeLeaseSeconds({ remainingSeconds: 30, grantedSeconds: 60 })],
  [peer.decodeKvHash, peer.encodeKvHash({ hash: 1, compactRevision: 2, hashRevision: 3 })],
  [peer.decodeDigest, peer.encodeDigest(300)],
  [decodeCommand, encodeCommand(put)],
  [
    decodeCommand,
    encodeCommand({
      kind: "txn",
      compare: [],
      success: [put, { kind: "txn", compare: [], success: [put], failure: [] }],
      failure: [rangeRequest({ key })],
    }),
  ],
];

fuzz("store-requests", { cases: 1500, rejections: [FormatError, StoreError] }, () => (mutator) => {
  const [decode, valid] = mutator.pick(samples);
  decode(mutator.bytes(valid));
});

test("a count of renewals beyond the bytes that follow is rejected before anything is allocated", () => {
  assert.throws(() => peer.decodeRenewals(Buffer.concat([varint(1), varint(2 ** 32)])), FormatError);
});
