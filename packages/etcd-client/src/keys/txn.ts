/**
 * Transactions: comparisons select one of two branches, which runs atomically at one revision.
 *
 * A failed guard would select `else`. So a transaction that writes there is *fenced*: it is sent inside another one, which has only the
 * guards as its conditions. A transaction that contains a fenced one is fenced too, so that its rejection means that nothing was written.
 */

import {
  Compare,
  CompareResult,
  CompareTarget,
  kvService,
  type RequestOp,
  type ResponseOp,
  TxnRequest,
  type TxnResponse,
} from "@quorate/etcd-api";
import { checkOptions } from "../arguments.ts";
import {
  archivedWrite,
  type Caller,
  type CallOptions,
  callRules,
  type InnerOptions,
} from "../calls/caller.ts";
import { isReadOnly } from "../calls/repeatable.ts";
import { ClientError } from "../client-error.ts";
import { lossCodeOf } from "./guard.ts";
import { expect, type Operation, op, type Results, revisionOf } from "./operation.ts";
import { type Bytes, keyId, type Selection, toBytes, toWireRange } from "./selection.ts";

type Operations = readonly Operation<unknown>[];

/** The result of a transaction: which branch ran, and the result of each of its operations. */
export type TxnResult<Then extends Operations, Else extends Operations> = {
  /** Revision of this write, or of the store if nothing was written. */
  readonly revision: number;
} & (
  | { readonly succeeded: true; readonly results: Results<Then> }
  | { readonly succeeded: false; readonly results: Results<Else> }
);

/** An immutable transaction builder. Every method returns a new transaction. */
export class Txn<Then extends Operations = readonly [], Else extends Operations = readonly []> {
  private readonly caller: Caller;
  private readonly compares: readonly Compare[];
  private readonly success: Then;
  private readonly failure: Else;

  constructor(caller: Caller, compares: readonly Compare[], then: Then, otherwise: Else) {
    this.caller = caller;
    this.compares = compares;
    this.success = then;
    this.failure = otherwise;
  }

  /** Adds comparisons: all must hold. */
  if(...compares: readonly Compare[]): Txn<Then, Else> {
    checkParts("if", compares, "key", "compare");
    return new Txn(this.caller, [...this.compares, ...compares], this.success, this.failure);
  }

  /** Adds operations that run if all comparisons hold. */
  do<const Added extends Operations>(...operations: Added): Txn<readonly [...Then, ...Added], Else> {
    checkParts("do", operations, "request", "op");
    return new Txn(this.caller, this.compares, [...this.success, ...operations] as const, this.failure);
  }

  /** Adds operations that run if any comparison fails. If they write, the failure of a hold's condition runs neither branch. */
  else<const Added extends Operations>(...operations: Added): Txn<Then, readonly [...Else, ...Added]> {
    checkParts("else", operations, "request", "op");
    return new Txn(this.caller, this.compares, this.success, [...this.failure, ...operations] as const);
  }

  /** Converts this transaction to an operation of another one. */
  nested(): Operation<TxnResult<Then, Else>> {
    const { request, fence } = this.build();
    if (fence.length > 0) fencedRequests.add(request);
    return {
      request: { case: "requestTxn", value: request },
      read: (response: ResponseOp["response"]) => this.read(expect(response, "responseTxn"), fence),
    };
  }

  /** Converts this transaction to the wire format. */
  toRequest(): TxnRequest {
    return this.build().request;
  }

  /**
   * Executes the transaction. It is retried like a write, or like a read if it contains no write. It is linearizable unless it
   * consists of serializable reads. Throws ClientError: `lost` or `lease-lost` if a hold that guards writes in an `else` has ended. Nothing
   * is written then.
   */
  async commit(options: CallOptions = {}): Promise<TxnResult<Then, Else>> {
    // Only this package's own calls have `onUnknown`.
    if (options !== archivedWrite && (options as InnerOptions | null)?.onUnknown === undefined)
      checkOptions("commit", options, callRules);
    const first = this.compares[0];
    if (first !== undefined && this.success.length + this.failure.length === 0) {
      // etcd evaluates a transaction without operations on the member's local state, which may be stale. One read prevents that.
      const read = op.range({ key: first.key }, { countOnly: true });
      const { revision, succeeded } = await this.else(read).commit(options);
      return { revision, succeeded, results: [] } as unknown as TxnResult<Then, Else>;
    }
    const { request, fence } = this.build();
    const result = this.read(await this.caller.unary(kvService.methods.txn, request, options), fence);
    if (result.succeeded) for (const each of this.compares) successListeners.get(each)?.(this.success);
    else for (const each of fence) successListeners.get(each)?.(this.failure);
    return result;
  }

  /** `fence` has the guards around the request; it is empty if the transaction is not fenced. */
  private build(): { readonly request: TxnRequest; readonly fence: readonly Compare[] } {
    const own = TxnRequest.create({
      compare: this.compares,
      success: this.success.map(toRequestOp),
      failure: this.failure.map(toRequestOp),
    });
    const guards = isReadOnly(own.failure) ? [] : this.compares.filter(lossCodeOf);
    addNestedGuards(guards, this.success);
    addNestedGuards(guards, this.failure);
    if (guards.length === 0) return { request: own, fence: guards };
    const fence = [...new Set(guards)];
    const success = [{ request: { case: "requestTxn", value: own } } as const];
    return { request: TxnRequest.create({ compare: fence, success }), fence };
  }

  private read(response: TxnResponse, fence: readonly Compare[]): TxnResult<Then, Else> {
    const guard = fence[0];
    const { succeeded, responses } = guard === undefined ? response : insideFence(response, guard);
    const operations: Operations = succeeded ? this.success : this.failure;
    if (responses.length !== operations.length) {
      const text = `${responses.length} responses to ${operations.length} operations`;
      throw new ClientError("internal", text, { outcome: "unknown" });
    }
    const results = operations.map((operation, index) => operation.read(responses[index]?.response ?? null));
    return { revision: revisionOf(response.header), succeeded, results } as unknown as TxnResult<Then, Else>;
  }
}

const fencedRequests = new WeakSet<TxnRequest>();

function addNestedGuards(guards: Compare[], branch: Operations): void {
  for (const { request } of branch)
    if (request.case === "requestTxn" && fencedRequests.has(request.value))
      guards.push(...request.value.compare);
}

/** No branch has run if a guard has failed, so no result could describe that. Throws ClientError. */
function insideFence({ succeeded, responses }: TxnResponse, guard: Compare): TxnResponse {
  if (succeeded) return expect(responses[0]?.response ?? null, "responseTxn");
  const text = "a hold that guards the transaction has ended, so nothing was written";
  throw new ClientError(lossCodeOf(guard) ?? "lost", text);
}

const successListeners = new WeakMap<Compare, (operations: Operations) => void>();

/**
 * Calls the listener when a transaction with this comparison has deleted the compared key. Call the returned function afterwards: a weak
 * map keeps its values until a full garbage collection.
 */
export function onGuardedDeletion(guard: Compare, listener: () => void): () => void {
  successListeners.set(guard, (operations) => {
    for (const { request } of operations)
      if (request.case === "requestDeleteRange" && keyId(request.value.key) === keyId(guard.key)) listener();
  });
  return () => successListeners.delete(guard);
}

/** Creates an empty transaction. */
export function beginTxn(caller: Caller): Txn {
  return new Txn(caller, [], [], []);
}

/** Rejects an array, a promise from a method of the client, or a comparison without its operator. */
function checkParts(method: string, parts: readonly unknown[], property: string, source: string): void {
  if (parts.every((part) => typeof part === "object" && part !== null && property in part)) return;
  const remedy = "pass each as an argument of its own";
  throw new ClientError("invalid", `a transaction's ${method} takes only complete results of ${source}`, {
    remedy,
  });
}

function toRequestOp({ request }: Operation<unknown>): RequestOp {
  return { request };
}

/** A comparison that still needs its operator and operand. */
export type Comparison<Operand> = {
  equals(operand: Operand): Compare;
  notEquals(operand: Operand): Compare;
  greaterThan(operand: Operand): Compare;
  lessThan(operand: Operand): Compare;
};

/** A place to put an operand at the wire. */
type Union<Operand> = (operand: Operand) => NonNullable<Compare["targetUnion"]>;

function comparison<Operand>(
  selection: Bytes | Selection,
  target: CompareTarget,
  union: Union<Operand>,
): Comparison<Operand> {
  const { key, rangeEnd } = toWireRange(selection);
  const make =
    (result: CompareResult) =>
    (operand: Operand): Compare =>
      Compare.create({ key, rangeEnd, target, result, targetUnion: union(operand) });
  return {
    equals: make(CompareResult.EQUAL),
    notEquals: make(CompareResult.NOT_EQUAL),
    greaterThan: make(CompareResult.GREATER),
    lessThan: make(CompareResult.LESS),
  };
}

/**
 * The comparisons of a transaction. On a range, every key must match. A missing key has version, revisions and lease 0,
 * and its value matches nothing, not even `notEquals`.
 */
export const compare = {
  /** Writes since the key was created. */
  version: (selection: Bytes | Selection): Comparison<number> =>
    comparison(selection, CompareTarget.VERSION, (value) => ({ case: "version", value })),
  /** Revision that created the key. */
  createRevision: (selection: Bytes | Selection): Comparison<number> =>
    comparison(selection, CompareTarget.CREATE, (value) => ({ case: "createRevision", value })),
  /** Revision that last wrote the key. */
  modRevision: (selection: Bytes | Selection): Comparison<number> =>
    comparison(selection, CompareTarget.MOD, (value) => ({ case: "modRevision", value })),
  value: (selection: Bytes | Selection): Comparison<Bytes> =>
    comparison(selection, CompareTarget.VALUE, (bytes: Bytes) => ({ case: "value", value: toBytes(bytes) })),
  /** The lease that the key is attached to. */
  lease: (selection: Bytes | Selection): Comparison<bigint> =>
    comparison(selection, CompareTarget.LEASE, (value) => ({ case: "lease", value })),
  /** The key exists. */
  exists: (key: Bytes): Compare => compare.createRevision(key).greaterThan(0),
  /** The key does not exist. */
  missing: (key: Bytes): Compare => compare.createRevision(key).equals(0),
} as const;
