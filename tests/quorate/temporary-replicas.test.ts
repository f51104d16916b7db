/**
 * `join()` with replicas that come and go, on real sockets. The simulator's orchestrator covers the interleavings.
 */

import assert from "node:assert/strict";
import { join as joinPath } from "node:path";
import { suite, type TestContext, test } from "node:test";
import { type ClusterStatus, type JoinedCluster, type JoinOptions, join } from "@quorate/quorate";
import { freePorts, scratch, until } from "@quorate/testkit";

/** Returns a function that starts the replica `app-N`. Its peers are the replicas that are starting or open. */
async function makeReplicas(context: TestContext, common: JoinOptions) {
  const ports = await freePorts(8);
  const warnings: string[] = [];
  const lines: string[] = [];
  const log = {
    write(level: string, message: string): void {
      lines.push(message);
      if (level === "warn") warnings.push(message);
    },
  };
  const start = async (number: number, peers: readonly number[], options: JoinOptions = {}) => {
    const cluster = await join({
      peers: peers.map((peer) => `127.0.0.1:${ports[peer]}`),
      ...{
        name: `app-${number}`,
        host: "127.0.0.1",
        port: ports[number],
        secret: "a secret of some length",
        log,
      },
      ...(options.dataDir === undefined ? { temporary: true } : { bootstrap: "auto" }),
      signal: context.signal,
      // No election on a busy machine: a write that meets one has an unknown outcome.
      server: { electionMinMs: 1000, electionMaxMs: 2000, autopilot: { stableMs: 500 } },
      ...{ ...common, ...options },
    });
    context.after(() => cluster.close().catch(() => undefined));
    return cluster;
  };
  return { start, warnings, lines };
}

function votersOf(cluster: JoinedCluster): string {
  return cluster
    .status()
    .members.flatMap(({ name, role }) => (role === "voter" ? name : []))
    .join();
}

// Beside the members of other tests, these could stall, and would warn of that.
test("the voters follow temporary replicas down to one and up again", async (context) => {
  const log = {
    write(level: string, message: string, fields: Readonly<Record<string, unknown>> = {}): void {
      // On a busy machine a dial can time out, and is then repeated.
      const { event, cause } = fields;
      const isSlowDial = cause === "timeout" || (event === "handshake-failed" && cause === "closed");
      if (level === "warn" && !isSlowDial) warnings.push(message);
    },
  };
  const { start, warnings } = await makeReplicas(context, { expect: 3, log });
  const [first, ...others] = await Promise.all([
    start(0, [0, 1, 2]),
    start(1, [0, 1, 2]),
    start(2, [0, 1, 2]),
  ]);
  await others[0].put("kept", "yes");
  await Promise.all(others.map((one) => one.close()));
  await first.put("alone", "yes");
  assert.deepEqual(
    (await first.cluster.members()).map(({ name }) => name),
    ["app-0"],
  );
  const [third] = await Promise.all([start(3, [0, 3, 4]), start(4, [0, 3, 4])]);
  await until(() => votersOf(third) === "app-0,app-3,app-4" && third.status().state === "healthy");
  assert.equal(third.status().failureTolerance, 1);
  assert.equal((await third.get("kept"))?.text(), "yes");
  assert.deepEqual(
    warnings.filter((line) => /respond|removed|connect|vote/.test(line)),
    [],
  );
});

suite("replicas that come and go", { concurrency: 3, timeout: 180_000 }, () => {
  test("status() is degraded while a replica with a disk waits for a vacant vote", async (context) => {
    const { start } = await makeReplicas(context, { expect: 3, server: { autopilot: { stableMs: 2500 } } });
    const statuses: string[] = [];
    const onStatus = ({ state, message }: ClusterStatus) => void statuses.push(`${state}: ${message}`);
    const dataDir = joinPath(scratch(), "0");
    await (await start(0, [0], { dataDir, expect: 1 })).close();
    const first = await start(0, [0, 1], { dataDir, onStatus });
    const second = await start(1, [0, 1], { dataDir: joinPath(scratch(), "1") });
    await until(() => votersOf(first) === "app-0,app-1" && first.status().state === "healthy");
    const expected = "degraded: the cluster has 1 of 3 voters; these replicas do not vote yet: app-1";
    assert.ok(statuses.includes(expected), statuses.join("\n"));
    await Promise.all([first.close(), second.close()]);
  });

  test("fencing tokens rise after all temporary replicas have stopped, and the keys are gone", async (context) => {
    const { start } = await makeReplicas(context, { expect: 1 });
    const first = await start(0, [0]);
    await Promise.all(Array.from({ length: 100 }, () => first.put("key", "")));
    const before = await first.lock("lock");
    await first.close();
    const second = await start(1, [1]);
    assert.ok((await second.lock("lock")).fencingToken > before.fencingToken);
    assert.equal(await second.get("key"), null);
  });

  test("a further replica acts as a client, and becomes the member when all others leave, with authentication", async (context) => {
    const credentials = { username: "root", password: "the root password" };
    const { start } = await makeReplicas(context, { expect: 1 });
    const founder = await start(0, [0]);
    await founder.auth.addUser(credentials.username, credentials.password);
    await founder.auth.addRole("root");
    await founder.auth.grantRole("root", "root");
    await founder.auth.enable();
    const members = [
      founder,
      ...(await Promise.all([start(1, [0], { credentials }), start(2, [0], { credentials })])),
    ];
    const [client, stranger] = await Promise.all([start(3, [0], { credentials }), start(4, [0])]);
    assert.deepEqual([client.status().role, client.status().members.length], ["client", 3]);
    await assert.rejects(stranger.put("key", ""), { code: "unauthenticated" });
    await stranger.close();
    const events = client.watch({ prefix: "key" }).events();
    const value = "x".repeat(1_000_000);
    await client.put("key", value);
    assert.equal((await events.next()).value?.keyValue.text(), value);
    const lock = await client.lock("lock");

    await Promise.all(members.map((one) => one.close()));
    await client.put("key", "afterwards");
    assert.equal((await events.next()).value?.keyValue.text(), "afterwards");
    assert.deepEqual([votersOf(client), lock.isHeld()], ["app-3", true]);
  });

  test("replicas with disks keep their votes, are named in an outage, and can leave for good", async (context) => {
    const folder = scratch(context);
    const statuses: ClusterStatus[] = [];
    const { start } = await makeReplicas(context, { expect: 3 });
    const startWithDisk = (number: number, options: JoinOptions = {}) =>
      start(number, [0, 1, 2], { dataDir: joinPath(folder, `${number}`), ...options });
    const [first, ...others] = await Promise.all([
      startWithDisk(0, { onStatus: (status) => statuses.push(status) }),
      startWithDisk(1),
      startWithDisk(2),
    ]);
    await others[0].close();
    await until(() => first.status().message === "these voters are down or behind: app-1");
    await others[1].close();
    await until(() => first.status().state === "unavailable");
    const outage = /needs 1 of app-1, app-2\. Start .* with server: \{ forceNewCluster: true \}$/;
    assert.match(statuses.at(-1)?.message ?? "", outage);
    await assert.rejects(
      first.put("key", "", { timeoutMs: 500 }),
      ({ message }: Error) => outage.test(message) && !message.includes("etcdserver"),
    );
    // On a busy machine, the first timeout can pass before the new replica has reached the others.
    const timedOut = (startTimeoutMs: number) => start(3, [0, 1, 2], { startTimeoutMs });
    await assert.rejects(
      async () => {
        try {
          await timedOut(8000);
        } catch (error) {
          if (error instanceof Error && outage.test(error.message)) throw error;
          await timedOut(30_000);
        }
      },
      { code: "timeout", message: outage },
    );

    await assert.rejects(first.close({ leave: "false" } as never), { code: "bad-configuration" });
    await assert.rejects(others[0].close({ leave: true }), { code: "handover", message: /still a member/ });
    const returned = await Promise.all([startWithDisk(1), startWithDisk(2)]);
    await until(
      () =>
        first.status().state === "healthy" &&
        first.status().members.every(({ state }) => state === "running"),
    );
    await Promise.all(returned.map((one) => one.close({ leave: true })));
    await first.put("key", "alone");
    assert.equal((await first.cluster.members()).length, 1);
    assert.equal((await (await startWithDisk(1)).get("key"))?.text(), "alone");
  });

  test("after five replicas have stopped, the former voters name the members that have the votes", async (context) => {
    const folder = scratch(context);
    const { start, lines } = await makeReplicas(context, { expect: 3 });
    const startWithDisk = (number: number) =>
      start(number, [0, 1, 2, 3, 4], { dataDir: joinPath(folder, `${number}`) });
    // A founding needs every listed address, so the founders list only each other.
    const voters = await Promise.all(
      [0, 1, 2].map((number) => start(number, [0, 1, 2], { dataDir: joinPath(folder, `${number}`) })),
    );
    const standbys = await Promise.all([3, 4].map(startWithDisk));
    await standbys[0]?.put("key", "kept");
    for (const one of [...voters, ...standbys]) await one.close();

    lines.length = 0;
    const returning = [0, 1, 2].map(startWithDisk);
    await until(() => lines.some((line) => line.includes("needs 1 of app-3, app-4. Start what is missing")));
    assert.deepEqual(
      lines.filter((line) => /\b[\da-f]{11,}\b.* respond|--[a-z]|etcdserver/.test(line)),
      [],
    );
    const [last] = await Promise.all([startWithDisk(3), ...returning]);
    assert.equal((await last.get("key"))?.text(), "kept");
  });

  test("a replica with a disk is named as the way out when the temporary voters are gone, and tokens rise", async (context) => {
    const dataDir = scratch(context);
    const { start, lines } = await makeReplicas(context, { expect: 3 });
    const all = await Promise.all([
      start(0, [0, 1, 2], { dataDir }),
      start(1, [0, 1, 2]),
      start(2, [0, 1, 2]),
    ]);
    assert.ok((await all[0].put("key", "kept")).revision > 1e15);
    for (const one of all) await one.close();
    const abandoned = new AbortController();
    const waiting = start(0, [0], { dataDir, signal: abandoned.signal });
    await until(() =>
      lines.some((line) => line.includes("restart app-0 once with server: { forceNewCluster")),
    );
    abandoned.abort();
    await assert.rejects(waiting, { code: "aborted" });
    const forced = await start(0, [0], { dataDir, server: { forceNewCluster: true } });
    assert.equal((await forced.get("key"))?.text(), "kept");
  });

  test("the last temporary replica keeps the writes that a stopped replica with a disk lacks", async (context) => {
    const dataDir = scratch(context);
    const { start } = await makeReplicas(context, { expect: 1, recoverAfterMs: Number.POSITIVE_INFINITY });
    const durable = await start(0, [0], { dataDir });
    const temporary = await start(1, [0, 1]);
    await durable.close();
    await temporary.put("key", "late");
    await temporary.close();
    const limit = { startTimeoutMs: 30_000 };
    const restarted = await Promise.all([start(0, [0], { ...limit, dataDir }), start(1, [0, 1], limit)]);
    assert.equal((await restarted[0].get("key"))?.text(), "late");
    await restarted[1].close();
  });

  test("a member leaves when all processes that share it leave together", async (context) => {
    const { start } = await makeReplicas(context, { expect: 2 });
    const dataDir = scratch(context);
    const [staying, owner] = await Promise.all([
      start(0, [0, 1], { dataDir: scratch(context) }),
      start(1, [0, 1], { dataDir }),
    ]);
    const guest = await start(1, [0, 1], { dataDir });
    await Promise.all([owner, guest].map((one) => one.close({ leave: true })));
    await staying.put("key", "value");
    await until(() => votersOf(staying) === "app-0");
  });

  test("close() rejects if a temporary replica cannot hand its vote over", async (context) => {
    const { start } = await makeReplicas(context, { expect: 2 });
    const [temporary, withDisk] = await Promise.all([
      start(0, [0, 1]),
      start(1, [0, 1], { dataDir: scratch(context) }),
    ]);
    await withDisk.close();
    await assert.rejects(temporary.close(), {
      code: "handover",
      message: "app-0 stops with its vote, because it cannot reach a majority of the voters",
    });
    await assert.rejects(temporary.get("key"), { code: "closed" });
  });
});
