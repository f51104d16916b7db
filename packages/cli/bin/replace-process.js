/**
 * Lets this process go on as another program, under the same process ID: whoever started it then talks to that program,
 * with signals and otherwise, and nothing is left in between.
 *
 * Plain JavaScript, for it runs on the older Node of a machine that has no other.
 */

import { isUtf8 } from "node:buffer";
import { spawn } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { constants } from "node:os";

/** Where a child finds the ID of the process that it should not outlive. */
const launcherVariable = "QUORATE_LAUNCHER_PID";

/**
 * Goes on as `path`, with its arguments and the present environment. Returns only where a process cannot be replaced
 * (Windows; a Node before 22.15 without the library koffi): then the program is a child, which gets this one's signals,
 * whose exit code becomes this one's, and which ends when this process is gone.
 */
export function replaceProcess(path, args) {
  const argv = [path, ...args];
  leaveArguments();
  // Node closes descriptors below 16 on exec, so a pipe such as zsh's <(…) can be handed to a child only.
  const named = new Set(
    args.flatMap((arg) => arg.match(/(?<=\/(?:dev|proc\/self)\/fd\/)\d+/g) ?? []).map(Number),
  );
  const stdio = ["inherit", "inherit", "inherit"];
  for (const descriptor of named)
    if (descriptor > 2 && existsSync(`/dev/fd/${descriptor}`)) stdio[descriptor] = descriptor;
  if (process.platform !== "win32" && !stdio.slice(3, 16).some(Boolean)) {
    // Two of them, for either may fail: with EACCES, say, or for want of the library.
    for (const execute of [executeByNode, executeByLibrary]) {
      try {
        execute(path, argv);
      } catch {
        // A child does it as well.
      }
    }
  }
  const child = spawn(path, args, {
    stdio: Array.from(stdio, (stream) => stream ?? "ignore"),
    env: { ...process.env, [launcherVariable]: String(process.pid) },
  });
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
    // The Windows console sends Ctrl-C to the child too, and kill() would end it before it has stopped gracefully.
    process.on(signal, () => process.platform === "win32" || child.kill(signal));
  }
  child.on("error", (error) => {
    process.stderr.write(`cannot start ${path}: ${error.message}\n`);
    process.exitCode = 1;
  });
  child.on("exit", (code, signal) => {
    process.exitCode = code ?? 128 + (constants.signals[signal] ?? 0);
  });
}

/** Node passes on texts only; `src/raw-arguments.ts` finds the bytes that were typed here. */
function leaveArguments() {
  try {
    const line = readFileSync("/proc/self/cmdline");
    if (!isUtf8(line)) process.env.QUORATE_ARGUMENTS = line.toString("base64");
  } catch {
    // Without /proc such arguments are refused.
  }
}

function executeByNode(path, argv) {
  process.execve?.(path, argv, process.env);
}

function executeByLibrary(path, argv) {
  const koffi = createRequire(import.meta.url)("koffi");
  const system = koffi.load(null);
  const keep = system.func("int fcntl(int descriptor, int command, ...)");
  const execute = system.func("int execve(const char *path, const char **argv, const char **environment)");
  // Node marks even the standard streams as closed on exec.
  const setDescriptorFlags = 2;
  for (const stream of [0, 1, 2]) keep(stream, setDescriptorFlags, "int", 0);
  const environment = Object.entries(process.env).map(([name, value]) => `${name}=${value}`);
  execute(path, [...argv, null], [...environment, null]);
}
