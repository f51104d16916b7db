/** Schedules on several replicas: their cost in log entries, their claims under a shared lease, pauses, requests and stops. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type Client, type ClientOptions, type JobContext, op, type Schedule } from "@quorate/client";
import { aborted } from "@quorate/foundation";
import type { Rig } from "@quorate/testkit/fixtures/client/rig";
import { inDevelopment } from "@quorate/testkit/fixtures/node-env";
import { onSimulatedAndEtcd } from "./simulated-and-etcd.ts";

const dayMs = 86_400_000;
const daily = "0 2 * * *";
const firstSlotMs = Date.parse("2030-01-02T02:00Z");
/** A test that waits for one of these has failed. */
const hourMs = 3_600_000;

/** A wall clock that moves only when it is set. Sleeps until a slot are short, and so is a wait for another replica, unless `isPatient`. */
function manualTime(rig: Rig, isPatient: boolean) {
  const time = {
    wallMs: firstSlotMs - dayMs / 2,
    clock: {
      ...rig.clock,
      wallNow: (): number => time.wallMs,
      now: (): number => rig.clock.now() / (isPatient ? 1_000 : 1),
      setTimer: (callback: () => void, delayMs: number) =>
        rig.clock.setTimer(callback, delayMs === 30_000 ? 10 : delayMs),
    },
  };
  return time;
}

onSimulatedAndEtcd("schedules", { concurrency: 2, timeout: 180_000 }, (test) => {
  /** Starts a store of its own for a test. */
  async function setUp(rig: Rig, isPatient = false) {
    const cluster = await rig.start();
    const time = manualTime(rig, isPatient);
    function open(replica: string, options: Partial<ClientOptions> = {}): Promise<Client> {
      const coordination = { replica, ttlSeconds: 3_600, ...options.coordination };
      return rig.connect({ endpoints: cluster.endpoints, clock: time.clock, ...options, coordination });
    }
    const observer = await open("observer");
    const keysOf = (name: string, kind: string) => observer.getAll(`/quorate/schedule/${name}/${kind}/`);
    return {
      ...{ time, open, observer, keysOf, url: cluster.url },
      replicas: await Promise.all(["a", "b", "c"].map((replica) => open(replica))),
      entries: async () => (await observer.maintenance.status()).raftIndex,
      untilListed: (name: string, count: number) =>
        rig.until(async () => (await keysOf(name, "candidate")).length === count),
      statuses: async (name: string): Promise<string[]> => {
        const state = (await observer.get(`/quorate/schedule/${name}/state`))?.json() as {
          history: { status: string }[];
        };
        return state.history.map(({ status }) => status);
      },
    };
  }

  test("a daily run on three replicas costs two log entries, also after its replica has stopped", async (rig) => {
    const { time, replicas, observer, url, entries, untilListed, statuses } = await setUp(rig, true);
    let ran: Schedule | undefined;
    for (const client of replicas) {
      const schedule: Schedule = client.schedule("cost", daily, () => (ran = schedule));
    }
    await untilListed("cost", 3);
    // After a few seconds, the leader logs a checkpoint of each lease that has not been renewed yet.
    for (const id of await observer.leaseIds())
      await rig.request(`${url}/v3/lease/keepalive`, `{"ID":"${id}"}`);
    for (const day of [0, 1, 2]) {
      if (day === 2) await ran?.stop();
      // A replica lists a new schedule only when its watch has caught up, and so knows its rank. A response can overtake the watch.
      for (const client of replicas) {
        const name = `barrier-${day}-${client.coordination.replica}`;
        client.schedule(name, "0 2 1 6 *", () => undefined);
        await untilListed(name, 1);
      }
      const before = await entries();
      time.wallMs = firstSlotMs + day * dayMs;
      await rig.until(async () => (await statuses("cost")).length > day);
      assert.equal((await entries()) - before, 2);
    }
  });

  test("a slot runs although the replicas that would try first have died", async (rig) => {
    const { time, replicas, keysOf, untilListed } = await setUp(rig);
    const ran = Promise.withResolvers<string>();
    for (const client of replicas)
      client.schedule("dead", daily, () => ran.resolve(client.coordination.replica));
    await untilListed("dead", 3);
    const { replica: last } = ((await keysOf("dead", "candidate")).at(-1)?.json() ?? {}) as {
      replica?: string;
    };
    for (const client of replicas) if (client.coordination.replica !== last) client.destroy();
    time.wallMs = firstSlotMs;
    assert.equal(await ran.promise, last);
  });

  for (const [title, names, options] of [
    ["a retry", ["x", "y"], { delivery: "at-least-once", attemptsMax: 8 }],
    ["a retry among processes with one name", ["x", "x"], { delivery: "at-least-once", attemptsMax: 8 }],
    ["a slot that has waited for a failing run", ["x", "y"], { overlap: "wait", missed: "all" }],
  ] as const)
    test(`${title} moves away from a broken replica`, async (rig) => {
      const { time, open, untilListed, statuses } = await setUp(rig);
      let broken: Client | undefined;
      for (const client of await Promise.all(names.map((name) => open(name)))) {
        const job = (): void => {
          if ((broken ??= client) !== client) return;
          // The next slot is due when this run ends.
          if ("overlap" in options) time.wallMs += dayMs;
          throw new Error("this replica is broken");
        };
        client.schedule("move", daily, job, { ...options, onError() {} });
      }
      await untilListed("move", 2);
      time.wallMs = firstSlotMs;
      await rig.until(async () => {
        const seen = await statuses("move");
        if (seen.length > 0 && "delivery" in options) time.wallMs += 1000;
        return seen.includes("succeeded");
      });
    });

  test("200 schedules with one slot each run once, and share log entries and a lease", async (rig) => {
    const { time, replicas, observer, entries } = await setUp(rig, true);
    const names = Array.from({ length: 200 }, (_, index) => `many-${index}`);
    const ran: string[] = [];
    const schedules = replicas.flatMap((client) =>
      names.map((name) => client.schedule(name, daily, () => ran.push(name))),
    );
    await rig.until(
      async () => (await observer.count({ prefix: "/quorate/schedule/" })) === 4 * names.length,
    );
    const before = await entries();
    time.wallMs = firstSlotMs;
    await rig.until(() => ran.length >= names.length);
    assert.ok((await entries()) - before < 2 * names.length);
    assert.equal((await observer.leaseIds()).length, 3);
    await Promise.all(schedules.map((schedule) => schedule.stop()));
    assert.deepEqual(ran.toSorted(), names.toSorted());
    assert.ok((await observer.leaseIds()).length <= 3);
    assert.equal(await observer.count({ prefix: "/quorate/schedule/" }), names.length);
  });

  test(
    "a new expression returns to the record when the last replica with the old one stops",
    async (rig) => {
      const { time, open, observer, untilListed, statuses } = await setUp(rig);
      const hasCron = async (cron: string) =>
        (await observer.get("/quorate/schedule/changed/state"))?.text().includes(cron);
      const old = (await open("old")).schedule("changed", daily, () => undefined);
      await untilListed("changed", 1);
      (await open("new")).schedule("changed", "0 5 * * *", () => undefined);
      await untilListed("changed", 2);
      time.wallMs = firstSlotMs;
      await rig.until(async () => (await statuses("changed")).length === 1);
      assert.ok(await hasCron(daily));
      await old.stop();
      await rig.until(() => hasCron("0 5 * * *"));
    },
    { timeout: 30_000 },
  );

  test("a client that has a schedule twice runs each slot once", async (rig) => {
    const { time, observer, untilListed, statuses } = await setUp(rig);
    let runs = 0;
    const schedules = [0, 1].map(() => inDevelopment(() => observer.schedule("twice", daily, () => runs++)));
    await untilListed("twice", 1);
    time.wallMs = firstSlotMs;
    await rig.until(async () => (await statuses("twice")).length > 0);
    await Promise.all(schedules.map((schedule) => schedule.stop()));
    assert.equal(runs, 1);
  });

  test("a claim whose response is lost starts its job once", async (rig) => {
    const { time, open, url, untilListed, statuses } = await setUp(rig);
    const proxy = await rig.proxy(url);
    const client = await open("proxied", { endpoints: [proxy.url] });
    let runs = 0;
    client.schedule("response", daily, () => runs++, { onError: () => undefined });
    await untilListed("response", 1);
    proxy.cutsLeft = 1;
    time.wallMs = firstSlotMs;
    await rig.until(async () => (await statuses("response")).length > 0);
    assert.deepEqual([runs, await statuses("response")], [1, ["succeeded"]]);
  });

  test("a stop leaves the claim of a job that ignores its signal for one TTL, although its lease lives on", async (rig) => {
    const { observer, keysOf } = await setUp(rig);
    observer.schedule("other", daily, () => undefined, { ttlSeconds: 6 });
    const started = Promise.withResolvers<void>();
    const hang = (): Promise<void> => new Promise(() => started.resolve());
    const schedule = observer.schedule("stuck", daily, hang, {
      stopTimeoutMs: 0,
      ttlSeconds: 6,
      onError() {},
    });
    await schedule.runNow();
    await started.promise;
    await schedule.stop();
    assert.equal((await keysOf("stuck", "run")).length, 1);
    await rig.until(
      async () => (await keysOf("stuck", "run")).length + (await keysOf("stuck", "candidate")).length === 0,
    );
    assert.equal((await observer.leaseIds()).length, 1);
  });

  test("a claim that comes back after its job has ended is recorded as lost, and not run again", async (rig) => {
    const { observer, replicas, keysOf, statuses } = await setUp(rig);
    const backup: Awaited<ReturnType<Client["getAll"]>>[] = [];
    const job = async () => backup.push(await observer.getAll("/quorate/schedule/restored/"));
    await observer.schedule("restored", daily, job).runNow();
    await rig.until(async () => (await statuses("restored")).length > 0);
    // This replica has seen the end once it has started a later run.
    await new Promise((resolve) => void observer.schedule("later", daily, resolve).runNow());
    const puts = (backup[0] ?? []).map(({ key, value, lease }) => op.put(key, value, { lease }));
    await replicas[0]
      ?.txn()
      .do(...puts)
      .commit();
    await rig.until(async () => (await keysOf("restored", "run")).length === 0);
    assert.deepEqual([backup.length, await statuses("restored")], [1, ["lost"]]);
  });

  test("a pause holds on all replicas and outlasts them, and runNow runs during it", async (rig) => {
    const { time, replicas, open, statuses } = await setUp(rig);
    const slots: number[] = [];
    const job = ({ slot }: JobContext) => slots.push(slot.getTime());
    const [first] = replicas.map((client) => client.schedule("paused", daily, job, { missed: "all" }));
    await first?.pause();
    await replicas[0]?.close();
    time.wallMs = firstSlotMs + 5;
    const schedule = (await open("later")).schedule("paused", daily, job, { missed: "all" });
    const requested = await schedule.runNow();
    await rig.until(async () => (await statuses("paused")).length > 0);
    const { isPaused, next } = await schedule.status();
    assert.deepEqual([slots, isPaused, next?.getTime()], [[requested.getTime()], true, firstSlotMs]);
    await schedule.resume();
    await rig.until(() => slots.length === 2);
    assert.deepEqual([slots[1], (await schedule.status()).isPaused], [firstSlotMs, false]);
    await schedule.stop();
    await assert.rejects(schedule.runNow(), { code: "closed" });
  });

  test("of a pause and a resume that are not awaited, the later one wins", async (rig) => {
    const client = await (await setUp(rig)).open("a");
    const schedule = client.schedule("ordered", daily, () => undefined);
    await schedule.resume();
    await Promise.all([schedule.pause(), schedule.resume()]);
    assert.equal((await schedule.status()).isPaused, false);
    await schedule.pause();
    await Promise.all([schedule.resume(), schedule.pause()]);
    assert.equal((await schedule.status()).isPaused, true);
  });

  test("a user who may use only one schedule's keys runs that schedule", async (rig) => {
    const { open } = await setUp(rig);
    const { auth } = await open("root");
    for (const name of ["root", "app"]) {
      await auth.addUser(name, "secret");
      await auth.addRole(name);
      await auth.grantRole(name, name);
    }
    await auth.grantPermission("app", "readwrite", { prefix: "/quorate/schedule/mine/" });
    await auth.enable();
    const client = await open("a", { credentials: { username: "app", password: "secret" } });
    const [ran, denied] = [Promise.withResolvers<unknown>(), Promise.withResolvers<Error>()];
    client.schedule("theirs", daily, () => assert.fail(), { onError: denied.resolve });
    await client.schedule("mine", daily, ran.resolve, { onError: ran.reject }).runNow();
    await ran.promise;
    assert.match((await denied.promise).message, /^schedule "theirs" cannot use its keys/);
  });

  test("onRun gets each failed, succeeded and skipped run once", async (rig) => {
    const { time, open, untilListed } = await setUp(rig);
    const seen: string[] = [];
    const job = ({ slot }: JobContext): void => assert.ok(slot.getTime() > firstSlotMs);
    for (const replica of ["x", "y"]) {
      const client = await open(replica, {
        coordination: { onRun: (name, { status }) => seen.push(`${name} ${status}`) },
      });
      client.schedule("seen", daily, job, { missed: "skip", onError: () => undefined });
    }
    await untilListed("seen", 2);
    for (const [index, offsetMs] of [0, dayMs, 2 * dayMs + hourMs].entries()) {
      time.wallMs = firstSlotMs + offsetMs;
      await rig.until(() => seen.length > index);
    }
    assert.deepEqual(seen, ["seen failed", "seen succeeded", "seen skipped"]);
  });

  const waysToAwait = (rig: Rig): Record<string, (stop: () => Promise<void>) => Promise<unknown>> => ({
    directly: (stop) => stop(),
    "after other work": (stop) => rig.nextTurn().then(() => Promise.all([stop(), rig.nextTurn()])),
    "through a callback": (stop) =>
      new Promise((resolve) => rig.clock.defer(() => void stop().then(resolve))),
  });

  test("a job or a task that awaits its own stop, or its client's close, continues and ends as usual", async (rig) => {
    const { open, observer, statuses } = await setUp(rig);
    const errors: Error[] = [];
    const options = { stopTimeoutMs: hourMs, onError: (error: Error) => errors.push(error) };
    for (const [way, awaitIt] of Object.entries(waysToAwait(rig)))
      for (const method of ["stop", "close"]) {
        const name = `${method} ${way}`;
        const [first, second] = [await open("job"), await open("task")];
        const schedule: Schedule = first.schedule(
          name,
          daily,
          () => awaitIt(() => (method === "stop" ? schedule.stop() : first.close())),
          options,
        );
        await schedule.runNow().catch(() => undefined);
        await rig.until(async () => (await statuses(name)).length > 0);
        assert.deepEqual(await statuses(name), ["succeeded"]);
        const returned = Promise.withResolvers<unknown>();
        const singleton: AsyncDisposable = second.singleton(
          name,
          async () =>
            returned.resolve(
              await awaitIt(async () => (method === "stop" ? singleton : second)[Symbol.asyncDispose]()),
            ),
          options,
        );
        await returned.promise;
        await rig.until(async () => (await observer.count({ prefix: "/quorate/singleton/" })) === 0);
        if (method === "close")
          await rig.until(() =>
            first.get("key").then(
              () => false,
              () => true,
            ),
          );
      }
    assert.deepEqual(errors, []);
  });

  test("a second close lets a job go on, and destroy aborts it and ends both closes", async (rig) => {
    const client = await rig.connect({ endpoints: (await rig.start()).endpoints });
    const started = Promise.withResolvers<AbortSignal>();
    await client
      .schedule("loop", "@manual", ({ signal }) => (started.resolve(signal), aborted(signal)), {
        onError: () => undefined,
      })
      .runNow();
    const signal = await started.promise;
    const closes = Promise.all([client.close(), client.close()]);
    await client.put("still", "open");
    assert.equal(signal.aborted, false);
    client.destroy();
    await closes;
    assert.equal(signal.aborted, true);
  });

  test("a job's close waits for the other jobs, and that wait does not count against its own timeout", async (rig) => {
    const { open, statuses } = await setUp(rig);
    const client = await open("job");
    const [started, closed] = [Promise.withResolvers<void>(), Promise.withResolvers<string[]>()];
    const slowJob = async ({ signal }: JobContext): Promise<void> => {
      started.resolve();
      await once(signal, "abort");
    };
    await client
      .schedule("other", daily, slowJob, { stopTimeoutMs: 1500, onError: () => undefined })
      .runNow();
    await started.promise;
    const job = async (): Promise<void> => {
      await client.close();
      closed.resolve(statuses("other"));
    };
    await client
      .schedule("closer", daily, job, { stopTimeoutMs: 1000 })
      .runNow()
      .catch(() => undefined);
    assert.equal((await closed.promise).length, 1);
    await rig.until(async () => (await statuses("closer")).length > 0);
    assert.deepEqual(await statuses("closer"), ["succeeded"]);
  });

  test("a job's close waits for another run of its own schedule", async (rig) => {
    const { open, observer } = await setUp(rig);
    const client = await open("job");
    const [closing, closed] = [Promise.withResolvers<void>(), Promise.withResolvers<boolean>()];
    let [runs, hasFirstEnded] = [0, false];
    const job = async (): Promise<void> => {
      if (++runs === 1) {
        await closing.promise;
        for (let count = 0; count < 20; count++) await observer.put("work", "");
        hasFirstEnded = true;
        return;
      }
      closing.resolve();
      await client.close();
      closed.resolve(hasFirstEnded);
    };
    const schedule = client.schedule("overlapping", daily, job, { overlap: "allow", stopTimeoutMs: hourMs });
    await schedule.runNow();
    await rig.until(() => runs === 1);
    await schedule.runNow().catch(() => undefined);
    assert.equal(await closed.promise, true);
  });

  test("a job's close does not wait for another run that has used up its time to stop", async (rig) => {
    const client = await (await setUp(rig)).open("job");
    const [isClosing, closed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    let runs = 0;
    const job = async ({ signal }: JobContext): Promise<void> => {
      if (++runs === 1) return new Promise(() => undefined);
      isClosing.resolve();
      await once(signal, "abort");
      await client.close();
      closed.resolve();
    };
    const schedule = client.schedule("late", daily, job, {
      overlap: "allow",
      stopTimeoutMs: 0,
      onError() {},
    });
    await schedule.runNow();
    await rig.until(() => runs === 1);
    await schedule.runNow();
    await isClosing.promise;
    await Promise.all([client.close(), closed.promise]);
  });

  test("a stop from outside waits for a job that has stopped its own schedule, and so does another job", async (rig) => {
    const { observer, statuses } = await setUp(rig);
    const [stoppedItself, finish] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const job = async ({ signal }: JobContext): Promise<void> => {
      await schedule.stop();
      stoppedItself.resolve();
      await Promise.race([finish.promise, once(signal, "abort")]);
    };
    const schedule = observer.schedule("own", daily, job, { stopTimeoutMs: hourMs });
    await schedule.runNow();
    await stoppedItself.promise;
    const fromOutside = schedule.stop().then(() => statuses("own"));
    const [waiting, fromOtherJob] = [Promise.withResolvers<void>(), Promise.withResolvers<string[]>()];
    const otherJob = async (): Promise<void> => {
      waiting.resolve();
      await schedule.stop();
      fromOtherJob.resolve(await statuses("own"));
    };
    await observer.schedule("other", daily, otherJob).runNow();
    await waiting.promise;
    await observer.put("a round trip", "later");
    finish.resolve();
    assert.deepEqual(await Promise.all([fromOutside, fromOtherJob.promise]), [["succeeded"], ["succeeded"]]);
  });
});
