/**
 * The programs that the drill runs, and where it finds them.
 */

import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";

/** A server program in one version and log format. */
export type Product = {
  readonly name: string;
  readonly kind: "etcd" | "quorate";
  /** Starts a member, without the member's flags. */
  readonly command: readonly string[];
  /** The same for the previous release, from which a rolling upgrade starts; null if there is none here. */
  readonly previous: readonly string[] | null;
};

/** Paths given on the command line. */
export type ProgramPaths = {
  readonly "etcd-3.3"?: string | undefined;
  readonly "etcd-3.6"?: string | undefined;
  readonly "etcd-3.7"?: string | undefined;
  /** A checkout of an earlier release, with its dependencies installed. */
  readonly "old-quorate"?: string | undefined;
};

export const defaultProducts = ["etcd-3.4", "etcd-3.7", "quorate"];
export const productNames = [...defaultProducts, "etcd-3.4-zap"];

const root = resolve(import.meta.dirname, "../..");
const etcd37Version = "v3.7.1";
const buildMsMax = 15 * 60_000;

/** The command line of a checkout. */
export function quorateCommand(checkout = root): readonly string[] {
  return [process.execPath, resolve(checkout, "packages/cli/bin/quorate.js")];
}

/** Returns the product, or the reason why this machine cannot run it. */
export async function findProduct(name: string, paths: ProgramPaths): Promise<Product | string> {
  const program = (path: string | undefined): string[] | null =>
    path === undefined ? null : [resolve(path)];
  const checkout = paths["old-quorate"];
  const old = checkout === undefined ? null : [...quorateCommand(checkout), "serve"];
  if (name === "quorate") {
    // Members run bundled, because a start from the sources can outlast a scenario. The sandboxes do not load the bundler.
    const { bundleTestedProgram } = await import("../../scripts/package/tested-program.ts");
    return {
      name,
      kind: "quorate",
      command: [process.execPath, await bundleTestedProgram(), "serve"],
      previous: old,
    };
  }
  if (name === "etcd-3.7") {
    const command = program(paths["etcd-3.7"] ?? buildEtcd37());
    if (command === null) return "Go is missing or could not build it; give its path with --etcd-3.7";
    return { name, kind: "etcd", command, previous: program(paths["etcd-3.6"]) };
  }
  const { stdout, status } = spawnSync("etcd", ["--version"], { encoding: "utf8" });
  if (status !== 0 || !stdout.includes("Version: 3.4.")) return "there is no etcd 3.4 on PATH";
  const command = name === "etcd-3.4-zap" ? ["etcd", "--logger=zap"] : ["etcd"];
  return { name, kind: "etcd", command, previous: program(paths["etcd-3.3"]) };
}

/** Builds etcd from its Go module, once. */
function buildEtcd37(): string | undefined {
  const cwd = join(root, "node_modules/.cache/doctor-drill", `etcd-${etcd37Version}`);
  const program = join(cwd, "etcd");
  if (existsSync(program)) return program;
  const server = "go.etcd.io/etcd/server/v3";
  mkdirSync(cwd, { recursive: true });
  writeFileSync(join(cwd, "go.mod"), `module drill\n\nrequire ${server} ${etcd37Version}\n`);
  writeFileSync(
    join(cwd, "main.go"),
    `package main\n\nimport (\n"os"\n"${server}/etcdmain"\n)\n\nfunc main() { etcdmain.Main(os.Args) }\n`,
  );
  console.error(`Building etcd ${etcd37Version} in ${cwd}`);
  const go = (...args: string[]): boolean =>
    spawnSync("go", args, { cwd, stdio: ["ignore", "ignore", "inherit"], timeout: buildMsMax }).status === 0;
  return go("mod", "tidy") && go("build", "-o", program, ".") ? program : undefined;
}
