import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client, ClientError } from "@quorate/client";
import { until } from "@quorate/testkit";
import { schedule } from "node-cron";
import { createRunCoordinator } from "../../src/adapters/node-cron.ts";
import { startTestServer } from "./test-server.ts";

const logger = { info() {}, warn() {}, debug() {}, error() {} };
const at = (second: number): string => new Date(Date.UTC(2030, 0, 1, 0, 0, second)).toISOString();

test("three replicas run each slot once, and the others report not-elected", async (context) => {
  const server = await startTestServer(context);
  const outcomes = new Map<number, string[]>();
  const note = (date: Date, outcome: string): void =>
    void outcomes.set(date.getTime(), [...(outcomes.get(date.getTime()) ?? []), outcome]);
  for (let replica = 0; replica < 3; replica++) {
    const runCoordinator = createRunCoordinator(await server.connect());
    const options = { name: "report: daily", distributed: true, runCoordinator, logger };
    const task = schedule("* * * * * *", ({ date }) => note(date, "ran"), options);
    task.on("execution:skipped", ({ date, reason }) => note(date, String(reason)));
    context.after(() => task.destroy());
  }
  const complete = (): string[][] => [...outcomes.values()].filter(({ length }) => length === 3);
  await until(() => complete().length >= 2);
  for (const slot of complete()) assert.deepEqual(slot.toSorted(), ["not-elected", "not-elected", "ran"]);
});

test("a second task with the same name and time fails, instead of losing to the first in silence", async (context) => {
  const runCoordinator = createRunCoordinator(await (await startTestServer(context)).connect());
  const errors: unknown[] = [];
  const noting = { ...logger, error: (...parts: unknown[]) => void errors.push(...parts) };
  let runs = 0;
  for (let at = 0; at < 2; at++) {
    const options = { name: "cleanup", distributed: true, runCoordinator, logger: noting };
    const task = schedule("* * * * * *", () => runs++, options);
    context.after(() => task.destroy());
  }
  await until(() => runs > 0 && /"cleanup" is already declared/.test(errors.join()));
});

test("a late replica cannot repeat a slot, and a task keeps one key", async (context) => {
  const server = await startTestServer(context);
  const first = await server.connect();
  const early = createRunCoordinator(first);
  for (const second of [0, 1, 2]) assert.equal(await early.shouldRun(`a:${at(second)}`), true);
  assert.equal(await early.shouldRun(`a:${at(2)}`), false);
  await first.close();
  const client = await server.connect();
  const late = createRunCoordinator(client);
  for (const second of [0, 1, 2]) assert.equal(await late.shouldRun(`a:${at(second)}`), false);
  assert.equal(await late.shouldRun(`a:${at(3)}`), true);
  assert.equal(await late.shouldRun(`b:${at(0)}`), true);
  assert.equal(await client.count({ prefix: "/quorate/node-cron/" }), 2);
  const otherApp = createRunCoordinator(await server.connect({ coordination: { prefix: "/other/" } }));
  assert.equal(await otherApp.shouldRun(`a:${at(0)}`), true);
});

test("a claim whose response is lost still runs", async (context) => {
  const { client, proxy } = await (await startTestServer(context)).connectByProxy();
  const coordinator = createRunCoordinator(client);
  await coordinator.shouldRun(`a:${at(0)}`);
  proxy.cutsLeft = 1;
  assert.equal(await coordinator.shouldRun(`a:${at(1)}`), true);
  assert.equal(proxy.cutsLeft, 0);
});

test("without a quorum, node-cron skips the slot and logs no-quorum", async (context) => {
  const { client, proxy } = await (await startTestServer(context)).connectByProxy();
  await proxy.stop();
  const logged = Promise.withResolvers<unknown>();
  let runs = 0;
  const task = schedule("* * * * * *", () => runs++, {
    name: "a",
    distributed: true,
    runCoordinator: createRunCoordinator(client, { timeoutMs: 50 }),
    logger: { ...logger, error: (_, error) => logged.resolve(error) },
  });
  context.after(() => task.destroy());
  assert.equal(((await logged.promise) as ClientError).code, "no-quorum");
  assert.equal(runs, 0);
});

test("a claim from a wrong clock, a damaged key and bad arguments are reported", async (context) => {
  const client = await (await startTestServer(context)).connect();
  const coordinator = createRunCoordinator(client);
  await coordinator.shouldRun(`a:${at(3_600)}`);
  await assert.rejects(coordinator.shouldRun(`a:${at(0)}`), /clocks.*delete the key \/quorate\/node-cron\/a/);
  await client.put("/quorate/node-cron/b", "garbage");
  await assert.rejects(coordinator.shouldRun(`b:${at(0)}`), { code: "failed-precondition" });
  for (const key of ["", "a", at(0), `:${at(0)}`, `a-${at(0)}`, `${"a".repeat(201)}:${at(0)}`])
    await assert.rejects(coordinator.shouldRun(key), { code: "invalid" });
  assert.throws(() => createRunCoordinator(Promise.resolve(client) as unknown as Client), /await the result/);
  assert.throws(() => createRunCoordinator(client, { timeoutMs: 0 }), /timeoutMs/);
});
