/** `backup()` of a disk machine restores its file on trial before it replaces the former one. */

import assert from "node:assert/strict";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { dirname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { type TestContext, test } from "node:test";
import { type DiskMachineSpec, defineDiskMachine } from "@quorate/machine/define-disk";
import { restoreMember, startMember } from "@quorate/machine-member/node";
import { freePorts, scratch } from "@quorate/testkit";

type List = { readonly file: string; readonly items: string[] };
type Spec = DiskMachineSpec<List, string, number>;

const spec = {
  open(directory) {
    const file = join(directory, "list.json");
    const text = fs.existsSync(file) ? fs.readFileSync(file, "utf8") : "[0]";
    const [position, ...items] = JSON.parse(text) as [number, ...string[]];
    return { state: { file, items }, position };
  },
  apply: ({ items }, item) => items.push(item),
  commit: ({ file, items }, position) => fs.writeFileSync(file, JSON.stringify([position, ...items])),
  snapshot: ({ file }) => fs.createReadStream(file),
  restore: (directory, chunks) => pipeline(chunks, fs.createWriteStream(join(directory, "list.json"))),
  close: () => undefined,
  isDamage: (error) => error instanceof SyntaxError,
} satisfies Spec;
const options = { timeout: 120_000 };

async function setUp(context: TestContext, methods: Partial<Spec> = {}) {
  const folder = scratch();
  const [address = ""] = (await freePorts(1)).map((port) => `127.0.0.1:${port}`);
  const machine = defineDiskMachine({ ...spec, ...methods });
  const start = async (name = "a", token = "old") => {
    const settings = { token, exitOnFailure: false, limits: { requestTimeoutMs: 30_000 } };
    const dataDir = join(folder, name);
    return (member = await startMember({ name: "a", peers: { a: address }, dataDir, machine, ...settings }));
  };
  let member: Awaited<ReturnType<typeof startMember<List, string, number>>>;
  context.after(() => member.stop().finally(() => fs.rmSync(folder, { recursive: true })));
  const [backup, trialDir] = [join(folder, "backup"), join(folder, "a", "state", ".trial")];
  const assertNoLeftovers = (): void => {
    assert.deepEqual(fs.readdirSync(folder).toSorted(), ["a", "backup"]);
    assert.equal(fs.existsSync(trialDir), false);
  };
  const restoredItems = async () => {
    await member.stop();
    const newDataDir = join(folder, "new");
    await restoreMember({ machine, backup, name: "a", address, newToken: "new", newDataDir });
    return (await start("new", "new")).read(({ items }) => [...items]);
  };
  return { member: await start(), start, backup, trialDir, assertNoLeftovers, restoredItems };
}

test(
  "backup: a file that does not restore leaves the former one, and the member continues",
  options,
  async (context) => {
    let [content, restore]: [string | null, Spec["restore"]] = [null, spec.restore];
    const { member, backup, assertNoLeftovers, restoredItems } = await setUp(context, {
      async *snapshot({ file }) {
        yield content === null ? await fs.promises.readFile(file) : Buffer.from(content);
      },
      restore: (directory, chunks) => restore(directory, chunks),
    });
    await member.propose("kept");
    await member.backup(backup);
    let count = 1;
    const assertRejected = async (cause: RegExp): Promise<void> => {
      const message = new RegExp(`is unchanged.*${cause.source}.*Check that`);
      await assert.rejects(member.backup(backup), { code: "failed", definite: true, message });
      assertNoLeftovers();
      assert.equal(await member.propose("later"), ++count);
    };
    content = "[0]";
    await assertRejected(/position 0/);
    content = "[1, ";
    await assertRejected(/JSON/);
    [content, restore] = [null, () => Promise.reject(new Error("no restore yet"))];
    await assertRejected(/no restore yet/);
    restore = spec.restore;
    assert.deepEqual(await restoredItems(), ["kept"]);
  },
);

test(
  "backup: commands run during the trial's restore, and wait while its copy is open",
  options,
  async (context) => {
    let [isCopyOpen, overlaps] = [false, 0];
    const duringOpen = Promise.withResolvers<number>();
    let isOnTrial = false;
    const { member, backup } = await setUp(context, {
      async restore(directory, chunks) {
        if (process.platform !== "win32")
          assert.equal(fs.statSync(dirname(dirname(directory))).mode & 0o77, 0);
        await member.propose("during restore");
        await spec.restore(directory, chunks);
        isOnTrial = true;
      },
      async open(directory) {
        if (isOnTrial && directory.includes(".trial")) {
          isCopyOpen = true;
          duringOpen.resolve(member.propose("during open"));
          await assert.rejects(member.propose("impatient", { timeoutMs: 100 }), { code: "timeout" });
        }
        return spec.open(directory);
      },
      apply(state, item) {
        if (isCopyOpen) overlaps++;
        return spec.apply(state, item);
      },
      close: () => void (isCopyOpen = false),
    });
    await member.backup(backup);
    assert.deepEqual([await duringOpen.promise, overlaps], [2, 0]);
  },
);

test(
  "backup: concurrent calls succeed, and a start removes the copy that a crash has left",
  options,
  async (context) => {
    const { member: first, start, backup, trialDir, assertNoLeftovers, restoredItems } = await setUp(context);
    const items = ["a".repeat(700_000), "b".repeat(700_000)];
    for (const item of items) await first.propose(item);
    await first.stop();
    fs.mkdirSync(join(trialDir, "incoming", "data"), { recursive: true });
    fs.writeFileSync(join(trialDir, "incoming", "data", "list.json"), "[1, ");
    const member = await start();
    assert.equal(fs.existsSync(trialDir), false);
    await Promise.all([member.backup(backup), member.backup(backup), member.backup(backup)]);
    assertNoLeftovers();
    assert.deepEqual(await restoredItems(), items);
  },
);

test(
  "backup: rejects if the member's volume has no room for the file or the trial",
  options,
  async (context) => {
    const { member, backup, assertNoLeftovers } = await setUp(context);
    await member.backup(backup);
    const former = fs.readFileSync(backup);
    for (let count = 0; count < 4; count++) await member.propose("a".repeat(700_000));
    const real = fs.statfsSync(backup);
    const reportFree = (bytes: number): void => {
      const blocks = Math.floor(bytes / real.bsize);
      context.mock.method(fs, "statfsSync", () => Object.assign(real, { bavail: blocks, bfree: blocks }));
      syncBuiltinESMExports();
    };
    try {
      reportFree(500_000);
      await assert.rejects(member.backup(backup), {
        code: "failed",
        message: /is unchanged.*the file needs/,
      });
      reportFree(2_500_000);
      await assert.rejects(member.backup(backup), {
        code: "failed",
        message: /the copy needs 3 MiB.*needs room/,
      });
    } finally {
      context.mock.restoreAll();
      syncBuiltinESMExports();
    }
    assertNoLeftovers();
    assert.deepEqual(fs.readFileSync(backup), former);
    assert.equal(await member.propose("later"), 5);
  },
);

test("backup: a machine with one global state loses no command to the trial", options, async (context) => {
  let only: List = { file: "", items: [] };
  const { member, backup } = await setUp(context, {
    open(directory) {
      const opened = spec.open(directory);
      only = opened.state;
      return opened;
    },
    apply: (_, item) => spec.apply(only, item),
    commit: (_, position) => spec.commit(only, position),
    async restore(directory, chunks) {
      await member.propose("during");
      await spec.restore(directory, chunks);
    },
  });
  await member.propose("before");
  await member.backup(backup);
  await member.propose("after");
  assert.deepEqual(await member.read(() => [...only.items]), ["before", "during", "after"]);
});
