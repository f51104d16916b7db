/**
 * The client against Quorate's own server with authentication: it logs in, and stays logged in whatever happens to tokens.
 */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, suite, test } from "node:test";
import { type Client, connect, type Watch, type WatchEvent } from "@quorate/client";
import { scratch, until } from "@quorate/testkit";
import { simulatedTest } from "@quorate/testkit/fixtures/client/simulated-rig";
import { type ProcessTestbed, startTestbed } from "@quorate/testkit/fixtures/processes";

const root = { username: "root", password: "pw of root" };
const app = { username: "app", password: "pw of app" };

async function addUsers(endpoints: readonly string[], open = connect): Promise<void> {
  await using client = await open({ endpoints, credentials: root });
  await client.auth.addUser(root.username, root.password);
  await client.auth.addRole("root");
  await client.auth.grantRole("root", "root");
  await client.auth.addUser(app.username, app.password);
  await client.auth.addRole("app");
  await client.auth.grantPermission("app", "readwrite", { prefix: "app/" });
  await client.auth.grantRole("app", "app");
  await client.auth.enable();
  assert.equal((await client.auth.status()).enabled, true);
}

/** The text of the watch's next event. */
async function nextText(events: AsyncIterator<WatchEvent, void>): Promise<string> {
  const next = await events.next();
  if (next.done === true) throw new Error("the watch has ended");
  return next.value.keyValue.text();
}

async function begun(watch: Watch): Promise<AsyncIterator<WatchEvent, void>> {
  await watch.started;
  return watch.events()[Symbol.asyncIterator]();
}

type AuditLine = { readonly event: string; readonly user: string; readonly what: { readonly key?: string } };

/** Waits for an audit line about a key, and returns all lines. A member responds before it writes the line. */
function auditLines(file: string, key: string): Promise<AuditLine[]> {
  return until(() => {
    const text = readFileSync(file, "utf8");
    const whole = text.slice(0, text.lastIndexOf("\n") + 1).split("\n");
    const lines = whole.filter((line) => line !== "").map((line) => JSON.parse(line) as AuditLine);
    return lines.some(({ what }) => what.key === key) && lines;
  });
}

suite("a client that logs in by simple tokens", () => {
  let cluster: ProcessTestbed;
  let endpoints: string[];
  before(async () => {
    cluster = await startTestbed("quorate", { args: ["--auth-token-ttl", "2"] });
    endpoints = cluster.endpoints;
    await addUsers(endpoints);
  });
  after(() => cluster.stop());

  test("has its user's permissions at every member", async () => {
    await using client = await connect({ endpoints, credentials: app });
    for (const endpoint of endpoints) await client.put("app/1", "x", { endpoint });
    await assert.rejects(client.put("other", "x"), { code: "permission-denied", outcome: "refused" });
    await assert.rejects(client.auth.users(), { code: "permission-denied" });
    await assert.rejects(client.maintenance.defragment({ endpoint: endpoints[0] }), {
      code: "permission-denied",
    });
    assert.deepEqual(await client.auth.user("app"), ["app"]);
    const wrong = { endpoints, credentials: { ...app, password: "wrong" } };
    await assert.rejects(connect(wrong), { code: "unauthenticated" });
    await using nobody = await connect({ endpoints });
    await assert.rejects(nobody.get("app/1"), { code: "unauthenticated" });
  });

  test("logs in again after a password change or a full restart invalidates its token", async () => {
    await using admin = await connect({ endpoints, credentials: root });
    await using client = await connect({ endpoints, credentials: app });
    await client.put("app/1", "x");
    const events = await begun(client.watch({ prefix: "app/" }));
    const lease = await client.lease({ ttlSeconds: 60 });
    await admin.auth.changePassword("app", app.password);
    await client.put("app/1", "one", { lease });
    await admin.auth.changePassword("root", root.password);
    let size = 0;
    for await (const { blob } of admin.maintenance.snapshot()) size += blob.length;
    assert.equal(size % 512, 32);
    assert.equal(await nextText(events), "one");
    for (const member of cluster.machines) await member.stop("kill");
    await cluster.serve();
    await client.put("app/1", "two", { repeatable: true, timeoutMs: 30_000 });
    assert.equal(await nextText(events), "two");
    await lease.revoke();
  });

  test("logs in when authentication is enabled while it is connected", async () => {
    await using admin = await connect({ endpoints, credentials: root });
    await admin.auth.disable();
    await using client = await connect({ endpoints, credentials: app });
    await client.put("app/1", "x");
    const events = await begun(client.watch({ prefix: "app/" }));
    await admin.auth.enable();
    await client.put("app/1", "y");
    assert.equal(await nextText(events), "y");
  });

  test("gets an error when its permission is revoked, including on an open watch", async () => {
    await using admin = await connect({ endpoints, credentials: root });
    await using client = await connect({ endpoints, credentials: app });
    const events = await begun(client.watch({ prefix: "app/" }));
    await admin.auth.revokePermission("app", { prefix: "app/" });
    await assert.rejects(events.next(), { code: "permission-denied" });
    await assert.rejects(client.get("app/1"), { code: "permission-denied" });
    await admin.auth.grantPermission("app", "readwrite", { prefix: "app/" });
    await client.get("app/1");
  });
});

suite("a client that logs in by signed tokens", () => {
  let cluster: ProcessTestbed;
  let endpoints: string[];
  let directory: string;
  before(async () => {
    directory = scratch();
    const [secret, audit] = [join(directory, "secret"), join(directory, "audit.log")];
    writeFileSync(secret, randomBytes(64));
    const flags = ["--auth-token", `jwt,sign-method=HS256,priv-key=${secret}`, "--audit-log", audit];
    cluster = await startTestbed("quorate", { members: 1, args: flags });
    endpoints = cluster.endpoints;
    await addUsers(endpoints);
  });
  after(async () => {
    await cluster.stop();
    rmSync(directory, { recursive: true });
  });

  test("recovers when its token's auth revision is outdated", async () => {
    await using admin: Client = await connect({ endpoints, credentials: root });
    await using client = await connect({ endpoints, credentials: app });
    const events = await begun(client.watch({ prefix: "app/" }));
    for (const role of ["r1", "r2", "r3"]) {
      await client.put("app/1", role);
      assert.equal(await nextText(events), role);
      await admin.auth.addRole(role);
    }
    await client.txn().do().commit();
    let size = 0;
    for await (const { blob } of admin.maintenance.snapshot()) size += blob.length;
    assert.equal(size % 512, 32);
  });

  test("appears in the audit log, which SIGHUP reopens", async () => {
    const path = join(directory, "audit.log");
    const [member] = cluster.machines;
    assert.ok(member);
    await using client = await connect({ endpoints, credentials: app });
    await assert.rejects(client.get("other"), { code: "permission-denied" });
    const moved = `${path}.1`;
    renameSync(path, moved);
    member.reload();
    await member.serve("log-reopened");
    await assert.rejects(client.get("another"), { code: "permission-denied" });
    const before = await auditLines(moved, "other");
    assert.equal(before[0]?.event, "admin");
    const last = before.at(-1);
    assert.deepEqual([last?.event, last?.user, last?.what.key], ["denied", "app", "other"]);
    const next = await auditLines(path, "another");
    assert.deepEqual(
      next.map(({ event, what }) => `${event} ${what.key}`),
      ["denied another"],
    );
  });
});

simulatedTest(
  "a lease whose renewal is denied does not take the client's other leases with it",
  async (rig) => {
    const cluster = await rig.start();
    const { endpoints } = cluster;
    await addUsers(endpoints, (options) => rig.connect(options));
    await using admin = await rig.connect({ endpoints, credentials: root });
    await admin.auth.grantPermission("app", "readwrite", { prefix: "old/" });
    await using client = await rig.connect({ endpoints, credentials: app, onEvent: () => undefined });
    const kept = await client.lease({ ttlSeconds: 6 });
    const denied = await client.lease({ ttlSeconds: 6 });
    const later = await client.lease({ ttlSeconds: 6 });
    await client.put("old/key", "", { lease: denied.id });
    await admin.auth.revokePermission("app", { prefix: "old/" });
    await rig.until(() => denied.remainingMs() < 1500);
    assert.ok(kept.remainingMs() > 2000 && later.remainingMs() > 2000);
  },
);

simulatedTest("watches resume although they exceed the user's rate limit together", async (rig) => {
  const cluster = await rig.start(1, ["--user-rate-limit=10"]);
  await addUsers(cluster.endpoints, (options) => rig.connect(options));
  const proxy = await rig.proxy(cluster.url);
  await using client = await rig.connect({ endpoints: [proxy.url], credentials: app });
  const watches: AsyncIterator<WatchEvent, void>[] = [];
  await rig.until(async () => {
    await begun(client.watch({ key: "app/key" })).then(
      (events) => watches.push(events),
      () => undefined,
    );
    return watches.length === 20;
  });
  await proxy.stop();
  await proxy.start();
  await using admin = await rig.connect({ endpoints: cluster.endpoints, credentials: root });
  await admin.put("app/key", "value");
  assert.deepEqual(new Set(await Promise.all(watches.map(nextText))), new Set(["value"]));
});
