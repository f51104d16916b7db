/**
 * Measures how the work of a request grows with its size, and finds the headers and parameters that the sources read.
 *
 * Work is counted as bytes allocated, which shows a list that is copied per item. A backtracking pattern or a nested search
 * allocates nothing and V8 has no counter for it, so the main thread's CPU time is the second measure. Ten times the size
 * may cost 25 times as much, where quadratic work costs 100 times, and only a result that repeats counts.
 */

import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { GCProfiler, getHeapStatistics } from "node:v8";

/** Whether every combination is tried, instead of a selection that covers each route, field and header. */
export const isThorough: boolean = process.env["QUORATE_LONG_TESTS"] !== undefined;

/** One way to make a request larger. */
export type GrowthCase = {
  readonly name: string;
  /** Builds the request at 1× or 10×; the returned function sends it and resolves with the response. */
  readonly prepare: (scale: number) => () => Promise<unknown>;
};

/** Items of a list, and characters of a string, at 1×. At 10× a string still fits the limit for headers. */
export const itemsAtOne = 1000;
export const charsAtOne = 6000;

const runs = [" ", "0", "/", ",", ":", ".", "%", "\\"];
/** Long strings by name: letters, and runs of the characters that parsers treat specially. */
export const longTexts: readonly (readonly [string, (length: number) => string])[] = [
  ["letters", (length) => "a".repeat(length)],
  [
    "runs",
    (length) =>
      `a${runs
        .slice(0, 3)
        .map((char) => char.repeat(length / 3))
        .join("")}b`,
  ],
  ...(isThorough ? runs : []).map(
    (char) => [`run of ${JSON.stringify(char)}`, (length: number) => `a${char.repeat(length)}b`] as const,
  ),
];

type Work = { readonly bytes: number; readonly cpuMs: number };

const factorMax = 25;
/** Work below this is not judged: it may be the member's own. */
const negligible: Work = { bytes: 8 * 1024 * 1024, cpuMs: 50 };
const attempts = 3;

async function measure(send: () => Promise<unknown>): Promise<Work> {
  const profiler = new GCProfiler();
  profiler.start();
  const usedBytes = getHeapStatistics().used_heap_size;
  const before = process.threadCpuUsage();
  await send();
  const { user, system } = process.threadCpuUsage(before);
  const grownBytes = getHeapStatistics().used_heap_size - usedBytes;
  const freedBytes = profiler
    .stop()
    .statistics.reduce(
      (sum, { beforeGC, afterGC }) =>
        sum + beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize,
      0,
    );
  return { bytes: grownBytes + freedBytes, cpuMs: (user + system) / 1000 };
}

/** The cases whose work grows faster than their size, each with its measurements. */
export async function superLinear(cases: Iterable<GrowthCase>): Promise<readonly string[]> {
  const found: string[] = [];
  for (const { name, prepare } of cases) {
    for (let attempt = 1; attempt <= attempts; attempt++) {
      const large = await measure(prepare(10));
      if (large.bytes < negligible.bytes && large.cpuMs < negligible.cpuMs) break;
      const small = await measure(prepare(1));
      const exceeds = (unit: keyof Work): boolean => large[unit] > factorMax * small[unit] + negligible[unit];
      if (!exceeds("bytes") && !exceeds("cpuMs")) break;
      if (attempt === attempts)
        found.push(`${name}: ${JSON.stringify(small)} at 1×, ${JSON.stringify(large)} at 10×`);
    }
  }
  return found;
}

/** Names of the headers and gRPC metadata that the sources below a folder read, and one that nothing reads. */
export function headersReadIn(folder: string): readonly string[] {
  const text = globSync("**/*.ts", { cwd: folder })
    .map((file) => readFileSync(join(folder, file), "utf8"))
    .join("\n");
  const direct = text.matchAll(/(?:\bheaders\[|\bmetadata\()"([a-z-]+)"/g);
  const destructured = [...text.matchAll(/const \{([^}]+)\} = [\w.]*headers;/g)].flatMap(([, names = ""]) => [
    ...names.matchAll(/(?:^|,) "?([a-z-]+)/g),
  ]);
  const names = new Set([...direct, ...destructured].map(([, name = ""]) => name));
  // These frame the request: Node's parser judges them.
  for (const name of ["content-length", "transfer-encoding", "upgrade"]) names.delete(name);
  return [...names.add("host").add("x-unknown")];
}

/** What a value must begin with for its parser to read on. */
const headerPrefixes: Readonly<Record<string, string>> = {
  authorization: "Basic ",
  cookie: "token=",
  origin: "http://",
  "content-type": "application/grpc+",
  "sec-websocket-protocol": "Bearer,",
};

/** Something that takes headers. */
export type HeaderTarget = {
  readonly name: string;
  readonly send: (headers: Readonly<Record<string, string>>) => Promise<unknown>;
};

/** Each long header at the first target, and at the others in turn; in a thorough run at all of them. */
export function* headerCases(
  targets: readonly HeaderTarget[],
  names: readonly string[],
): Iterable<GrowthCase> {
  const variants = names.flatMap((header) => longTexts.map(([kind, text]) => ({ header, kind, text })));
  for (const [place, { name, send }] of targets.entries()) {
    for (const [at, { header, kind, text }] of variants.entries()) {
      if (!isThorough && place > 0 && at !== place % variants.length) continue;
      yield {
        name: `${name}, header ${header}, ${kind}`,
        prepare: (scale) => {
          const headers = { [header]: `${headerPrefixes[header] ?? ""}${text(charsAtOne * scale)}` };
          return () => send(headers);
        },
      };
    }
  }
}

/** Something that takes a URL: `path` may have a `:name`. */
export type UrlTarget = {
  readonly name: string;
  readonly path: string;
  /** Parameters without which the route reads no others. */
  readonly query?: string;
  readonly send: (url: string) => Promise<unknown>;
};

/** The name in a route's path, and each query parameter that the route is seen to read, long and repeated. */
export async function urlCases({ name, path, query = "", send }: UrlTarget): Promise<readonly GrowthCase[]> {
  const plain = path.replace(/:\w+/, "a");
  const urls: [string, (length: number) => string][] = [];
  const encoded = (text: string): string => text.replaceAll(" ", "+");
  for (const [kind, text] of path === plain ? [] : longTexts)
    urls.push([`path, ${kind}`, (length) => `${path.replace(/:\w+/, encoded(text(length)))}?${query}`]);
  for (const parameter of await parametersReadBy(() => send(`${plain}?${query}`))) {
    // These are read in one place for all routes.
    if (
      !isThorough &&
      ["dc", "ns", "partition", "peer", "token"].includes(parameter) &&
      path !== "/v1/kv/:key"
    )
      continue;
    for (const [kind, text] of isThorough ? longTexts : longTexts.slice(1))
      urls.push([
        `?${parameter}, ${kind}`,
        (length) => `${plain}?${parameter}=${encoded(text(length))}&${query}`,
      ]);
    urls.push([
      `?${parameter}, repeated`,
      (length) => `${plain}?${`${parameter}=a&`.repeat(length / (parameter.length + 3))}${query}`,
    ]);
  }
  return urls.map(([what, urlOf]) => ({
    name: `${name}, ${what}`,
    prepare: (scale) => {
      const url = urlOf(charsAtOne * scale);
      return () => send(url);
    },
  }));
}

async function parametersReadBy(send: () => Promise<unknown>): Promise<ReadonlySet<string>> {
  const names = new Set<string>();
  await whileObserving(
    URLSearchParams.prototype,
    ["get", "getAll"],
    (_method, name) => names.add(name),
    send,
  );
  return names;
}

/** Runs `work`, and reports the first argument of each call of these methods meanwhile. The methods work as ever. */
export async function whileObserving(
  prototype: object,
  methods: readonly string[],
  observe: (method: string, name: string, self: object) => unknown,
  work: () => Promise<unknown>,
): Promise<void> {
  const table = prototype as Record<string, (...args: unknown[]) => unknown>;
  const originals = methods.map((method) => [method, table[method] as (typeof table)[string]] as const);
  for (const [method, original] of originals) {
    table[method] = function (this: object, ...args) {
      observe(method, String(args[0]), this);
      return original.apply(this, args);
    };
  }
  try {
    await work();
  } finally {
    for (const [method, original] of originals) table[method] = original;
  }
}
