/** `defineDiskMachine` on real sockets and disks: crashes around a commit, IDs, clocks, repair, rescue and backup. */

import assert from "node:assert/strict";
import {
  cpSync,
  createReadStream,
  createWriteStream,
  existsSync,
  globSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { readFile, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { type DiskMachineSpec, defineDiskMachine } from "@quorate/machine/define-disk";
import type { DiskMember } from "@quorate/machine-member";
import { rescueMember, restoreMember, startMember } from "@quorate/machine-member/node";
import type { NodeSettings } from "@quorate/member/node";
import { freePorts, scratch, until } from "@quorate/testkit";

type List = { readonly file: string; readonly items: string[] };
type Spec = DiskMachineSpec<List, string, unknown>;
type Running = DiskMember<List, string, unknown>;

/** A list in one JSON file. Every method is asynchronous. */
const spec: Spec = {
  async open(directory) {
    const file = join(directory, "list.json");
    const text = existsSync(file) ? await readFile(file, "utf8") : "[0]";
    const [position, ...items] = JSON.parse(text) as [number, ...string[]];
    return { state: { file, items }, position };
  },
  async apply({ items }, item, { nowMs }) {
    await setImmediate();
    items.push(item);
    return item === "time" ? nowMs : item === "function" ? () => 1 : BigInt(items.length);
  },
  async commit({ file, items }, position) {
    await writeFile(`${file}.new`, JSON.stringify([position, ...items]));
    await rename(`${file}.new`, file);
  },
  snapshot: ({ file }) => createReadStream(file),
  restore: (directory, chunks) => pipeline(chunks, createWriteStream(join(directory, "list.json"))),
  close: () => undefined,
  isDamage: (error) => error instanceof SyntaxError,
};
const machine = defineDiskMachine(spec);
const patient = { timeoutMs: 60_000 };
const options = { timeout: 120_000 };

async function setUp(context: TestContext, count = 1) {
  const folder = scratch();
  const addresses = (await freePorts(count)).map((port) => `127.0.0.1:${port}`);
  const running: Running[] = [];
  context.after(async () => {
    await Promise.allSettled(running.map((one) => one.stop()));
    rmSync(folder, { recursive: true });
  });
  const start = async (at = 0, settings: Partial<NodeSettings> = {}, methods: Partial<Spec> = {}) => {
    const one = await startMember({
      name: `m${at}`,
      dataDir: join(folder, `m${at}`),
      ...(settings.join === undefined && {
        peers: Object.fromEntries(addresses.map((address, peer) => [`m${peer}`, address])),
      }),
      listen: addresses[at] ?? "",
      exitOnFailure: false,
      limits: { requestTimeoutMs: 30_000, quorumLossMs: 30_000 },
      ...settings,
      machine: defineDiskMachine({ ...spec, ...methods }),
    });
    running.push(one);
    return one;
  };
  const startAll = (settings: Partial<NodeSettings> = {}) =>
    Promise.all(addresses.map((_, at) => start(at, settings))) as Promise<[Running, Running, Running]>;
  const founder = {
    machine,
    name: "m0",
    address: addresses[0] ?? "",
    newToken: "new",
    newDataDir: join(folder, "new"),
  };
  return {
    folder,
    addresses,
    start,
    startAll,
    founder,
    startNew: () => start(0, { token: "new", dataDir: founder.newDataDir, peers: { m0: founder.address } }),
  };
}

const itemsOf = (one: Running) => one.read(async ({ items }) => [...items], patient);

function filesIn(directory: string): Map<string, Buffer> {
  const paths = globSync(join(directory, "**")).filter((path) => statSync(path).isFile());
  return new Map(paths.map((path) => [path, readFileSync(path)]));
}

test(
  "disk machine: a crash before or after any commit of the machine neither repeats nor loses a command",
  options,
  async (context) => {
    const { folder, start } = await setUp(context);
    const acknowledged: string[] = [];
    const images: { readonly dataDir: string; readonly items: readonly string[] }[] = [];
    const crash = (): void => {
      const dataDir = join(folder, `image-${images.length}`);
      cpSync(join(folder, "m0"), dataDir, { recursive: true });
      images.push({ dataDir, items: [...acknowledged] });
    };
    const settings = { segmentBytes: 64 * 1024 };
    const first = await start(0, settings, {
      async commit(state, position) {
        crash();
        await spec.commit(state, position);
        crash();
      },
    });
    for (const item of ["a", "b", "c"]) {
      await first.propose(item, { id: item });
      acknowledged.push(item);
      await first.backup(join(folder, "backup"));
    }
    await first.stop();
    assert.ok(images.length >= 8);
    for (const { dataDir, items } of images) {
      const restarted = await start(0, { ...settings, dataDir });
      assert.deepEqual((await itemsOf(restarted)).slice(0, items.length), items);
      for (const [at, item] of acknowledged.entries())
        assert.equal(await restarted.propose(item, { id: item }), BigInt(at + 1));
      assert.deepEqual(await itemsOf(restarted), acknowledged);
      await restarted.stop();
    }
  },
);

test(
  "disk machine: an ID lasts ten minutes of a clock that never goes back, through restarts",
  options,
  async (context) => {
    const { folder, start } = await setUp(context);
    let nowMs = 1e12;
    context.mock.method(Date, "now", () => nowMs);
    let one = await start();
    const repeatAfter = async (ms: number): Promise<unknown> => {
      nowMs += ms;
      await one.propose("other");
      await one.stop();
      one = await start();
      return one.propose("time", { id: "x" });
    };
    assert.equal(await repeatAfter(0), 1e12);
    await assert.rejects(one.propose("else", { id: "x" }), { code: "invalid", definite: true });
    assert.equal(await repeatAfter(600_000), 1e12);
    assert.equal(await repeatAfter(700_000), 1e12 + 1_300_000);
    assert.ok(globSync(join(folder, "m0/state/1/commits/*")).length <= 3, "expired records are deleted");
    nowMs -= 5000;
    assert.equal(await one.propose("time"), 1e12 + 1_300_000);
  },
);

test(
  "disk machine: a member whose clock has just jumped far ahead cannot propose",
  options,
  async (context) => {
    const [a, b] = await (await setUp(context, 3)).startAll();
    await a.propose("first");
    // The members share this process, so only the stamp gets the wrong time.
    const jumped = context.mock.method(Date, "now");
    jumped.mock.mockImplementationOnce(
      () => Math.round(performance.timeOrigin + performance.now()) + 3_600_000,
    );
    await assert.rejects(a.propose("ahead"), { code: "refused", definite: true, message: /ahead/ });
    assert.ok(Number(await b.propose("time")) <= Date.now());
    assert.deepEqual(await itemsOf(a), ["first", "time"]);
  },
);

test(
  "disk machine: a bad result or command stops no member, and stop finishes the commands in flight",
  options,
  async (context) => {
    const one = await (await setUp(context)).start();
    await assert.rejects(one.propose("function"), {
      code: "failed",
      definite: false,
      message: /has taken effect/,
    });
    await assert.rejects(one.propose((() => 1) as never), { code: "invalid" });
    await assert.rejects(one.member.propose(Uint8Array.of(9)), { code: "invalid" });
    const results = Promise.all(["a", "b"].map((item) => one.propose(item)));
    await one.stop();
    assert.deepEqual(await results, [2n, 3n]);
    await assert.rejects(one.propose("late"), { code: "stopped", definite: true });
  },
);

test(
  "disk machine: a commit that does not store the position is reported at the next start",
  options,
  async (context) => {
    const { start } = await setUp(context);
    const one = await start(0, {}, { commit: (state) => spec.commit(state, 0) });
    await one.propose("a");
    await one.stop();
    await assert.rejects(start(), /check that commit stores the position/);
  },
);

test(
  "disk machine: commands continue during a slow snapshot, and are not in it",
  options,
  async (context) => {
    const { folder, start, founder, startNew } = await setUp(context);
    let [isReading, gate] = [false, Promise.resolve()];
    const one = await start(
      0,
      { limits: { flushEntries: 1, requestTimeoutMs: 30_000 } },
      {
        async *snapshot({ file }) {
          isReading = true;
          await gate;
          yield await readFile(file);
        },
      },
    );
    await one.propose("before", { id: "x" });
    const { promise, resolve } = Promise.withResolvers<void>();
    [isReading, gate] = [false, promise];
    const backup = join(folder, "backup");
    const written = one.backup(backup);
    await until(() => isReading);
    for (const item of ["during", "too"]) await one.propose(item);
    resolve();
    await written;
    await one.stop();

    const bytes = readFileSync(backup);
    writeFileSync(`${backup}.cut`, bytes.subarray(0, -1));
    await assert.rejects(restoreMember({ ...founder, backup: `${backup}.cut` }), /damaged or incomplete/);
    await assert.rejects(restoreMember({ ...founder, backup, newToken: "quorate" }), /another token/);
    const hasty = defineDiskMachine({ ...spec, restore: () => Promise.resolve() });
    await assert.rejects(restoreMember({ ...founder, backup, machine: hasty }), /before it had read all/);
    assert.equal(existsSync(founder.newDataDir), false);
    await restoreMember({ ...founder, backup });
    const restored = await startNew();
    assert.equal(await restored.propose("before", { id: "x" }), 1n);
    assert.deepEqual(await itemsOf(restored), ["before"]);
  },
);

test("disk machine: the first format of a backup is restored", options, async (context) => {
  const { founder, startNew } = await setUp(context);
  await restoreMember({ ...founder, backup: join(import.meta.dirname, "disk-machine-1.backup") });
  const restored = await startNew();
  assert.deepEqual(await itemsOf(restored), ["before"]);
});

test(
  "disk machine: a rescue changes no old file, and a damaged member fetches a peer's state",
  options,
  async (context) => {
    const { folder, start, startAll, founder, startNew } = await setUp(context, 3);
    const old = await startAll();
    await old[0].propose("a", { id: "a" });
    assert.deepEqual(await itemsOf(old[0]), ["a"]);
    const dataDir = join(folder, "m0");
    await assert.rejects(rescueMember({ ...founder, dataDir }), { code: "locked" });
    await Promise.all(old.map((one) => one.stop()));
    await assert.rejects(rescueMember({ ...founder, dataDir, newDataDir: join(dataDir, "new") }), /outside/);
    const before = filesIn(dataDir);
    await rescueMember({ ...founder, dataDir });
    const rescued = await startNew();
    assert.equal(await rescued.propose("a", { id: "a" }), 1n);
    assert.equal(await rescued.propose("rescued"), 2n);
    await rescued.stop();
    assert.deepEqual(filesIn(dataDir), before);

    writeFileSync(join(folder, "m1/state/1/data/list.json"), "damaged");
    const [a, b, c] = await startAll();
    for (const one of [a, b]) assert.deepEqual(await itemsOf(one), ["a"]);
    assert.equal(readFileSync(join(folder, "m1/state/damaged-1.1/data/list.json"), "utf8"), "damaged");
    // Damage that a running member finds.
    await itemsOf(c);
    await assert.rejects(
      c.read(() => JSON.parse("{") as unknown),
      SyntaxError,
    );
    await until(() => c.member.repairCount === 1);
    assert.equal(await c.propose("a", { id: "a", ...patient }), 1n);
    await c.stop();
    assert.deepEqual(await itemsOf(await start(2)), ["a"]);
  },
);

test("disk machine: a removed member sets its data aside and joins again", options, async (context) => {
  const { folder, addresses, startAll } = await setUp(context, 3);
  const [a, , c] = await startAll({ join: addresses, bootstrapExpect: 3 });
  await c.propose("a");
  const { id } = c.member;
  await until(() =>
    a.member.removeMember(id).then(
      () => true,
      () => a.member.isRemovedMember(id),
    ),
  );
  await until(() => c.member.id !== id);
  assert.deepEqual(await itemsOf(c), ["a"]);
  assert.equal(globSync(join(folder, "m2/removed-*.state/1/data/list.json")).length, 1);
});

test("disk machine: the data of a machine with another name are rejected", options, async (context) => {
  const { start } = await setUp(context);
  await (await start(0, {}, { name: "orders" })).stop();
  await assert.rejects(start(0, {}, { name: "users" }), { code: "wrong-cluster" });
});

test("disk machine: a restore or a rescue rejects the data of another machine", options, async (context) => {
  const { folder, start, founder } = await setUp(context);
  const [backup, dataDir] = [join(folder, "backup"), join(folder, "m0")];
  const one = await start(0, {}, { name: "orders" });
  await one.propose("a");
  await one.backup(backup);
  await one.stop();
  const rejection = { code: "wrong-cluster", message: /named users, and the other orders/ };
  for (const [newDataDir, create] of [
    [join(folder, "restored"), (settings: typeof founder) => restoreMember({ ...settings, backup })],
    [join(folder, "rescued"), (settings: typeof founder) => rescueMember({ ...settings, dataDir })],
  ] as const) {
    const createAs = (name: string) =>
      create({ ...founder, newDataDir, machine: defineDiskMachine({ ...spec, name }) });
    const startAs = (name: string) => start(0, { token: "new", dataDir: newDataDir }, { name });
    await assert.rejects(createAs("users"), rejection);
    assert.equal(existsSync(newDataDir), false);
    await createAs("orders");
    await assert.rejects(startAs("users"), rejection);
    const created = await startAs("orders");
    assert.deepEqual(await itemsOf(created), ["a"]);
    await created.stop();
  }
});

test("disk machine: a proposal from apply is rejected, also after an await", options, async (context) => {
  const { start } = await setUp(context);
  const inner: Promise<unknown>[] = [];
  const propose = () => void inner.push(one.propose("audit"));
  const [entered, gate] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const one: Running = await start(
    0,
    {},
    {
      async apply({ items }, item) {
        items.push(item);
        if (item !== "first") return;
        propose();
        entered.resolve();
        await gate.promise;
        propose();
        setTimeout(propose);
      },
    },
  );
  const first = one.propose("first");
  await entered.promise;
  const meanwhile = one.propose("meanwhile");
  gate.resolve();
  await Promise.all([first.then(() => one.propose("after")), meanwhile]);
  await until(() => inner.length === 3);
  for (const call of inner) await assert.rejects(call, { code: "invalid", message: /inside a command/ });
  assert.deepEqual(await itemsOf(one), ["first", "meanwhile", "after"]);
});

test("disk machine: propose and read reject wrong options", options, async (context) => {
  const one = await (await setUp(context)).start();
  const rejection = { code: "invalid", definite: true };
  const timeouts = ["5000", Number.NaN, -1].map((timeoutMs) => ({ timeoutMs }));
  const { signal } = new AbortController();
  for (const wrong of [{ ID: "x" }, "x", 7, null, signal, { signal: {} }, ...timeouts] as never[]) {
    await assert.rejects(one.propose("a", wrong), rejection);
    await assert.rejects(
      one.read(() => 1, wrong),
      rejection,
    );
  }
  await assert.rejects(
    one.read(() => 1, { consistency: "fresh" as never }),
    rejection,
  );
  await one.propose("b", { id: "x", signal, timeoutMs: Number.POSITIVE_INFINITY });
  assert.deepEqual(await itemsOf(one), ["b"]);
});
