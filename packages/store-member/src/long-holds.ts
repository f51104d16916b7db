/**
 * Recognizes the requests that take a *long hold*: a lock, a permit, a leadership or a role whose TTL exceeds the archive's outage limit.
 *
 * Every recipe, ours and etcd's, takes a hold by a conditional put on a lease. The client's maps, rate limits and finished schedules
 * use the same request for data that expire, and are known by their keys.
 */

import {
  type Operation,
  type OperationResponse,
  type PutRequest,
  type RangeRequest,
  rangeRequest,
  SortTarget,
} from "@quorate/store";

/** After any prefix; see `coordination/key-layout.ts` of the client. */
const mapEntry = /\/map\/[^/]+\/./s;
const otherData = /\/rate-limit\/[^/]+\/\d+-\d+\/|\/(stored-)?schedule\/.+\/state$/s;

/** Whether the branches that a transaction has run take a long hold. */
export function takesLongHold(
  request: Operation,
  response: OperationResponse | undefined,
  isLongLease: (id: bigint) => boolean,
  isConditional = false,
): boolean {
  if (request.kind === "put") return isConditional && isLongLease(request.lease) && !isExpiringData(request);
  if (request.kind !== "txn" || response?.kind !== "txn") return false;
  const hasCondition = isConditional || request.compare.length > 0 || request.guards !== undefined;
  return (response.succeeded ? request.success : request.failure).some((operation, at) =>
    takesLongHold(operation, response.responses[at], isLongLease, hasCondition),
  );
}

function isExpiringData({ key, lease }: PutRequest): boolean {
  const text = Buffer.from(key.buffer, key.byteOffset, key.length).toString("latin1");
  // A lock's name may contain "/map/" too, but a key in its queue ends with its lease.
  return otherData.test(text) || (mapEntry.test(text) && !text.endsWith(`/${lease.toString(16)}`));
}

/**
 * A waiter in a queue asks for the newest key that is older than its own. If a read shows that there is none, this returns the request
 * for the waiter's key; otherwise null.
 */
export function findFirstInQueue(
  request: Operation,
  response: OperationResponse | undefined,
): RangeRequest | null {
  if (request.kind === "txn" && response?.kind === "txn")
    return (response.succeeded ? request.success : request.failure).reduce<RangeRequest | null>(
      (found, operation, at) => found ?? findFirstInQueue(operation, response.responses[at]),
      null,
    );
  if (request.kind !== "range" || request.maxCreateRevision <= 0 || request.sortTarget !== SortTarget.create)
    return null;
  if (response?.kind !== "range" || response.kvs.length > 0) return null;
  const { key, rangeEnd } = request;
  const own = request.maxCreateRevision + 1;
  return rangeRequest({ key, rangeEnd, minCreateRevision: own, maxCreateRevision: own, limit: 1 });
}
