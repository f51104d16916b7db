/**
 * Registrations for callers that use a member's `RegistryApi` directly.
 */

import type { Registration } from "@quorate/registry";

/** How an instance is checked. Times in milliseconds. */
export type CheckPlan = {
  /** The TTL of its heartbeats; 0: it has no TTL check. */
  readonly ttlMs: number;
  /** The interval of its HTTP check; 0: it has none. */
  readonly lookMs: number;
  /** How long it may be critical before it is removed; 0: not at all; null: for ever. */
  readonly removeAfterMs: number | null;
};

/** The timeout of an HTTP check, in milliseconds. */
export const probeTimeoutMs = 1000;

/** The URL of an instance's HTTP check. */
export function healthUrlOf(address: string): string {
  return `http://${address}:80/health`;
}

/** An instance on port 80 with the planned checks. */
export function registrationOf(
  name: Pick<Registration, "namespace" | "service" | "id" | "address">,
  { ttlMs, lookMs, removeAfterMs }: CheckPlan,
): Registration {
  const common = {
    ...{ notes: "", output: "", timeoutMs: probeTimeoutMs, removeAfterMs },
    ...{ successBeforePassing: 0, failuresBeforeWarning: 0, failuresBeforeCritical: 0 },
  };
  const http = {
    url: healthUrlOf(name.address),
    method: "GET",
    headers: {},
    body: "",
    followsRedirects: false,
    tls: null,
  };
  const checks: Registration["checks"][number][] = [];
  if (ttlMs > 0)
    checks.push({
      ...common,
      id: "ttl",
      name: "heartbeat",
      probe: { kind: "ttl", ttlMs },
      intervalMs: 0,
      status: "passing",
    });
  if (lookMs > 0)
    checks.push({
      ...common,
      id: "http",
      name: "health",
      probe: { kind: "http", ...http },
      intervalMs: lookMs,
      status: "critical",
    });
  const weights = { passing: 1, warning: 1 };
  return {
    ...name,
    port: 80,
    tags: [],
    meta: {},
    taggedAddresses: {},
    weights,
    zone: "",
    node: "",
    checks,
    attributes: {},
  };
}
