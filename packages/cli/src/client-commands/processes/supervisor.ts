/**
 * Runs a command under a lock or a role, and makes sure that all its processes have stopped before that can pass to another holder.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { setTimeout as wait } from "node:timers/promises";
import { type CommandIo, untilOver } from "../command-io.ts";
import { type ChildResult, runChild } from "./child-command.ts";
import { type JobMark, jobMark, ProcessTree } from "./process-tree.ts";

/** A lock or a role, which expires unless it is renewed. */
export type Claim = {
  /** Aborted when it is lost, and at the latest `stopMs` before it can expire. */
  readonly signal: AbortSignal;
  readonly expiresInMs: number;
};

/** How a command is supervised. */
export type SupervisorOptions = {
  readonly env: Readonly<Record<string, string>>;
  /** Sends the command SIGTERM. It may take its time while the claim is held. */
  readonly signal: AbortSignal;
  readonly claim: Claim;
  readonly stopMs: number;
  /**
   * A service gets a session of its own. A job keeps the terminal and the process group, so `env` must be unique to it. It may leave
   * processes running if it succeeds, as a deployment script does, and after `signal` all its processes may take their time.
   */
  readonly kind: "job" | "service";
};

/** The part of `stopMs` between SIGTERM and SIGKILL. The rest allows for late timers. */
export const graceShare = 0.75;
const pollMs = 50;

/**
 * Stops the command's processes if this process is paused or killed. Each line of its input has a new deadline, in milliseconds of
 * the system's monotonic clock, and the command's ID, which is also that of its process group if it has one.
 */
const watchdogSource = `
const { graceMs, mark } = JSON.parse(process.argv[1]);
const fs = require("node:fs");
let group = 0;
const nowMs = () => Number(process.hrtime.bigint() / 1000000n);
const pids = new Set();
const findMarked = () => {
  for (const pid of mark?.session >= 0 ? fs.readdirSync("/proc").map(Number) : []) try {
    const read = (file) => fs.readFileSync("/proc/" + pid + file, "utf8");
    if (Number(read("/stat").split(") ").pop().split(" ")[3]) !== mark.session) continue;
    if (mark.variables.every((each) => read("/environ").split("\\0").includes(each))) pids.add(pid);
  } catch {}
};
const signalAll = (signal) => [-group, ...pids].filter((pid) => { try { return process.kill(pid, signal); } catch { return false; } });
const send = (signal, timeout) => {
  findMarked();
  try {
    const table = require("node:child_process").execFileSync("ps", ["-A", "-o", "pid=,ppid=,pgid="], { timeout });
    const rows = String(table).trim().split("\\n").map((row) => row.trim().split(/ +/).map(Number));
    for (const [pid, , pgid] of rows) if (pgid === group) pids.add(pid);
    for (const parent of pids) for (const [pid, ppid] of rows) if (ppid === parent) pids.add(pid);
  } catch {}
  if (signalAll(signal).length === 0) process.exit();
};
// Paused on time, the processes do nothing more, and keep the parent links by which their descendants are found.
const kill = () => { findMarked(); signalAll("SIGSTOP"); send("SIGKILL", 5000); process.exit(); };
let deadlineMs = Infinity, timer;
const arm = (atMs) => {
  deadlineMs = atMs;
  clearTimeout(timer);
  timer = setTimeout(kill, Math.min(Math.max(1, atMs - nowMs()), 2 ** 31 - 1));
};
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => {});
require("node:readline").createInterface({ input: process.stdin })
  .on("line", (line) => { const [atMs, root] = line.split(" ").map(Number); group = root; if (mark) pids.add(root); arm(atMs); })
  .on("close", () => { if (group === 0) return; send("SIGTERM", graceMs >> 2 || 1); arm(Math.min(deadlineMs, nowMs() + graceMs)); });
`;

/** Runs the command, and resolves when the claim can be released. Never throws. */
export async function runSupervised(
  io: CommandIo,
  command: readonly string[],
  options: SupervisorOptions,
): Promise<ChildResult> {
  const isDetached = options.kind === "service";
  const mark = isDetached ? null : jobMark(options.env);
  // First, so that it runs already if this process is killed just after it has started the command.
  const watchdog = startWatchdog(options, mark);
  let supervised = Promise.resolve();
  const onStarted = (child: ChildProcess): void => {
    if (child.pid === undefined) return;
    watchdog.guard(child.pid);
    const tree = new ProcessTree(child.pid, mark);
    supervised = supervise(child, tree, options).finally(() => watchdog.stop());
  };
  const result = await runChild(io, command, { env: options.env, stdin: "inherit", isDetached, onStarted });
  await supervised;
  watchdog.stop();
  return result;
}

/** The time until SIGKILL is due, unless a renewal is acknowledged. */
function killInMs({ claim, stopMs }: SupervisorOptions): number {
  return claim.expiresInMs - stopMs * (1 - graceShare);
}

async function supervise(child: ChildProcess, tree: ProcessTree, options: SupervisorOptions): Promise<void> {
  const { signal, stopMs, kind } = options;
  const lost = options.claim.signal;
  const exited = new AbortController();
  child.once("exit", () => exited.abort());
  await untilOver(exited.signal, lost, signal);
  if (!exited.signal.aborted && !lost.aborted) {
    // The command may stop its own children gracefully. Any that remain are signalled next.
    tree.refresh();
    child.kill("SIGTERM");
    await untilOver(exited.signal, lost);
  }
  if (kind === "job" && !lost.aborted) {
    if (signal.aborted) {
      tree.signal("SIGTERM");
      while (!lost.aborted && tree.refresh()) await wait(pollMs);
    } else if (child.exitCode === 0) return;
  }
  await tree.stop(Math.min(stopMs * graceShare, killInMs(options)));
}

type Watchdog = { guard(root: number): void; stop(): void };

/** On Windows a child process ends with its parent, and there is no watchdog. */
function startWatchdog(options: SupervisorOptions, mark: JobMark | null): Watchdog {
  if (process.platform === "win32") return { guard: () => undefined, stop: () => undefined };
  const graceMs = options.stopMs * graceShare;
  const watchdog = spawn(process.execPath, ["-e", watchdogSource, JSON.stringify({ graceMs, mark })], {
    env: { ...process.env, NODE_OPTIONS: "" },
    stdio: ["pipe", "ignore", "ignore"],
    detached: true,
  });
  // Without a watchdog, this process still stops the command itself.
  watchdog.on("error", () => undefined);
  watchdog.stdin?.on("error", () => undefined);
  let timer: NodeJS.Timeout | undefined;
  return {
    guard(root) {
      const extend = (): void => {
        const deadlineMs = Number(process.hrtime.bigint() / 1_000_000n) + killInMs(options);
        watchdog.stdin?.write(`${deadlineMs} ${root}\n`);
      };
      extend();
      timer = setInterval(extend, graceMs / 3);
    },
    stop() {
      clearInterval(timer);
      watchdog.kill("SIGKILL");
    },
  };
}
