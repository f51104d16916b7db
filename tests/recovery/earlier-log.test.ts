/** A restored or rescued state does not start beside the log of an earlier cluster. */

import assert from "node:assert/strict";
import fs from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { crc32 } from "node:zlib";
import { connect } from "@quorate/client";
import { makeNodeStoreHost, startStoreMemberOn } from "@quorate/store-member/node";
import { scratch } from "@quorate/testkit";
import { onlyMember } from "@quorate/testkit/fixtures/processes";
import { runCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";

const options = { timeout: 60_000 };

async function succeed(...args: string[]): Promise<void> {
  const { code, stderr } = await runCommand(args);
  assert.equal(code, 0, stderr);
}

/** The checksums of all files, except LMDB's table of readers. */
function contentsOf(...directories: string[]): Record<string, number> {
  const paths = directories
    .flatMap((directory) => fs.readdirSync(directory, { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile() && !entry.name.endsWith("lock"))
    .map(({ parentPath, name }) => join(parentPath, name));
  return Object.fromEntries(paths.map((path) => [path, crc32(fs.readFileSync(path))]));
}

/** A stopped member with a separate log. Its backup and the copy `old` have a key that the log deletes. */
async function setUp(context: TestContext) {
  const dir = scratch(context);
  const { flags, client: url, peer } = await onlyMember(dir);
  const [dataDir, wal, backup, old] = [join(dir, "a"), join(dir, "wal"), join(dir, "db"), join(dir, "old")];
  const withWal = [...flags, "--wal-dir", wal];
  /** Resolves to the number of keys at the start, and then deletes them. */
  const drain = async (given: readonly string[] = withWal): Promise<number> => {
    const server = await serveHere(context, given);
    const client = await connect({ endpoints: [url] });
    const count = await client.count({ prefix: "users/" });
    await client.delete({ prefix: "users/" });
    await client.close();
    await server.stop();
    return count;
  };
  const first = await serveHere(context, withWal);
  await succeed("put", "users/1", "kept", "--endpoints", url);
  await succeed("snapshot", "save", backup, "--endpoints", url);
  await first.stop();
  fs.cpSync(dataDir, old, { recursive: true });
  fs.cpSync(wal, join(old, "log"), { recursive: true });
  await drain();
  const replace = (...args: string[]): Promise<void> => {
    fs.rmSync(dataDir, { recursive: true });
    return succeed(...args);
  };
  const identity = ["--name", "a", "--initial-cluster", `a=${peer}`, "--initial-advertise-peer-urls", peer];
  return {
    ...{ dataDir, wal, backup, flags, withWal, identity, drain },
    restore: (...more: string[]) => replace("snapshot", "restore", backup, "--data-dir", dataDir, ...more),
    rescue: (...more: string[]) => replace("rescue", old, "--new-data-dir", dataDir, "--yes", ...more),
    emptyWal: () => fs.rmSync(wal, { recursive: true }),
    assertRejected: async (remedy: RegExp, given = withWal): Promise<void> => {
      const before = contentsOf(dataDir, wal);
      await assert.rejects(serveHere(context, given), ({ message }: Error) => {
        assert.ok(message.includes(wal), message);
        assert.match(message, remedy);
        return true;
      });
      assert.deepEqual(contentsOf(dataDir, wal), before);
    },
  };
}

const moveAway = /move its contents away/;
const moveThere = /move the contents of \S+log there/;

test("restore: every form rejects the former log, and starts without it", options, async (context) => {
  const { dataDir, wal, backup, withWal, identity, drain, restore, emptyWal, assertRejected } =
    await setUp(context);
  await restore(...identity, "--initial-cluster-token", "other");
  await assertRejected(moveAway);
  await restore();
  await assertRejected(moveAway);
  await succeed("snapshot", "convert", backup, `${backup}.etcd`);
  fs.rmSync(dataDir, { recursive: true });
  await succeed("snapshot", "restore", `${backup}.etcd`, "--data-dir", dataDir, ...identity);
  await assertRejected(moveAway);
  await restore(...identity);
  await assertRejected(moveAway);
  await assertRejected(moveAway, [...withWal, "--force-new-cluster"]);
  const rescued = await runCommand(["rescue", `${dataDir},${wal}`, "--dry-run"]);
  assert.notEqual(rescued.code, 0);
  assert.match(rescued.stdout + rescued.stderr, moveAway);
  emptyWal();
  assert.equal(await drain(), 1);

  // This log began with the same backup.
  await restore(...identity);
  await assertRejected(moveAway);
  emptyWal();
  assert.equal(await drain(), 1);
});

test(
  "restore: a member whose record of the restore has survived continues with its own log",
  options,
  async (context) => {
    const { dataDir, wal, identity, drain, restore, emptyWal } = await setUp(context);
    await restore(...identity);
    emptyWal();
    const file = join(dataDir, "state", "restored.json");
    const text = fs.readFileSync(file);
    assert.equal(await drain(), 1);
    fs.writeFileSync(file, text);
    assert.equal(await drain(), 0);
    assert.ok(!fs.existsSync(file) && fs.existsSync(wal));
  },
);

test("restore: the first start may be killed at any step", options, async (context) => {
  const { dataDir, wal, identity, drain, restore, emptyWal } = await setUp(context);
  await restore(...identity);
  emptyWal();
  const images: string[] = [];
  const host = makeNodeStoreHost();
  const syncDirectory = host.disk.syncDirectory.bind(host.disk);
  host.disk.syncDirectory = (directory) => {
    if (fs.existsSync(join(dataDir, "state", "restored.json"))) {
      const image = scratch(context);
      fs.cpSync(dataDir, join(image, "data"), { recursive: true });
      fs.cpSync(wal, join(image, "wal"), { recursive: true });
      images.push(image);
    }
    return syncDirectory(directory);
  };
  const settings = { name: "a", dataDir, walDir: wal, segmentBytes: 64 * 1024, exitOnFailure: false };
  await (await startStoreMemberOn(host, settings)).stop();
  const hasSnapshot = (image: string): boolean =>
    fs.readdirSync(join(image, "wal")).some((name) => name.startsWith("snapshot-"));
  assert.deepEqual(new Set(images.map(hasSnapshot)), new Set([false, true]));
  for (const image of images) {
    for (const [from, to] of Object.entries({ data: dataDir, wal })) {
      fs.rmSync(to, { recursive: true });
      fs.renameSync(join(image, from), to);
    }
    assert.equal(await drain(), 1);
  }
});

test("restore: a member that has run without its former log still rejects it", options, async (context) => {
  const { flags, identity, drain, restore, assertRejected } = await setUp(context);
  await restore(...identity);
  assert.equal(await drain(flags), 1);
  await assertRejected(moveThere);
});

for (const form of [["--keep-token"], ["--initial-cluster-token", "second"]])
  test(`rescue ${form[0]}: the member starts only with the new log`, options, async (context) => {
    const { dataDir, wal, withWal, drain, rescue, emptyWal, assertRejected } = await setUp(context);
    const log = join(dataDir, "log");
    // In the second round, the former log is that of the same rescue.
    for (let round = 0; round < 2; round++) {
      await rescue(...form);
      await assertRejected(moveThere);
      fs.renameSync(log, `${log}-elsewhere`);
      await assert.rejects(serveHere(context, withWal), ({ message }: Error) => message.includes(wal));
      fs.renameSync(`${log}-elsewhere`, log);
      emptyWal();
      fs.mkdirSync(wal);
      await assertRejected(moveThere);
      // A copy that stays behind does no harm, even once the cluster has another incarnation.
      fs.cpSync(log, wal, { recursive: true });
      assert.equal(await drain(), 1);
    }
    assert.equal(await drain([...withWal, "--force-new-cluster"]), 0);
    assert.equal(await drain(), 0);
  });
