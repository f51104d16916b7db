/**
 * A cluster loses its majority, and with it writes that clients saw: what the commands report meanwhile, and which revisions the
 * new cluster issues.
 */

import assert from "node:assert/strict";
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, watch } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { freePorts, scratch } from "@quorate/testkit";
import { onlyMember } from "@quorate/testkit/fixtures/processes";
import { replaceStoredText } from "@quorate/testkit/fixtures/store/stored-state";
import { runCommand, startCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";

const names = ["a", "b", "c"];

test("a survivor that lacks acknowledged writes", { timeout: 120_000 }, async (context) => {
  const dir = scratch(context);
  const path = (name: string): string => join(dir, name);
  const ports = await freePorts(6);
  const client = (name: string): string => `http://127.0.0.1:${ports[names.indexOf(name)]}`;
  const peer = (name: string): string => `http://127.0.0.1:${ports[names.indexOf(name) + 3]}`;
  const start = (name: string, ...more: string[]) =>
    serveHere(context, [
      ...["--name", name, "--data-dir", path(name)],
      ...["--initial-cluster", names.map((each) => `${each}=${peer(each)}`).join(",")],
      ...["--listen-client-urls", client(name), "--advertise-client-urls", client(name)],
      ...["--listen-peer-urls", peer(name), "--initial-advertise-peer-urls", peer(name), ...more],
    ]);
  const run = (name: string, ...args: string[]) => runCommand([...args, "--endpoints", client(name)]);
  const call = async (name: string, ...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await run(name, ...args);
    assert.equal(code, 0, `${args.join(" ")}: ${stderr}`);
    return stdout;
  };
  const revisionOf = async (name: string, ...args: string[]): Promise<number> =>
    Number(/"revision":(\d+)/.exec(await call(name, ...args, "-w", "json"))?.[1]);
  /** Adds b, which must get the same revision and the same compaction as a has. */
  const joinAndCompare = async (isCompacted: boolean, ...more: string[]): Promise<void> => {
    await call("a", "member", "add", "b", "--peer-urls", peer("b"));
    rmSync(path("b"), { recursive: true });
    const joining = [
      "--initial-cluster",
      `a=${peer("a")},b=${peer("b")}`,
      "--initial-cluster-state",
      "existing",
    ];
    const joined = await start("b", ...joining, ...more);
    const revision = await revisionOf("a", "put", "joined", "b");
    assert.match(await call("a", "verify"), new RegExp(`^Keys at revision ${revision}:`));
    for (const name of ["a", "b"]) {
      assert.equal(await call(name, "get", "k", "--print-value-only", "--consistency", "s"), "kept\n");
      const old = await run(name, "get", "k", "--rev", "2", "--consistency", "s");
      if (isCompacted) assert.match(old.stderr, /required revision has been compacted/);
      else assert.equal(old.stdout, "k\nold\n");
    }
    await joined.stop();
  };

  const [a, b, c] = await Promise.all([start("a"), start("b"), start("c")]);
  for (const value of ["old", "kept"]) await call("a", "put", "k", value);
  await call("a", "export", path("keys.jsonl"));
  await a.stop();
  let seen = 0;
  for (let at = 0; at < 5; at++) seen = await revisionOf("b", "put", "lost", String(at));
  await c.stop();

  await context.test("without quorum, export and import fail, and snapshot save warns", async () => {
    const before = readFileSync(path("keys.jsonl"));
    const short = ["--command-timeout", "300ms"];
    assert.equal((await run("b", "export", path("keys.jsonl"), ...short)).code, 1);
    assert.deepEqual(readFileSync(path("keys.jsonl")), before);
    const imported = await run("b", "import", "--file", path("keys.jsonl"), ...short);
    assert.deepEqual([imported.code, imported.stdout], [1, ""]);
    while (!/"Leader" : 0/.test(await call("b", "endpoint", "status", "-w", "fields")))
      await run("b", "get", "k", ...short);
    const saved = await run("b", "snapshot", "save", path("b.db"));
    assert.equal(saved.code, 0);
    assert.match(saved.stderr, /cannot reach a quorum, so the snapshot may lack the latest writes/);
  });
  await b.stop();

  await context.test("a rescue that is declined, interrupted or wrong leaves nothing", async () => {
    const { flags } = await onlyMember(path("other"));
    await (await serveHere(context, flags)).stop();
    const before = readdirSync(dir);
    for (const [args, code, expected] of [
      [["--dry-run"], 0, /Nothing was changed/],
      [[], 128, /add --yes/],
      [["--yes", "-w", "table"], 4, /table not supported/],
      [["--yes", "--bump-revision", "-1"], 128, /--bump-revision -1/],
      [["--yes", "--initial-cluster-token", "etcd-cluster"], 1, /is the old cluster's/],
      [["--yes", path("other/a")], 1, /belongs to another cluster with the same token/],
    ] as const) {
      const result = await runCommand(["rescue", path("a"), ...args]);
      assert.equal(result.code, code, result.stderr);
      assert.match(result.stderr, expected);
    }
    const watcher = watch(dir);
    const copying = startCommand(["rescue", path("a"), "--yes"]);
    watcher.once("change", () => copying.interrupt());
    assert.equal((await copying.result.finally(() => watcher.close())).code, 130);
    const asking = startCommand(["rescue", path("a")], { stdin: null });
    Object.assign(asking.stdin, { isTTY: true }).once("resume", () => asking.interrupt());
    assert.equal((await asking.result).code, 130);
    assert.deepEqual(readdirSync(dir), before);
  });

  await context.test("rescue continues above every revision that a client saw", async () => {
    // As after a kill between the last two renames.
    await runCommand(["rescue", path("a"), "--yes"]);
    mkdirSync(path("a-rescued/draft"));
    renameSync(path("a-rescued/log"), path("a-rescued/draft/log"));
    await assert.rejects(start("a", "--data-dir", path("a-rescued")), /run it again/);
    const results = await Promise.all([1, 2].map(() => runCommand(["rescue", path("a"), "--yes"])));
    assert.deepEqual(new Set(results.map(({ code }) => code)), new Set([0, 1]));
    const hint = results.find(({ code }) => code === 0)?.stderr ?? "";
    const printed = /but with\n {2}(.*)\n/.exec(hint)?.[1]?.split(" ") ?? [];
    const beforeUs = Date.now() * 1000;
    const rescued = await start("a", ...printed);
    assert.ok(seen > 4);
    const revision = await revisionOf("a", "put", "next", "write");
    assert.ok(revision > beforeUs && revision <= Date.now() * 1000 + 1, String(revision));
    await joinAndCompare(false, ...printed.slice(2));
    await rescued.stop();
  });

  await context.test(
    "rescue --bump-revision 0 keeps revision and history, and warns of the risk",
    async () => {
      const { stdout } = await runCommand([
        ...["member", "rescue", "--data-dir", path("a"), "--new-data-dir", path("plain")],
        ...["--yes", "--bump-revision", "0"],
      ]);
      assert.match(stdout, /fencing tokens of the old cluster are issued again/);
      const rescued = await start("a", "--data-dir", path("plain"));
      assert.equal(await call("a", "get", "k", "--rev", "2", "--print-value-only"), "old\n");
      assert.equal(await revisionOf("a", "put", "next", "write"), 4);
      await rescued.stop();
    },
  );

  await context.test(
    "the bump of --force-new-cluster happens once, and survives a crash before the state is written",
    async () => {
      const forcing = ["--force-new-cluster", "--force-new-cluster-bump-revision", "5000"];
      cpSync(path("a/state"), path("old-state"), { recursive: true });
      await (await start("a", ...forcing)).stop();
      rmSync(path("a/state"), { recursive: true });
      renameSync(path("old-state"), path("a/state"));
      const forced = await start("a", ...forcing);
      assert.equal(await revisionOf("a", "put", "next", "write"), 5004);
      await joinAndCompare(true);
      await forced.stop();
      assert.equal(existsSync(path("a/draft")), false);
    },
  );

  await context.test(
    "verify names the member whose data differ, and rejects members of two clusters",
    async () => {
      for (const name of names) rmSync(path(name), { recursive: true });
      const members = await Promise.all(names.map((name) => start(name)));
      await call("c", "put", "k", "the right value");
      await members[2]?.stop();
      await replaceStoredText(path("c/state/data.mdb"), "the right value", "the wrong value");
      await start("c");
      const { code, stdout } = await run("a", "verify");
      assert.equal(code, 8, stdout);
      assert.match(stdout, /The data of c differ from the majority's/);
      const other = await onlyMember(path("stranger"));
      await serveHere(context, [...other.flags, "--name", "stranger"]);
      const mixed = await runCommand(["verify", "--endpoints", `${client("a")},${other.client}`]);
      assert.equal(mixed.code, 1);
      assert.match(mixed.stderr, /is not a member of the cluster at/);
    },
  );
});
