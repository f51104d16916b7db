/** The leases under which a rate limit writes, so that the keys of a window expire after it. */

import { toClientError } from "@quorate/etcd-client/error";
import { grantExpiringLease, leavesLeaseUnused } from "@quorate/etcd-client/expiring-lease";
import type { Coordinator } from "../coordinator.ts";
import type { PoolContext, PoolSettings } from "./pool-context.ts";

/** A window's keys outlive it by this much, for replicas whose clocks are behind. */
export const clockSkewMsMax = 30_000;
/** The expiry of a lease deletes its keys in one revision. */
const writesPerLeaseMax = 10_000;

/** Keeps the present lease of one pool, and grants the next when that one is too short or too full. */
export class WindowLease {
  /** Names this limiter in its keys: the ID of its first lease, which the cluster makes unique. Only this class changes it. */
  taker = "";
  private readonly coordinator: Coordinator;
  private readonly settings: PoolSettings;
  private lease: { readonly id: bigint; readonly endMs: number; writes: number } | null = null;

  constructor({ coordinator, settings }: PoolContext) {
    this.coordinator = coordinator;
    this.settings = settings;
  }

  /** The ID of the present lease, if there is one. */
  get id(): bigint | undefined {
    return this.lease?.id;
  }

  /** Calls `write` with a lease that outlives the window. Short windows share one. */
  async use(startMs: number, writes: number, write: (lease: bigint) => Promise<void>): Promise<void> {
    const { coordinator } = this;
    const { timeoutMs } = this.settings;
    const nowMs = coordinator.clock.now();
    // The leader's clock may run 5 % faster.
    const neededMs =
      1.05 * Math.max(0, startMs + this.settings.windowMs - coordinator.wallMs()) + clockSkewMsMax;
    if (
      this.lease === null ||
      this.lease.endMs < nowMs + neededMs ||
      this.lease.writes >= writesPerLeaseMax
    ) {
      const ttlSeconds = Math.ceil((neededMs + clockSkewMsMax) / 1_000);
      const id = await grantExpiringLease(coordinator.caller, ttlSeconds, { timeoutMs });
      this.taker ||= id.toString(16);
      this.lease = { id, endMs: nowMs + ttlSeconds * 1_000, writes: 0 };
    }
    const { lease } = this;
    lease.writes += writes;
    try {
      await write(lease.id);
    } catch (error) {
      const isUnused = leavesLeaseUnused(error) && (lease.writes -= writes) === 0;
      if (isUnused) void coordinator.leasePool.revokeLater(lease.id);
      if (this.lease === lease && (isUnused || toClientError(error).code === "lease-not-found"))
        this.lease = null;
      throw error;
    }
  }
}
