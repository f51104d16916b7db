import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { TestClient } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { closeLater, serve } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { ask, serveHttp } from "@quorate/testkit/fixtures/server/http-fixture";
import { OriginGuard } from "../src/auth/origin-guard.ts";
import type { HealthSource } from "../src/health/health-checks.ts";
import { Profiles } from "../src/http/profiles.ts";

describe("the client listener", () => {
  test("serves HTTP/1.1, gRPC and plain HTTP/2 on one port", async () => {
    const { url, client } = await serveHttp();
    assert.equal((await ask(`${url}/version`)).text, '{"etcdserver":"3.6.0"}');
    assert.equal((await client.send("/etcdserverpb.KV/Range", Buffer.alloc(5))).code, 0);
    const stream = client.session.request({ ":path": "/version" });
    stream.setEncoding("utf8");
    let text = "";
    for await (const piece of stream) text += piece as string;
    assert.equal(text, '{"etcdserver":"3.6.0"}');
  });

  test("serves several URLs, and metrics on a separate one", async () => {
    const { front } = await serveHttp(
      {},
      { front: { urls: ["http://127.0.0.1:0", "http://127.0.0.1:0"], metricsUrls: ["http://127.0.0.1:0"] } },
    );
    assert.equal(front.urls.length, 2);
    for (const url of front.urls) assert.equal((await ask(`${url}/health`)).status, 200);
    const [metrics = ""] = front.metricsUrls;
    assert.equal((await ask(`${metrics}/health`)).status, 200);
    assert.match(
      (await ask(`${metrics}/metrics`)).headers["content-type"] ?? "",
      /^text\/plain; version=0\.0\.4/,
    );
    assert.equal((await ask(`${metrics}/v3/kv/range`, "POST", "{}")).status, 404);
    const client = new TestClient(metrics);
    closeLater(() => client.close());
    assert.equal((await client.send("/etcdserverpb.KV/Range", Buffer.alloc(5))).headers[":status"], 404);
  });

  test("rejects unknown paths, wrong methods and wrong content types", async () => {
    const { url } = await serveHttp();
    const missing = await ask(`${url}/v3/nope?x=1`);
    assert.equal(`${missing.status} ${missing.text}`, "404 there is nothing at /v3/nope\n");
    const wrongType = await ask(`${url}/etcdserverpb.KV/Range`, "POST", "{}");
    assert.equal(wrongType.status, 415);
    for (const path of ["/health", "/metrics", "/version"]) {
      const wrong = await ask(`${url}${path}`, "POST", "{}");
      assert.equal(`${wrong.status} ${wrong.headers.allow} ${wrong.headers.connection}`, "405 GET close");
    }
    assert.match((await ask(url)).text, /Quorate/);
    assert.equal((await ask(`${url}/debug/pprof/`)).status, 404);
  });

  test("has a keep-alive timeout of more than five minutes", async () => {
    const { url } = await serveHttp();
    const { headers } = await fetch(`${url}/health`);
    const seconds = Number(/^timeout=(\d+)$/.exec(headers.get("keep-alive") ?? "")?.[1]);
    assert.ok(seconds > 300, `${seconds} s`);
  });

  test("counts requests under a bounded set of labels", async () => {
    const { url, seen } = await serveHttp();
    await ask(`${url}/health`);
    await ask(`${url}/secret-path`);
    await ask(`${url}/v3/kv/range`, "POST", "{}");
    await ask(`${url}/health`, "PROPFIND");
    assert.deepEqual(seen, [
      "/health GET 200",
      "other GET 404",
      "/etcdserverpb.KV/Range POST 200",
      "/health other 405",
    ]);
  });

  test("reports a URL that is in use or invalid, with a remedy", async () => {
    const { url } = await serveHttp();
    await assert.rejects(serve({}, { urls: [url] }), (error: Error) => {
      assert.ok(error.message.startsWith(`cannot listen on ${url}: the port is in use; `), error.message);
      return true;
    });
    for (const bad of ["nope", "ftp://127.0.0.1:1", "http://127.0.0.1", "http://127.0.0.1:1/path"]) {
      await assert.rejects(
        serve({}, { urls: [bad] }),
        /^Error: cannot listen on ".*": .*; give http:\/\/host:port/,
      );
    }
    await assert.rejects(serve({}, { urls: ["https://127.0.0.1:0"] }), /needs a certificate and a key/);
  });
});

describe("health routes", () => {
  const cases: readonly [string, Partial<HealthSource>, string, number, string][] = [
    ["a healthy member passes", {}, "/health", 200, '{"health":"true","reason":""}'],
    ["alarm fails", { alarms: ["NOSPACE"] }, "/health", 503, '{"health":"false","reason":"ALARM NOSPACE"}'],
    [
      "an excluded alarm passes",
      { alarms: ["NOSPACE"] },
      "/health?exclude=NOSPACE",
      200,
      '{"health":"true","reason":""}',
    ],
    ["no leader", { hasLeader: false }, "/health", 503, '{"health":"false","reason":"RAFT NO LEADER"}'],
    [
      "a serializable check passes without a leader",
      { hasLeader: false },
      "/health?serializable=true",
      200,
      '{"health":"true","reason":""}',
    ],
    [
      "a read error fails",
      { readLinearizable: () => Promise.reject(new Error("etcdserver: request timed out")) },
      "/health",
      503,
      '{"health":"false","reason":"RANGE ERROR:etcdserver: request timed out"}',
    ],
    ["alive", {}, "/livez", 200, "ok\n"],
    [
      "/livez passes without a leader",
      { hasLeader: false, readLinearizable: () => Promise.reject(new Error("x")) },
      "/livez",
      200,
      "ok\n",
    ],
    [
      "/readyz?verbose lists every check",
      {},
      "/readyz?verbose",
      200,
      "[+]data_corruption ok\n[+]serializable_read ok\n[+]linearizable_read ok\n[+]non_learner ok\nok\n",
    ],
    [
      "/readyz lists the failed checks",
      { readLinearizable: () => Promise.reject(new Error("etcdserver: no leader")), isLearner: true },
      "/readyz",
      503,
      "[+]data_corruption ok\n[+]serializable_read ok\n[-]linearizable_read failed: etcdserver: no leader\n[-]non_learner failed: this member is a learner\n",
    ],
    ["excluded check is ignored", { isLearner: true }, "/readyz?exclude=non_learner", 200, "ok\n"],
    [
      "a single check has its own path",
      { alarms: ["CORRUPT"] },
      "/readyz/data_corruption",
      503,
      "[-]data_corruption failed: alarm activated: CORRUPT\n",
    ],
    [
      "a readiness check is not found under /livez",
      {},
      "/livez/data_corruption",
      404,
      "there is nothing at /livez/data_corruption\n",
    ],
    ["starting, alive", { refusal: "the server is starting" }, "/livez", 200, "ok\n"],
    [
      "/readyz fails during startup",
      { refusal: "the server is starting" },
      "/readyz",
      503,
      "[-]serving failed: the server is starting\n",
    ],
  ];
  for (const [what, source, path, status, text] of cases) {
    test(what, async () => {
      const { url } = await serveHttp({}, { source });
      const answer = await ask(url + path);
      assert.equal(`${answer.status} ${answer.text}`, `${status} ${text}`);
    });
  }
});

describe("browsers", () => {
  test("any origin is allowed by *", async () => {
    const origins = new OriginGuard({ corsOrigins: ["*"], hostWhitelist: [] });
    const { url } = await serveHttp({}, { parts: { origins } });
    const preflight = await ask(`${url}/v3/kv/range`, "OPTIONS", null, { origin: "http://a.example" });
    assert.equal(preflight.status, 200);
    assert.equal(preflight.headers["access-control-allow-origin"], "*");
    assert.match(preflight.headers["access-control-allow-headers"] ?? "", /authorization/);
  });

  test("only listed origins are allowed if there is a list", async () => {
    const { url } = await serveHttp(
      {},
      { parts: { origins: new OriginGuard({ corsOrigins: ["http://a.example"], hostWhitelist: [] }) } },
    );
    const good = await ask(`${url}/version`, "GET", null, { origin: "http://a.example" });
    assert.equal(good.headers["access-control-allow-origin"], "http://a.example");
    const bad = await ask(`${url}/version`, "GET", null, { origin: "http://b.example" });
    assert.equal(bad.headers["access-control-allow-origin"], undefined);
  });

  test("only listed host names are served, to prevent DNS rebinding", async () => {
    const { url } = await serveHttp(
      {},
      { parts: { origins: new OriginGuard({ corsOrigins: [], hostWhitelist: ["etcd.example"] }) } },
    );
    const status = async (host: string): Promise<number> =>
      (await ask(`${url}/version`, "GET", null, { host })).status;
    assert.equal(await status("etcd.example:2379"), 200);
    assert.equal(await status("ETCD.example"), 200);
    assert.equal(await status("127.0.0.1:2379"), 200);
    assert.equal(await status("[::1]:2379"), 200);
    assert.equal(await status("evil.example"), 421);
  });
});

describe("profiles", () => {
  test("of CPU and heap are served in standard formats", async () => {
    const { url } = await serveHttp({}, { parts: { profiles: new Profiles() } });
    assert.match((await ask(`${url}/debug/pprof/`)).text, /cpuprofile/);
    const cpu = JSON.parse((await ask(`${url}/debug/pprof/profile?seconds=0.05`)).text) as object;
    assert.ok("nodes" in cpu && "timeDeltas" in cpu);
    const heap = JSON.parse((await ask(`${url}/debug/pprof/heap?seconds=0.05`)).text) as object;
    assert.ok("head" in heap);
    assert.equal((await ask(`${url}/debug/pprof/profile?seconds=nope`)).status, 400);
  });
});
