/**
 * The behaviour of the coordination primitives, which must be the same on embedded members, a Quorate cluster and etcd.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { suite, type TestContext, test } from "node:test";
import { until } from "@quorate/member/test/until";
import {
  type Client,
  type ClientError,
  type Hold,
  type JobContext,
  op,
  type StandardSchema,
} from "../src/index.ts";

/** The store under test. */
export type CoordinationBackend = {
  /** Three clients, whose `coordination.replica` is "a", "b" and "c". */
  readonly replicas: () => readonly [Client, Client, Client];
  /** Connects another client, named "extra", that a test may close. */
  readonly connect: () => Promise<Client>;
};

const everySecond = "* * * * * *";
/** The shortest TTL of etcd. */
const ttlSeconds = 2;
const year = 365 * 86_400_000;
const patient = { windowMs: year, timeoutMs: 30_000 };

/** The code of the error that has aborted a signal. */
export function abortCode(signal: AbortSignal | undefined): string | undefined {
  return (signal?.reason as ClientError | undefined)?.code;
}

/** Registers the tests. They use different names, and mostly wait, so they run concurrently. */
export function coordinationSuite({ replicas, connect }: CoordinationBackend): void {
  async function extra(context: TestContext): Promise<Client> {
    const client = await connect();
    context.after(() => client.destroy());
    return client;
  }

  const versionOf = async (key: string): Promise<number> => (await replicas()[0].get(key))?.version ?? 0;

  suite("coordination", { concurrency: true, timeout: 60_000 }, () => {
    test("a singleton runs on one replica, and passes on only after its task has ended", async () => {
      const holds: Hold[] = [];
      let running = 0;
      let runningMax = 0;
      const singletons = replicas().map((client) =>
        client.singleton("one", async (hold) => {
          holds.push(hold);
          runningMax = Math.max(runningMax, ++running);
          await once(hold.signal, "abort");
          await client.get("cleaning up takes a round trip");
          running--;
        }),
      );
      for (let count = 1; count <= 3; count++) {
        await until(() => holds.length === count);
        const active = singletons.filter(({ isActive }) => isActive);
        assert.equal(active.length, 1);
        await active[0]?.stop();
      }
      assert.equal(runningMax, 1);
      assert.ok(
        holds.every(({ fencingToken }, index) => fencingToken > (holds[index - 1]?.fencingToken ?? 0)),
      );
      assert.deepEqual(
        holds.map(({ signal }) => abortCode(signal)),
        ["closed", "closed", "closed"],
      );
      assert.equal(await replicas()[0].count({ prefix: "/quorate/singleton/one/" }), 0);
    });

    test("a singleton that throws is restarted, and one that returns keeps its role", async () => {
      const errors: string[] = [];
      let calls = 0;
      await using singleton = replicas()[0].singleton(
        "restarts",
        () => {
          if (++calls < 3) throw new Error(`failure ${calls}`);
        },
        { restartDelayMs: 10, onError: ({ message }) => errors.push(message) },
      );
      await until(() => calls === 3);
      assert.equal(await replicas()[1].count({ prefix: "/quorate/singleton/restarts/" }), 1);
      assert.ok(singleton.isActive);
      assert.deepEqual(errors, ["failure 1", "failure 2"]);
      assert.equal(calls, 3);
    });

    test("the singleton of a dead replica passes on, and the store rejects the former holder's writes", async (context) => {
      const dying = await extra(context);
      const [first, second] = [Promise.withResolvers<Hold>(), Promise.withResolvers<Hold>()];
      dying.singleton("dies", first.resolve, { ttlSeconds, onError: () => undefined });
      const former = await first.promise;
      await using _ = replicas()[1].singleton("dies", second.resolve);
      dying.destroy(new Error("killed"));
      assert.throws(former.throwIfLost, { code: "lost" });
      const next = await second.promise;
      const write = ({ held }: Hold) => replicas()[0].txn().if(held).do(op.put("guarded", "")).commit();
      assert.deepEqual([(await write(former)).succeeded, (await write(next)).succeeded], [false, true]);
    });

    test("closing a client hands its singleton over without waiting for the TTL", async (context) => {
      const closing = await extra(context);
      const [first, second] = [Promise.withResolvers<Hold>(), Promise.withResolvers<Hold>()];
      const task = async (hold: Hold): Promise<void> => {
        first.resolve(hold);
        await once(hold.signal, "abort");
        await closing.counter("last words").add();
      };
      closing.singleton("closes", task, { ttlSeconds: 3_600 });
      await first.promise;
      await using _ = replicas()[1].singleton("closes", second.resolve);
      await closing.close();
      await second.promise;
      assert.equal(await replicas()[1].counter("last words").get(), 1);
    });

    test("a schedule runs each slot once, and shows its runs", async () => {
      const runs: JobContext[] = [];
      const schedules = replicas().map((client) =>
        client.schedule("each", everySecond, (run) => runs.push(run), { delivery: "at-least-once" }),
      );
      await until(() => runs.length >= 3);
      const { next, runs: shown } = (await schedules[0]?.status()) ?? assert.fail();
      await Promise.all(schedules.map((schedule) => schedule.stop()));
      const firstMs = runs[0]?.slot.getTime() ?? 0;
      assert.deepEqual(
        runs.map(({ slot }) => slot.getTime() - firstMs),
        runs.map((_, index) => index * 1_000),
      );
      assert.ok(runs.every(({ fencingToken }, index) => fencingToken > (runs[index - 1]?.fencingToken ?? 0)));
      assert.deepEqual([shown.at(-1)?.slot.getTime(), shown.at(-1)?.status], [firstMs, "succeeded"]);
      assert.equal(next?.getTime(), (shown[0]?.slot.getTime() ?? 0) + 1_000);
    });

    for (const delivery of ["at-most-once", "at-least-once"] as const) {
      test(`${delivery} decides whether the slot of a dead replica runs again`, async (context) => {
        const dying = await extra(context);
        const started = Promise.withResolvers<JobContext>();
        const options = { delivery, ttlSeconds, onError: () => undefined };
        const hang = (run: JobContext) => {
          started.resolve(run);
          return once(run.signal, "abort");
        };
        dying.schedule(delivery, everySecond, hang, options);
        const { slot, signal } = await started.promise;
        dying.destroy(new Error("killed"));
        assert.equal(abortCode(signal), "lost");
        const resumed = Promise.withResolvers<JobContext>();
        await using schedule = replicas()[2].schedule(delivery, everySecond, resumed.resolve, {
          ...options,
          ttlSeconds: 60,
        });
        const next = await resumed.promise;
        if (delivery === "at-least-once") assert.deepEqual([next.slot, next.attempt], [slot, 2]);
        else assert.ok(next.slot > slot && next.attempt === 1);
        // On a slow machine, an earlier slot may have been skipped.
        const first = (await schedule.status()).runs.findLast(({ attempt }) => attempt > 0);
        assert.deepEqual([first?.slot, first?.status, first?.replica], [slot, "lost", "extra"]);
      });
    }

    test("at-least-once repeats a job that throws, and a stop lets a running job finish", async () => {
      const runs: JobContext[] = [];
      const finish = Promise.withResolvers<void>();
      const job = async (run: JobContext): Promise<void> => {
        if (runs.push(run) === 1) throw new Error("no luck");
        await finish.promise;
      };
      const schedule = replicas()[0].schedule("throws", everySecond, job, {
        delivery: "at-least-once",
        onError: () => undefined,
      });
      await until(() => runs.length === 2);
      const stopped = schedule.stop();
      await replicas()[0].get("a round trip later");
      assert.equal(runs[1]?.signal.aborted, false);
      finish.resolve();
      await stopped;
      const state = (await replicas()[0].get("/quorate/schedule/throws/state"))?.json() as {
        history: Record<string, unknown>[];
      };
      const slot = runs[0]?.slot.getTime();
      assert.deepEqual(
        state.history.map((run) => [run["slot"], run["attempt"], run["status"], run["detail"]]),
        [
          [slot, 2, "succeeded", ""],
          [slot, 1, "failed", "no luck"],
        ],
      );
    });

    test("a schedule whose record is deleted repeats no slot", async () => {
      const [client] = replicas();
      const slots: number[] = [];
      const job = ({ slot }: JobContext) => slots.push(slot.getTime());
      await using schedule = client.schedule("deleted", everySecond, job, { delivery: "at-least-once" });
      await until(async () => (await schedule.status()).runs.some(({ status }) => status === "succeeded"));
      await client.delete("/quorate/schedule/deleted/state");
      const count = slots.length;
      await until(() => slots.length > count);
      assert.ok((slots[count] ?? 0) > (slots[0] ?? 0));
    });

    test("an error without a text, and an onError that rejects, do not end the process", async () => {
      const reported = Promise.withResolvers<void>();
      const job = (): never => {
        throw Object.assign(new Error(), { message: undefined });
      };
      const onError = async (): Promise<never> => {
        reported.resolve();
        throw new Error("this warning is expected");
      };
      await using schedule = replicas()[0].schedule("odd errors", everySecond, job, { onError });
      await reported.promise;
      await until(async () => (await schedule.status()).runs.some(({ status }) => status === "failed"));
    });

    test("a semaphore rejects a wrong signal, and its client still closes", async (context) => {
      const client = await extra(context);
      const signal = new AbortController() as never;
      await assert.rejects(client.semaphore("x", { limit: 1 }).acquire({ signal }), {
        code: "invalid",
        message: /signal must be an AbortSignal/,
      });
      await client.close();
    });

    test("a semaphore never has more holders than permits", async () => {
      let held = 0;
      let heldMax = 0;
      await Promise.all(
        replicas().flatMap((client) =>
          [1, 2, 1, 3, 1].map((weight) =>
            client.semaphore("pool", { limit: 3 }).run(
              async () => {
                held += weight;
                heldMax = Math.max(heldMax, held);
                await client.get("work");
                held -= weight;
              },
              { weight },
            ),
          ),
        ),
      );
      assert.equal(heldMax, 3);
      assert.deepEqual(await replicas()[0].semaphore("pool", { limit: 3 }).requests(), []);
    });

    test("a semaphore serves a heavy request before later light ones, which are told that it is busy", async () => {
      const [a, b, c] = replicas();
      const options = { limit: 2 };
      const light = await a.semaphore("fair", options).acquire();
      const heavy = b.semaphore("fair", options).acquire({ weight: 2 });
      await until(async () => (await a.count({ prefix: "/quorate/semaphore/fair/" })) === 2);
      await assert.rejects(c.semaphore("fair", options).acquire({ waitMs: 0 }), { code: "busy" });
      const canceled = c.semaphore("fair", options).acquire({ signal: AbortSignal.timeout(50) });
      await assert.rejects(canceled, { code: "canceled" });
      await light.release();
      await using permit = await heavy;
      assert.ok(permit.fencingToken > light.fencingToken);
      const holder = (await c.semaphore("fair", options).requests())[0];
      assert.deepEqual(holder, { replica: "b", weight: 2, fencingToken: permit.fencingToken, isHeld: true });
    });

    test("the permits of a dead holder return, and work whose permit was removed fails as lost", async (context) => {
      const dying = await extra(context);
      await dying.semaphore("dead", { limit: 1, ttlSeconds }).acquire();
      dying.destroy();
      const [client] = replicas();
      const work = client.semaphore("dead", { limit: 1 }).run(async ({ signal }) => {
        await Promise.all([once(signal, "abort"), client.delete({ prefix: "/quorate/semaphore/dead/" })]);
      });
      await assert.rejects(work, { code: "lost" });
    });

    test("a map shows its own writes at once, and those of others soon", async () => {
      const [a, b] = replicas();
      await using here = await a.map<{ on: boolean }>("flags");
      await here.set("beta", { on: true });
      assert.deepEqual(here.get("beta"), { on: true });
      await using there = await b.map<{ on: boolean }>("flags");
      await using nested = await b.map("flags/beta");
      assert.deepEqual([[...there], there.isStale], [[["beta", { on: true }]], false]);
      assert.ok(Object.isFrozen(there.get("beta")));
      const changes: unknown[] = [];
      there.onChange((change) => changes.push(change));
      await nested.set("other", 1);
      assert.deepEqual([await here.delete("beta"), await here.delete("beta")], [true, false]);
      await there.sync();
      assert.deepEqual(changes, [{ key: "beta", value: undefined, previous: { on: true } }]);
      assert.equal(there.size, 0);
    });

    test("concurrent updates of a map lose nothing, and keep an entry's TTL", async () => {
      const maps = await Promise.all(replicas().map((client) => client.map<number>("sums")));
      const sums = await Promise.all(
        maps.flatMap((map) => [1, 2, 3, 4].map(() => map.update("sum", (sum = 0) => sum + 1))),
      );
      assert.deepEqual(new Set(sums), new Set([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]));
      await maps[0]?.set("brief", 1, { ttlSeconds });
      await maps[1]?.update("brief", (value) => value && value + 1);
      await until(() => maps.every((map) => map.get("sum") === 12 && !map.has("brief")));
      for (const map of maps) map.close();
    });

    test("a map returns the lease of an entry that any replica overwrites, and no other lease", async () => {
      const [a, b] = replicas();
      await using map = await a.map<number>("beats", { ttlSeconds: 3_600 });
      const key = "/quorate/map/beats/beat";
      await using foreign = await b.lease({ ttlSeconds: 3_600 });
      await b.put(key, "0", { lease: foreign });
      const leases: bigint[] = [];
      for (const write of [
        () => map.set("beat", 1),
        () => map.update("beat", () => 2),
        () => map.set("beat", 3),
      ]) {
        await write();
        leases.push((await b.get(key))?.lease ?? 0n);
      }
      const remaining = async (): Promise<bigint[]> =>
        (await b.leaseIds()).filter((id) => leases.includes(id));
      await until(async () => (await remaining()).length === 1);
      assert.equal((await b.get(key))?.text(), "3");
      await b.put(key, "4");
      await until(async () => (await remaining()).length === 0);
      assert.ok((await b.leaseIds()).includes(foreign.id));
    });

    test("a map rejects values that JSON would change", async () => {
      await using map = await replicas()[0].map("odd values");
      for (const value of [
        new Date(Number.NaN),
        [undefined],
        Buffer.from("a"),
        { error: new Error("a") },
        /a/,
      ])
        await assert.rejects(map.set("a", value), { code: "invalid", message: /cannot be stored as JSON/ });
      await map.set("a", { at: new Date(0), absent: undefined });
      assert.deepEqual(map.get("a"), { at: "1970-01-01T00:00:00.000Z" });
    });

    test("a map's schema rejects bad writes, and hides bad values that others have stored", async () => {
      const schema: StandardSchema<number> = {
        "~standard": {
          version: 1,
          validate: async (value) =>
            typeof value === "number" && value > 0 ? { value } : { issues: [{ message: "not positive" }] },
        },
      };
      const errors: string[] = [];
      const [client] = replicas();
      await using map = await client.map("checked", {
        schema,
        onError: ({ message }) => errors.push(message),
      });
      await assert.rejects(map.set("a", -1), {
        code: "invalid",
        message: /"a" in map "checked".*not positive/,
      });
      await assert.rejects(map.set("a", Number.NaN), { code: "invalid", message: /JSON.*NaN/ });
      await map.set("a", 1);
      await client.put("/quorate/map/checked/a", "-2");
      await client.put("/quorate/map/checked/b", "{");
      await map.sync();
      assert.equal(map.size, 0);
      assert.equal(errors.length, 2);
      assert.equal(await map.update("b", (value = 4) => value + 1), 5);
    });

    test("a counter gives each addition its own value, in few writes", async () => {
      const values = await Promise.all(
        replicas().flatMap((client) => Array.from({ length: 500 }, () => client.counter("hits").add())),
      );
      assert.equal(new Set(values).size, 1_500);
      assert.equal(await replicas()[0].counter("hits").get(), 1_500);
      assert.equal(await versionOf("/quorate/counter/hits"), 3);
      await assert.rejects(replicas()[0].counter("hits").add(Number.MAX_SAFE_INTEGER), { code: "invalid" });
      assert.equal(await replicas()[1].counter("hits").add(-500), 1_000);
    });

    test("no replica starves while all of them add to a counter without a break", async () => {
      const added = [0, 0, 0];
      await Promise.all(
        replicas().map(async (client, index) => {
          while (added.some((count) => count < 5)) {
            await client.counter("contended").add();
            added[index] = (added[index] ?? 0) + 1;
          }
        }),
      );
      assert.equal(
        await replicas()[0].counter("contended").get(),
        added.reduce((sum, count) => sum + count),
      );
    });

    test("a counter hands out unique numbers from batches", async () => {
      const take = async (client: Client): Promise<number[]> => {
        const numbers = [];
        for (let count = 0; count < 150; count++)
          numbers.push(await client.counter("ids").next({ batchSize: 100 }));
        return numbers;
      };
      assert.equal(new Set((await Promise.all(replicas().map(take))).flat()).size, 450);
      assert.equal(await versionOf("/quorate/counter/ids"), 6);
    });

    test("a rate limit holds across replicas, and rejects without writes", async () => {
      const limiters = replicas().map((client) => client.rateLimit("api", { limit: 300, ...patient }));
      const flood = async (requests: number): Promise<number> => {
        let allowed = 0;
        await Promise.all(
          limiters.map(async (limiter) => {
            for (let count = 0; count < requests; count++)
              if ((await limiter.consume("alice")).isAllowed) allowed++;
          }),
        );
        return allowed;
      };
      assert.equal(await flood(400), 300);
      const writes = async (): Promise<number> => {
        const stored = await replicas()[0].getAll("/quorate/rate-limit/api/");
        assert.ok(stored.every(({ lease }) => lease !== 0n));
        return stored.reduce((sum, { version }) => sum + version, 0);
      };
      const before = await writes();
      assert.ok(before < 70, `${before} writes`);
      assert.equal(await flood(1_000), 0);
      assert.equal(await writes(), before);
      const { retryAfterMs, resetAtMs, remaining } = (await limiters[0]?.consume("alice")) ?? assert.fail();
      assert.ok(retryAfterMs > 0 && resetAtMs % year === 0 && remaining === 0);
      await limiters[1]?.reset("alice");
      await until(async () => (await limiters[0]?.consume("alice"))?.isAllowed);
    });

    test("a rate limit keeps keys apart, serves many in one write, and takes refunds", async () => {
      const limiter = replicas()[0].rateLimit("many", { limit: 2, keysMax: 200, ...patient });
      const keys = Array.from({ length: 200 }, (_, index) => `${"long".repeat(index)}/${index}`);
      const results = await Promise.all(keys.map((key) => limiter.consume(key, 2)));
      assert.ok(results.every(({ isAllowed }) => isAllowed));
      const stored = await replicas()[0].getAll("/quorate/rate-limit/many/");
      assert.deepEqual([stored.length, new Set(stored.map(({ modRevision }) => modRevision)).size], [200, 2]);
      assert.equal((await limiter.consume("/0")).isAllowed, false);
      await assert.rejects(limiter.consume("one too many"), { code: "busy", message: /keysMax/ });
      limiter.refund("/0");
      assert.equal((await limiter.consume("/0", 2)).isAllowed, false);
      assert.equal((await limiter.consume("/0")).isAllowed, true);
    });

    test("a rate limit starts afresh in each window", async () => {
      const limiter = replicas()[1].rateLimit("windows", { limit: 2, ...patient, windowMs: 500 });
      const allowed = new Map<number, number>();
      await until(async () => {
        const { isAllowed, resetAtMs } = await limiter.consume();
        if (isAllowed) allowed.set(resetAtMs, (allowed.get(resetAtMs) ?? 0) + 1);
        return allowed.size === 3;
      });
      assert.ok([...allowed.values()].every((count) => count <= 2));
    });

    test("invalid arguments are named", async () => {
      const [client] = replicas();
      const job = (): void => undefined;
      const cases: [() => unknown, RegExp][] = [
        [() => client.singleton("", job), /name of a singleton must be a string/],
        [() => client.schedule("x", "61 * * * *", job), /"61 \* \* \* \*" is not a cron expression/],
        [() => client.schedule("x", "0 0 30 2 *", job), /matches no date/],
        [
          () => client.schedule("x", "0 2 * * *", job, { timezone: "Europe/Berln" }),
          /"Europe\/Berln" is not a time zone/,
        ],
        [
          () => client.schedule("x", "0 2 * * *", job, { overlap: "queue" as "wait" }),
          /overlap must be one of "skip"/,
        ],
        [() => client.semaphore("x", undefined as never), /limit must be an integer of at least 1/],
        [
          () => client.semaphore("x", { limit: 2 }).acquire({ weight: 3 }),
          /weight must be an integer from 1 to 2/,
        ],
        [() => client.singleton("x", job, { onError: console as never }), /onError must be a function/],
        [() => client.counter("x").add(0.5), /amount must be an integer/],
        [() => client.counter("x").add(1n as never), /amount must be an integer from -\d+ to \d+, not 1n/],
        [() => client.rateLimit("x", { limit: 5, windowMs: 60 }), /windowMs must be an integer from 100/],
      ];
      for (const [call, message] of cases)
        await assert.rejects(
          async () => call(),
          (error: ClientError) => error.code === "invalid" && message.test(error.message),
          String(message),
        );
    });
  });
}
