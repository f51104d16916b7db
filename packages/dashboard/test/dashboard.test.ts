/**
 * The dashboard's data, and who may read it.
 */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { describe, test } from "node:test";
import type { Server } from "@quorate/daemon";
import type { ClusterHistory, ClusterView, LockKeysView } from "@quorate/dashboard";
import type { ServerSettings } from "@quorate/server";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { ask } from "@quorate/testkit/fixtures/server/http-fixture";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { PeerQueries } from "../src/server/peer-queries.ts";

const json = { "content-type": "application/json" };

async function serve(changes: Partial<ServerSettings> = {}): Promise<{ server: Server; url: string }> {
  const server = await startTestServer(await singleSettings(changes));
  return { server, url: server.urls[0] ?? "" };
}

async function read<Answer>(url: string, headers: Readonly<Record<string, string>> = {}): Promise<Answer> {
  const { status, text } = await ask(url, "GET", null, headers);
  assert.equal(status, 200, text);
  return JSON.parse(text) as Answer;
}

test("a single member serves its status, history, findings and configurations", async () => {
  const { url } = await serve();
  const cluster = await read<ClusterView>(`${url}/dashboard/cluster`);
  const [member] = cluster.members;
  assert.equal(cluster.members.length, 1);
  assert.equal(member?.id, cluster.self);
  assert.equal(member.view?.lead, cluster.self);
  assert.equal(member.error, "");
  assert.deepEqual([cluster.user, cluster.mayAdminister], [null, true]);
  const { members } = await read<ClusterHistory>(`${url}/dashboard/history`);
  const past = members[cluster.self];
  assert.ok(past !== undefined);
  assert.ok(past.events.some(({ kind, lead }) => kind === "leader" && lead === cluster.self));
  const { atMs, ...columns } = past.samples;
  for (const [name, values] of Object.entries(columns)) assert.equal(values.length, atMs.length, name);
  const after = await read<ClusterHistory>(
    `${url}/dashboard/history?after=${cluster.self}:${Date.now() + 1000}`,
  );
  assert.deepEqual(after.members[cluster.self]?.samples.atMs, []);
  assert.ok(Array.isArray(await read(`${url}/dashboard/findings`)));
  const [first] = await read<readonly { readonly version: number }[]>(`${url}/dashboard/configurations`);
  assert.equal(first?.version, 1);
});

test("the keys of locks are found behind thousands of other keys with leases", async () => {
  const { url } = await serve();
  const call = async (path: string, body: object): Promise<void> =>
    assert.equal((await ask(`${url}/v3/${path}`, "POST", JSON.stringify(body), json)).status, 200);
  const putAll = (lease: number, keys: readonly string[]): Promise<void> =>
    call("kv/txn", { success: keys.map((key) => ({ request_put: { key: btoa(key), lease } })) });
  for (const ID of [1, 255]) await call("lease/grant", { ID, TTL: 3_600 });
  const hundred = Array.from({ length: 100 }, (_, at) => at);
  await Promise.all(
    hundred.slice(0, 45).map((batch) =>
      putAll(
        1,
        hundred.map((at) => `other/${batch}-${at}`),
      ),
    ),
  );
  await putAll(1, ["z/1", "other-lease/ff"]);
  await putAll(255, ["a/ff", "except/name/ff", "ff"]);
  await putAll(0, ["no-lease/0"]);
  const { keys, isComplete } = await read<LockKeysView>(`${url}/dashboard/locks?except=except/`);
  assert.deepEqual([keys.map(atob), isComplete], [["a/ff", "z/1"], true]);
});

test("dashboard routes reject unknown paths, wrong methods and foreign origins", async () => {
  const { url } = await serve();
  assert.equal((await ask(`${url}/dashboard/nothing`)).status, 404);
  assert.equal((await ask(`${url}/dashboard`, "POST", "{}", json)).status, 405);
  assert.equal((await ask(`${url}/dashboard/snapshot`)).status, 405);
  const foreign = { origin: "http://elsewhere.example" };
  assert.equal((await ask(`${url}/dashboard/cluster`, "GET", null, foreign)).status, 403);
  assert.match((await ask(`${url}/dashboard`)).text, /^<!doctype html>/);
});

test("a downloaded snapshot is complete, and is denied to foreign origins", async () => {
  const { url } = await serve();
  const snapshot = `${url}/dashboard/snapshot`;
  assert.equal((await ask(snapshot, "POST", "{}", { "content-type": "text/plain" })).status, 400);
  assert.equal(
    (await ask(snapshot, "POST", "{}", { ...json, origin: "http://elsewhere.example" })).status,
    403,
  );
  const response = await fetch(snapshot, { method: "POST", headers: json, body: "{}" });
  const file = Buffer.from(await response.arrayBuffer());
  assert.equal(file.length % 512, 32);
  assert.deepEqual(createHash("sha256").update(file.subarray(0, -32)).digest(), file.subarray(-32));
});

test("with authentication enabled, anonymous callers get no data and users only what is permitted", async () => {
  const { url } = await serve();
  const change = async (path: string, body: object): Promise<{ readonly token?: string }> => {
    const { status, text } = await ask(`${url}/v3/auth/${path}`, "POST", JSON.stringify(body), json);
    assert.equal(status, 200, text);
    return JSON.parse(text) as { readonly token?: string };
  };
  for (const name of ["root", "guest"]) await change("user/add", { name, password: name });
  await change("role/add", { name: "root" });
  await change("user/grant", { user: "root", role: "root" });
  await change("enable", {});
  for (const name of ["cluster", "history", "findings", "configurations", "locks", "coordination"])
    assert.equal((await ask(`${url}/dashboard/${name}`)).status, 401, name);
  for (const name of ["root", "guest"]) {
    const { token = "" } = await change("authenticate", { name, password: name });
    const cluster = await read<ClusterView>(`${url}/dashboard/cluster`, { authorization: token });
    assert.deepEqual([cluster.user, cluster.mayAdminister], [name, name === "root"]);
    const { status } = await ask(`${url}/dashboard/snapshot`, "POST", "{}", {
      ...json,
      authorization: token,
    });
    assert.equal(status, name === "root" ? 200 : 403);
  }
});

test("only an administrator sees another user among the heaviest clients", { timeout: 60_000 }, async () => {
  const { url } = await serve();
  const call = async (path: string, body: object, authorization = ""): Promise<string> => {
    const { text } = await ask(`${url}/v3/${path}`, "POST", JSON.stringify(body), {
      ...json,
      ...(authorization && { authorization }),
    });
    return (JSON.parse(text) as { readonly token?: string }).token ?? "";
  };
  for (const name of ["root", "guest"]) await call("auth/user/add", { name, password: name });
  await call("auth/role/add", { name: "root" });
  await call("auth/user/grant", { user: "root", role: "root" });
  await call("auth/enable", {});
  const logIn = (name: string): Promise<string> => call("auth/authenticate", { name, password: name });
  const [root, guest] = [await logIn("root"), await logIn("guest")];
  const seesRoot = async (authorization: string): Promise<boolean> => {
    const { members } = await read<ClusterView>(`${url}/dashboard/cluster`, { authorization });
    return members.some(({ view }) => view?.clients?.some(({ user }) => user === "root"));
  };
  while (!(await seesRoot(root)))
    await call("kv/put", { key: btoa("k"), value: btoa("x".repeat(900_000)) }, root);
  assert.equal(await seesRoot(guest), false);
});

describe("members that a dashboard does not reach", () => {
  test("are queried through another member", async () => {
    const stores = await StoreCluster.started();
    const { cluster } = stores;
    const [a, b, c] = [cluster.host("a"), cluster.host("b"), cluster.host("c")];
    const all = [a, b, c].map((host) => new PeerQueries(stores.on(host), async () => ({ name: host.name })));
    const [colleagues] = all;
    assert.ok(colleagues !== undefined);
    const askAll = () => colleagues.ask(() => ({ kind: "view", afterMs: 0 }));
    cluster.cutOneWay(a, b);
    cluster.cutOneWay(b, a);
    const answers = await cluster.run(askAll());
    const told = [a, b, c].map(({ id }) => {
      const answered = answers.get(id);
      return answered?.ok === true ? [answered.answer.name, answered.via] : null;
    });
    assert.deepEqual(told, [
      ["a", a.id],
      ["b", c.id],
      ["c", c.id],
    ]);
    cluster.cutOff(b);
    const later = await cluster.run(askAll());
    assert.equal(later.get(b.id)?.ok, false);
  });
});
