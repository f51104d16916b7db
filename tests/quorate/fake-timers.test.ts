/**
 * `join()` in a process whose timers a test runner has replaced. The packaging tests do the same with Jest, Vitest and Sinon.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import { freePort, scratch } from "@quorate/testkit";

const install = `
  mock.timers.enable({ now: new Date("2030-01-01T01:00:00Z") });
  process.nextTick = globalThis.queueMicrotask = () => undefined;
  performance.now = () => 0;`;
const firstUse = `await (await (await import("@quorate/quorate")).join()).close();`;

const program = `
  const { join } = await import("@quorate/quorate");
  const cluster = await join();
  await cluster.counter("visits").add();
  await cluster.counter("visits").add();
  const lock = await cluster.lock("lock");
  const waited = await cluster.lock("lock", { waitMs: 20 }).catch((error) => error.code);

  const ran = Promise.withResolvers();
  const schedule = cluster.schedule("nightly", "0 2 * * *", ({ slot }) => ran.resolve(slot));
  while ((await cluster.get("/quorate/schedule/nightly/state")) === null);
  await schedule.status();
  mock.timers.tick(3_600_000);
  const slot = await ran.promise;
  const isHeld = !lock.signal.aborted;
  await cluster.close();
  writeSync(1, JSON.stringify({ waited, slot, isHeld }));`;

for (const [when, prelude] of [
  ["before the import", install],
  ["after the first use", firstUse + install],
])
  test(`fake timers installed ${when}: calls and timeouts use real time, and schedules follow Date`, async () => {
    const text = `import { writeSync } from "node:fs"; import { mock } from "node:test"; ${prelude} ${program}`;
    const args = ["--input-type=module", "--eval", text];
    const { stdout } = await promisify(execFile)(process.execPath, args, {
      cwd: import.meta.dirname,
      // Less than a schedule's longest sleep.
      timeout: 25_000,
    });
    assert.deepEqual(JSON.parse(stdout), {
      waited: "lock-timeout",
      slot: "2030-01-01T02:00:00.000Z",
      isHeld: true,
    });
  });

test("a schedule notices fake timers that are installed while it sleeps", async () => {
  const text = `
    import { mock } from "node:test";
    const cluster = await (await import("@quorate/quorate")).join();
    const ran = Promise.withResolvers();
    const schedule = cluster.schedule("yearly", "0 2 1 1 *", ({ slot }) => ran.resolve(slot));
    while ((await cluster.count({ prefix: "/quorate/schedule/yearly/" })) < 2);
    await schedule.status();
    mock.timers.enable({ apis: ["Date"], now: new Date("2130-01-01T02:00:00Z") });
    console.log((await ran.promise).toISOString());
    await cluster.close();`;
  const options = { cwd: import.meta.dirname, timeout: 25_000 };
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ["--input-type=module", "--eval", text],
    options,
  );
  assert.equal(stdout, "2130-01-01T02:00:00.000Z\n");
});

test("timeouts that the program chose end when fake timers pass them", async () => {
  const text = `
    import { once } from "node:events";
    import { createServer } from "node:http2";
    import { mock } from "node:test";
    import { connect } from "@quorate/client";
    import { openRegistry } from "@quorate/discovery";
    const silent = createServer().listen(0, "127.0.0.1");
    await once(silent, "listening");
    const endpoints = ["127.0.0.1:" + silent.address().port];
    const [client, patient] = [await connect({ endpoints }), await connect({ endpoints, requestTimeoutMs: 600_000 })];
    mock.timers.enable({ apis: ["setTimeout"] });
    const waits = [
      client.put("key", "", { timeoutMs: 600_000 }),
      patient.get("key"),
      openRegistry({ endpoints }).service("web").ready(600_000),
    ];
    await once(silent, "stream");
    mock.timers.tick(600_000);
    const results = await Promise.allSettled(waits);
    console.log(results[0].reason.outcome, ...results.map(({ reason }) => reason?.code ?? "ended"));
    process.exit();`;
  const args = ["--input-type=module", "--eval", text];
  const { stdout } = await promisify(execFile)(process.execPath, args, {
    cwd: import.meta.dirname,
    timeout: 60_000,
  });
  assert.equal(stdout, "unknown timeout timeout unavailable\n");
});

test("fake timers end a call with the default timeout, and make only a disconnected map stale", async () => {
  const text = `
    import { once } from "node:events";
    import { mock } from "node:test";
    import { connect } from "@quorate/client";
    const { join } = await import("@quorate/quorate");
    const cluster = await join({ clientPort: Number(process.argv[1]) });
    const client = await connect({ endpoints: ["127.0.0.1:" + process.argv[1]] });
    mock.timers.enable({ apis: ["setTimeout"] });
    const map = await client.map("flags", { staleAfterMs: 600_000 });
    mock.timers.tick(600_000);
    const wasStale = map.isStale;
    await map.sync();
    await cluster.close();
    const call = client.get("key").catch(() => "failed");
    const stale = new Promise((resolve) => map.onStale(resolve));
    mock.timers.tick(600_000);
    const beforeRealTimeout = once(AbortSignal.timeout(8_000), "abort");
    console.log(wasStale, await stale, await Promise.race([call, beforeRealTimeout]));
    process.exit();`;
  const args = ["--input-type=module", "--eval", text, String(await freePort())];
  const options = { cwd: import.meta.dirname, timeout: 40_000 };
  const { stdout } = await promisify(execFile)(process.execPath, args, options);
  assert.equal(stdout, "false true failed\n");
});

test("fake timers end the wait for a lock, although its holder releases right afterwards", async () => {
  const text = `
    import { mock } from "node:test";
    const cluster = await (await import("@quorate/quorate")).join();
    const held = await cluster.lock("job");
    mock.timers.enable({ apis: ["setTimeout"] });
    const waited = cluster.lock("job", { waitMs: 60_000 }).then(() => "granted", (error) => error.code);
    while ((await cluster.count({ prefix: "job/" })) < 2);
    await cluster.put("after the waiter's response", "");
    mock.timers.tick(60_000);
    await held.release();
    console.log(await waited);
    await cluster.close();`;
  const options = { cwd: import.meta.dirname, timeout: 25_000 };
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ["--input-type=module", "--eval", text],
    options,
  );
  assert.equal(stdout, "lock-timeout\n");
});

const shop = `
  import { mock } from "node:test";
  const { defineMachine, join } = await import("@quorate/quorate");
  const orders = defineMachine({
    initial: {},
    commands: {
      browse() {},
      place: (_, id, { setTimer }) => setTimer(id, { afterMs: 900_000, command: "expire", input: id }),
      expire: (_, id, { emit }) => emit("mail", id),
    },
  });
  const dataDir = process.argv[1];
  const cluster = await join({ dataDir });
  const mailed = Promise.withResolvers();
  const shop = await cluster.machine("shop", orders, { effects: { mail: mailed.resolve } });`;
const place = `await shop.propose("place", "order");`;
const enable = (now = "0") => `mock.timers.enable({ apis: ["setTimeout", "Date"], now: ${now} });`;

for (const [when, steps] of [
  ["from 1970, as by default", enable() + place],
  ["from before the machine's time", `await shop.propose("browse"); ${enable("Date.now() - 1e9")}${place}`],
  ["after the timer was set", `${place} await shop.read(() => null); ${enable("Date.now()")}`],
  [
    "beside a newer replica",
    `${enable()} const other = await join({ dataDir }); await other.machine("shop", orders); ${place}`,
  ],
] as const)
  test(`fake timers ${when}: a machine's timer fires as soon as they reach its time`, async (context) => {
    const text = `
      ${shop} ${steps}
      mock.timers.tick(900_000);
      // Less than the period of a machine's regular probe, which would find the timer too.
      const signal = AbortSignal.timeout(4_000);
      signal.onabort = () => mailed.resolve("nothing");
      console.log(await mailed.promise);
      process.exit();`;
    const args = ["--input-type=module", "--eval", text, scratch(context)];
    const { stdout } = await promisify(execFile)(process.execPath, args, {
      cwd: import.meta.dirname,
      timeout: 60_000,
    });
    assert.equal(stdout, "order\n");
  });
