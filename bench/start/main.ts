/**
 * Measures start-up cost: `npm run bench -- start [--rounds N]`. Prints medians for the command run from its sources
 * and, after `npm run build`, from the package: the CPU time of commands and of a member until it serves clients, and
 * the time until three members have a leader. Everything is started through the launcher with Node's compile cache, as
 * users start it. The first start, which fills the cache, is reported separately, and Node's own start-up is the
 * baseline. Requires `/proc`.
 */

import { spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { median } from "@quorate/foundation";
import { freePorts, Subprocess, scratch } from "@quorate/testkit";

/** `/proc` counts in hundredths of a second. */
const procTickSeconds = 0.01;
const root = resolve(import.meta.dirname, "../..");
const launcher = "packages/cli/bin/quorate.js";

/** The launchers: of the checkout, and of what npm would install, if it has been built. */
function findPrograms(directory: string): readonly { readonly name: string; readonly path: string }[] {
  const sources = { name: "sources", path: join(root, launcher) };
  if (!existsSync(join(root, "dist/main.js"))) return [sources];
  const installed = join(directory, "installed");
  mkdirSync(installed);
  for (const part of ["dist", "package.json", "packages/cli/bin"])
    cpSync(join(root, part), join(installed, part), { recursive: true });
  symlinkSync(join(root, "node_modules"), join(installed, "node_modules"));
  return [sources, { name: "package", path: join(installed, launcher) }];
}

/** The CPU time in seconds of a Node process that exits by itself. */
function commandSeconds(...args: readonly string[]): number {
  const script = '"$@" >/dev/null || exit; times';
  const { stdout, status } = spawnSync("sh", ["-c", script, "sh", process.execPath, ...args], {
    encoding: "utf8",
    stdio: ["ignore", "pipe", "inherit"],
  });
  if (status !== 0) throw new Error(`node ${args.join(" ")} exited with code ${status}`);
  // The second line is of the shell's children: user and system time, as 0m0.123s.
  const times = [...(stdout.split("\n")[1] ?? "").matchAll(/(\d+)m([\d.]+)s/g)];
  return times.reduce((sum, [, minutes, seconds]) => sum + Number(minutes) * 60 + Number(seconds), 0);
}

function usedSeconds(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ").at(-1)?.split(" ") ?? [];
  return (Number(fields[11]) + Number(fields[12])) * procTickSeconds;
}

/** A single member's CPU time until it serves clients, and that of a put and a get against it. */
async function memberMetrics(program: string, dataDir: string): Promise<Record<string, number>> {
  const [clientPort, peerPort] = await freePorts(2);
  const client = `http://127.0.0.1:${clientPort}`;
  const peer = `http://127.0.0.1:${peerPort}`;
  const flags = {
    name: "a",
    "data-dir": dataDir,
    ...{ "listen-client-urls": client, "advertise-client-urls": client },
    ...{ "listen-peer-urls": peer, "initial-advertise-peer-urls": peer, "initial-cluster": `a=${peer}` },
  };
  const args = ["serve", ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)];
  const child = new Subprocess([process.execPath, program, ...args]);
  try {
    await child.line(/ready to serve client requests/);
    const start = usedSeconds(child.pid ?? 0);
    const put = commandSeconds(program, "put", "--endpoints", client, "greeting", "hello");
    const get = commandSeconds(program, "get", "--endpoints", client, "greeting");
    return { "member, until it serves": start, put, get };
  } finally {
    await child.stop("SIGTERM");
  }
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
