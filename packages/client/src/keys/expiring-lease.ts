/**
 * Leases that are never renewed, which give keys a lifetime that does not depend on their writer.
 */

import { LeaseGrantRequest, leaseService } from "@quorate/etcd-api";
import type { Caller, CallOptions } from "../calls/caller.ts";

/** Ten years. */
export const ttlSecondsMax = 315_360_000;

/** Grants a lease that ends after `ttlSeconds`, and returns its ID. Throws ClientError. */
export async function grantExpiringLease(
  caller: Caller,
  ttlSeconds: number,
  options: CallOptions,
): Promise<bigint> {
  const request = LeaseGrantRequest.create({ ttl: ttlSeconds });
  return (await caller.unary(leaseService.methods.leaseGrant, request, { ...options, repeatable: true })).id;
}
