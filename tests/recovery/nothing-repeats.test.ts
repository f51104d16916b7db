/** After a restore without further flags, no fencing token, number of a counter or at-most-once slot repeats. */

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { type Client, connect } from "@quorate/client";
import { AlarmType } from "@quorate/store";
import { scratch, until } from "@quorate/testkit";
import { onlyMember } from "@quorate/testkit/fixtures/processes";
import { runCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";

const options = { timeout: 60_000 };
const unraised = { code: "failed-precondition", isTransient: false, message: /raise the counter/ };

/** One member, whose backup is restored at the same address. */
async function setUp(context: TestContext) {
  const dir = scratch(context);
  const { flags, client: url, peer } = await onlyMember(dir);
  let server = await serveHere(context, flags);
  const succeed = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await runCommand(args);
    assert.equal(code, 0, stderr);
    return stdout;
  };
  const restart = async (between = (): Promise<unknown> => Promise.resolve()): Promise<void> => {
    await server.stop();
    await between();
    server = await serveHere(context, flags);
  };
  return {
    url,
    restart,
    succeed,
    raise: (...args: string[]) => succeed("counter", "raise", ...args, "--endpoints", url),
    exportKeys: () => succeed("export", join(dir, "keys.jsonl"), "--endpoints", url),
    /** Resolves to the warnings. */
    async importKeys(mode: string): Promise<string> {
      const source = ["--file", join(dir, "keys.jsonl"), "--on-conflict", mode];
      const { code, stderr } = await runCommand(["import", ...source, "--endpoints", url]);
      assert.equal(code, 0, stderr);
      return stderr;
    },
    startEmpty: () => restart(async () => rmSync(join(dir, "a"), { recursive: true })),
    raiseAlarm: (alarm: number) =>
      server.storeMember.execute({ kind: "alarm", action: 1, memberId: 1n, alarm }),
    async connect(prefix = "/quorate/"): Promise<Client> {
      const client = await connect({ endpoints: [url], coordination: { prefix } });
      context.after(() => client.close());
      return client;
    },
    save: (...more: string[]) =>
      succeed("snapshot", "save", join(dir, "backup.db"), "--endpoints", url, ...more),
    restore: (...more: string[]) =>
      restart(() => {
        rmSync(join(dir, "a"), { recursive: true });
        return succeed(
          ...["snapshot", "restore", join(dir, "backup.db"), "--name", "a", "--data-dir", join(dir, "a")],
          ...["--initial-cluster", `a=${peer}`, "--initial-advertise-peer-urls", peer, ...more],
        );
      }),
  };
}

async function tokenOf(client: Client): Promise<number> {
  const token = await client.mutex("report").run(({ fencingToken }) => fencingToken);
  await client.close();
  return token;
}

test(
  "tokens keep rising when one backup is restored twice, and a restart skips nothing",
  options,
  async (context) => {
    const site = await setUp(context);
    assert.ok((await tokenOf(await site.connect())) < 10);
    await site.save();
    let last = await tokenOf(await site.connect());
    for (let round = 0; round < 2; round++) {
      await site.restore();
      const token = await tokenOf(await site.connect());
      assert.ok(token > last && token < Date.now() * 1000 + 10, `${token} after ${last}`);
      last = token;
    }
    await site.restart();
    assert.ok((await tokenOf(await site.connect())) < last + 10);
    const response = await fetch(`${site.url}/v3/kv/range`, { method: "POST", body: '{"key":"YQ=="}' });
    assert.doesNotMatch(await response.text(), /lost/i);
  },
);

for (const [title, flags] of [
  ["after a restore without flags, next() rejects until the counter is raised", []],
  ["after a restore with a bump of 0, next() rejects until the counter is raised", ["--bump-revision", "0"]],
] as const)
  test(title, options, async (context) => {
    const site = await setUp(context);
    const [running, other] = [(await site.connect()).counter("ids"), (await site.connect()).counter("ids")];
    assert.equal(await running.next({ batchSize: 2 }), 1);
    await site.save();
    assert.equal(await other.next(), 3);
    await site.restore(...flags);
    assert.equal(await running.next(), 2);
    // This process still knows the restored value, so its comparison holds.
    await assert.rejects(running.next(), unraised);
    assert.equal(await running.add(0), 2);
    await site.restart();
    const client = await site.connect();
    await assert.rejects(client.counter("ids").next(), unraised);
    assert.equal(await client.counter("ids").add(), 3);
    await client.put("/quorate/counter/ids", "4");
    await assert.rejects(client.counter("ids").next(), unraised);
    assert.equal(await client.counter("ids").raise(5000), 5000);
    assert.equal(await client.counter("ids").raise(10), 5000);
    assert.equal(await client.counter("ids").next(), 5001);
    assert.equal(await running.next(), 6001);
  });

test(
  "counters that restored data lack reject until they get a floor, after each restore",
  options,
  async (context) => {
    const site = await setUp(context);
    const next = async (name: string, prefix?: string) => (await site.connect(prefix)).counter(name).next();
    const client = await site.connect();
    await next("kept");
    await site.save();
    assert.deepEqual([await next("lost"), await next("lost", "/other/")], [1, 1]);
    await site.restore();
    await assert.rejects(next("lost"), { ...unraised, message: /does not exist.*raise --missing NUMBER$/ });
    assert.equal(await client.counter("added").add(), 1);
    await assert.rejects(next("added"), unraised);

    assert.match(
      await site.raise("--missing", "5000"),
      /missing counters under \/quorate\/ continue above 5000/,
    );
    assert.deepEqual([await next("lost"), await next("lost"), await next("added")], [5001, 6001, 5001]);
    assert.equal(await client.counter("total").add(), 1);
    await assert.rejects(next("kept"), unraised);
    await assert.rejects(next("lost", "/other/"), { message: /--missing NUMBER --prefix \/other\/$/ });
    await site.raise("lost", "2000", "--prefix", "/other/");
    await site.raise("kept", "3000");
    assert.deepEqual([await next("lost", "/other/"), await next("kept")], [2001, 3001]);

    // This backup has the raises and the floor.
    await site.save();
    await site.restore();
    for (const name of ["kept", "lost", "new"]) await assert.rejects(next(name), unraised);
    assert.match(await site.raise("--missing", "0"), /above 5000/);
    assert.equal(await next("new"), 5001);
    await assert.rejects(next("lost"), unraised);
  },
);

test("an import that overwrites lowers no counter, and other keys as usual", options, async (context) => {
  const site = await setUp(context);
  const client = await site.connect();
  const next = async (prefix: string) => (await site.connect(prefix)).counter("ids").next();
  const others = [
    "/quorate/map/counter/a",
    "/app/map/totals/counter/a",
    "/app/counter/text",
    "/config/counter/replicas",
  ];
  for (const key of others) await client.put(key, key.endsWith("text") ? "a" : "1");
  assert.equal(await next("/quorate/"), 1);
  await site.exportKeys();
  for (const key of others) await client.put(key, "2");
  assert.equal(await next("/quorate/"), 1001);
  assert.doesNotMatch(await site.importKeys("overwrite"), /raise/);
  assert.equal(await next("/quorate/"), 2001);
  for (const key of others) assert.notEqual((await client.get(key))?.text(), "2");
});

test("an import that overwrites repeats no ID under another prefix", options, async (context) => {
  const site = await setUp(context);
  const next = async (prefix: string) => (await site.connect(prefix)).counter("ids").next();
  await (await (await site.connect("app/")).map("flags")).set("beta", true);
  assert.deepEqual([await next("app/"), await next("/only/counters/")], [1, 1]);
  await site.exportKeys();
  assert.deepEqual([await next("app/"), await next("/only/counters/")], [1001, 1001]);
  assert.match(await site.importKeys("overwrite"), /1 of the written keys may be counters/);
  assert.equal(await next("app/"), 2001);
  await assert.rejects(next("/only/counters/"), unraised);
});

test(
  "after an import into a new cluster, tokens keep rising and no slot repeats",
  options,
  async (context) => {
    const site = await setUp(context);
    const slots: number[] = [];
    const runOnce = async (): Promise<void> => {
      const [client, before] = [await site.connect("/app/"), slots.length];
      const record = ({ slot }: { readonly slot: Date }) => void slots.push(Number(slot));
      client.schedule("tick", "* * * * * *", record, { missed: "all", onError() {} });
      await until(() => slots.length > before);
      await client.close();
    };
    await site.save();
    await site.restore();
    await runOnce();
    await site.exportKeys();
    await runOnce();
    const last = await tokenOf(await site.connect());
    await site.startEmpty();
    await site.importKeys("fail");
    assert.ok((await tokenOf(await site.connect())) > last);
    await runOnce();
    assert.deepEqual(slots, [...new Set(slots)]);
  },
);

test("an import that overwrites does not set a schedule back", options, async (context) => {
  const site = await setUp(context);
  const client = await site.connect("/app/");
  const usual = await site.connect();
  const slots: number[] = [];
  const job = client.schedule("tick", "* * * * * *", ({ slot }) => void slots.push(Number(slot)));
  let runs = 0;
  const usualJob = usual.schedule("tick", "* * * * * *", () => void runs++);
  await until(() => slots.length > 0 && runs > 0);
  await site.exportKeys();
  const [exported, exportedRuns] = [slots.length, runs];
  await until(() => slots.length > exported && runs > exportedRuns);
  await Promise.all([job.stop(), usualJob.stop()]);
  const values = async () =>
    (await client.getAll("/")).filter(({ lease }) => !lease).map((one) => one.text());
  const before = await values();
  assert.notDeepEqual(before, []);
  await site.importKeys("overwrite");
  assert.deepEqual(await values(), before);
});

test("a counter that an import creates or changes rejects until it is raised", options, async (context) => {
  const site = await setUp(context);
  const next = async (name: string, prefix?: string) => (await site.connect(prefix)).counter(name).next();
  const source = await site.connect();
  // More than one transaction holds.
  await Promise.all(Array.from({ length: 130 }, (_, at) => source.counter(`total-${at}`).add()));
  await Promise.all([next("a/b"), next("ids"), source.counter("changed").raise(5000)]);
  await site.exportKeys();
  await site.startEmpty();
  assert.equal(await next("changed"), 1);
  assert.match(await site.importKeys("overwrite"), /133 counters.*quorate counter raise NAME NUMBER/s);
  const counter = (await site.connect()).counter("a/b");
  assert.deepEqual([await counter.add(), await counter.get()], [1001, 1001]);
  await site.raise("--missing", "0");
  for (const [name, prefix] of [["a/b"], ["changed"], ["ids", "/quorate/"]] as const)
    await assert.rejects(next(name, prefix), { ...unraised, message: /import.*raise the counter/ });
  await site.exportKeys();
  await counter.raise(3000);
  await site.importKeys("overwrite");
  assert.deepEqual([await counter.next(), await next("new")], [3001, 1]);
});

test("after a restore, an import counts neither as a raise nor as a floor", options, async (context) => {
  const site = await setUp(context);
  const next = async (name: string) => (await site.connect()).counter(name).next();
  await next("kept");
  await site.save();
  await site.raise("kept", "5000");
  await site.raise("--missing", "100");
  await next("lost");
  await site.exportKeys();
  await site.restore();
  await site.importKeys("keep");
  for (const name of ["kept", "lost", "new"]) await assert.rejects(next(name), unraised);
  await site.raise("--missing", "200");
  await assert.rejects(next("lost"), unraised);
  await site.raise("lost", "7000");
  assert.deepEqual([await next("lost"), await next("new")], [7001, 201]);
});

test(
  "a user with one counter's keys needs more only after a restore, and can still add",
  options,
  async (context) => {
    const site = await setUp(context);
    for (const command of [
      ...["user add root:secret", "user grant-role root root", "user add one:secret", "user add all:secret"],
      ...[
        "role add one",
        "role grant-permission one readwrite /quorate/counter/ids",
        "role grant-permission one read /quorate/counter//imported/ids",
        "user grant-role one one",
      ],
      ...[
        "role add all",
        "role grant-permission all readwrite /quorate/counter/ --prefix",
        "user grant-role all all",
      ],
      "auth enable",
    ])
      await site.succeed(...command.split(" "), "--endpoints", site.url);
    const counterOf = async (username: string, name = "ids") => {
      const client = await connect({ endpoints: [site.url], credentials: { username, password: "secret" } });
      context.after(() => client.close());
      return client.counter(name);
    };
    assert.equal(await (await counterOf("one")).next(), 1);
    await site.save("--user", "root:secret");
    await site.restore();
    const one = await counterOf("one");
    const [, total] = await Promise.all([
      assert.rejects(one.next(), { code: "permission-denied" }),
      one.add(),
    ]);
    assert.equal(total, 1001);
    await site.raise("ids", "2000", "--user", "all:secret");
    await site.raise("--missing", "7", "--user", "all:secret");
    assert.deepEqual(
      [await (await counterOf("all")).next(), await (await counterOf("all", "new")).next()],
      [2001, 8],
    );
  },
);

test(
  "after a restore, a date and a request that have run are skipped, unless delivery is at least once",
  options,
  async (context) => {
    const site = await setUp(context);
    const runAll = async (expected: number): Promise<string[]> => {
      const ended: string[] = [];
      const { promise, resolve } = Promise.withResolvers<void>();
      const onRun = (name: string, { status }: { readonly status: string }): void => {
        if (ended.push(`${name} ${status}`) === expected) resolve();
      };
      const client = await connect({ endpoints: [site.url], coordination: { onRun } });
      client.schedules.handle("once", () => undefined, { onError: () => undefined });
      client.schedules.handle("again", () => undefined, { delivery: "at-least-once" });
      await promise;
      await client.close();
      return ended.toSorted();
    };
    const { schedules } = await site.connect();
    await schedules.set("date", new Date(), { handler: "once" });
    await schedules.set("repeatable", new Date(), { handler: "again" });
    await schedules.set("request", "0 0 1 1 *", { handler: "once" });
    await schedules.get("request").runNow();
    await site.save();
    assert.deepEqual(await runAll(3), ["date succeeded", "repeatable succeeded", "request succeeded"]);
    await site.restore();
    assert.deepEqual(await runAll(3), ["date skipped", "repeatable succeeded", "request skipped"]);
  },
);

for (const [name, alarm] of [
  ["NOSPACE", AlarmType.noSpace],
  ["CORRUPT", AlarmType.corrupt],
] as const)
  test(
    `a backup with the alarm ${name} is restored, and continues at the clock once that is disarmed`,
    options,
    async (context) => {
      const site = await setUp(context);
      await (await site.connect()).put("key", "value");
      await site.raiseAlarm(alarm);
      await site.save();
      const beforeUs = Date.now() * 1000;
      await site.restore();
      const client = await site.connect();
      for (const raised of await client.maintenance.alarms()) await client.maintenance.disarm(raised);
      assert.ok((await tokenOf(client)) > beforeUs);
    },
  );
