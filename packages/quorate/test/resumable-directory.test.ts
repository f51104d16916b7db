/**
 * Which directory a temporary replica gets, what it resumes, and what its neighbors remove.
 */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";
import { NodeDisk } from "@quorate/storage";
import { scratch } from "@quorate/testkit";
import { removeAbandoned, removeSetAside, touchData } from "../src/join/directory/clean-up.ts";
import { leaveDirectory } from "../src/join/directory/deletion.ts";
import { ResumableDirectory } from "../src/join/directory/resumable-directory.ts";
import { SharedDirectory } from "../src/join/directory/shared-directory.ts";
import { findRecordsOfFormat1 } from "../src/join/holds/record-migration.ts";
import type { JoinOptions } from "../src/join/join-options.ts";
import { planJoin } from "../src/join/join-plan.ts";

const common = { peers: "a.test,b.test", expect: 3, temporary: true, secret: "a secret of some length" };

function placeFor(options: JoinOptions) {
  const { storage } = planJoin(options);
  return storage.kind === "resumable" ? storage.place : null;
}

function choose(folder: string, options: JoinOptions = {}, program = "app.js"): ResumableDirectory {
  const place = placeFor({ ...common, ...options }) ?? assert.fail();
  const directory = new ResumableDirectory({ ...place, folder, program });
  directory.choose();
  return directory;
}

/** Adopts the directory, and leaves a log in it. */
async function start(...args: Parameters<typeof choose>): Promise<ResumableDirectory> {
  const directory = choose(...args);
  await directory.adopt("first", () => undefined);
  fs.mkdirSync(join(directory.path, "log"), { recursive: true });
  fs.writeFileSync(join(directory.path, "log/identity"), "");
  return directory;
}

test("a temporary directory belongs to one deployment and one place", (context) => {
  const folder = scratch(context);
  const { path } = choose(folder);
  assert.equal(fs.statSync(path).mode & 0o777, 0o700);
  assert.equal(choose(folder, { peers: ["b.test", "a.test"], expect: 5 }).path, path);
  const others: JoinOptions[] = [
    ...[{ secret: "another secret of some length" }, { peers: "a.test" }, { archive: "archive" }],
    ...[{ port: 2381 }, { host: "127.0.0.2" }, { name: "other" }, { server: { clusterToken: "other" } }],
  ];
  for (const options of others) assert.notEqual(choose(folder, options).path, path);
  assert.deepEqual([placeFor({}), placeFor({ ...common, port: 0 })], [null, null]);
});

test("a temporary directory passes from no secret to a secret only through a start with insecure beside it", () => {
  const { secret, ...rest } = { ...common, peers: "127.0.0.1:7101" };
  const [plain, both, secured] = [{ insecure: true }, { secret, insecure: true }, { secret }].map(
    (access) => placeFor({ ...rest, ...access }) ?? assert.fail(),
  );
  assert.deepEqual([both?.key, both?.otherKeys, secured?.otherKeys], [secured?.key, [plain?.key], []]);
});

test("a temporary directory passes over a link, a file, an open directory and another user's", (context) => {
  const folder = scratch(context);
  const obstacles = [
    (path: string) => fs.symlinkSync(scratch(context), path),
    (path: string) => fs.writeFileSync(path, ""),
    (path: string) => fs.chmodSync(fs.mkdirSync(path, { recursive: true }) ?? "", 0o777),
  ];
  if (process.geteuid?.() === 0)
    obstacles.push((path) => fs.chownSync(fs.mkdirSync(path, { recursive: true }) ?? "", 65_534, 65_534));
  const taken = obstacles.map((create) => {
    const { path } = choose(folder);
    fs.rmdirSync(path);
    create(path);
    return path;
  });
  const { path } = choose(folder);
  assert.equal(new Set([...taken, path]).size, taken.length + 1);
  fs.unlinkSync(taken[0] ?? "");
  assert.equal(choose(folder).path, path);
});

test("a running replica in another network namespace keeps its directory to itself", async (context) => {
  const folder = scratch(context);
  const { path } = await start(folder);
  assert.equal(choose(folder).mayShare(), true);
  const record = join(path, "replica.json");
  fs.writeFileSync(record, fs.readFileSync(record, "utf8").replace('"network":"', "$&other"));
  const second = choose(folder);
  assert.deepEqual([second.path, second.mayShare(), second.choose() === path], [path, false, false]);
});

test("resumed data survive wrong options, and are dropped after repeated failures", async (context) => {
  const folder = scratch(context);
  const resumptions = async (end: (directory: ResumableDirectory) => void): Promise<number> => {
    (await start(folder)).noteReady();
    for (let count = 0; count < 13; count++) {
      const directory = await start(folder);
      if (!directory.isResumed) return count;
      end(directory);
    }
    return Number.POSITIVE_INFINITY;
  };
  assert.equal(await resumptions((one) => one.noteEnd("other")), Number.POSITIVE_INFINITY);
  assert.equal(await resumptions((one) => one.noteOpened()), Number.POSITIVE_INFINITY);
  assert.equal(await resumptions(() => undefined), Number.POSITIVE_INFINITY);
  assert.equal(await resumptions((one) => one.noteOpening()), 12);
  assert.equal(await resumptions((one) => one.noteEnd("disk-full")), Number.POSITIVE_INFINITY);
  assert.equal(await resumptions((one) => one.noteEnd("io-error")), Number.POSITIVE_INFINITY);
  const failWhenOpen = (one: ResumableDirectory): void => {
    one.noteOpened();
    one.noteEnd("other");
  };
  assert.equal(await resumptions(failWhenOpen), 3);
  assert.equal(await resumptions((one) => one.noteEnd("newer-format")), 1);
  assert.equal(await resumptions(({ path }) => fs.writeFileSync(join(path, "archive-recovery"), "")), 1);
  assert.equal((await start(folder, {}, "migrate.js")).isBorrowed, true);
  assert.equal((await start(folder)).isBorrowed, false);
});

test("a temporary directory of format 1 is found, with its member's name and holds", async (context) => {
  const folder = scratch(context);
  const path = join(folder, "quorate-replica-b8bd9d114277ea7e-0");
  fs.cpSync(join(import.meta.dirname, "fixtures/replica-format-1"), path, { recursive: true });
  fs.chmodSync(path, 0o700);
  const directory = new ResumableDirectory({ folder, key: "fixture", program: "app.js" });
  assert.equal(directory.choose(), path);
  assert.equal(await directory.adopt("new", (text) => assert.fail(text)), "app-1f2e3d");
  assert.deepEqual([directory.isResumed, directory.isBorrowed], [true, false]);
  // The hold is the key lock/1.
  assert.deepEqual(await findRecordsOfFormat1(path), [{ path: join(path, "holds.json"), leaseIds: [1n] }]);
});

test("a neighbor removes a directory an hour after it has found it without an owner", async (context) => {
  const folder = scratch(context);
  const [own = "", running = "", returned = "", abandoned = ""] = [1, 2, 3, 4].map(
    (port) => choose(folder, { port }).path,
  );
  const owner = new SharedDirectory(running);
  assert.equal(await owner.tryToOwn(), true);
  await removeAbandoned(own);
  await removeAbandoned(own);
  for (const path of [returned, abandoned]) fs.utimesSync(join(path, "vacant"), 0, 0);
  await start(folder, { port: 3 });
  await removeAbandoned(own);
  await owner.release();
  assert.deepEqual(fs.readdirSync(folder), [own, running, returned].map((path) => basename(path)).toSorted());

  fs.writeFileSync(join(returned, "log/removed-1f.identity"), "");
  await removeSetAside(returned, "old");
  assert.equal(fs.readdirSync(join(returned, "log")).length, 2);
  await removeSetAside(returned, "all");
  assert.deepEqual(fs.readdirSync(join(returned, "log")), ["identity"]);
});

test("one file with other arguments is another program, and the arguments are not stored", (context) => {
  const { argv } = process;
  context.after(() => (process.argv = argv));
  const programs = [
    ["/a/cli.js", "serve"],
    ["/b/cli.js", "serve"],
    ["/a/cli.js", "migrate"],
  ].map((words) => {
    process.argv = ["node", ...words];
    return placeFor(common)?.program;
  });
  assert.equal(programs[0], programs[1]);
  assert.notEqual(programs[0], programs[2]);
  assert.doesNotMatch(programs.join(), /serve|migrate/);
});

test("data are kept however often their volume is full, whatever an earlier release has counted", async (context) => {
  const place = { folder: scratch(context), key: "full", program: "app.js" };
  for (const [count, bytes] of [10, 10, 10, 200_000, 200_000, 200_000, 200_000, 10].entries()) {
    const directory = new ResumableDirectory(place);
    const log = join(directory.choose(), "log");
    await directory.adopt("name", () => undefined);
    assert.equal(directory.isResumed, count > 0, `start ${count}`);
    fs.mkdirSync(log, { recursive: true });
    fs.writeFileSync(join(log, "identity"), randomBytes(bytes), { flush: true });
    directory.noteReady();
    directory.noteEnd("disk-full");
    const file = join(directory.path, "replica.json");
    const record = JSON.parse(fs.readFileSync(file, "utf8")) as object;
    // An earlier release would continue the count after a downgrade.
    assert.ok(!("fullStops" in record));
    fs.writeFileSync(file, JSON.stringify({ ...record, fullStops: 3 }));
  }
});

test("the mark of a replica that has handed its data over lasts until a later one is ready", async (context) => {
  const folder = scratch(context);
  const { path } = await start(folder);
  await leaveDirectory({ action: "mark-until-exit", reason: "handed-over" }, new NodeDisk(), {
    moveAway: () => Promise.resolve(path),
  });
  const marks = [];
  for (const becomesReady of [false, true, false]) {
    const directory = choose(folder);
    await directory.adopt("next", () => undefined);
    marks.push([directory.isResumed, directory.hasLeftCopy]);
    if (becomesReady) directory.noteReady();
  }
  assert.deepEqual(marks, [
    [false, true],
    [false, true],
    [false, false],
  ]);
});

test("a replica with several secrets finds the directory of each, and prefers one with data", async (context) => {
  const folder = scratch(context);
  const secret = ["1b".repeat(32), common.secret] as const;
  const { path } = await start(folder);
  // A start with only the new secret leaves this behind.
  await choose(folder, { secret: secret[0] }).adopt("second", () => undefined);
  for (const one of [secret, secret.toReversed(), secret.join("\n# secret\n")])
    assert.equal(choose(folder, { secret: one }).path, path);
});

test("the files in use are kept young for cleaners of the temporary folder", async (context) => {
  const dataDir = scratch(context);
  fs.mkdirSync(join(dataDir, "log"));
  const files = ["replica.json", "log/identity", "log/removed-1f.identity"].map((name) =>
    join(dataDir, name),
  );
  for (const path of files) fs.writeFileSync(path, "");
  const paths = [dataDir, join(dataDir, "log"), ...files];
  for (const path of paths) fs.utimesSync(path, 0, 0);
  await touchData(dataDir);
  assert.deepEqual(
    paths.map((path) => fs.statSync(path).mtimeMs > 0),
    [true, true, true, true, false],
  );
});

test("a replica that has left the cluster keeps that mark after its data are set aside", async (context) => {
  const folder = scratch(context);
  const logDir = join((await start(folder)).path, "log");
  fs.writeFileSync(join(logDir, "removed"), "");
  await choose(folder).adopt("next", () => undefined);
  fs.rmSync(logDir, { recursive: true });
  const later = choose(folder);
  await later.adopt("next", () => undefined);
  assert.ok(later.hasLeftCopy);
});
