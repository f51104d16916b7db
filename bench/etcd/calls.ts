/**
 * The requests that the load generator sends.
 */

import { encode, LeaseGrantRequest, PutRequest, RangeRequest } from "@quorate/etcd-api";
import type { Load } from "./load.ts";

export type Call = Pick<Load, "path" | "next">;

export const keyOf = (number: number): string => `bench/${String(number).padStart(9, "0")}`;

function putMessage(valueBytes: number): Buffer {
  const value = new Uint8Array(valueBytes).fill(120);
  return Buffer.from(encode(PutRequest, PutRequest.create({ key: Buffer.from(keyOf(0)), value })));
}

/** Puts to one key, or to any of `among` keys. */
export function puts(valueBytes: number, among = 1): Call {
  const message = putMessage(valueBytes);
  const keyAt = message.indexOf(keyOf(0));
  const next = (): Uint8Array => {
    if (among > 1) message.write(keyOf(Math.floor(Math.random() * among)), keyAt, "latin1");
    return message;
  };
  return { path: "/etcdserverpb.KV/Put", next };
}

/** Transactions of 100 puts: always to the same keys, or once to each of `count` keys. */
export function bulk(count: number | null): Call {
  // Field 2 of TxnRequest is a RequestOp, and field 2 of that a PutRequest.
  const nested = (inner: Buffer): Buffer =>
    Buffer.from([0x12, 0x80 | inner.length, inner.length >> 7, ...inner]);
  const operation = nested(nested(putMessage(256)));
  const message = Buffer.concat(Array.from({ length: 100 }, () => operation));
  const keyAt = operation.indexOf(keyOf(0));
  let first = 0;
  const next = (): Uint8Array | null => {
    if (count !== null && first >= count) return null;
    for (let at = 0; at < 100; at++)
      message.write(keyOf(first + at), at * operation.length + keyAt, "latin1");
    if (count !== null) first += 100;
    return message;
  };
  return { path: "/etcdserverpb.KV/Txn", next };
}

export function gets(serializable: boolean): Call {
  const message = encode(RangeRequest, RangeRequest.create({ key: Buffer.from(keyOf(0)), serializable }));
  return { path: "/etcdserverpb.KV/Range", next: () => message };
}

/** Linearizable reads of a key, or of a range. */
export function range(key: string, rangeEnd = ""): Call {
  const request = RangeRequest.create({ key: Buffer.from(key), rangeEnd: Buffer.from(rangeEnd) });
  const message = encode(RangeRequest, request);
  return { path: "/etcdserverpb.KV/Range", next: () => message };
}

export function grants(count: number): Call {
  const message = encode(LeaseGrantRequest, LeaseGrantRequest.create({ ttl: 3600 }));
  let left = count;
  return { path: "/etcdserverpb.Lease/LeaseGrant", next: () => (left-- > 0 ? message : null) };
}
