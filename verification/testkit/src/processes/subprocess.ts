/**
 * One child process: its output, signals and exit. It never outlives this process.
 */

import { type ChildProcess, type SpawnOptions, spawn, spawnSync } from "node:child_process";
import { createInterface } from "node:readline";
import { killAtExit, sendSignal, type TestScope } from "./cleanup.ts";

/** How a process exited. */
export type Exit = { readonly code: number | null; readonly signal: NodeJS.Signals | null };

/** With `detached`, the process leads a process group, and signals go to the whole group. */
export type SubprocessOptions = Pick<SpawnOptions, "cwd" | "env" | "stdio" | "detached"> & {
  /** The process is killed after this test. */
  readonly test?: TestScope;
  /** Receives each line of both output streams. */
  readonly onLine?: (line: string) => void;
};

/** At this limit, the older half of the lines is dropped. */
const linesMax = 100_000;

/** Whether a command is on the PATH. */
export function isInstalled(command: string): boolean {
  return spawnSync("sh", ["-c", 'command -v "$0"', command]).status === 0;
}

/** Constructing it starts the process, and disposing of it kills the process. */
export class Subprocess {
  readonly child: ChildProcess;
  readonly stdout: string[] = [];
  /** If the program cannot be started, this holds the reason. */
  readonly stderr: string[] = [];
  /** Both streams, in the order of arrival. */
  readonly lines: string[] = [];
  /** Resolves when the process has exited and its output has been read. */
  readonly ended: Promise<Exit>;
  private readonly readers = new Set<(line: string) => void>();
  /** Where signals go; null after the exit. */
  private target: number | null = null;

  constructor(
    [program = "", ...args]: readonly string[],
    { test, onLine, ...options }: SubprocessOptions = {},
  ) {
    const child = spawn(program, args, { ...options, windowsHide: true });
    this.child = child;
    if (child.pid !== undefined) {
      this.target = options.detached ? -child.pid : child.pid;
      const withdraw = killAtExit(this.target);
      // A group can outlive its leader.
      child.once(options.detached ? "close" : "exit", () => {
        this.target = null;
        withdraw();
      });
    }
    if (onLine !== undefined) this.readers.add(onLine);
    for (const name of ["stdout", "stderr"] as const) {
      const input = child[name];
      if (input !== null) createInterface({ input }).on("line", (line) => this.record(this[name], line));
    }
    child.on("error", ({ message }) => this.record(this.stderr, message));
    // The process may exit without reading its input.
    child.stdin?.on("error", () => undefined);
    this.ended = new Promise((resolve) => child.once("close", (code, signal) => resolve({ code, signal })));
    test?.after(() => this.stop());
  }

  /** Null if the process is not running. */
  get pid(): number | null {
    return this.target === null ? null : Math.abs(this.target);
  }

  /** Both streams as one text. */
  get output(): string {
    return this.lines.join("\n");
  }

  /**
   * Waits for the first of {@link lines}, from index `from`, that matches a pattern or contains a text.
   * @throws Error with the last output, if the process exits or the time is up first
   */
  async line(pattern: RegExp | string, from = 0, timeoutMs = 120_000): Promise<string> {
    const { promise, resolve, reject } = Promise.withResolvers<string>();
    const read = (line: string): void => {
      if (typeof pattern === "string" ? line.includes(pattern) : pattern.test(line)) resolve(line);
    };
    const fail = (what: string): void =>
      reject(
        new Error(
          `${this.child.spawnfile} ${what} without printing ${pattern}:\n${this.lines.slice(-100).join("\n")}`,
        ),
      );
    for (const line of this.lines.slice(from)) read(line);
    this.readers.add(read);
    void this.ended.then(({ code, signal }) => fail(`exited with ${signal ?? code}`));
    const timer = setTimeout(() => fail(`ran for ${timeoutMs} ms`), timeoutMs);
    try {
      return await promise;
    } finally {
      clearTimeout(timer);
      this.readers.delete(read);
    }
  }

  /** Writes a line to standard input. */
  write(line: string): void {
    this.child.stdin?.write(`${line}\n`);
  }

  /** Returns false if the signal was not delivered. */
  signal(signal: NodeJS.Signals): boolean {
    return this.target !== null && sendSignal(this.target, signal);
  }

  /** Sends a signal, and waits for the exit. */
  stop(signal: NodeJS.Signals = "SIGKILL"): Promise<Exit> {
    this.signal(signal);
    return this.ended;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  private record(stream: string[], line: string): void {
    for (const lines of [stream, this.lines]) if (lines.push(line) > linesMax) lines.splice(0, linesMax / 2);
    for (const read of this.readers) read(line);
  }
}
