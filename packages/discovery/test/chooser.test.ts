/** Load balancing: which instance gets the next call. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { TestClock } from "@quorate/testkit/clock";
import { randomStream } from "@quorate/testkit/random";
import { type Balance, Chooser } from "../src/calling/chooser.ts";
import type { Target } from "../src/calling/target.ts";
import type { ServiceInstance } from "../src/index.ts";

const instance = (id: string, changes: Partial<ServiceInstance> = {}): ServiceInstance => ({
  service: "web",
  id,
  address: "10.0.0.1",
  port: 80,
  host: `${id}:80`,
  tags: [],
  meta: {},
  zone: "",
  health: "passing",
  weight: 1,
  isOffered: true,
  isDraining: false,
  protection: "",
  fence: 1,
  ...changes,
});

function sequence(): () => number {
  const random = randomStream(1);
  return () => random.next() / 2 ** 32;
}

function chooser(
  instances: readonly ServiceInstance[],
  { zone = "", balance = "weighted" }: { readonly zone?: string; readonly balance?: Balance } = {},
): { readonly chooser: Chooser; readonly clock: TestClock; readonly told: string[] } {
  const clock = new TestClock();
  const told: string[] = [];
  const made = new Chooser({
    balance,
    zone,
    clock,
    random: sequence(),
    onEject: ({ id }) => told.push(`${id} out`),
    onRestore: ({ id }) => told.push(`${id} back`),
  });
  made.update(instances);
  return { chooser: made, clock, told };
}

function picks(from: Chooser, count: number): string {
  return Array.from({ length: count }, () => from.pick()?.instance.id ?? "-").join(" ");
}

/** How many of many picks each instance got, in percent. */
function shares(from: Chooser): Readonly<Record<string, number>> {
  const counts: Record<string, number> = {};
  for (let at = 0; at < 10_000; at++) {
    const id = from.pick()?.instance.id ?? "-";
    counts[id] = (counts[id] ?? 0) + 0.01;
  }
  return Object.fromEntries(Object.entries(counts).map(([id, share]) => [id, Math.round(share)]));
}

async function fail(target: Target | null, times: number): Promise<void> {
  for (let at = 0; at < times; at++)
    await assert.rejects(target?.run(() => Promise.reject(new Error("no"))) ?? Promise.resolve());
}

describe("the load balancer", () => {
  test("picks instances round-robin", () => {
    const { chooser: from } = chooser([instance("a"), instance("b"), instance("c")]);
    assert.equal(picks(from, 6), "a b c a b c");
  });

  test("interleaves instances evenly by weight", () => {
    const { chooser: from } = chooser([instance("a", { weight: 5 }), instance("b"), instance("c")]);
    assert.equal(picks(from, 7), "a a b a c a a");
  });

  test("picks the less busy of two instances", () => {
    const { chooser: from } = chooser(
      ["a", "b", "c"].map((id) => instance(id)),
      { balance: "least-pending" },
    );
    const busy = from.pick();
    void busy?.run(() => new Promise(() => undefined));
    void busy?.run(() => new Promise(() => undefined));
    assert.equal(shares(from)[busy?.instance.id ?? ""], undefined);
  });

  test("skips unavailable instances, and uses tried or protected ones only as a last resort", () => {
    const all = [
      instance("a", { isOffered: false }),
      instance("b"),
      instance("c"),
      instance("d", { protection: "silent" }),
    ];
    const { chooser: from } = chooser(all);
    assert.equal(picks(from, 4), "b c b c");
    const first = from.pick();
    assert.ok(first !== null);
    assert.notEqual(from.pick(new Set([first])), first);
    from.update([instance("d", { protection: "silent" }), instance("e", { protection: "silent" })]);
    assert.equal(picks(from, 2), "d e");
    from.update([]);
    assert.equal(from.pick(), null);
  });

  test("reports when a withdrawn instance was last picked", () => {
    const { chooser: from, clock } = chooser([instance("a"), instance("b")]);
    clock.advanceSync(100);
    assert.equal(picks(from, 2), "a b");
    clock.advanceSync(100);
    assert.equal(from.update([instance("a", { isOffered: false }), instance("b")]), 100);
    assert.equal(from.update([instance("b")]), Number.NEGATIVE_INFINITY);
  });
});

describe("the local zone", () => {
  const zones = (east: number): readonly ServiceInstance[] => [
    ...Array.from({ length: east }, (_, at) => instance(`e${at}`, { zone: "east" })),
    ...Array.from({ length: 4 }, (_, at) => instance(`w${at}`, { zone: "west" })),
  ];

  test("gets all calls while it has enough capacity", () => {
    const { chooser: from } = chooser(zones(2), { zone: "east" });
    assert.deepEqual(shares(from), { e0: 50, e1: 50 });
    assert.deepEqual(shares(chooser(zones(2)).chooser), { e0: 17, e1: 17, w0: 17, w1: 17, w2: 17, w3: 17 });
  });

  test("spills over to other zones when one instance is left", () => {
    // Of five instances in two zones an even share is 2.5; one that is alone carries at most twice its part of that.
    const { chooser: from } = chooser(zones(1), { zone: "east" });
    assert.deepEqual(shares(from), { e0: 80, w0: 5, w1: 5, w2: 5, w3: 5 });
    from.update(zones(0));
    assert.deepEqual(shares(from), { w0: 25, w1: 25, w2: 25, w3: 25 });
  });
});

describe("a failing instance", () => {
  test("is ejected for a while, and restored when one trial call succeeds", async () => {
    const { chooser: from, clock, told } = chooser(["a", "b", "c", "d"].map((id) => instance(id)));
    const target = from.pick();
    await fail(target, 4);
    assert.deepEqual(told, []);
    await fail(target, 1);
    assert.deepEqual(told, ["a out"]);
    assert.deepEqual(shares(from), { b: 33, c: 33, d: 33 });
    clock.advanceSync(5_000);
    assert.match(picks(from, 20).replaceAll(/[^a]/g, ""), /^a$/);
    await fail(target, 1);
    clock.advanceSync(4_999);
    assert.equal(picks(from, 20).includes("a"), false);
    clock.advanceSync(1);
    assert.match(picks(from, 20).replaceAll(/[^a]/g, ""), /^a$/);
    await target?.run(() => Promise.resolve());
    assert.deepEqual(told, ["a out", "a back"]);
    assert.deepEqual(shares(from), { a: 25, b: 25, c: 25, d: 25 });
  });

  test("is also ejected when half of many calls fail", async () => {
    const { chooser: from, told } = chooser(["a", "b"].map((id) => instance(id)));
    const target = from.pick();
    for (let at = 0; at < 10; at++) {
      await target?.run(() => Promise.resolve());
      await fail(target, 1);
    }
    assert.deepEqual(told, ["a out"]);
  });

  test("is not ejected if half of the instances already are", async () => {
    const all = ["a", "b", "c", "d"].map((id) => instance(id));
    const { chooser: from, told } = chooser(all);
    const targets = all.map(() => from.pick());
    for (const target of targets) await fail(target, 5);
    assert.deepEqual(told, ["a out", "b out"]);
    from.update(all.slice(0, 2));
    assert.deepEqual(told, ["a out", "b out", "a back"]);
    assert.equal(picks(from, 3), "a a a");
  });
});
