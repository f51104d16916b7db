/**
 * Summarizes and formats measured values.
 */

/** The median; of an even number of values, the upper of the two in the middle. NaN if there are none. */
export function median(values: readonly number[]): number {
  return values.toSorted((one, other) => one - other)[values.length >> 1] ?? Number.NaN;
}

/** A size such as `812 B`, `20.5 kB` or `123 MB`, in powers of `base`. */
export function bytesText(bytes: number, base: 1000 | 1024 = 1000): string {
  const units = ["B", "kB", "MB", "GB", "TB", "PB"];
  let value = bytes;
  let unit = 0;
  for (; value >= base - 0.5 && unit < units.length - 1; unit++) value /= base;
  return `${unit === 0 || value >= 99.95 ? Math.round(value) : value.toFixed(1)} ${units[unit]}`;
}
