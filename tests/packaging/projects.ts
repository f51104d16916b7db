/**
 * The packed packages, and empty projects to install them in. All test files of this folder share one build.
 */

import { execFile, execFileSync } from "node:child_process";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { delimiter, dirname, join, resolve } from "node:path";
import { promisify } from "node:util";
import { freePorts, scratch } from "@quorate/testkit";
import type { PackageTestContext } from "./client-package.ts";

const root = resolve(import.meta.dirname, "../..");
const exec = promisify(execFile);
const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
  readonly version: string;
};

/** The files of this process. It is outside the checkout, so that no module resolves there by accident. */
const place = realpathSync(scratch());
/** A user's environment, without the checkout's tools on the path. */
const env = {
  ...Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^(?:npm_|INIT_CWD|QUORATE_|ETCD)/i.test(name)),
  ),
  PATH: [dirname(process.execPath), ...(process.env.PATH ?? "").split(delimiter)]
    .filter((folder) => !folder.includes("node_modules/.bin"))
    .join(delimiter),
  npm_config_prefer_offline: "true",
  npm_config_audit: "false",
  npm_config_fund: "false",
  npm_config_update_notifier: "false",
  NEXT_TELEMETRY_DISABLED: "1",
  NO_COLOR: "1",
};

/** A release and .ci/run name the file that they have packed. */
let tarball = process.env["QUORATE_TARBALL"] ?? "";

/** Each test file calls this first. Unless a file is named, the first caller packs these sources, and the others wait for it. */
export async function findTarball(): Promise<void> {
  if (tarball !== "") return;
  const { bundleTestedProgram } = await import("../../scripts/package/tested-program.ts");
  // The test runner has that folder for these sources, and removes it when it is old.
  const folder = dirname(await bundleTestedProgram());
  const file = join(folder, `quorate-${version}.tgz`);
  // The last build must be this one, because the client's package is taken from `dist-client`.
  const script = 'test -e dist/main.js -a "$1" -nt dist/main.js || npm pack --pack-destination "${1%/*}"';
  const lock = join(root, "node_modules/.cache/quorate-pack.lock");
  await exec("flock", [lock, "sh", "-c", script, "sh", file], { cwd: root, env });
  tarball = file;
}

/** The paths in the packed file. */
export function packedPaths(): string[] {
  return execFileSync("tar", ["-tzf", tarball], { encoding: "utf8" })
    .trim()
    .split("\n")
    .map((path) => path.replace(/^package\//, ""));
}

function project(name: string, files: Record<string, string> = {}): string {
  const folder = join(place, name);
  mkdirSync(folder, { recursive: true });
  const all = { "package.json": `{ "name": "stranger", "private": true, "type": "module" }`, ...files };
  for (const [file, text] of Object.entries(all)) writeFileSync(join(folder, file), text);
  return folder;
}

/** Installation is slow. Outside the drills, most projects get the package unpacked where npm would put it. */
const isShort = process.env["QUORATE_LONG_TESTS"] === undefined && "npm installs it: npm run test:drills";

/** The peers that the adapters import. */
export const adapterHosts: readonly string[] = [
  "@nestjs/common",
  "@nestjs/core",
  "express-rate-limit",
  "node-cron",
];

/** What the tests of each part get. */
export const context: PackageTestContext = { project, env, isShort, freePorts, fullTarball: () => tarball };

/** Runs Node, and returns its standard output. A program that does not exit by itself fails. */
export function node(cwd: string, ...args: string[]): Promise<string> {
  return nodeWithin(150_000, cwd, args);
}

export async function nodeWithin(timeoutMs: number, cwd: string, args: readonly string[]): Promise<string> {
  const options = { cwd, env, timeout: timeoutMs, killSignal: "SIGKILL" } as const;
  const { stdout } = await exec(process.execPath, args, options).catch((error: unknown) => {
    throw new Error(`${String(error)}\n${(error as { readonly stdout: string }).stdout}`);
  });
  return stdout.trim();
}

/** Imitates npm's result: the package, its command, and only its declared dependencies. */
export async function unpack(folder: string): Promise<void> {
  const modules = join(folder, "node_modules");
  const own = join(modules, "quorate");
  mkdirSync(own, { recursive: true });
  await exec("tar", ["-xzf", tarball, "--strip-components=1", "-C", own]);
  const { bin, dependencies, optionalDependencies } = JSON.parse(
    readFileSync(join(own, "package.json"), "utf8"),
  ) as Record<"bin" | "dependencies" | "optionalDependencies", Record<string, string>>;
  const links = [
    ...Object.keys({ ...dependencies, ...optionalDependencies }).map(
      (name) => [join(root, "node_modules", name), join(modules, name)] as const,
    ),
    ...Object.entries(bin).map(([name, path]) => [join(own, path), join(modules, ".bin", name)] as const),
  ];
  for (const [target, path] of links) {
    mkdirSync(dirname(path), { recursive: true });
    if (existsSync(target)) symlinkSync(target, path);
  }
  for (const path of Object.values(bin)) chmodSync(join(own, path), 0o755);
}

/** Adds the checkout's copies of optional peers, which npm must not install by itself. */
export function linkPeers(folder: string, names: readonly string[]): void {
  for (const name of names) {
    const path = join(folder, "node_modules", name);
    mkdirSync(dirname(path), { recursive: true });
    symlinkSync(join(root, "node_modules", name), path);
  }
}
