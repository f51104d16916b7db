/** Schedules on `join()`: their metrics, and a job that closes its own replica. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, join } from "@quorate/quorate";
import { freePort, Subprocess, scratch, until } from "@quorate/testkit";
import { library } from "@quorate/testkit/fixtures/processes";

const yearly = "0 2 1 1 *";
const options = { log: { write: () => undefined }, name: "one" };

test("/metrics counts the runs of the member's process and of those that share it", {
  timeout: 60_000,
}, async (context) => {
  const dataDir = scratch(context);
  const seen: string[] = [];
  const coordination = { onRun: (name: string) => seen.push(name) };
  await using owner = await join({ ...options, dataDir, clientPort: 0, coordination });
  await using guest = await join({ ...options, dataDir, clientPort: 0 });
  owner.schedule("idle", yearly, () => undefined);
  await owner.schedule('good "one"', yearly, () => undefined).runNow();
  await guest.schedule("bad", yearly, () => assert.fail(), { onError: () => undefined }).runNow();
  const lines = [
    'quorate_schedule_runs_total{schedule="idle",status="failed"} 0',
    'quorate_schedule_runs_total{schedule="good \\"one\\"",status="succeeded"} 1',
    'quorate_schedule_runs_total{schedule="bad",status="failed"} 1',
    'quorate_schedule_lateness_seconds_count{schedule="bad"} 1',
  ];
  await until(async () => {
    const text = await (await fetch(`${owner.urls[0]}/metrics`)).text();
    return lines.every((line) => text.includes(`\n${line}\n`));
  });
  assert.deepEqual(seen, ['good "one"']);
});

test("/metrics has a schedule's last success and its pause after a restart and ten failures", {
  timeout: 60_000,
}, async (context) => {
  const settings = {
    ...options,
    dataDir: scratch(context),
    clientPort: 0,
    coordination: { prefix: "/shop" },
  };
  const first = await join(settings);
  let runs = 0;
  const job = (): unknown => ++runs > 1 && assert.fail();
  const schedule = first.schedule("a/b", yearly, job, { onError() {} });
  for (let count = 1; count <= 11; count++) {
    const slot = (await schedule.runNow()).getTime();
    await until(async () =>
      (await schedule.status()).runs.some((run) => run.slot.getTime() === slot && run.endedAt),
    );
  }
  const { runs: history, lastSuccess } = await first.schedules.get("a/b").status();
  assert.deepEqual(new Set(history.map(({ status }) => status)), new Set(["failed"]));
  assert.ok(lastSuccess !== null);
  const gauge = async (url: string | undefined, name: string): Promise<number> => {
    const text = await (await fetch(`${url}/metrics`)).text();
    return Number(new RegExp(`^quorate_schedule_${name}\\{schedule="a/b"\\} (.+)`, "m").exec(text)?.[1]);
  };
  const slotOf = (years: number): number => Date.UTC(lastSuccess.getUTCFullYear() + years, 0, 1, 2) / 1_000;
  assert.equal(await gauge(first.urls[0], "success_deadline_timestamp_seconds"), slotOf(2));
  assert.equal(await gauge(first.urls[0], "paused"), 0);
  await schedule.pause();
  await first.close();

  await using again = await join(settings);
  const [url] = again.urls;
  assert.equal(await gauge(url, "last_success_timestamp_seconds"), lastSuccess.getTime() / 1_000);
  assert.equal(await gauge(url, "paused"), 1);
  assert.equal(await gauge(url, "next_slot_timestamp_seconds"), slotOf(1));
  assert.equal(await gauge(url, "success_deadline_timestamp_seconds"), Number.NaN);
});

test("a job that awaits close() is recorded as succeeded before the member stops", {
  timeout: 60_000,
}, async (context) => {
  const dataDir = scratch(context);
  const cluster = await join({ ...options, dataDir });
  const continued = Promise.withResolvers<unknown>();
  const job = async (): Promise<void> => {
    await cluster.close();
    continued.resolve(await cluster.put("key", "the member still runs"));
  };
  await cluster
    .schedule("last", yearly, job, { stopTimeoutMs: 3_600_000, onError: continued.reject })
    .runNow();
  await continued.promise;
  await until(() => cluster.status().message === "this replica is closed");
  await using again = await join({ ...options, dataDir });
  const { runs } = await again.schedule("last", yearly, () => undefined).status();
  assert.equal(runs[0]?.status, "succeeded");
});

test("a failing job is still reported after another process has taken over the member", {
  timeout: 60_000,
}, async (context) => {
  const options = { dataDir: scratch(context), clientPort: await freePort(), log: { write() {} } };
  const [owner, guest] = [await join(options), await join(options)];
  context.after(() => guest.close());
  const isFailing = async (): Promise<boolean> => {
    const response = await fetch(`${guest.urls[0]}/metrics`).catch(() => null);
    return (await response?.text())?.includes('quorate_schedule_failing{schedule="mail"} 1') === true;
  };
  await guest.schedule("mail", yearly, () => Promise.reject(new Error("down")), { onError() {} }).runNow();
  await until(isFailing);
  await owner.close();
  await until(isFailing);
});

test("a failing job reaches the log with its cause, and the overview until it succeeds", {
  timeout: 60_000,
}, async () => {
  const lines: string[] = [];
  const log = { write: (level: string, text: string) => void (level === "error" && lines.push(text)) };
  await using cluster = await join({ log, clientPort: 0 });
  let isBroken = true;
  const schedule = cluster.schedule("mail", yearly, () => {
    if (isBroken) throw new Error("fetch failed", { cause: new Error("connect ECONNREFUSED") });
  });
  const read = async (path: string): Promise<string> => (await fetch(`${cluster.urls[0]}${path}`)).text();
  await schedule.runNow();
  await until(async () => (await read("/metrics")).includes('quorate_schedule_failing{schedule="mail"} 1'));
  assert.deepEqual(lines, ['schedule "mail": fetch failed: connect ECONNREFUSED']);
  assert.equal((await schedule.status()).runs[0]?.detail, "fetch failed: connect ECONNREFUSED");
  assert.match(await read("/dashboard/findings"), /the schedule mail is failing/);
  isBroken = false;
  await schedule.runNow();
  await until(async () => (await read("/metrics")).includes('quorate_schedule_failing{schedule="mail"} 0'));
});

test("a member reports the jobs that have work due and no replica, and those that fail in a client of connect()", {
  timeout: 60_000,
}, async () => {
  await using cluster = await join({ ...options, clientPort: 0, coordination: { prefix: "/shop" } });
  for (const [name, cron] of Object.entries({
    "a/b": "* * * * * *",
    paused: "* * * * * *",
    later: "0 0 29 2 *",
  })) {
    const schedule = cluster.schedule(name, cron, () => undefined);
    await schedule.pause();
    if (name !== "paused") await schedule.resume();
    await schedule.stop();
  }
  const coordination = { prefix: "/shop" };
  await using worker = await connect({ endpoints: cluster.urls, coordination });
  for (const name of ["retry", "remote"]) {
    const schedule = worker.schedule(name, yearly, () => assert.fail(), {
      delivery: "at-least-once",
      onError() {},
    });
    await schedule.runNow();
    await until(async () => (await schedule.status()).runs.some(({ status }) => status === "failed"));
    if (name === "retry") await schedule.stop();
  }
  cluster.schedule("running", "* * * * * *", () => undefined);
  const failing = async () =>
    (await (await fetch(`${cluster.urls[0]}/metrics`)).text()).match(/^quorate_schedule_failing.* 1$/gm);
  await until(async () => ((await failing())?.length ?? 0) >= 3);
  assert.deepEqual(
    await failing(),
    ["a/b", "remote", "retry"].map((name) => `quorate_schedule_failing{schedule="${name}"} 1`),
  );
});

test("stored schedules and a change outlast a killed process, with authentication", {
  timeout: 120_000,
}, async (context) => {
  const dataDir = scratch(context);
  {
    await using first = await join({ ...options, dataDir });
    for (const name of ["root", "app"]) {
      await first.auth.addUser(name, "secret");
      await first.auth.addRole(name);
      await first.auth.grantRole(name, name);
    }
    await first.auth.grantPermission("app", "readwrite", { prefix: "/quorate/" });
    await first.auth.enable();
  }
  const settings = { dataDir, clientPort: 0, credentials: { username: "app", password: "secret" } };
  const program = `const { join } = await import(${JSON.stringify(library)});
    const cluster = await join(${JSON.stringify(settings)});
    const { schedules } = cluster;
    for (const name of ["changed", "removed"]) cluster.schedule(name, "${yearly}", () => {});
    await schedules.get("changed").reschedule({ everyMs: 1000 });
    await schedules.get("removed").remove();
    await schedules.set("recurring", "${yearly}", { handler: "mail", argument: "later" });
    await schedules.set("once", new Date(), { handler: "mail", argument: "now" });
    schedules.handle("mail", () => new Promise(() => console.log("running")), { delivery: "at-least-once" });`;
  const app = new Subprocess([process.execPath, "--input-type=module", "--eval", program], { test: context });
  await app.line("running");
  await app.stop("SIGKILL");

  await using cluster = await join({ ...options, ...settings });
  const { schedules } = cluster;
  assert.deepEqual(
    (await schedules.list()).map(({ name }) => name),
    ["changed", "once", "recurring"],
  );
  const ran = new Map<string, unknown>();
  cluster.schedule("changed", yearly, () => ran.set("changed", null));
  schedules.handle("mail", ({ name, argument }) => ran.set(name, argument), { delivery: "at-least-once" });
  await schedules.get("recurring").runNow();
  await until(() => ran.size === 3);
  assert.deepEqual(Object.fromEntries(ran), { changed: null, once: "now", recurring: "later" });
  assert.equal(await schedules.get("recurring").remove(), true);
});

test("/metrics counts the runs of stored schedules under their handler", { timeout: 60_000 }, async () => {
  await using cluster = await join({ ...options, clientPort: 0 });
  cluster.schedules.handle("mail", () => undefined);
  for (const name of ["a", "b"]) await cluster.schedules.set(name, new Date(), { handler: "mail" });
  const line = 'quorate_schedule_runs_total{schedule="mail",status="succeeded"} 2';
  await until(async () => (await (await fetch(`${cluster.urls[0]}/metrics`)).text()).includes(line));
});
