/**
 * Runs the test files that share a process, one after the other. `run-tests.ts` generates a call of this for each process.
 */

import asyncHooks, { type AsyncHook, AsyncResource } from "node:async_hooks";
import { readFileSync } from "node:fs";
import { flushCompileCache } from "node:module";
import { resolve } from "node:path";
import type { TestContext } from "node:test";
import { pathToFileURL } from "node:url";
import { resolveSourcesDirectly } from "./resolve-sources.ts";
import type { FileTime } from "./test-records.ts";

/** Marks the placeholder tests between files, and their {@link FileTime} messages, for `test-reporter.ts`. */
export const placeholderPrefix = "test runner: ";
/** The name of the first test of each process. */
export const firstPlaceholder = `${placeholderPrefix}loading the first file`;
/** A placeholder lasts while the next file loads, which may include building a third-party program. */
const placeholderOptions = { timeout: 900_000 };
/** A failed test may leave a member running. Its process then fails after this time, instead of blocking the whole run. */
const exitTimeoutMs = 180_000;
const root = resolve(import.meta.dirname, "..");
/**
 * Node's test runner tracks every promise to find the test that it belongs to, which takes up to a quarter of the CPU time. So
 * tracking is off while tests run, except in files with an asynchronous suite.
 * An uncaught error still fails the run. In a running test, the global `after` may wait until the process ends.
 */
const trackedPattern = /\b(?:describe|suite)\(.*\basync \(/;

/** Loads Node's test runner, and captures the async hooks that it creates for the first test, which lasts until `loaded`. */
function startRunner(loaded: Promise<void>) {
  const hooks: AsyncHook[] = [];
  const { createHook } = asyncHooks;
  asyncHooks.createHook = (callbacks) => {
    const hook = createHook(callbacks);
    hooks.push(hook);
    return hook;
  };
  const { test } = process.getBuiltinModule("node:test");
  void test(firstPlaceholder, placeholderOptions, () => loaded);
  asyncHooks.createHook = createHook;
  return { test, hooks };
}

/** CPU time of this process and, on Linux, of its children that have exited. */
function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  const ownMs = (user + system) / 1000;
  if (process.platform !== "linux") return ownMs;
  // proc_pid_stat(5): cutime and cstime, in hundredths of a second.
  const fields = readFileSync("/proc/self/stat", "utf8").split(") ").at(-1)?.split(" ") ?? [];
  return ownMs + 10 * (Number(fields[13]) + Number(fields[14]));
}

/** Lets fixtures stop what a file has left running: idle members would use CPU time until the process exits. */
async function releaseFixtures(): Promise<void> {
  const pending: Promise<void>[] = [];
  const emitter: NodeJS.EventEmitter = process;
  emitter.emit("test-file-finished", pending);
  await Promise.all(pending);
}

/**
 * Loads each file when the tests of the previous one have finished. A file that cannot be loaded is a failed test, and the others
 * still run. Node runs the final hooks as soon as no test is left, so a placeholder test is pending while a file loads.
 * @param files paths from the repository's root
 */
export async function runTestFiles(files: readonly string[]): Promise<void> {
  resolveSourcesDirectly(new URL("..", import.meta.url).href);
  // A test's parent is derived from the async context in which it is declared. This context belongs to no test.
  const topLevel = new AsyncResource("test-files");
  let loading = Promise.withResolvers<void>();
  const { test, hooks } = startRunner(loading.promise);
  const declare = (name: string, run: (context: TestContext) => Promise<void>): void =>
    void topLevel.runInAsyncScope(() => test(placeholderPrefix + name, placeholderOptions, run));
  // Node reports an uncaught error that belongs to no test without its stack.
  process.on("uncaughtExceptionMonitor", (error) => console.error(error));
  for (const file of files) {
    const [startMs, startCpuMs] = [performance.now(), cpuMs()];
    for (const hook of hooks) hook.enable();
    try {
      await topLevel.runInAsyncScope(() => import(pathToFileURL(resolve(root, file)).href));
    } catch (error) {
      declare(`loading ${file}`, () => {
        throw error;
      });
    }
    const finished = Promise.withResolvers<void>();
    const next = Promise.withResolvers<void>();
    declare(`cleaning up after ${file}, and loading the next file`, async (context) => {
      try {
        await releaseFixtures();
      } finally {
        const time: FileTime = { file, wallMs: performance.now() - startMs, cpuMs: cpuMs() - startCpuMs };
        context.diagnostic(placeholderPrefix + JSON.stringify(time));
        finished.resolve();
        await next.promise;
      }
    });
    // A child process that is killed saves no compiled code, but it can use this process's.
    flushCompileCache();
    if (!trackedPattern.test(readFileSync(resolve(root, file), "utf8")))
      for (const hook of hooks) hook.disable();
    loading.resolve();
    loading = next;
    await finished.promise;
  }
  loading.resolve();
  setTimeout(() => {
    console.error(`a test has left ${process.getActiveResourcesInfo().join(", ")} open: ${files.join(" ")}`);
    process.exit(1);
  }, exitTimeoutMs).unref();
}
