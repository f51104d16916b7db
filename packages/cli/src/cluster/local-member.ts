/**
 * One member of a local cluster as a child process: `quorate serve` with its flags.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { childMemberEnvironment, memberNodeFlags } from "@quorate/daemon/node-settings";
import { shutdownMessage } from "@quorate/daemon/stop-request";
import type { ClusterPlan, PlannedMember } from "./cluster-plan.ts";

/** Receives the output and the exit of a member's process. */
export type ProcessListener = {
  /** A line of standard error, where a member reports why it cannot start. */
  onLine(line: string): void;
  /** The process exited; `how` describes the exit code or signal. */
  onEnd(how: string): void;
};

const program = fileURLToPath(new URL("../main.ts", import.meta.url));

/** One member in a process of its own. */
export class LocalMember {
  readonly name: string;
  readonly clientUrl: string;
  readonly logFile: string;
  /** How the process exited; null before its first start and while it runs. */
  ended: string | null = null;
  private readonly args: readonly string[];
  private readonly listener: ProcessListener;
  private child: ChildProcess | null = null;

  constructor(
    plan: ClusterPlan,
    member: PlannedMember,
    dataDir: string,
    flags: readonly string[],
    listener: ProcessListener,
  ) {
    this.name = member.name;
    this.clientUrl = `http://127.0.0.1:${member.clientPort}`;
    this.logFile = join(dataDir, `${member.name}.log`);
    this.listener = listener;
    const peerUrl = `http://127.0.0.1:${member.peerPort}`;
    this.args = [
      ...["serve", "--name", member.name],
      ...["--data-dir", join(dataDir, member.name)],
      ...["--listen-client-urls", this.clientUrl, "--advertise-client-urls", this.clientUrl],
      ...["--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", peerUrl],
      ...[
        "--initial-cluster",
        plan.members.map((each) => `${each.name}=http://127.0.0.1:${each.peerPort}`).join(","),
      ],
      ...["--initial-cluster-token", plan.token],
      ...["--log-outputs", this.logFile],
      ...flags,
    ];
  }

  get isRunning(): boolean {
    return this.child !== null;
  }

  get pid(): number | null {
    return this.child?.pid ?? null;
  }

  /** Starts it, if it does not run. */
  start(): void {
    if (this.child !== null) return;
    this.ended = null;
    // Inherited settings would give every member the same name and directory.
    const inherited = Object.entries(process.env).filter(([name]) => !/^(?:ETCD|QUORATE)_/.test(name));
    const child = spawn(process.execPath, [...memberNodeFlags, program, ...this.args], {
      // A process group of its own, so that Ctrl-C reaches only this program. The member stops when the IPC channel closes.
      detached: true,
      stdio: ["ignore", "ignore", "pipe", "ipc"],
      env: { ...childMemberEnvironment(), ...Object.fromEntries(inherited) },
      windowsHide: true,
    });
    this.child = child;
    if (child.stderr !== null)
      createInterface({ input: child.stderr }).on("line", (line) => this.listener.onLine(line));
    child.on("error", ({ message }) => this.listener.onLine(message));
    child.once("close", (code, signal) => {
      this.child = null;
      this.ended = signal === null ? `exited with code ${code}` : `was killed by ${signal}`;
      this.listener.onEnd(this.ended);
    });
  }

  /** Sends a signal, if it runs. */
  signal(signal: NodeJS.Signals): void {
    // On Windows every signal kills at once, so a graceful stop is requested over the channel.
    if (signal === "SIGTERM" && process.platform === "win32")
      this.child?.send(shutdownMessage, () => undefined);
    else this.child?.kill(signal);
  }
}
