/**
 * Parses and queries metrics in the Prometheus text format.
 */

/** One value of a series. */
export type Sample = { readonly labels: Readonly<Record<string, string>>; readonly value: number };

/** Series by name. */
export type Metrics = ReadonlyMap<string, readonly Sample[]>;

const line = /^([a-zA-Z_:][\w:]*)(?:\{(.*)\})? (\S+)/s;
const label = /\b(\w+)="((?:[^"\\]|\\.)*)"/g;

/** Parses the text format. Other lines are skipped. A line break in a label stays escaped. */
export function readMetrics(text: string): Metrics {
  const metrics = new Map<string, Sample[]>();
  for (const row of text.split("\n")) {
    const [, name, labels = "", value = ""] = row.startsWith("#") ? [] : (line.exec(row) ?? []);
    if (name === undefined) continue;
    const sample = {
      labels: Object.fromEntries(
        Array.from(labels.matchAll(label), ([, key = "", text = ""]) => [
          key,
          text.replaceAll(/\\(["\\])/g, "$1"),
        ]),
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

/**
 * A quantile (0 to 1) of a histogram of seconds, in milliseconds; null if it has no samples. Like Prometheus, it interpolates within
 * a bucket, and returns the highest finite bound for anything beyond that.
 */
export function quantileMsOf(metrics: Metrics | null, name: string, quantile: number): number | null {
  const rank = quantile * (sumOf(metrics, `${name}_count`) ?? 0);
  const buckets = (metrics?.get(`${name}_bucket`) ?? [])
    .map(({ labels, value }) => ({ bound: Number(labels["le"]), count: value }))
    .filter(({ bound }) => Number.isFinite(bound))
    .sort((one, other) => one.bound - other.bound);
  if (rank === 0 || buckets.length === 0) return null;
  let below = { bound: 0, count: 0 };
  for (const bucket of buckets) {
    if (bucket.count >= rank) {
      const part = (rank - below.count) / (bucket.count - below.count);
      return 1000 * (below.bound + part * (bucket.bound - below.bound));
    }
    below = bucket;
  }
  return 1000 * below.bound;
}

/** The value of the first series that has all the given labels; null if there is none. */
export function sampleOf(metrics: Metrics | null, name: string, labels: Sample["labels"]): number | null {
  const wanted = Object.entries(labels);
  const found = metrics
    ?.get(name)
    ?.find((sample) => wanted.every(([key, text]) => sample.labels[key] === text));
  return found?.value ?? null;
}
