/**
 * The commands that the doctor and the dashboard advise work as printed, and their reports are readable.
 */

import assert from "node:assert/strict";
import { globSync, readFileSync, writeFileSync } from "node:fs";
import { join as joinPath, resolve } from "node:path";
import { type TestContext, test } from "node:test";
import { join } from "@quorate/quorate";
import { freePorts, scratch, until } from "@quorate/testkit";
import { findFlag } from "../../packages/daemon/src/config/flag-table.ts";
import { runCommand } from "../support/run-client-command.ts";

const root = resolve(import.meta.dirname, "../..");
const badArguments = 128;

/** Every command for Quorate that a rule or a dialog can print, with `1f` for whatever is computed. */
function advisedCommands(): readonly string[] {
  const found = globSync("packages/{doctor,dashboard}/src/**/*.ts", { cwd: root }).flatMap((file) => {
    const code = readFileSync(joinPath(root, file), "utf8")
      .replaceAll(/\/\*[\s\S]*?\*\/|^\s*\/\/.*$/gm, "")
      .replaceAll(/\$\{(?:(?:cluster\.)?client|clientOf\([\w.]+\))\} (?!\$)/g, "quorate ")
      .replaceAll(/\$\{endpointsFlag\(\w+\)\}/g, "--endpoints ADDRESS")
      .replaceAll(/\$\{[^{}]*\? "([\w -]+)" : "([\w -]*)"\}/g, "$2")
      .replaceAll(/\$\{[^{}]*\}|\$\(date \+%s\)/g, "1f");
    const commands = code.matchAll(/(?<=["`]|: |, |; |run |\. )quorate ([a-z].*?)(?= {3}#|["`;,]| lists )/g);
    return Array.from(commands, ([, command = ""]) => command);
  });
  return [...new Set(found)];
}

test("every advised command parses, and has the arguments and flags that it needs", async (context) => {
  const folder = scratch(context);
  const [port] = await freePorts(1);
  const closed = `127.0.0.1:${port}`;
  const file = joinPath(folder, "file");
  writeFileSync(file, "");
  const values: Readonly<Record<string, string>> = {
    ...{ ADDRESS: closed, URL: `http://${closed}`, ID: "1f", REVISION: "1", "1f000000": "1" },
    ...{ FILE: joinPath(folder, "new"), "FILE…": file, BACKUP: file, "DATA_DIR/member/snap/db": file },
    ...{ NEW_DIR: joinPath(folder, "data"), ARCHIVE: joinPath(folder, "archive") },
  };
  const commands = advisedCommands();
  assert.ok(commands.length > 35, commands.join("\n"));
  const failures: string[] = [];
  for (const command of commands) {
    const words = command.split(" ");
    if (words[0] === "version") continue;
    if (words[0] === "serve") {
      const flags = words.filter((word) => word.startsWith("--") && word !== "--help");
      failures.push(...flags.filter((flag) => findFlag(flag.slice(2)) === undefined));
      continue;
    }
    const args = words.map((word, at) => {
      if (words[at - 1] === "--endpoints") return closed;
      if (words[at - 1] === "voters" && word === "1f") return "5";
      return words[at - 1] === "--until" ? "2026-12-20" : (values[word] ?? word);
    });
    // Nothing listens there, so a valid command gets as far as its connection.
    const timeouts = ["--dial-timeout=50ms", "--command-timeout=50ms"];
    const endpoints = args.includes("--endpoints") ? [] : [`--endpoints=${closed}`];
    const { code, stderr } = await runCommand([...args, ...endpoints, ...timeouts]);
    if (stderr.includes("there is no archive at")) continue;
    if (code === badArguments || /--help'|unknown command/.test(stderr))
      failures.push(`${command}: ${stderr}`);
  }
  assert.deepEqual(failures, []);
});

async function threeReplicas(context: TestContext) {
  const ports = await freePorts(3);
  const dirs = ports.map(() => scratch(context));
  const peers = ports.map((port) => `127.0.0.1:${port}`);
  const access = { secret: "a secret of some length", host: "127.0.0.1" };
  const replicas = await Promise.all(
    ports.map((port, at) =>
      join({ ...access, peers, expect: 3, bootstrap: "auto", port, dataDir: dirs[at], log: { write() {} } }),
    ),
  );
  context.after(() => replicas.forEach((replica) => replica.destroy()));
  return { replicas, endpoints: `--endpoints=replica://${dirs[0]}` };
}

test("the advice for replicas of join() names a replica that responds", {
  timeout: 90_000,
}, async (context) => {
  const { replicas, endpoints } = await threeReplicas(context);
  const adviceOf = async (rule: string): Promise<readonly string[]> => {
    let remedy: readonly string[] | undefined;
    await until(async () => {
      const { findings } = JSON.parse((await runCommand(["doctor", endpoints, "-w=json"])).stdout) as {
        findings: { rule: string; remedy: string[] }[];
      };
      remedy = findings.find((finding) => finding.rule === rule)?.remedy;
      return remedy !== undefined;
    });
    return (remedy ?? []).flatMap(
      (step) => /^quorate (?!doctor --logs)(.*?)(?: {3}#|$)/.exec(step)?.[1] ?? [],
    );
  };
  const job = () => Promise.reject(new Error("query failed:\n  no \u001b[31mtable"));
  replicas[0]?.schedule("report", "* * * * * *", job, { onError() {} });
  const steps = await adviceOf("failing-schedule");
  assert.deepEqual(
    steps.map((step) => step.replace(/replica:\/\/\S+$/, "REPLICA")),
    ["schedule list report --endpoints REPLICA", "schedule pause report --endpoints REPLICA"],
  );
  const { stdout } = await runCommand(steps[0]?.split(" ") ?? []);
  assert.match(stdout, /failed +[\d.]+ m?s +query failed:\n {6}no \\u001b\[31mtable\n/);
  assert.doesNotMatch((await runCommand(["doctor", endpoints])).stdout, / 3\.\d+\.\d+$/m);

  replicas[2]?.destroy();
  const [status = ""] = await adviceOf("down");
  assert.match(status, /^endpoint status --cluster --endpoints replica:\/\/\S+$/);
  assert.equal((await runCommand(status.split(" "))).stdout.trim().split("\n").length, 2);
});
