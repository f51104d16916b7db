/** A close beside work that waits for a call without an end: a watch, a stream, or a lock that other code holds. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client, ClientError, Hold } from "@quorate/client";
import { observe } from "@quorate/client/embedded";
import { electionService, LeaderRequest, WatchCreateRequest } from "@quorate/etcd-api";
import { aborted } from "@quorate/foundation";
import { type Scene, withClients } from "./scripted-clients.ts";
import { tally } from "./tally-machine.ts";

type Work = (hold: Pick<Hold, "signal">) => unknown;
type Take = (client: Client, name: string, work: Work, options?: { signal: AbortSignal }) => Promise<unknown>;

const ignore = (): void => undefined;
const forEver = (): Promise<never> => new Promise(ignore);
const untilAborted: Work = ({ signal }) => aborted(signal);
const readWatch = (client: Client): Promise<unknown> =>
  Array.fromAsync(client.watch({ key: "tasks" }).events());

const locks: Record<"mutex" | "list" | "semaphore" | "withLock" | "acquire" | "lock" | "campaign", Take> = {
  mutex: (client, name, work, options) => client.mutex(name).run(work, options),
  list: (client, name, work, options) => client.mutex([`a ${name}`, name]).run(work, options),
  semaphore: (client, name, work, options) =>
    client.semaphore(name, { limit: 2 }).run(work, { weight: 2, ...options }),
  withLock: (client, name, work, options) => client.withLock(name, work, options),
  acquire: async (client, name, work, options) => {
    await using permit = await client.mutex(name).acquire(options);
    return await work(permit);
  },
  lock: async (client, name, work, options) => {
    await using lock = await client.lock(name, options);
    return await work(lock);
  },
  campaign: async (client, name, work, options) => {
    await using leadership = await client.campaign(name, "", options);
    return await work(leadership);
  },
};

function startQuiet({ start }: Scene, name = "old"): Client {
  const { client } = start(name);
  observe(client, { onCloseWaits: ignore, onUnhandled: ignore, onScheduleHealth: ignore });
  return client;
}

/** Resolves when the job runs. It goes on after a second, and `result` is its value or the code of its error. */
async function startJob(
  scene: Scene,
  client: Client,
  job: Work,
  name = "job",
): Promise<{ result: Promise<unknown> }> {
  const [started, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<unknown>()];
  const run = async (hold: Hold): Promise<void> => {
    started.resolve();
    await scene.sleep(1000);
    ended.resolve(await Promise.try(job, hold).catch((error: unknown) => (error as ClientError).code));
  };
  await client.schedule(name, "@manual", run).runNow();
  await started.promise;
  return { result: ended.promise };
}

/** A queue for one task, which runs in the context of this call. */
function createQueue(): (task: () => unknown) => Promise<unknown> {
  const queued = Promise.withResolvers<() => unknown>();
  const result = queued.promise.then((task) => task());
  return (task) => (queued.resolve(task), result);
}

/** Closes the clients once the work has settled, and asserts how long that takes. */
async function assertCloses(scene: Scene, clients: Client[], withinMs: number, what: string): Promise<void> {
  await scene.sleep(2000);
  const closing = Promise.all(clients.flatMap((client) => [client.close(), client.close()]));
  const hasClosed = await Promise.race([closing.then(() => true), scene.sleep(withinMs)]);
  assert.ok(hasClosed, `${what}: close() has not ended within ${withinMs} ms`);
}

test("a close ends at once what a singleton's task or a lock's work waits for", async () => {
  const key = new TextEncoder().encode("tasks");
  const waits: Record<string, (client: Client) => Promise<unknown>> = {
    watch: readWatch,
    watchResponses: (client) => Array.fromAsync(client.watchResponses(WatchCreateRequest.create({ key }))),
    observe: (client) => Array.fromAsync(client.observe("election")),
    leadership: (client) => locks.campaign(client, "election", untilAborted),
    lock: (client) => locks.lock(client, "taken", ignore),
    permit: (client) => locks.acquire(client, "taken", ignore),
  };
  for (const [kind, wait] of Object.entries(waits))
    await withClients(async (scene) => {
      const [client, other] = [startQuiet(scene), startQuiet(scene, "other")];
      await Promise.all([other.lock("taken"), other.mutex("taken").acquire()]);
      client.singleton("consumer", () => wait(client));
      client
        .mutex("work")
        .run(() => wait(client))
        .catch(ignore);
      await assertCloses(scene, [client], 1000, kind);
    });
});

test("a close ends a task's wait for a machine's version, and its stream", () =>
  withClients(async (scene) => {
    const client = startQuiet(scene);
    const second = tally.upgrade({ migrate: (state) => state, commands: tally.commands });
    await startQuiet(scene, "other").machine("counts", tally);
    const machine = await client.machine("counts", second);
    const { observe: method } = electionService.methods;
    const request = LeaderRequest.create({ name: new TextEncoder().encode("election") });
    const failures = [
      () => machine.waitForVersion({ timeoutMs: Number.POSITIVE_INFINITY }),
      () => Array.fromAsync(client.rpcStream(method, request)),
    ].map((work, at) => assert.rejects(client.mutex(`${at}`).run<unknown>(work), { code: "closed" }));
    await assertCloses(scene, [client], 1000, "work");
    await Promise.all(failures);
  }));

test("a close ends a watch that a task reads through other code, or opens after its signal", async () => {
  for (const isLate of [false, true])
    await withClients(async (scene) => {
      const client = startQuiet(scene);
      const reading = isLate ? null : readWatch(client);
      client.singleton(
        "consumer",
        ({ signal }) =>
          reading ??
          aborted(signal)
            .then(() => scene.sleep(8000))
            .then(() => readWatch(client)),
      );
      await assertCloses(scene, [client], isLate ? 15_000 : 7000, `late: ${isLate}`);
    });
});

test("a close keeps a singleton until its task has ended after its watch", () =>
  withClients(async (scene) => {
    const client = startQuiet(scene);
    const steps: string[] = [];
    client.singleton("consumer", async () => {
      await readWatch(client);
      await scene.sleep(30_000);
      steps.push("ended");
    });
    await scene.sleep(1000);
    startQuiet(scene, "next").singleton("consumer", () => steps.push("next"));
    await assertCloses(scene, [client], 31_000, "singleton");
    await scene.until(() => steps.length === 2);
    assert.deepEqual(steps, ["ended", "next"]);
  }));

test("a close leaves a job its watches, also those that other code has opened", () =>
  withClients(async (scene) => {
    const client = startQuiet(scene);
    const shared = client.watch({ key: "done" }).events().next();
    client.singleton("consumer", () => readWatch(client));
    const { result } = await startJob(scene, client, async () => {
      const results = await Promise.all([shared, client.watch({ key: "done" }).events().next()]);
      return results.map(({ done }) => done);
    });
    void scene.sleep(60_000).then(() => client.put("done", ""));
    await assertCloses(scene, [client], 60_000, "job");
    assert.deepEqual(await result, [false, false]);
  }));

test("a close gives a job the lock that other code holds, once that work has ended", async () => {
  for (const [kind, take] of Object.entries(locks))
    for (const order of ["before", "during", "queued"])
      await withClients(async (scene) => {
        const client = startQuiet(scene);
        const enqueue = createQueue();
        let hasEnded = false;
        const hold = (): unknown =>
          take(client, "index", async ({ signal }) => {
            await aborted(signal);
            await scene.sleep(2000);
            hasEnded = true;
          });
        if (order === "before") hold();
        const { result } = await startJob(scene, client, ({ signal }) => {
          const work: Work = (lock) => hasEnded && !lock.signal.aborted;
          return order === "queued"
            ? enqueue(() => take(client, "index", work, { signal }))
            : take(client, "index", work);
        });
        if (order !== "before") hold();
        await assertCloses(scene, [client], 9000, `${kind}, ${order}`);
        assert.equal(await result, true, `${kind}, ${order}`);
      });
});

test("a close gives a job the lock whose holder waits for a watch, for the job's lock, or for nothing", async () => {
  const holders: Record<string, (client: Client, scene: Scene) => Promise<unknown>> = {
    watch: (client) => client.withLock("index", () => readWatch(client)),
    nested: (client, { sleep }) =>
      client.withLock("index", () => sleep(1500).then(() => client.withLock("own", ignore))),
    unreleased: (client) => client.lock("index", { ttlSeconds: 5 }).then(forEver),
  };
  for (const [kind, hold] of Object.entries(holders))
    await withClients(async (scene) => {
      const client = startQuiet(scene);
      const { result } = await startJob(scene, client, () =>
        client.withLock("own", ({ signal }) => client.withLock("index", () => signal.aborted)),
      );
      hold(client, scene).catch(ignore);
      await assertCloses(scene, [client], 11_000, kind);
      assert.equal(await result, false, kind);
    });
});

test("two closing replicas end although each job waits for a lock of the other replica", async () => {
  for (const take of [locks.mutex, locks.withLock])
    await withClients(async (scene) => {
      const clients = [startQuiet(scene, "one"), startQuiet(scene, "two")];
      const jobs = clients.map(async (client, at) => {
        const { result } = await startJob(
          scene,
          client,
          () => take(client, `${1 - at}`, () => true),
          `job ${at}`,
        );
        void take(client, `${at}`, untilAborted);
        return result;
      });
      await assertCloses(scene, clients, 7000, "both");
      assert.deepEqual(await Promise.all(jobs), [true, true]);
    });
});

test("a close leaves a job the lock that it has taken through a queue, whoever waits for it", async () => {
  for (const rival of ["nobody", "other code", "a singleton", "another replica"])
    await withClients(async (scene) => {
      const [client, other] = [startQuiet(scene), startQuiet(scene, "other")];
      const enqueue = createQueue();
      void other.mutex("slow").run(() => scene.sleep(12_000));
      const { result } = await startJob(scene, client, (job) =>
        enqueue(() =>
          client.mutex("index").run(async ({ signal }) => {
            await client.mutex("slow").run(ignore, { signal: job.signal });
            await scene.sleep(60_000);
            return signal.aborted;
          }),
        ),
      );
      await scene.sleep(1500);
      const request = (by: Client): unknown => by.mutex("index").run(ignore).catch(ignore);
      if (rival === "a singleton") client.singleton("rival", () => request(client));
      else if (rival !== "nobody") request(rival === "other code" ? client : other);
      await assertCloses(scene, [client], 75_000, rival);
      assert.equal(await result, false, rival);
    });
});

test("a close lets the tasks of a job wait for each other's locks", () =>
  withClients(async (scene) => {
    const client = startQuiet(scene);
    const task = (): Promise<boolean> =>
      client.mutex("index").run(({ signal }) => scene.sleep(30_000).then(() => signal.aborted));
    const { result } = await startJob(scene, client, () => Promise.all([task(), task()]));
    await assertCloses(scene, [client], 61_000, "job");
    assert.deepEqual(await result, [false, false]);
  }));

test("a close rejects the request, if neither it nor the lock's holder is known to be a job's", () =>
  withClients(async (scene) => {
    const client = startQuiet(scene);
    const enqueue = createQueue();
    const { result } = await startJob(scene, client, () => enqueue(() => client.mutex("index").run(ignore)));
    void client.mutex("index").run(untilAborted);
    await assertCloses(scene, [client], 17_000, "job");
    assert.equal(await result, "closed");
  }));

test("a close rejects a job's request for a lock whose work awaits that close", () =>
  withClients(async (scene) => {
    const client = startQuiet(scene);
    const closer = client.mutex("index").run(async () => {
      await scene.sleep(1500);
      await client.close();
    });
    const { result } = await startJob(scene, client, () => client.mutex("index").run(ignore));
    await assertCloses(scene, [client], 7000, "job");
    assert.equal(await result, "closed");
    await closer;
  }));
