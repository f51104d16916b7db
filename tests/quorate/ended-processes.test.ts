/**
 * The holds of a process are freed on proof that it has ended, and never while it runs. No lease here expires within a test.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join as joinPath } from "node:path";
import { type TestContext, test } from "node:test";
import { type JoinedCluster, type JoinOptions, join } from "@quorate/quorate";
import { freePorts, Subprocess, scratch, until } from "@quorate/testkit";
import { library } from "@quorate/testkit/fixtures/processes";

const takePermit = "await cluster.semaphore(name, { limit: 1 }).acquire()";

/** Replicas with disks. Without `expect`, they have no peers, and share one directory. */
async function makeDeployment(context: TestContext, expect = 0) {
  const clusters: JoinedCluster[] = [];
  context.after(() => Promise.allSettled(clusters.map((one) => one.close())));
  const [folder, ports] = [scratch(context), await freePorts(expect)];
  const peers = ports.map((port) => `127.0.0.1:${port}`);
  const optionsOf = (at: number): JoinOptions => ({
    ...(expect > 0 && {
      peers,
      expect,
      bootstrap: "auto",
      secret: "a secret of some length",
      host: "127.0.0.1",
      port: ports[at],
    }),
    dataDir: joinPath(folder, `${at}`),
    coordination: { ttlSeconds: 600 },
    server: { electionMinMs: 1000, electionMaxMs: 2000 },
  });
  return {
    folder,
    start: async (at = 0, options: JoinOptions = {}): Promise<JoinedCluster> => {
      const cluster = await join({ ...optionsOf(at), log: { write: () => undefined }, ...options });
      clusters.push(cluster);
      return cluster;
    },
    /** Resolves when a process has run `code`, in which `name` is this name. It runs `ending` when it gets a line. */
    spawn: async (
      name: string,
      code: string,
      ending = "",
      options: JoinOptions = {},
    ): Promise<Subprocess> => {
      const program = `const { join } = await import(${JSON.stringify(library)});
        const thread = new Promise((resolve) => process.once("worker", resolve));
        const name = ${JSON.stringify(name)};
        const cluster = await join({ ...${JSON.stringify({ ...optionsOf(0), ...options })}, onError() {} });
        ${code};
        process.stdin.on("data", async () => { ${ending} });
        console.log("ready");`;
      const app = new Subprocess([process.execPath, "--input-type=module", "--eval", program], {
        test: context,
      });
      await app.line("ready");
      return app;
    },
  };
}

async function requestsOf(cluster: JoinedCluster, name: string): Promise<number> {
  return (await cluster.semaphore(name, { limit: 1 }).requests()).length;
}

const untilFree = (cluster: JoinedCluster, name: string): Promise<unknown> =>
  until(async () => (await requestsOf(cluster, name)) === 0);

test("a restart in place frees the holds and queue positions of a killed process, but not its lock()", async (context) => {
  const { start, spawn } = await makeDeployment(context, 3);
  const spawning = spawn(
    "held",
    `${takePermit};
    await Promise.all([cluster.lock("lock", { ttlSeconds: 600 }), cluster.campaign("election", "", { ttlSeconds: 600 })]);
    await cluster.put("expiring", "", { ttlSeconds: 600 });
    await new Promise((resolve) => cluster.singleton("singleton", resolve));
    await new Promise((started) => cluster.schedule("job", "* * * * * *", () => new Promise(() => started())))`,
    'cluster.semaphore("kept", { limit: 1 }).acquire()',
  );
  const [other] = await Promise.all([start(1), start(2)]);
  const [app, kept] = [await spawning, await other.semaphore("kept", { limit: 1 }).acquire()];
  app.write("");
  await until(async () => (await requestsOf(other, "kept")) === 2);
  const singleton = other.singleton("singleton", () => undefined);
  let hasRun = false;
  other.schedule("job", "* * * * * *", () => void (hasRun = true), { onError() {} });
  await app.stop();
  await until(() => other.put("has a leader", "").then(Boolean, () => false));
  assert.deepEqual([await requestsOf(other, "held"), singleton.isActive], [1, false]);

  const next = await start(0);
  await until(() => singleton.isActive && hasRun);
  await untilFree(next, "held");
  assert.deepEqual([await requestsOf(next, "kept"), kept.signal.aborted], [1, false]);
  await kept.release();
  assert.deepEqual(
    [
      await next.count({ prefix: "lock/" }),
      await next.count({ prefix: "election/" }),
      await next.count({ key: "expiring" }),
    ],
    [1, 1, 1],
  );
});

test("an owner's lock outlives a kill with a restart in place, and an exit", async (context) => {
  const { start, spawn } = await makeDeployment(context, 3);
  const code = `await cluster.mutex("owned " + name).acquire({ owner: "w", holdMs: 600_000 }); ${takePermit}`;
  const spawning = spawn("killed", code);
  const [other] = await Promise.all([start(1), start(2)]);
  await (await spawning).stop();
  const exiting = await spawn("exits", code, "process.exit()");
  exiting.write("");
  await exiting.ended;
  await start(0);
  for (const name of ["killed", "exits"]) {
    await until(() =>
      requestsOf(other, name).then(
        (count) => count === 0,
        () => false,
      ),
    );
    assert.equal(await other.mutex(`owned ${name}`).release({ owner: "w" }), true);
  }
});

/** Lets a holder throw. Resolves during its exit listener, which has seen the signal aborted, and lasts until `finish`. */
async function beginExit(context: TestContext, options: JoinOptions) {
  const { start, spawn, folder } = await makeDeployment(context, 3);
  const finished = joinPath(folder, "finished");
  const spawning = spawn(
    "held",
    `const permit = ${takePermit};
      permit.signal.addEventListener("abort", () => permit.release());
      process.on("exit", () => {
        console.log("exiting, aborted: " + permit.signal.aborted);
        while (!process.getBuiltinModule("fs").existsSync(${JSON.stringify(finished)}));
      })`,
    'throw new Error("a bug")',
    options,
  );
  const [other] = await Promise.all([start(1), start(2), "clientOnly" in options && start(0)]);
  const app = await spawning;
  app.write("");
  await app.line("exiting, aborted: true");
  await until(() => other.put("has a leader", "").then(Boolean, () => false));
  const finish = async (): Promise<void> => {
    writeFileSync(finished, "");
    assert.equal((await app.ended).code, 1);
  };
  return { start, other, finish };
}

test("a replica that throws aborts its signals, and keeps its holds until a restart sees its process end", async (context) => {
  const { start, other, finish } = await beginExit(context, {});
  assert.equal(await requestsOf(await start(0), "held"), 1);
  await finish();
  await untilFree(other, "held");
});

test("a process with clientOnly that throws aborts its signals, and leaves its holds to their TTL", async (context) => {
  const { other, finish } = await beginExit(context, {
    clientOnly: true,
    dataDir: undefined,
    port: undefined,
  });
  await finish();
  await other.put("after the exit", "");
  assert.equal(await requestsOf(other, "held"), 1);
});

test("a guest that closes with its owner and all other replicas keeps its hold until its job has ended", async (context) => {
  const { start } = await makeDeployment(context, 3);
  const replicas = await Promise.all([start(0), start(1), start(2)]);
  const guest = await start(0);
  const [started, mayEnd] = [Promise.withResolvers<AbortSignal>(), Promise.withResolvers<void>()];
  const job = ({ signal }: { readonly signal: AbortSignal }) => (started.resolve(signal), mayEnd.promise);
  guest.schedule("job", "* * * * * *", job, { ttlSeconds: 6, stopTimeoutMs: 600_000 });
  const signal = await started.promise;
  const closed = Promise.all([...replicas, guest].map((one) => one.close()));
  // Time must pass: the hold outlasts two TTLs only if the members still renew it.
  await new Promise((resolve) => setTimeout(resolve, 12_000));
  const wasAborted = signal.aborted;
  mayEnd.resolve();
  await closed;
  assert.equal(wasAborted, false);
});

test("in a shared directory, only the holds of the processes that have ended are freed", async (context) => {
  const { start, spawn } = await makeDeployment(context);
  const owner = await spawn("owner", takePermit);
  const [guest, paused] = await Promise.all([spawn("guest", takePermit), spawn("paused", takePermit)]);
  const cluster = await start();
  paused.signal("SIGSTOP");
  await guest.stop();
  await untilFree(cluster, "guest");
  assert.equal(await requestsOf(cluster, "owner"), 1);
  await owner.stop();
  await until(() =>
    requestsOf(cluster, "owner").then(
      (count) => count === 0,
      () => false,
    ),
  );
  assert.equal(await requestsOf(cluster, "paused"), 1);
});

for (const [how, ending] of [
  ["whose member's thread has died", "await (await thread).terminate()"],
  [
    "that has called destroy()",
    'cluster.destroy(); await new Promise(async (done) => (await thread).on("exit", done))',
  ],
] as const)
  test(`a process ${how} keeps its holds while another takes over its directory`, async (context) => {
    const { start, spawn } = await makeDeployment(context);
    const app = await spawn("held", takePermit, `${ending}; console.log("stopped")`);
    app.write("");
    await app.line("stopped");
    assert.equal(await requestsOf(await start(), "held"), 1);
  });

test("a copy of a running process's directory frees none of its holds", async (context) => {
  const { start, spawn, folder } = await makeDeployment(context);
  const app = await spawn("held", takePermit);
  app.signal("SIGSTOP");
  execFileSync("cp", ["-a", joinPath(folder, "0"), joinPath(folder, "1")]);
  assert.equal(await requestsOf(await start(1), "held"), 1);
});

test("with authentication, a successor frees the holds of a user whose keys it may not touch", async (context) => {
  const { start, spawn } = await makeDeployment(context);
  const [root, nobody] = [
    { username: "root", password: "first" },
    { username: "nobody", password: "second" },
  ];
  const app = await spawn(
    "held",
    `${takePermit};
    await cluster.auth.addUser("root", "first");
    await cluster.auth.addUser("nobody", "second");
    await cluster.auth.addRole("root");
    await cluster.auth.grantRole("root", "root");
    await cluster.auth.enable()`,
  );
  await app.stop();
  await assert.rejects(requestsOf(await start(0, { credentials: nobody }), "held"), {
    code: "permission-denied",
  });
  await untilFree(await start(0, { credentials: root }), "held");
});

test("a lease ID that is taken is passed over, and its lease is left alone", async (context) => {
  const cluster = await (await makeDeployment(context)).start();
  const { id } = (await cluster.lock("first")).lease;
  const taken = await Promise.all(
    [1n, 2n, 3n, 4n].map((more) => cluster.lease({ id: id + more, ttlSeconds: 600 })),
  );
  for (const name of ["second", "third"]) {
    const { lease } = await cluster.lock(name);
    assert.ok(taken.every((other) => other.id !== lease.id && other.isHeld()));
  }
});
