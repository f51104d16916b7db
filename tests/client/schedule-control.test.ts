/** `client.schedules` on a store of its own: permissions, lost contact, expiry, the limit, and names that are declared twice. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { Client, ClientError, type ClientOptions, op, type StoredJobContext } from "@quorate/client";
import type { Rig } from "@quorate/testkit/fixtures/client/rig";
import { inDevelopment } from "@quorate/testkit/fixtures/node-env";
import { onSimulatedAndEtcd } from "./simulated-and-etcd.ts";

const yearly = "0 2 1 1 *";
const ignore = (): void => undefined;

/** Collects the process warnings about duplicates that name `text`. */
function duplicateWarnings(rig: Rig, text: string): string[] {
  const messages: string[] = [];
  const listener = ({ code, message }: Error & { code?: string }): void => {
    if (code === "QUORATE_DUPLICATE_SCHEDULE" && message.includes(text)) messages.push(message);
  };
  process.on("warning", listener);
  rig.after(() => process.off("warning", listener));
  return messages;
}

const succeeded = (rig: Rig, client: Client, name: string, count = 1): Promise<unknown> =>
  rig.until(
    async () =>
      (await client.schedules.get(name).status()).runs.filter(({ status }) => status === "succeeded")
        .length >= count,
  );

onSimulatedAndEtcd("client.schedules", { timeout: 180_000 }, (test) => {
  async function setUp(rig: Rig) {
    const cluster = await rig.start();
    const open = (options: Partial<ClientOptions> = {}) =>
      rig.connect({ endpoints: cluster.endpoints, ...options });
    return { open, admin: await open(), url: cluster.url };
  }

  test("every call works for a user with the prefix, and a reader gets the remedy", async (rig) => {
    const { open, admin } = await setUp(rig);
    const { auth } = admin;
    for (const name of ["root", "app", "reader", "stranger"]) {
      await auth.addUser(name, "secret");
      await auth.addRole(name);
      await auth.grantRole(name, name);
    }
    await auth.grantPermission("app", "readwrite", { prefix: "/quorate/" });
    await auth.grantPermission("reader", "read", { prefix: "/quorate/" });
    await auth.enable();
    const as = (username: string) => open({ credentials: { username, password: "secret" } });
    const [worker, app, reader, stranger] = await Promise.all([
      as("app"),
      as("app"),
      as("reader"),
      as("stranger"),
    ]);
    worker.schedules.handle("mail", ({ argument }) => argument, { keepResult: true });
    await app.schedules.set("stored", new Date(rig.clock.wallNow()), { handler: "mail", argument: 5 });
    await succeeded(rig, app, "stored");
    const started = Promise.withResolvers<AbortSignal>();
    await worker
      .schedule("declared", yearly, ({ signal }) => (started.resolve(signal), once(signal, "abort")))
      .pause();
    const declared = app.schedules.get("declared");
    await declared.resume();
    await declared.runNow();
    const signal = await started.promise;
    assert.equal(await declared.cancel(), true);
    await rig.until(() => signal.aborted);
    await declared.reschedule("0 3 1 1 *");
    const shown = (await reader.schedules.list()).map(({ name, cron, runs }) => [
      name,
      name === "stored" ? runs[0]?.result : cron,
    ]);
    assert.deepEqual(shown, [
      ["declared", "0 3 1 1 *"],
      ["stored", 5],
    ]);
    const denied = {
      code: "permission-denied",
      message: /read and write the keys under coordination.prefix/,
    };
    await assert.rejects(reader.schedules.get("declared").remove(), denied);
    await assert.rejects(reader.schedules.set("new", yearly, { handler: "mail" }), denied);
    await assert.rejects(stranger.schedules.list(), denied);
    const reported = Promise.withResolvers<never>();
    stranger.schedules.handle("mail", () => assert.fail(), { onError: reported.reject });
    await assert.rejects(reported.promise, denied);
    assert.deepEqual([await declared.remove(), await app.schedules.get("stored").remove()], [true, true]);
    assert.deepEqual(await reader.schedules.list(), []);
  });

  test("a user who may read only the declared schedules lists those, with a report", async (rig) => {
    const { open, admin } = await setUp(rig);
    await admin.schedule("declared", yearly, ignore, { onError: ignore }).pause();
    await admin.schedules.set("stored", yearly, { handler: "any" });
    for (const name of ["root", "app"]) {
      await admin.auth.addUser(name, "secret");
      await admin.auth.addRole(name);
      await admin.auth.grantRole(name, name);
    }
    await admin.auth.grantPermission("app", "read", { prefix: "/quorate/schedule/" });
    await admin.auth.enable();
    const reports: string[] = [];
    const client = await open({
      credentials: { username: "app", password: "secret" },
      onEvent: (event) => event.type === "callback-failed" && reports.push(String(event.error)),
    });
    assert.deepEqual(
      (await client.schedules.list()).map(({ name }) => name),
      ["declared"],
    );
    assert.match(reports.join(), /the list of stored schedules cannot use its keys/);
  });

  test("a date runs once for a user with some of the keys, who gets the remedy for the rest", async (rig) => {
    const { open, admin } = await setUp(rig);
    for (const name of ["root", "app"]) {
      await admin.auth.addUser(name, "secret");
      await admin.auth.addRole(name);
      await admin.auth.grantRole(name, name);
    }
    await admin.auth.grantPermission("app", "readwrite", { prefix: "/quorate/schedule/" });
    await admin.auth.enable();
    const root = await open({ credentials: { username: "root", password: "secret" } });
    const reports: string[] = [];
    const app = await open({
      credentials: { username: "app", password: "secret" },
      onEvent: (event) => event.type === "callback-failed" && reports.push(String(event.error)),
    });
    const remedy = /\/quorate\/finished-schedule\/.*let the user read and write/;
    const date = new Date(rig.clock.wallNow());
    let runs = 0;
    const job = (): void => void runs++;
    root.schedule("once", date, job);
    await succeeded(rig, root, "once");
    await root.schedules.get("once").remove();

    const again = app.schedule("once", date, job);
    await rig.until(() => runs + reports.length > 1);
    assert.match(reports.splice(0).join(), remedy);
    await assert.rejects(again.pause(), { code: "permission-denied", message: remedy });
    await again.stop();

    // Its end could not be remembered, so a date does not run even if it is new, or if another user has stored it.
    const later = app.schedule("later", new Date(rig.clock.wallNow() + 3_600_000), job);
    await rig.until(async () => reports.length > 0 || root.get("/quorate/schedule/later/state"));
    assert.match(reports.splice(0).join(), remedy);
    await later.stop();
    await root.auth.grantPermission("app", "readwrite", { prefix: "/quorate/stored-schedule/" });
    await root.schedules.set("stored", date, { handler: "mail" });
    await root.schedules.set("removable", yearly, { handler: "other" });
    const handler = app.schedules.handle("mail", job);
    await rig.until(() => runs + reports.length > 1);
    assert.match(reports.splice(0).join(), remedy);
    await assert.rejects(app.schedules.get("removable").remove(), { message: remedy });
    await handler.stop();
    reports.length = 0;

    await root.auth.grantPermission("app", "readwrite", { prefix: "/quorate/finished-schedule/" });
    app.schedule("once", date, job);
    app.schedule("new", date, ignore);
    await rig.until(() => root.get("/quorate/finished-schedule/new"));
    assert.deepEqual([runs, reports], [1, []]);
  });

  test("a removal reaches a replica that was out of contact, also after the name is declared again", async (rig) => {
    const { open, admin, url } = await setUp(rig);
    const proxy = await rig.proxy(url);
    const away = await open({ endpoints: [proxy.url], coordination: { ttlSeconds: 2 } });
    const schedule = away.schedule("report", yearly, () => assert.fail(), { onError: ignore });
    const candidates = () => admin.count({ prefix: "/quorate/schedule/report/candidate/" });
    await rig.until(async () => (await candidates()) === 1);
    await proxy.stop();
    await rig.until(async () => (await candidates()) === 0);
    await admin.schedules.get("report").remove();
    await admin.schedule("report", yearly, ignore).pause();
    await proxy.start();
    // The replica's watch has passed the removal when a later schedule of its own has run.
    const later = away.schedule("later", yearly, ignore, { delivery: "at-least-once", onError: ignore });
    await rig.until(() => later.runNow().catch(ignore));
    await succeeded(rig, admin, "later");
    await rig.until(async () => (await candidates()) === 1);
    await admin.schedules.get("report").runNow();
    await succeeded(rig, admin, "report");
    assert.deepEqual([(await schedule.status()).runs.length, await candidates()], [1, 1]);
  });

  test("a replica that has not yet seen a removal cannot bring the record back with a pause", async (rig) => {
    const { open, admin, url } = await setUp(rig);
    const proxy = await rig.proxy(url);
    const away = await open({ endpoints: [proxy.url] });
    const schedule = away.schedule("report", yearly, ignore, { onError: ignore });
    await rig.until(async () => (await admin.count({ prefix: "/quorate/schedule/report/" })) === 2);
    await proxy.stop();
    await admin.schedules.get("report").remove();
    await proxy.start();
    const codeOf = (error: unknown) => (error as ClientError).code;
    await rig.until(async () => (await schedule.pause().catch(codeOf)) !== "no-quorum");
    assert.deepEqual(await admin.schedules.list(), []);
    await assert.rejects(schedule.pause(), { code: "not-found" });
  });

  test("a pause that fails after a lost response has an unknown outcome", async (rig) => {
    const { open, admin, url } = await setUp(rig);
    await admin.schedules.set("report", yearly, { handler: "mail" });
    const proxy = await rig.proxy(url);
    // The clock is read for each change, between its read and its write.
    let onChange = ignore;
    const client = await open({
      endpoints: [proxy.url],
      clock: { ...rig.clock, wallNow: () => (onChange(), rig.clock.wallNow()) },
    });
    onChange = () => {
      proxy.cutsLeft = 1;
      onChange = () => {
        throw new ClientError("busy", "the second attempt fails");
      };
    };
    await assert.rejects(client.schedules.get("report").pause(), { code: "busy", outcome: "unknown" });
    assert.equal((await admin.schedules.get("report").status()).isPaused, true);
  });

  test("a date whose record has expired does not run again, and its replicas leave no key", async (rig) => {
    const { open, admin } = await setUp(rig);
    let runs = 0;
    const date = new Date(rig.clock.wallNow());
    const workers = await Promise.all([open(), open()]);
    const [schedule] = workers.map((worker) =>
      worker.schedule("date", date, () => runs++, { delivery: "at-least-once" }),
    );
    await rig.until(async () => (await admin.count({ prefix: "/quorate/schedule/date/" })) >= 3);
    await succeeded(rig, workers[0], "date");
    // A later write of each replica shows that its watch has passed the run.
    for (const [index, worker] of workers.entries()) {
      await worker.schedule(`later-${index}`, yearly, ignore).runNow();
      await succeeded(rig, worker, `later-${index}`);
    }
    await admin.revokeLease((await admin.get("/quorate/schedule/date/state"))?.lease ?? assert.fail());
    await rig.until(async () => (await admin.count({ prefix: "/quorate/schedule/date/" })) === 0);
    assert.deepEqual([runs, (await schedule?.status())?.next], [1, null]);
  });

  test("a stored date whose retry is canceled gets the lease that deletes it", async (rig) => {
    const { admin } = await setUp(rig);
    admin.schedules.handle("fails", () => assert.fail(), { delivery: "at-least-once", onError: ignore });
    await admin.schedules.set("date", new Date(rig.clock.wallNow()), { handler: "fails" });
    const control = admin.schedules.get("date");
    await rig.until(async () => (await control.status()).retries.length > 0);
    await control.pause();
    assert.equal(await control.cancel(), true);
    await rig.until(async () => (await admin.get("/quorate/stored-schedule/date/state"))?.lease !== 0n);
    assert.deepEqual((await control.status()).retries, []);
  });

  test("a retry keeps its argument when the stored schedule gets another", async (rig) => {
    const { admin } = await setUp(rig);
    const seen: unknown[] = [];
    const job = async ({ attempt, argument }: StoredJobContext): Promise<void> => {
      seen.push(argument);
      if (attempt > 1) return;
      await admin.schedules.set("date", new Date(rig.clock.wallNow() + 86_400_000), {
        handler: "mail",
        argument: "tomorrow",
      });
      throw new Error("the first attempt fails");
    };
    admin.schedules.handle("mail", job, { delivery: "at-least-once", onError: ignore });
    await admin.schedules.set("date", new Date(rig.clock.wallNow()), { handler: "mail", argument: "today" });
    await succeeded(rig, admin, "date");
    assert.deepEqual(
      [seen, (await admin.schedules.get("date").status()).argument],
      [["today", "today"], "tomorrow"],
    );
  });

  test("after lost writes, a date that was stored before is skipped, and one that is stored later runs", async (rig) => {
    const { admin } = await setUp(rig);
    const past = new Date(rig.clock.wallNow() - 30_000);
    await admin.schedules.set("before", past, { handler: "mail" });
    const setMs = rig.clock.wallNow();
    await rig.until(() => rig.clock.wallNow() > setMs);
    Client.noteGap(admin, rig.clock.wallNow());
    await admin.schedules.set("after", past, { handler: "mail" });
    admin.schedules.handle("mail", ignore, { onError: ignore });
    await succeeded(rig, admin, "after");
    await rig.until(async () => (await admin.schedules.get("before").status()).runs[0]?.status === "skipped");
  });

  test("the 20,001st stored schedule is rejected, but changes and removals work", async (rig) => {
    const { open, admin } = await setUp(rig);
    const set = (name: string) => admin.schedules.set(name, yearly, { handler: "many" });
    await set("first");
    const { value } = (await admin.get("/quorate/stored-schedule/first/state")) ?? assert.fail();
    const filling = await open();
    // Keys that are no schedules do not count.
    await filling.put("/quorate/stored-schedule/many/candidate/0", "{}");
    const names = Array.from({ length: 19_994 }, (_, index) => `/quorate/stored-schedule/${index}/state`);
    for (let at = 0; at < names.length; at += 100)
      await filling
        .txn()
        .do(...names.slice(at, at + 100).map((key) => op.put(key, value)))
        .commit();
    const setLater = (name: string) => filling.schedules.set(name, yearly, { handler: "many" });
    const writers = [filling, await open(), await open()];
    const results = await Promise.allSettled(
      writers.flatMap(({ schedules }, writer) =>
        Array.from({ length: 7 }, (_, index) =>
          schedules.set(`last-${writer}-${index}`, yearly, { handler: "many" }),
        ),
      ),
    );
    assert.equal(results.filter(({ status }) => status === "fulfilled").length, 5);
    await assert.rejects(setLater("beyond"), { code: "busy", message: /20000 stored schedules.*job queue/ });
    await setLater("first");
    await filling.schedules.get("first").remove();
    await setLater("beyond");
  });

  test("in development, a name that is declared twice is reported, and the later job gets the runs", async (rig) => {
    const { admin } = await setUp(rig);
    const warnings = duplicateWarnings(rig, '"reloaded');
    const ran: string[] = [];
    const names = Array.from({ length: 8 }, (_, index) => `reloaded-${index}`);
    const declare = (version: string) =>
      names.map((name) => admin.schedule(name, yearly, () => ran.push(version)));
    declare("old");
    const later = inDevelopment(() => declare("new"));
    for (const schedule of later) await schedule.runNow();
    for (const name of names) await succeeded(rig, admin, name);
    assert.deepEqual([ran, warnings.length], [names.map(() => "new"), names.length]);
    assert.match(warnings[0] ?? "", /already declared on this client.*replaces the earlier one/);
    await later[0]?.stop();
    await rig.until(
      async () => (await admin.count({ prefix: "/quorate/schedule/reloaded-0/candidate/" })) === 0,
    );
  });

  test("a name that is declared again after its stop is not reported", async (rig) => {
    const { admin } = await setUp(rig);
    const warnings = duplicateWarnings(rig, '"restarted"');
    void admin.schedule("restarted", yearly, ignore).stop();
    await admin.schedule("restarted", yearly, ignore).runNow();
    await succeeded(rig, admin, "restarted");
    assert.deepEqual(warnings, []);
  });

  test("in development, a handler that is declared twice is reported, and replaces the earlier one", async (rig) => {
    const { admin } = await setUp(rig);
    const warnings = duplicateWarnings(rig, '"twice"');
    for (const version of ["old", "new"])
      inDevelopment(() => admin.schedules.handle("twice", () => version, { keepResult: true }));
    await admin.schedules.set("date", new Date(rig.clock.wallNow()), { handler: "twice" });
    await succeeded(rig, admin, "date");
    assert.deepEqual(
      [(await admin.schedules.get("date").status()).runs[0]?.result, warnings.length],
      ["new", 1],
    );
  });

  test("list leaves out a damaged record and reports it, and remove deletes it", async (rig) => {
    const { open, admin } = await setUp(rig);
    const reports: string[] = [];
    const client = await open({
      onEvent: (event) => event.type === "callback-failed" && reports.push(String(event.error)),
    });
    await admin.put("/quorate/stored-schedule/damaged/state", "{");
    await admin.schedules.set("intact", yearly, { handler: "any" });
    assert.deepEqual(
      (await client.schedules.list()).map(({ name }) => name),
      ["intact"],
    );
    assert.match(reports.join(), /schedule "damaged" cannot read the key/);
    assert.equal(await client.schedules.get("damaged").remove(), true);
  });
});
