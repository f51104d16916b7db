/** What a close does to work that is still running. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client, Hold, ScheduleOptions } from "@quorate/client";
import { aborted } from "@quorate/foundation";
import { type Scene, withClients } from "./scripted-clients.ts";

type Work = (signal: AbortSignal) => Promise<unknown>;

const forEver = (): Promise<never> => new Promise(() => undefined);
const reactions = {
  throws: (signal) => aborted(signal).then(() => signal.throwIfAborted()),
  returns: (signal) => aborted(signal),
  ignores: forEver,
} satisfies Record<string, Work>;

function assertWithin(actualMs: number | undefined, fromMs: number, toMs: number, what: string): void {
  assert.ok(actualMs !== undefined && actualMs >= fromMs && actualMs <= toMs, `${what} after ${actualMs} ms`);
}

/** Closes a replica during an hourly job, while another one is ready. The times count from the close. */
async function deployDuringJob(
  { start, now, sleep, until }: Scene,
  work: Work,
  options: ScheduleOptions = {},
) {
  const [old, next] = [start("old"), start("next")];
  // The next hour begins 5 s from now.
  old.skewMs = next.skewMs = -now() - 5000;
  const times: { abortMs?: number; repeatMs?: number } = {};
  let closeMs = 0;
  let isRunning = false;
  const job = ({ signal }: Hold): unknown => {
    isRunning = true;
    signal.addEventListener("abort", () => (times.abortMs = now() - closeMs));
    return work(signal);
  };
  old.client.schedule("report", "0 * * * *", job, options);
  await until(() => isRunning);
  const schedule = next.client.schedule(
    "report",
    "0 * * * *",
    () => (times.repeatMs = now() - closeMs),
    options,
  );
  await sleep(1000);
  closeMs = now();
  await old.client.close();
  await sleep(30_000);
  const { runs } = await schedule.status();
  return { ...times, runs: runs.map(({ replica, status }) => `${replica} ${status}`).toReversed() };
}

test("a close aborts a scheduled job after stopTimeoutMs, and by default its run is lost and not repeated", async () => {
  for (const [name, work] of Object.entries(reactions))
    await withClients(async (scene) => {
      const { abortMs, repeatMs, runs } = await deployDuringJob(scene, work, { stopTimeoutMs: 5000 });
      assertWithin(abortMs, 5000, 5100, `a job that ${name} was aborted`);
      assert.deepEqual({ repeatMs, runs }, { repeatMs: undefined, runs: ["old lost"] }, name);
    });
});

test("with at-least-once, another replica repeats a job that a close has aborted without a backoff", async () => {
  for (const [name, work] of Object.entries(reactions))
    await withClients(async (scene) => {
      const { repeatMs, runs } = await deployDuringJob(scene, work, {
        delivery: "at-least-once",
        stopTimeoutMs: 5000,
      });
      // A job gets one more second to react. Then its claim expires, one TTL of 10 s after the last renewal.
      const [fromMs, toMs] = work === reactions.ignores ? [12_000, 16_500] : [5000, 5500];
      assertWithin(repeatMs, fromMs, toMs, `a job that ${name} was repeated`);
      assert.deepEqual(runs, ["old lost", "next succeeded"], name);
    });
});

test("a close lets a job of ten minutes finish, by default and if stopTimeoutMs allows it", async () => {
  for (const options of [{}, { stopTimeoutMs: 600_000 }])
    await withClients(async (scene) => {
      const { runs } = await deployDuringJob(scene, () => scene.sleep(600_000), options);
      assert.deepEqual(runs, ["old succeeded"]);
    });
});

const holders: Record<string, (client: Client, work: (hold: Hold) => unknown) => unknown> = {
  singleton: (client, work) => client.singleton("job", work),
  semaphore: (client, work) =>
    client
      .semaphore("job", { limit: 1 })
      .run(work)
      .catch(() => undefined),
};

test("a close aborts a task or the work of a permit at once, and hands over when it has ended", async () => {
  for (const [kind, hold] of Object.entries(holders))
    for (const endingMs of [2000, 30_000])
      await withClients(async ({ start, now, sleep }) => {
        const { client } = start("old");
        const closeMs = now() + 2000;
        const times: { abortMs?: number; nextMs?: number } = {};
        hold(client, async ({ signal }) => {
          await aborted(signal);
          times.abortMs = now() - closeMs;
          await sleep(endingMs);
        });
        await sleep(1000);
        hold(start("next").client, () => (times.nextMs = now() - closeMs));
        await sleep(1000);
        void client.close();
        await sleep(endingMs + 1000);
        assertWithin(times.abortMs, 0, 1, `the ${kind} was aborted`);
        assertWithin(times.nextMs, endingMs, endingMs + 500, `the ${kind} passed on`);
      });
});

test("a close leaves permits to the scheduled job that has requested them, until it has ended", () =>
  withClients(async ({ start, now, sleep }) => {
    const { client } = start("old");
    const pool = client.semaphore("pool", { limit: 2 });
    const other = await pool.acquire();
    const requested = Promise.withResolvers<Hold>();
    client.schedule("report", "* * * * * *", async () => {
      requested.resolve(await pool.acquire());
      await sleep(8000);
    });
    const own = await requested.promise;
    const closeMs = now();
    void client.close();
    await aborted(other.signal);
    assertWithin(now() - closeMs, 0, 1, "the other permit was aborted");
    await aborted(own.signal);
    assertWithin(now() - closeMs, 8000, 8500, "the job's permit was aborted");
  }));

test("a close leaves a job the lock that a queue has requested for it", () =>
  withClients(async ({ start, sleep }) => {
    const { client } = start("old");
    const [queued, held] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const wasAborted = Promise.withResolvers<boolean>();
    // As with p-limit or a stream, nothing but a callback links the request to the job.
    void queued.promise.then(() =>
      client.mutex("report").run(async ({ signal }) => {
        held.resolve();
        await sleep(3000);
        wasAborted.resolve(signal.aborted);
      }),
    );
    client.schedule("report", "* * * * * *", () => {
      queued.resolve();
      return wasAborted.promise;
    });
    await held.promise;
    await client.close();
    assert.equal(await wasAborted.promise, false);
  }));

test("a close stops waiting for a task after stopTimeoutMs, and its singleton passes on when the TTL has passed", () =>
  withClients(async ({ start, now, sleep }) => {
    const { client } = start("old");
    client.singleton("job", forEver, { stopTimeoutMs: 500 });
    await sleep(1000);
    const next = Promise.withResolvers<Hold>();
    start("next").client.singleton("job", next.resolve);
    const closeMs = now();
    await client.close();
    assertWithin(now() - closeMs, 500, 600, "the close resolved");
    await next.promise;
    assertWithin(now() - closeMs, 6500, 11_000, "the singleton passed on");
  }));
