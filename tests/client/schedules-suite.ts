/**
 * `client.schedules`, intervals and single dates, which must be the same on embedded members, a Quorate cluster and etcd.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { suite, type TestContext, test } from "node:test";
import type { Client, ClientError, JobContext, ScheduleHandler, StoredJobContext } from "@quorate/client";
import { until } from "@quorate/testkit";
import { abortCode, type CoordinationBackend } from "./coordination-suite.ts";

const yearly = "0 2 1 1 *";
const everySecond = { everyMs: 1_000 };
/** The shortest TTL of etcd. */
const ttlSeconds = 2;
const ignore = (): void => undefined;

/** A job that runs until its signal is aborted. */
function hanging<Context extends JobContext>() {
  const runs: Context[] = [];
  const job = async (context: Context): Promise<void> => {
    runs.push(context);
    await once(context.signal, "abort");
  };
  return { runs, job, started: (count = 1) => until(() => runs[count - 1]) };
}

/** Registers the tests. The replica "a" steers, and runs no job unless a test says so. */
export function schedulesSuite({ replicas, connect }: CoordinationBackend): void {
  const control = (name: string) => replicas()[0].schedules.get(name);
  const statuses = async (name: string) => (await control(name).status()).runs.map(({ status }) => status);
  const untilReplicas = (name: string, count: number) =>
    until(async () => (await control(name).status().catch(ignore))?.replicas === count);

  /** Further replicas, which end with the test. */
  function workers(context: TestContext, count = 1): Promise<[Client, ...Client[]]> {
    const open = async (): Promise<Client> => {
      const client = await connect();
      context.after(() => client.close());
      return client;
    };
    return Promise.all([open(), ...Array.from({ length: count - 1 }, open)]);
  }

  suite("schedules", { concurrency: 4, timeout: 120_000 }, () => {
    test("a process without the job lists, pauses, runs and resumes a schedule, and reads its result", async (context) => {
      for (const worker of await workers(context, 2))
        worker.schedule("steer/1", yearly, () => ({ deleted: 7 }), {
          keepResult: true,
          timezone: "Asia/Tokyo",
        });
      await untilReplicas("steer/1", 2);
      await control("steer/1").pause();
      const slot = await control("steer/1").runNow();
      await until(async () => (await statuses("steer/1"))[0] === "succeeded");
      const listed = (await replicas()[0].schedules.list()).find(({ name }) => name === "steer/1");
      const { cron, timezone, isPaused, replicas: count, handler, runs } = listed ?? assert.fail();
      assert.deepEqual([cron, timezone, isPaused, count, handler], [yearly, "Asia/Tokyo", true, 2, null]);
      assert.deepEqual(
        runs.map((run) => [run.slot, run.result]),
        [[slot, { deleted: 7 }]],
      );
      await control("steer/1").resume();
      assert.equal((await control("steer/1").status()).isPaused, false);
    });

    test("a schedule can be steered as soon as its own client has declared it", async (context) => {
      const [worker] = await workers(context);
      const ran = Promise.withResolvers<JobContext>();
      worker.schedule("at once", yearly, ran.resolve);
      const [slot, all] = await Promise.all([
        worker.schedules.get("at once").runNow(),
        worker.schedules.list(),
      ]);
      assert.deepEqual((await ran.promise).slot, slot);
      assert.ok(all.some(({ name }) => name === "at once"));
      worker.schedule("removed at once", everySecond, ignore);
      assert.equal(await worker.schedules.get("removed at once").remove(), true);
      await worker.close();
      await assert.rejects(control("removed at once").status(), { code: "not-found" });
    });

    test("a result that is too large is reported, and its run is not repeated", async (context) => {
      const [worker] = await workers(context);
      const codes: string[] = [];
      const onError = (error: Error) => codes.push((error as ClientError).code);
      const options = { keepResult: true, delivery: "at-least-once", onError } as const;
      await worker.schedule("large", yearly, () => "x".repeat(1_023), options).runNow();
      await until(async () => (await statuses("large"))[0] === "succeeded");
      const { runs, retries } = await control("large").status();
      assert.deepEqual([runs.length, runs[0]?.result, retries], [1, undefined, []]);
      assert.match(runs[0]?.detail ?? "", /has 1025 bytes as JSON, and the limit is 1024/);
      assert.ok(codes.includes("too-large"));
    });

    test("an interval runs at its multiples since 1970, each once", async (context) => {
      const slots: number[] = [];
      for (const worker of await workers(context, 2))
        worker.schedule("interval", { everyMs: 2_000 }, ({ slot }) => slots.push(slot.getTime()), {
          delivery: "at-least-once",
        });
      await until(() => slots.length >= 2);
      const [first = 0, second = 0] = slots;
      assert.deepEqual([first % 2_000, second - first], [0, 2_000]);
      assert.equal((await control("interval").status()).cron, "@every 2s");
    });

    test("a single date runs once, also across a restart, and leaves the store with a lease", async (context) => {
      const date = new Date(Date.now() - 1_500);
      const slots: number[] = [];
      for (const _ of ["start", "restart"]) {
        const [worker] = await workers(context);
        const schedule = worker.schedule("date", date, ({ slot }) => slots.push(slot.getTime()));
        await untilReplicas("date", 1);
        await until(async () => (await schedule.status()).runs[0]?.status === "succeeded");
        assert.equal((await schedule.status()).next, null);
        await worker.close();
      }
      assert.deepEqual(slots, [Math.ceil(date.getTime() / 1_000) * 1_000]);
      const { lease } = (await replicas()[0].get("/quorate/schedule/date/state")) ?? assert.fail();
      assert.equal((await replicas()[0].leaseInfo(lease)).grantedTTL, 90);
    });

    test("a date that is declared later than graceMs after its time is reported, and does not run", async (context) => {
      const [worker] = await workers(context);
      const reported = Promise.withResolvers<Error>();
      const onError = (error: Error) => /does not run/.test(error.message) && reported.resolve(error);
      const schedule = worker.schedule("old date", new Date(Date.now() - 120_000), () => assert.fail(), {
        onError,
      });
      assert.match((await reported.promise).message, /more than graceMs in the past.*schedules\.set/);
      assert.deepEqual(await schedule.status(), { next: null, isPaused: false, runs: [] });
      assert.equal(await worker.count({ prefix: "/quorate/schedule/old date/" }), 0);
    });

    test("cancel aborts a run without a further attempt, and drops a waiting request", async (context) => {
      const { runs, job, started } = hanging();
      for (const worker of await workers(context, 2))
        worker.schedule("cancel", yearly, job, { delivery: "at-least-once" });
      await untilReplicas("cancel", 2);
      assert.equal(await control("cancel").cancel(), false);
      await control("cancel").runNow();
      const { signal } = await started();
      await control("cancel").runNow();
      assert.equal(await control("cancel").cancel(), true);
      await until(async () => (await statuses("cancel")).join() === "canceled,canceled");
      assert.equal(abortCode(signal), "canceled");
      const slot = await control("cancel").runNow();
      assert.deepEqual((await started(2)).slot, slot);
      await control("cancel").cancel();
      assert.deepEqual(
        runs.map(({ attempt }) => attempt),
        [1, 1],
      );
    });

    test("a canceled run whose replica is killed is not repeated", async (context) => {
      const [dying, survivor = assert.fail()] = await workers(context, 2);
      const options = { delivery: "at-least-once", ttlSeconds, onError: ignore } as const;
      const started = Promise.withResolvers<void>();
      await dying
        .schedule("cancel dead", yearly, () => new Promise(() => started.resolve()), options)
        .runNow();
      await started.promise;
      dying.destroy(new Error("killed"));
      assert.equal(await control("cancel dead").cancel(), true);
      let runs = 0;
      survivor.schedule("cancel dead", yearly, () => runs++, options);
      await until(async () => (await statuses("cancel dead"))[0] === "canceled");
      assert.deepEqual([runs, (await control("cancel dead").status()).retries], [0, []]);
    });

    test("reschedule reaches the replicas, outlasts their deaths, and ends with another declaration", async (context) => {
      const ran = new Set<string>();
      async function start(label: string, declared: string): Promise<Client> {
        const [worker] = await workers(context);
        worker.schedule("change", declared, () => ran.add(label), { ttlSeconds, onError: ignore });
        return worker;
      }
      const first = await start("first", yearly);
      await untilReplicas("change", 1);
      await control("change").reschedule(everySecond);
      await until(() => ran.has("first"));
      first.destroy(new Error("killed"));
      const restarted = await start("restarted", yearly);
      await until(() => ran.has("restarted"));
      assert.equal((await control("change").status()).cron, "@every 1s");
      await restarted.close();
      const deployed = await start("deployed", "0 3 1 1 *");
      await until(async () => (await control("change").status()).cron === "0 3 1 1 *");
      await deployed.close();
      await start("rolled back", yearly);
      await until(async () => (await control("change").status()).cron === yearly);
    });

    test("remove stops all replicas and aborts the run, and a later declaration starts afresh", async (context) => {
      const { runs, job, started } = hanging();
      const [later, dying = assert.fail(), ...others] = await workers(context, 4);
      const options = { delivery: "at-least-once", onError: ignore } as const;
      const [schedule] = others.map((worker) => worker.schedule("remove", yearly, job, options));
      await schedule?.runNow();
      const { signal } = await started();
      dying.schedule("remove", yearly, job, { ...options, ttlSeconds: 5 });
      await untilReplicas("remove", 3);
      dying.destroy(new Error("killed"));
      assert.equal(await control("remove").remove(), true);
      await until(() => signal.aborted);
      assert.equal(abortCode(signal), "canceled");
      // Only the key that stops the earlier declarations is left.
      await until(async () => (await later.count({ prefix: "/quorate/schedule/remove/" })) === 1);
      await assert.rejects(control("remove").status(), { code: "not-found", message: /schedules\.list/ });
      await assert.rejects(schedule?.runNow() ?? assert.fail(), { code: "not-found" });
      assert.equal(await control("remove").remove(), false);
      const ran = Promise.withResolvers<void>();
      await later.schedule("remove", yearly, () => ran.resolve()).runNow();
      await ran.promise;
      await until(async () => (await statuses("remove")).join() === "succeeded");
      assert.deepEqual([runs.length, (await control("remove").status()).replicas], [1, 1]);
    });

    test("a declaration right after a removal on the same client runs", async (context) => {
      const [worker] = await workers(context);
      for (let round = 0; round < 5; round++) {
        const ran = Promise.withResolvers<void>();
        await worker.schedule("again", yearly, () => ran.resolve()).runNow();
        await ran.promise;
        assert.equal(await worker.schedules.get("again").remove(), true);
      }
    });

    test("stored schedules wait for a handler, and each runs once with its argument", async (context) => {
      const { schedules } = replicas()[0];
      const names = Array.from({ length: 30 }, (_, index) => `mail/${index}`);
      const past = new Date(Date.now() - 3_600_000);
      await Promise.all(
        names.map((name) => schedules.set(name, past, { handler: "mail", argument: { to: name } })),
      );
      assert.equal((await control("mail/0").status()).replicas, 0);
      const ran: string[] = [];
      for (const worker of await workers(context, 2))
        worker.schedules.handle<{ to: string }>(
          "mail",
          ({ name, argument }) => ran.push(name) && argument.to,
          { keepResult: true },
        );
      const mails = async () => (await schedules.list()).filter(({ handler }) => handler === "mail");
      await until(async () =>
        (await mails()).every(({ runs, replicas: count }) => runs[0]?.status === "succeeded" && count === 2),
      );
      assert.deepEqual(ran.toSorted(), names.toSorted());
      for (const { name, runs, next } of await mails())
        assert.deepEqual([runs[0]?.result, next], [name, null]);
      // A finished date is not run again by the same call, and its record expires.
      await schedules.set("mail/0", past, { handler: "mail" });
      const { lease } = (await replicas()[0].get("/quorate/stored-schedule/mail%2F0/state")) ?? assert.fail();
      assert.equal((await replicas()[0].leaseInfo(lease)).grantedTTL, 60);
      await schedules.set("mail/0", new Date(), { handler: "mail", argument: { to: "again" } });
      await until(async () => (await control("mail/0").status()).runs[0]?.result === "again");
      assert.equal(ran.length, names.length + 1);
    });

    test("a stored schedule is changed, paused, canceled and removed while it runs", async (context) => {
      const { schedules } = replicas()[0];
      const { job, started } = hanging<StoredJobContext>();
      for (const worker of await workers(context, 2)) worker.schedules.handle("flow", job);
      await schedules.set("flow/1", yearly, { handler: "flow", argument: 1 });
      await control("flow/1").reschedule(everySecond);
      const first = await started();
      await control("flow/1").pause();
      await schedules.set("flow/1", yearly, { handler: "flow", argument: 2 });
      await control("flow/1").cancel();
      await until(async () => (await statuses("flow/1")).includes("canceled"));
      await control("flow/1").runNow();
      const second = await started(2);
      assert.deepEqual(
        [first.argument, second.argument, (await control("flow/1").status()).isPaused],
        [1, 2, true],
      );
      assert.equal(await control("flow/1").remove(), true);
      await until(() => second.signal.aborted);
      assert.deepEqual([abortCode(first.signal), abortCode(second.signal)], ["canceled", "canceled"]);
      assert.equal(await replicas()[0].count({ prefix: "/quorate/stored-schedule/flow%2F1/" }), 0);
    });

    test("the run of a stored schedule is repeated when its replica is killed", async (context) => {
      const [dying, survivor = assert.fail()] = await workers(context, 2);
      const options = { delivery: "at-least-once", ttlSeconds, onError: ignore } as const;
      const { job, started } = hanging<StoredJobContext>();
      dying.schedules.handle("killed", job, options);
      await replicas()[0].schedules.set("killed", new Date(), { handler: "killed", argument: [1] });
      const first = await started();
      const repeated = Promise.withResolvers<StoredJobContext>();
      survivor.schedules.handle("killed", repeated.resolve, options);
      dying.destroy(new Error("killed"));
      const { slot, attempt, argument, fencingToken } = await repeated.promise;
      assert.deepEqual([slot, attempt > first.attempt, argument], [first.slot, true, [1]]);
      assert.ok(fencingToken > first.fencingToken);
    });

    test("a handler that stops leaves no key, and a job may await that stop", async (context) => {
      const [worker] = await workers(context);
      const stopped = Promise.withResolvers<void>();
      const handler: ScheduleHandler = worker.schedules.handle("stops", async () =>
        stopped.resolve(await handler.stop()),
      );
      await worker.schedules.set("stops/1", new Date(), { handler: "stops" });
      await stopped.promise;
      await handler.stop();
      assert.deepEqual(
        [await statuses("stops/1"), (await control("stops/1").status()).replicas],
        [["succeeded"], 0],
      );
    });

    test("a declared and a stored interval begin at startAt", async (context) => {
      const [worker] = await workers(context);
      // An odd second, which is no multiple of the interval.
      const startMs = Math.ceil(Date.now() / 2_000) * 2_000 + 5_000;
      const when = { everyMs: 2_000, startAt: new Date(startMs) };
      const slots: [number[], number[]] = [[], []];
      const options = { missed: "all", overlap: "wait" } as const;
      worker.schedule("start/declared", when, ({ slot }) => slots[0].push(slot.getTime()), options);
      worker.schedules.handle("start", ({ slot }) => slots[1].push(slot.getTime()), options);
      await worker.schedules.set("start/stored", when, { handler: "start" });
      await until(() => slots.every(({ length }) => length >= 2));
      for (const each of slots) assert.deepEqual(each.slice(0, 2), [startMs, startMs + 2_000]);
    });

    test("a declared and a stored schedule on request have no next slot, and run once for each request", async (context) => {
      const [worker] = await workers(context);
      worker.schedule("manual/declared", "@manual", ignore);
      worker.schedules.handle("manual", ignore);
      await worker.schedules.set("manual/stored", "@manual", { handler: "manual" });
      for (const name of ["manual/declared", "manual/stored"]) {
        await untilReplicas(name, 1);
        for (const expected of ["succeeded", "succeeded,succeeded"]) {
          await control(name).runNow();
          await until(async () => String(await statuses(name)) === expected);
        }
        const { cron, next } = await control(name).status();
        assert.deepEqual([cron, next], ["@manual", null]);
      }
    });

    test("the result of schedule changes, cancels and removes the schedule on another replica", async (context) => {
      const [worker, other = assert.fail()] = await workers(context, 2);
      const { job, started } = hanging();
      const own = worker.schedule("own", "@manual", job, { onError: ignore });
      other.schedule("own", "@manual", job, { onError: ignore });
      await untilReplicas("own", 2);
      await own.stop();
      await own.reschedule(everySecond);
      const first = await started();
      assert.equal(await own.cancel(), true);
      const second = await started(2);
      assert.equal(await own.remove(), true);
      await until(() => second.signal.aborted);
      assert.equal(first.signal.aborted, true);
      await assert.rejects(own.cancel(), { code: "not-found" });
    });

    test("reschedule at once after a declaration with new times outlasts that declaration's first write", async (context) => {
      const [worker] = await workers(context);
      const earlier = worker.schedule("redeclared", yearly, ignore);
      await untilReplicas("redeclared", 1);
      await earlier.stop();
      const schedule = worker.schedule("redeclared", "0 3 1 1 *", ignore, { timezone: "Asia/Tokyo" });
      await schedule.reschedule("0 4 1 1 *");
      await schedule.runNow();
      await until(async () => (await statuses("redeclared")).includes("succeeded"));
      const { cron, timezone } = await control("redeclared").status();
      assert.deepEqual([cron, timezone], ["0 4 1 1 *", "Asia/Tokyo"]);
    });

    test("bad arguments of schedules name the remedy, and change nothing", async (context) => {
      const [worker] = await workers(context);
      const { schedules } = worker;
      const handler = "bad";
      await worker.schedule("bad/declared", yearly, ignore).pause();
      await schedules.set("bad/stored", yearly, { handler });
      const cases: [() => unknown, string, RegExp][] = [
        [() => worker.schedule("x", { everyMs: 1_500 }, ignore), "invalid", /multiple of 1000/],
        [
          () => worker.schedule("x", { everyMs: 0 }, ignore),
          "invalid",
          /everyMs must be an integer from 1000/,
        ],
        [() => worker.schedule("x", new Date("soon"), ignore), "invalid", /not an invalid date.*new Date/],
        [() => worker.schedule("x", 5_000 as never, ignore), "invalid", /everyMs: 60_000/],
        [() => worker.schedule("x", "2030-01-31T12:00:00Z", ignore), "invalid", /pass a Date/],
        [() => worker.schedule("x", "@at 2030-01-31T12:00", ignore), "invalid", /with a time zone/],
        [() => worker.schedule("x", "@every 5 minutes", ignore), "invalid", /@every 1h30m/],
        [() => worker.schedule("x", "0 0 9 ? * 2", ignore), "invalid", /two readings/],
        [() => schedules.set("x", yearly, { handler, timezone: "EST" }), "invalid", /two readings/],
        [
          () => schedules.get("bad/stored").reschedule(everySecond, { timezone: "Asia/Tokyo" }),
          "invalid",
          /two readings/,
        ],
        [() => schedules.get(""), "invalid", /name of a schedule/],
        [() => schedules.handle("", ignore), "invalid", /name of a handler/],
        [() => schedules.handle("x", null as never), "invalid", /must be a function/],
        [() => schedules.set("x", yearly, undefined as never), "invalid", /option handler/],
        [
          () => schedules.set("x", yearly, { handler, argument: new Map() }),
          "invalid",
          /use objects, arrays/,
        ],
        [
          () => schedules.set("x", yearly, { handler, argument: "é".repeat(512) }),
          "too-large",
          /use their ID/,
        ],
        [() => schedules.set("x", yearly, { handler, timezone: "Mars" }), "invalid", /IANA/],
        [
          () => schedules.set("bad/declared", yearly, { handler }),
          "already-exists",
          /is declared.*another name/,
        ],
        [
          () => schedules.set("bad/stored", yearly, { handler: "other" }),
          "already-exists",
          /has the handler "bad"/,
        ],
        [() => schedules.get("bad/stored").reschedule("61 * * * *"), "invalid", /not a cron expression/],
        [() => schedules.get("bad/stored").reschedule(new Date(1_000)), "failed-precondition", /runNow/],
        [() => schedules.get("x").pause(), "not-found", /no schedule "x"/],
      ];
      for (const [call, code, message] of cases) await assert.rejects(async () => call(), { code, message });
      assert.equal((await control("bad/stored").status()).cron, yearly);
    });
  });
}
