/**
 * Node's `spec` reporter without the runner's placeholder tests, and with a table of the slowest files. It also fails the run if a
 * file has skipped a check of the guarantees, and notes the files that have passed.
 */

import { Readable } from "node:stream";
import { spec, type TestEvent } from "node:test/reporters";
import { firstPlaceholder, placeholderPrefix } from "./run-test-files.ts";
import { type FileTime, notePassed, noteUnfinished } from "./test-records.ts";
import { guaranteeChecks } from "./test-selection.ts";

function formatTimes(times: readonly FileTime[]): string {
  const seconds = (ms: number): string => `${(ms / 1000).toFixed(1).padStart(7)} s`;
  const sum = (key: "wallMs" | "cpuMs"): number => times.reduce((total, time) => total + time[key], 0);
  const rows = times.toSorted((one, other) => other.wallMs - one.wallMs).slice(0, 10);
  if (times.length > 1)
    rows.push({ file: `all ${times.length} files`, wallMs: sum("wallMs"), cpuMs: sum("cpuMs") });
  const lines = rows.map(({ file, wallMs, cpuMs }) => `${seconds(wallMs)}${seconds(cpuMs)}  ${file}\n`);
  return `\n     wall      CPU  slowest files\n${lines.join("")}\n`;
}

/** The checks of the guarantees that a file contains, and that have not run. */
function missingChecks(file: string, ran: ReadonlySet<string>): string[] {
  return Object.values(guaranteeChecks)
    .flatMap((files) => files[file] ?? [])
    .filter((title) => !ran.has(title));
}

/**
 * A placeholder that fails is reported and counted like any test. Node reports one process after the other, so a failure belongs to the
 * file whose time comes next.
 */
async function* withoutPlaceholders(events: AsyncIterable<TestEvent>): AsyncGenerator<TestEvent> {
  const times: FileTime[] = [];
  const ran = new Set<string>();
  /** The files that the current process has finished, and whether a test of its next one has failed. */
  let batch: string[] = [];
  let hasFailure = false;
  let hidden = 0;
  for await (const event of events) {
    const { type, data } = event;
    if ((type === "test:pass" || type === "test:fail") && !data.skip) ran.add(data.name);
    if (type === "test:fail" && !data.todo) hasFailure = true;
    if (type === "test:start" && data.name === firstPlaceholder) [batch, hasFailure] = [[], false];
    // A process that fails outside its tests, as by an uncaught error, has no failure with a file.
    if (type === "test:fail" && data.name.endsWith(".test.mjs")) noteUnfinished(batch);
    if ((type === "test:start" || type === "test:pass") && data.name.startsWith(placeholderPrefix)) {
      if (type === "test:pass") hidden++;
    } else if (type !== "test:diagnostic") {
      yield event;
    } else if (data.message.startsWith(placeholderPrefix)) {
      const time = JSON.parse(data.message.slice(placeholderPrefix.length)) as FileTime;
      if (!hasFailure && missingChecks(time.file, ran).length === 0) notePassed(time);
      times.push(time);
      batch.push(time.file);
      hasFailure = false;
    } else if (data.file === undefined && /^(?:tests|pass) \d+$/.test(data.message)) {
      const [name, count] = data.message.split(" ");
      if (name === "tests") yield { type: "test:stdout", data: { file: "", message: formatTimes(times) } };
      yield { type, data: { ...data, message: `${name} ${Number(count) - hidden}` } };
    } else {
      yield event;
    }
  }
  for (const title of times.flatMap(({ file }) => missingChecks(file, ran))) {
    process.exitCode = 1;
    yield {
      type: "test:stderr",
      data: { file: "", message: `a check of the guarantees has not run: ${title}\n` },
    };
  }
}

/** The value for `--test-reporter`. */
export const reporterUrl: string = import.meta.url;

// oxlint-disable-next-line import/no-default-export -- Node loads a reporter's default export
export default async function* report(events: AsyncIterable<TestEvent>): AsyncGenerator {
  yield* Readable.from(withoutPlaceholders(events)).compose(new spec());
}
