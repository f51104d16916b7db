/**
 * The queue behind distributed locks and leader elections. Each contender puts a key `<name>/<lease>`, and the oldest
 * key wins. Every other contender waits for the deletion of the key just before its own, so one deletion wakes one
 * waiter.
 *
 * The keys are the same as etcd's, so users of this service and users of client-side recipes exclude each other.
 *
 * Calls with the same name and lease share a key, as when a client retries. Only the call that created the key deletes
 * it on failure, and only while it is unmodified. Any other call rewrites the key before it reports success, and joins
 * the queue again if the key was deleted first. So a call must learn whether it created the key, even after it has ended.
 */

import { MemberError } from "@quorate/member";
import type { CallContext } from "@quorate/rpc";
import { RpcCode, RpcError } from "@quorate/rpc";
import {
  type Command,
  CompareTarget,
  compare,
  deleteRangeRequest,
  type KeyValue,
  type OperationResponse,
  putRequest,
  type RangeRequest,
  rangeRequest,
  SortOrder,
  SortTarget,
  systemPrincipal,
  type TxnRequest,
  type TxnResponse,
  txnRequest,
} from "@quorate/store";
import { etcdError } from "../protocol/error-table.ts";
import { ofKind, type ServerCore } from "./core.ts";
import { KeyWatch, throwIfAborted } from "./key-watch.ts";

/** The TTL of the lease granted to a contender that brings none. It is never renewed. */
const ownLeaseSeconds = 60;
/** How long a member waits to learn whether a contender's key was created. */
const outcomeWaitMs = 600_000;
const leaveRetryMs = 500;

/** The create revisions of the keys that each server has recently granted. No call deletes them, so a repeated call writes nothing. */
const grantedKeys = new WeakMap<ServerCore, Set<number>>();
const grantedKeysMax = 4096;

/** A contender. */
export type Contender = {
  readonly key: Uint8Array;
  readonly lease: bigint;
  /** Revision at which the key was made: its place in the queue, and a fencing token. */
  readonly createRevision: number;
  /** Value that the key had when it was there already; null if this call made it. */
  readonly formerValue: Uint8Array | null;
  /** Whether another call created the key, and may still delete it when it fails. */
  readonly isAtRisk: boolean;
  /** Whether the lease was made by this call. */
  readonly hasOwnLease: boolean;
  /** The store's revision when the contender entered. */
  readonly enteredRevision: number;
  /** Whether it was first in the queue when it entered. */
  readonly isFirst: boolean;
};

/** Returns the prefix of the contenders' keys for a name. */
export function queuePrefix(name: Uint8Array): Uint8Array {
  // A copy: a waiting call outlives the message that it came with.
  const prefix = new Uint8Array(name.length + 1);
  prefix.set(name);
  prefix[name.length] = 0x2f;
  return prefix;
}

/** Returns the end of the contenders' key range: the prefix with its slash incremented. */
export function queueEnd(prefix: Uint8Array): Uint8Array {
  const end = prefix.slice();
  end[end.length - 1] = 0x30;
  return end;
}

/** Returns the request that reads the oldest contender. */
export function firstContender(prefix: Uint8Array): RangeRequest {
  return rangeRequest({
    key: prefix,
    rangeEnd: queueEnd(prefix),
    limit: 1,
    sortOrder: SortOrder.ascend,
    sortTarget: SortTarget.create,
  });
}

/** A request for the first position in a queue. */
export type QueueRequest = {
  readonly prefix: Uint8Array;
  /** 0 is replaced by a new lease with a TTL of 60 s. */
  readonly lease: bigint;
  /** Null keeps the value of an existing key. */
  readonly value: Uint8Array | null;
  /** The error if the key expires or is deleted. */
  readonly lost: RpcError;
};

/**
 * Joins a queue and waits. Returns the contender, and a revision at which it was first.
 * @throws {RpcError} `lost`; the abort reason if the call is cancelled
 */
export async function acquireFirst(
  core: ServerCore,
  { prefix, lease, value, lost }: QueueRequest,
  context: CallContext,
): Promise<{ readonly contender: Contender; readonly revision: number }> {
  const join = (): Promise<Contender> =>
    inTime(core, joinQueue(core, prefix, lease, value ?? new Uint8Array(0), context), context);
  for (let contender = await join(); ;) {
    try {
      const revision = contender.isFirst
        ? contender.enteredRevision
        : await waitUntilFirst(core, prefix, contender, context);
      throwIfAborted(context.signal);
      if (revision !== null && (await adopt(core, contender, value, context))) {
        noteGranted(core, contender);
        return { contender, revision };
      }
      if (contender.formerValue === null) throw lost;
    } catch (error) {
      await leaveQueue(core, contender);
      throw error;
    }
    throwIfAborted(context.signal);
    contender = await join().catch((error: unknown) => {
      throw error === etcdError("leaseNotFound") ? lost : error;
    });
  }
}

/** Rewrites a key that another call created, if it is at risk or has another value. Returns false if the key is gone. */
async function adopt(
  core: ServerCore,
  { key, lease, createRevision, formerValue, isAtRisk }: Contender,
  value: Uint8Array | null,
  context: CallContext,
): Promise<boolean> {
  if (formerValue === null) return true;
  if (!isAtRisk && (value === null || Buffer.compare(formerValue, value) === 0)) return true;
  const put = putRequest({ key, value: value ?? formerValue, lease });
  return (await execute(core, context, ifStill(key, createRevision, { success: [put] }))).succeeded;
}

function noteGranted(core: ServerCore, { createRevision }: Contender): void {
  const granted = grantedKeys.get(core) ?? new Set();
  grantedKeys.set(core, granted.add(createRevision));
  if (granted.size > grantedKeysMax) granted.delete(granted.values().next().value as number);
}

/** Fails at the request's timeout. A contender that joins later leaves the queue at once. */
function inTime(core: ServerCore, joining: Promise<Contender>, context: CallContext): Promise<Contender> {
  return new Promise((resolve, reject) => {
    const giveUp = (): void => {
      reject(etcdError("timedOut"));
      joining.then((contender) => leaveQueue(core, contender)).catch(() => undefined);
    };
    const timeoutMs = Math.min(context.timeoutMs ?? Number.POSITIVE_INFINITY, core.requestTimeoutMs);
    joining.finally(core.clock.setTimer(giveUp, timeoutMs)).then(resolve, reject);
  });
}

/** Puts a contender's key, unless it exists. */
async function joinQueue(
  core: ServerCore,
  prefix: Uint8Array,
  givenLease: bigint,
  value: Uint8Array,
  context: CallContext,
): Promise<Contender> {
  const hasOwnLease = givenLease === 0n;
  const lease = hasOwnLease ? await grantOwnLease(core, context) : givenLease;
  const key = Buffer.concat([prefix, Buffer.from(lease.toString(16))]);
  const first = { ...firstContender(prefix), keysOnly: true };
  const command = txnRequest({
    compare: [compare({ key, target: CompareTarget.create })],
    success: [putRequest({ key, value, lease }), first],
    failure: [rangeRequest({ key }), first],
  });
  // The proposal may outlive the call, so it uses neither the call's account nor a place in the window of writes.
  const response = await core.asCaller(context, (options) =>
    core.storeMember.execute(command, { ...options, account: undefined, timeoutMs: outcomeWaitMs }),
  );
  const entered = ofKind("txn", response);
  const [mine, owner] = entered.responses;
  const former = entered.succeeded ? null : (rowsOf(mine)[0] as KeyValue);
  const createRevision = former?.createRevision ?? entered.revision;
  const isFirst = rowsOf(owner)[0]?.createRevision === createRevision;
  return {
    key,
    lease,
    createRevision,
    formerValue: former?.value ?? null,
    isAtRisk: former?.version === 1 && grantedKeys.get(core)?.has(createRevision) !== true,
    hasOwnLease,
    enteredRevision: entered.revision,
    isFirst,
  };
}

async function grantOwnLease(core: ServerCore, context: CallContext): Promise<bigint> {
  const response = await core.asCaller(context, (options) =>
    core.storeMember.grantLease(0n, ownLeaseSeconds, options),
  );
  return ofKind("lease-grant", response).id;
}

/**
 * Waits until a contender is first in the queue, and returns the revision at which it was; null if its key is gone.
 * @throws the abort reason if the call is cancelled
 */
async function waitUntilFirst(
  core: ServerCore,
  prefix: Uint8Array,
  contender: Contender,
  context: CallContext,
): Promise<number | null> {
  const { key, createRevision } = contender;
  const { signal } = context;
  const last = rangeRequest({
    key: prefix,
    rangeEnd: queueEnd(prefix),
    limit: 1,
    sortOrder: SortOrder.descend,
    sortTarget: SortTarget.create,
    maxCreateRevision: createRevision - 1,
  });
  const look = txnRequest({ success: [last, rangeRequest({ key })] });
  for (;;) {
    throwIfAborted(signal);
    // The client's timeout does not apply: the read takes milliseconds, and the signal covers cancellation.
    const { revision, responses } = await core.asCaller(context, (options) =>
      core.storeMember.readTxn(look, "linearizable", { ...options, timeoutMs: core.requestTimeoutMs }),
    );
    const [before, mine] = responses;
    if (rowsOf(mine)[0]?.createRevision !== createRevision) return null;
    const predecessor = rowsOf(before)[0];
    if (predecessor === undefined) return revision;
    // Watch the contender's own key too, so that it notices at once when it is deleted.
    await deletionOf(core, [predecessor.key.slice(), key], revision + 1, context);
  }
}

async function deletionOf(
  core: ServerCore,
  keys: readonly Uint8Array[],
  startRevision: number,
  context: CallContext,
): Promise<void> {
  const noBytes = new Uint8Array(0);
  const requests = keys.map((key) => ({ key, rangeEnd: noBytes, startRevision, noPut: true }));
  const watch = new KeyWatch(core, requests, context);
  try {
    await watch.next();
  } finally {
    watch.close();
  }
}

/**
 * Undoes what {@link joinQueue} did in this call; anything left expires with its lease. It runs as the cluster, so
 * that a client that lost its permission while waiting does not block the queue.
 */
async function leaveQueue(core: ServerCore, contender: Contender): Promise<void> {
  const { key, lease, createRevision, formerValue, hasOwnLease } = contender;
  if (formerValue !== null) return;
  const isUnmodified = compare({ key, target: CompareTarget.mod, number: createRevision });
  const command = hasOwnLease
    ? ({ kind: "lease-revoke", id: lease } as const)
    : txnRequest({ compare: [isUnmodified], success: [deleteRangeRequest({ key })] });
  await cleanUp(core, command);
}

/** Resolves after the first attempt. The command is repeated in the background until it is applied or the member stops. */
async function cleanUp(core: ServerCore, command: Command): Promise<void> {
  try {
    await core.storeMember.execute(command, { timeoutMs: core.requestTimeoutMs, principal: systemPrincipal });
  } catch (error) {
    if (error instanceof MemberError && !["stopped", "failed", "removed"].includes(error.code))
      core.clock.setTimer(() => void cleanUp(core, command), leaveRetryMs);
  }
}

/** A transaction that runs its `success` only if a key is still the one that was made at a revision. */
export function ifStill(
  key: Uint8Array,
  createRevision: number,
  operations: Pick<TxnRequest, "success">,
): TxnRequest {
  const isSame = compare({ key, target: CompareTarget.create, number: createRevision });
  return txnRequest({ ...operations, compare: [isSame] });
}

/** Executes a transaction. */
export async function execute(
  core: ServerCore,
  context: CallContext,
  request: Partial<TxnRequest>,
): Promise<TxnResponse> {
  const command = txnRequest(request);
  return ofKind("txn", await core.asCaller(context, (options) => core.storeMember.execute(command, options)));
}

/** Rows of a range inside of a transaction. */
export function rowsOf(response: OperationResponse | undefined): readonly KeyValue[] {
  return response?.kind === "range" ? response.kvs : [];
}

/** An error of the recipes, which etcd's service passes on without a code. */
export function queueError(text: string): RpcError {
  return new RpcError(RpcCode.unknown, text);
}
