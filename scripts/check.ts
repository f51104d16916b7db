/**
 * Runs the static checks: `npm run check`.
 *
 * It prints one line for each step, and a step's output only if it failed. Type checks are incremental: their state is in
 * node_modules/.cache/check. The other tools have no cache.
 */

import { spawn } from "node:child_process";
import { globSync } from "node:fs";
import { basename, dirname, resolve } from "node:path";

/** One step; `command` is a path, or is looked up in node_modules/.bin. */
type Step = { readonly name: string; readonly command: string; readonly args: readonly string[] };

type Result = { readonly ok: boolean; readonly output: string };

const root = resolve(import.meta.dirname, "..");
const isColoured = process.stdout.isTTY && (process.env["NO_COLOR"] ?? "") === "";

function typeCheck(name: string, project: string): Step {
  const state = `node_modules/.cache/check/${name.replaceAll(" ", "-")}.tsbuildinfo`;
  // Each further checker repeats much of the work, and another step is using the second core.
  return {
    name,
    command: "tsc",
    args: ["-p", project, "--checkers", "1", "--incremental", "--tsBuildInfoFile", state],
  };
}

/** The slowest steps come first. */
const steps: readonly Step[] = [
  { name: "lint", command: "oxlint", args: ["--type-aware", "--deny-warnings"] },
  { name: "tidy", command: process.execPath, args: ["scripts/tidy.ts"] },
  typeCheck("types", "tsconfig.json"),
  // Code that must run without Node has its own project, which lacks Node's types.
  ...globSync("{packages,verification}/*/src/**/tsconfig.json", { cwd: root })
    .toSorted()
    .map((project) =>
      typeCheck(`types of ${basename(dirname(project).replace(/.src$/, ""))} alone`, project),
    ),
  { name: "format", command: "biome", args: ["check", "--linter-enabled=false", "."] },
  { name: "API list", command: process.execPath, args: ["scripts/api.ts"] },
];

function run(step: Step): Promise<Result> {
  return new Promise((settle) => {
    const chunks: Buffer[] = [];
    const child = spawn(resolve(root, "node_modules/.bin", step.command), step.args, { cwd: root });
    child.stdout.on("data", (chunk: Buffer) => chunks.push(chunk));
    child.stderr.on("data", (chunk: Buffer) => chunks.push(chunk));
    child.on("error", (error) => settle({ ok: false, output: `${error.message}\nRemedy: npm ci.` }));
    child.on("close", (code) =>
      settle({ ok: code === 0, output: Buffer.concat(chunks).toString().trimEnd() }),
    );
  });
}

function paint(text: string, colour: 31 | 32): string {
  return isColoured ? `\u001b[${colour}m${text}\u001b[0m` : text;
}

let failed = 0;
const pending = steps.values();

async function runPending(): Promise<void> {
  for (const step of pending) {
    const started = performance.now();
    const { ok, output } = await run(step);
    const seconds = ((performance.now() - started) / 1000).toFixed(1);
    console.log(
      `${ok ? paint("ok    ", 32) : paint("FAILED", 31)} ${step.name.padEnd(26)} ${seconds.padStart(5)} s`,
    );
    if (ok) continue;
    failed++;
    console.log(output);
  }
}

// Two at a time, because several steps use only one core.
await Promise.all([runPending(), runPending()]);
console.log(failed === 0 ? "all checks passed" : `${failed} of ${steps.length} checks failed`);
if (failed > 0) process.exitCode = 1;
