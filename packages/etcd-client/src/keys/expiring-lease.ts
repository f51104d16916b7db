/**
 * Leases that are never renewed, which give keys a lifetime that does not depend on their writer.
 */

import { LeaseGrantRequest, leaseService } from "@quorate/etcd-api";
import type { Caller, CallOptions } from "../calls/caller.ts";
import { toClientError } from "../client-error.ts";

/** Ten years. */
export const ttlSecondsMax = 315_360_000;

/**
 * Whether a write that has failed so can never attach a key to its lease. Otherwise the lease must stay, because its revocation could
 * delete what was written. A close can end the wait for a write that is still on its way.
 */
export function leavesLeaseUnused(cause: unknown): boolean {
  const { outcome, code } = toClientError(cause);
  return outcome === "refused" && code !== "closed";
}

/** Grants a lease that ends after `ttlSeconds`, and returns its ID. Throws ClientError. */
export async function grantExpiringLease(
  caller: Caller,
  ttlSeconds: number,
  options: CallOptions,
): Promise<bigint> {
  const request = LeaseGrantRequest.create({ ttl: ttlSeconds });
  return (await caller.unary(leaseService.methods.leaseGrant, request, { ...options, repeatable: true })).id;
}
