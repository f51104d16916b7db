/**
 * Reads a moment that is written in ISO 8601.
 */

/** What {@link parseIsoTimeMs} accepts, for an error message. */
export const isoTimeRule = 'a date and time with Z or an offset, such as "2027-01-09T12:00:00Z"';

/**
 * Returns milliseconds since 1970, or null if the value is not a date and time with an offset. `Date.parse` alone would roll a day over,
 * and read a time without an offset in the host's zone.
 */
export function parseIsoTimeMs(text: unknown): number | null {
  if (typeof text !== "string") return null;
  const day = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?(?:Z|[+-]\d\d:\d\d)$/.exec(text)?.[1];
  const atMs = Date.parse(text);
  if (day === undefined || Number.isNaN(atMs)) return null;
  return new Date(`${day}T00:00Z`).toISOString().startsWith(day) ? atMs : null;
}
