/**
 * Keeps a revocation behind the same client's earlier writes that depend on its lease. A member serves revocations first, which would fail them.
 */

import { type Compare, kvService, type Method, type PutRequest, type TxnRequest } from "@quorate/etcd-api";
import { type Clock, Deadline, setDeadline } from "@quorate/foundation";
import { onAbort } from "../abort.ts";
import { ShortLivedMap } from "../short-lived.ts";

/** A revocation stops waiting if no write ends for this long, so that a lost response does not delay it. */
const stalledMs = 3000;

/** Stands for the lease of a put that keeps whichever its key has. */
const anyLease = 0n;

const guardLease = Symbol("guardLease");

type Guard = Compare & { [guardLease]?: bigint };

/** Records that a comparison fails once the lease is revoked, and returns it. */
export function dependOnLease(guard: Guard, lease: bigint): Compare {
  guard[guardLease] = lease;
  return guard;
}

/** The writes in progress, by lease. */
export class LeasedWrites {
  private readonly open = new ShortLivedMap<bigint, Set<Promise<unknown>>>();

  /** Records a call until it ends, if it depends on a lease. */
  track({ path }: Pick<Method, "path">, request: object, call: Promise<unknown>): void {
    if (path === kvService.methods.put.path) this.addPut(request as PutRequest, call);
    else if (path === kvService.methods.txn.path) this.addTxn(request as TxnRequest, call);
  }

  private addPut({ lease, ignoreLease }: PutRequest, write: Promise<unknown>): void {
    if (ignoreLease) this.add(anyLease, write);
    else if (lease) this.add(lease, write);
  }

  private addTxn({ compare, success, failure }: TxnRequest, write: Promise<unknown>): void {
    for (const each of compare) {
      const lease = each.targetUnion?.case === "lease" ? each.targetUnion.value : (each as Guard)[guardLease];
      if (lease) this.add(lease, write);
    }
    this.addBranch(success, write);
    this.addBranch(failure, write);
  }

  private addBranch(branch: TxnRequest["success"], write: Promise<unknown>): void {
    for (const { request } of branch) {
      if (request?.case === "requestPut") this.addPut(request.value, write);
      else if (request?.case === "requestTxn") this.addTxn(request.value, write);
    }
  }

  private add(lease: bigint, write: Promise<unknown>): void {
    const writes = this.open.get(lease) ?? new Set();
    if (writes.has(write)) return;
    this.open.set(lease, writes.add(write));
    const remove = (): void => {
      writes.delete(write);
      if (writes.size === 0) this.open.delete(lease);
    };
    write.then(remove, remove);
  }

  has(lease: bigint): boolean {
    return this.open.has(lease) || this.open.has(anyLease);
  }

  /** Resolves when the lease's present writes have ended or stalled, after `waitMs`, or when the signal is aborted. */
  async ended(lease: bigint, clock: Clock, waitMs: number, signal: AbortSignal | undefined): Promise<void> {
    const writes = [lease, anyLease].flatMap((id) => [...(this.open.get(id) ?? [])]);
    let pending = writes.length;
    const settled = Promise.allSettled(writes.map((write) => write.finally(() => pending--)));
    const deadline = new Deadline(clock, waitMs);
    const { promise, resolve } = Promise.withResolvers<unknown>();
    let cancelTimer = (): void => undefined;
    const check = (formerSize: number): void => {
      const [size, leftMs] = [pending, deadline.leftMs()];
      if (size === formerSize || leftMs <= 0) resolve(null);
      else cancelTimer = setDeadline(clock, () => check(size), Math.min(stalledMs, leftMs));
    };
    check(0);
    const release = onAbort(signal, () => resolve(null));
    await Promise.race([promise, settled]);
    deadline.cancel();
    cancelTimer();
    release();
  }
}
