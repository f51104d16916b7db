/**
 * Temporary replicas whose processes end without `close()`, and the scripts that run beside them.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { readdirSync, writeFileSync } from "node:fs";
import { join as joinPath } from "node:path";
import { type TestContext, test } from "node:test";
import type { Worker } from "node:worker_threads";
import { type JoinedCluster, type JoinOptions, join } from "@quorate/quorate";
import { freePorts, Subprocess, scratch, until } from "@quorate/testkit";
import { library } from "@quorate/testkit/fixtures/processes";

const log = { write: () => undefined };

/** Gives the test a temporary folder of its own. */
async function makeDeployment(context: TestContext, expect: number) {
  const clusters: JoinedCluster[] = [];
  context.after(() => Promise.allSettled(clusters.map((one) => one.close())));
  const [folder, ports, { TMPDIR }] = [scratch(context), await freePorts(expect), process.env];
  context.after(() =>
    TMPDIR === undefined ? delete process.env["TMPDIR"] : (process.env["TMPDIR"] = TMPDIR),
  );
  process.env["TMPDIR"] = folder;
  const peers = ports.map((port) => `127.0.0.1:${port}`);
  const optionsOf = (at: number): JoinOptions => ({
    ...{ peers, expect, temporary: true, bootstrap: "auto" as const, secret: "a secret of some length" },
    ...{ host: "127.0.0.1", port: ports[at] },
    // No election on a busy machine: a write that meets one has an unknown outcome.
    server: { electionMinMs: 1000, electionMaxMs: 2000 },
  });
  return {
    folder,
    peers,
    directories: () => readdirSync(folder).filter((name) => name.startsWith("quorate-replica-")),
    start: async (at: number, options: JoinOptions = {}): Promise<JoinedCluster> => {
      const cluster = await join({ ...optionsOf(at), log, ...options });
      clusters.push(cluster);
      return cluster;
    },
    /** Runs replicas in one process, which writes a key, and runs `ending` when it gets a line. */
    spawn: (numbers: readonly number[], ending: string, options: JoinOptions = {}): Subprocess => {
      const program = `const { join } = await import(${JSON.stringify(library)});
        const all = ${JSON.stringify(numbers.map((at) => ({ ...optionsOf(at), ...options })))};
        const [cluster] = await Promise.all(all.map(join));
        await cluster.put("kept", "yes");
        process.on("exit", () => console.log("own listener"));
        process.stdin.once("data", () => { ${ending} });
        console.log("ready");`;
      return new Subprocess([process.execPath, "--input-type=module", "--eval", program], { test: context });
    },
  };
}

async function end(app: Subprocess): Promise<number | null> {
  await app.line("ready");
  app.write("");
  const { code } = await app.ended;
  assert.ok(app.stdout.includes("own listener"), app.output);
  return code;
}

/** Starts a replica, writes a key, and kills its thread. Resolves to the names of the members. */
async function crash(start: (at: number, options: JoinOptions) => Promise<JoinedCluster>): Promise<string[]> {
  const failure = Promise.withResolvers<Error>();
  const thread = once(process, "worker") as Promise<[Worker]>;
  const cluster = await start(0, { onError: failure.resolve });
  await cluster.put("kept", "yes");
  const names = cluster.status().members.map(({ name }) => name);
  await (await thread)[0].terminate();
  await failure.promise;
  return names;
}

test("when two of three replicas throw, the third continues, and they stay listed", async (context) => {
  const { start, spawn, directories } = await makeDeployment(context, 3);
  const app = spawn([0, 1], 'throw new Error("a bug")');
  const third = await start(2, { recoverAfterMs: Number.POSITIVE_INFINITY });
  assert.equal(await end(app), 1);
  assert.match(app.output, /Error: a bug/);
  assert.equal((await third.get("kept"))?.text(), "yes");
  assert.deepEqual(
    (await third.cluster.members())
      .map(({ isLearner }) => Number(isLearner))
      .toSorted((one, other) => one - other),
    [0, 1, 1],
  );
  assert.equal(directories().length, 3);
});

for (const [how, ending, recoverAfterMs, isKept] of [
  ["throws", 'throw new Error("a bug")', 42_000, true],
  ["exits with 0", "process.exit(0)", 42_000, false],
  ["has no recoverAfterMs, and fails", "process.exit(1)", undefined, true],
  ["sets an exit code", "process.stdin.destroy(); process.exitCode = 1", 42_000, true],
] as const)
  test(`the last replica ${isKept ? "keeps" : "removes"} its data if it ${how} after close()`, async (context) => {
    const { start, spawn, folder } = await makeDeployment(context, 1);
    await end(spawn([0], `cluster.close().then(() => { ${ending} })`, { recoverAfterMs }));
    assert.equal(
      readdirSync(folder).filter((name) => /^quorate-(?:replica|closed)/.test(name)).length,
      Number(isKept),
    );
    assert.equal((await (await start(0)).get("kept"))?.text(), isKept ? "yes" : undefined);
  });

test("the only replica that peers lists joins the others again after close()", async (context) => {
  const { start, peers } = await makeDeployment(context, 3);
  const options = { peers: peers.slice(0, 1) };
  const [seed] = await Promise.all([start(0, options), start(1, options), start(2, options)]);
  await seed.put("kept", "yes");
  await seed.close();
  const next = await start(0, { ...options, startTimeoutMs: 60_000 });
  assert.equal((await next.get("kept"))?.text(), "yes");
});

test("the only replica that peers lists joins the others again after it has left with its disk", async (context) => {
  const { start, peers, folder } = await makeDeployment(context, 3);
  const startOnDisk = (at: number) =>
    start(at, {
      peers: peers.slice(0, 1),
      temporary: false,
      dataDir: joinPath(folder, `${at}`),
      startTimeoutMs: 60_000,
    });
  const [seed, other] = await Promise.all([startOnDisk(0), startOnDisk(1), startOnDisk(2)]);
  await seed.close({ leave: true });
  await other.put("kept", "yes");
  assert.equal((await (await startOnDisk(0)).get("kept"))?.text(), "yes");
});

test("after a full stop, a restart frees the locks of the crashed process, and keeps its other keys", async (context) => {
  const { start, spawn } = await makeDeployment(context, 1);
  const ending = `cluster.put("expiring", "", { ttlSeconds: 600 })
    .then(() => cluster.lock("long", { ttlSeconds: 600 }))
    .then(() => process.exit())`;
  await end(spawn([0], ending));
  const lines: string[] = [];
  const next = await start(0, {
    log: { write: (level: string, line: string) => void lines.push(`${level} ${line}`) },
  });
  assert.match(lines.join("\n"), /^warn this replica resumes the data .* delete their directories/m);
  await next.lock("long", { waitMs: 0 });
  assert.ok(await next.get("expiring"));
});

test("after a full stop, a schedule does not wait for the crashed process's run", async (context) => {
  const { start, spawn } = await makeDeployment(context, 1);
  await end(spawn([0], 'cluster.schedule("job", "* * * * * *", () => process.exit(), { ttlSeconds: 600 })'));
  let hasRun = false;
  (await start(0)).schedule("job", "* * * * * *", () => void (hasRun = true), {
    ttlSeconds: 600,
    onError() {},
  });
  await until(() => hasRun);
});

test("a full stop frees the locks of a process that shared the member, unless that still runs", async (context) => {
  const { start, spawn } = await makeDeployment(context, 1);
  const owner = spawn([0], "");
  await owner.line("ready");
  await end(spawn([0], 'cluster.lock("dead", { ttlSeconds: 600 }).then(() => process.exit())'));
  const paused = spawn(
    [0],
    'cluster.lock("alive", { ttlSeconds: 600 }).then(() => setTimeout(console.log, 500, "held"))',
  );
  await paused.line("ready");
  paused.write("");
  await paused.line("held");
  paused.signal("SIGSTOP");
  owner.signal("SIGKILL");
  await owner.ended;
  const next = await start(0);
  try {
    await next.lock("dead", { waitMs: 0 });
    await assert.rejects(next.lock("alive", { waitMs: 0 }));
  } finally {
    paused.signal("SIGKILL");
  }
});

test("a restart beside a cluster that has kept running leaves the crashed process's locks to their TTL", async (context) => {
  const { start, spawn } = await makeDeployment(context, 2);
  const app = spawn([0], 'cluster.lock("long", { ttlSeconds: 600 }).then(() => process.exit())');
  await start(1);
  await end(app);
  await assert.rejects((await start(0)).lock("long", { waitMs: 0 }));
});

test("when all replicas exit, they resume with their data", async (context) => {
  const { start, spawn } = await makeDeployment(context, 3);
  assert.equal(await end(spawn([0, 1, 2], "process.exit(7)")), 7);
  await assert.rejects(start(1, { startTimeoutMs: 500 }), { code: "timeout" });
  const [first] = await Promise.all([start(0), start(1), start(2)]);
  assert.equal((await first.get("kept"))?.text(), "yes");
});

test("an exit uploads the last writes to the archive", async (context) => {
  const archive = { url: scratch(context), autoRecover: true, secret: "the secret of the archive" };
  const { start, spawn } = await makeDeployment(context, 1);
  await end(spawn([0], 'cluster.put("last", "yes").then(() => process.exit())', { archive }));
  const next = await start(0, { archive, name: "without the directory" });
  assert.equal((await next.get("last"))?.text(), "yes");
});

test("an exit keeps the directory of a replica without peers if the last upload fails", async (context) => {
  const archive = joinPath(scratch(context), "archive");
  const { spawn, folder } = await makeDeployment(context, 1);
  const ending = `const [fs, path] = [process.getBuiltinModule("fs"), ${JSON.stringify(archive)}];
    fs.mkdirSync(path, { recursive: true });
    fs.renameSync(path, path + "-moved");
    fs.writeFileSync(path, "");
    cluster.put("last", "yes").then(() => process.exit(7));`;
  const app = spawn([0], ending, { archive: { url: archive, encrypt: false }, peers: undefined });
  assert.equal(await end(app), 7);
  assert.match(app.output, /may not be archived. Its data are kept in/);
  assert.ok(readdirSync(folder).some((name) => name.startsWith("quorate-unsaved-")));
});

test("a killed replica resumes after a failed start, serves scripts, and is removed by close()", async (context) => {
  const { start, directories } = await makeDeployment(context, 1);
  const names = await crash(start);
  await assert.rejects(start(0, { server: { heartbeatMs: 1 } }), /heartbeatMs/);
  const app = await start(0);
  for (const clientOnly of [false, true]) {
    await using script = await start(0, { clientOnly });
    assert.equal((await script.get("kept"))?.text(), "yes");
    assert.equal(script.status().role, clientOnly ? "client" : "leader");
  }
  assert.deepEqual(
    (await app.cluster.members()).map(({ name }) => name),
    names,
  );
  assert.equal(directories().length, 1);
  await app.close();
  assert.deepEqual(directories(), []);
});

test("a script that outlives the only replica leaves the data for the next", async (context) => {
  const { start } = await makeDeployment(context, 1);
  const [app, script] = [await start(0), await start(0)];
  await app.put("kept", "yes");
  await app.close();
  assert.equal((await script.get("kept"))?.text(), "yes");
  await script.close();
  assert.equal((await (await start(0)).get("kept"))?.text(), "yes");
});

test("a replica whose directory is damaged beyond repair starts empty", async (context) => {
  const { start, folder, directories } = await makeDeployment(context, 1);
  await crash(start);
  for (const file of readdirSync(joinPath(folder, ...directories()), {
    recursive: true,
    withFileTypes: true,
  }))
    if (file.isFile()) writeFileSync(joinPath(file.parentPath, file.name), "damage".repeat(5000));
  assert.equal(await (await start(0)).get("kept"), null);
});

test("a client waits for the replicas, loses its holds without them, and follows them", async (context) => {
  const { start, directories } = await makeDeployment(context, 1);
  const lines: string[] = [];
  const starting = start(0, {
    clientOnly: true,
    log: { write: (_: string, line: string) => void lines.push(line) },
  });
  await until(() =>
    lines.some((line) => /no replica at .* serves it\. If .* leave that option out; 127/.test(line)),
  );
  assert.deepEqual(directories(), []);
  const [app, client] = await Promise.all([start(0, { recoverAfterMs: 14_000 }), starting]);
  const lock = await client.lock("lock", { ttlSeconds: 3600 });
  await app.close();
  await until(() => !lock.isHeld());
  assert.equal(client.status().state, "unavailable");
  await (await start(0)).put("next", "yes");
  assert.equal((await client.get("next"))?.text(), "yes");
});

test("a client's lock ends before replicas that start empty can grant it again", async (context) => {
  const { start } = await makeDeployment(context, 1);
  const [app, client] = [await start(0), await start(0, { clientOnly: true })];
  const lock = await client.lock("migration", { ttlSeconds: 3600 });
  await app.close();
  await (await start(0)).lock("migration", { waitMs: 0 });
  assert.equal(lock.signal.aborted, true);
});

test("a replica that closes together with a clientOnly process serves its last work", async (context) => {
  const { start } = await makeDeployment(context, 1);
  const [app, client] = [await start(0), await start(0, { clientOnly: true })];
  const started = Promise.withResolvers<void>();
  const work = client.semaphore("work", { limit: 1 }).run(async () => {
    started.resolve();
    for (const endMs = Date.now() + 1500; Date.now() < endMs;) await client.put("step", "");
  });
  await started.promise;
  await Promise.all([work, client.close(), app.close()]);
});

test("join() names the remedy for an unusable temporary folder, and for wrong options", async (context) => {
  const { start } = await makeDeployment(context, 1);
  process.env["TMPDIR"] = joinPath(import.meta.filename, "tmp");
  const unusable = {
    name: "JoinError",
    code: "bad-configuration",
    message: /ENOTDIR.* set TMPDIR or dataDir/,
  };
  await assert.rejects(join(), unusable);
  await assert.rejects(start(0), unusable);
  await assert.rejects(join({ clientOnly: true }), /clientOnly is set, but peers is missing/);
  await assert.rejects(start(0, { clientOnly: "false" as never }), /true or false/);
  await assert.rejects(start(0, { recoverAfterMs: 35 }), /recoverAfterMs must be .* or Infinity, not 35/);
});
