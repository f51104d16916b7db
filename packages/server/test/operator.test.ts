/**
 * The operator's HTTP routes on real servers: nodes, isolation and step-down.
 */

import assert from "node:assert/strict";
import { request } from "node:http";
import { connect } from "node:http2";
import { describe, test } from "node:test";
import type { Server } from "@quorate/daemon";
import { watchService } from "@quorate/etcd-api";
import { until } from "@quorate/testkit";
import { TestClient } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { JsonServer } from "@quorate/testkit/fixtures/server/auth-json-server";
import { passwordOf } from "@quorate/testkit/fixtures/server/auth-kit";
import {
  clusterSettings,
  singleSettings,
  startTestServer,
} from "@quorate/testkit/fixtures/server/server-fixture";
import type { AuditRecord } from "../src/auth/audit.ts";
import type { ServerSettings } from "../src/settings.ts";
import { create } from "./watch-messages.ts";

type Answer = { readonly status: number; readonly json: Record<string, unknown>; readonly text: string };
type Node = {
  readonly id: string;
  readonly name: string;
  readonly status: string;
  readonly role: string;
  readonly behind: number | null;
};

function ask(
  server: Server,
  path: string,
  { body, headers = {}, method }: { body?: unknown; headers?: Record<string, string>; method?: string } = {},
): Promise<Answer> {
  const isChange = body !== undefined;
  const options = {
    method: method ?? (isChange ? "POST" : "GET"),
    headers: { ...(isChange ? { "content-type": "application/json" } : {}), ...headers },
    agent: false,
  };
  return new Promise((resolve, reject) => {
    const asked = request(`${server.urls[0]}${path}`, options, (response) => {
      const pieces: Buffer[] = [];
      response.on("data", (piece: Buffer) => pieces.push(piece));
      response.on("end", () => {
        const text = Buffer.concat(pieces).toString();
        const json = text.startsWith("{") ? (JSON.parse(text) as Record<string, unknown>) : {};
        resolve({ status: response.statusCode ?? 0, json, text });
      });
    });
    asked.on("error", reject);
    asked.end(typeof body === "string" || body === undefined ? body : JSON.stringify(body));
  });
}

async function nodesOf(server: Server): Promise<readonly Node[]> {
  return (await ask(server, "/nodes")).json["nodes"] as readonly Node[];
}

const hexOf = (server: Server): string => server.storeMember.member.id.toString(16);

describe("a cluster of three", async () => {
  const settings = await clusterSettings(["a", "b", "c"]);
  const servers = await Promise.all(settings.map((each) => startTestServer(each)));
  const leader = (): Server => servers.find(({ storeMember }) => storeMember.member.isLeader) as Server;
  const followers = (): Server[] => servers.filter((server) => server !== leader());

  test("lists its members at every member", async () => {
    // Who has just been elected has not heard of all logs yet.
    await until(async () => (await nodesOf(leader())).every(({ behind }) => behind !== null));
    for (const server of servers) {
      const { status, json } = await ask(server, "/nodes");
      assert.equal(status, 200);
      assert.equal(json["id"], hexOf(server));
      assert.equal(json["leader"], hexOf(leader()));
      const nodes = json["nodes"] as readonly (Node & Record<string, unknown>)[];
      assert.deepEqual(nodes.map(({ name }) => name).toSorted(), ["a", "b", "c"]);
      assert.deepEqual(nodes.map(({ role }) => role).toSorted(), ["follower", "follower", "leader"]);
      for (const { name, status: each, behind, isSelf, lastHeardMs } of nodes) {
        assert.equal(each, "active");
        assert.equal(typeof behind, "number", `${name} at ${hexOf(server)}`);
        assert.equal(lastHeardMs === null, isSelf);
      }
    }
  });

  test("isolates a member through another, visibly to all and across a restart, then reinstates it", async () => {
    const [target, other] = followers() as [Server, Server];
    const position = servers.indexOf(target);
    const { name } = settings[position] as ServerSettings;
    const client = new TestClient(target.urls[0] as string);
    const watch = client.open(watchService.methods.watch.path);
    watch.send(watchService.methods.watch, create({ key: Buffer.from("k") }));
    await watch.has(1);
    const done = await ask(other, `/nodes/${name}/status`, { body: { status: "isolated" } });
    assert.deepEqual([done.status, done.json], [200, { id: hexOf(target), name, status: "isolated" }]);
    const { code, message } = await watch.ended;
    assert.deepEqual([code, message], [14, "etcdserver: no leader"], "a watch there would be silent");
    client.close();
    const isSeen = async (server: Server): Promise<boolean> =>
      (await nodesOf(server)).find((node) => node.name === name)?.status === "isolated";
    for (const server of servers) await until(() => isSeen(server));
    const plan = await ask(other, `/nodes/${hexOf(leader())}/status`);
    assert.deepEqual([plan.status, plan.json["status"]], [200, "active"]);
    assert.match(String(plan.json["reasons"]), /1 of 3 voters are left, and 2 are needed/);
    const refused = await ask(other, `/nodes/${hexOf(leader())}/status`, { body: { status: "isolated" } });
    assert.equal(refused.status, 409);
    assert.match(
      String(refused.json["reasons"]),
      new RegExp(`member ${name} \\(${hexOf(target)}\\) does not respond`),
    );
    assert.match(String(refused.json["remedy"]), /force/);

    await target.stop();
    const again = await startTestServer(settings[position] as ServerSettings);
    servers[position] = again;
    assert.equal((await ask(again, "/livez")).status, 200, "a supervisor must not kill it");
    for (const path of ["/readyz", "/health", "/health?serializable=true"]) {
      const { status, text } = await ask(again, path);
      assert.equal(status, 503);
      assert.match(text, /an operator isolated this member/);
    }
    assert.match((await ask(again, "/metrics")).text, /^quorate_isolated\S* 1$/m);
    const nodes = await nodesOf(again);
    assert.deepEqual(nodes.map(({ status }) => status).toSorted(), ["isolated", "unknown", "unknown"]);
    const put = await ask(again, "/v3/kv/put", { body: { key: "aw==" } });
    assert.deepEqual([put.status, put.json["message"]], [503, "etcdserver: no leader"]);

    const back = await ask(other, `/nodes/${hexOf(target)}/status`, { body: { status: "active" } });
    assert.deepEqual([back.status, back.json["status"]], [200, "active"], back.text);
    await until(async () => (await ask(again, "/readyz")).status === 200);
    await until(async () => !(await isSeen(other)));
    assert.equal((await ask(again, "/v3/kv/put", { body: { key: "aw==" } })).status, 200);
  });

  test("previews and performs a step-down, and rejects an ineligible successor", async () => {
    const before = leader();
    const [target] = followers() as [Server];
    const plan = await ask(target, `/raft/stepdown?to=${hexOf(target)}`);
    assert.equal(plan.status, 200);
    const { leader: now, to, reasons, canForce } = plan.json as Record<string, Node>;
    assert.deepEqual([now?.id, to?.id, reasons, canForce], [hexOf(before), hexOf(target), [], true]);
    assert.equal(leader(), before, "asking changes nothing");
    const done = await ask(before, "/raft/stepdown", { body: { to: hexOf(target) } });
    assert.deepEqual([done.status, (done.json["leader"] as Node).id], [200, hexOf(target)], done.text);
    const nobody = await ask(before, "/raft/stepdown", { body: { to: "nobody" } });
    assert.equal(nobody.status, 404);
    assert.match(String(nobody.json["error"]), /there is no member nobody; members are a \(/);
    const onwards = await ask(before, "/raft/stepdown", { body: "" });
    assert.equal(onwards.status, 200, onwards.text);
  });

  test("rejects invalid requests with the reason", async () => {
    const [server] = servers as [Server];
    const path = "/nodes/a/status";
    const cases: readonly [string, Parameters<typeof ask>[2], number, RegExp][] = [
      [path, { body: "{" }, 400, /not valid JSON/],
      [path, { body: [] }, 400, /JSON object/],
      [path, { body: {} }, 400, /"isolated" or "active"/],
      [path, { body: { status: "gone" } }, 400, /"isolated" or "active"/],
      [path, { body: { status: "active", force: "yes" } }, 400, /"force" must be true or false/],
      [path, { body: { status: "active", speed: 1 } }, 400, /unknown field .*speed/],
      [path, { body: { status: "x".repeat(5000) } }, 413, /4096 bytes/],
      [path, { body: "{}", headers: { "content-type": "text/plain" } }, 415, /application\/json/],
      ["/nodes/a/replace", {}, 405, /Method/],
      ["/nodes/nobody/status", {}, 404, /no member nobody/],
      [path, { method: "DELETE" }, 405, /Method/],
      ["/nodes", { body: {} }, 405, /Method/],
      ["/nodes/a", {}, 404, /nothing/],
      ["/nodes/%E0%A4%A/status", { body: { status: "active" } }, 400, /encoded/],
      ["/nodes/ffff/status", { body: { status: "active" } }, 404, /no member ffff/],
      ["/nodes/a/replace", { body: {} }, 400, /"by" must name/],
      ["/nodes/a/replace", { body: { by: "b" } }, 409, /not a learner/],
    ];
    for (const [where, options, status, text] of cases) {
      const answer = await ask(server, where, options);
      assert.equal(answer.status, status, answer.text);
      const { error } = answer.json;
      assert.match(typeof error === "string" ? error : answer.text, text);
    }
  });

  test("rejects actions from foreign origins and DNS-rebound host names", async () => {
    const [server] = servers as [Server];
    const { host, port } = new URL(server.urls[0] as string);
    const act = async (headers: Record<string, string>): Promise<number> =>
      (await ask(server, "/nodes/a/status", { body: { status: "active" }, headers })).status;
    assert.equal(await act({ origin: `http://${host}` }), 200);
    assert.equal(await act({ origin: "http://evil.example" }), 403);
    assert.equal(await act({ origin: "null" }), 403);
    const rebound = `evil.example:${port}`;
    assert.equal(await act({ origin: `http://${rebound}`, host: rebound }), 403);
  });

  test("serves the operator routes over HTTP/2 too", async () => {
    const [server] = servers as [Server];
    const session = connect(server.urls[0] as string);
    const headers = { ":method": "POST", ":path": "/nodes/a/status", "content-type": "application/json" };
    const stream = session.request(headers);
    stream.end(JSON.stringify({ status: "active" }));
    const pieces: Buffer[] = [];
    for await (const piece of stream) pieces.push(piece as Buffer);
    assert.equal((JSON.parse(Buffer.concat(pieces).toString()) as Node).name, "a");
    session.close();
  });
});

test("with authentication enabled, operator routes need root, are audited and work without a leader", async () => {
  const audit: AuditRecord[] = [];
  const onAudit = (record: AuditRecord): void => void audit.push(record);
  const json = await JsonServer.start(await singleSettings(), { onAudit });
  const { server } = json;
  await json.addUsers();
  audit.length = 0;
  const basic = (user: string, password = passwordOf(user)): Record<string, string> => ({
    authorization: `Basic ${Buffer.from(`${user}:${password}`).toString("base64")}`,
  });
  const path = "/nodes/a/status";
  const isolated = { status: "isolated", force: true };
  assert.equal((await ask(server, "/nodes")).status, 401);
  assert.equal((await ask(server, "/nodes", { headers: basic("rita") })).status, 403);
  assert.equal((await ask(server, path, { body: isolated, headers: basic("rita") })).status, 403);
  assert.equal(
    (await ask(server, path, { body: { status: "isolated" }, headers: basic("root") })).status,
    409,
  );
  assert.equal((await ask(server, path, { body: isolated, headers: basic("root") })).status, 200);
  assert.equal(
    (await ask(server, path, { body: { status: "active" }, headers: basic("root", "no") })).status,
    400,
  );
  assert.equal((await ask(server, path, { body: { status: "active" }, headers: basic("rita") })).status, 403);
  assert.equal((await ask(server, path, { body: { status: "active" }, headers: basic("root") })).status, 200);
  assert.deepEqual(
    audit.map(({ event, user, what, outcome }) => [event, user, what["request"], outcome === "ok"]),
    [
      ["denied", null, "GET /nodes", false],
      ["denied", "rita", "GET /nodes", false],
      ["denied", "rita", "isolate a by force", false],
      ["admin", "root", "isolate a", false],
      ["admin", "root", "isolate a by force", true],
      ["denied", null, "reinstate a", false],
      ["denied", "rita", "reinstate a", false],
      ["admin", "root", "reinstate a", true],
    ],
  );
});
