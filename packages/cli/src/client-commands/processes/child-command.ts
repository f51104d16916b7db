/**
 * Runs the user's command, for a watch event, under a lock, or while an instance is registered.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { constants } from "node:os";
import type { CommandIo } from "../command-io.ts";
import { ProcessTree } from "./process-tree.ts";

/** Exit code for a command that cannot be started, as a shell has it. */
export const notStarted = 127;
const orphanWaitMs = 5000;
const orphanGraceMs = 30_000;

/** What ran and how it ended. */
export type ChildResult =
  | { readonly ok: true }
  /** `exitCode`: as a shell reports it: 128 plus the signal's number, or 127 if the command cannot be started. */
  | { readonly ok: false; readonly reason: string; readonly exitCode: number };

/**
 * Runs a command to completion, with its output forwarded to ours. Aborting `signal` sends it SIGTERM, and then stops
 * the processes that the signal missed. Never throws: a command that cannot be started is reported as failed, with the reason.
 */
export function runChild(
  io: CommandIo,
  command: readonly string[],
  options: {
    readonly env: Readonly<Record<string, string>>;
    readonly stdin: "inherit" | "ignore";
    readonly signal?: AbortSignal;
    /** Starts it in a session and process group of its own, except on Windows. */
    readonly isDetached?: boolean;
    readonly onStarted?: (child: ChildProcess) => void;
  },
): Promise<ChildResult> {
  const [file = "", ...args] = command;
  const inherits = io.stdout === process.stdout;
  const out = inherits ? "inherit" : "pipe";
  const stdin = inherits ? options.stdin : "ignore";
  let child: ChildProcess;
  try {
    const detached = options.isDetached === true && process.platform !== "win32";
    child = spawn(file, args, { env: { ...io.env, ...options.env }, stdio: [stdin, out, out], detached });
  } catch (error) {
    // Node throws some failures instead of emitting them: ENOTDIR, E2BIG, and on Windows EINVAL for a batch file.
    return Promise.resolve({ ok: false, reason: (error as Error).message, exitCode: notStarted });
  }
  options.onStarted?.(child);
  child.stdout?.pipe(io.stdout, { end: false });
  child.stderr?.pipe(io.stderr, { end: false });
  let orphansStopped = Promise.resolve();
  const stop = (): void => {
    // A wrapper such as `npm start` dies of the signal without passing it on. One that handles it has signalled its
    // children, which a second signal could kill. The child of yarn 1 is a shell, which dies without passing it on.
    const tree =
      child.pid === undefined || process.platform === "win32" ? null : new ProcessTree(child.pid, null);
    if (tree?.refresh())
      child.once("exit", (code, signal) => {
        if (signal !== null) orphansStopped = tree.stop(orphanGraceMs);
        else if (code !== 0) orphansStopped = tree.stopUnsignalled(orphanWaitMs, orphanGraceMs);
      });
    child.kill("SIGTERM");
  };
  options.signal?.addEventListener("abort", stop);
  return new Promise((resolve) => {
    const end = (result: ChildResult): void => {
      options.signal?.removeEventListener("abort", stop);
      resolve(orphansStopped.then(() => result));
    };
    child.once("error", (error) => end({ ok: false, reason: error.message, exitCode: notStarted }));
    child.once("close", (code, signal) => {
      if (code === 0) end({ ok: true });
      else if (signal === null) end({ ok: false, reason: `exit status ${code}`, exitCode: code ?? 1 });
      else end({ ok: false, reason: `signal: ${signal}`, exitCode: 128 + constants.signals[signal] });
    });
  });
}
