/** The disk and database of a simulated host, and the production functions that run on them. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryDisk } from "@quorate/storage";
import {
  makeNodeStoreHost,
  rescueStoreMemberOn,
  type StoreHost,
  startStoreMemberOn,
  surveyStoreMemberOn,
} from "@quorate/store-member/node";
import { freePort } from "@quorate/testkit";
import { commit, testBackendContract } from "@quorate/testkit/fixtures/store/backend-contract";
import { ProcessGate } from "@quorate/testkit/process-gate";
import { RandomStreams } from "@quorate/testkit/random";
import { VirtualTime } from "@quorate/testkit/virtual-time";
import { attachHostDisk } from "../src/world/host-disk.ts";
import { JournalBackend } from "../src/world/journal-backend.ts";
import { MachineDisk } from "../src/world/machine-disk.ts";

const path = "/state/data.mdb";
const [one, two] = [Uint8Array.of(1), Uint8Array.of(2)];
const large = new Uint8Array(2000).fill(7);

testBackendContract("journal", async () => {
  const memory = new MemoryDisk();
  await memory.createDirectory("/state");
  const backend = await JournalBackend.open(
    { disk: memory.attach(), memory, gate: new ProcessGate() },
    { path },
  );
  return { backend, close: () => backend.close() };
});

/** A machine with a simulated disk, and Node's sockets and clock. */
class TestMachine {
  readonly time = new VirtualTime();
  readonly disk: MachineDisk;
  host: StoreHost;

  constructor(seed: number) {
    this.disk = new MachineDisk(this.time, new RandomStreams(seed).stream("disk"), {
      minUs: 100,
      meanUs: 100,
    });
    this.host = this.boot();
  }

  losePower(keepsPercent: number): void {
    this.disk.losePower(keepsPercent, () => true);
    this.host = this.boot();
  }

  boot(): StoreHost {
    const logOptions = { segmentBytes: 65_536 };
    return { ...makeNodeStoreHost(), ...attachHostDisk(this.disk, new ProcessGate()), logOptions };
  }

  /** Runs the disk's time until the promise has settled. */
  async settled<Value>(promise: Promise<Value>): Promise<Value> {
    const state = { isDone: false };
    const mark = (): void => {
      state.isDone = true;
    };
    promise.then(mark, mark);
    while (!state.isDone) await this.time.run(this.time.nowUs + 1000, () => state.isDone);
    return promise;
  }

  async open(file = path): ReturnType<StoreHost["openBackend"]> {
    await this.settled(this.host.disk.createDirectory("/state"));
    const backend = await this.settled(this.host.openBackend({ path: file }));
    await this.settled(this.host.disk.syncDirectory("/state"));
    return backend;
  }

  /** Runs until a sync has begun, and not to its end. */
  async untilSync(): Promise<void> {
    const begun = Promise.withResolvers<void>();
    const stop = this.disk.watchSyncs(() => begun.resolve());
    await this.settled(begun.promise);
    stop();
  }
}

test("a power failure keeps reported commits, and all or nothing of the one in progress", {
  timeout: 20_000,
}, async () => {
  const counts = new Set<number>();
  for (let seed = 1; seed <= 12; seed++) {
    const machine = new TestMachine(seed);
    const backend = await machine.open();
    await machine.settled(commit(backend, [[one, one]]));
    void commit(backend, [
      [one, null],
      [two, large],
      [Uint8Array.of(3), large],
    ]);
    await machine.untilSync();
    machine.losePower(70);
    const reopened = await machine.open();
    const count = reopened.count(new Uint8Array(0), null);
    counts.add(count);
    assert.deepEqual(
      [reopened.get(one), reopened.get(two)],
      count === 1 ? [one, undefined] : [undefined, large],
    );
    await machine.settled(commit(reopened, [[one, two]]));
    machine.losePower(0);
    assert.deepEqual((await machine.open()).get(one), two, "a torn record hides no later commit");
  }
  assert.deepEqual(counts, new Set([1, 2]));
});

test("a failed commit never appears, and defragmenting shrinks the file", { timeout: 20_000 }, async () => {
  const machine = new TestMachine(1);
  const backend = await machine.open();
  await machine.settled(commit(backend, [[one, large]]));
  await machine.settled(commit(backend, [[one, one]]));
  machine.disk.begin({ what: { kind: "error", code: "io", methods: ["datasync"] }, perMillion: 1_000_000 });
  await assert.rejects(machine.settled(commit(backend, [[two, two]])), { code: "io" });
  machine.disk.heal();
  await machine.settled(machine.host.disk.copyFile(path, "/state/copy"));
  assert.equal((await machine.open("/state/copy")).get(two), undefined);
  assert.ok(backend.sizes().totalBytes > large.length);
  await machine.settled(Promise.all([backend.defragment(), commit(backend, [[two, one]])]));
  assert.ok(Math.max(backend.sizes().totalBytes, machine.disk.memory.contents(path).length) < large.length);
  machine.losePower(0);
  const reopened = await machine.open();
  assert.deepEqual([reopened.get(one), reopened.get(two)], [one, one]);
});

test("a rescued member keeps its state through a power failure before its first start", {
  timeout: 20_000,
}, async () => {
  const machine = new TestMachine(1);
  const settings = {
    name: "a",
    peers: { a: `127.0.0.1:${await freePort()}` },
    dataDir: "/old",
    exitOnFailure: false,
  };
  const member = await machine.settled(startStoreMemberOn(machine.host, settings));
  await machine.settled(member.stop());
  const rescue = { dataDir: "/old", newDataDir: "/new", newToken: "new" };
  await machine.settled(rescueStoreMemberOn(machine.host, rescue));
  const state = machine.disk.memory.contents("/new/state/data.mdb");
  machine.losePower(0);
  assert.deepEqual(machine.disk.memory.contents("/new/state/data.mdb"), state);
  const found = await machine.settled(surveyStoreMemberOn(machine.host, { dataDir: "/new" }));
  assert.equal(found.self?.name, "a");
});
