/**
 * A local Redis server, and its client libraries in a temporary folder.
 */

import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { freePort, Subprocess } from "@quorate/testkit";

const basePackages = ["ioredis@6", "redlock@4", "rate-limit-redis@6", "express-rate-limit@8"];

/** The flags of a server that syncs every write before it responds. */
export const durableRedis = ["--appendonly", "yes", "--appendfsync", "always"];

/** Installs the libraries and the `further` ones into `folder`, and returns the versions of everything that is compared. */
export function installRedisPackages(folder: string, further: readonly string[] = []): string {
  const packages = [...basePackages, ...further];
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

export type RedisServer = AsyncDisposable & { readonly port: number; readonly child: Subprocess };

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
  const child = new Subprocess(["redis-server", ...args]);
  await child.line("Ready to accept connections");
  return { port, child, [Symbol.asyncDispose]: () => child[Symbol.asyncDispose]() };
}
