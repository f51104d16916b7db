/**
 * Estimates by how many bytes a command has changed the size of the state. All replicas must get the same number, so the rules are part
 * of the log's format.
 */

/** The keys and values that a command has put into the state, and those that it has replaced or deleted. */
export type Changes = {
  readonly inserted: readonly unknown[];
  readonly removed: readonly unknown[];
  /** Returns the object behind a proxy. */
  readonly unwrap: (value: object) => object;
  /** Whether an (unwrapped) object was in the state before. */
  readonly isOld: (value: object) => boolean;
};

/** The size of all that is new. It is an upper bound of the growth, and costs no more than the command has. */
export function addedBytes({ inserted, unwrap, isOld }: Changes): number {
  return sizeOf(inserted, unwrap, isOld);
}

/** The growth, which may be negative. It visits everything that the inserted and the removed values refer to. */
export function grownBytes({ inserted, removed, unwrap }: Changes): number {
  return sizeOf(inserted, unwrap, () => false) - sizeOf(removed, unwrap, () => false);
}

function sizeOf(values: readonly unknown[], unwrap: Changes["unwrap"], skips: Changes["isOld"]): number {
  let bytes = 0;
  const objects = new Set<object>();
  const visit = (value: unknown): void => {
    bytes += typeof value === "string" ? 2 + value.length : 2;
    if (typeof value === "object" && value !== null && !skips(unwrap(value))) objects.add(unwrap(value));
  };
  for (const value of values) visit(value);
  // The loop also gets the objects that are added during it.
  for (const object of objects) {
    if (ArrayBuffer.isView(object)) bytes += object.byteLength;
    else if (Array.isArray(object) || object instanceof Set) for (const value of object) visit(value);
    else
      for (const [key, value] of object instanceof Map ? object : Object.entries(object)) {
        visit(key);
        visit(value);
      }
  }
  return bytes;
}
