/**
 * The supervisor: one server process across restarts, with the faults that can be applied to it.
 */

import { closeSync, fstatSync, openSync, readFileSync } from "node:fs";
import { Subprocess } from "./subprocess.ts";

/** A change of the process. `ended`: it exited by itself. */
export type ProcessEvent = "started" | "killed" | "ended" | "paused" | "resumed";

/** How the process is started. It is read at each start. */
export type Launch = {
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** Receives standard output and standard error. With null, they are kept in memory. */
  readonly logPath: string | null;
  /** The delay before a process that exited by itself is restarted. Default 300. */
  readonly restartMs?: number;
};

export class SupervisedProcess {
  /** Active disk faults, which may make the process exit. It is not restarted during one, because a new process would escape the fault. */
  diskFaults = 0;
  /** The most recent process, which may have exited. */
  latest: Subprocess | null = null;
  private readonly launch: Launch;
  private readonly report: (what: ProcessEvent, detail: string) => void;
  private child: Subprocess | null = null;
  private isDying = false;
  private holds = 0;
  private pauses = 0;

  constructor(launch: Launch, report: (what: ProcessEvent, detail: string) => void) {
    this.launch = launch;
    this.report = report;
  }

  /** Null while no process runs. */
  get pid(): number | null {
    return this.isDying ? null : (this.child?.pid ?? null);
  }

  /** Starts a process, unless one runs or a fault keeps it down. */
  start(): void {
    if (this.child !== null || this.holds > 0 || this.diskFaults > 0) return;
    const { command, environment, logPath, restartMs = 300 } = this.launch;
    const log = logPath === null ? "pipe" : openSync(logPath, "a");
    const logStart = log === "pipe" ? 0 : fstatSync(log).size;
    // Inherited settings would give every member the same name and directory.
    const inherited = Object.entries(process.env).filter(([name]) => !/^(?:ETCD|QUORATE)_/.test(name));
    const child = new Subprocess(command, {
      stdio: ["ignore", log, log],
      env: { ...Object.fromEntries(inherited), ...environment },
    });
    if (log !== "pipe") closeSync(log);
    this.child = child;
    this.latest = child;
    void child.ended.then(({ code, signal }) => {
      const wasKilled = this.isDying;
      this.child = null;
      this.isDying = false;
      if (child.child.pid === undefined) this.report("ended", child.output);
      else if (!wasKilled) {
        const output = logPath === null ? child.output : readFileSync(logPath).toString("utf8", logStart);
        this.report("ended", `${signal ?? `exit code ${code}`}: ${exitLine(output)}`);
      }
      setTimeout(() => this.start(), wasKilled ? 0 : restartMs).unref();
    });
    this.report("started", "");
  }

  /** Kills the process, which is restarted at once. */
  kill(): void {
    if (this.pid === null) return;
    this.isDying = true;
    this.child?.signal("SIGKILL");
    this.report("killed", "");
  }

  /** Kills the process, and keeps it down until the returned function is called. */
  holdDown(): () => void {
    this.holds++;
    this.kill();
    return () => {
      this.holds--;
      this.start();
    };
  }

  /** Pauses the process with SIGSTOP until the returned function is called. */
  pause(): () => void {
    if (this.pauses++ === 0 && this.child?.signal("SIGSTOP") === true) this.report("paused", "");
    return () => {
      if (--this.pauses === 0 && this.child?.signal("SIGCONT") === true) this.report("resumed", "");
    };
  }

  /** Kills the process without a restart, also during {@link terminate}. */
  async stop(): Promise<void> {
    this.holdDown();
    this.child?.signal("SIGKILL");
    await this.child?.ended;
  }

  /** Sends SIGTERM and resolves when the process has exited. It is not restarted. */
  async terminate(): Promise<void> {
    this.holds++;
    if (this.pid !== null) {
      this.isDying = true;
      this.child?.signal("SIGTERM");
    }
    await this.child?.ended;
  }
}

/** The line that reports why Quorate failed, or else the last one. Quotes in JSON are unescaped. */
function exitLine(output: string): string {
  const lines = output.trimEnd().split("\n");
  const line =
    lines.findLast((one) => /start-failed|member-failed|uncaught-exception/.test(one)) ?? lines.at(-1);
  return line?.replaceAll('\\"', '"').slice(0, 1000) ?? "";
}
