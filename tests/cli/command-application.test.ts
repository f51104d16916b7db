/**
 * The commands for a running `join()` application, and how they reach its replicas.
 */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { rmSync, writeFileSync } from "node:fs";
import { join as joinPath, resolve } from "node:path";
import { suite, type TestContext, test } from "node:test";
import type { ClusterView } from "@quorate/dashboard";
import { type JoinOptions, join, startServer } from "@quorate/quorate";
import { freePorts, Subprocess, scratch, until } from "@quorate/testkit";
import { handshake } from "@quorate/testkit/fixtures/server/auth-json-server";
import { runCommand, startCommand } from "../support/run-client-command.ts";

const root = resolve(import.meta.dirname, "../..");
const secret = "7c1e9a40b35d48f2a6c08e17d92b5f63";

async function alone(context: TestContext, options = {}) {
  const dataDir = scratch(context);
  const cluster = await join({ dataDir, name: "app", log: { write() {} }, ...options });
  context.after(() => cluster.close());
  const endpoints = `--endpoints=replica://${dataDir}`;
  return { cluster, endpoints, run: (...args: string[]) => runCommand([...args, endpoints]) };
}

/** Three members. `optionsOf` gets a replica's port. */
async function three(context: TestContext, optionsOf = (_port: number): JoinOptions => ({})) {
  const ports = await freePorts(3);
  const dirs = ports.map(() => scratch(context));
  const names = ports.map((port) => `app-${port}`);
  const common = { peers: ports.map((port) => `127.0.0.1:${port}`), expect: 3, secret, host: "127.0.0.1" };
  const replicas = await Promise.all(
    ports.map((port, at) => {
      const options = optionsOf(port);
      const place = options.temporary ? {} : { dataDir: dirs[at] };
      return join({
        ...common,
        ...place,
        bootstrap: "auto",
        port,
        name: names[at],
        log: { write() {} },
        ...options,
      });
    }),
  );
  context.after(() => replicas.forEach((replica) => replica.destroy()));
  return { replicas, names, dirs, common };
}

suite("schedule", { timeout: 60_000 }, () => {
  test("lists runs with their errors, and runs a paused job once", async (context) => {
    const { cluster, run } = await alone(context, { coordination: { prefix: "/shop" } });
    const job = () => Promise.reject(new Error("no \u001b[31mmail"));
    const schedule = cluster.schedule("a/b", "0 0 1 1 *", job, { onError() {} });
    const list = async () =>
      JSON.parse((await run("schedule", "list", "--prefix=/shop", "-w=json")).stdout) as {
        runs: { status: string }[];
      }[];
    await until(async () => (await list()).length === 1);
    assert.equal((await run("schedule", "pause", "a/b", "--prefix=/shop")).stdout, "Paused a/b\n");
    assert.equal((await schedule.status()).isPaused, true);
    await run("schedule", "run", "a/b", "--prefix=/shop");
    await until(async () => (await list())[0]?.runs[0]?.status === "failed");
    const { stdout } = await run("schedule", "list", "--prefix=/shop");
    assert.match(
      stdout,
      /^a\/b +0 0 1 1 \* UTC +paused +failed +[\d.]+ m?s +- +1 of 1 +no \\u001b\[31mmail$/m,
    );
    await run("schedule", "resume", "a/b", "--prefix=/shop");
    assert.equal((await schedule.status()).isPaused, false);
    await schedule.stop();
    assert.match(
      (await run("schedule", "run", "a/b", "--prefix=/shop")).stderr,
      /no running replica has the job/,
    );
  });

  test("shows each run's duration, and the last success", async (context) => {
    const { cluster, run } = await alone(context);
    const past = (slot: number, status: string, tookMs: number) => ({
      ...{ slot, attempt: 1, replica: "web", status, detail: "" },
      ...{ startedAt: slot, endedAt: slot + tookMs },
    });
    const history = [
      past(900_000, "failed", 1_500),
      past(600_000, "lost", 9_000),
      past(0, "succeeded", 180_000),
    ];
    const record = { version: 1, cron: "@manual", timezone: "UTC", cursor: 900_000, next: null, active: [] };
    await cluster.put("/quorate/schedule/mail/state", JSON.stringify({ ...record, history }));
    assert.match(
      (await run("schedule", "list", "mail")).stdout,
      /failed +1\.5 s\n.*lost +-\n.*succeeded +3 min\n/,
    );
    assert.match((await run("schedule", "list")).stdout, /failed +1\.5 s +\d+ days ago +2 of 3/);
    const [row] = JSON.parse((await run("schedule", "list", "-w=json")).stdout) as {
      lastSuccess: string;
      runs: { durationMs: number | null }[];
    }[];
    assert.equal(row?.lastSuccess, "1970-01-01T00:03:00.000Z");
    assert.deepEqual(
      row.runs.map(({ durationMs }) => durationMs),
      [1_500, null, 180_000],
    );
  });

  test("cancels a running job, and a retry that waits", async (context) => {
    const { cluster, run } = await alone(context);
    const started = Promise.withResolvers<AbortSignal>();
    await cluster
      .schedule("slow", "0 0 1 1 *", ({ signal }) => (started.resolve(signal), once(signal, "abort")))
      .pause();
    assert.equal((await run("schedule", "cancel", "slow")).stdout, "slow has no run to cancel\n");
    await run("schedule", "run", "slow");
    const signal = await started.promise;
    assert.equal(
      (await run("schedule", "cancel", "slow", "-w=json")).stdout,
      '{"name":"slow","isCanceled":true}\n',
    );
    await until(async () => /1 +app +canceled/.test((await run("schedule", "list", "slow")).stdout));
    assert.equal((signal.reason as { code: string }).code, "canceled");

    const active = [
      { slot: 1_000, attempt: 2, replica: "web", startedAt: 1_000, lease: null, retryAt: 2_000 },
    ];
    const record = {
      version: 1,
      cron: "0 0 1 1 *",
      timezone: "UTC",
      cursor: 1_000,
      next: null,
      active,
      history: [],
    };
    await cluster.put("/quorate/schedule/retried/state", JSON.stringify(record));
    assert.match((await run("schedule", "list", "retried")).stdout, /01Z +2 +web +waiting to retry/);
    assert.equal((await run("schedule", "cancel", "retried")).stdout, "Canceled the runs of retried\n");
    assert.deepEqual((await cluster.schedules.get("retried").status()).retries, []);
  });

  test("changes a schedule's times, and rejects bad ones", async (context) => {
    const { cluster, run } = await alone(context);
    const ran = Promise.withResolvers<void>();
    const schedule = cluster.schedule("report", "0 0 1 1 *", () => ran.resolve());
    await until(async () => (await run("schedule", "list")).stdout.includes("report"));
    const reschedule = (...args: string[]) => run("schedule", "reschedule", "report", ...args);
    assert.match(
      (await reschedule("0 9 1 7 *", "--timezone=Asia/Tokyo")).stdout,
      /^Rescheduled report to 0 9 1 7 \* Asia\/Tokyo; the next slot is \d+-07-01T00:00:00Z\n$/,
    );
    assert.deepEqual(JSON.parse((await reschedule("@at 2999-01-01T01:00:00+01:00", "-w=json")).stdout), {
      ...{ name: "report", cron: "@at 2999-01-01T00:00:00.000Z", timezone: "Asia/Tokyo" },
      ...{ isPaused: false, next: "2999-01-01T00:00:00.000Z" },
    });
    assert.equal(
      (await reschedule("@manual")).stdout,
      "Rescheduled report to @manual; it runs only on request\n",
    );
    assert.match((await run("schedule", "list")).stdout, /^report +@manual +- /m);
    assert.match(
      (await reschedule("@every 7d from 2999-01-07T09:00+01:00")).stdout,
      /next slot is 2999-01-07T08:00:00Z\n$/,
    );
    for (const [args, code, message] of [
      [["0 0 9 ? * 2"], 128, /TUE in cron, and MON in Quartz/],
      [["@every 1d", "--timezone=Asia/Tokyo"], 128, /two readings/],
      [[], 128, /its times in quotes/],
      [["@every", "90m"], 128, /its times in quotes/],
      [["often"], 128, /"often" is not a cron expression/],
      [["@every 1.5h"], 128, /is not an interval; use whole numbers/],
      [["@daily", "--timezone=Mars"], 128, /"Mars" is not a time zone/],
      [["@at 2001-01-01T00:00:00Z"], 1, /give a later date, or use quorate schedule run\n/],
    ] as const) {
      const result = await reschedule(...args);
      assert.match(result.stderr, message);
      assert.equal(result.code, code);
    }
    assert.equal((await schedule.status()).next?.getUTCFullYear(), 2999);
    await reschedule("@every 1s");
    await ran.promise;
  });

  test("warns of a stored schedule whose times have two readings", async (context) => {
    const { cluster, run } = await alone(context);
    const record = {
      version: 1,
      cron: "0 9 */1 * 5",
      timezone: "UTC",
      cursor: 0,
      next: 0,
      active: [],
      history: [],
      handler: "mail",
    };
    await cluster.put("/quorate/stored-schedule/old/state", JSON.stringify(record));
    for (const args of [[], ["old"]])
      assert.match(
        (await run("schedule", "list", ...args)).stderr,
        /^Warning: old: .*0 9 \*\/1 \* 5.* has two readings/,
      );
  });

  test("removes a declared schedule and a damaged record", async (context) => {
    const { cluster, run } = await alone(context);
    await cluster.schedule("report", "0 0 1 1 *", () => undefined).pause();
    await cluster.put("/quorate/schedule/bad/state", "?");
    const warning = "Warning: the record of the schedule bad cannot be read\n";
    const listed = await run("schedule", "list");
    assert.deepEqual([listed.code, listed.stderr], [0, warning]);
    assert.ok((await run("schedule", "pause", "bad")).stderr.startsWith(warning));
    assert.equal(
      (await run("schedule", "remove", "report")).stdout,
      "Removed report\nA replica that still declares it creates it again at its next start.\n",
    );
    assert.equal(
      (await run("schedule", "remove", "bad", "-w=json")).stdout,
      '{"name":"bad","isRemoved":true}\n',
    );
    await until(async () => (await cluster.schedules.list()).length === 0);
    assert.equal((await run("schedule", "list")).stderr, "There are no schedules under /quorate/schedule/\n");
    for (const args of [
      ["remove", "report"],
      ["cancel", "report"],
      ["reschedule", "report", "@daily"],
    ]) {
      const { code, stderr } = await run("schedule", ...args);
      assert.deepEqual(
        [code, stderr],
        [1, 'Error: there is no schedule "report"; see quorate schedule list\n'],
      );
    }
  });

  test("lists, runs and removes a stored schedule, and prints its result as text", async (context) => {
    const { cluster, run } = await alone(context);
    const handler = "mail\u001b[2J";
    await cluster.schedules.set(
      "digest/7",
      { everyMs: 36_000 * 86_400_000 },
      { handler, argument: { to: "a\u009b" } },
    );
    assert.match((await run("schedule", "run", "digest/7")).stderr, /no running replica has the job/);
    cluster.schedules.handle(handler, ({ argument }) => argument, { keepResult: true });
    await until(async () =>
      /succeeded +[\d.]+ m?s +result: \{"to":"a\\u009b"\}/.test(
        (await run("schedule", "list", "digest/7")).stdout,
      ),
    );
    assert.match(
      (await run("schedule", "list")).stdout,
      /^digest\/7 +mail\\u001b\[2J +@every 36000d +2068-/m,
    );
    const [row] = JSON.parse((await run("schedule", "list", "-w=json")).stdout) as {
      handler: string;
      argument: unknown;
      runs: { result: unknown }[];
    }[];
    assert.deepEqual(
      [row?.handler, row?.argument, row?.runs[0]?.result],
      [handler, { to: "a\u009b" }, { to: "a\u009b" }],
    );
    assert.equal((await run("schedule", "remove", "digest/7")).stdout, "Removed digest/7\n");
    assert.deepEqual(await cluster.schedules.list(), []);
  });

  test("rejects an unknown name, and creates nothing", async (context) => {
    const { cluster, run } = await alone(context);
    for (const verb of ["list", "run", "pause", "resume"]) {
      const { code, stderr } = await run("schedule", verb, "reprot");
      assert.deepEqual(
        [code, stderr],
        [1, 'Error: there is no schedule "reprot"; see quorate schedule list\n'],
      );
    }
    assert.equal(await cluster.count({ prefix: "/quorate/" }), 0);
  });
});

test("holders lists each singleton, permit, election and lock once, with its holder or token", {
  timeout: 60_000,
}, async (context) => {
  const { cluster, run } = await alone(context);
  const singleton = Promise.withResolvers<void>();
  cluster.singleton("consumer", ({ signal }) => (singleton.resolve(), once(signal, "abort")));
  await singleton.promise;
  await cluster.semaphore("pdf", { limit: 2 }).acquire();
  const lock = await cluster.lock("order/1");
  await cluster.campaign("mayor", "alice");
  const rows = JSON.parse((await run("holders", "-w=json")).stdout) as Record<string, string | number>[];
  assert.deepEqual(
    rows.map(({ kind, name, holder }) => `${kind} ${name} ${holder}`),
    ["singleton consumer app", "semaphore pdf app", "lock mayor alice", "lock order/1 "],
  );
  assert.equal(rows[3]?.["fencingToken"], lock.fencingToken);
});

test("holders tells a grant from a request, and a mutex from a semaphore", {
  timeout: 60_000,
}, async (context) => {
  const { cluster, run } = await alone(context);
  type Row = {
    name: string;
    kind: string;
    isMutex: boolean;
    grantedAt: string | null;
    requestedAt: string | null;
  };
  const findRow = async (name: string): Promise<Row | undefined> =>
    (JSON.parse((await run("holders", "-w=json")).stdout) as Row[]).find((row) => row.name === name);
  const rowOf = async (name: string): Promise<Row> => (await findRow(name)) ?? assert.fail(name);
  const cart = cluster.mutex("cart");
  await cluster.put("/quorate/singleton/consumer/1", '{"replica":"former"}');
  await cluster.put("/quorate/semaphore/old/1", '{"replica":"former","weight":1,"limit":1}');
  await cluster.semaphore("single", { limit: 1 }).acquire();
  const first = await cart.acquire();
  const owned = cart.acquire({ owner: "checkout", holdMs: 60_000 });
  cluster.singleton("consumer", () => undefined);
  await until(async () => /consumer +former +1 +unknown[^]*cart +app +1/.test((await run("holders")).stdout));
  assert.match(
    (await run("holders")).stdout,
    /^mutex +cart +app +1 +at most [\d.]+ m?s ago .*\nmutex +old +former +0 +unknown .*\nsemaphore +single +app/m,
  );
  const { kind, isMutex, grantedAt } = await rowOf("cart");
  assert.deepEqual([kind, isMutex, grantedAt], ["semaphore", true, null]);

  const freed = new Date().toISOString();
  await first.release();
  await cluster.delete("/quorate/singleton/consumer/1");
  await owned;
  const granted = (await rowOf("cart")).grantedAt ?? "";
  assert.ok(granted >= freed, granted);
  await until(async () => ((await rowOf("consumer")).grantedAt ?? "") >= freed);
  await cart.extend({ owner: "checkout", holdMs: 120_000 });
  await cart.acquire({ owner: "checkout", holdMs: 180_000 });
  assert.equal((await rowOf("cart")).grantedAt, granted);

  // The member may take its first sample of the revision only now, and it reuses a search for locks for one second.
  await until(async () => {
    await using _ = await cluster.lock("order");
    const locked = new Date().toISOString();
    const requestedAt = (await findRow("order"))?.requestedAt ?? null;
    assert.ok((requestedAt ?? "") <= locked);
    return requestedAt !== null;
  });
});

test("holders names the owner of a mutex, and revoking its lease frees it", {
  timeout: 60_000,
}, async (context) => {
  const { cluster, run } = await alone(context);
  await cluster.mutex("cart/1").acquire({ owner: "checkout-7", holdMs: Number.POSITIVE_INFINITY });
  assert.match((await run("holders")).stdout, /^mutex +cart\/1 +owner checkout-7 +0 +[\d.]+ m?s ago/m);
  const [row] = JSON.parse((await run("holders", "-w=json")).stdout) as Record<string, string>[];
  assert.deepEqual([row?.["holder"], row?.["owner"]], ["app", "checkout-7"]);
  await run("lease", "revoke", row?.["lease"] ?? "");
  assert.equal(await cluster.mutex("cart/1").isLocked(), false);
});

suite("lock and elect beside an application", { timeout: 60_000 }, () => {
  const isPrinted = (text: string): boolean => text.includes("/") && text.endsWith("\n");

  test("lock excludes the mutex, the semaphore and the lock of its name", async (context) => {
    const { cluster, endpoints } = await alone(context, { coordination: { prefix: "/shop" } });
    const command = startCommand(["lock", "a/b", endpoints]);
    context.after(() => command.interrupt());
    await command.printed(isPrinted);
    assert.equal(await cluster.mutex("a/b").tryAcquire(), null);
    await assert.rejects(cluster.semaphore("a/b", { limit: 5 }).acquire({ waitMs: 0 }), { code: "busy" });
    await assert.rejects(cluster.lock("a/b", { waitMs: 0 }), { code: "lock-timeout" });
    command.interrupt();
    assert.equal((await command.result).code, 0);
    assert.equal(await cluster.count({ prefix: "/shop/semaphore/" }), 0);
  });

  for (const first of ["mutex", "lock"] as const)
    test(`lock waits for a ${first}, with a token below those of later requests`, async (context) => {
      const { cluster, endpoints } = await alone(context);
      const take = { mutex: () => cluster.mutex("job").acquire(), lock: () => cluster.lock("job") };
      const queued = (prefix: string, count: number) =>
        until(async () => (await cluster.count({ prefix })) === count);
      const holder = await take[first]();
      const command = startCommand(["lock", "job", "-w=json", endpoints]);
      context.after(() => command.interrupt());
      await queued("job/", first === "lock" ? 2 : 1);
      let granted = 0;
      const isHeld = command.printed((text) => text.endsWith("\n")).then(() => granted++);
      const later = [take.mutex(), take.lock()].map((taking) => taking.finally(() => granted++));
      await queued("job/", first === "lock" ? 3 : 2);
      await queued("/quorate/semaphore/job/", first === "mutex" ? 3 : 2);
      assert.equal(granted, 0);
      await holder.release();
      await isHeld;
      assert.equal(granted, 1);
      command.interrupt();
      const token = (JSON.parse((await command.result).stdout) as { fencing_token: number }).fencing_token;
      assert.ok(token > holder.fencingToken);
      for (const next of await Promise.all(later)) {
        assert.ok(next.fencingToken > token);
        await next.release();
      }
    });

  test("lock that is interrupted while it waits for a mutex leaves no key", async (context) => {
    const { cluster, endpoints } = await alone(context);
    await cluster.mutex("job").acquire({ owner: "checkout-7", holdMs: 60_000 });
    const command = startCommand(["lock", "job", endpoints]);
    await until(async () => (await cluster.count({ prefix: "/quorate/semaphore/job/" })) === 2);
    command.interrupt();
    assert.match((await command.result).stderr, /interrupted while waiting/);
    assert.equal(await cluster.count({ prefix: "/quorate/semaphore/job/" }), 1);
    assert.equal(await cluster.count({ prefix: "job/" }), 0);
  });

  test("lock is lost when its mutex is released by force", async (context) => {
    const { cluster, endpoints } = await alone(context);
    const command = startCommand(["lock", "job", endpoints]);
    context.after(() => command.interrupt());
    await command.printed(isPrinted);
    assert.equal(await cluster.mutex("job").forceRelease(), true);
    assert.match((await command.result).stderr, /the lock is lost/);
  });

  test("lock and elect name the permission that they lack", async (context) => {
    const { run } = await alone(context);
    for (const line of [
      ...["user add root:password", "user grant-role root root", "user add cron:password", "role add jobs"],
      ...["role grant-permission jobs readwrite jobs/ --prefix", "user grant-role cron jobs", "auth enable"],
    ])
      await run(...line.split(" "));
    const user = "--user=cron:password";
    assert.match((await run("lock", "jobs/a", user)).stderr, /"\/quorate\/semaphore\/jobs%2Fa\/"/);
    assert.match((await run("elect", "jobs/a", "me", user)).stderr, /"\/quorate\/singleton\/jobs%2Fa\/"/);
  });

  test("elect keeps a singleton of its name waiting, and is rejected beside one", async (context) => {
    const { cluster, run, endpoints } = await alone(context);
    const command = startCommand(["elect", "consumer", "me", endpoints]);
    context.after(() => command.interrupt());
    await command.printed(isPrinted);
    const singleton = cluster.singleton("consumer", () => undefined);
    assert.equal((await singleton.holder()).replica, "quorate elect");
    command.interrupt();
    await until(() => singleton.isActive);
    for (const argument of ["me", "--listen"]) {
      const { code, stderr } = await run("elect", "consumer", argument);
      assert.match(stderr, /an election or the application's singleton.*\n.*quorate holders/s);
      assert.equal(code, 128);
    }
    await cluster.campaign("consumer", "10.0.0.1");
    const listener = startCommand(["elect", "consumer", "--listen", endpoints]);
    await listener.printed((text) => text.endsWith("10.0.0.1\n"));
    listener.interrupt();
    await listener.result;
  });
});

suite("map", { timeout: 60_000 }, () => {
  test("sets an entry that the application sees, and keeps its lifetime", async (context) => {
    const { cluster, run, endpoints } = await alone(context);
    const map = await cluster.map("limits", { ttlSeconds: 600 });
    await map.set("api/v1", { max: 1 });
    await runCommand(["map", "set", "limits", "api/v1", endpoints], { stdin: '\ufeff{ "max": 2 }\r\n' });
    await map.sync();
    assert.deepEqual(map.get("api/v1"), { max: 2 });
    assert.notEqual((await cluster.get("/quorate/map/limits/api/v1"))?.lease, 0n);
    assert.equal((await run("map", "get", "limits", "api/v1")).stdout, '{"max":2}\n');
    assert.equal((await run("map", "get", "limits", "-w=json")).stdout, '{"api/v1":{"max":2}}\n');
    assert.match((await run("map", "get")).stdout, /^limits +1$/m);
    assert.equal((await run("map", "get", "limits", "other")).code, 1);
  });

  test("deletes one entry, and reports one that is missing", async (context) => {
    const { cluster, run } = await alone(context, { coordination: { prefix: "/shop" } });
    const map = await cluster.map("limits/eu");
    for (const key of ["api", "api/v1", "web"]) await map.set(key, { max: 1 });
    assert.deepEqual(await run("map", "delete", "limits/eu", "api"), { code: 0, stdout: "OK\n", stderr: "" });
    assert.equal(
      (await run("map", "delete", "limits/eu", "web", "-w=json")).stdout,
      '{"key":"web","previous":{"max":1}}\n',
    );
    for (const [args, message] of [
      [["limits/eu", "api"], /the map "limits\/eu" has no entry "api"/],
      [["limits", "eu/api/v1"], /has no entry/],
      [["limits/eu"], /give a map's name and a key/],
      [["limits/eu", ""], /give a map's name and a key/],
      [["limits/eu", "api/v1", "web"], /give a map's name and one key/],
    ] as const) {
      const { code, stderr } = await run("map", "delete", ...args);
      assert.match(stderr, message);
      assert.notEqual(code, 0);
    }
    await map.sync();
    assert.deepEqual([...map.keys()], ["api/v1"]);
  });

  test("no command makes a flag vanish, or changes its type by accident", async (context) => {
    const { cluster, run, endpoints } = await alone(context);
    const flags = await cluster.map("flags");
    await flags.set("beta", false);
    const key = "/quorate/map/flags/beta";
    const setFrom = (stdin: string) => runCommand(["map", "set", "flags", "beta", endpoints], { stdin });
    for (const [result, message] of [
      [await run("map", "set", "flags", "beta", "on"), /not JSON: .*'o'.*quotes inside the shell's/],
      [await setFrom('{\n  "a": 1,\n}\n'), /not JSON: [^;]*line 3 column 1[^;]*$/],
      [await setFrom("```json\n{}\n```\n"), /not JSON: Unexpected token '`'.* is not valid JSON\n/],
      [await setFrom("\n"), /not JSON: it is empty\n/],
      [
        await run("map", "set", "flags", "beta", '"true"'),
        /is a boolean, and the new value is a string; add --force/,
      ],
      [await run("map", "set", "flags", "ids", "[1234567890123456789]"), /too large for an exact number/],
      [await run("put", key, "on"), /values must be JSON/],
      [await runCommand(["txn", endpoints], { stdin: `\nput ${key} on\n\n\n` }), /values must be JSON/],
    ] as const) {
      assert.match(result.stderr, message);
      assert.notEqual(result.code, 0);
    }
    await flags.sync();
    assert.equal(flags.get("beta"), false);
    assert.match((await run("put", "/shop/map/flags/beta", "on")).stderr, /^Warning: the value is not JSON/);
    await run("map", "set", "flags", "beta", '"half"', "--force");
    await flags.sync();
    assert.equal(flags.get("beta"), "half");
    await cluster.put("/quorate/map/damaged/beta", "on");
    assert.match((await run("map", "set", "damaged", "beta", "true")).stderr, /not exact JSON; add --force/);
    await run("map", "set", "damaged", "beta", "true", "--force");
    assert.equal((await cluster.get("/quorate/map/damaged/beta"))?.text(), "true");
  });

  test("put and map know the application's prefix", async (context) => {
    const { cluster, run } = await alone(context, { clientPort: 0, coordination: { prefix: "/shop" } });
    await (await cluster.map("flags")).set("beta", false);
    assert.match((await run("put", "/shop/map/flags/beta", "on")).stderr, /^Error: .*values must be JSON/);
    assert.equal((await run("map", "get", "flags", "beta")).stdout, "false\n");
    const viaPort = await runCommand(["map", "get", "flags", "beta", `--endpoints=${cluster.urls[0]}`]);
    assert.equal(viaPort.stdout, "false\n");
  });
});

suite("the private socket", { timeout: 300_000 }, () => {
  test("needs a login if authentication is enabled", async (context) => {
    const { cluster, run } = await alone(context);
    await cluster.put("key", "private");
    for (const line of ["user add root:password", "user grant-role root root", "auth enable"])
      await run(...line.split(" "));
    assert.match((await run("get", "key")).stderr, /user name is empty/);
    assert.equal((await run("get", "key", "--user=root:password")).stdout, "key\nprivate\n");
    assert.deepEqual(await run("holders", "--user=root:password"), {
      code: 0,
      stdout: "",
      stderr: "Nothing is held\n",
    });
  });

  test("carries the dashboard, but only with its token, and not for a foreign page", async (context) => {
    const { cluster, endpoints } = await alone(context);
    const [port] = await freePorts(1);
    const origin = `http://127.0.0.1:${port}`;
    const command = startCommand(["dashboard", `--port=${port}`, endpoints]);
    context.after(() => command.interrupt());
    let token = "";
    await command.printed((text) => {
      token = /#token=([\da-f]{32})\n$/.exec(text)?.[1] ?? "";
      return text === `${origin}/dashboard#token=${token}\n`;
    });
    const own = { "quorate-dashboard-token": token };
    const put = async (headers: Record<string, string>) =>
      (await fetch(`${origin}/v3/kv/put`, { method: "POST", body: '{"key":"YQ=="}', headers })).status;
    const wrong = { "quorate-dashboard-token": token.slice(1) };
    for (const headers of [{}, wrong, { authorization: token }, { ...own, origin: "http://example.com" }])
      assert.equal(await put(headers), 403);
    for (const path of ["/", "/metrics", "/health", "/debug/vars", "/nodes", "/dashboard/cluster"]) {
      assert.equal((await fetch(origin + path)).status, 403, path);
      assert.equal((await fetch(origin + path, { headers: own })).status, 200, path);
    }
    assert.equal(await handshake(`${origin}/v3/watch`, {}), 403);
    const overGrpc = await runCommand(["put", "a", "1", `--endpoints=${origin}`, "--command-timeout=1s"]);
    assert.notEqual(overGrpc.code, 0);
    assert.equal(await cluster.get("a"), null);
    assert.equal(await put(own), 200);
    assert.notEqual(await cluster.get("a"), null);
    assert.ok(!(await (await fetch(`${origin}/dashboard`)).text()).includes(token));
    assert.match(
      (await runCommand(["dashboard", `--port=${port}`, endpoints])).stderr,
      /choose another --port/,
    );
    command.interrupt();
    assert.equal((await command.result).code, 0);
  });

  test("dashboard moves to a replica of the same cluster that serves the page, and keeps its access rules", async (context) => {
    const ownNames = ["first", "hidden", "next"];
    const { replicas, dirs } = await three(context, () => {
      const name = ownNames.shift();
      return { name, server: { dashboard: name !== "hidden" } };
    });
    await alone(context, { name: "next" });
    const endpoints = `--endpoints=replica://${dirs[0]}`;
    for (const line of ["user add root:secret", "auth enable"])
      assert.equal((await runCommand([...line.split(" "), endpoints])).code, 0, line);
    const [port] = await freePorts(1);
    const command = startCommand(["dashboard", `--port=${port}`, endpoints, "--user=root:secret"]);
    context.after(() => command.interrupt());
    let token = "";
    await command.printed((text) => (token = /#token=(\w+)\n/.exec(text)?.[1] ?? "") !== "");
    const send = (path: string, headers: Record<string, string>, body?: string) =>
      fetch(`http://127.0.0.1:${port}${path}`, {
        headers,
        ...(body !== undefined && { method: "POST", body }),
      });
    const own = { "quorate-dashboard-token": token };
    const login = await send("/v3/auth/authenticate", own, '{"name":"root","password":"secret"}');
    const root = { ...own, authorization: ((await login.json()) as { token: string }).token };
    const servedBy = async (): Promise<string | undefined> => {
      const { self, members } = (await (await send("/dashboard/cluster", root)).json()) as ClusterView;
      return members.find(({ id }) => id === self)?.name;
    };
    assert.equal(await servedBy(), "first");

    await replicas[0]?.close();
    assert.deepEqual(await Promise.all([servedBy(), servedBy()]), ["next", "next"]);
    await command.reported((text) => text.endsWith("first does not respond. Using replica://next\n"));
    const rejected = [{ authorization: root.authorization }, own, { ...root, origin: "http://example.com" }];
    const responses = await Promise.all(
      rejected.map((headers) => send("/v3/kv/range", headers, '{"key":"YQ=="}')),
    );
    assert.deepEqual(
      responses.map(({ status }) => status),
      [403, 400, 403],
    );

    replicas[2]?.destroy();
    await until(() =>
      send("/dashboard/cluster", root).then(
        () => false,
        () => true,
      ),
    );
    await assert.rejects(servedBy(), /fetch failed/);
    await command.reported((text) => text.includes("no other replica of its cluster serves a dashboard"));
  });

  test("dashboard does not serve another application that takes over its replica's directory", async (context) => {
    const [port, ...peerPorts] = await freePorts(3);
    const dataDir = scratch(context);
    const start = (peerPort = 0) =>
      join({
        ...{ dataDir, name: "app", secret, host: "127.0.0.1", expect: 1, bootstrap: "auto" },
        port: peerPort,
        peers: `127.0.0.1:${peerPort}`,
        log: { write() {} },
      });
    await using first = await start(peerPorts[0]);
    const command = startCommand(["dashboard", `--port=${port}`, `--endpoints=replica://${dataDir}`]);
    context.after(() => command.interrupt());
    let token = "";
    await command.printed((text) => (token = /#token=(\w+)\n/.exec(text)?.[1] ?? "") !== "");
    const read = () =>
      fetch(`http://127.0.0.1:${port}/dashboard/cluster`, { headers: { "quorate-dashboard-token": token } });
    assert.equal((await read()).status, 200);
    await first.close();
    rmSync(dataDir, { recursive: true });
    await using _ = await start(peerPorts[1]);
    await assert.rejects(read(), /fetch failed/);
  });

  test("reaches every member, and reports one that has stopped", async (context) => {
    const { replicas, names, dirs } = await three(context);
    const run = (...args: string[]) => runCommand([...args, `--endpoints=replica://${dirs[0]}`]);
    const { stdout } = await run("doctor");
    for (const name of names) assert.match(stdout, new RegExp(`^ {2}${name} +app-\\d+ .* ms `, "m"));
    assert.match((await run("verify")).stdout, /All members hold the same data/);
    assert.equal((await run("endpoint", "health", "--cluster")).code, 0);
    await replicas[2]?.close();
    const health = await run("endpoint", "health", "--cluster", "--command-timeout=1s");
    assert.deepEqual(
      [health.code, health.stderr],
      [1, `Error: unhealthy cluster: check replica://${names[2]}\n`],
    );
  });

  test("of a replica without data leads to every member", async (context) => {
    const { names, common } = await three(context, () => ({ expect: 1, temporary: true }));
    const [port] = await freePorts(1);
    const name = `client-${port}`;
    await using client = await join({
      ...common,
      expect: 1,
      temporary: true,
      port,
      name,
      log: { write() {} },
    });
    assert.equal(client.status().role, "client");
    const { stdout } = await runCommand(["endpoint", "health", "--cluster", `--endpoints=replica://${name}`]);
    assert.deepEqual(stdout.match(/app-\d+(?= is healthy)/g)?.toSorted(), names.toSorted());
  });

  test("of a replica that waits for others says what it waits for", async (context) => {
    const [port, other] = await freePorts(2);
    const dataDir = scratch(context);
    const stop = new AbortController();
    const options = {
      peers: `127.0.0.1:${other}`,
      secret,
      host: "127.0.0.1",
      expect: 3,
      port,
      dataDir,
      log: { write() {} },
      signal: stop.signal,
    };
    const joining = join(options).catch(() => undefined);
    context.after(() => (stop.abort(), joining));
    const get = () => runCommand(["map", "get", `--endpoints=replica://${dataDir}`]);
    await until(async () =>
      /reaches no member: no cluster was found\. If this is the first start[^;]*;[^;]*;[^;]*ECONNREFUSED [\d.:]+\n/.test(
        (await get()).stderr,
      ),
    );
  });

  test("is not used for --cluster of another application whose members have the same names", async (context) => {
    const server = { advertiseClientUrls: ["http://127.0.0.1:1"] };
    const named = (extra: object) => {
      const names = ["a", "b", "c"];
      return () => ({ name: names.shift(), ...extra });
    };
    await three(context, named({}));
    const { replicas } = await three(context, named({ clientPort: 0, server }));
    await replicas[2]?.close();
    const args = [
      "endpoint",
      "health",
      "--cluster",
      "--command-timeout=1s",
      `--endpoints=${replicas[0]?.urls[0]}`,
    ];
    assert.equal((await runCommand(args)).stderr, "Error: unhealthy cluster: check replica://c\n");
  });

  test("serves --cluster if all members advertise one client URL", async (context) => {
    const server = { advertiseClientUrls: ["http://127.0.0.1:1"] };
    const { replicas, names } = await three(context, () => ({ clientPort: 0, server }));
    const { stdout, code } = await runCommand([
      "endpoint",
      "health",
      "--cluster",
      `--endpoints=${replicas[0]?.urls[0]}`,
    ]);
    assert.deepEqual([code, stdout.match(/app-\d+/g)?.toSorted()], [0, names.toSorted()]);
  });
});

test("--cluster notices a stopped server whose client URL is that of another", {
  timeout: 60_000,
}, async (context) => {
  const ports = await freePorts(6);
  const urls = ports.map((port) => `http://127.0.0.1:${port}`);
  const servers = await Promise.all(
    [0, 1, 2].map((at) =>
      startServer({
        ...{ name: `server-${ports[at]}`, dataDir: scratch(context), bootstrapExpect: 3 },
        join: ports.slice(3).map((port) => `127.0.0.1:${port}`),
        ...{ listenClientUrls: urls.slice(at, at + 1), advertiseClientUrls: urls.slice(0, 1) },
        ...{ listenPeerUrls: urls.slice(at + 3, at + 4), advertisePeerUrls: urls.slice(at + 3, at + 4) },
      }),
    ),
  );
  context.after(() => Promise.all(servers.map((server) => server.stop())));
  const run = (...args: string[]) => runCommand([...args, "--cluster", `--endpoints=${urls[0]}`]);
  await until(async () => (await run("endpoint", "health")).code === 0);
  assert.match((await run("doctor")).stdout, /collect +open \/dashboard at this endpoint/);
  await servers[2]?.stop();
  await until(async () => (await run("endpoint", "health")).stderr.endsWith(`check server-${ports[2]}\n`));
});

const isolated = ["--user", "--map-root-user", "--net"];
const cannotIsolate =
  spawnSync("unshare", [...isolated, "ip", "link", "set", "lo", "up"]).status !== 0 &&
  "needs unshare, ip and the permission to create a network namespace";

test("without --endpoints, a command uses a server, or else the only application in its directory", {
  timeout: 120_000,
  skip: cannotIsolate,
}, async (context) => {
  const folder = scratch(context);
  const from = (path: string): string => JSON.stringify(joinPath(root, path));
  writeFileSync(
    joinPath(folder, "program.mjs"),
    `import { join, startServer } from ${from("packages/quorate/src/index.ts")};
    import { runCommand, startCommand } from ${from("tests/support/run-client-command.ts")};
    const show = ({ code, stdout, stderr }) => console.log(JSON.stringify([code, stdout, stderr.split("\\n").at(-2)]));
    const app = await join({ name: "shop", dataDir: "shop" });
    await app.put("where", "application");
    show(await runCommand(["get", "where", "--command-timeout=1s"]));
    show(await runCommand(["get", "where", "--command-timeout=1s", "--endpoints=127.0.0.1:2379"]));

    process.chdir("shop");
    show(await runCommand(["get", "where", "--command-timeout=1s"]));
    const refused = [await runCommand(["map", "set", "flags", "beta", "true", "--command-timeout=1s"])];
    const foreign = await runCommand(["get", "where", "--endpoints=replica://"]);
    process.chdir("..");
    for (const args of [["del", "where"], ["endpoint", "health"]])
      refused.push(await runCommand([...args, "--command-timeout=1s"], { isTerminal: true }));

    const early = startCommand(["put", "where", "server", "--command-timeout=60s"]);
    const waiting = startCommand(["get", "where", "--command-timeout=60s"]);
    await early.reported((text) => text.includes("add --endpoints"));
    await waiting.reported((text) => text.includes("Waiting"));
    const server = await startServer({ dataDir: "server" });
    await early.result;
    const waited = await waiting.result;
    show(await runCommand(["get", "where", "--endpoints=127.0.0.1:2379"]));
    console.log((await app.get("where")).text());
    await server.stop();

    await join({ name: "blog" });
    show(await runCommand(["map", "set", "flags", "beta", "true"]));
    console.log(refused.map(({ code, stderr }) => code !== 0 && stderr.includes("add --endpoints replica://")).join());
    console.log([waited.code, waited.stdout.includes("application")].join());
    console.log([refused[0], foreign].map(({ stderr }) => stderr.includes(JSON.stringify(process.cwd()))).join());
    process.exit();`,
  );
  const script = `ip link set lo up && exec "$0" program.mjs`;
  const options = { cwd: folder, env: { ...process.env, TMPDIR: folder }, test: context };
  const program = new Subprocess(["unshare", ...isolated, "sh", "-c", script, process.execPath], options);
  await program.ended;
  const [viaReplica, given, elsewhere, viaServer, inApplication, ambiguous, refused, waited] = program.stdout;
  assert.equal(
    viaReplica,
    JSON.stringify([0, "where\napplication\n", "Using replica://shop"]),
    program.output,
  );
  assert.match(given ?? "", /ECONNREFUSED 127.0.0.1:2379/);
  assert.match(elsewhere ?? "", /ECONNREFUSED 127.0.0.1:2379/);
  assert.equal(viaServer, JSON.stringify([0, "where\nserver\n", null]));
  assert.equal(inApplication, "application");
  assert.equal(program.stdout[8], "true,true", "an application of another directory is named");
  assert.deepEqual([refused, waited], ["true,true,true", "0,false"]);
  assert.match(ambiguous ?? "", /^\[2,""," {2}--endpoints replica:\/\/\/.* # (?:shop|blog)"\]$/);
});

test("without --endpoints, a command does not choose between an application and another cluster's server", {
  timeout: 120_000,
  skip: cannotIsolate,
}, async (context) => {
  const folder = scratch(context);
  const from = (path: string): string => JSON.stringify(joinPath(root, path));
  writeFileSync(
    joinPath(folder, "program.mjs"),
    `import { join, startServer } from ${from("packages/quorate/src/index.ts")};
    import { runCommand } from ${from("tests/support/run-client-command.ts")};
    const outcomes = {};
    const attempt = async (where, ...lines) => {
      for (const line of lines) {
        const { code, stderr } = await runCommand(line.split(" "));
        const namesBoth = /--endpoints 127.0.0.1:2379 [^]*--endpoints replica:\\S+shop /.test(stderr);
        outcomes[where + ": " + line] = code === 0 ? "done" : namesBoth ? "rejected" : stderr;
      }
    };
    const server = await startServer({ dataDir: "server" });
    const app = await join({ name: "shop", dataDir: "shop" });
    await attempt("here", "map set flags a 1", "schedule pause report", "holders", "put a 1", "lock a -- true");
    await attempt("here", "doctor", "endpoint status", "member list", "snapshot save copy", "defrag");
    process.chdir("server");
    await attempt("elsewhere", "map set flags a 1", "holders", "put a 1");
    process.chdir("..");
    await attempt("named", "map set flags a 1 --endpoints=127.0.0.1:2379", "put a 1 --endpoints=replica://");
    await Promise.all([server.stop(), app.close()]);
    await join({ name: "blog", dataDir: "blog", clientPort: 2379 });
    await attempt("own port", "map set flags a 1", "put a 1");
    console.log(JSON.stringify(outcomes));
    process.exit();`,
  );
  const script = `ip link set lo up && exec "$0" program.mjs`;
  const options = { cwd: folder, env: { ...process.env, TMPDIR: folder }, test: context };
  const program = new Subprocess(["unshare", ...isolated, "sh", "-c", script, process.execPath], options);
  await program.ended;
  assert.equal(program.stdout.length, 1, program.output);
  assert.deepEqual(JSON.parse(program.stdout[0] ?? ""), {
    "here: map set flags a 1": "rejected",
    "here: schedule pause report": "rejected",
    "here: holders": "rejected",
    "here: put a 1": "rejected",
    "here: lock a -- true": "rejected",
    "here: doctor": "rejected",
    "here: endpoint status": "rejected",
    "here: member list": "rejected",
    "here: snapshot save copy": "rejected",
    "here: defrag": "rejected",
    "elsewhere: map set flags a 1": "rejected",
    "elsewhere: holders": "rejected",
    "elsewhere: put a 1": "done",
    "named: map set flags a 1 --endpoints=127.0.0.1:2379": "done",
    "named: put a 1 --endpoints=replica://": "done",
    "own port: map set flags a 1": "done",
    "own port: put a 1": "done",
  });
});
