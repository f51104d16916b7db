/**
 * Replaces the registry's subject, checkers and faults in a browser bundle (the `browser` field of package.json): its server and
 * clients need Node.
 */

/** Without a registry, there is nothing for them to check. */
export const registryCheckers: readonly never[] = [];

/** Without a registry, a scenario can name none of its faults. */
export function registryFaultNames(): Readonly<Record<"ofInstances" | "ofMembers", readonly string[]>> {
  return { ofInstances: [], ofMembers: [] };
}

/** @throws RangeError always */
export function makeRegistrySubject(): never {
  throw new RangeError(
    "This run uses the service registry, which needs Node. Use quorate sim --seed N --flavour core, or --scenario FILE.",
  );
}
