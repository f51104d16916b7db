/**
 * A set of Prometheus metrics that are read at scrape time. Their owners keep plain numbers, so no work is done
 * between scrapes. A scrape takes a millisecond or two.
 */

/** Label names and values. Reusing the same object avoids formatting it again. */
export type Labels = Readonly<Record<string, string>>;

/** Series of one metric: a single number if it has no labels, or null if it has no current value. */
export type Series<Value> = Value | null | Iterable<readonly [Labels, Value]>;

/** Upper bounds of buckets: `first`, and each `factor` times the one before. */
export function exponential(first: number, factor: number, count: number): readonly number[] {
  return Array.from({ length: count }, (_, power) => Number((first * factor ** power).toPrecision(12)));
}

/** A histogram's counts. An observation costs a few nanoseconds. */
export class Buckets {
  /** Ascending, in the metric's unit. */
  readonly bounds: readonly number[];
  /** Non-cumulative counts: one per bound, then one for larger values. */
  readonly counts: Float64Array;
  sum = 0;

  constructor(bounds: readonly number[]) {
    this.bounds = bounds;
    this.counts = new Float64Array(bounds.length + 1);
  }

  /** The number of observations. */
  get count(): number {
    return this.counts.reduce((total, each) => total + each, 0);
  }

  observe(value: number): void {
    const { bounds, counts } = this;
    let at = 0;
    while (at < bounds.length && value > (bounds[at] as number)) at++;
    (counts[at] as number)++;
    this.sum += value;
  }
}

/** A counter's number. */
export type Count = { count: number };

/** Holds one value per combination of label values, created on first use. */
export class ByLabels<Name extends string, Kept> {
  private readonly names: readonly Name[];
  private readonly make: () => Kept;
  private readonly all = new Map<string, readonly [Labels, Kept]>();

  /** `zero` lists the combinations whose series exist from the start. */
  constructor(names: readonly Name[], make: () => Kept, zero: readonly (readonly string[])[]) {
    this.names = names;
    this.make = make;
    for (const values of zero) this.of(...values);
  }

  /** One value for each label, in order. */
  of(...values: readonly string[]): Kept {
    const key = values.join("\n");
    const known = this.all.get(key);
    if (known !== undefined) return known[1];
    const labels = Object.fromEntries(this.names.map((name, at) => [name, values[at] ?? ""]));
    const made = this.make();
    this.all.set(key, [labels, made]);
    return made;
  }

  [Symbol.iterator](): Iterator<readonly [Labels, Kept]> {
    return this.all.values();
  }
}

/** Counters by labels. */
export function countsBy<Name extends string>(
  names: readonly Name[],
  zero: readonly (readonly string[])[],
): ByLabels<Name, Count> {
  return new ByLabels(names, () => ({ count: 0 }), zero);
}

/** Histograms by labels. */
export function bucketsBy<Name extends string>(
  names: readonly Name[],
  bounds: readonly number[],
  zero: readonly (readonly string[])[] = [],
): ByLabels<Name, Buckets> {
  return new ByLabels(names, () => new Buckets(bounds), zero);
}

/** Returns the Cartesian product of the lists. */
export function combinations(...lists: readonly (readonly string[])[]): readonly (readonly string[])[] {
  return lists.reduce<readonly (readonly string[])[]>(
    (chosen, values) => chosen.flatMap((row) => values.map((value) => [...row, value])),
    [[]],
  );
}

/** A set of metrics that are read at scrape time. */
export class MetricSet {
  private readonly metrics = new Map<string, () => string>();

  /** Registers a gauge. */
  gauge(name: string, help: string, read: () => Series<number | Count>): void {
    this.add(name, help, "gauge", () => linesOf(name, read()));
  }

  /** Registers a counter. */
  counter(name: string, help: string, read: () => Series<number | Count>): void {
    this.add(name, help, "counter", () => linesOf(name, read()));
  }

  /** Registers a summary of quantiles alone, each with the label `quantile`. */
  summary(name: string, help: string, read: () => Series<number>): void {
    this.add(name, help, "summary", () => linesOf(name, read()));
  }

  histogram(name: string, help: string, read: () => Series<Buckets>): void {
    this.add(name, help, "histogram", () => {
      const series = read();
      if (series === null) return "";
      if (series instanceof Buckets) return bucketLines(name, "", series);
      let lines = "";
      for (const [labels, buckets] of series) lines += bucketLines(name, textOf(labels), buckets);
      return lines;
    });
  }

  /** Everything, or only metrics of these names, in the text format of Prometheus. */
  text(names: Iterable<string> = this.metrics.keys()): string {
    return Array.from(names, (name) => this.metrics.get(name)?.() ?? "").join("\n");
  }

  private add(name: string, help: string, type: string, lines: () => string): void {
    if (this.metrics.has(name)) throw new Error(`the metric ${name} is registered twice`);
    const head = `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
    this.metrics.set(name, () => head + lines());
  }
}

function linesOf(name: string, series: Series<number | Count>): string {
  if (series === null) return "";
  if (typeof series === "number" || "count" in series) return `${name} ${numberOf(series)}\n`;
  let lines = "";
  for (const [labels, value] of series) lines += `${name}{${textOf(labels)}} ${numberOf(value)}\n`;
  return lines;
}

function numberOf(value: number | Count): number {
  return typeof value === "number" ? value : value.count;
}

function bucketLines(name: string, labels: string, { bounds, counts, sum }: Buckets): string {
  const before = labels === "" ? "" : `${labels},`;
  let count = 0;
  let lines = "";
  for (const [at, added] of counts.entries()) {
    count += added;
    lines += `${name}_bucket{${before}le="${bounds[at] ?? "+Inf"}"} ${count}\n`;
  }
  const braces = labels === "" ? "" : `{${labels}}`;
  return `${lines}${name}_sum${braces} ${sum}\n${name}_count${braces} ${count}\n`;
}

const texts = new WeakMap<Labels, string>();

function textOf(labels: Labels): string {
  let text = texts.get(labels);
  if (text === undefined) {
    text = Object.entries(labels)
      .map(([name, value]) => `${name}="${escaped(value)}"`)
      .join();
    texts.set(labels, text);
  }
  return text;
}

function escaped(value: string): string {
  return /[\\\n"]/.test(value)
    ? value.replaceAll("\\", "\\\\").replaceAll("\n", "\\n").replaceAll('"', '\\"')
    : value;
}
