/**
 * Merges a registration into the instance that is already registered.
 */

import { RegistryFormatError } from "./field-reader.ts";
import type { Check, Instance, Registration } from "./instance.ts";
import { readRegistration } from "./read-record.ts";

/** The checks of a registration, each with the state that the check of the same ID has now. */
export function mergedChecks(
  { checks }: Registration,
  former: Instance | null,
  replaces: boolean,
  nowMs: number,
): readonly Check[] {
  const merged = checks.map((check): Check => {
    const known = former?.checks.find(({ id }) => id === check.id);
    if (known === undefined) return { ...check, sinceMs: nowMs, isSilent: false };
    const { status, output, sinceMs } = known;
    // A client that registers is no longer silent.
    const isSilent = known.isSilent && check.probe.kind !== "ttl";
    // Nothing runs this check, so the registration sets its state.
    if (check.probe.kind === "none")
      return { ...check, sinceMs: check.status === status ? sinceMs : nowMs, isSilent: false };
    return { ...check, status, output, sinceMs, isSilent };
  });
  if (replaces || former === null) return merged;
  // Checks keep their places, or a repeated registration would be a change.
  return [...new Map([...former.checks, ...merged].map((check) => [check.id, check])).values()];
}

/** Which limit a registration exceeds; null: none. */
export function excessOf(registration: Registration): string | null {
  try {
    readRegistration(registration);
    return null;
  } catch (error) {
    if (error instanceof RegistryFormatError) return error.message;
    throw error;
  }
}

/** Whether a draft changes nothing. Both are plain values; the order of their fields is that of `draft`. */
export function isSame(draft: object, former: Instance): boolean {
  const known = former as unknown as Readonly<Record<string, unknown>>;
  return Object.entries(draft).every(
    ([name, value]) => JSON.stringify(value) === JSON.stringify(known[name]),
  );
}
