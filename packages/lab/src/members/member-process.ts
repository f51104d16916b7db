/**
 * The process of one member, through all its lives. One that ends by itself is started again, as a supervisor would.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync, readFileSync } from "node:fs";

const restartMs = 300;

/** What becomes of it. `ended`: by itself. */
export type ProcessEvent = "started" | "killed" | "ended" | "paused" | "resumed";

/** How it is started. */
export type Launch = {
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** Takes all that it prints. */
  readonly logPath: string;
};

export class MemberProcess {
  /** Faults of its disk, which are a reason to end. It is not started while there are any: a new process would be free of them. */
  diskFaults = 0;
  private readonly launch: Launch;
  private readonly tell: (what: ProcessEvent, detail: string) => void;
  private child: ChildProcess | null = null;
  private ended: Promise<void> = Promise.resolve();
  private isDying = false;
  private holds = 0;
  private pauses = 0;

  constructor(launch: Launch, tell: (what: ProcessEvent, detail: string) => void) {
    this.launch = launch;
    this.tell = tell;
  }

  /** Null while none runs. */
  get pid(): number | null {
    return this.isDying ? null : (this.child?.pid ?? null);
  }

  /** Starts one, unless one runs or something keeps it down. */
  start(): void {
    if (this.child !== null || this.holds > 0 || this.diskFaults > 0) return;
    const {
      command: [program = "", ...args],
      environment,
      logPath,
    } = this.launch;
    const log = openSync(logPath, "a");
    // Whatever the shell says about a member of its own must not reach these.
    const inherited = Object.entries(process.env).filter(([name]) => !/^(?:ETCD|QUORATE)_/.test(name));
    const child = spawn(program, args, {
      stdio: ["ignore", log, log],
      env: { ...Object.fromEntries(inherited), ...environment },
    });
    closeSync(log);
    this.child = child;
    const abandon = (): void => void child.kill("SIGKILL");
    process.once("exit", abandon);
    let failure: string | null = null;
    child.once("error", ({ message }) => (failure = message));
    this.ended = new Promise((resolve) => {
      child.once("close", (code, signal) => {
        process.off("exit", abandon);
        const wasKilled = this.isDying;
        this.child = null;
        this.isDying = false;
        if (!wasKilled)
          this.tell("ended", failure ?? `${signal ?? `exit code ${code}`}: ${lastLine(logPath)}`);
        setTimeout(() => this.start(), wasKilled ? 0 : restartMs).unref();
        resolve();
      });
    });
    this.tell("started", "");
  }

  /** SIGKILL; it is started again at once. */
  kill(): void {
    if (this.pid === null) return;
    this.isDying = true;
    this.child?.kill("SIGKILL");
    this.tell("killed", "");
  }

  /** Kills it, and keeps it down until the returned function is called. */
  holdDown(): () => void {
    this.holds++;
    this.kill();
    return () => {
      this.holds--;
      this.start();
    };
  }

  /** SIGSTOP, until the returned function is called. */
  pause(): () => void {
    if (this.pauses++ === 0 && this.child?.kill("SIGSTOP") === true) this.tell("paused", "");
    return () => {
      if (--this.pauses === 0 && this.child?.kill("SIGCONT") === true) this.tell("resumed", "");
    };
  }

  /** Ends it for good. */
  stop(): Promise<void> {
    this.holdDown();
    return this.ended;
  }
}

function lastLine(path: string): string {
  return readFileSync(path, "utf8").trimEnd().split("\n").at(-1)?.slice(0, 300) ?? "";
}
