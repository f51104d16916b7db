/** Replicas and members of 0.8.0 and of this checkout, side by side as in a rolling deploy or its rollback. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import {
  type Client,
  type ClientError,
  createClient,
  type Hold,
  type JobContext,
  type Schedule,
} from "@quorate/client";
import { systemClock } from "@quorate/foundation/system-clock";
import * as current from "@quorate/quorate";
import { freePorts, type Subprocess, scratch, until } from "@quorate/testkit";
import { noEtcd, onlyMember, program, quorate, startTestbed } from "@quorate/testkit/fixtures/processes";
import { onlyInDrills } from "../support/drill.ts";
import { releasedLibrary, releasedProgram } from "../support/previous-release.ts";
import { makeMembers, restingLeader } from "../support/resting-members.ts";
import { runCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";
import { makeReplicas, serveOne } from "./mixed-clusters.ts";

const ignore = (): void => undefined;
const quota = { limit: 150, windowMs: 365 * 86_400_000, timeoutMs: 30_000 };
/** What every replica must have done before the next one is replaced. */
const uses = ["lock", "election", "permit", "map", "counter", "rate limit", "machine"];

/** What all replicas together have done. */
class Ledger {
  readonly problems: string[] = [];
  readonly slots: number[] = [];
  readonly numbers: number[] = [];
  readonly sums: number[] = [];
  readonly singletonHolders = new Set<string>();
  updates = 0;
  allowed = 0;
  private readonly held = new Map<string, number>();

  async hold(name: string, weight: number, limit: number, work: () => Promise<unknown>): Promise<void> {
    const held = (this.held.get(name) ?? 0) + weight;
    this.held.set(name, held);
    if (held > limit) this.problems.push(`${name} has holders with a weight of ${held}`);
    await work();
    this.held.set(name, (this.held.get(name) ?? 0) - weight);
  }
}

const openSum = ({ defineMachine }: typeof current, client: Client = assert.fail()) =>
  client.machine("sum", defineMachine({ initial: { sum: 0 }, commands: { add: (state) => ++state.sum } }));

async function startReplica(
  version: typeof current,
  client: Client,
  replica: string,
  ledger: Ledger,
  isClientKept: boolean,
) {
  const onError = (error: Error): number => ledger.problems.push(`${replica}: ${error.message}`);
  const counts = new Map<string, number>();
  let isStopping = false;
  const repeat = async (use: string, action: () => Promise<unknown>): Promise<void> => {
    while (!isStopping) {
      try {
        await action();
        counts.set(use, (counts.get(use) ?? 0) + 1);
      } catch (error) {
        const isRefused = ["busy", "lock-timeout"].includes((error as ClientError).code);
        if (use !== "try" || !isRefused) onError(error as Error);
      }
      await client.get("a round trip");
    }
  };
  const guarded = (name: string, weight: number, limit: number) => (hold: Pick<Hold, "held">) =>
    ledger.hold(name, weight, limit, async () => {
      if (!(await client.txn().if(hold.held).commit()).succeeded) onError(new Error(`${name} is not held`));
    });
  const singleton = client.singleton(
    "one",
    ({ signal }) => {
      ledger.singletonHolders.add(replica);
      return ledger.hold("the singleton", 1, 1, () => once(signal, "abort"));
    },
    { onError },
  );
  const schedule = client.schedule("tick", "* * * * * *", ({ slot }) => ledger.slots.push(slot.getTime()), {
    delivery: "at-least-once",
    onError,
  });
  const semaphore = client.semaphore("pool", { limit: 3 });
  const map = await client.map<number>("sums", { onError });
  const machine = await openSum(version, client);
  const loops = Promise.all([
    ...[1, 2, 3].flatMap((weight) => [
      repeat("lock", () => client.withLock("job", guarded("the lock", 1, 1))),
      repeat("permit", () => semaphore.run(guarded("the semaphore", weight, 3), { weight })),
    ]),
    repeat("try", () => client.withLock("job", guarded("the lock", 1, 1), { waitMs: 0 })),
    repeat("try", () => semaphore.run(guarded("the semaphore", 1, 3), { waitMs: 0 })),
    repeat("election", async () => {
      await using leadership = await client.campaign("primary", replica);
      await guarded("the election", 1, 1)(leadership);
    }),
    repeat("map", () => map.update("sum", (sum = 0) => sum + 1).then(() => ledger.updates++)),
    repeat("counter", async () => ledger.numbers.push(await client.counter("ids").next({ batchSize: 5 }))),
    repeat("machine", async () => ledger.sums.push(await machine.propose("add"))),
    repeat("rate limit", async () => {
      if ((await client.rateLimit("api", quota).consume()).isAllowed) ledger.allowed++;
    }),
  ]);
  const stop = async (): Promise<void> => {
    isStopping = true;
    await loops;
    if (isClientKept) await Promise.all([singleton.stop(), schedule.stop(), machine.close()]);
    else await client.close();
  };
  return { counts, stop, [Symbol.asyncDispose]: stop };
}

/** Forms one cluster that has a member of each version. */
async function joinAll(context: TestContext, versions: readonly (typeof current)[]): Promise<Client[]> {
  return Promise.all(versions.map(await makeReplicas(context)));
}

test("a replica of 0.8.0 waits for an owner's lock and for a list of names, and they wait for it; its map spares shared leases", async (context) => {
  const former = await releasedLibrary();
  const members = await joinAll(context, [former, former, current]);
  await using stack = new AsyncDisposableStack();
  stack.defer(async () => void (await Promise.all(members.map((member) => member.close()))));
  const [old, , client] = members as [Client, Client, Client];
  const [semaphore, both] = [old.semaphore("b", { limit: 1 }), client.mutex(["a", "b"])];
  const holds = async (): Promise<string> => (await semaphore.requests()).map(({ isHeld }) => isHeld).join();
  const options = { owner: "w", holdMs: 3_600_000 };

  const first = await semaphore.acquire();
  const owning = both.acquire(options);
  await until(async () => (await holds()) === "true,false");
  const waiting = semaphore.acquire();
  await until(async () => (await holds()) === "true,false,false");
  await first.release();
  const { fencingTokens } = await owning;
  assert.equal(await both.extend(options), true);
  assert.equal(await holds(), "true,false");
  await assert.rejects(old.semaphore("a", { limit: 5 }).acquire({ waitMs: 0 }), { code: "busy" });
  assert.equal(await both.release({ owner: "w" }), true);
  const second = await waiting;
  assert.ok(second.fencingToken > (fencingTokens["b"] ?? Number.NaN));
  assert.equal(await both.tryAcquire(), null);
  await second.release();
  await both.run(() => assert.rejects(semaphore.acquire({ waitMs: 0 }), { code: "busy" }));

  // A nested lock of 0.8.0 gets the name that a waiting list has taken first.
  const outer = await semaphore.acquire();
  const listing = both.run(() => undefined);
  await until(async () => (await holds()) === "true,false");
  await old.semaphore("a", { limit: 1 }).run(() => undefined);
  await outer.release();
  await listing;

  // A map of 0.8.0 never revokes a lease that other entries share.
  const open = (replica: Client) => replica.map<number>("sessions", { ttlSeconds: 86_400 });
  const [oldMap, map] = [await open(old), await open(client)];
  const leaseOf = async (key: string) => (await client.get(`/quorate/map/sessions/${key}`))?.lease;
  await Promise.all(["kept", "set", "updated", "deleted"].map((key) => map.set(key, 1)));
  assert.equal(await leaseOf("set"), await leaseOf("kept"));
  await oldMap.sync();
  await Promise.all([oldMap.set("set", 2), oldMap.update("updated", () => 2), oldMap.delete("deleted")]);
  await map.set("set", 3);
  await map.sync();
  assert.deepEqual(Object.fromEntries(map), { kept: 1, set: 3, updated: 2 });
});

const drill = onlyInDrills("join() covers the same primitives");
const kinds = [
  ["join()", false],
  ["quorate", drill],
  ["etcd", drill || noEtcd],
] as const;
for (const [kind, skip] of kinds)
  test(`replicas of 0.8.0 and this checkout share every primitive on ${kind}`, {
    skip,
  }, async (context) => {
    const former = await releasedLibrary();
    const versions = [former, former, current];
    await using servers = new AsyncDisposableStack();
    const isEmbedded = kind === "join()";
    const members = isEmbedded ? await joinAll(context, versions) : [];
    servers.defer(async () => void (await Promise.all(members.map((member) => member.close()))));
    const endpoints = isEmbedded ? [] : servers.use(await startTestbed(kind)).endpoints;
    await using stack = new AsyncDisposableStack();
    const ledger = new Ledger();
    const running: Awaited<ReturnType<typeof startReplica>>[] = [];
    const started: string[] = [];
    // Indexes of `versions`. Clients go through an upgrade and a rollback.
    for (const at of isEmbedded ? [0, 1, 2, 0, 1, 2] : [0, 0, 0, 2, 2, 2, 0, 0, 0]) {
      const replica = `${versions[at] === current ? "current" : "former"}-${started.length}`;
      started.push(replica);
      // A member's next replica uses the same client, so the previous one stops first.
      if (isEmbedded && running.length === 3) await running.shift()?.stop();
      const version = versions[at] ?? current;
      const client = members[at] ?? (await version.connect({ endpoints, coordination: { replica } }));
      running.push(stack.use(await startReplica(version, client, replica, ledger, isEmbedded)));
      if (running.length > 3) await running.shift()?.stop();
      for (const { counts } of running) counts.clear();
      const slots = ledger.slots.length;
      const isServed = (): boolean =>
        running.every(({ counts }) => uses.every((use) => (counts.get(use) ?? 0) >= (isEmbedded ? 2 : 5)));
      await until(
        () => isServed() && ledger.slots.length >= slots + 2,
        () =>
          `progress with ${replica}: ${JSON.stringify(running.map(({ counts }) => [...counts]))} ${ledger.problems.join()}`,
      );
    }
    await stack.disposeAsync();

    const client = members[2] ?? servers.use(await current.connect({ endpoints }));
    const { problems, slots, numbers } = ledger;
    assert.deepEqual(problems, []);
    assert.deepEqual(
      slots,
      slots.map((_, index) => (slots[0] ?? 0) + index * 1_000),
    );
    assert.equal(new Set(numbers).size, numbers.length);
    assert.equal((await client.map("sums")).get("sum"), ledger.updates);
    assert.deepEqual(
      ledger.sums.toSorted((one, other) => one - other),
      ledger.sums.map((_, index) => index + 1),
    );
    assert.ok(ledger.allowed > 0 && ledger.allowed <= quota.limit);
    for (const replica of started.slice(0, -2)) assert.ok(ledger.singletonHolders.has(replica), replica);
    for (const prefix of ["job/", "primary/", "/quorate/semaphore/", "/quorate/singleton/"])
      assert.equal(await client.count({ prefix }), 0, prefix);
    context.diagnostic(`${slots.length} slots, ${ledger.updates} updates, ${numbers.length} numbers`);
  });

test("counters and a machine keep every change while a replica rolls back to 0.8.0", async (context) => {
  const former = await releasedLibrary();
  const start = await makeReplicas(context);
  const replicas = await Promise.all([0, 1, 2].map((at) => start(current, at)));
  await using stack = new AsyncDisposableStack();
  stack.defer(async () => void (await Promise.all(replicas.map((replica) => replica.close()))));
  const values: number[] = [];
  const machine = await openSum(current, replicas[1]);
  assert.equal(await machine.propose("add"), 1);
  const addAt = (...places: readonly number[]) =>
    Promise.all(
      places.map(async (at) => {
        for (let count = 0; count < 5; count++)
          values.push(await (replicas[at] ?? assert.fail()).counter("hits").add());
      }),
    );
  /** Only additions in the store give two counters one revision. */
  const sharesWrite = async (client: Client): Promise<boolean> => {
    await Promise.all(["x", "y"].map((name) => client.counter(name).add()));
    const [x, y] = await Promise.all(["x", "y"].map((name) => client.get(`/quorate/counter/${name}`)));
    return x?.modRevision === y?.modRevision;
  };

  for (const replica of replicas) await until(() => sharesWrite(replica));
  await addAt(0, 1, 2);
  await replicas[0]?.close();
  // The member of 0.8.0 will apply these entries.
  await addAt(1, 2);
  replicas[0] = await start(former, 0);
  const rolledBack = await openSum(former, replicas[0]);
  assert.equal(await rolledBack.propose("add"), 2);
  for (const replica of replicas) await until(() => sharesWrite(replica));
  await addAt(0, 1, 2);
  assert.equal(new Set(values).size, values.length);
  for (const replica of replicas) assert.equal(await replica.counter("hits").get(), values.length);
  assert.equal(await machine.propose("add"), 3);
  assert.equal(await rolledBack.read(({ sum }) => sum), 3);
});

test("replicas of 0.8.0 and this checkout call each other's shards, and take them over with a higher token", async (context) => {
  const former = await releasedLibrary();
  const members = await joinAll(context, [former, current, current]);
  await using stack = new AsyncDisposableStack();
  stack.defer(async () => void (await Promise.all(members.map((member) => member.close()))));
  const open = (at: number) =>
    (members[at] ?? assert.fail()).shards("rooms", ({ fencingToken }) => ({
      holder: () => ({ at, fencingToken }),
    }));
  const patient = { timeoutMs: 60_000 };
  const old = open(0);
  const before = await old.call("lobby", "holder", undefined, patient);
  const upgraded = open(1);
  const holders = new Set<number>();
  let key = 0;
  await until(async () => {
    const name = `room ${key++}`;
    const [one, other] = [
      await old.call(name, "holder", undefined, patient),
      await upgraded.call(name, "holder", undefined, patient),
    ];
    // A key can move between the two calls.
    if (one.fencingToken === other.fencingToken) holders.add(one.at);
    return holders.size === 2;
  });
  await members[0]?.close();
  const after = await upgraded.call("lobby", "holder", undefined, patient);
  assert.deepEqual([before.at, after.at], [0, 1]);
  assert.ok(after.fencingToken > before.fencingToken);
});

test("replicas of 0.8.0 and new ones run no slot twice, and obey a pause", {
  skip: onlyInDrills("the next tests share schedules too"),
  timeout: 300_000,
}, async (context) => {
  const previous = await releasedLibrary();
  const endpoints = await serveOne(context);
  const runs: { readonly replica: string; readonly slotMs: number }[] = [];
  const codes = new Set<unknown>();
  await using stack = new AsyncDisposableStack();
  async function start({ connect }: typeof current, replica: string): Promise<Schedule> {
    const client = stack.use(await connect({ endpoints, coordination: { replica } }));
    return client.schedule(
      "mixed",
      "* * * * * *",
      ({ slot }) => runs.push({ replica, slotMs: slot.getTime() }),
      {
        delivery: "at-least-once",
        onError: (error) => codes.add((error as ClientError).code),
      },
    );
  }
  const untilRuns = (more: number, count = runs.length) => until(() => runs.length >= count + more);

  const old = await start(previous, "old");
  await untilRuns(1);
  const [first, second] = [await start(current, "new-1"), await start(current, "new-2")];
  await untilRuns(4);
  await first.pause();
  const pausedFromMs = (await first.status()).next?.getTime() ?? assert.fail();
  await until(() => Date.now() > pausedFromMs + 2_000);
  const requestedMs = (await second.runNow()).getTime();
  await until(async () => (await old.status()).runs.some(({ slot }) => slot.getTime() === requestedMs));
  await first.stop();
  await until(() => runs.some(({ slotMs }) => slotMs === requestedMs));
  assert.equal(runs.filter(({ slotMs }) => slotMs >= pausedFromMs).length, 1);
  await second.resume();
  await second.stop();
  await untilRuns(4);
  await old.stop();

  const slots = runs.map(({ slotMs }) => slotMs).filter((slotMs) => slotMs !== requestedMs);
  assert.deepEqual(
    slots,
    slots.map((_, index) => (slots[0] ?? 0) + index * 1_000),
  );
  assert.deepEqual([runs.length, runs.at(-1)?.replica], [slots.length + 1, "old"]);
  assert.deepEqual([...codes], []);
});

test("replicas of 0.8.0 and new ones share results, changes, stored schedules and removals", {
  timeout: 120_000,
}, async (context) => {
  const previous = await releasedLibrary();
  const endpoints = await serveOne(context);
  const open = ({ connect }: typeof current, replica: string) =>
    connect({ endpoints, coordination: { replica } });
  await using old = await open(previous, "old");
  await using client = await open(current, "new");
  const errors: Error[] = [];
  const options = {
    onError: (error: Error) => (error as ClientError).isTransient || errors.push(error),
  };
  const yearly = "0 2 1 1 *";
  const control = client.schedules.get("shared");
  const untilRuns = (count: number) =>
    until(
      async () => (await control.status()).runs.filter(({ endedAt }) => endedAt !== null).length >= count,
    );

  const own = client.schedule("shared", yearly, () => "kept", { ...options, keepResult: true });
  await control.runNow();
  await untilRuns(1);
  await control.reschedule("0 3 1 1 *");
  await own.stop();
  const earlier = old.schedule("shared", yearly, () => "also kept", { ...options, keepResult: true });
  await control.runNow();
  await untilRuns(2);
  for (const { schedules } of [old, client]) {
    const { cron, runs } = await schedules.get("shared").status();
    assert.equal(cron, "0 3 1 1 *");
    assert.deepEqual(
      runs.map(({ replica, status, result }) => [replica, status, result]),
      [
        ["old", "succeeded", "also kept"],
        ["new", "succeeded", "kept"],
      ],
    );
  }
  assert.equal(await control.remove(), true);
  await earlier.stop();

  for (const [name, author, worker] of [
    ["by-new", client, old],
    ["by-old", old, client],
  ] as const) {
    const ran = Promise.withResolvers<unknown>();
    worker.schedules.handle(name, ({ argument }) => ran.resolve(argument), options);
    await author.schedules.set(`${name}/1`, { everyMs: 1_000 }, { handler: name, argument: { user: 42 } });
    assert.deepEqual(await ran.promise, { user: 42 });
  }
  assert.deepEqual(errors, []);
});

test("replicas of 0.8.0 and new ones run no slot twice after outages, changes of times and finished dates", {
  timeout: 120_000,
}, async (context) => {
  const previous = await releasedLibrary();
  const endpoints = await serveOne(context);
  await using stack = new AsyncDisposableStack();
  const startMs = Date.parse("2090-01-01T00:00Z");
  const hourMs = 3_600_000;
  let hours = 0.5;
  const clock = {
    ...systemClock,
    wallNow: () => startMs + hours * hourMs,
    setTimer: (callback: () => void, delayMs: number) =>
      systemClock.setTimer(callback, delayMs === 30_000 ? 10 : delayMs),
  };
  const open = async ({ connect }: typeof current, replica: string) =>
    stack.use(await connect({ endpoints, clock, coordination: { replica } }));
  const [old, client] = [await open(previous, "old"), await open(current, "new")];
  const runs: number[] = [];
  const job = ({ slot }: JobContext) => runs.push((slot.getTime() - startMs) / hourMs);
  const options = { onError: () => undefined };
  const declare = (each: Client) => each.schedule("mixed", "0 * * * *", job, options);
  const control = client.schedules.get("mixed");
  const untilDone = (hour: number) =>
    until(async () => {
      const { next, runs: recorded } = await control.status();
      return Number(next) > startMs + hour * hourMs && recorded.every(({ endedAt }) => endedAt !== null);
    });

  // After an outage, the new release runs the latest slot of the old one's record.
  const first = declare(old);
  await first.pause();
  await first.resume();
  await first.stop();
  hours = 2.5;
  const both = [declare(client)];
  await untilDone(2);
  both.push(declare(old));
  await until(async () => (await control.status()).replicas === 2);
  assert.deepEqual(runs, [2]);
  // Both race for every slot, late or on time.
  for (hours of [3.5, 4, 5.5, 6]) await untilDone(Math.floor(hours));
  await Promise.all(both.map((schedule) => schedule.stop()));

  // The old release runs a slot that was due when the new one changed the times.
  hours = 7.25;
  await control.reschedule("30 * * * *");
  declare(old);
  await until(() => runs.includes(7));
  declare(client);
  hours = 7.5;
  await untilDone(7.5);
  assert.deepEqual(runs, [2, 3, 4, 5, 6, 7, 7.5]);

  // A date that the old release has run is not stored again after its record has left.
  runs.length = 0;
  const key = "/quorate/stored-schedule/date/state";
  const setDate = (each: Client) => each.schedules.set("date", new Date(startMs), { handler: "mail" });
  await setDate(old);
  const stored = (await client.get(key)) ?? assert.fail();
  const { remembered: _, ...record } = stored.json() as { remembered: number };
  const handler = old.schedules.handle("mail", job, options);
  await until(async () => (await client.get(key))?.lease !== 0n);
  await handler.stop();
  client.schedules.handle("mail", job, options);
  await client.revokeLease((await client.get(key))?.lease ?? assert.fail());
  for (const each of [client, old]) await setDate(each);
  assert.equal(await client.get(key), null);
  // Nor does it run from a record that 0.6.0 has left, which lacks that field.
  await client.put(key, JSON.stringify(record));
  await until(async () => (await client.schedules.get("date").status()).runs[0]?.status === "skipped");
  assert.deepEqual(runs, [0]);
});

test("replicas of 0.8.0 and new ones agree on the times of a record", {
  timeout: 120_000,
}, async (context) => {
  const previous = await releasedLibrary();
  const endpoints = await serveOne(context);
  const open = ({ connect }: typeof current, replica: string) =>
    connect({ endpoints, coordination: { replica } });
  await using old = await open(previous, "old");
  await using client = await open(current, "new");
  const { schedules } = client;
  const untilListed = (name: string) =>
    until(async () => (await schedules.get(name).status().catch(ignore))?.replicas === 1);
  const untilRun = (name: string) =>
    until(async () => (await schedules.get(name).status()).runs.some(({ status }) => status === "succeeded"));
  const errors: string[] = [];
  const options = { onError: ({ message }: Error) => errors.push(message) };

  await context.test(
    "times with two readings, which 0.6.0 has stored, keep their slots and are reported",
    async () => {
      const [clear, daily] = ["0 9 * * *", "0 9 */1 * 5"];
      await old.schedules.set("stored", clear, { handler: "kept" });
      const earlier = old.schedule("changed", "@yearly", ignore);
      await old.schedules.get("changed").reschedule(clear);
      await earlier.stop();
      for (const key of ["/quorate/stored-schedule/stored/state", "/quorate/schedule/changed/state"])
        await client.put(key, (await client.get(key))?.text().replaceAll(clear, daily) ?? assert.fail());
      schedules.handle("kept", ignore, options);
      client.schedule("changed", "@yearly", ignore, options);
      for (const name of ["stored", "changed"]) {
        const before = await old.schedules.get(name).status();
        await schedules.get(name).runNow();
        await untilRun(name);
        const { cron, next, warning = "" } = await schedules.get(name).status();
        assert.deepEqual([cron, next], [daily, before.next]);
        assert.match(warning, /two readings/);
        assert.equal(errors.filter((text) => text.startsWith(`schedule "${name}": ${warning}`)).length, 1);
      }
    },
  );

  await context.test("0.8.0 serves the requests of a schedule without slots", async () => {
    old.schedules.handle("manual", ignore);
    old.schedule("declared", "@yearly", ignore);
    await untilListed("declared");
    await schedules.get("declared").reschedule("@manual");
    await schedules.set("manual/1", "@manual", { handler: "manual" });
    for (const name of ["declared", "manual/1"]) {
      await schedules.get(name).runNow();
      await untilRun(name);
      const { next, runs } = await old.schedules.get(name).status();
      assert.deepEqual([next, runs.map(({ replica }) => replica)], [null, ["old"]]);
    }
  });

  await context.test(
    "0.8.0 gives an interval with a start to the new replicas, and runs one of theirs",
    async () => {
      const when = { everyMs: 1_000, startAt: new Date("2020-01-01T00:00Z") };
      await untilListed("stored");
      await old.schedules.set("by-old", when, { handler: "kept" });
      await schedules.set("by-new", when, { handler: "manual" });
      await Promise.all(["by-old", "by-new"].map(untilRun));
    },
  );
});

test("a cluster with a member of 0.8.0 rests, and wakes for a write, under a leader of either release", async (context) => {
  const members = await makeMembers(context);
  const [old = assert.fail(), first = assert.fail(), second = assert.fail()] = members;
  const launcher = releasedProgram();
  await Promise.all([old.start(launcher), first.start(), second.start()]);
  for (const wanted of [old, first]) {
    const { header } = await wanted.client.maintenance.status();
    await until(async () => {
      for (const { client } of members)
        await client.maintenance.moveLeader(header?.memberId ?? 0n).catch(() => undefined);
      return (await wanted.metric("etcd_server_is_leader")) === 1;
    });
    await restingLeader(members);
    const value = `${header?.memberId}`;
    await second.client.put("woken", value);
    assert.equal((await old.client.get("woken"))?.text(), value);
  }
});

test("a restored cluster with a member of 0.8.0 agrees, and keeps its start record through the upgrade", async (context) => {
  const released = releasedProgram();
  const dir = scratch(context);
  const succeed = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await runCommand(args);
    assert.equal(code, 0, stdout + stderr);
    return stdout;
  };
  const clientOf = (url: string) => {
    const client = createClient({ endpoints: [url] });
    context.after(() => client.close());
    return client;
  };
  const source = await onlyMember(join(dir, "source"));
  await serveHere(context, source.flags);
  await clientOf(source.client).counter("ids").next();
  await succeed("snapshot", "save", join(dir, "backup.db"), "--endpoints", source.client);

  const urls = (await freePorts(4)).map((port) => `http://127.0.0.1:${port}`);
  const [urlA = "", urlB = "", peerA = "", peerB = ""] = urls;
  const prepare = async (name: string, url: string, peer: string) => {
    const identity = [
      ...["--name", name, "--data-dir", join(dir, name)],
      ...["--initial-cluster", `a=${peerA},b=${peerB}`, "--initial-advertise-peer-urls", peer],
    ];
    await succeed("snapshot", "restore", join(dir, "backup.db"), ...identity);
    const args = [
      "serve",
      ...identity,
      "--listen-peer-urls",
      peer,
      "--listen-client-urls",
      url,
      "--advertise-client-urls",
      url,
    ];
    return (launcher: string, ...more: string[]): Subprocess =>
      quorate(context, [...args, ...more], {}, "", launcher);
  };
  const [startA, startB] = [await prepare("a", urlA, peerA), await prepare("b", urlB, peerB)];
  const members = [startA(program), startB(released)];
  await Promise.all(members.map((member) => member.line(/"event":"ready"/)));
  const { revision } = await clientOf(urlA).put("key", "value");
  assert.ok(revision > 1.5e15);
  assert.match(await succeed("verify", "--endpoints", `${urlA},${urlB}`), /All members hold the same/);
  assert.equal((await clientOf(urlB).get("/quorate/counter/ids", { revision: 2 }))?.text(), "1000");

  await members[1]?.stop("SIGTERM");
  // It must follow, because a leader that lacks the record would write a new one.
  await startB(program, "--election-timeout", "5000").line(/"event":"ready"/);
  for (const url of [urlA, urlB])
    await assert.rejects(clientOf(url).counter("ids").next(), { code: "failed-precondition" });
  assert.equal((await clientOf(urlB).put("key", "again")).revision, revision + 1);
});

test("members of 0.8.0 and new ones share the setting of unique IDs, and replace each other's instances", {
  skip: process.platform !== "linux" && "needs several loopback addresses",
  timeout: 180_000,
}, async (context) => {
  const released = releasedProgram();
  const dir = scratch(context);
  const urls = (await freePorts(6)).map((port) => `http://127.0.0.1:${port}`);
  const member = (name: string, [peer = "", client = "", consul = ""]: readonly string[]) => {
    let running: Subprocess | null = null;
    const args = [
      ...[
        "serve",
        "--name",
        name,
        "--data-dir",
        join(dir, name),
        "--initial-cluster",
        `a=${urls[0]},b=${urls[3]}`,
      ],
      ...["--listen-client-urls", client, "--advertise-client-urls", client, "--listen-consul-urls", consul],
      ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
    ];
    const put = (host: number, path: string, body: object = {}): Promise<number | undefined> =>
      new Promise((resolve, reject) => {
        request(`${consul}/v1/agent/${path}`, {
          method: "PUT",
          localAddress: `127.0.0.${host}`,
          agent: false,
        })
          .on("response", (response) => resolve(response.resume().statusCode))
          .on("error", reject)
          .end(JSON.stringify(body));
      });
    return {
      put,
      async run(launcher: string): Promise<void> {
        running?.signal("SIGTERM");
        await running?.ended;
        running = quorate(context, args, {}, "", launcher);
        await running.line(/"event":"ready"/);
      },
      namespace: (...words: string[]) =>
        runCommand(["registry", "namespace", ...words, "--endpoints", client]),
      async register(host: number): Promise<void> {
        const service = {
          Name: "web",
          ID: "w",
          Address: `127.0.0.${host}`,
          Check: { TTL: "1h", Status: "passing" },
        };
        assert.equal(await put(host, "service/register", service), 200);
      },
      offers: (...hosts: number[]) =>
        until(async () => {
          const response = await fetch(`${consul}/v1/health/service/web?passing`);
          const entries = (await response.json()) as { Service: { Address: string } }[];
          const addresses = entries.map(({ Service }) => Service.Address).sort();
          return addresses.join() === hosts.map((host) => `127.0.0.${host}`).join();
        }),
    };
  };
  const [upgraded, old] = [member("a", urls.slice(0, 3)), member("b", urls.slice(3))];
  await Promise.all([upgraded.run(program), old.run(released)]);
  assert.equal((await upgraded.namespace("default", "--ids", "unique")).code, 0);
  assert.match((await old.namespace()).stdout, /^default +ap +0 +unique/m);

  await old.register(21);
  await upgraded.register(22);
  await old.offers(22);
  await old.register(23);
  await upgraded.offers(23);
  await upgraded.register(24);
  await old.offers(24);

  await upgraded.run(released);
  await upgraded.offers(24);
  assert.equal(await upgraded.put(24, "check/fail/service:w"), 200);
  await old.offers();
  await upgraded.register(24);
  assert.equal(await old.put(24, "check/pass/service:w"), 200);
  await upgraded.offers(24);

  await upgraded.run(program);
  assert.match((await upgraded.namespace()).stdout, /^default +ap +1 +unique/m);
  await upgraded.register(25);
  await old.offers(25);
  assert.equal((await upgraded.namespace("default", "--failing", "offer")).code, 0);
  await until(async () => /^default .* offer/m.test((await old.namespace()).stdout));
});
