/**
 * Preloaded into every member of this benchmark (`--import`), to write a line for each long event-loop iteration. A
 * timer fires every few milliseconds; if it is late, something blocked the loop. The line has the end of the delay
 * (Unix time), its length, and the CPU time that the loop's thread used meanwhile, which excludes other processes.
 */

import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { isMainThread } from "node:worker_threads";

/** The Node option that preloads this module. */
export const probeOption: string = `--import=${import.meta.filename}`;

const everyMs = 2;
const tellFromMs = 8;

const directory = process.env.QUORATE_DELAYS_DIRECTORY;
const name = / --name[= ](\S+)/.exec(process.argv.join(" "))?.[1];

if (isMainThread && directory !== undefined && process.argv.includes("serve") && name !== undefined) {
  const path = join(directory, `${name}.delays`);
  let last = { atMs: performance.now(), cpu: process.threadCpuUsage() };
  setInterval(() => {
    const atMs = performance.now();
    const cpu = process.threadCpuUsage();
    const lateMs = atMs - last.atMs - everyMs;
    if (lateMs >= tellFromMs) {
      const usedMs = (cpu.user + cpu.system - last.cpu.user - last.cpu.system) / 1000;
      appendFileSync(path, `${performance.timeOrigin + atMs} ${lateMs.toFixed(1)} ${usedMs.toFixed(1)}\n`);
    }
    last = { atMs, cpu };
  }, everyMs).unref();
}
