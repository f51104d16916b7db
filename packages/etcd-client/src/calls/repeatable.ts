/**
 * Classifies calls: which are read-only and safe to resend, which need a leader, and which must wait for earlier
 * watches to start.
 */

import {
  AlarmAction,
  type AlarmRequest,
  countersService,
  holdsService,
  kvService,
  leaseService,
  type Method,
  maintenanceService,
  type RequestOp,
  readOnlyPaths,
  type TxnRequest,
} from "@quorate/etcd-api";

/** Whether sending the request a second time does no harm, whatever became of the first. */
export function isRepeatable(method: Pick<Method, "path">, request: object): boolean {
  if (readOnlyPaths.has(method.path)) return true;
  if (method.path === kvService.methods.txn.path) return isReadOnlyTxn(request as TxnRequest);
  if (method.path === maintenanceService.methods.alarm.path)
    return (request as AlarmRequest).action === AlarmAction.GET;
  return false;
}

/** The methods that need a leader. The other lease and cluster methods are local, or must work without one. */
const leaderPaths: ReadonlySet<string> = new Set(
  [
    kvService.methods.range,
    kvService.methods.rangeStream,
    kvService.methods.put,
    kvService.methods.deleteRange,
    kvService.methods.txn,
    kvService.methods.compact,
    countersService.methods.add,
    leaseService.methods.leaseGrant,
    holdsService.methods.release,
    leaseService.methods.leaseRevoke,
    leaseService.methods.leaseTimeToLive,
  ].map(({ path }) => path),
);

/**
 * Whether the call needs a leader. A member without one would wait for seconds and then time out, which leaves the
 * outcome unknown; with this flag it rejects the call immediately.
 */
export function needsLeader(method: Pick<Method, "path">, request: object): boolean {
  return leaderPaths.has(method.path) && !("serializable" in request && request.serializable === true);
}

const keyPaths: ReadonlySet<string> = new Set(
  [
    kvService.methods.range,
    kvService.methods.rangeStream,
    kvService.methods.put,
    kvService.methods.deleteRange,
    kvService.methods.txn,
    countersService.methods.add,
    holdsService.methods.release,
    leaseService.methods.leaseRevoke,
    leaseService.methods.leaseTimeToLive,
  ].map(({ path }) => path),
);

/**
 * Whether a watch created before the call must see what follows it: its changes, or changes after what it reads. Stale
 * and historical reads do not depend on the present state.
 */
export function followsWatches(method: Pick<Method, "path">, request: object): boolean {
  if (!keyPaths.has(method.path)) return false;
  if ("serializable" in request && request.serializable === true) return false;
  return !("revision" in request && typeof request.revision === "number" && request.revision > 0);
}

function isReadOnlyTxn({ success, failure }: TxnRequest): boolean {
  return isReadOnly(success) && isReadOnly(failure);
}

/** Whether a branch of a transaction has no write, at any depth. */
export function isReadOnly(branch: readonly RequestOp[]): boolean {
  return branch.every(({ request }) => {
    if (request === null || request.case === "requestRange") return true;
    return request.case === "requestTxn" && isReadOnlyTxn(request.value);
  });
}
