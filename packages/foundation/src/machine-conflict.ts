/**
 * Tells machines apart, so that a member of one neither joins the cluster of another nor opens its data.
 *
 * An identity is the text `VERSION FIELDS NAME`, of at most 70 characters. Members exchange it and store it, so it must not change.
 * `VERSION` is the code's oldest version. `FIELDS` has a dot and a hash of three characters for each property of that version's initial
 * state, or the lowest of them that fit.
 */

/** Why the names show that `other` is another machine; null if they are equal, or one is missing. */
export function nameConflictOf(own: string, other: string): string | null {
  const [name, otherName] = [own.split(" ")[2], other.split(" ")[2]];
  return name && otherName && name !== otherName
    ? `another machine: one is named ${name}, and the other ${otherName}`
    : null;
}

/**
 * Why `other` is certainly another machine, whose log of inputs this code must not run; null if it may be the same. Names decide. Without
 * them, two machines differ if their states have no property in common at the same version.
 */
export function conflictOf(own: string, other: string): string | null {
  const [version, fields, name] = own.split(" ");
  const [otherVersion, otherFields, otherName] = other.split(" ");
  if (otherVersion && (version === "0") !== (otherVersion === "0"))
    return "another machine: only one is from defineDiskMachine";
  if (name && otherName) return nameConflictOf(own, other);
  const [hashes, otherHashes] = [fields?.match(/\.\w{3}/g), otherFields?.match(/\.\w{3}/g)];
  return version === otherVersion && hashes && otherHashes?.every((hash) => !hashes.includes(hash))
    ? "another machine: their initial states have no property in common"
    : null;
}
