/**
 * `join()`: members in worker threads, their start, their stop and their failures.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join as joinPath } from "node:path";
import { after, before, suite, test } from "node:test";
import type { Worker } from "node:worker_threads";
import type { Client, ClientError, Hold } from "@quorate/client";
import { restoreSnapshot, saveSnapshot } from "@quorate/operations";
import { connect, type JoinError, type JoinedCluster, type JoinOptions, join } from "@quorate/quorate";
import { freePorts, until } from "@quorate/testkit";
import { abortCode, coordinationSuite } from "../client/coordination-suite.ts";
import { schedulesSuite } from "../client/schedules-suite.ts";

const root = mkdtempSync(joinPath(tmpdir(), "join-test-"));
const log = { write: () => undefined };
after(() => rmSync(root, { recursive: true, force: true }));

suite("three replicas", { timeout: 240_000 }, () => {
  let replicas: [JoinedCluster, JoinedCluster, JoinedCluster];
  let optionsOf: (index: number) => JoinOptions;
  before(async () => {
    const ports = await freePorts(3);
    optionsOf = (index) => ({
      peers: ports.map((port) => `127.0.0.1:${port}`).join(","),
      ...{
        expect: 3,
        bootstrap: "auto" as const,
        secret: "a secret of some length",
        host: "127.0.0.1",
        port: ports[index],
        clientPort: 0,
        log,
      },
      ...{ dataDir: joinPath(root, `replica-${index}`), name: "abc"[index] },
      // No election on a busy machine: a write that meets one has an unknown outcome.
      server: { electionMinMs: 1_000, electionMaxMs: 2_000, pprof: index === 0 },
    });
    replicas = await Promise.all([join(optionsOf(0)), join(optionsOf(1)), join(optionsOf(2))]);
  });
  after(() => Promise.all(replicas.map((replica) => replica.close())));

  const open = (replica: string) =>
    connect({ endpoints: replicas.flatMap(({ urls }) => urls), coordination: { replica } });

  suite("through join()", () =>
    coordinationSuite({ replicas: () => replicas, connect: () => open("extra") }));

  // A further call with the same options shares the replica's member.
  schedulesSuite({ replicas: () => replicas, connect: () => join(optionsOf(1)) });

  suite("through connect()", () => {
    let clients: [Client, Client, Client];
    before(async () => {
      await replicas[0].delete({ prefix: "" });
      clients = await Promise.all([open("a"), open("b"), open("c")]);
    });
    after(() => Promise.all(clients.map((client) => client.close())));
    coordinationSuite({ replicas: () => clients, connect: () => open("extra") });
  });

  test("serve an execution trace of the worker thread", async () => {
    const [replica] = replicas;
    const debug = `${replica.urls[0]}/debug/pprof`;
    // On a busy machine, the trace can end before a write and a collection have both taken place in it.
    const patterns = ["iteration", "log write", "major GC"].map(
      (name) => new RegExp(`"name":"${name}".*"ts":[1-9]\\d{0,6},`),
    );
    await until(async () => {
      let isOver = false;
      const traced = fetch(`${debug}/trace?seconds=1`).finally(() => (isOver = true));
      const repeat = async (work: () => Promise<unknown>): Promise<void> => {
        while (!isOver) await work();
      };
      await Promise.all([
        repeat(() => replica.put("traced", "1")),
        repeat(async () => (await fetch(`${debug}/heap?gc=1`)).arrayBuffer()),
      ]);
      const text = await (await traced).text();
      return patterns.every((pattern) => pattern.test(text));
    });
  });

  test("serve the dashboard if it is enabled", async () => {
    const response = await fetch(`${replicas[0].urls[0]}/dashboard`);
    assert.match(await response.text(), /<html/);
  });

  test("report that there is no quorum, keep serving from memory, and recover", async () => {
    const [survivor] = replicas;
    const errors: string[] = [];
    const holds: Hold[] = [];
    const onError = (error: Error): void => void errors.push((error as JoinError).code);
    survivor.singleton("outage", (hold) => holds.push(hold), { ttlSeconds: 3, onError });
    const flags = await survivor.map<boolean>("outage", { staleAfterMs: 1_500 });
    await flags.set("beta", true);
    await until(() => holds.length === 1 && !flags.isStale);
    const stale = new Promise((resolve) => flags.onStale(resolve));
    await Promise.all([replicas[1].close(), replicas[2].close()]);
    const limiter = survivor.rateLimit("outage", { limit: 1, windowMs: 60_000, timeoutMs: 300 });
    await Promise.all([
      assert.rejects(limiter.consume(), { code: "no-quorum" }),
      assert.rejects(survivor.semaphore("outage", { limit: 1 }).acquire({ waitMs: 0 }), {
        code: "no-quorum",
      }),
      until(() => errors.includes("lost")),
    ]);
    assert.deepEqual([await stale, flags.get("beta"), abortCode(holds[0]?.signal)], [true, true, "lost"]);
    replicas[1] = await join(optionsOf(1));
    await until(() => holds.length === 2 && !flags.isStale);
    assert.equal((await replicas[1].map("outage")).get("beta"), true);
  });
});

suite("one replica", () => {
  test("needs no options, opens no client port, and leaves no data behind", async (context) => {
    const temporary = mkdtempSync(joinPath(root, "tmp-"));
    const dataDirs = (): string[] => readdirSync(temporary).filter((name) => name !== "node-compile-cache");
    const { TMPDIR } = process.env;
    context.after(() =>
      TMPDIR === undefined ? delete process.env["TMPDIR"] : (process.env["TMPDIR"] = TMPDIR),
    );
    process.env["TMPDIR"] = temporary;
    {
      await using cluster = await join();
      assert.deepEqual(cluster.urls, []);
      // More than the thread's flow control lets through at once.
      const value = "x".repeat(700_000);
      const watch = cluster.watch({ prefix: "big/" });
      for (let index = 0; index < 6; index++) await cluster.put(`big/${index}`, value);
      for await (const { keyValue } of watch.events()) if (keyValue.keyText() === "big/5") break;
      assert.equal(dataDirs().length, 1);
    }
    assert.deepEqual(dataDirs(), []);
  });

  test("has a close, a destroy and a schedule that work as callbacks", async () => {
    for (const end of ["close", "destroy"] as const) {
      await using cluster = await join({ log });
      // oxlint-disable-next-line typescript/unbound-method -- the test shows that they are bound
      const { schedule, [end]: stop } = cluster;
      assert.equal(schedule("report", "@manual", () => undefined).name, "report");
      await Reflect.apply(stop, process, end === "close" ? ["SIGTERM", 15] : []);
      await assert.rejects(cluster.get("key"), { code: "closed" });
      await until(() => cluster.status().message === "this replica is closed");
    }
  });

  test("compacts the history that a counter leaves", async () => {
    await using cluster = await join({ coordination: { keepRevisions: 100 } });
    await cluster.counter("hits").add();
    const first = await cluster.get("/quorate/counter/hits");
    await Promise.all(Array.from({ length: 200 }, () => cluster.put("other", "")));
    await cluster.counter("hits").add();
    const revision = first?.modRevision ?? 0;
    await until(() =>
      cluster.get("other", { revision }).then(
        () => false,
        (error: unknown) => (error as ClientError).code === "compacted",
      ),
    );
    assert.equal(await cluster.counter("hits").get(), 2);
  });

  test("compacts large values before they fill the quota, and clears its alarm after deletions", async () => {
    const messages: string[] = [];
    await using cluster = await join({
      server: { quotaBytes: 16 * 1024 * 1024 },
      onStatus: ({ state, message }) => void messages.push(`${state}: ${message}`),
    });
    const value = "x".repeat(200_000);
    for (let count = 0; count < 250; count++) await cluster.put(`big/${count % 3}`, value);
    const isFull = (key: string): Promise<boolean> =>
      cluster.put(key, value).then(
        () => false,
        (error: unknown) => (error as ClientError).code === "no-space" || assert.fail(error as Error),
      );
    for (let count = 0; !(await isFull(`big/${count}`)); count++);
    await until(async () => (await cluster.maintenance.alarms()).length > 0);
    await until(() => messages.at(-1)?.startsWith("degraded: the store has reached its quota"));
    await cluster.delete({ prefix: "big/" });
    await until(async () => !(await isFull("big/0")));
    await until(() => cluster.status().state === "healthy");
  });

  test("surfaces a crash of its thread, aborts every signal, and starts again with its data", async () => {
    const dataDir = joinPath(root, "crash");
    const failure = Promise.withResolvers<JoinError>();
    const thread = once(process, "worker") as Promise<[Worker]>;
    const cluster = await join({ dataDir, onError: failure.resolve });
    const [hold, run] = [Promise.withResolvers<Hold>(), Promise.withResolvers<Hold>()];
    const onError = (): void => undefined;
    cluster.singleton("one", hold.resolve, { onError });
    const job = (context: Hold) => {
      run.resolve(context);
      return once(context.signal, "abort");
    };
    cluster.schedule("each", "* * * * * *", job, { onError });
    const held = await Promise.all([
      hold.promise,
      run.promise,
      cluster.semaphore("pool", { limit: 1 }).acquire(),
      cluster.lock("lock"),
    ]);
    await cluster.counter("kept").add(7);
    await (await thread)[0].terminate();
    assert.equal((await failure.promise).code, "crashed");
    assert.deepEqual(
      held.map(({ signal }) => abortCode(signal)),
      ["lost", "lost", "lost", "lease-lost"],
    );
    await assert.rejects(cluster.get("a"), { code: "closed" });
    await cluster.close();
    {
      await using again = await join({ dataDir });
      assert.equal(await again.counter("kept").get(), 7);
      assert.equal(statSync(dataDir).mode & 0o077, 0);
    }
    await assert.rejects(
      join({
        dataDir,
        peers: "127.0.0.1:1",
        expect: 3,
        secret: "a secret of some length",
        host: "127.0.0.1",
      }),
      /created by join\(\) without peers/,
    );
  });

  test("ignores the messages that Node sends from its thread under --watch", async (context) => {
    // Watch mode sets this variable for the program that it runs.
    process.env["WATCH_REPORT_DEPENDENCIES"] = "1";
    context.after(() => delete process.env["WATCH_REPORT_DEPENDENCIES"]);
    await using cluster = await join();
    assert.equal(await cluster.counter("watched").add(), 1);
  });

  test("logs the peers that it waits for to standard error, until it is aborted", async (context) => {
    const [port, absent] = await freePorts(2);
    const waiting = new AbortController();
    context.mock.method(process.stderr, "write", (line: string) => {
      if (line.includes(`127.0.0.1:${absent}`)) waiting.abort();
      return true;
    });
    const options = {
      peers: [`127.0.0.1:${port}`, `127.0.0.1:${absent}`],
      expect: 2,
      bootstrap: "auto" as const,
      secret: "a secret of some length",
      host: "127.0.0.1",
      port,
      dataDir: joinPath(root, "waits"),
    };
    await assert.rejects(join({ ...options, signal: waiting.signal }), { code: "aborted" });
    await assert.rejects(join({ ...options, log, startTimeoutMs: 10 }), { code: "timeout" });
  });

  test("rejects options that would split or expose a cluster", async () => {
    const dataDir = joinPath(root, "never");
    const cases: [JoinOptions, RegExp][] = [
      [{ expect: 3 }, /expect is 3, but peers is missing/],
      ...(["peers", "dataDir", "archive", "secret", "name", "host", "port"] as const).map(
        (name): [JoinOptions, RegExp] => [
          { [name]: undefined },
          new RegExp(`^${name} is named but undefined`),
        ],
      ),
      [{ server: { clusterToken: undefined } as never }, /server.clusterToken is named but undefined/],
      [{ peers: "127.0.0.1:1", expect: 3 }, /give dataDir or archive .* or temporary: true/],
      [{ peers: "127.0.0.1:1", temporary: false }, /give dataDir or archive .* or temporary: true/],
      [{ dataDir, temporary: true }, /dataDir keeps the data, and temporary gives them up/],
      [{ temporary: "false" as never }, /temporary must be true or false/],
      [{ dataDir, bootstrap: true as never }, /bootstrap must be "manual", "auto" or \{ until \}/],
      [{ peers: "", dataDir }, /peers must be HOST/],
      [{ peers: "http://127.0.0.1:1", dataDir }, /without a scheme/],
      [{ peers: "127.0.0.1:1", dataDir, host: "0.0.0.0" }, /secret is missing/],
      [{ secret: "short" }, /at least 16 characters/],
      [{ peer: "127.0.0.1:1" } as JoinOptions, /no option "peer". Did you mean "peers"/],
      [{ endpoints: [] } as JoinOptions, /call connect/],
      ["127.0.0.1:1" as never, /takes an object/],
      [null as never, /takes an object/],
      [{ dataDir, secret: "a secret of some length" }, /secret is set, but peers is missing/],
      [{ peers: "127.0.0.1:99999", dataDir }, /the port of "127.0.0.1:99999"/],
      [{ signal: new AbortController() as never }, /must be an AbortSignal/],
      [{ onError: "log" as never }, /onError must be a function/],
      [{ server: { log } as never }, /server.log cannot be passed/],
      [{ port: "80" as never }, /port must be an integer .* not the string "80"/],
    ];
    for (const [options, message] of cases)
      await assert.rejects(join(options), { code: "bad-configuration", message });
    assert.equal(existsSync(dataDir), false);
    await assert.rejects(
      join({ dataDir: import.meta.filename }),
      /dataDir .* cannot be used: a file is in the way/,
    );
  });
});

test("an application without peers starts again and again from a restored snapshot", async () => {
  const [file, dataDir] = [joinPath(root, "single.db"), joinPath(root, "single-restored")];
  await using original = await join({ log });
  await original.put("key", "saved");
  await saveSnapshot(original, file);
  await restoreSnapshot(file, {
    dataDir,
    name: "default",
    members: [{ name: "default", addresses: ["localhost:2380"] }],
    token: "etcd-cluster",
  });
  for (let starts = 0; starts < 2; starts++) {
    await using restored = await join({ dataDir, log });
    assert.equal((await restored.get("key"))?.text(), "saved");
  }
});
