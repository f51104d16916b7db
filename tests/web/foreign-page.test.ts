/**
 * What a web page of another origin can do to a member, tried in Chromium and with the headers that browsers send.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { ConsulServer } from "@quorate/consul";
import { join } from "@quorate/quorate";
import { handshake } from "@quorate/testkit/fixtures/server/auth-json-server";
import { ask } from "@quorate/testkit/fixtures/server/http-fixture";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { Browser, noChromium } from "../support/browser.ts";

/** Serves an empty page, and returns its origin. */
async function servePage(context: TestContext): Promise<string> {
  const server = createServer((_request, response) => response.end("a page"));
  context.after(() => server.close().closeAllConnections());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Runs in the page: what a form can send, and a WebSocket. Neither needs a preflight request. */
const attempts = `async (url) => {
  const post = (path, body) => fetch(url + path, { method: "POST", mode: "no-cors", body: JSON.stringify(body) });
  const send = (path, body) => new Promise((resolve) => {
    const socket = new WebSocket(url.replace("http", "ws") + path);
    socket.onopen = () => socket.send(JSON.stringify(body));
    socket.onclose = resolve;
  });
  for (const [name, call] of [["post", post], ["socket", send]]) {
    await call("/v3/kv/put", { key: btoa(name) });
    await call("/v3/auth/role/add", { name });
    await call("/v3/registry/register", { registration: { service: name, checks: [{ kind: "ttl", ttlMs: 600000 }] } });
  }
  return fetch(url + "/v3/maintenance/snapshot", { method: "POST", body: "{}" }).then(({ ok }) => ok, () => false);
}`;

test("a page of another origin gets nothing, unless --cors allows it", {
  skip: noChromium,
  timeout: 200_000,
}, async (context) => {
  const browser = await Browser.start();
  context.after(() => browser.stop());
  const origin = await servePage(context);
  await browser.open(origin);
  await browser.sees(/a page/);
  const effects = async (corsOrigins: readonly string[]): Promise<object> => {
    const server = await startTestServer(await singleSettings({ corsOrigins }));
    const url = server.urls[0] as string;
    const snapshot = await browser.evaluate<boolean>(`(${attempts})(${JSON.stringify(url)})`);
    const { store, auth } = server.storeMember;
    const services = server.registry.directory.services("default").length;
    return { keys: store.figures().keys, roles: auth.view.roles().length, services, snapshot };
  };
  for (const corsOrigins of [[], ["https://admin.example"]])
    assert.deepEqual(await effects(corsOrigins), { keys: 0, roles: 0, services: 0, snapshot: false });
  for (const corsOrigins of [["*"], [origin]])
    assert.deepEqual(await effects(corsOrigins), { keys: 2, roles: 2, services: 2, snapshot: true });

  for (const server of [undefined, { corsOrigins: [origin] }]) {
    const cluster = await join({ clientPort: 0, server });
    context.after(() => cluster.close());
    const snapshot = await browser.evaluate<boolean>(`(${attempts})(${JSON.stringify(cluster.urls[0])})`);
    const written = [(await cluster.get("post")) !== null, (await cluster.get("socket")) !== null];
    assert.deepEqual(
      [snapshot, ...written],
      Array(3).fill(server !== undefined),
      "join() needs a named origin",
    );
  }
});

/** Runs in the page: whether a script loads. It has no `Origin`, and with that policy no `Referer`. */
const loads = `(src, referrerPolicy) => new Promise((resolve) => document.head.append(Object.assign(
  document.createElement("script"), { src, referrerPolicy, onload: () => resolve(true), onerror: () => resolve(false) })))`;

// Under these names Chromium sends no Sec-Fetch headers, as with any plain HTTP beyond loopback.
test("with the defaults, the dashboard works under the member's name, and other pages read nothing", {
  skip: noChromium,
  timeout: 200_000,
}, async (context) => {
  const browser = await Browser.start();
  context.after(() => browser.stop());
  const server = await startTestServer(
    await singleSettings({ advertiseClientUrls: ["http://member.test:2379"] }),
  );
  const consul = await ConsulServer.listen({ urls: ["http://127.0.0.1:0"] });
  context.after(() => consul.stop());
  await consul.open(server);
  const [url = "", consulUrl = ""] = [server.urls[0], consul.urls[0]];
  const under = (name: string, address: string): string => address.replace("127.0.0.1", name);
  await ask(`${consulUrl}/v1/kv/password`, "PUT", "hunter2");

  await browser.open(under("other.test", await servePage(context)));
  await browser.sees(/a page/);
  for (const name of ["127.0.0.1", "member.test"]) {
    for (const policy of ["origin", "no-referrer"]) {
      const src = `${under(name, consulUrl)}/v1/kv/password`;
      assert.equal(await browser.evaluate(`(${loads})("${src}", "${policy}")`), false, `${name} ${policy}`);
    }
  }

  await browser.evaluate(`location.href = "${under("member.test", url)}/dashboard#keys"`);
  await browser.sees(/consul\//, ".keys");
  assert.equal(await browser.evaluate(`fetch("/dashboard/cluster").then(({ status }) => status)`), 200);

  await browser.open(`${under("rebound.test", consulUrl)}/v1/kv/password?raw`);
  await browser.sees(/Permission denied/);
  const read = `fetch("/v1/kv/password?raw&token=junk").then((response) => response.text())`;
  assert.match(await browser.evaluate<string>(read), /not a known name/);
});

const range = JSON.stringify({ key: btoa("a") });
const pageAt = (host: string) => ({ host, origin: `http://${host}` });

test("join() rejects foreign and DNS-rebound pages, and serves its own, listed ones and programs", async (context) => {
  for (const hostWhitelist of [null, ["*"]]) {
    const server = { corsOrigins: ["http://proxy.example"], ...(hostWhitelist && { hostWhitelist }) };
    const cluster = await join({ clientPort: 0, server });
    context.after(() => cluster.close());
    const [url = ""] = cluster.urls;
    const reads = async (headers: Readonly<Record<string, string>>) => [
      (await ask(`${url}/v3/kv/range`, "POST", range, headers)).status === 200,
      (await handshake(`${url}/v3/watch`, headers)) === 101,
    ];
    for (const page of [{ origin: "http://other.example" }, { origin: "null" }, pageAt("rebound.example")])
      assert.deepEqual(await reads(page), [false, false], page.origin);
    for (const caller of [{}, { origin: url }, pageAt("localhost:2379"), pageAt("proxy.example")])
      assert.deepEqual(await reads(caller), [true, true], JSON.stringify(caller));
    const { status } = await ask(`${url}/debug/vars`, "GET", null, { host: "rebound.example" });
    assert.equal(status, hostWhitelist === null ? 421 : 200);
  }
});

test("a member warns of origins allowed only by *, until authentication is enabled", async () => {
  const warned: unknown[] = [];
  const server = await startTestServer(
    await singleSettings({ corsOrigins: ["*", "http://named.example"], hostWhitelist: ["*"] }),
    {
      log: {
        write(level, _message, line) {
          if (level === "warn" && line?.["event"] === "foreign-page-allowed") warned.push(line["origin"]);
        },
      },
    },
  );
  const [url = ""] = server.urls;
  const read = (headers: Readonly<Record<string, string>>) =>
    ask(`${url}/v3/kv/range`, "POST", range, headers);
  for (const origin of [url, "http://named.example", "http://other.example"]) await read({ origin });
  await read({});
  await read(pageAt("rebound.example"));
  await handshake(`${url}/v3/watch`, { origin: "http://socket.example" });
  for (const [path, body] of Object.entries({
    "user/add": { name: "root", password: "secret" },
    "role/add": { name: "root" },
    "user/grant": { user: "root", role: "root" },
    enable: {},
  }))
    await ask(`${url}/v3/auth/${path}`, "POST", JSON.stringify(body));
  await read({ origin: "http://late.example" });
  assert.deepEqual(warned, ["http://other.example", "http://rebound.example", "http://socket.example"]);
});
