/**
 * Reads the logs that `doctor --logs` names, with a progress bar.
 */

import { statSync } from "node:fs";
import { setFlagsFromString } from "node:v8";
import { LogReader, type ReadLogs } from "@quorate/doctor";
import { parseDurationMs } from "@quorate/foundation";
import { ProgressBar } from "@quorate/terminal/progress";
import { badArguments, badInput } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { byteSize } from "../output/go-text.ts";
import { findLogs, readLines } from "./log-files.ts";

/** The values of `--since` and `--until`; empty if not given. */
export type SpanFlags = { readonly since: string; readonly until: string };

/** Reads files, folders and standard input (`-`). Rejects with a CommandFailure, also if there is no line to examine. */
export async function readLogs(
  given: readonly string[],
  { since, until }: SpanFlags,
  io: CommandIo,
): Promise<ReadLogs> {
  const sinceMs = since === "" ? -Infinity : parseMoment("since", since);
  const untilMs = until === "" ? Infinity : parseMoment("until", until);
  if (sinceMs > untilMs) throw badArguments(`--since ${since} is later than --until ${until}`);
  const paths = findLogs(given);
  const reader = new LogReader({ sinceMs, untilMs });
  const bar = new ProgressBar(io, "reading logs", totalBytesOf(paths), byteSize);
  // A user who is about to paste a log into the terminal needs the line.
  const isPasted = paths.includes("-") && io.stdin.isTTY === true;
  let readBytes = 0;
  const onBytes = (bytes: number): void => {
    if (readBytes < largeBytes && readBytes + bytes >= largeBytes) limitHeapGrowth();
    readBytes += bytes;
    if (!isPasted) bar.add(bytes);
  };
  const unused: string[] = [];
  try {
    for (const path of paths) {
      const before = reader.knownLines;
      await readLines(path, () => io.stdin, reader.file(path), onBytes);
      if (reader.knownLines === before) unused.push(path);
    }
  } finally {
    bar.finish();
  }
  const logs = reader.finish();
  if (logs.members.length === 0) {
    const where = given.join(", ");
    if (reader.knownLines > 0)
      throw badInput(
        `no line in ${where} is within --since and --until; a time without a zone is read as UTC`,
      );
    throw badInput(`found no Quorate or etcd log lines in ${where}`);
  }
  for (const path of unused) io.stderr.write(`Warning: ${path} has no Quorate or etcd log lines\n`);
  return logs;
}

const largeBytes = 4 * 1024 * 1024;

/** Parsing makes garbage quickly, and V8 responds by growing its heap to several times the live data. */
function limitHeapGrowth(): void {
  setFlagsFromString("--semi-space-growth-factor=1");
  setFlagsFromString("--heap-growing-percent=30");
}

/** 0 if the size of an input is unknown. */
function totalBytesOf(paths: readonly string[]): number {
  const files = paths.map((path) => (path === "-" ? undefined : statSync(path, { throwIfNoEntry: false })));
  return files.every((file) => file?.isFile()) ? files.reduce((sum, file) => sum + (file?.size ?? 0), 0) : 0;
}

const moment = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:\d\d)?)?$/;

/** Milliseconds since 1970 of a date, a date and time, or a duration before now. */
function parseMoment(flag: "since" | "until", text: string): number {
  const [, date, time = flag === "since" ? "00:00" : "23:59:59.999", zone = "Z"] = moment.exec(text) ?? [];
  const atMs =
    date === undefined
      ? Date.now() - (parseDurationMs(text) ?? Number.NaN)
      : Date.parse(`${date}T${time}${zone}`);
  if (Number.isNaN(atMs))
    throw badArguments(
      `--${flag} ${text} is not a time: use 2026-12-20T10:00:00Z, 2026-12-20, or a duration such as 2h`,
    );
  return atMs;
}
