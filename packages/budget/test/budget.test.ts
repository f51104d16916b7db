import assert from "node:assert/strict";
import { test } from "node:test";
import { TestClock } from "@quorate/testkit/clock";
import { testBudget } from "@quorate/testkit/fixtures/budget";
import { FairQueue, memoryBudgetBytesMin, memoryShares, sliceUnits } from "../src/index.ts";

test("the shares of any budget add up to no more than the budget, and hold the largest request", () => {
  for (const requestBytesMax of [256, 32_768, 1_572_864, 536_870_912])
    for (const factor of [1, 1.5, 10, 1000]) {
      const bytes = factor * memoryBudgetBytesMin(requestBytesMax);
      const { totalBytes, poolBytes, responseReserveBytes, ...shares } = memoryShares(bytes, requestBytesMax);
      assert.ok(Object.values(shares).reduce((sum, share) => sum + share) <= totalBytes);
      assert.ok(poolBytes + shares.essentialBytes <= totalBytes);
      assert.ok(shares.requestBytes >= 4 * requestBytesMax && shares.proposalBytes >= 1.5 * requestBytesMax);
      assert.ok(shares.responseBytes - responseReserveBytes >= 8 * requestBytesMax);
    }
});

test("a fair queue serves clients in proportion to cost, each in order, and skips withdrawn items", () => {
  const queue = new FairQueue<string>();
  const [heavy, light] = [{}, {}];
  for (const name of ["H1", "H2", "H3"]) queue.push(heavy, 3, name);
  const entries = ["l1", "l2", "l3", "l4", "l5"].map((name) => queue.push(light, 1, name));
  (entries[1] as { item: string | null }).item = null;
  const served = Array.from({ length: 8 }, () => queue.shift());
  assert.deepEqual(served, ["l1", "H1", "l3", "l4", "l5", "H2", "H3", null]);
});

test("a fair queue serves a newcomer before the backlog of a thousand heavy clients", () => {
  const queue = new FairQueue<number>();
  for (let client = 0; client < 1000; client++) queue.push({}, 100, client);
  queue.push({}, 1, -1);
  assert.deepEqual([queue.shift(), queue.shift(), queue.shift()], [-1, 0, 1]);
});

test("request memory that a hundred greedy clients have filled has room for a small request, and for an essential one", () => {
  const budget = testBudget({}, new TestClock());
  const greedy = Array.from({ length: 100 }, (_, at) => budget.open(`greedy:${at}`));
  while (greedy.filter((account) => account.take(1000)).length > 0);
  assert.ok(budget.open("light:1").take(3000));
  assert.ok(budget.open("greedy:1", true).take(100_000));
  for (const account of greedy) account.close();
  assert.equal(budget.statistics().requestBytes, 103_000);
});

test("essential work runs at once while normal work waits", async () => {
  const clock = new TestClock();
  const budget = testBudget({}, clock);
  const order: string[] = [];
  const normal = budget.open("client:1");
  const waits = Array.from({ length: 3 }, () => normal.run(sliceUnits, () => order.push("normal")));
  void budget.open("client:1", true).run(1, () => order.push("essential"));
  await clock.run(Promise.all(waits.map((wait) => Promise.resolve(wait))));
  assert.deepEqual(order, ["normal", "essential", "normal", "normal"]);
});

test("a small task passes the queue at once, unless its own client is waiting", async () => {
  const clock = new TestClock();
  const budget = testBudget({}, clock);
  const order: string[] = [];
  const run = (peer: string, units: number) =>
    Promise.resolve(budget.open(peer).run(units, () => order.push(`${peer} ${units}`)));
  const waits = [run("heavy:1", sliceUnits), run("heavy:1", 100), run("heavy:1", 1), run("light:1", 1)];
  assert.deepEqual(order, [`heavy:1 ${sliceUnits}`, "light:1 1"]);
  await clock.run(Promise.all(waits));
  assert.deepEqual(order.slice(2), ["heavy:1 100", "heavy:1 1"]);
});

test("bulk work takes one step in four iterations while normal work waits", async () => {
  const clock = new TestClock();
  const budget = testBudget({}, clock);
  let slices = 0;
  const normal = budget.open("normal:1");
  for (let at = 0; at < 100; at++) void normal.run(sliceUnits, () => slices++);
  const bulk = budget.open("bulk:1");
  for (let step = 0; step < 5; step++) await clock.run(bulk.nextStep());
  assert.ok(slices >= 15 && slices < 40, `${slices} slices`);
});

test("incomplete responses that fill the memory together must start again, the newest first", async () => {
  const clock = new TestClock();
  const budget = testBudget({}, clock);
  const build = async (peer: string): Promise<string> => {
    const account = budget.open(peer);
    try {
      for (let step = 0; step < 200; step++) {
        await account.nextStep();
        assert.ok(account.add(64 * 1024));
      }
      return "complete";
    } catch (error) {
      return String(error);
    } finally {
      account.close();
    }
  };
  const [first, second] = await clock.run(Promise.all([build("first:1"), build("second:1")]));
  assert.equal(first, "complete");
  assert.match(second, /an older response needed the memory/);
  assert.equal(budget.statistics().responseBytes, 0);
});

test("the heaviest clients are grouped by address and user, and forgotten when they are idle", () => {
  const clock = new TestClock();
  const budget = testBudget({}, clock);
  for (const [peer, work] of [
    ["a:1", 100],
    ["a:2", 300],
    ["b:1", 350],
  ] as const) {
    const account = budget.open(peer);
    account.spend(work);
    account.close();
  }
  clock.advanceSync(10_000);
  const heaviest = budget.heaviestClients(5).map((one) => [one.peer, one.connections, one.workPerSecond]);
  assert.deepEqual(heaviest, [
    ["a:2", 2, 40],
    ["b:1", 1, 35],
  ]);
  clock.advanceSync(10_000);
  assert.deepEqual(budget.heaviestClients(5), []);
});

test("long-lived state borrows what is free, and leaves every other use its own share", () => {
  const budget = testBudget({}, new TestClock());
  const { registry, shares } = budget;
  const account = budget.open("client:1");
  assert.ok(account.fits(0.8 * shares.totalBytes) && registry.admits(shares.poolBytes));
  registry.charge(2 * shares.totalBytes);
  assert.deepEqual(
    [registry.admits(1), registry.admits(0), account.fits(shares.responseBytes)],
    [false, true, false],
  );
  assert.ok(account.add(0.9 * shares.responseBytes) && account.take(shares.requestBytes));
  assert.ok(account.chargeWatch(shares.watcherBytes) && account.leasesMax > 4096);
  assert.ok(budget.open("light:1").take(3000));
});

test("large requests are admitted as others end, and when those have stalled", () => {
  const clock = new TestClock();
  const budget = testBudget({}, clock);
  const admitted: number[] = [];
  const accounts = Array.from({ length: 4 }, (_, at) => {
    const account = budget.open("client:1");
    if (account.expect(budget.shares.requestBytes, () => admitted.push(at))) admitted.push(at);
    return account;
  });
  accounts[1]?.close();
  assert.deepEqual(admitted, [0]);
  accounts[0]?.close();
  assert.deepEqual(admitted, [0, 2]);
  clock.advanceSync(2000);
  assert.deepEqual(admitted, [0, 2, 3]);
});

test("slow uploads that fill the window, on one connection or many, hold back no smaller request of another client", () => {
  for (const connections of [1, 100]) {
    const budget = testBudget({}, new TestClock());
    const bytes = budget.shares.requestBytes / 16;
    const uploads = Array.from({ length: 100 }, (_, at) => budget.open(`slow:${at % connections}`));
    assert.ok(uploads.filter((account) => account.expect(bytes, () => undefined)).length < 25);
    for (let at = 0; at < 100; at++) {
      const account = budget.open("fast:1");
      assert.ok(account.expect(bytes / 2, () => undefined));
      account.close();
    }
  }
});

test("normal work pauses while connections arrive, for a bounded time", () => {
  const deferred: (() => void)[] = [];
  let [nowMs, done] = [0, 0];
  const clock = {
    now: () => nowMs,
    setTimer: () => () => undefined,
    defer: (run: () => void) => void deferred.push(run),
  };
  const budget = testBudget({}, clock);
  const account = budget.open("greedy:1");
  for (let at = 0; at < 100; at++) void account.runLater(sliceUnits, () => done++);
  const slicesIn = (iterations: number, isAccepting: boolean): number => {
    for (done = 0; iterations-- > 0; nowMs++) {
      if (isAccepting) budget.noteConnection();
      for (const run of deferred.splice(0)) run();
    }
    return done;
  };
  assert.deepEqual([slicesIn(60, true), slicesIn(10, false)], [2, 10]);
});

test("TLS connections are admitted until they fill the process", () => {
  const { pool } = testBudget({}, new TestClock());
  const { totalBytes } = pool.shares;
  pool.measureFill = (moreBytes) => moreBytes / totalBytes;
  while (pool.admitsConnection() && pool.connections < totalBytes) pool.tlsConnections = ++pool.connections;
  assert.equal(pool.connections, Math.ceil((1.05 * totalBytes) / (46 * 1024)));
  pool.tlsConnections = pool.connections = 1;
  pool.measureFill = () => 2;
  assert.ok(pool.admitsConnection(), "an operator reaches a member that is full of something else");
});

test("a nearly full process still opens a stream for lease renewals", () => {
  const budget = testBudget({}, new TestClock());
  assert.ok(budget.open("greedy:1").take(2 * budget.shares.essentialBytes));
  budget.pool.measureFill = () => 1;
  budget.pool.noteGrowth(budget.shares.totalBytes);
  assert.deepEqual(
    [false, true].map((isEssential) => budget.open("light:1", isEssential).affords("lasting")),
    [false, true],
  );
});

test("a full process takes a bounded number of leases and no instances, however large the budget is", () => {
  const { pool, registry } = testBudget({ totalBytes: 2 ** 34, poolBytes: 2 ** 33 }, new TestClock());
  let [leases, fill] = [1_000_000, 0.95];
  pool.countLeases = () => leases;
  pool.measureFill = () => fill;
  assert.equal(registry.admits(2 ** 20, 2 ** 40), false);
  while (leases < pool.leasesMax && leases < 2_000_000) leases += 1024;
  assert.equal(leases, 1_016_384);
  fill = 0.5;
  assert.ok(pool.leasesMax > 20_000_000);
});
