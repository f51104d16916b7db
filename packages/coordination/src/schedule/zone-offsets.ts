/**
 * The offsets of time zones from UTC, by this process's time zone data.
 */

const dayMs = 86_400_000;
const offsetFormats = new Map<string, Intl.DateTimeFormat>();

/** Throws RangeError if there is no such zone. */
export function offsetFormat(timeZone: string): Intl.DateTimeFormat {
  const format =
    offsetFormats.get(timeZone) ?? new Intl.DateTimeFormat("en", { timeZone, timeZoneName: "longOffset" });
  offsetFormats.set(timeZone, format);
  return format;
}

/** It does not use `Temporal`, which some builds of Node 26 lack, such as those with a shared ICU. */
export function offsetMs(format: Intl.DateTimeFormat, atMs: number): number {
  const [, sign, hours = 0, minutes = 0] = /GMT([+-])(\d+):(\d+)/.exec(format.format(atMs)) ?? [];
  return (sign === "-" ? -60_000 : 60_000) * (60 * Number(hours) + Number(minutes));
}

/** The moment in `(afterMs, untilMs]` at which the offset changes. There must be exactly one. */
export function changeBetween(format: Intl.DateTimeFormat, afterMs: number, untilMs: number): number {
  const before = offsetMs(format, afterMs);
  let [low, high] = [afterMs, untilMs];
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    if (offsetMs(format, middle) === before) low = middle;
    else high = middle;
  }
  return high;
}

/** What the zone's clocks show at a moment, counted as if it were UTC. Throws RangeError if there is no such zone. */
export function localTime(zone: string, atMs: number): number {
  return atMs + offsetMs(offsetFormat(zone), atMs);
}

/** The first moment at which the zone's clocks show a {@link localTime}, or skip it. Throws RangeError if there is no such zone. */
export function momentOf(zone: string, time: number): number {
  const format = offsetFormat(zone);
  const [byEarlier, byLater] = [time - offsetMs(format, time - dayMs), time - offsetMs(format, time + dayMs)];
  return (
    [byEarlier, byLater].find((atMs) => localTime(zone, atMs) === time) ??
    changeBetween(format, byLater, byEarlier)
  );
}
