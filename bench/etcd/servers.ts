/**
 * The two systems under comparison, started as their users start them and with the same flags.
 */

import { execFileSync } from "node:child_process";
import { cpSync, existsSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import { isInstalled, scratch } from "@quorate/testkit";
import { type ProcessTestbed, startTestbed } from "@quorate/testkit/fixtures/processes";
import { UsageError } from "../command-line.ts";
import { buildEtcdProgram } from "./etcd-programs.ts";

export type Server = { readonly name: string; startCluster(): Promise<ProcessTestbed> };

/** `more.args` follow the common flags. */
export type QuorateServer = {
  readonly name: string;
  readonly launcher: string;
  startCluster(more?: Parameters<typeof startTestbed>[1]): Promise<ProcessTestbed>;
};

/** etcd's default timing, and kubeadm's interval of progress notifications. */
const args = [
  "--heartbeat-interval=100",
  "--election-timeout=1000",
  "--watch-progress-notify-interval=5s",
  "--quota-backend-bytes=8000000000",
];

function buildThisCheckout(): string {
  const root = resolve(import.meta.dirname, "../..");
  process.stderr.write("building the package\n");
  execFileSync(process.execPath, ["scripts/package/build.ts"], { cwd: root, stdio: ["ignore", 2, 2] });
  return root;
}

/**
 * The package's files as npm installs them, run through the launcher with a filled compile cache.
 * @param checkout has a build; null builds this checkout
 */
export async function quorateServer(checkout: string | null): Promise<QuorateServer> {
  const root = checkout ?? buildThisCheckout();
  if (!existsSync(join(root, "dist/main.js")))
    throw new UsageError(`${root} has no build; run "npm run build" there`);
  const installed = scratch();
  for (const part of ["dist", "package.json", "packages/cli/bin"])
    cpSync(join(root, part), join(installed, part), { recursive: true });
  symlinkSync(join(root, "node_modules"), join(installed, "node_modules"));
  const launcher = join(installed, "packages/cli/bin/quorate.js");
  const options = {
    command: [process.execPath, launcher, "serve"],
    environment: { NODE_COMPILE_CACHE: join(installed, "compile-cache") },
    args,
  };
  // Node writes the cache when a process exits normally.
  await using first = await startTestbed("quorate", { ...options, members: 1 });
  await first.machines[0]?.stop("gracefully");
  const versions = execFileSync(process.execPath, [launcher, "version"], { encoding: "utf8" });
  const commit = /\b[\da-f]{12}\b/.exec(versions)?.[0].slice(0, 8) ?? "";
  return {
    name: `Quorate ${commit}`.trim(),
    launcher,
    startCluster: (more = {}) =>
      startTestbed("quorate", {
        ...options,
        ...more,
        args: [...args, ...(more.args ?? [])],
        environment: { ...options.environment, ...more.environment },
      }),
  };
}

/** `$ETCD`, or else the version that Go builds, or else the one on the PATH. */
export function etcdServer(): Server {
  const etcd = process.env["ETCD"] ?? buildEtcdProgram("etcd") ?? "etcd";
  if (!isInstalled(etcd))
    throw new UsageError(`${etcd} is not installed; install Go, set ETCD, or use --kind quorate`);
  const version = /[\d.]+/.exec(execFileSync(etcd, ["--version"], { encoding: "utf8" }))?.[0];
  return { name: `etcd ${version}`, startCluster: () => startTestbed("etcd", { command: [etcd], args }) };
}
