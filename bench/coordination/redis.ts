/**
 * A local Redis server, and its client libraries in a temporary folder.
 */

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { freePort } from "@quorate/testkit";

const packages = ["ioredis@6", "redlock@4", "rate-limit-redis@6", "express-rate-limit@8"];

/** Installs the libraries into `folder`, and returns the versions of everything that is compared. */
export function installRedisPackages(folder: string): string {
  const flags = ["--prefix", folder, "--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"];
  execFileSync("npm", ["install", "--silent", ...flags, ...packages], { cwd: folder, stdio: "inherit" });
  const versions = packages.map((specifier) => {
    const [name = ""] = specifier.split("@");
    const manifest = readFileSync(join(folder, "node_modules", name, "package.json"), "utf8");
    return `${name} ${(JSON.parse(manifest) as { version: string }).version}`;
  });
  const server = /v=(\S+)/.exec(execFileSync("redis-server", ["--version"], { encoding: "utf8" }))?.[1];
  return [`Redis ${server}`, ...versions].join(", ");
}

export type RedisServer = AsyncDisposable & { readonly port: number; readonly child: ChildProcess };

/** Starts a server with its data below `folder`. */
export async function startRedis(folder: string, flags: readonly string[]): Promise<RedisServer> {
  const port = await freePort();
  const args = [
    "--bind",
    "127.0.0.1",
    "--port",
    `${port}`,
    "--dir",
    mkdtempSync(join(folder, "redis-")),
    ...flags,
  ];
  const child = spawn("redis-server", args, { stdio: ["ignore", "pipe", "inherit"] });
  const exited = once(child, "exit");
  const stop = async (): Promise<void> => {
    child.kill("SIGKILL");
    await exited;
  };
  for await (const line of createInterface({ input: child.stdout })) {
    if (!line.includes("Ready to accept connections")) continue;
    child.stdout.resume();
    return { port, child, [Symbol.asyncDispose]: stop };
  }
  throw new Error(`redis-server ${args.join(" ")} exited before it was ready`);
}
