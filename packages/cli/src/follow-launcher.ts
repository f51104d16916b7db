/**
 * Stops this process when its launcher exits.
 *
 * `npx` and `npm run` start a command under a shell, and forward signals only to that shell. The shell exits, and the
 * command would keep running unnoticed, holding its ports and its data.
 */

import { readFileSync } from "node:fs";

/** A process and its original parent. */
type Link = { readonly pid: number; readonly parent: number };

/** Well below the half second for which npm keeps running when it is the first process of a container. */
const pollIntervalMs = 100;

/**
 * Sends this process SIGTERM when its launcher exits, for any reason. Does nothing if there is no launcher, or if the
 * command was put into the background to outlive it.
 */
export function followLauncher(): void {
  const links = findLinks();
  if (links.length === 0) return;
  const timer = setInterval(() => {
    if (links.every(({ pid, parent }) => parentOf(pid) === parent)) return;
    clearInterval(timer);
    process.kill(process.pid, "SIGTERM");
  }, pollIntervalMs);
  timer.unref();
}

/**
 * Whether this process is the child of a shell that is PID 1 of a container. The kernel delivers SIGTERM to PID 1 only
 * if it has a handler, and a shell has none, so this process cannot be stopped gracefully.
 */
export function isUnderInitShell(): boolean {
  if (process.ppid !== 1) return false;
  const [shell = "", option] = readProcess(1, "cmdline");
  return /(?:^|\/)(?:ba|da|a|z)?sh$/.test(shell) && option === "-c";
}

function findLinks(): readonly Link[] {
  const { pid, ppid: parent, env } = process;
  const own = { pid, parent };
  const script = env["npm_lifecycle_script"];
  if (script === undefined || isInBackground(script)) return [];
  const [, option, command] = readProcess(parent, "cmdline");
  if (option === "-c" && command?.startsWith(script) === true) {
    const above = parentOf(parent);
    return above === null ? [own] : [own, { pid: parent, parent: above }];
  }
  // A shell may have replaced itself by the command. What else a script starts has the script's environment.
  const environment = readProcess(parent, "environ");
  return environment.length > 0 && !environment.includes(`npm_lifecycle_script=${script}`) ? [own] : [];
}

function isInBackground(script: string): boolean {
  return /(?<![&>])&(?![&>])/.test(script);
}

function parentOf(pid: number): number | null {
  if (pid === process.pid) return process.ppid;
  try {
    // The name before it may hold anything, brackets included.
    const status = readFileSync(`/proc/${pid}/stat`, "latin1");
    return Number(status.slice(status.lastIndexOf(")") + 2).split(" ")[1]);
  } catch {
    return null;
  }
}

/** Reads a process's strings from /proc; none if it has exited, belongs to another user, or there is no /proc. */
function readProcess(pid: number, file: "cmdline" | "environ"): readonly string[] {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "utf8").split("\0");
  } catch {
    return [];
  }
}
