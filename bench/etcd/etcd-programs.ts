/**
 * Builds etcd's server and load generator from the Go module in `go/`, and runs the generator.
 */

import { execFile, execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { isInstalled } from "@quorate/testkit";
import { programPath } from "../../tests/server/go-client.ts";
import type { LoadResult } from "./load.ts";

const packages = { etcd: ".", benchmark: "go.etcd.io/etcd/v3/tools/benchmark" } as const;

/** The program's path; null without Go. The first build takes some minutes. */
export function buildEtcdProgram(name: keyof typeof packages): string | null {
  const path = programPath(`${name}-3.7.5`);
  if (existsSync(path)) return path;
  if (!isInstalled("go")) return null;
  process.stderr.write(`building ${name} with Go\n`);
  const cwd = join(import.meta.dirname, "go");
  execFileSync("go", ["build", "-o", path, packages[name]], { cwd, stdio: "inherit" });
  return path;
}

/** Runs etcd's `benchmark` and reads its report. */
export async function runGenerator(
  program: string,
  url: string,
  args: readonly string[],
): Promise<LoadResult> {
  const all = ["--endpoints", url, "--precise", ...args];
  const { stdout } = await promisify(execFile)(program, all, { maxBuffer: 256 * 1024 * 1024 });
  const read = (pattern: RegExp): number => Number(pattern.exec(stdout)?.[1] ?? Number.NaN);
  const errors = stdout.split("Error distribution:")[1] ?? "";
  return {
    perSecond: read(/Requests\/sec:\s*([\d.e+-]+)/),
    p50Ms: 1000 * read(/ 50% in ([\d.e+-]+) secs/),
    p99Ms: 1000 * read(/ 99% in ([\d.e+-]+) secs/),
    failed: [...errors.matchAll(/\[(\d+)\]/g)].reduce((sum, [, count]) => sum + Number(count), 0),
  };
}
