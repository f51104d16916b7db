/**
 * A strict reader of Prometheus's text format.
 */

/** One scrape. Series are named as in the text, with their labels. */
export type Scrape = {
  readonly values: ReadonlyMap<string, number>;
  /** The series of counters and histograms. */
  readonly rising: readonly string[];
  /** What is wrong with the text. */
  readonly problems: readonly string[];
};

const samplePattern = /^((\w+)(?:\{(?:\w+="(?:[^"\\]|\\.)*",?)*\})?) (\S+)$/;

export function readScrape(text: string): Scrape {
  const values = new Map<string, number>();
  const rising: string[] = [];
  const problems: string[] = [];
  let [family, type] = ["", ""];
  /** The previous bucket of the current histogram. */
  let bucket = 0;
  for (const line of text.split("\n")) {
    if (line.startsWith("# TYPE ")) [family = "", type = ""] = line.slice("# TYPE ".length).split(" ");
    if (line === "" || line.startsWith("#")) continue;
    const [, series = "", name = "", number] = samplePattern.exec(line) ?? [];
    const value = Number(number);
    const suffix = name.startsWith(family) ? name.slice(family.length) : null;
    const suffixes = type === "histogram" ? ["_bucket", "_sum", "_count"] : [""];
    // Node's own gauges are Nan until their first sample.
    if (Number.isNaN(value) && !name.startsWith("nodejs_")) problems.push(`malformed: ${line}`);
    else if (suffix === null || !suffixes.includes(suffix)) problems.push(`no matching TYPE: ${line}`);
    else if (values.has(series)) problems.push(`listed twice: ${line}`);
    else if (type === "counter" && value < 0) problems.push(`negative: ${line}`);
    else if (suffix === "_bucket" ? value < bucket : suffix === "_count" && value !== bucket)
      problems.push(`not cumulative: ${line}`);
    if (suffix !== "_sum") bucket = suffix === "_bucket" ? value : 0;
    values.set(series, value);
    if (type === "counter" || type === "histogram") rising.push(series);
  }
  return { values, rising, problems };
}

/** Describes the counters that fell between two scrapes of one process. */
export function fallenCounters(before: Scrape, after: Scrape): readonly string[] {
  return after.rising.flatMap((series) => {
    const [old = 0, now = 0] = [before.values.get(series), after.values.get(series)];
    return now < old ? [`${series} fell from ${old} to ${now}`] : [];
  });
}
