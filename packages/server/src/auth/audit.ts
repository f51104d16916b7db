/**
 * Audit records: one for each denied request, and one for each administrative request with its outcome. A record is
 * built field by field from names and key ranges, and never contains values, passwords or tokens.
 */

import type * as etcd from "@quorate/etcd-api";
import type { IdentityProof } from "@quorate/rpc";

/** The names and key ranges of a request, for the audit log. Never values or secrets. */
export type AuditFields = Readonly<Record<string, string | number | boolean>>;

/** The outcome of a request: `ok`, or its gRPC status and etcd's message. */
export type AuditOutcome = "ok" | { readonly code: number; readonly text: string };

/**
 * An audit record. Keys are text, or Base64 with the prefix `base64:` if not valid UTF-8. Long keys are truncated.
 */
export type AuditRecord = {
  readonly event: "denied" | "admin";
  /** Null for an anonymous caller. */
  readonly user: string | null;
  /** How the caller was authenticated. */
  readonly by: IdentityProof | null;
  /** The common name of the client certificate, or null without one. */
  readonly certificate: string | null;
  /** Name of the method: `etcdserverpb.KV/Put`. */
  readonly method: string;
  /** The subject of the request: keys, user and role names, IDs. Never values. */
  readonly what: AuditFields;
  readonly outcome: AuditOutcome;
  /** `address:port`. */
  readonly peer: string;
  /** `http` stands for another API, such as Consul's. */
  readonly via: "grpc" | "gateway" | "http";
  /** The trace ID from the client's `traceparent` (W3C Trace Context), or null. */
  readonly traceId: string | null;
};

/** Receives audit records. It must not throw. */
export type AuditSink = (record: AuditRecord) => void;

/** The number of a transaction's operations that are listed. Further ones are only counted. */
const operationsMax = 8;
/** Longest text in a record, in characters. */
const textLengthMax = 256;

/** Formats a record and its time as one line, without a line ending. */
export function auditLine(record: AuditRecord, at: Date): string {
  const { outcome, traceId, ...rest } = record;
  return JSON.stringify({
    ts: at.toISOString(),
    ...rest,
    ...(outcome === "ok" ? { outcome } : { outcome: "refused", code: outcome.code, error: outcome.text }),
    ...(traceId === null ? {} : { trace_id: traceId }),
  });
}

/** Truncates client-supplied text for a record. */
export function shownText(text: string): string {
  return text.length <= textLengthMax ? text : `${text.slice(0, textLengthMax)}… (${text.length} characters)`;
}

/** Formats and truncates a key for a record. */
export function shownKey(key: Uint8Array): string {
  const cut = key.length <= textLengthMax ? key : key.subarray(0, textLengthMax);
  const bytes = Buffer.from(cut.buffer, cut.byteOffset, cut.length);
  const text = bytes.toString("utf8");
  const isText = Buffer.from(text).equals(bytes);
  const shown = isText ? text : `base64:${bytes.toString("base64")}`;
  return cut.length === key.length ? shown : `${shown}… (${key.length} bytes)`;
}

/** Returns the trace ID of a `traceparent` header, or null if the header is missing or invalid. */
export function traceIdOf(traceparent: string | null): string | null {
  return traceparent === null
    ? null
    : (/^[0-9a-f]{2}-([0-9a-f]{32})-[0-9a-f]{16}-[0-9a-f]{2}/.exec(traceparent)?.[1] ?? null);
}

type KeyRange = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array };

/** Describes a key or a key range. */
export function describeRange({ key, rangeEnd }: KeyRange): AuditFields {
  return rangeEnd.length === 0
    ? { key: shownKey(key) }
    : {
        key: shownKey(key),
        rangeEnd: rangeEnd.length === 1 && rangeEnd[0] === 0 ? "\0" : shownKey(rangeEnd),
      };
}

/** Describes the keys of a transaction: `compare a; put a; range [b, c)`. */
export function describeTxn(txn: etcd.TxnRequest): AuditFields {
  const { compare, success, failure } = txn;
  const first = <Item>(items: readonly Item[]): readonly Item[] => items.slice(0, operationsMax);
  const named = [
    ...first(compare).map((each) => `compare ${rangeText(each)}`),
    ...operationsOf([...first(success), ...first(failure)]),
  ];
  return listOperations(first(named), compare.length + success.length + failure.length);
}

/** Describes the keys of additions to counters: `add a; add b`. */
export function describeAdditions({
  additions,
}: {
  readonly additions: readonly etcd.Addition[];
}): AuditFields {
  const named = additions.slice(0, operationsMax).map(({ key }) => `add ${shownKey(key)}`);
  return listOperations(named, additions.length);
}

function listOperations(named: readonly string[], count: number): AuditFields {
  const surplus = count - operationsMax;
  const operations = named.join("; ");
  return { operations: surplus > 0 ? `${operations}; … (${surplus} more)` : operations };
}

function operationsOf(operations: readonly etcd.RequestOp[]): string[] {
  return operations.map(({ request }) => {
    switch (request?.case) {
      case "requestRange":
        return `range ${rangeText(request.value)}`;
      case "requestPut":
        return `put ${shownKey(request.value.key)}`;
      case "requestDeleteRange":
        return `delete ${rangeText(request.value)}`;
      case "requestTxn":
        return "txn";
      default:
        return "nothing";
    }
  });
}

function rangeText({ key, rangeEnd }: KeyRange): string {
  return rangeEnd.length === 0 ? shownKey(key) : `[${shownKey(key)}, ${shownKey(rangeEnd)})`;
}
