/**
 * Reads what a member exports for Prometheus.
 */

/** One value of a series. */
export type Sample = { readonly labels: Readonly<Record<string, string>>; readonly value: number };

/** Series by name. */
export type Metrics = ReadonlyMap<string, readonly Sample[]>;

const line = /^([a-zA-Z_:][\w:]*)(?:\{(.*)\})? (\S+)/;
const label = /\b(\w+)="((?:[^"\\]|\\.)*)"/g;

/** Reads the text format; lines that are not of it are passed over. */
export function readMetrics(text: string): Metrics {
  const metrics = new Map<string, Sample[]>();
  for (const row of text.split("\n")) {
    const [, name, labels = "", value = ""] = row.startsWith("#") ? [] : (line.exec(row) ?? []);
    if (name === undefined) continue;
    const sample = {
      labels: Object.fromEntries(
        Array.from(labels.matchAll(label), ([, key = "", text = ""]) => [key, text]),
      ),
      value: value === "+Inf" ? Number.POSITIVE_INFINITY : Number(value),
    };
    const known = metrics.get(name);
    if (known === undefined) metrics.set(name, [sample]);
    else known.push(sample);
  }
  return metrics;
}

/** The sum of a series; null if there is none. */
export function sumOf(metrics: Metrics | null, name: string): number | null {
  const samples = metrics?.get(name);
  return samples === undefined ? null : samples.reduce((sum, { value }) => sum + value, 0);
}

/** The share of what a histogram counted that took longer than so many seconds, and how much it counted. */
export function shareAbove(
  metrics: Metrics | null,
  name: string,
  seconds: number,
): { readonly share: number; readonly count: number } | null {
  const count = sumOf(metrics, `${name}_count`);
  const buckets = metrics?.get(`${name}_bucket`) ?? [];
  // The bucket that has the limit in it says nothing; the next larger border does.
  const border = Math.min(...buckets.map(({ labels }) => Number(labels["le"])).filter((le) => le >= seconds));
  const below = buckets.find(({ labels }) => Number(labels["le"]) === border);
  if (count === null || count === 0 || below === undefined) return null;
  return { share: 1 - below.value / count, count };
}
