/** The limits of locks, semaphores and singletons, in processes with a capped heap. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import type { ClientError } from "@quorate/client";
import { type Context, runCapped } from "./kit.ts";

const isDrill = process.env["QUORATE_LONG_TESTS"] !== undefined;
const drill = { skip: !isDrill && "npm run test:drills", timeout: 400_000 };

type Kind =
  | "mutex"
  | "list"
  | "long name"
  | "semaphore"
  | "lock"
  | "campaign"
  | "singleton"
  | "waiter"
  | "owner's waiter"
  | "second waiter";
type Plan = {
  readonly kinds: readonly Kind[];
  readonly counts: readonly number[];
  readonly isRemote?: boolean;
};
type Figures = {
  kind: Kind;
  count: number;
  heapBytes: number;
  chargedBytes: number;
  cpuMs: number;
  error: string;
  leftBytes: number;
};

/** Takes `count` of each kind, or as many as fit, and gives them back. Fails if one is lost. Its figures are for each one. */
async function takeMany({ quorate, dataDir, heapBytes, given }: Context<Plan>): Promise<Figures[]> {
  const cluster = await quorate.join({ dataDir, log: { write() {} }, coordination: { ttlSeconds: 60 } });
  const { budget, caller } = cluster["coordinator"];
  // The locks of `connect()` make other calls, and keep more.
  if (given.isRemote) Object.assign(caller.settings, { isEmbedded: false });
  type Undo = () => Promise<unknown>;
  const hold = async (taking: Promise<AsyncDisposable & { throwIfLost: () => void }>): Promise<Undo> => {
    const held = await taking;
    return async () => (held.throwIfLost(), held[Symbol.asyncDispose]());
  };
  const wait = async (name: string, owner?: { owner: string; holdMs: number }): Promise<Undo> => {
    const canceling = new AbortController();
    let failure: unknown = null;
    const ended = (
      owner
        ? cluster.mutex(name).acquire({ ...owner, signal: canceling.signal })
        : cluster.mutex(name).run(() => undefined, { signal: canceling.signal })
    ).catch((error: unknown) => (failure = error));
    await cluster.get("the call has reached its queue by now");
    if (failure !== null) throw failure as Error;
    return () => (canceling.abort(), ended);
  };
  const takers: Record<Kind, (name: string) => Promise<Undo>> = {
    mutex: (name) => hold(cluster.mutex(name).acquire()),
    list: (name) => hold(cluster.mutex([`${name} a`, `${name} b`]).acquire()),
    "long name": (name) => hold(cluster.mutex(name.padEnd(200, "語/")).acquire()),
    semaphore: () => hold(cluster.semaphore("wide", { limit: 1_000_000 }).acquire()),
    lock: (name) => hold(cluster.lock(name, { ttlSeconds: 60 })),
    campaign: (name) => hold(cluster.campaign(name, "value".repeat(200), { ttlSeconds: 60 })),
    singleton: (name) =>
      new Promise((resolve) => {
        const singleton = cluster.singleton(name, (held) =>
          resolve(async () => (held.throwIfLost(), singleton.stop())),
        );
      }),
    waiter: () => wait("taken"),
    "owner's waiter": (owner) => wait("taken", { owner, holdMs: 1 }),
    "second waiter": async (name) => {
      await cluster.mutex(name).acquire({ owner: "other", holdMs: 3_600_000 });
      return wait(name);
    },
  };
  await cluster.mutex("taken").acquire({ owner: "other", holdMs: 3_600_000 });
  const figures: Figures[] = [];
  let names = 0;
  for (const kind of given.kinds)
    for (const most of given.counts) {
      const [before, cpu, undos] = [heapBytes(), process.cpuUsage(), [] as Undo[]];
      let error = "";
      while (undos.length < most && error === "") {
        const batch = Array.from({ length: Math.min(250, most - undos.length) }, () =>
          takers[kind](`name ${names++}`),
        );
        for (const result of await Promise.allSettled(batch))
          if (result.status === "fulfilled") undos.push(result.value);
          else error = `${(result.reason as ClientError).code}: ${(result.reason as ClientError).message}`;
      }
      // A holder starts its watch after 250 ms. Timers run in order, and so do the member's responses.
      await new Promise((resolve) => setTimeout(resolve, 260));
      for (let round = 0; round < 3; round++) await cluster.put("round", "");
      const { length: count } = undos;
      const each = { heapBytes: (heapBytes() - before) / count, chargedBytes: budget.usedBytes / count };
      while (undos.length > 0) await Promise.all(undos.splice(-250).map((undo) => undo()));
      const { user, system } = process.cpuUsage(cpu);
      await cluster.put("round", "");
      figures.push({
        kind,
        count,
        ...each,
        cpuMs: (user + system) / 1_000 / count,
        error,
        leftBytes: budget.usedBytes,
      });
    }
  return figures;
}

describe("the client's memory budget", () => {
  const module = JSON.stringify(
    new URL("../../packages/etcd-client/src/heap-budget.ts", import.meta.url).href,
  );
  const print = `import(${module}).then(({ threadPool }) => console.log(threadPool.limitBytes / 2 ** 20))`;
  const inWorker = (limits: object): string =>
    `new (require("node:worker_threads").Worker)(${JSON.stringify(print)}, { eval: true, ...${JSON.stringify(limits)} })`;
  const cases: readonly (readonly [number, string[], string, string?])[] = [
    [64, ["--max-old-space-size=128"], print],
    [128, [], print, "--max-old-space-size=64 --max_old_space_size=256"],
    [104, ["--max-heap-size=256", "--max-semi-space-size=16"], print],
    [32, [], inWorker({ resourceLimits: { maxOldGenerationSizeMb: 64 } })],
    [32, [], inWorker({ resourceLimits: { maxOldGenerationSizeMb: 64, maxYoungGenerationSizeMb: 8 } })],
    [64, ["--max-old-space-size=128"], inWorker({ execArgv: [] })],
  ];

  test("is half of the old generation, whether a flag, NODE_OPTIONS or a thread's limits set it", async () => {
    for (const [expectedMiB, flags, code, NODE_OPTIONS = ""] of cases) {
      const { stdout } = await promisify(execFile)(process.execPath, [...flags, "-e", code], {
        env: { ...process.env, NODE_OPTIONS },
      });
      assert.equal(Number(stdout), expectedMiB, `${flags.join(" ")} ${NODE_OPTIONS} ${code}`);
    }
  });

  test("charges each kind of hold and waiter no less than it takes on the heap", {
    timeout: 400_000,
  }, async (context) => {
    const kinds: Kind[] = ["mutex", "singleton", "waiter", "second waiter"];
    if (isDrill) kinds.push("list", "long name", "semaphore", "lock", "campaign", "owner's waiter");
    for (const isRemote of isDrill ? [false, true] : [true]) {
      // The first round compiles the code.
      const figures = await runCapped(takeMany, { given: { kinds, counts: [50, 250], isRemote } });
      const measured = figures.filter(({ count }) => count > 50);
      for (const each of measured) context.diagnostic(JSON.stringify({ isRemote, ...each }));
      assert.equal(measured.length, kinds.length);
      for (const each of measured)
        assert.ok(each.heapBytes <= each.chargedBytes && each.error === "", JSON.stringify(each));
    }
  });

  async function fill(kinds: Kind[], heapMiB: number, countMin: number): Promise<void> {
    for (const each of await runCapped(takeMany, {
      given: { kinds, counts: [250_001] },
      heapMiB,
      timeoutMs: 390_000,
    })) {
      assert.match(
        each.error,
        new RegExp(`^busy: .*memory budget of ${heapMiB / 2} MiB.*--max-old-space-size`),
      );
      assert.ok(each.count >= countMin, JSON.stringify(each));
      assert.equal(each.leftBytes, 0);
    }
  }

  test("rejects a lock with busy before a heap of 64 MiB is full, and loses none", { timeout: 400_000 }, () =>
    fill(["mutex"], 64, 750),
  );
  test("rejects holders and waiters with busy before a heap of 512 MiB is full, and loses none", drill, () =>
    fill(["mutex", "waiter"], 512, 6_500),
  );
  test("rejects a singleton with busy before a heap of 512 MiB is full, and loses none", drill, () =>
    fill(["singleton"], 512, 6_500),
  );
});

test(
  "locks and singletons: ten times as many take at most linear time and memory",
  drill,
  async (context) => {
    const kinds: Kind[] = ["mutex", "lock", "singleton", "waiter"];
    const figures = await runCapped(takeMany, { given: { kinds, counts: [500, 500, 5_000] } });
    for (const kind of kinds) {
      const [, usual, tenfold] = figures.filter((each) => each.kind === kind) as [Figures, Figures, Figures];
      const text = JSON.stringify({ usual, tenfold });
      context.diagnostic(text);
      // Quadratic growth would give ten times as much for each. A small round reads low if it frees what the round before has left.
      assert.ok(
        tenfold.count === 5_000 && tenfold.cpuMs < 2 * usual.cpuMs && tenfold.heapBytes < 2 * usual.heapBytes,
        text,
      );
    }
  },
);

test("names: 200 characters and 64 names of a mutex work, and one more is invalid", async () => {
  const outcomes = await runCapped(async ({ quorate, dataDir }) => {
    const cluster = await quorate.join({ dataDir, log: { write() {} } });
    const uses: ((name: string, count: number) => unknown)[] = [
      (name) => cluster.mutex(name).run(() => undefined),
      (owner) => cluster.mutex("owned").acquire({ owner, holdMs: 60_000 }),
      (name) => cluster.semaphore(name, { limit: 2 }).run(() => undefined),
      (name) => cluster.singleton(name, () => undefined).holder(),
      (name) => cluster.counter(name).add(1),
      (name) => cluster.rateLimit(name, { limit: 1, windowMs: 1_000 }).consume("key"),
      (name) => cluster.map(name),
      (name) => cluster.schedule(name, "@manual", () => undefined),
      (_, count) =>
        cluster
          .mutex(Array.from({ length: count }, (__, at) => `${at}`.padEnd(200, "語")))
          .run(() => undefined),
    ];
    const codes: string[] = [];
    for (const use of uses)
      for (const more of [0, 1]) {
        const call = async (): Promise<unknown> => use("語".repeat(200 + more), 64 + more);
        codes.push(
          await call().then(
            () => "works",
            (error: unknown) => (error as ClientError).code,
          ),
        );
      }
    return codes;
  });
  assert.deepEqual(outcomes, Array.from({ length: 9 }, () => ["works", "invalid"]).flat());
});
