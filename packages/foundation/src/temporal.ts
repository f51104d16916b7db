/**
 * Recognises the values of `Temporal` by their tags, because some builds of Node lack the global, and a polyfill has its own classes.
 */

/** The class of a `Temporal` value, such as `Temporal.Instant`; null for any other value. */
export function temporalClassOf(value: unknown): string | null {
  const tag: unknown = typeof value === "object" && value !== null && Reflect.get(value, Symbol.toStringTag);
  return typeof tag === "string" && tag.startsWith("Temporal.") ? tag : null;
}

/** Milliseconds since 1970 of a `Date`, a `Temporal.Instant` or a `Temporal.ZonedDateTime`; null for any other value. */
export function momentMsOf(value: unknown): number | null {
  if (Object.prototype.toString.call(value) === "[object Date]") return (value as Date).getTime();
  if (temporalClassOf(value) === null) return null;
  return (value as { readonly epochMilliseconds?: number }).epochMilliseconds ?? null;
}
