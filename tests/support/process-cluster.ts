/**
 * Clusters of real server processes on loopback: Debian's etcd, or this workspace's `quorate serve`, started with the same
 * flags, so that one test can drive both.
 */

import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "@quorate/testkit";
import { cheapPasswords, memberStart, program } from "./program.ts";

export type ServerKind = "etcd" | "quorate";

const readyText = "ready to serve client requests";
const startTimeoutMs = 30_000;

/** Whether a command can be found. */
export function isInstalled(command: string): boolean {
  return spawnSync("sh", ["-c", `command -v ${command}`]).status === 0;
}

/** One member's configuration, and its process while it runs. */
export type ServerProcess = {
  readonly name: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  readonly dataDir: string;
  /** Whether it was added after bootstrap. */
  readonly isAdded?: boolean;
  child: ChildProcess | null;
  /** The tail of its current process's output. */
  output: string;
};

export type ClusterOptions = {
  readonly members?: number;
  /** Flags for every member, besides names, URLs and directories. */
  readonly flags?: readonly string[];
  /** The program of etcd; default: the one on the PATH. */
  readonly etcd?: string;
  /** Default `http`. */
  readonly clientScheme?: "http" | "https";
};

/** A cluster of processes. The caller must stop it. */
export class ProcessCluster {
  readonly kind: ServerKind;
  members: readonly ServerProcess[];
  private readonly root: string;
  private readonly flags: readonly string[];
  private readonly etcd: string;

  private constructor(
    kind: ServerKind,
    root: string,
    members: readonly ServerProcess[],
    { flags = [], etcd = "etcd" }: ClusterOptions,
  ) {
    this.etcd = etcd;
    this.kind = kind;
    this.root = root;
    this.members = members;
    this.flags = flags;
  }

  /** Starts all members; resolves when all are ready. */
  static async start(kind: ServerKind, options: ClusterOptions = {}): Promise<ProcessCluster> {
    const { members: count = 3, clientScheme = "http" } = options;
    const root = mkdtempSync(join(tmpdir(), `quorate-${kind}-`));
    const members = await Promise.all(
      Array.from({ length: count }, (_, at) => placeOf(root, at, clientScheme)),
    );
    const cluster = new ProcessCluster(kind, root, members, options);
    try {
      await Promise.all(members.map((member) => cluster.startMember(member)));
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  get endpoints(): string {
    return this.members.map(({ clientUrl }) => clientUrl.replace("http://", "")).join(",");
  }

  get initialCluster(): string {
    return this.members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
  }

  /** A directory that is deleted when the cluster stops. */
  get scratch(): string {
    return this.root;
  }

  /** Configures another member, which must be added to the cluster before it starts. */
  async addPlace(): Promise<ServerProcess> {
    const member = { ...(await placeOf(this.root, this.members.length, "http")), isAdded: true };
    this.members = [...this.members, member];
    return member;
  }

  /** Starts a stopped member, and resolves when it logs that it is ready, or the given text. */
  async startMember(member: ServerProcess, text = readyText, timeoutMs = startTimeoutMs): Promise<void> {
    if (member.child !== null) throw new Error(`${member.name} runs already`);
    const args = [
      ...["--name", member.name],
      ...["--data-dir", member.dataDir],
      ...["--listen-client-urls", member.clientUrl],
      ...["--advertise-client-urls", member.clientUrl],
      ...["--listen-peer-urls", member.peerUrl],
      ...["--initial-advertise-peer-urls", member.peerUrl],
      ...["--initial-cluster", this.initialCluster],
      ...["--initial-cluster-state", member.isAdded === true ? "existing" : "new"],
      ...cheapPasswords,
      ...this.flags,
    ];
    const child =
      this.kind === "etcd"
        ? spawn(this.etcd, args, { stdio: ["ignore", "pipe", "pipe"] })
        : spawn(process.execPath, [...memberStart.flags, program, "serve", ...args], {
            stdio: ["ignore", "pipe", "pipe"],
            env: { ...memberStart.environment, ...process.env },
          });
    member.child = child;
    member.output = "";
    child.once("exit", () => {
      if (member.child === child) member.child = null;
    });
    await waitForText(member, child, text, timeoutMs);
  }

  /** Sends a signal; resolves when the process has ended, unless the signal only stops or continues it. */
  async signal(member: ServerProcess, signal: NodeJS.Signals): Promise<void> {
    const { child } = member;
    if (child === null) return;
    const ended = once(child, "exit");
    child.kill(signal);
    if (signal !== "SIGSTOP" && signal !== "SIGCONT") await ended;
  }

  /** Sends a signal, and resolves when the member logs the given text. */
  async signalAndWaitFor(member: ServerProcess, signal: NodeJS.Signals, text: string): Promise<void> {
    const { child } = member;
    if (child === null) throw new Error(`${member.name} does not run`);
    const told = waitForText(member, child, text);
    child.kill(signal);
    await told;
  }

  /** Stops all members and deletes their data. */
  async stop(): Promise<void> {
    await Promise.all(this.members.map((member) => this.signal(member, "SIGKILL")));
    rmSync(this.root, { recursive: true, force: true });
  }
}

async function placeOf(root: string, position: number, clientScheme: string): Promise<ServerProcess> {
  const name = `m${position + 1}`;
  const [clientPort, peerPort] = await freePorts(2);
  return {
    name,
    clientUrl: `${clientScheme}://127.0.0.1:${clientPort}`,
    peerUrl: `http://127.0.0.1:${peerPort}`,
    dataDir: join(root, name),
    child: null,
    output: "",
  };
}

const outputKeptMax = 64 * 1024;

async function waitForText(
  member: ServerProcess,
  child: ChildProcess,
  text: string,
  timeoutMs = startTimeoutMs,
): Promise<void> {
  await new Promise<void>((done, fail) => {
    const timer = setTimeout(
      () => fail(new Error(`${member.name} was not ready in time; its output:\n${member.output}`)),
      timeoutMs,
    );
    const take = (chunk: Buffer): void => {
      member.output = (member.output + chunk.toString()).slice(-outputKeptMax);
      if (!member.output.includes(text)) return;
      clearTimeout(timer);
      done();
    };
    child.stdout?.on("data", take);
    child.stderr?.on("data", take);
    child.once("error", fail);
    child.once("exit", (code, signal) => {
      clearTimeout(timer);
      fail(new Error(`${member.name} ended with ${code ?? signal}; its output:\n${member.output}`));
    });
  });
}
