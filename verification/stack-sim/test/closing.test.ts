/** A close beside nested work, work that awaits it, and work that ignores its limits. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client, Hold } from "@quorate/client";
import { hasRunningWork, observe } from "@quorate/client/embedded";
import { aborted } from "@quorate/foundation";
import { type Scene, withBothClients, withClients } from "./scripted-clients.ts";

const yearly = "0 2 1 7 *";
const quiet = { onError: () => undefined };
const forEver = (): Promise<never> => new Promise(() => undefined);

const scoped = {
  mutex: (client, work) => client.mutex("job").run(work),
  list: (client, work) => client.mutex(["job", "other"]).run(work),
  withLock: (client, work) => client.withLock("job", work),
} satisfies Record<
  string,
  (client: Client, work: (hold: Pick<Hold, "signal">) => unknown) => Promise<unknown>
>;

/** Starts a client, and collects what its close reports. */
function startObserved({ start }: Scene): { client: Client; reports: string[] } {
  const { client } = start("old");
  const reports: string[] = [];
  observe(client, { onCloseWaits: (text) => reports.push(text), onUnhandled() {}, onScheduleHealth() {} });
  return { client, reports };
}

function assertAbout(actualMs: number, expectedMs: number, what: string): void {
  assert.ok(actualMs >= expectedMs && actualMs <= expectedMs + 1500, `${what} after ${actualMs} ms`);
}

test("a close renews a lock for as long as its work runs, and names that work", async () => {
  for (const [kind, run] of Object.entries(scoped))
    await withBothClients(async (scene) => {
      const { start, now, sleep } = scene;
      const { client, reports } = startObserved(scene);
      const result = run(client, async ({ signal }) => {
        await aborted(signal);
        await sleep(60_000);
        return client.counter("done").add();
      });
      await sleep(1000);
      const granted = run(start("next").client, now);
      const closeMs = now();
      await client.close();
      assertAbout(now() - closeMs, 60_000, `${kind}: the close ended`);
      assert.equal(await result, 1);
      assertAbout(Number(await granted) - closeMs, 60_000, `${kind}: the lock passed on`);
      assert.equal(reports.length, 1);
      assert.match(reports[0] ?? "", /close\(\) is waiting for .*"job"/);
    });
});

test("work that loses its lock during a close fails, although the close has aborted its signal", async () => {
  for (const [kind, run] of Object.entries(scoped))
    await withClients(async (scene) => {
      const { client } = startObserved(scene);
      const result = run(client, () => scene.sleep(60_000));
      const failure = assert.rejects(result, { code: kind === "withLock" ? "lease-lost" : "lost" });
      await scene.sleep(1000);
      const closed = client.close();
      const other = scene.start("operator").client;
      const { keyValues } = await other.range({ prefix: kind === "withLock" ? "job/" : "/quorate/" });
      for (const { lease } of keyValues) await other.revokeLease(lease);
      await Promise.all([failure, closed]);
    });
});

test("a close waits for the release of an acquired permit, and for one TTL at most", async () => {
  for (const [releaseMs, handoverMs] of [
    [4000, 4000],
    [600_000, 10_000],
  ] as const)
    await withBothClients(async (scene) => {
      const { start, now, sleep } = scene;
      const { client } = startObserved(scene);
      const permit = await client.mutex("job").acquire();
      const granted = start("next").client.mutex("job").run(now);
      await sleep(1000);
      const closeMs = now();
      const closed = client.close().then(now);
      assert.equal(permit.signal.aborted, true);
      void sleep(releaseMs).then(() => permit.release());
      assertAbout((await granted) - closeMs, handoverMs, "the permit passed on");
      assertAbout((await closed) - closeMs, handoverMs, "the close ended");
    });
});

test("a close leaves a scheduled job its locks, and aborts earlier permits at once", () =>
  withClients(async (scene) => {
    const { sleep, until } = scene;
    const { client } = startObserved(scene);
    const steps: string[] = [];
    const job = async (): Promise<void> => {
      await sleep(1);
      await client.mutex(["a", "b"]).run(async ({ signal }) => {
        steps.push("started");
        await sleep(60_000);
        steps.push(`aborted: ${signal.aborted}`);
      });
      await client.withLock("later", ({ signal }) => steps.push(`aborted: ${signal.aborted}`));
    };
    const earlier = await client.mutex("request").acquire();
    await client.schedule("report", yearly, job).runNow();
    await until(() => steps.length === 1);
    const later = await client.mutex("another request").acquire();
    const closed = client.close();
    assert.deepEqual([earlier.signal.aborted, later.signal.aborted], [true, false]);
    await earlier.release();
    await aborted(later.signal);
    assert.equal(steps.length, 3);
    await later.release();
    await closed;
    assert.deepEqual(steps, ["started", "aborted: false", "aborted: false"]);
  }));

test("a closing client without a running job grants nothing new", () =>
  withClients(async ({ start, sleep }) => {
    const { client } = start("old");
    client.schedule("idle", yearly, () => undefined);
    await sleep(1000);
    const closed = client.close();
    const calls = [
      client.mutex("job").acquire(),
      ...Object.values(scoped).map((run) => run(client, forEver)),
    ];
    await Promise.all([...calls.map((call) => assert.rejects(call, { code: "closed" })), closed]);
  }));

test("a lock that a singleton's task requests during a close does not keep that close waiting", async () => {
  for (const jobMs of [0, 20_000])
    await withClients(async (scene) => {
      const { sleep, now } = scene;
      const { client } = startObserved(scene);
      await client.schedule("report", yearly, () => sleep(jobMs)).runNow();
      const task = async ({ signal }: Hold): Promise<void> => {
        await aborted(signal);
        await client.mutex("job").run((permit) => aborted(permit.signal));
      };
      client.singleton("consumer", task, quiet);
      await sleep(1000);
      const closeMs = now();
      await client.close();
      assertAbout(now() - closeMs, Math.max(0, jobMs - 1500), "the close ended");
    });
});

test("work that awaits the close waits for all other work, and keeps its own lock", async () => {
  for (const [kind, run] of Object.entries(scoped))
    await withClients(async (scene) => {
      const { start, now, sleep } = scene;
      const { client } = startObserved(scene);
      void client.mutex("unrelated").run(({ signal }) => aborted(signal).then(() => sleep(20_000)));
      const closeMs = now() + 2000;
      const waited = run(client, async () => {
        await scene.sleepUntil(closeMs);
        await client.close();
        const waitedMs = now() - closeMs;
        await sleep(30_000);
        return waitedMs;
      });
      await sleep(1000);
      const granted = run(start("next").client, now);
      assertAbout(Number(await waited), 20_000, `${kind}: the close resolved`);
      assertAbout(Number(await granted) - closeMs, 50_000, `${kind}: the lock passed on`);
    });
});

test("work that has called the close is not waited for, even if no stack trace shows that it waits", () =>
  withClients(async (scene) => {
    const { client } = startObserved(scene);
    const work = async (): Promise<string> => {
      const closed = client.close();
      void closed.then(() => undefined);
      await closed;
      return "ended";
    };
    assert.equal(await client.mutex("job").run(work), "ended");
  }));

const limited = {
  singleton: (client, work) => client.singleton("job", work, { stopTimeoutMs: 2000, ...quiet }),
  schedule: (client, work) =>
    client.schedule("job", { everyMs: 1000 }, work, { stopTimeoutMs: 2000, ...quiet }),
  handler: (client, work) => {
    void client.schedules.set("job", { everyMs: 1000 }, { handler: "job" });
    return client.schedules.handle("job", work, { stopTimeoutMs: 2000, ...quiet });
  },
} satisfies Record<string, (client: Client, work: () => unknown) => { stop(): Promise<void> }>;

test("after stopTimeoutMs, a stop or a close resolves, and the hold lasts for its TTL", async () => {
  for (const [kind, hold] of Object.entries(limited))
    for (const how of ["stop", "close"])
      await withClients(async ({ start, now, sleep, until }) => {
        const { client } = start("old");
        const times: { firstMs?: number; nextMs?: number } = {};
        const holder = hold(client, () => ((times.firstMs = now()), forEver()));
        await until(() => times.firstMs !== undefined);
        hold(start("next").client, () => (times.nextMs ??= now()));
        await sleep(1000);
        const stopMs = now();
        await (how === "stop" ? holder.stop() : client.close());
        assertAbout(now() - stopMs, 2000, `${kind}: the ${how} resolved`);
        assert.equal(hasRunningWork(client), true);
        await sleep(20_000);
        // The lease of a closed client expires one TTL after its last renewal.
        const handoverMs = (times.nextMs ?? 0) - stopMs - 2000;
        const earliestMs = how === "stop" ? 10_000 : 6000;
        assert.ok(handoverMs >= earliestMs && handoverMs <= 13_000, `${kind}, ${how}: ${handoverMs} ms`);
      });
});

test("after a job's timeoutMs, the next run waits for the job's end, and for one TTL at most", async () => {
  for (const [workMs, nextMs] of [
    [6000, 6000],
    [600_000, 12_000],
  ] as const)
    await withClients(async ({ start, now, sleep, until }) => {
      const starts: number[] = [];
      const job = (): unknown => starts.push(now()) === 1 && sleep(workMs);
      const [schedule] = ["one", "two"].map((name) =>
        start(name).client.schedule("job", { everyMs: 1000 }, job, { timeoutMs: 2000, ...quiet }),
      );
      await until(() => starts.length === 2);
      assertAbout((starts[1] ?? 0) - (starts[0] ?? 0), nextMs, "the next run started");
      const first = (await schedule?.status())?.runs.at(-1);
      assert.equal(first?.status, "failed");
      assert.match(first.detail, /exceeded timeoutMs/);
    });
});
