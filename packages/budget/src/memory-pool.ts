/**
 * The pool from which every use of a member's memory budget borrows. Each use always has its own share, so none can starve another,
 * and may grow beyond that into what the others leave.
 */

import type { MemoryShares } from "./memory-shares.ts";

/** The memory of a lease, in the store and in the leader's timers. */
const leaseBytes = 400;
/** The leases that may be added to a full process, so that locks keep working. Their share may be larger than the whole heap. */
const spareLeases = 16_384;
/** What OpenSSL and Node hold for a connection outside of V8's statistics. */
const nativeBytes = { socket: 4 * 1024, tls: 42 * 1024 };
/** Small requests live on the JavaScript heap, which does not grow with the budget. */
const borrowedRequestBytesMax = 512 * 1024 * 1024;
/** Requests borrow less while responses are backed up, because they would only wait, and lengthen garbage collections. */
const responseWeight = 5;

/**
 * The measured fill at which each use stops growing, whatever its share. Long-lived state stops first, so that its clients can still
 * make calls, and light clients stop last.
 */
const fillMax = { lasting: 0.85, heavy: 0.92, light: 1.05 } as const;
/** While there is room, the fill is measured once per this many bytes. */
const measuredEveryBytes = 256 * 1024;

/** The memory of one member that clients can fill. */
export class MemoryPool {
  readonly shares: MemoryShares;
  readonly registry: ResidentShare;
  readonly watches: ResidentShare;
  /** What requests may hold if nothing else is in the pool. */
  readonly requestBytesMax: number;
  requestBytes = 0;
  responseBytes = 0;
  /** All open connections, and those of them with TLS. */
  connections = 0;
  tlsConnections = 0;
  /** The TLS connections that have made a large write, and keep its buffer. */
  tlsBuffers = 0;
  /** Returns the number of leases. They are counted instead of charged, because any member may grant and revoke them. */
  countLeases: () => number = () => 0;
  /** Returns the memory that the process really uses, plus `moreBytes`, as a fraction of what it can safely use. */
  measureFill: (moreBytes: number) => number = () => 0;
  private fill = 0;
  private unmeasuredBytes = 0;
  /** The number of leases when the process became full; null while it has room. */
  private leasesWhenFull: number | null = null;

  constructor(shares: MemoryShares) {
    this.shares = shares;
    this.registry = new ResidentShare(this, shares.totalBytes / 8);
    this.watches = new ResidentShare(this, shares.watcherBytes);
    this.requestBytesMax = Math.max(shares.requestBytes, Math.min(shares.poolBytes, borrowedRequestBytesMax));
  }

  /** Whether the process has the memory for a use to grow. `bytes` only decides how soon that is measured again. */
  affords(use: keyof typeof fillMax, bytes = 0): boolean {
    this.noteGrowth(this.fill > fillMax[use] ? measuredEveryBytes : Math.max(256, bytes));
    return this.fill <= fillMax[use];
  }

  /** Whether the process has the memory for a response of this size, once the others have been sent. */
  affordsResponse(bytes: number): boolean {
    if (bytes <= this.shares.responseReserveBytes) return true;
    const moreBytes = bytes - this.responseBytes;
    return (
      (moreBytes <= this.shares.stepBytes && this.affords("heavy")) ||
      this.measureFill(moreBytes) <= fillMax.heavy
    );
  }

  /** Connections have a share of their own, so that a member that is full of something else stays reachable. */
  admitsConnection(): boolean {
    const bytes = this.connections * nativeBytes.socket + this.tlsConnections * nativeBytes.tls;
    return bytes < this.shares.totalBytes / 8 || this.measureFill(bytes) <= fillMax.light;
  }

  /** Measures the fill if that is due. */
  noteGrowth(bytes: number): void {
    this.unmeasuredBytes += bytes;
    if (this.unmeasuredBytes < measuredEveryBytes) return;
    this.unmeasuredBytes = 0;
    this.fill = this.measureFill(0);
  }

  /** What long-lived state leaves. Negative if stored state exceeds the pool. */
  get unreservedBytes(): number {
    const { shares, registry, watches } = this;
    return shares.poolBytes - registry.usedBytes - watches.usedBytes - this.countLeases() * leaseBytes;
  }

  /** What requests may hold now. */
  get requestLimitBytes(): number {
    const leftBytes = Math.min(
      this.requestBytesMax,
      this.unreservedBytes - responseWeight * this.responseBytes,
    );
    return Math.max(this.shares.requestBytes, leftBytes);
  }

  /** What responses may hold, once the requests beyond their share have finished. */
  get responseLimitBytes(): number {
    return Math.max(this.shares.responseBytes, this.unreservedBytes);
  }

  /** The number of leases that fit now. */
  get leasesMax(): number {
    const count = this.countLeases();
    const own = Math.floor(this.shares.totalBytes / 8 / leaseBytes);
    this.leasesWhenFull = this.affords("heavy") ? null : (this.leasesWhenFull ?? count);
    if (this.leasesWhenFull !== null) return Math.min(own, this.leasesWhenFull + spareLeases);
    return Math.max(own, count + Math.floor(this.unreservedBytes / leaseBytes));
  }
}

/** The part of the pool that one kind of long-lived state holds. Waiting does not free it, so what does not fit is rejected. */
export class ResidentShare {
  usedBytes = 0;
  private readonly pool: MemoryPool;
  private readonly ownBytes: number;

  constructor(pool: MemoryPool, ownBytes: number) {
    this.pool = pool;
    this.ownBytes = ownBytes;
  }

  /** What it may hold, beside the other long-lived state. */
  get bytesMax(): number {
    return Math.max(this.ownBytes, this.usedBytes + this.pool.unreservedBytes);
  }

  /**
   * Whether a client may add this many bytes. It charges nothing. A change that adds none is always admitted. Up to `bytesMin` in all,
   * only the process's memory decides.
   */
  admits(bytes: number, bytesMin = 0): boolean {
    const fits = this.usedBytes + bytes <= Math.max(this.bytesMax, bytesMin);
    return bytes <= 0 || (fits && this.pool.affords("heavy", bytes));
  }

  /** Charges bytes, or releases them if negative. It never fails, because stored and replicated state must be loaded. */
  charge(bytes: number): void {
    this.usedBytes += bytes;
  }
}
