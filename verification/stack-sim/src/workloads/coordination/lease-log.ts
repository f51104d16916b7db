/**
 * What a replica's connections show of its leases: the lease of each key, and whether a lease has gone a whole TTL without a renewal.
 *
 * A signal that is aborted says nothing more about its lease, so only this tells a hold that has expired from one that was released.
 */

import {
  decode,
  holdsService,
  kvService,
  type LeaseKeepAliveResponse,
  leaseService,
  type Method,
  type TxnRequest,
} from "@quorate/etcd-api";
import type { Clock } from "@quorate/foundation";

/** A holder trusts 95 % of a TTL, and its clock may be 3 % fast. */
const trustedShare = 0.92;

type Renewed = Pick<LeaseKeepAliveResponse, "id" | "ttl">;

export class LeaseLog {
  private readonly clock: Clock;
  private readonly leases = new Map<string, bigint>();
  private readonly trustedUntilMs = new Map<bigint, number>();

  /** `clock` shows true time. */
  constructor(clock: Clock) {
    this.clock = clock;
  }

  get nowMs(): number {
    return this.clock.now();
  }

  /** Notes a request, and returns the function that notes its response. */
  request({ path }: Pick<Method, "path">, message: Buffer): (response: object) => void {
    const { txn } = kvService.methods;
    const { leaseGrant, leaseKeepAlive } = leaseService.methods;
    const sentMs = this.nowMs;
    if (path === txn.path) this.notePuts(decode(txn.request, new Uint8Array(message)));
    return (response) => {
      if (path === leaseGrant.path) this.trustedUntilMs.delete((response as Renewed).id);
      if (path === leaseGrant.path || path === leaseKeepAlive.path) this.renewed(response as Renewed, sentMs);
      if (path === holdsService.methods.renew.path)
        for (const lease of (response as { leases: Renewed[] }).leases) this.renewed(lease, sentMs);
    };
  }

  /** A response that comes after the lease has lapsed does not bring it back. */
  renewed({ id, ttl }: Renewed, sentMs: number): void {
    const untilMs = this.trustedUntilMs.get(id) ?? this.nowMs;
    if (untilMs >= this.nowMs)
      this.trustedUntilMs.set(id, Math.max(untilMs, sentMs + 1000 * ttl * trustedShare));
  }

  /** The lease under which this replica has last put the key. */
  leaseOf(key: string): bigint {
    const lease = this.leases.get(key);
    if (lease === undefined) throw new Error(`no transaction has put ${key} under a lease`);
    return lease;
  }

  get hasAnyLapsed(): boolean {
    return [...this.trustedUntilMs.keys()].some((lease) => this.hasLapsed(lease));
  }

  hasLapsed(lease: bigint): boolean {
    return this.nowMs > (this.trustedUntilMs.get(lease) ?? Number.POSITIVE_INFINITY);
  }

  private notePuts({ success, failure }: TxnRequest): void {
    for (const { request } of [...success, ...failure]) {
      if (request?.case === "requestTxn") this.notePuts(request.value);
      else if (request?.case === "requestPut" && request.value.lease !== 0n)
        this.leases.set(Buffer.from(request.value.key).toString(), request.value.lease);
    }
  }
}
