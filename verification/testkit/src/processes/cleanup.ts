/**
 * Kills the remaining child processes and removes the temporary directories when this process ends. An exit handler covers a normal exit.
 * A watchdog shell covers signals, SIGKILL included: it acts when its standard input closes. Windows has only the exit handler.
 */

import { spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import type { Socket } from "node:net";
import { tmpdir } from "node:os";
import { resolve } from "node:path";

/** The part of a test's context that registers clean-up. */
export type TestScope = { after(cleanUp: () => unknown): void };

/** A line is `p` and all current process IDs, or `d` and one more directory. A dying process can make the first removal fail. */
const watchdogScript = `
pids=
while IFS= read -r line; do
  case $line in
    p*) pids=\${line#p} ;;
    d*) set -- "$@" "\${line#d}" ;;
  esac
done
[ -z "$pids" ] || kill -s KILL -- $pids
rm -rf -- "$@" || { sleep 1; rm -rf -- "$@"; }`;

const pids = new Set<number>();
const directories: string[] = [];
let watchdog: Socket | undefined;

function notifyWatchdog(line: string): void {
  if (watchdog === undefined) {
    process.once("exit", () => {
      for (const pid of pids) sendSignal(pid, "SIGKILL");
      for (const directory of directories) removeDirectory(directory);
    });
    // Detached, so that Ctrl-C does not reach it.
    const shell = spawn("/bin/sh", ["-c", watchdogScript], {
      detached: true,
      stdio: ["pipe", "ignore", "ignore"],
    });
    shell.on("error", () => undefined).unref();
    watchdog = (shell.stdin as Socket).on("error", () => undefined).unref();
  }
  // A path with a line break would be read as a different path.
  if (!line.includes("\n")) watchdog.write(`${line}\n`);
}

/** Returns false if the signal was not delivered. A negative ID is a process group. */
export function sendSignal(pid: number, signal: NodeJS.Signals): boolean {
  try {
    return process.kill(pid, signal);
  } catch {
    return false;
  }
}

/** Kills a process when this one ends. Call the returned function once it has exited, because its ID may be reused. */
export function killAtExit(pid: number): () => void {
  const report = (): void => notifyWatchdog(`p${[...pids].join(" ")}`);
  pids.add(pid);
  report();
  return () => {
    pids.delete(pid);
    report();
  };
}

/** Creates a temporary directory, which is removed after the test, or else when this process ends. */
export function scratch(test?: TestScope): string {
  const directory = mkdtempSync(resolve(tmpdir(), "quorate-"));
  directories.push(directory);
  notifyWatchdog(`d${directory}`);
  // Hooks run in the order of registration, so the inner one follows those that stop the directory's users.
  test?.after(() => test.after(() => removeDirectory(directory)));
  return directory;
}

/** Removes a directory with its contents, if it exists. */
export function removeDirectory(directory: string): void {
  rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
}
