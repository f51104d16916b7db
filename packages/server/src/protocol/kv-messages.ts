/**
 * Converts KV requests to store commands, and store results to KV responses, without copying bytes.
 *
 * Request bytes stay views of the received data: encoding a command copies them, and a read ends with its call.
 */

import type * as etcd from "@quorate/etcd-api";
import {
  type Compare,
  CompareTarget,
  type DeleteRangeRequest,
  type DeleteRangeResponse,
  type Operation,
  type OperationResponse,
  type PutRequest,
  type PutResponse,
  type RangeRequest,
  type RangeResponse,
  type TxnRequest,
  type TxnResponse,
} from "@quorate/store";

const noBytes = new Uint8Array(0);

/** Converts a Range, without the fields that only the server uses. */
export function toStoreRange(request: etcd.RangeRequest): RangeRequest {
  return {
    kind: "range",
    key: request.key,
    rangeEnd: request.rangeEnd,
    limit: request.limit,
    revision: request.revision,
    sortOrder: request.sortOrder,
    sortTarget: request.sortTarget,
    keysOnly: request.keysOnly,
    countOnly: request.countOnly,
    minModRevision: request.minModRevision,
    maxModRevision: request.maxModRevision,
    minCreateRevision: request.minCreateRevision,
    maxCreateRevision: request.maxCreateRevision,
  };
}

/** A Put. */
export function toStorePut(request: etcd.PutRequest): PutRequest {
  return {
    kind: "put",
    key: request.key,
    value: request.value,
    lease: request.lease,
    prevKv: request.prevKv,
    ignoreValue: request.ignoreValue,
    ignoreLease: request.ignoreLease,
  };
}

/** A DeleteRange. */
export function toStoreDelete(request: etcd.DeleteRangeRequest): DeleteRangeRequest {
  return { kind: "delete-range", key: request.key, rangeEnd: request.rangeEnd, prevKv: request.prevKv };
}

/** A Txn. */
export function toStoreTxn(request: etcd.TxnRequest): TxnRequest {
  return {
    kind: "txn",
    compare: request.compare.map(toStoreCompare),
    success: request.success.map(toStoreOperation),
    failure: request.failure.map(toStoreOperation),
  };
}

/** Whether every operation is a serializable range. As in etcd, true for an empty transaction. */
export function isSerializableTxn(request: etcd.TxnRequest): boolean {
  return request.success.every(isSerializable) && request.failure.every(isSerializable);
}

function isSerializable({ request }: etcd.RequestOp): boolean {
  return request !== null && request.case === "requestRange" && request.value.serializable;
}

function toStoreOperation({ request }: etcd.RequestOp): Operation {
  switch (request?.case) {
    case "requestRange":
      return toStoreRange(request.value);
    case "requestPut":
      return toStorePut(request.value);
    case "requestDeleteRange":
      return toStoreDelete(request.value);
    case "requestTxn":
      return toStoreTxn(request.value);
    default:
      return { kind: "empty" };
  }
}

/** An operand that is not of the target's kind counts as zero, as in etcd. */
function toStoreCompare({ result, target, key, rangeEnd, targetUnion }: etcd.Compare): Compare {
  let number = 0;
  let value: Uint8Array = noBytes;
  let lease = 0n;
  switch (targetUnion?.case) {
    case "version":
      if (target === CompareTarget.version) number = targetUnion.value;
      break;
    case "createRevision":
      if (target === CompareTarget.create) number = targetUnion.value;
      break;
    case "modRevision":
      if (target === CompareTarget.mod) number = targetUnion.value;
      break;
    case "value":
      value = targetUnion.value;
      break;
    case "lease":
      lease = targetUnion.value;
      break;
    default:
  }
  return { result, target, key, rangeEnd, number, value, lease };
}

type Header = etcd.ResponseHeader;

/** Builds the response of Range. */
export function rangeResponse(header: Header, response: RangeResponse): etcd.RangeResponse {
  return { header, kvs: response.kvs, more: response.more, count: response.count };
}

/** Builds the response of Put. */
export function putResponse(header: Header, response: PutResponse): etcd.PutResponse {
  return { header, prevKv: response.prevKv };
}

/** Builds the response of DeleteRange. */
export function deleteResponse(header: Header, response: DeleteRangeResponse): etcd.DeleteRangeResponse {
  return { header, deleted: response.deleted, prevKvs: response.prevKvs };
}

/** Builds the response of Txn. */
export function txnResponse(header: Header, response: TxnResponse): etcd.TxnResponse {
  return { header, succeeded: response.succeeded, responses: response.responses.map(operationResponse) };
}

function operationResponse(response: OperationResponse): etcd.ResponseOp {
  const header = innerHeader(response.revision);
  switch (response.kind) {
    case "range":
      return { response: { case: "responseRange", value: rangeResponse(header, response) } };
    case "put":
      return { response: { case: "responsePut", value: putResponse(header, response) } };
    case "delete-range":
      return { response: { case: "responseDeleteRange", value: deleteResponse(header, response) } };
    case "txn":
      return { response: { case: "responseTxn", value: txnResponse(header, response) } };
  }
}

/** Inside a transaction, a header holds only the revision. */
function innerHeader(revision: number): Header {
  return { clusterId: 0n, memberId: 0n, revision, raftTerm: 0, lostUntilMs: 0 };
}
