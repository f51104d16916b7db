/**
 * Completes the seams that a program passes to `assembleMember`, so that the member can call every method.
 */

import type { Transport } from "@quorate/transport";
import type { CompleteLog, LogMaintenance, MemberLog } from "./member-log.ts";

const transportDefaults: Pick<Transport, "addressesOf" | "renounce" | "rest"> = {
  addressesOf: () => [],
  renounce: () => undefined,
  rest: () => undefined,
};

const logDefaults: LogMaintenance = {
  scrub: () => [],
  measure: () => ({ roomBytes: Number.POSITIVE_INFINITY, owedBytes: 0 }),
  removableBytes: () => 0,
  shrink: async () => undefined,
  keepSpare: async () => undefined,
  snapshotBytes: () => 0,
  pruneSnapshots: async () => false,
};

/** A transport that may leave out the methods which only a self-managing or resting cluster needs. */
export type CustomTransport = Omit<Transport, keyof typeof transportDefaults> &
  Partial<Transport> & {
    /** A member never calls this. */
    locate?(peer: number, addresses: readonly string[]): void;
  };

export function completeTransport(transport: CustomTransport): Transport {
  return withDefaults(transport, transportDefaults);
}

export function completeLog(log: MemberLog): CompleteLog {
  return withDefaults(log, logDefaults);
}

/** Returns a complete seam unchanged. Any other is wrapped, not copied, because it may have getters and private fields. */
function withDefaults<Seam extends object, Defaults extends object>(
  seam: Seam,
  defaults: Defaults,
): Seam & Defaults {
  const isGiven = (name: PropertyKey): boolean => Reflect.get(seam, name) !== undefined;
  if (Object.keys(defaults).every(isGiven)) return seam as Seam & Defaults;
  const get = (_: object, name: PropertyKey): unknown => {
    const value: unknown = Reflect.get(isGiven(name) ? seam : defaults, name);
    return typeof value === "function" ? value.bind(seam) : value;
  };
  return new Proxy({}, { get }) as Seam & Defaults;
}
