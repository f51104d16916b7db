/**
 * One member as a restartable child process: starts it, forwards its output and polls its status.
 *
 * Examples use only published names, so that they can be copied; the lab's process wrapper is not one of them.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import type { MemberStatus } from "quorate/member";

/** A member's response to `GET /status`. */
export type ProcessStatus = MemberStatus & { readonly pid: number };

/** Callbacks for a process's output and exit. */
export type ProcessHandlers = {
  readonly onLine: (line: string) => void;
  /** The process has exited; `how` describes its exit code or signal. */
  readonly onEnd: (how: string) => void;
};

/** A member's process, which can be started repeatedly with the same arguments. */
export class MemberProcess {
  readonly name: string;
  readonly httpPort: number;
  /** The script and its arguments. */
  readonly args: readonly string[];
  private readonly handlers: ProcessHandlers;
  private child: ChildProcess | null = null;

  constructor(
    settings: { readonly name: string; readonly httpPort: number; readonly args: readonly string[] },
    handlers: ProcessHandlers,
  ) {
    this.name = settings.name;
    this.httpPort = settings.httpPort;
    this.args = settings.args;
    this.handlers = handlers;
  }

  /** Whether the process that this object started is running. */
  get isRunning(): boolean {
    return this.child !== null;
  }

  /** Starts the process, with the same Node executable as this program. */
  start(): void {
    // The IPC channel closes when this program exits, and the member then stops by itself.
    const child = spawn(process.execPath, this.args, { stdio: ["ignore", "pipe", "pipe", "ipc"] });
    this.child = child;
    for (const stream of [child.stdout, child.stderr]) {
      if (stream !== null) createInterface({ input: stream }).on("line", this.handlers.onLine);
    }
    child.once("error", (error) => this.handlers.onLine(`${this.name}: ${error.message}`));
    child.once("close", (code, signal) => {
      this.child = null;
      this.handlers.onEnd(signal === null ? `exited with code ${code}` : `was killed by ${signal}`);
    });
  }

  /** Sends a signal, if the process is running. */
  signal(signal: NodeJS.Signals): void {
    this.child?.kill(signal);
  }

  /** The member's status, even if it was started elsewhere; null if it does not respond. */
  async status(timeoutMs: number): Promise<ProcessStatus | null> {
    try {
      const response = await fetch(`http://127.0.0.1:${this.httpPort}/status`, {
        signal: AbortSignal.timeout(timeoutMs),
      });
      const status = (await response.json()) as ProcessStatus;
      return status.name === this.name ? status : null;
    } catch {
      return null;
    }
  }
}
