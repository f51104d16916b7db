/**
 * CPU profiles of the current process, from V8's sampling profiler.
 */

import { writeFileSync } from "node:fs";
import { type Profiler, Session } from "node:inspector/promises";
import { basename } from "node:path";
import { startTable } from "./table.ts";

const sampleMicros = 200;

/** A function's own time, without its callees', as a share of the time that was not idle. */
type SelfTime = { readonly name: string; readonly place: string; readonly percent: number };

/** Starts the profiler. The returned function stops it and writes the profile for a viewer. */
export async function startProfile(): Promise<(file: string) => Promise<readonly SelfTime[]>> {
  const session = new Session();
  session.connect();
  await session.post("Profiler.enable");
  await session.post("Profiler.setSamplingInterval", { interval: sampleMicros });
  await session.post("Profiler.start");
  return async (file) => {
    const { profile } = await session.post("Profiler.stop");
    session.disconnect();
    writeFileSync(file, JSON.stringify(profile));
    return selfTimes(profile);
  };
}

/** Prints the 40 functions with the most self time. */
export function printProfile(times: readonly SelfTime[]): void {
  const printRow = startTable({ self: 6, function: -28, where: -36 });
  for (const { name, place, percent } of times.slice(0, 40))
    printRow([`${percent.toFixed(1)} %`, name, place]);
}

function selfTimes(profile: Profiler.Profile): readonly SelfTime[] {
  const samples = new Map<string, { name: string; place: string; count: number }>();
  let busy = 0;
  let all = 0;
  for (const { callFrame, hitCount = 0 } of profile.nodes) {
    const { functionName, url, lineNumber } = callFrame;
    const name = functionName === "" ? "(anonymous)" : functionName;
    all += hitCount;
    if (name !== "(idle)") busy += hitCount;
    const place = url === "" ? "" : `${packageOf(url)}${basename(url)}:${lineNumber + 1}`;
    const key = `${name} ${place}`;
    const known = samples.getOrInsertComputed(key, () => ({ name, place, count: 0 }));
    known.count += hitCount;
  }
  return [...samples.values()]
    .toSorted((one, other) => other.count - one.count)
    .map(({ name, place, count }) => ({
      name,
      place,
      percent: (count / (name === "(idle)" ? all : busy)) * 100,
    }));
}

/** `raft/` for a file of this repository's package raft. */
function packageOf(url: string): string {
  const found = /packages\/([^/]+)\//.exec(url);
  return found === null ? "" : `${found[1]}/`;
}
