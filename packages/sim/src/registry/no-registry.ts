/**
 * Replaces registry-subject.ts and registry-checkers.ts in a browser bundle (the `browser` field of package.json): the registry's
 * server and clients need Node.
 */

/** Without a registry, there is nothing for them to check. */
export const registryCheckers: readonly never[] = [];

/** @throws RangeError always */
export function makeRegistrySubject(): never {
  throw new RangeError(
    "This run uses the service registry, which needs Node. Use quorate sim --seed N --flavour core, or --scenario FILE.",
  );
}
