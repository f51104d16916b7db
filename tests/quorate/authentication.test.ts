/** Locks, schedules and maps on three replicas of `join()`, whose user may use only the primitives' keys. */

import assert from "node:assert/strict";
import { join as joinPath } from "node:path";
import { type TestContext, test } from "node:test";
import { type JoinedCluster, type JoinOptions, join } from "@quorate/quorate";
import { freePorts, scratch, until } from "@quorate/testkit";
import { run } from "@quorate/testkit/fixtures/processes";

const limit = { timeout: 120_000 };
const yearly = "0 2 1 1 *";
const root = { username: "root", password: "the root password" };
const app = { username: "app", password: "the password of app" };

/** Founds a cluster with authentication. `script` joins it as a process without a member. */
async function deploy(context: TestContext) {
  const clusters: JoinedCluster[] = [];
  context.after(() => Promise.allSettled(clusters.map((one) => one.close())));
  const [folder, ports] = [scratch(context), await freePorts(3)];
  const shared = {
    ...{ peers: ports.map((port) => `127.0.0.1:${port}`), secret: "0123456789abcdef".repeat(4) },
    ...{ log: { write() {} }, signal: context.signal },
  };
  const enter = async (options: JoinOptions): Promise<JoinedCluster> => {
    const cluster = await join({ ...shared, ...options });
    clusters.push(cluster);
    return cluster;
  };
  const start = (at: number): Promise<JoinedCluster> =>
    enter({
      ...{ host: "127.0.0.1", port: ports[at], name: `app-${at}`, dataDir: joinPath(folder, String(at)) },
      ...{ expect: 3, bootstrap: "auto", credentials: app },
      server: { electionMinMs: 1000, electionMaxMs: 2000 },
    });
  const [a, b, c] = await Promise.all([start(0), start(1), start(2)]);
  for (const { username, password } of [root, app]) {
    await a.auth.addUser(username, password);
    await a.auth.addRole(username);
    await a.auth.grantRole(username, username);
  }
  await a.auth.grantPermission("app", "readwrite", { prefix: "/quorate/" });
  await a.auth.enable();
  return { a, b, c, start, script: (options: JoinOptions) => enter({ clientOnly: true, ...options }) };
}

test(
  "join() with authentication: a lock has one holder, and passes on across a restart",
  limit,
  async (context) => {
    const { a, b, c, start } = await deploy(context);
    await assert.rejects(a.put("outside", "the prefix"), { code: "permission-denied" });
    const first = await a.mutex("ledger").acquire();
    assert.equal(await b.mutex("ledger").tryAcquire(), null);
    const waiting = b.mutex(["ledger", "report"]).acquire();
    await c.close();
    const restarted = await start(2);
    assert.equal(await restarted.mutex("ledger").tryAcquire(), null);
    assert.equal(first.signal.aborted, false);
    await first.release();
    const second = await waiting;
    assert.ok((second.fencingTokens["ledger"] ?? 0) > first.fencingToken);
    await second.release();

    await a.mutex("ledger").acquire({ owner: "workflow", holdMs: 60_000 });
    assert.equal(await restarted.mutex("ledger").tryAcquire(), null);
    assert.equal(await restarted.mutex("ledger").release({ owner: "workflow" }), true);
    assert.equal(await b.withLock("/quorate/plain", () => "ran"), "ran");
  },
);

test("join() with authentication: a slot runs once, and a singleton passes on", limit, async (context) => {
  const { a, b, c } = await deploy(context);
  const slots: number[] = [];
  const holders: JoinedCluster[] = [];
  for (const one of [a, b, c]) {
    one.schedule("tick", { everyMs: 1000 }, ({ slot }) => slots.push(slot.getTime()));
    one.singleton("leader", () => holders.push(one));
  }
  await until(() => slots.length >= 2 && holders.length === 1);
  await holders[0]?.close();
  const before = slots.length;
  await until(() => slots.length >= before + 2 && holders.length === 2);
  assert.deepEqual(slots, [...new Set(slots)]);
  assert.notEqual(holders[1], holders[0]);
});

test("join() with authentication: a map follows its changes after a new login", limit, async (context) => {
  const { a, b, c, script } = await deploy(context);
  const maps = await Promise.all([a, b, c].map((one) => one.map<number>("usage")));
  await Promise.all(maps.map((map) => map.update("calls", (calls = 0) => calls + 1)));
  await until(() => maps.every((map) => map.get("calls") === 3));

  // Setting a password ends the user's tokens and watches.
  const admin = await script({ credentials: root });
  await admin.auth.changePassword(app.username, app.password);
  await maps[0]?.set("calls", 4);
  await until(() => maps.every((map) => map.get("calls") === 4));
});

test(
  "join() with authentication: a process without a login gets no lock, schedule or map",
  limit,
  async (context) => {
    const { a, script } = await deploy(context);
    await (await a.map<string>("config")).set("password", "hunter2");
    a.schedule("report", yearly, () => undefined);
    await until(async () => (await a.schedules.list()).length === 1);
    const stranger = await script({});
    const denied = { code: "unauthenticated" };
    await assert.rejects(stranger.mutex("ledger").acquire(), denied);
    await assert.rejects(stranger.schedules.get("report").runNow(), denied);
    await assert.rejects(stranger.schedules.list(), denied);
    await assert.rejects(stranger.map("config"), denied);
  },
);

const quiet = { log: { write() {} }, clientPort: 0 };

/** The status of an anonymous write to the client port. */
async function anonymousPut({ urls }: JoinedCluster): Promise<number> {
  const body = JSON.stringify({ key: btoa("key"), value: btoa("value") });
  const { port } = new URL(urls[0] ?? "");
  return (await fetch(`http://127.0.0.1:${port}/v3/kv/put`, { method: "POST", body })).status;
}

test("join(): a store that starts empty opens no client port without a root password", limit, async () => {
  const refusal = { code: "bad-configuration", message: /server\.rootPassword.*anonymousClients: true/ };
  await assert.rejects(join({ ...quiet, clientHost: "0.0.0.0" }), refusal);
  await assert.rejects(join({ ...quiet, server: { listenClientUrls: ["http://[::]:0"] } }), refusal);
  await assert.rejects(join({ ...quiet, credentials: root }), refusal);
  await assert.rejects(join({ server: { rootPassword: root.password } }), /credentials is missing/);

  await using cluster = await join({ ...quiet, credentials: root, server: { rootPassword: root.password } });
  assert.equal(await anonymousPut(cluster), 400);
  assert.equal(await cluster.mutex("ledger").run(() => "ran"), "ran");
  await using open = await join({ ...quiet, credentials: root, insecure: true });
  assert.equal(await anonymousPut(open), 200);
});

test(
  "join(): a client port beyond loopback needs a root password only for a new dataDir",
  limit,
  async (context) => {
    const dataDir = scratch(context);
    const exposed = { ...quiet, dataDir, clientHost: "0.0.0.0", credentials: root };
    await assert.rejects(join(exposed), { message: /server\.rootPassword.*insecure: true/ });
    {
      await using founder = await join({ ...exposed, server: { rootPassword: root.password } });
      await founder.put("key", "kept");
    }
    await using again = await join(exposed);
    assert.equal(await anonymousPut(again), 400);
    assert.equal((await again.get("key"))?.text(), "kept");
  },
);

test(
  "join(): a root password on existing data closes the client port until root enables authentication",
  limit,
  async (context) => {
    const dataDir = scratch(context);
    {
      await using first = await join({ ...quiet, dataDir });
      await first.put("key", "kept");
    }
    const secured = { ...quiet, dataDir, credentials: root, server: { rootPassword: root.password } };
    {
      await using open = await join({ ...secured, anonymousClients: true });
      assert.equal(open.status().state, "healthy");
      assert.equal((await fetch(`${open.urls[0]}/readyz`)).status, 200);
    }
    await using cluster = await join(secured);
    assert.equal(await anonymousPut(cluster), 403);
    assert.equal((await cluster.get("key"))?.text(), "kept");
    assert.equal(await cluster.mutex("ledger").run(() => "ran"), "ran");
    assert.equal(cluster.status().state, "degraded");
    assert.match(cluster.status().message, /quorate auth enable --user root.*anonymousClients: true/);

    const replica = `--endpoints=replica://${dataDir}`;
    assert.deepEqual((await run(context, ["get", "key", replica])).stdout, ["key", "kept"]);
    assert.equal((await run(context, ["auth", "enable", `--user=root:${root.password}`, replica])).code, 0);
    await until(() => cluster.status().state === "healthy");
    assert.equal(await anonymousPut(cluster), 400);
    assert.equal((await cluster.get("key"))?.text(), "kept");
  },
);
