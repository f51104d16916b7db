/** The Consul listener on real sockets: lifecycle, body limits, HTTP/1.1, HTTP/2 and TLS. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { Agent as HttpAgent, type IncomingMessage, request } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { join } from "node:path";
import { describe, it } from "node:test";
import { ConsulServer, type ConsulSettings, emptyResponse, jsonResponse, type Route } from "@quorate/consul";
import { until } from "@quorate/testkit";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { ask } from "@quorate/testkit/fixtures/server/http-fixture";
import {
  clusterSettings,
  singleSettings,
  startTestServer,
  temporaryDirectory,
} from "@quorate/testkit/fixtures/server/server-fixture";

const routes: readonly Route[] = [
  {
    method: "PUT",
    path: "/v1/echo",
    bodyBytesMax: 1000,
    handle: ({ body }) => jsonResponse(Buffer.from(body).toString(), false),
  },
  { method: "DELETE", path: "/v1/echo", handle: () => emptyResponse() },
];

async function listen(settings: Partial<ConsulSettings> = {}): Promise<ConsulServer> {
  const consul = await ConsulServer.listen({ urls: ["http://127.0.0.1:0"], routes, ...settings });
  closeLater(() => consul.stop());
  return consul;
}

/** A front with a member. */
async function serving(
  settings: Partial<ConsulSettings> = {},
): Promise<{ consul: ConsulServer; url: string }> {
  const consul = await listen(settings);
  await consul.open(await startTestServer(await singleSettings()));
  return { consul, url: consul.urls[0] as string };
}

describe("the Consul listener", () => {
  it("reports no leader until its member has started", async () => {
    const consul = await listen();
    const [url = ""] = consul.urls;
    const early = await fetch(`${url}/v1/status/leader`);
    assert.deepEqual([early.status, await early.text()], [500, "No cluster leader"]);
    assert.equal(early.headers.get("X-Consul-KnownLeader"), "false");
    await assert.rejects(listen({ urls: [url] }), /port is in use/);
    await consul.open(await startTestServer(await singleSettings()));
    const late = await fetch(`${url}/v1/status/leader`);
    assert.match(await late.text(), /^"127\.0\.0\.1:\d+"$/);
    assert.equal(late.headers.get("X-Consul-KnownLeader"), "true");
  });

  it("describes the agent and the cluster without a leader, as Consul does", {
    timeout: 30_000,
  }, async () => {
    const [left, gone] = await Promise.all(
      (await clusterSettings(["a", "b"])).map((one) => startTestServer(one)),
    );
    assert.ok(left !== undefined && gone !== undefined);
    const consul = await listen();
    await consul.open(left);
    await gone.stop();
    await until(() => left.storeMember.member.lead === 0);
    for (const path of [
      ...["agent/self", "agent/members", "agent/services", "agent/checks"],
      ...["status/leader", "status/peers", "catalog/datacenters", "operator/raft/configuration?stale"],
    ]) {
      const response = await fetch(`${consul.urls[0]}/v1/${path}`);
      assert.equal(response.status, 200, `${path}: ${await response.text()}`);
      assert.equal(response.headers.get("X-Consul-KnownLeader"), "false");
    }
  });

  it("supports HEAD, and limits the body size", async () => {
    const { url } = await serving();
    const head = await fetch(`${url}/v1/catalog/nodes`, { method: "HEAD" });
    assert.deepEqual([head.status, await head.text()], [200, ""]);
    assert.ok(Number(head.headers.get("X-Consul-Index")) >= 2);
    const put = async (body: string | ReadableStream): Promise<string> => {
      const init = { method: "PUT", body, ...(typeof body === "string" ? {} : { duplex: "half" }) };
      const answer = await fetch(`${url}/v1/echo`, init as RequestInit);
      return `${answer.status} ${(await answer.text()).slice(0, 30)}`;
    };
    assert.equal(await put("ä"), '200 "ä"');
    assert.equal(await put("x".repeat(1001)), "413 Request body too large, max si");
    // Without a length it is found out on the way.
    const chunks = new ReadableStream({
      start: (controller) => {
        for (let sent = 0; sent < 3; sent++) controller.enqueue(Buffer.alloc(600));
        controller.close();
      },
    });
    assert.equal(await put(chunks), "413 Request body too large, max si");
    assert.equal((await fetch(`${url}/v1/echo`, { method: "DELETE" })).status, 200);
  });

  it("serves HTTP/2 with prior knowledge", async () => {
    const { url } = await serving();
    const session = connectHttp2(url);
    const stream = session.request({ ":method": "PUT", ":path": "/v1/echo" });
    stream.end("hello");
    const [headers] = (await once(stream, "response")) as [{ ":status"?: number }];
    const pieces = (await stream.toArray()) as Buffer[];
    assert.deepEqual([headers[":status"], Buffer.concat(pieces).toString()], [200, '"hello"']);
    session.close();
  });

  it("responds to blocking queries on shutdown, then closes", async () => {
    const { consul, url } = await serving();
    const index = (await fetch(`${url}/v1/catalog/nodes`)).headers.get("X-Consul-Index");
    const agent = new HttpAgent({ keepAlive: true });
    const waiting = request(`${url}/v1/catalog/nodes?index=${index}&wait=10m`, { agent }).end();
    const answered = once(waiting, "response") as Promise<[IncomingMessage]>;
    // Its connection is there, and the request in it, before the next one's answer is.
    await once(waiting, "socket");
    await fetch(`${url}/v1/status/leader`);
    const stopped = consul.stop();
    const [response] = await answered;
    assert.deepEqual([response.statusCode, response.headers.connection], [200, "close"]);
    response.resume();
    await stopped;
    agent.destroy();
    await assert.rejects(fetch(`${url}/v1/status/leader`));
  });

  it("serves TLS with the server's credentials", async () => {
    const directory = await temporaryDirectory();
    const tls = {
      certFile: join(directory, "a.crt"),
      keyFile: join(directory, "a.key"),
      selfSigned: { hosts: ["127.0.0.1"], years: 1 },
      ...{ caFile: null, clientCertAuth: false, crlFile: null, allowedCn: [], allowedHostnames: [] },
      ...({ minVersion: "TLSv1.2", maxVersion: "TLSv1.3", cipherSuites: [] } as const),
    };
    const consul = await listen({ urls: ["https://127.0.0.1:0"], tls });
    const session = connectHttp2(consul.urls[0] as string, { rejectUnauthorized: false });
    const stream = session.request({ ":path": "/v1/status/leader" });
    assert.equal(Buffer.concat((await stream.toArray()) as Buffer[]).toString(), "No cluster leader");
    session.close();
  });
});

describe("failures", () => {
  it("an exception in a route, its serialization or the logger fails only that request", {
    timeout: 20_000,
  }, async () => {
    const errors: string[] = [];
    const log = {
      write(level: string, _message: string, fields?: Readonly<Record<string, unknown>>): never {
        if (level === "error") errors.push(String(fields?.["path"]));
        throw new Error("the disk is full");
      },
    };
    const broken: readonly Route[] = [
      { method: "GET", path: "/throws", handle: () => Promise.reject(new Error("out of order")) },
      { method: "GET", path: "/bad-header", handle: () => ({ ...emptyResponse(), headers: { X: "a\nb" } }) },
    ];
    const { url } = await serving({ routes: broken, log });
    assert.equal((await fetch(`${url}/throws`)).status, 500);
    await assert.rejects(fetch(`${url}/bad-header`));
    assert.deepEqual(errors, ["/throws", "/bad-header"]);
    assert.equal((await fetch(`${url}/v1/status/leader`)).status, 200);
  });

  it("a body is checked against the limits before it is parsed", { timeout: 20_000 }, async () => {
    const { url } = await serving();
    const register = async (body: string): Promise<string> => {
      const answer = await fetch(`${url}/v1/catalog/register`, { method: "PUT", body });
      return `${answer.status} ${await answer.text()}`;
    };
    assert.match(await register(`[${"0,".repeat(30_000)}0]`), /^400 .*more than 20000 values/);
    assert.match(await register("[".repeat(100)), /^400 .*deeper than 64/);
    const service = `{"Service":"a","Tags":["\\"${"[".repeat(100)}"],"Proxy":{"N":18446744073709551615}}`;
    assert.equal(await register(`{"Node":"b","Address":"127.0.0.1","Service":${service}}`), "200 true");
  });
});

it("a read under a host name that is not in the whitelist is rejected, although it has no origin", async () => {
  const consul = await listen();
  await consul.open(await startTestServer(await singleSettings({ hostWhitelist: ["db.example"] })));
  const url = `${consul.urls[0]}/v1/kv/a`;
  await ask(url, "PUT", "private");
  const statusUnder = async (host: string) => (await ask(url, "GET", null, { host })).status;
  assert.deepEqual(
    await Promise.all(["rebound.example", "db.example", "localhost"].map(statusUnder)),
    [403, 200, 200],
  );
});

it("without authentication, a foreign host name is rejected by default, whatever token is sent", async () => {
  const consul = await listen();
  await consul.open(await startTestServer(await singleSettings()));
  const host = "rebound.example";
  for (const method of ["GET", "PUT"]) {
    for (const headers of [
      { host },
      { host, "x-consul-token": "junk" },
      { host, authorization: "Bearer a:b" },
    ]) {
      const { status, text } = await ask(`${consul.urls[0]}/v1/kv/a`, method, null, headers);
      assert.equal(status, 403);
      assert.match(text, /--host-whitelist/);
    }
  }
});
