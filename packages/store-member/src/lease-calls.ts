/**
 * Lease calls on any member: batched, served locally on the leader or forwarded to it, and retried if leadership
 * changes.
 */

import { pause, toError } from "@quorate/foundation";
import { type CallOptions, definiteError, type Member, type MemberClock, MemberError } from "@quorate/member";
import { none } from "@quorate/raft";
import { type Outcome, type Result, rangeRequest, type Store, type StoreEvent } from "@quorate/store";
import { beginCall, type PendingCall } from "./call-deadline.ts";
import type { Lessor } from "./lessor.ts";
import {
  decodeLeaseSeconds,
  decodeRenewals,
  encodeStoreRequest,
  idsPerRequestMax,
  type LeaseSeconds,
} from "./peer-requests.ts";

/** The minimum timeout of one attempt. It is raised to the election timeout, after which the leader may have changed. */
const tryMinMs = 500;
const retryAfterMs = 20;
/** An expired lease's revocation is waited for in these steps. */
const endingAfterMs = 50;
/** The most pending keep-alives; further ones are rejected. */
const callsMax = 100_000;

/** The result of a keep-alive. `ttlSeconds` 0: no such lease. */
export type KeptAlive = { readonly ttlSeconds: number; readonly revision: number };

/** The remaining and granted TTL of a lease, and its keys. */
export type LeaseTime = {
  readonly revision: number;
  /** −1: no such lease. */
  readonly remainingSeconds: number;
  readonly grantedSeconds: number;
  readonly keys: readonly Uint8Array[];
};

/** A key of a lock or a semaphore, and the ID of its lease. */
export type HeldKey = { readonly id: bigint; readonly key: Uint8Array; readonly createRevision: number };

/** The dependencies of {@link LeaseCalls}. */
export type LeaseCallsDeps = {
  readonly member: Member<Outcome>;
  readonly store: Store;
  readonly clock: MemberClock;
  readonly lessor: Lessor;
  readonly requestTimeoutMs: number;
  readonly electionTimeoutMs: number;
};

/** `onEnding` is called at each attempt that finds the lease being revoked. */
export type KeepAliveOptions = CallOptions & { readonly onEnding?: (() => void) | undefined };

type KeepAlive = PendingCall<KeptAlive> &
  Pick<KeepAliveOptions, "onEnding"> & { readonly id: bigint; readonly revision: number };

type Attempt<Value> = (timeoutMs: number) => Promise<Value | null>;

/** The calls about leases at one member. */
export class LeaseCalls {
  private readonly deps: LeaseCallsDeps;
  private waiting: KeepAlive[] = [];
  private count = 0;
  private isScheduled = false;
  /** By lease, while it is being released: the number of calls, and whether its revocation has deleted any key. */
  private readonly releases = new Map<bigint, { calls: number; hadKeys: boolean }>();

  constructor(deps: LeaseCallsDeps) {
    this.deps = deps;
  }

  /** Renews a lease. @throws MemberError */
  keepAlive(id: bigint, options: KeepAliveOptions): Promise<KeptAlive> {
    const { clock, store, requestTimeoutMs } = this.deps;
    if (this.count >= callsMax) {
      return Promise.reject(
        definiteError("too-many-requests", `${this.count} keep-alives are already pending; try again later`),
      );
    }
    const call = beginCall<KeptAlive>(clock, options.timeoutMs ?? requestTimeoutMs, options, noLeader);
    // The revision is taken before the renewal: a lease that a client sees alive at a revision existed at that revision.
    this.waiting.push({ ...call, id, revision: store.revision, onEnding: options.onEnding });
    this.count++;
    this.schedule();
    return call.promise.finally(() => {
      this.count--;
    });
  }

  /** Renews up to `idsPerRequestMax` leases. Resolves to their TTLs: 0 for an unknown lease, and −1 to try again. @throws MemberError */
  renewAll(ids: readonly bigint[], options: CallOptions): Promise<readonly number[]> {
    return this.untilAnswered((timeoutMs) => this.renewAtLeader(ids, timeoutMs), options);
  }

  /** Runs the revocation of a key's lease, and finds out whether the key was gone before it. @throws MemberError */
  async release(
    { id, key, createRevision }: HeldKey,
    revoke: () => Promise<Outcome>,
  ): Promise<Result<{ readonly wasGone: boolean }>> {
    const release = this.releases.get(id) ?? { calls: 0, hadKeys: false };
    release.calls++;
    this.releases.set(id, release);
    try {
      const outcome = await revoke();
      if (!outcome.ok) return outcome;
      // A revocation has a revision of its own only if it deletes keys.
      const revision = outcome.response.revision - Number(release.hadKeys);
      const found = this.deps.store.range(rangeRequest({ key, revision, keysOnly: true }));
      // That revision may have just been compacted.
      const wasGone = found.ok ? found.response.kvs[0]?.createRevision !== createRevision : !release.hadKeys;
      return { ok: true, response: { wasGone } };
    } finally {
      if (--release.calls === 0) this.releases.delete(id);
    }
  }

  /** Processes an event from apply. */
  noteEvent(event: StoreEvent): void {
    if (event.kind !== "lease-removed") return;
    const release = this.releases.get(event.id);
    if (release !== undefined) release.hadKeys = event.keys > 0;
  }

  /** How long a lease lasts. @throws MemberError */
  async remaining(id: bigint, options: CallOptions): Promise<LeaseSeconds> {
    const attempt = (timeoutMs: number): Promise<LeaseSeconds | null> =>
      this.atLeader(
        () => this.remainingHere(id, timeoutMs),
        async (ask) =>
          decodeLeaseSeconds(await ask(encodeStoreRequest({ kind: "lease-time", id }), timeoutMs)),
      );
    return this.untilAnswered(attempt, options);
  }

  /** A lease's remaining time according to this member; null if it is not the leader. */
  async remainingHere(id: bigint, timeoutMs: number): Promise<LeaseSeconds | null> {
    const remainingSeconds = await this.deps.lessor.remaining(id, timeoutMs);
    if (remainingSeconds === null) return null;
    const grantedSeconds = this.deps.store.leases.lease(id)?.ttlSeconds ?? 0;
    return { remainingSeconds, grantedSeconds };
  }

  private schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    // Keep-alives that arrive in this iteration share one request and one round.
    this.deps.clock.defer(() => {
      this.isScheduled = false;
      const calls = this.waiting.filter((call) => !call.isSettled());
      this.waiting = [];
      for (const batch of batches(calls)) void this.renew(batch);
    });
  }

  private later(calls: readonly KeepAlive[], delayMs: number): void {
    if (calls.length === 0) return;
    this.deps.clock.setTimer(() => {
      this.waiting.push(...calls);
      this.schedule();
    }, delayMs);
  }

  private async renew(batch: ReadonlyMap<bigint, readonly KeepAlive[]>): Promise<void> {
    const ids = [...batch.keys()];
    const calls = [...batch.values()].flat();
    let renewals: readonly number[] | null = null;
    try {
      renewals = await this.renewAtLeader(ids, this.timeoutOf(calls));
    } catch (error) {
      const reason = toError(error);
      for (const call of calls) call.reject(reason);
      return;
    }
    if (renewals === null || renewals.length !== ids.length) {
      this.later(calls, retryAfterMs);
      return;
    }
    for (const [position, id] of ids.entries()) {
      const ttlSeconds = renewals[position] as number;
      const waiting = batch.get(id) ?? [];
      if (ttlSeconds < 0) this.later(waiting, endingAfterMs);
      for (const call of waiting)
        if (ttlSeconds < 0) call.onEnding?.();
        else call.resolve({ ttlSeconds, revision: call.revision });
    }
  }

  private renewAtLeader(ids: readonly bigint[], timeoutMs: number): Promise<readonly number[] | null> {
    return this.atLeader(
      () => this.deps.lessor.renew(ids, timeoutMs),
      async (ask) => decodeRenewals(await ask(encodeStoreRequest({ kind: "renew", ids }), timeoutMs)),
    );
  }

  /** Repeats an attempt while it resolves to null. @throws MemberError */
  private untilAnswered<Value>(attempt: Attempt<Value>, options: CallOptions): Promise<Value> {
    const { clock, requestTimeoutMs } = this.deps;
    const call = beginCall<Value>(clock, options.timeoutMs ?? requestTimeoutMs, options, noLeader);
    void this.repeat(attempt, call);
    return call.promise;
  }

  private async repeat<Value>(attempt: Attempt<Value>, call: PendingCall<Value>): Promise<void> {
    try {
      while (!call.isSettled()) {
        const found = await attempt(this.timeoutOf([call]));
        if (found !== null) return call.resolve(found);
        await pause(this.deps.clock, retryAfterMs);
      }
    } catch (error) {
      call.reject(toError(error));
    }
  }

  private timeoutOf(calls: readonly { readonly deadlineMs: number }[]): number {
    const nowMs = this.deps.clock.now();
    const longest = calls.reduce((most, { deadlineMs }) => Math.max(most, deadlineMs - nowMs), 1);
    return Math.min(Math.max(tryMinMs, this.deps.electionTimeoutMs), longest);
  }

  /**
   * Runs an operation here if this member is the leader, and otherwise at the leader. Returns null if a retry may
   * succeed.
   * @throws MemberError if a retry cannot help
   */
  private async atLeader<Value>(
    here: () => Promise<Value | null>,
    there: (ask: (bytes: Uint8Array, timeoutMs: number) => Promise<Uint8Array>) => Promise<Value | null>,
  ): Promise<Value | null> {
    const { member } = this.deps;
    // Fails immediately if this member is stopped, removed or isolated.
    await member.read(() => undefined, { consistency: "stale" });
    const isHere = member.isLeader;
    try {
      if (isHere) return await here();
      const { lead } = member;
      if (lead !== none) return await there((bytes, timeoutMs) => member.request(lead, bytes, timeoutMs));
    } catch (error) {
      if (!(error instanceof MemberError)) throw error;
      // An error from this leader need not apply to the next one.
      if (isHere && !isPassing(error)) throw error;
      return null;
    }
    if (member.status().hasLostQuorum)
      throw definiteError("no-quorum", "no leader could be elected for a while");
    return null;
  }
}

/** Whether a retry, perhaps at another leader, may succeed. */
function isPassing({ code }: MemberError): boolean {
  return code === "no-leader" || code === "timeout" || code === "transferring" || code === "superseded";
}

function noLeader(): MemberError {
  return definiteError("timeout", "no leader confirmed its leadership in time; try again");
}

/** Calls by lease, in portions. */
function batches(calls: readonly KeepAlive[]): Map<bigint, KeepAlive[]>[] {
  const all: Map<bigint, KeepAlive[]>[] = [];
  let batch = new Map<bigint, KeepAlive[]>();
  for (const call of calls) {
    const same = batch.get(call.id);
    if (same !== undefined) {
      same.push(call);
      continue;
    }
    if (batch.size >= idsPerRequestMax) {
      all.push(batch);
      batch = new Map();
    }
    batch.set(call.id, [call]);
  }
  if (batch.size > 0) all.push(batch);
  return all;
}
