/**
 * Follows docs/tutorial.md word for word with the installed package: its program, its commands and the output that it shows.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { Subprocess, until } from "@quorate/testkit";
import type { PackageTestContext } from "./client-package.ts";
import type { Project } from "./snippets.ts";

const root = resolve(import.meta.dirname, "../..");

/** The page's blocks and its instructions in bold, in order. */
function stepsOf(page: string, checkout = root): { readonly kind: string; readonly text: string }[] {
  return [
    ...readFileSync(join(checkout, page), "utf8").matchAll(/^```(\w*)\n(.*?)\n```$|\*\*(.*?)\*\*/gms),
  ].map(([, kind, block, bold]) => ({
    kind: kind ?? "instruction",
    text: block ?? bold ?? "",
  }));
}

/** Matches the line that the page shows, with any process ID, token and column widths. */
function patternOf(shown: string): RegExp {
  const words = shown.split(/ +/).map((word) => (word === "PID" ? "(\\d+)" : word.replaceAll(".", "\\.")));
  return new RegExp(
    `^${words.join(" +").replace(/\/dashboard#token=TOKEN$/, "/dashboard#token=\\w+")}$`,
    "m",
  );
}

/** Registers the tests. `install` puts the package into a project. */
export function describeTutorial(
  { project, env }: PackageTestContext,
  install: (folder: string) => Promise<void>,
): void {
  test("the tutorial runs the README's program", () => {
    const [readme, tutorial] = ["README.md", "docs/tutorial.md"].map((page) => {
      const { text } = stepsOf(page).find(({ kind }) => kind === "ts") ?? assert.fail(page);
      return text.slice(text.indexOf("const flags"));
    });
    assert.equal(tutorial, readme);
  });

  test("the tutorial works as written", { timeout: 180_000 }, async (context) => {
    const folder = project("tutorial");
    await install(folder);
    await followTutorial(context, { folder, env });
  });
}

/** Follows the tutorial of a checkout, in a project that has the package. */
export async function followTutorial(
  context: TestContext,
  { folder: cwd, env }: Project,
  checkout = root,
): Promise<void> {
  const steps = stepsOf("docs/tutorial.md", checkout);
  const next = (kind: string, pattern = /./): string => {
    const step = steps.shift();
    assert.equal(step?.kind, kind, step?.text);
    assert.match(step.text, pattern);
    return step.text;
  };
  writeFileSync(join(cwd, "app.mjs"), next("ts"));
  const shell = async (command: string): Promise<string> =>
    (await promisify(execFile)("sh", ["-c", command], { cwd, env, timeout: 60_000 })).stdout;

  /** The running commands. Each leads a process group, as in a terminal. */
  const terminals = new Map<Subprocess, string>();
  const open = (command: string): Subprocess => {
    const terminal = new Subprocess(["sh", "-c", `exec ${command}`], {
      cwd,
      env,
      detached: true,
      test: context,
    });
    terminals.set(terminal, command);
    return terminal;
  };
  const reopen = (ended: Subprocess): void => {
    open(terminals.get(ended) ?? "");
    terminals.delete(ended);
  };
  /** Waits until a terminal prints the output that the page shows next. Fails at once if one prints `deadEnd`. */
  const appears = async (): Promise<{ terminal: Subprocess; pid: string }> => {
    const pattern = patternOf(next("text"));
    const printer = () =>
      [...terminals.keys()].find(({ pid, output }) => pid !== null && pattern.test(output));
    await until(
      () => printer() !== undefined,
      () => [pattern, ...Array.from(terminals.keys(), ({ output }) => output)].join("\n"),
    );
    const terminal = printer() ?? assert.fail();
    return { terminal, pid: pattern.exec(terminal.output)?.[1] ?? "" };
  };
  const clearTerminals = (): void => {
    for (const { lines } of terminals.keys()) lines.length = 0;
  };
  const nameOf = (terminal: Subprocess): string => `app-${terminals.get(terminal)?.split(" ").at(-1)}`;

  await shell(next("sh", /secret/));
  for (const command of next("sh").split("\n")) open(command);
  await Promise.all([...terminals.keys()].map((terminal) => terminal.line(/quorate init/)));
  await shell(next("sh", /^npx quorate init$/));
  const leader = await appears();
  await appears();

  await shell(next("sh").replace("PID", leader.pid));
  await leader.terminal.ended;
  const nextLeader = await appears();
  assert.notEqual(nextLeader.pid, leader.pid);
  const holders = await shell(next("sh"));
  assert.match(holders, patternOf(next("text")));
  assert.match(holders, new RegExp(`^singleton +consumer +${nameOf(nextLeader.terminal)} `, "m"));
  next("instruction", /start the killed replica again/);
  reopen(leader.terminal);
  // A reader needs longer for the next step than the replica needs to rejoin.
  await until(async () =>
    /^singleton +consumer +\S+ +2 /m.test(await shell("node_modules/.bin/quorate holders")),
  );

  next("instruction", /press Ctrl-C/);
  clearTerminals();
  const reporter = () => [...terminals.keys()].find(({ output }) => output.includes("report sent"));
  await until(() => reporter() !== undefined);
  const stopped = reporter() ?? assert.fail();
  clearTerminals();
  assert.deepEqual(await stopped.stop("SIGINT"), { code: 0, signal: null });
  const names = [stopped, (await appears()).terminal].map(nameOf);
  next("instruction", /Start the stopped replica again/);
  reopen(stopped);
  const history = await shell(next("sh"));
  assert.match(history, patternOf(next("text")));
  for (const name of names) assert.ok(history.includes(name), history);

  assert.equal(await shell(next("sh")), "OK\n");
  await appears();

  open(next("sh"));
  const address = steps[0]?.text ?? "";
  await appears();
  assert.match(await (await fetch(address)).text(), /<title>/);

  next("instruction", /press Ctrl-C/);
  await Promise.all([...terminals.keys()].map((terminal) => terminal.stop("SIGINT")));
  await shell(next("sh"));
  assert.ok(!existsSync(join(cwd, "data")));
  assert.deepEqual(steps, []);
}
