/**
 * Runs a command that holds a role, and makes sure that all its processes have stopped before the role can pass to another instance.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { setTimeout as wait } from "node:timers/promises";
import type { Registration } from "@quorate/discovery";
import type { CommandIo } from "../command-io.ts";
import { type ChildResult, runChild } from "../leases/child-command.ts";
import { ProcessTree } from "./process-tree.ts";

/** How a command with a role is run. */
export type RoleCommandOptions = {
  readonly env: Readonly<Record<string, string>>;
  /** Asks the command to exit, with SIGTERM. It may take its time while the role is held. */
  readonly signal: AbortSignal;
  /** Its incarnation holds the role. */
  readonly registration: Registration;
  /** The registration's `stopMs`. */
  readonly stopMs: number;
};

/** The part of `stopMs` between SIGTERM and SIGKILL. The rest allows for late timers. */
const graceShare = 0.75;
const pollMs = 20;
/** A process that survives SIGKILL for so long is stuck in the kernel, or belongs to another user. */
const killWaitMs = 2000;

/**
 * Stops the command's processes if this process is paused or killed. Its input is a line with each new deadline, in milliseconds
 * of the system's monotonic clock.
 */
const watchdogSource = `
const [group, graceMs] = process.argv.slice(1).map(Number);
const nowMs = () => Number(process.hrtime.bigint() / 1000000n);
const pids = new Set();
const send = (signal) => {
  try {
    const table = require("node:child_process").execFileSync("ps", ["-A", "-o", "pid=,ppid=,pgid="], { timeout: graceMs >> 2 || 1 });
    const rows = String(table).trim().split("\\n").map((row) => row.trim().split(/ +/).map(Number));
    for (const [pid, , pgid] of rows) if (pgid === group) pids.add(pid);
    for (const parent of pids) for (const [pid, ppid] of rows) if (ppid === parent) pids.add(pid);
  } catch {}
  const found = [-group, ...pids].filter((pid) => { try { return process.kill(pid, signal); } catch { return false; } });
  if (found.length === 0) process.exit();
};
let deadlineMs = Infinity, timer;
const arm = (atMs) => {
  deadlineMs = atMs;
  clearTimeout(timer);
  timer = setTimeout(() => { send("SIGKILL"); process.exit(); }, Math.min(Math.max(1, atMs - nowMs()), 2 ** 31 - 1));
};
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => {});
require("node:readline").createInterface({ input: process.stdin })
  .on("line", (line) => arm(Number(line)))
  .on("close", () => { send("SIGTERM"); arm(Math.min(deadlineMs, nowMs() + graceMs)); });
`;

/** Runs the command, and resolves when none of its processes is left. Never throws. */
export async function runRoleCommand(
  io: CommandIo,
  command: readonly string[],
  options: RoleCommandOptions,
): Promise<ChildResult> {
  let supervised = Promise.resolve();
  const onDetached = (child: ChildProcess): void => {
    supervised = supervise(child, options);
  };
  const result = await runChild(io, command, { env: options.env, stdin: "inherit", onDetached });
  await supervised;
  return result;
}

async function supervise(
  child: ChildProcess,
  { signal, registration, stopMs }: RoleCommandOptions,
): Promise<void> {
  if (child.pid === undefined) return;
  const tree = new ProcessTree(child.pid);
  const graceMs = stopMs * graceShare;
  const leftMs = (): number => registration.expiresInMs - (stopMs - graceMs);
  const stopWatchdog = startWatchdog(child.pid, graceMs, leftMs);
  const askToExit = (): void => {
    tree.refresh();
    child.kill("SIGTERM");
  };
  signal.addEventListener("abort", askToExit);
  await new Promise((resolve) => {
    child.once("exit", resolve);
    registration.signal.addEventListener("abort", resolve);
  });
  signal.removeEventListener("abort", askToExit);
  // The role is lost, or the command has exited and may have left processes behind.
  const killAtMs = performance.now() + Math.min(graceMs, leftMs());
  tree.signal("SIGTERM");
  while (performance.now() < killAtMs && tree.refresh())
    await wait(Math.min(pollMs, killAtMs - performance.now()));
  for (
    const endMs = performance.now() + killWaitMs;
    performance.now() < endMs && tree.refresh();
    await wait(pollMs)
  )
    tree.signal("SIGKILL");
  stopWatchdog();
}

/** Returns the function that stops it. On Windows a child process ends with its parent, and there is no watchdog. */
function startWatchdog(group: number, graceMs: number, leftMs: () => number): () => void {
  if (process.platform === "win32") return () => undefined;
  const watchdog = spawn(process.execPath, ["-e", watchdogSource, String(group), String(graceMs)], {
    env: { ...process.env, NODE_OPTIONS: "" },
    stdio: ["pipe", "ignore", "ignore"],
    detached: true,
  });
  // Without a watchdog, this process still stops the command itself.
  watchdog.on("error", () => undefined);
  watchdog.stdin?.on("error", () => undefined);
  const extend = (): void => {
    watchdog.stdin?.write(`${Number(process.hrtime.bigint() / 1_000_000n) + leftMs()}\n`);
  };
  extend();
  const timer = setInterval(extend, graceMs / 3);
  return () => {
    clearInterval(timer);
    watchdog.kill("SIGKILL");
  };
}
