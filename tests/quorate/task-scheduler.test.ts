/**
 * The adapter of examples/task-scheduler.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type TestContext, test } from "node:test";
import { connect, join } from "@quorate/quorate";
import { until } from "@quorate/testkit";
import { QuorateScheduler } from "../../examples/task-scheduler/task-scheduler.ts";

const rarely = { frequency: { cron: "0 0 29 2 *" }, timeout: { hours: 1 } };

/** A replica that runs tasks, and a client that runs none. */
async function start(context: TestContext) {
  const cluster = await join({ clientPort: 0, log: { write() {} }, onEvent() {} });
  const client = await connect({ endpoints: [...cluster.urls] });
  context.after(() => client.close().then(() => cluster.close()));
  const [worker, admin] = [new QuorateScheduler(cluster, "catalog"), new QuorateScheduler(client, "catalog")];
  return { cluster, client, worker, admin };
}

test("task scheduler: a client that runs no task lists, triggers and cancels one", async (context) => {
  const { cluster, client, worker, admin } = await start(context);
  const signals: AbortSignal[] = [];
  const fn = async (signal: AbortSignal) => void (signals.push(signal), await once(signal, "abort"));
  await new QuorateScheduler(cluster, "search").scheduleTask({ ...rarely, id: "index", fn });
  await worker.createScheduledTaskRunner(rarely).run({ id: "refresh", fn });
  await until(async () => (await client.schedules.list()).length === 2);
  assert.deepEqual(await admin.getScheduledTasks(), [
    { id: "refresh", scope: "global", settings: { version: 1, cadence: "0 0 29 2 *" } },
  ]);
  await assert.rejects(admin.triggerTask("index"), { name: "NotFoundError" });
  await assert.rejects(admin.cancelTask("index"), { name: "NotFoundError" });
  await assert.rejects(admin.cancelTask("refresh"), { name: "ConflictError" });
  await admin.triggerTask("refresh");
  const signal = await until(() => signals[0]);
  await assert.rejects(admin.triggerTask("refresh"), { name: "ConflictError" });
  await admin.cancelTask("refresh");
  await until(() => signal.aborted);
  assert.equal(signals.length, 1);
});

test("task scheduler: a task repeats after its timeout, until its signal is aborted", async (context) => {
  const { client, worker } = await start(context);
  const stop = new AbortController();
  let timeouts = 0;
  await worker.scheduleTask({
    ...{ id: "hang", frequency: { seconds: 1 }, timeout: { milliseconds: 20 }, signal: stop.signal },
    fn: (signal) => once(signal, "abort").then(() => void timeouts++),
  });
  await until(() => timeouts >= 2);
  stop.abort();
  await until(async () => (await client.schedules.get("catalog:hang").status()).replicas === 0);
});
