/**
 * Measures start-up cost: `npm run bench -- start [--rounds N]`. Prints medians for the command run from its sources
 * and, after `npm run build`, from the package: the CPU time of commands and of a member until it serves clients, and
 * the time until three members have a leader. Everything is started through the launcher with Node's compile cache, as
 * users start it. The first start, which fills the cache, is reported separately, and Node's own start-up is the
 * baseline. Requires `/proc`.
 */

import { existsSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { median } from "@quorate/foundation";
import { Subprocess, scratch } from "@quorate/testkit";
import { cpuUs } from "../etcd/cpu-time.ts";
import { installPackage, launcher, runNode, serve } from "./programs.ts";

const root = resolve(import.meta.dirname, "../..");

/** The launchers: of the checkout, and of what npm would install, if it has been built. */
function findPrograms(directory: string): readonly { readonly name: string; readonly path: string }[] {
  const sources = { name: "sources", path: join(root, launcher) };
  if (!existsSync(join(root, "dist/main.js"))) return [sources];
  return [sources, { name: "package", path: installPackage(root, join(directory, "installed")) }];
}

const commandSeconds = (...args: readonly string[]): number => runNode(...args).seconds;

/** A single member's CPU time until it serves clients, and that of a put and a get against it. */
async function memberMetrics(program: string, dataDir: string): Promise<Record<string, number>> {
  await using member = await serve(program, dataDir);
  const start = cpuUs({ machines: [member.child] }) / 1e6;
  const put = commandSeconds(program, "put", "--endpoints", member.endpoint, "greeting", "hello");
  const get = commandSeconds(program, "get", "--endpoints", member.endpoint, "greeting");
  return { "member, until it serves": start, put, get };
}

/** Seconds until three new members have a leader. */
async function clusterSeconds(program: string, dataDir: string): Promise<number> {
  const begunAtMs = performance.now();
  const args = [program, "cluster", "--base-port", "0", "--data-dir", dataDir];
  const child = new Subprocess([process.execPath, ...args]);
  try {
    await child.line(/is the leader in term/);
    return (performance.now() - begunAtMs) / 1000;
  } finally {
    await child.stop("SIGINT");
  }
}

/** Runs one round, and returns its results by row name. */
async function measure(program: string, dataDir: string): Promise<Record<string, number>> {
  return {
    version: commandSeconds(program, "version"),
    ...(await memberMetrics(program, join(dataDir, "one"))),
    "cluster of three, until it has a leader (by the clock)": await clusterSeconds(
      program,
      join(dataDir, "three"),
    ),
  };
}

const { values } = parseArgs({ options: { rounds: { type: "string", default: "7" } } });
const directory = scratch();
// The cache starts empty, so that the first start is cold.
process.env["NODE_COMPILE_CACHE"] = join(directory, "cache");
const programs = findPrograms(directory);
const floor: number[] = [];
const figures = new Map<string, Map<string, number[]>>();
function note(what: string, name: string, value: number): void {
  const row = figures.get(what) ?? new Map<string, number[]>();
  figures.set(what, row.set(name, [...(row.get(name) ?? []), value]));
}
for (let round = 0; round <= Number(values.rounds); round++) {
  floor.push(commandSeconds("-e", "0"));
  for (const { name, path } of programs) {
    const dataDir = join(directory, `${name}-${round}`);
    const seconds = await measure(path, dataDir);
    rmSync(dataDir, { recursive: true });
    for (const [what, value] of Object.entries(seconds))
      note(round === 0 ? `${what}, first` : what, name, value);
  }
}
const header = programs.map(({ name }) => name.padStart(9)).join("");
process.stdout.write(`${"seconds, medians".padEnd(64)}${header}\n`);
for (const [what, row] of figures) {
  const cells = programs.map(({ name }) =>
    median(row.get(name) ?? [])
      .toFixed(2)
      .padStart(9),
  );
  process.stdout.write(`${what.padEnd(64)}${cells.join("")}\n`);
}
process.stdout.write(`an empty program on this Node: ${median(floor).toFixed(2)}\n`);
