/**
 * Every command that cannot do its work exits with a non-zero code, reports why, prints no result and leaves no file
 * behind. The commands are taken from the program, so one without a row here fails the first test.
 */

import assert from "node:assert/strict";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { freePort, scratch } from "@quorate/testkit";
import { CommanderError } from "commander";
import { makeWholeProgram } from "../../packages/cli/src/whole-program.ts";
import { CommandError } from "../../packages/terminal/src/command-error.ts";
import { commandNames, Shell, startCluster } from "../support/command-cluster-fixture.ts";
import { isDrill } from "../support/drill.ts";

/** A command that works with a cluster. In arguments `DIR` is an empty directory, `EXPORT` a file to import, `PEER` a free URL. */
type ClusterCommand = {
  /** Arguments that are valid. */
  readonly args?: string;
  readonly stdin?: string;
  /** Invalid arguments. Default: the valid ones plus three more. */
  readonly wrong?: string;
  /** It needs no quorum. */
  readonly needsNoQuorum?: true;
  /** A user without roles may run it. */
  readonly needsNoRole?: true;
  /** Without a quorum it takes most of a minute to give up, so only drills try that. */
  readonly isSlow?: true;
  /** It prints a report even when it fails. */
  readonly report?: RegExp;
};

const local = { needsNoQuorum: true } as const;
const open = { needsNoRole: true } as const;

const clusterCommands: Readonly<Record<string, ClusterCommand>> = {
  put: { args: "k v" },
  get: { args: "k" },
  del: { args: "k" },
  txn: { stdin: "\nput k v\n\n\n" },
  watch: { args: "k" },
  "lease grant": { args: "60", ...open },
  "lease revoke": { args: "LEASE" },
  "lease timetolive": { args: "LEASE --keys" },
  "lease list": { ...local },
  "lease keep-alive": { args: "LEASE --once" },
  lock: { args: "l -- touch DIR/ran", wrong: "l --" },
  elect: { args: "e me" },
  "schedule list": {},
  "schedule run": { args: "report" },
  "schedule pause": { args: "report" },
  "schedule resume": { args: "report" },
  "schedule cancel": { args: "report" },
  "schedule remove": { args: "report" },
  "schedule reschedule": { args: "report @daily" },
  holders: {},
  shards: {},
  "machine list": {},
  "machine free-ids": { args: "shop --yes" },
  "machine get": { args: "shop" },
  "machine log": { args: "shop" },
  "machine activate": { args: "shop" },
  "machine retry-task": { args: "shop timer/expiry", wrong: "shop" },
  "machine drop-task": { args: "shop timer/expiry", wrong: "shop" },
  "machine remove": { args: "shop --yes" },
  "map get": { args: "flags" },
  "map set": { args: "flags beta true" },
  "map delete": { args: "flags beta" },
  "counter raise": { args: "ids 5" },
  dashboard: { ...local, ...open },
  "member add": { args: "x --learner --peer-urls PEER" },
  "member remove": { args: "MEMBER" },
  "member update": { args: "MEMBER --peer-urls PEER" },
  "member list": { ...open },
  "member promote": { args: "MEMBER" },
  "member replace": { args: "MEMBER x --peer-urls PEER" },
  "member isolate": { args: "MEMBER" },
  "member reinstate": { args: "MEMBER" },
  "endpoint status": { ...local, ...open },
  "endpoint health": { ...open, report: /is unhealthy/ },
  "endpoint hashkv": { ...local },
  "step-down": {},
  "autopilot status": { ...local },
  "autopilot pause": {},
  "autopilot resume": {},
  "autopilot voters": { args: "3" },
  compaction: { args: "1" },
  defrag: { ...local },
  "alarm list": { ...open },
  "alarm disarm": { ...open },
  "move-leader": { args: "MEMBER" },
  "registry register": { args: "web --address 127.0.0.1", ...local },
  "registry list": { args: "web", ...local },
  "registry show": { args: "web-1", ...local },
  "registry watch": { args: "web", ...local },
  "registry deregister": { args: "web-1", wrong: "", ...local },
  "registry drain": {
    args: "web-1 --deadline 100ms",
    report: /is hidden, but these may still send calls|^$/,
  },
  "registry verify": { args: "web", wrong: "--parallel 0", ...local },
  "registry diff": { report: /^no differences in default, as \w sees it\n$|^$/ },
  "registry repair": { args: "web --yes", wrong: "--every 1m" },
  "registry release": { args: "web", report: /0 instances of web released/ },
  "registry namespace": { args: "core --mode cp" },
  "snapshot save": { args: "DIR/snapshot.db", ...local },
  "user add": { args: "x:secret" },
  "user delete": { args: "ann" },
  "user get": { args: "root" },
  "user list": {},
  "user passwd": { args: "root --interactive=false", stdin: "secret\n" },
  "user grant-role": { args: "ann root" },
  "user revoke-role": { args: "root root" },
  "role add": { args: "x" },
  "role delete": { args: "r" },
  "role get": { args: "r" },
  "role list": {},
  "role grant-permission": { args: "r read x" },
  "role revoke-permission": { args: "r k" },
  "auth enable": {},
  "auth disable": {},
  "auth status": { ...open },
  "encryption status": { ...local, ...open },
  export: { args: "DIR/export.jsonl" },
  import: { args: "--file EXPORT --on-conflict overwrite" },
  "check perf": { args: "--seconds 1" },
  "check datascale": { report: /^(?:Start data scale check.*\n)?$/ },
  profile: { args: "work --output DIR/profile", ...local },
  doctor: { ...open, report: /^CRITICAL/ },
  "why-slow": { ...local, ...open },
  verify: { report: /^Keys at revision|^$/ },
  "recover-check": {
    args: "--ramp-seconds 0 --seconds 1 --workers 1 --baseline DIR/baseline.json",
    isSlow: true,
    report: /^Core features/,
  },
};

/** Commands that work with files, and arguments that make them fail. */
const fileCommands: Readonly<Record<string, string>> = {
  "member rescue": "--data-dir DIR/absent --new-data-dir DIR/new --yes",
  rescue: "DIR/absent --new-data-dir DIR/new --yes",
  "snapshot status": "DIR/absent",
  "snapshot restore": "DIR/absent --data-dir DIR/new",
  "snapshot convert": "DIR/absent DIR/new",
  "archive status": "DIR/absent",
  "archive verify": "DIR/absent",
  "archive restore": "DIR/absent --data-dir DIR/new --yes",
  "encryption new-key": "k --file DIR/absent/keys",
};

/** Non-client commands, and arguments that make them fail. */
const programCommands: Readonly<Record<string, string>> = {
  serve: "--data-dir DIR/new --initial-cluster-state sideways",
  cluster: "--data-dir DIR/new --members 0",
  sim: "--scenario DIR/absent.yaml",
  lab: "--scenario DIR/absent.yaml",
  "lab soak": "--out DIR/new --workload absent",
  init: "--without",
  completion: "tcsh",
  version: "surplus",
};

/** Runs every chosen command at once, each with a directory of its own, and asserts that it fails properly. */
async function assertAllFail(
  context: TestContext,
  shell: Shell,
  lines: readonly (readonly [name: string, args: string])[],
  reason: RegExp,
  words: Readonly<Record<string, string>> = {},
): Promise<void> {
  const exported = join(scratch(context), "export.jsonl");
  writeFileSync(exported, words["EXPORT"] ?? "");
  const all = {
    LEASE: "7",
    MEMBER: "7",
    PEER: `http://127.0.0.1:${await freePort()}`,
    ...words,
    EXPORT: exported,
  };
  const faults = await Promise.all(
    lines.map(async ([name, args], at) => {
      // One start for each iteration of the event loop: all at once would stall the members, which run in this process.
      for (let turn = 0; turn < at; turn++) await nextTurn();
      const { stdin = "", report = /^$/ } = clusterCommands[name] ?? {};
      const dir = scratch(context);
      const values: Readonly<Record<string, string>> = { ...all, DIR: dir };
      const line = `${name} ${args}`.trim().split(" ");
      const filled = line.map((word) => word.replace(/^[A-Z]+/, (key) => values[key] ?? key));
      const { code, stdout, stderr } = await shell.run(filled, { stdin });
      const problems = [
        code === 0 && "exits with 0",
        !reason.test(stdout + stderr) && "does not say why",
        /\n {4}at /.test(stderr) && "prints a stack trace",
        stdout !== "" && !report.test(stdout) && "prints a result",
        readdirSync(dir).length > 0 && `leaves ${readdirSync(dir).join(", ")}`,
      ].filter((problem) => problem !== false);
      return problems.length === 0 ? [] : [`${name} ${problems.join(", ")}: ${stdout}${stderr}`];
    }),
  );
  assert.deepEqual(faults.flat(), []);
}

function validLines(isChosen: (command: ClusterCommand) => boolean): readonly (readonly [string, string])[] {
  return Object.entries(clusterCommands).flatMap(([name, command]) =>
    isChosen(command) ? [[name, command.args ?? ""] as const] : [],
  );
}

async function deadEndpoint(): Promise<string> {
  return `127.0.0.1:${await freePort()}`;
}

/** An export of one key. */
async function exportOf(shell: Shell): Promise<string> {
  await shell.ok("put k v");
  return shell.ok("export -");
}

describe("every command", () => {
  test("has a row in one of the tables", () => {
    const rows = [clusterCommands, fileCommands, programCommands].flatMap((table) => Object.keys(table));
    assert.deepEqual(rows.toSorted(), commandNames().toSorted());
  });

  test("rejects wrong arguments before it sends anything", async (context) => {
    const lines = Object.entries(clusterCommands).map(
      ([name, { args = "", wrong = `${args} one two three`.trim() }]) => [name, wrong] as const,
    );
    const shell = new Shell(await deadEndpoint());
    await assertAllFail(context, shell, lines, /^Error: (?!.*ECONNREFUSED)\S.*\n$/);
  });

  test("that works with files fails on one that is missing", async (context) => {
    await assertAllFail(context, new Shell(await deadEndpoint()), Object.entries(fileCommands), /absent/);
  });

  test("that is not a client rejects invalid arguments", async (context) => {
    for (const [name, args] of Object.entries(programCommands)) {
      const dir = scratch(context);
      const program = makeWholeProgram();
      for (const command of program.commands) command.configureOutput({ writeErr: () => undefined });
      const words = args.split(" ").map((word) => word.replace("DIR", dir));
      await assert.rejects(
        program.parseAsync([...name.split(" "), ...words], { from: "user" }),
        (error) => (error instanceof CommandError || error instanceof CommanderError) && error.exitCode !== 0,
        name,
      );
      assert.deepEqual(readdirSync(dir), [], name);
    }
  });

  test("fails when no server listens", async (context) => {
    const { shell: source } = await startCluster(["a"]);
    const shell = new Shell(await deadEndpoint(), { QUORATE_COMMAND_TIMEOUT: "3s" });
    const words = { EXPORT: await exportOf(source) };
    await assertAllFail(
      context,
      shell,
      validLines(() => true),
      /ECONNREFUSED|no connection|no response|no time was left/,
      words,
    );
  });

  test("that needs a quorum fails without one, and changes nothing", async (context) => {
    const { members } = await startCluster(["a", "b"]);
    const [a, b] = members;
    const words = { EXPORT: await exportOf(a.shell), MEMBER: b.id };
    await a.shell.ok("registry register web --address 127.0.0.1 --id web-1");
    const before = await a.shell.ok("get k -w fields");
    await b.server.stop();
    await a.shell.eventually("endpoint status", /no leader/);
    const shell = new Shell(a.shell.endpoints, { QUORATE_DIAL_TIMEOUT: "30s" });
    const reason =
      /no leader|no response|not respond|no time was left|could not be reached|cannot reach|ECONNREFUSED/;
    const lines = validLines(
      ({ needsNoQuorum, isSlow }) => needsNoQuorum !== true && (isDrill || isSlow !== true),
    );
    // In groups, because the member must report the missing leader before a command's own timeout, and shares this process with them.
    for (let at = 0; at < lines.length; at += 16)
      await assertAllFail(context, shell, lines.slice(at, at + 16), reason, words);
    const revisionOf = (text: string): string | undefined => /"Revision" : \d+/.exec(text)?.[0];
    assert.equal(revisionOf(await a.shell.ok("get k -w fields --consistency s")), revisionOf(before));
  });

  test("that needs a permission fails without it, and changes nothing", async (context) => {
    const { members, shell } = await startCluster(["a"], { pprof: true });
    const lease = /^lease (\w+)/.exec(await shell.ok("lease grant 600"))?.[1] ?? "";
    const words = { EXPORT: await exportOf(shell), MEMBER: members[0].id, LEASE: lease };
    for (const line of [
      `put leased v --lease ${lease}`,
      "registry register web --address 127.0.0.1 --id web-1",
      "user add root:root",
      "user add ann:ann",
      "role add r",
      "role grant-permission r read k",
      "auth enable",
    ])
      await shell.ok(line);
    const root = shell.as("root:root");
    const state = (): Promise<readonly string[]> =>
      Promise.all(
        ["endpoint hashkv", "auth status", "member list", "lease list", "registry list"].map((line) =>
          root.ok(line),
        ),
      );
    const before = await state();
    const lines = validLines(({ needsNoRole }) => needsNoRole !== true);
    // A few at a time, because a member limits queued logins.
    for (let at = 0; at < lines.length; at += 4)
      await assertAllFail(
        context,
        shell.as("ann:ann"),
        lines.slice(at, at + 4),
        /permission denied|may not|root/,
        words,
      );
    assert.deepEqual(await state(), before);
  });
});
