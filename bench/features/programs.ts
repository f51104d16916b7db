/**
 * Runs the `quorate` command as users do, and takes its CPU time.
 */

import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { freePorts, Subprocess } from "@quorate/testkit";

const launcher = "packages/cli/bin/quorate.js";

/** Copies what npm would install from a built checkout into the new folder `installed`, and returns its launcher. */
export function installPackage(checkout: string, installed: string): string {
  mkdirSync(installed);
  for (const part of ["dist", "package.json", "packages/cli/bin"])
    cpSync(join(checkout, part), join(installed, part), { recursive: true });
  symlinkSync(join(checkout, "node_modules"), join(installed, "node_modules"));
  return join(installed, launcher);
}

/** Runs a Node process that exits by itself, and returns its CPU time and what it printed. */
export function runNode(...args: readonly string[]): { readonly seconds: number; readonly output: string } {
  // Bash counts milliseconds, and other shells hundredths of a second.
  const { stdout, stderr, status } = spawnSync(
    "bash",
    ["-c", '"$@" || exit; times', "bash", process.execPath, ...args],
    {
      encoding: "utf8",
      stdio: ["ignore", "pipe", "pipe"],
    },
  );
  if (status !== 0) throw new Error(`node ${args.join(" ")} exited with code ${status}:\n${stderr}`);
  const lines = stdout.trimEnd().split("\n");
  // The last of two lines is of the shell's children: user and system time, as 0m0.123s.
  const times = [...(lines.at(-1) ?? "").matchAll(/(\d+)m([\d.]+)s/g)];
  return {
    seconds: times.reduce((sum, [, minutes, seconds]) => sum + Number(minutes) * 60 + Number(seconds), 0),
    output: lines.slice(0, -2).join("\n"),
  };
}

export type SingleMember = AsyncDisposable & { readonly child: Subprocess; readonly endpoint: string };

/** Resolves when a new cluster of one member serves clients. */
export async function serve(
  program: string,
  dataDir: string,
  more: Readonly<Record<string, string>> = {},
): Promise<SingleMember> {
  const [clientPort, peerPort] = await freePorts(2);
  const client = `http://127.0.0.1:${clientPort}`;
  const peer = `http://127.0.0.1:${peerPort}`;
  const flags = {
    name: "a",
    "data-dir": dataDir,
    ...{ "listen-client-urls": client, "advertise-client-urls": client },
    ...{ "listen-peer-urls": peer, "initial-advertise-peer-urls": peer, "initial-cluster": `a=${peer}` },
    ...more,
  };
  const args = ["serve", ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)];
  const child = new Subprocess([process.execPath, program, ...args]);
  await child.line(/ready to serve client requests/);
  return { child, endpoint: client, [Symbol.asyncDispose]: async () => void (await child.stop("SIGTERM")) };
}
