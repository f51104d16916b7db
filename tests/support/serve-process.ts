/** A `quorate` process for tests, with its output and exit status. */

import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { TestContext } from "node:test";
import { freePorts } from "@quorate/testkit";
import { cheapPasswords, memberStart, program } from "./program.ts";

/** A process's exit status. */
export type Ended = { readonly code: number | null; readonly signal: NodeJS.Signals | null };

/** A server in a process of its own. */
export class QuorateProcess {
  readonly child: ChildProcess;
  /** Everything on standard output and on standard error, by lines. */
  readonly stdout: string[] = [];
  readonly stderr: string[] = [];
  readonly ended: Promise<Ended>;
  private readonly watchers = new Set<() => void>();

  /** `limits`: shell commands that run first, such as `ulimit -n 200`. `launcher`: the command of another release. */
  constructor(
    args: readonly string[],
    env: Readonly<Record<string, string>> = {},
    limits = "",
    launcher: string = program,
  ) {
    const { PATH, HOME, NODE_COMPILE_CACHE } = process.env;
    // If the test sets NODE_OPTIONS, the member starts as it does for users.
    const { flags, environment } =
      args[0] === "serve" && env["NODE_OPTIONS"] === undefined ? memberStart : { flags: [], environment: {} };
    const shell = limits === "" ? [] : ["sh", "-c", `${limits} && exec "$@"`, "sh"];
    const [command = "", ...words] = [...shell, process.execPath, ...flags, launcher, ...args];
    this.child = spawn(command, words, {
      env: { PATH, HOME, NODE_COMPILE_CACHE, ...environment, ...env },
      stdio: ["pipe", "pipe", "pipe"],
    });
    for (const name of ["stdout", "stderr"] as const) {
      const stream = this.child[name];
      if (stream === null) throw new Error("no output");
      createInterface({ input: stream }).on("line", (line) => {
        this[name].push(line);
        for (const watcher of this.watchers) watcher();
      });
    }
    this.ended = new Promise((resolve_) => {
      this.child.once("close", (code, signal) => {
        for (const watcher of this.watchers) watcher();
        resolve_({ code, signal });
      });
    });
  }

  /** Resolves with the first matching line on either stream, starting at `from`. */
  line(pattern: RegExp, from = 0): Promise<string> {
    return new Promise((resolve_, reject) => {
      const look = (): void => {
        const found = [...this.stdout, ...this.stderr].slice(from).find((line) => pattern.test(line));
        const isOver = this.child.exitCode !== null || this.child.signalCode !== null;
        if (found === undefined && !isOver) return;
        this.watchers.delete(look);
        if (found !== undefined) resolve_(found);
        else
          reject(new Error(`it ended without ${pattern}:\n${[...this.stdout, ...this.stderr].join("\n")}`));
      };
      this.watchers.add(look);
      look();
    });
  }

  write(line: string): void {
    this.child.stdin?.write(`${line}\n`);
  }
}

/** Starts a process that stops with the test. */
export function quorate(
  context: TestContext,
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
  limits = "",
  launcher: string = program,
): QuorateProcess {
  const started = new QuorateProcess(args, env, limits, launcher);
  context.after(async () => {
    started.child.kill("SIGKILL");
    await started.ended;
  });
  return started;
}

/** Runs a process to completion. */
export async function run(
  context: TestContext,
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<{
  readonly code: number | null;
  readonly stdout: readonly string[];
  readonly stderr: readonly string[];
}> {
  const started = quorate(context, args, env);
  const { code } = await started.ended;
  return { code, stdout: started.stdout, stderr: started.stderr };
}

/** A directory that is deleted after the test. */
export function scratch(context: TestContext): string {
  const dir = mkdtempSync(join(tmpdir(), "quorate-cli-"));
  // Hooks run in registration order, and this must follow those that stop the directory's users.
  context.after(() => context.after(() => rmSync(dir, { recursive: true, force: true })));
  return dir;
}

/** The flags and client URL of a single-member cluster. */
export async function onlyMember(
  dir: string,
): Promise<{ readonly flags: readonly string[]; readonly client: string; readonly peer: string }> {
  const [clientPort, peerPort] = await freePorts(2);
  const client = `http://127.0.0.1:${clientPort}`;
  const peer = `http://127.0.0.1:${peerPort}`;
  const flags = [
    ...["--name", "a", "--data-dir", join(dir, "a")],
    ...["--listen-client-urls", client, "--advertise-client-urls", client],
    ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
    ...cheapPasswords,
  ];
  return { flags, client, peer };
}
