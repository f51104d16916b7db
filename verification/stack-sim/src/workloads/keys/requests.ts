/**
 * Moves the requests of the simulator's grammar below a prefix, and sends them through the client's public methods.
 */

import {
  type CallOptions,
  type Client,
  type Operation as ClientOperation,
  compare,
  type DeleteResult,
  type KeyValue,
  op,
  type PutOptions,
  type PutResult,
  prefixEnd,
  type RangeOptions,
  type RangeResult,
  type Selection,
  type TxnResult,
} from "@quorate/client";
import { kvService, RangeRequest as WireRange } from "@quorate/etcd-api";
import { bytesOf, textOf } from "@quorate/sim";
import type { Compare, OperationResponse, PutRequest, RangeRequest, TxnRequest } from "@quorate/store";
import { type Request, unreported } from "./call-check.ts";

type Range = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array };
type Operations = readonly ClientOperation<OperationResponse>[];

/** A range below a prefix. The empty key stays empty, and so stays invalid. */
export function scopeRange<Scoped extends Range>(prefix: string, range: Scoped): Scoped {
  const scope = (key: Uint8Array): Uint8Array => (key.length === 0 ? key : bytesOf(prefix + textOf(key)));
  const rangeEnd = textOf(range.rangeEnd) === "\0" ? prefixEnd(bytesOf(prefix)) : scope(range.rangeEnd);
  return { ...range, key: scope(range.key), rangeEnd };
}

/** A request below a prefix, with a sort order that the client's options can express. */
export function scopeRequest(prefix: string, request: Request): Request {
  switch (request.kind) {
    case "put":
      return { ...request, key: scopeRange(prefix, { ...request, rangeEnd: bytesOf("") }).key };
    case "delete-range":
      return scopeRange(prefix, request);
    case "range": {
      const ascending = request.sortTarget === 0 ? 0 : 1;
      return { ...scopeRange(prefix, request), sortOrder: request.sortOrder === 2 ? 2 : ascending };
    }
    case "txn":
      return {
        ...request,
        compare: request.compare.map((condition) => scopeRange(prefix, condition)),
        success: request.success.map((inner) => scopeRequest(prefix, inner as Request)),
        failure: request.failure.map((inner) => scopeRequest(prefix, inner as Request)),
      };
  }
}

export function selectionOf({ key, rangeEnd }: Range): Selection {
  if (rangeEnd.length === 0) return { key };
  return textOf(prefixEnd(key)) === textOf(rangeEnd) ? { prefix: key } : { from: key, to: rangeEnd };
}

export type SendOptions = CallOptions & { readonly serializable?: boolean };

/** Sends a request with `put`, `delete`, `range` or `txn`. */
export async function send(
  client: Client,
  request: Request,
  options: SendOptions,
): Promise<OperationResponse> {
  const { serializable = false, ...call } = options;
  switch (request.kind) {
    case "put":
      return ofPut(await client.put(request.key, request.value, { ...putOptions(request), ...call }));
    case "delete-range":
      return ofDelete(await client.delete(selectionOf(request), { withPrevious: request.prevKv, ...call }));
    case "range":
      return ofRange(await client.range(selectionOf(request), { ...rangeOptions(request), ...options }));
    case "txn":
      return ofTxn(await buildTxn(client, request, serializable).commit(call));
  }
}

/** Reads with `get`, `count` or `iterate`. The request may have only a revision, `countOnly` and `keysOnly`. */
export async function readSimply(
  client: Client,
  request: RangeRequest,
  pageSize: number,
): Promise<OperationResponse> {
  const { revision, keysOnly } = request;
  const selection = selectionOf(request);
  const response = { kind: "range", revision: unreported, more: false } as const;
  if (request.countOnly) return { ...response, kvs: [], count: await client.count(selection, { revision }) };
  const kvs: KeyValue[] = [];
  if ("key" in selection && !keysOnly) {
    const found = await client.get(selection.key, { revision });
    if (found !== null) kvs.push(found);
  } else {
    for await (const keyValue of client.iterate(selection, { revision, keysOnly, pageSize }))
      kvs.push(keyValue);
  }
  return { ...response, kvs, count: kvs.length };
}

/** Reads with RangeStream and merges the messages. */
export async function readStream(
  client: Client,
  { kind, ...fields }: RangeRequest,
  options: SendOptions,
): Promise<OperationResponse> {
  const { serializable = false, ...call } = options;
  const request = { ...WireRange.create(), ...fields, serializable };
  let merged = { kind, revision: unreported, kvs: [], more: false, count: 0 } as RangeResponse;
  const parts = client.rpcStream(kvService.methods.rangeStream, request, call);
  for await (const { rangeResponse } of parts) {
    if (rangeResponse === null) continue;
    const { header, kvs, more, count } = rangeResponse;
    merged = { kind, revision: header?.revision ?? unreported, kvs: [...merged.kvs, ...kvs], more, count };
  }
  return merged;
}

type RangeResponse = Extract<OperationResponse, { readonly kind: "range" }>;

function buildTxn(client: Client, request: TxnRequest, serializable: boolean) {
  const convert = (operations: TxnRequest["success"]): Operations =>
    operations.map((inner) => toOperation(client, inner as Request, serializable));
  return client
    .txn()
    .if(...request.compare.map(toComparison))
    .do(...convert(request.success))
    .else(...convert(request.failure));
}

function toOperation(client: Client, request: Request, serializable: boolean): Operations[number] {
  const mapped = <Result>(
    operation: ClientOperation<Result>,
    convert: (result: Result) => OperationResponse,
  ): Operations[number] => ({
    request: operation.request,
    read: (response) => convert(operation.read(response)),
  });
  switch (request.kind) {
    case "put":
      return mapped(op.put(request.key, request.value, putOptions(request)), ofPut);
    case "delete-range":
      return mapped(op.delete(selectionOf(request), { withPrevious: request.prevKv }), ofDelete);
    case "range":
      return mapped(op.range(selectionOf(request), { ...rangeOptions(request), serializable }), ofRange);
    case "txn":
      return mapped(buildTxn(client, request, serializable).nested(), ofTxn);
  }
}

// In the order of the protocol's numbers.
const operators = ["equals", "greaterThan", "lessThan", "notEquals"] as const;
const numericTargets = ["version", "createRevision", "modRevision"] as const;
const sortTargets = ["key", ...numericTargets, "value"] as const;

function toComparison(condition: Compare) {
  const selection = selectionOf(condition);
  const operator = operators[condition.result] ?? "equals";
  const target = numericTargets[condition.target];
  if (target !== undefined) return compare[target](selection)[operator](condition.number);
  return condition.target === 3
    ? compare.value(selection)[operator](condition.value)
    : compare.lease(selection)[operator](condition.lease);
}

function putOptions({ lease, prevKv, ignoreValue, ignoreLease }: PutRequest): PutOptions {
  return { lease, withPrevious: prevKv, keepValue: ignoreValue, keepLease: ignoreLease };
}

function rangeOptions(request: RangeRequest): RangeOptions {
  const { kind: _kind, key: _key, rangeEnd: _rangeEnd, sortOrder, sortTarget, ...same } = request;
  return {
    ...same,
    sortBy: sortTargets[sortTarget] ?? "key",
    order: sortOrder === 2 ? "descending" : "ascending",
  };
}

function ofPut({ revision, previous }: PutResult): OperationResponse {
  return { kind: "put", revision, prevKv: previous };
}

function ofDelete({ revision, deleted, previous }: DeleteResult): OperationResponse {
  return { kind: "delete-range", revision, deleted, prevKvs: previous };
}

function ofRange({ revision, keyValues, more, count }: RangeResult): OperationResponse {
  return { kind: "range", revision, kvs: keyValues, more, count };
}

function ofTxn({ revision, succeeded, results }: TxnResult<Operations, Operations>): OperationResponse {
  return { kind: "txn", revision, succeeded, responses: results };
}
