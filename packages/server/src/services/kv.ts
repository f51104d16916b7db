/**
 * etcdserverpb.KV.
 */

import { RowMemory } from "@quorate/budget";
import type * as etcd from "@quorate/etcd-api";
import {
  archivedWriteMetadata,
  keptRevisionsMetadata,
  kvService,
  lostBatchesOperand,
  lostRevisionOperand,
} from "@quorate/etcd-api";
import type { Router } from "@quorate/rpc";
import {
  type Compare,
  CompareTarget,
  isReadOnlyTxn,
  type RangeResponse,
  type Response,
  type Store,
  type TxnRequest,
  txnOperationsMax,
} from "@quorate/store";
import { etcdError } from "../protocol/error-table.ts";
import {
  deleteResponse,
  isSerializableTxn,
  putResponse,
  rangeResponse,
  toStoreDelete,
  toStorePut,
  toStoreRange,
  toStoreTxn,
  txnResponse,
} from "../protocol/kv-messages.ts";
import { ofKind, type ServerCore } from "./core.ts";
import type { LeaderGuard } from "./leader-guard.ts";
import { rangeStream } from "./range-stream.ts";
import { foldTxn, unfolded } from "./wide-txn.ts";

/** Registers the service. */
export function registerKv(router: Router, core: ServerCore, guard: LeaderGuard): void {
  const { methods } = kvService;
  const { storeMember } = core;
  const ofRange = (response: RangeResponse) => rangeResponse(core.header(response.revision), response);
  const ofPut = (response: Response) => putResponse(core.header(response.revision), ofKind("put", response));

  router.unary(methods.range, (request, context) => {
    const consistency = request.serializable ? "serializable" : "linearizable";
    const storeRequest = toStoreRange(request);
    if (request.rangeEnd.length > 0 && context.account !== undefined)
      context.account.rowMemory = new RowMemory();
    return core.respond(context, (options) => storeMember.range(storeRequest, consistency, options), ofRange);
  });

  router.serverStream(methods.rangeStream, (request, context, sink) =>
    guard.run(context, (guarded) => rangeStream(core, request, guarded, sink)),
  );
  router.unary(methods.put, (request, context) => {
    const command = toStorePut(request);
    return core.respond(context, (options) => storeMember.execute(command, options), ofPut);
  });

  router.unary(methods.deleteRange, async (request, context) => {
    const command = toStoreDelete(request);
    const response = await core.asCaller(context, (options) => storeMember.execute(command, options));
    return deleteResponse(core.header(response.revision), ofKind("delete-range", response));
  });

  router.unary(methods.txn, async (request, context) => {
    const operationsMax = core.settings.txnOpsMax;
    // The store enforces its own limit. A request far above it is rejected before conversion.
    const isFitting =
      operationsMax === txnOperationsMax ? longestOf(request) <= operationsMax : fits(request, operationsMax);
    if (!isFitting) throw etcdError("tooManyOperations");
    let given = toStoreTxn(request);
    if (given.compare.some(namesLoss)) {
      if (storeMember.start.isPending) await storeMember.confirm(core.callOptions(context));
      given = withLoss(given, storeMember.store);
    }
    const { request: storeRequest, unfold } =
      operationsMax > txnOperationsMax ? foldTxn(given) : unfolded(given);
    if (!isReadOnlyTxn(storeRequest)) {
      const response = await core.asCaller(context, (options) => storeMember.execute(storeRequest, options));
      const gate = storeMember.archiveGate;
      if (
        gate !== null &&
        ofKind("txn", response).succeeded &&
        context.metadata(archivedWriteMetadata) === "true"
      )
        await gate.untilArchived(response.revision, {
          timeoutMs: Math.min(context.timeoutMs ?? Infinity, core.requestTimeoutMs),
        });
      return txnResponse(core.header(response.revision), unfold(ofKind("txn", response)));
    }
    const consistency = isSerializableTxn(request) ? "serializable" : "linearizable";
    const response = await core.asCaller(context, (options) =>
      storeMember.readTxn(storeRequest, consistency, options),
    );
    return txnResponse(core.header(response.revision), unfold(response));
  });

  router.unary(methods.compact, async (request, context) => {
    const kept = Number(context.metadata(keptRevisionsMetadata));
    const latest =
      kept > 0
        ? storeMember.store.measureHistory((history) => history.revisionBefore(Math.ceil(kept)))
        : null;
    if (latest === 0) throw etcdError("compacted");
    const revision = Math.min(request.revision, latest ?? request.revision);
    const response = await core.asCaller(context, (options) =>
      storeMember.compact(revision, request.physical, options),
    );
    return { header: core.header(response.revision) };
  });
}

function namesLoss({ target, number }: Compare): boolean {
  const isRevision = target === CompareTarget.mod || target === CompareTarget.create;
  return isRevision && (number === lostRevisionOperand || number === lostBatchesOperand);
}

/** The log gets ordinary comparisons. What the store has lost does not change while a cluster serves. */
function withLoss(request: TxnRequest, store: Store): TxnRequest {
  const resolve = (one: Compare): Compare => {
    if (one.number === lostRevisionOperand) return { ...one, number: store.startRecord.lostRevision };
    return store.hasLostBatches ? { ...one, number: Number.MAX_SAFE_INTEGER } : one;
  };
  return { ...request, compare: request.compare.map((one) => (namesLoss(one) ? resolve(one) : one)) };
}

/** Whether no list is longer than allowed; a nested transaction gets what its parents' longest left over. */
function fits(request: etcd.TxnRequest, operationsMax: number): boolean {
  const longest = longestOf(request);
  if (longest > operationsMax) return false;
  const isFitting = ({ request: operation }: etcd.RequestOp): boolean =>
    operation?.case !== "requestTxn" || fits(operation.value, operationsMax - longest);
  return request.success.every(isFitting) && request.failure.every(isFitting);
}

function longestOf({ compare, success, failure }: etcd.TxnRequest): number {
  return Math.max(compare.length, success.length, failure.length);
}
