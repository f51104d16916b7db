/**
 * Processes, and calls of `join()` in one process, that name the same data directory.
 */

import assert from "node:assert/strict";
import { readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join as joinPath, resolve } from "node:path";
import { suite, test } from "node:test";
import { pathToFileURL } from "node:url";
import { type JoinError, join } from "@quorate/quorate";
import { Subprocess, scratch, until } from "@quorate/testkit";
import { appPath, DeployEvents } from "../support/deploy-events.ts";

const entry = resolve(import.meta.dirname, "../../packages/quorate/src/index.ts");

/** Writes a program that runs `script` in workers of `node:cluster`. */
function writePrimary(folder: string, script: string, workers: number): string {
  const path = joinPath(folder, "primary.mjs");
  writeFileSync(
    path,
    `import cluster from "node:cluster";
    cluster.setupPrimary({ exec: ${JSON.stringify(script)} });
    for (let count = 0; count < ${workers}; count++) cluster.fork();`,
  );
  return path;
}

suite("one data directory", { timeout: 180_000 }, () => {
  test("is shared by calls in one process, whatever the length of its path, and outlasts its first owner", async (context) => {
    const dataDir = joinPath(scratch(context), "long".repeat(30));
    await using owner = await join({ dataDir, clientPort: 0 });
    await using guest = await join({ dataDir, clientPort: 0 });
    assert.deepEqual(guest.urls, owner.urls);
    assert.equal(statSync(joinPath(dataDir, "share")).mode & 0o077, 0);
    await owner.put("key", "first");
    const events = guest.watch({ prefix: "key" }).events();
    const lock = await guest.lock("lock");
    await assert.rejects(owner.lock("lock", { waitMs: 100 }), { code: "lock-timeout" });

    let isClosed = false;
    const closing = owner.close().then(() => (isClosed = true));
    let count = 0;
    for (; !isClosed; count++) await guest.counter("writes").add();
    await closing;
    await guest.put("key", "second");
    assert.equal((await events.next()).value?.keyValue.text(), "second");
    assert.deepEqual([await guest.counter("writes").get(), lock.isHeld()], [count, true]);
  });

  test("keeps the time that a lease has left across an orderly restart", async (context) => {
    const dataDir = scratch(context);
    const first = await join({ dataDir });
    await first.put("key", "", { ttlSeconds: 600 });
    const lease = (await first.get("key"))?.lease ?? 0n;
    await until(async () => (await first.leaseInfo(lease)).ttl <= 597);
    await first.close();
    await using second = await join({ dataDir });
    const { ttl } = await second.leaseInfo(lease);
    assert.ok(ttl > 400 && ttl <= 597, `${ttl} s are left`);
  });

  test("is not shared by members with different names", async (context) => {
    const dataDir = scratch(context);
    await using _ = await join({ dataDir, name: "a" });
    await assert.rejects(join({ dataDir, name: "b" }), {
      code: "data-locked",
      message: /in use by the member a, and this one is b\. .* needs its own dataDir/,
    });
  });

  test("ends its member when it was removed and another process has made a new one", async (context) => {
    const dataDir = joinPath(scratch(context), "data");
    const failed = Promise.withResolvers<JoinError>();
    await using former = await join({ dataDir, onError: failed.resolve });
    const lock = await former.lock("lock");
    rmSync(dataDir, { recursive: true });
    await using owner = await join({ dataDir });
    const error = await failed.promise;
    assert.deepEqual([error.code, lock.isHeld()], ["data-missing", false]);
    assert.match(error.message, /was removed while this process was using it/);
    await former.close();
    await owner.put("key", "new");
    await using guest = await join({ dataDir });
    assert.equal((await guest.get("key"))?.text(), "new");
  });

  test("reports an owner that is paused, and recovers when it resumes", async (context) => {
    const folder = scratch(context);
    const [events, dataDir] = [new DeployEvents(folder), joinPath(folder, "data")];
    const owner = new Subprocess([process.execPath, appPath], {
      env: events.env(entry, { dataDir }),
      test: context,
    });
    await until(() => events.of("ready").length === 1);
    await using guest = await join({ dataDir, log: { write: () => undefined } });
    process.kill(owner.pid ?? assert.fail(), "SIGSTOP");
    await until(() => guest.status().state === "unavailable");
    assert.match(guest.status().message, /the process that owns .* does not respond/);
    process.kill(owner.pid ?? assert.fail(), "SIGCONT");
    await until(() => guest.status().state === "healthy");
  });

  test("lets four workers of node:cluster run one singleton, while they are killed or stopped in turn", async (context) => {
    const folder = scratch(context);
    const events = new DeployEvents(folder);
    const env = events.env(entry, { dataDir: joinPath(folder, "data"), coordination: { ttlSeconds: 3 } });
    const primary = new Subprocess([process.execPath, writePrimary(folder, appPath, 4)], {
      env,
      detached: true,
      test: context,
    });
    const workers = await until(
      () => events.of("ready").length === 4 && events.of("ready").map(({ pid }) => pid),
      () => primary.output,
    );
    const last = workers.pop() ?? 0;
    for (const [at, pid] of workers.entries()) {
      await events.next("slot");
      if (at % 2 === 0) events.kill(pid);
      else process.kill(pid, "SIGTERM");
    }
    await until(
      () => events.of("singleton-started").at(-1)?.pid === last && events.of("slot").at(-1)?.pid === last,
    );
    await events.check(last);
  });
});

test("a bare join() is rejected in a worker of node:cluster", { timeout: 120_000 }, async (context) => {
  const folder = scratch(context);
  const script = joinPath(folder, "bare.mjs");
  writeFileSync(
    script,
    `const { join } = await import("${pathToFileURL(entry).href}");
    for (const options of [{}, { temporary: true }])
      console.log(await join(options).then(() => "started", ({ code, message }) => code + " " + message));
    process.exit();`,
  );
  const primary = new Subprocess([process.execPath, writePrimary(folder, script, 1)], { test: context });
  await primary.ended;
  assert.equal(primary.stdout.length, 2, primary.output);
  for (const line of primary.stdout) assert.match(line, /^bad-configuration .*the same dataDir/);
});

test("a bare join() removes what killed predecessors left", {
  timeout: 120_000,
}, async (context) => {
  const [folder, temporary] = [scratch(context), scratch(context)];
  const script = joinPath(folder, "bare.mjs");
  writeFileSync(script, `await (await import("${pathToFileURL(entry).href}")).join(); console.log("ready");`);
  const start = async (path: string): Promise<Subprocess> => {
    const child = new Subprocess([process.execPath, path], {
      env: { ...process.env, TMPDIR: temporary },
      detached: true,
      test: context,
    });
    await child.line("ready");
    return child;
  };
  const dataDirs = (): string[] => readdirSync(temporary).filter((name) => name.startsWith("quorate-"));
  const running = await start(script);
  const inUse = dataDirs();
  await (await start(script)).stop("SIGKILL");
  const abandoned = dataDirs().find((name) => !inUse.includes(name)) ?? "";

  await start(script);
  await until(() => !dataDirs().includes(abandoned));
  assert.deepEqual([dataDirs().length, dataDirs().includes(inUse[0] ?? ""), running.stderr], [2, true, []]);
});

test("the member's thread does not run modules that NODE_OPTIONS preloads, even beside a flag for the whole process", {
  timeout: 60_000,
}, async (context) => {
  const folder = scratch(context);
  const preload = joinPath(folder, "pre load.cjs");
  writeFileSync(
    preload,
    'if (!require("node:worker_threads").isMainThread) throw new Error("preloaded again");',
  );
  const program = `const { join } = await import(${JSON.stringify(pathToFileURL(entry))}); await (await join()).close();`;
  const app = new Subprocess([process.execPath, "--input-type=module", "--eval", program], {
    env: {
      ...process.env,
      NODE_OPTIONS: `--require ${JSON.stringify(preload)} --use-openssl-ca --title app --v8-pool-size=2`,
    },
    test: context,
  });
  assert.equal((await app.ended).code, 0, app.output);
});
