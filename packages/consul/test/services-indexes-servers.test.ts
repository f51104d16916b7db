/**
 * Indexes and names at real servers: the journal, CP namespaces and permissions.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { ConsulServer } from "@quorate/consul";
import type { Server } from "@quorate/daemon";
import type { ServerSettings } from "@quorate/server";
import { systemPrincipal } from "@quorate/store";
import { until } from "@quorate/testkit";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { clusterSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";

type Member = { readonly server: Server; readonly consul: ConsulServer };
type Response = { readonly status: number; readonly index: number; readonly text: string };

const timeout = 60_000;

async function start(settings: ServerSettings): Promise<Member> {
  const consul = await ConsulServer.listen({ urls: ["http://127.0.0.1:0"] });
  const server = await startTestServer(settings);
  closeLater(() => consul.stop());
  await consul.open(server);
  return { server, consul };
}

async function send({ consul }: Member, line: string, body?: object, token = ""): Promise<Response> {
  const [method = "", path = ""] = line.split(" ");
  const init = { method, headers: { "X-Consul-Token": token }, body: body ? JSON.stringify(body) : null };
  const response = await fetch(`${consul.urls[0]}/v1/${path}`, init);
  const index = Number(response.headers.get("X-Consul-Index"));
  return { status: response.status, index, text: await response.text() };
}

test("members agree on the index of a CP service, and a restart of all does not lower it", {
  timeout,
}, async () => {
  const settings = await clusterSettings(["a", "b"]);
  let members = await Promise.all(settings.map(start));
  const agreed = (pattern: RegExp): Promise<Response> =>
    until(async () => {
      const [one, other] = await Promise.all(members.map((each) => send(each, "GET catalog/service/web")));
      return one?.index === other?.index && one?.text === other?.text && pattern.test(one?.text ?? "") && one;
    });
  const [first] = members as [Member];
  const caller = await first.server.callers.admit({ what: "a test", credentials: null, peer: "127.0.0.1:1" });
  await first.server.registry.setMode("default", "cp", caller.registry);
  const empty = await agreed(/^\[\]$/);
  await send(first, "PUT agent/service/register", { Name: "web", ID: "w1", Address: "10.9.0.1" });
  const full = await agreed(/"w1".*"ModifyIndex":\d{1,4}\}/);
  await send(first, "PUT agent/service/deregister/w1");
  const gone = await agreed(/^\[\]$/);
  assert.ok(empty.index < full.index && full.index < gone.index && gone.index < 10_000);
  await Promise.all(members.map(({ consul }) => consul.stop()));
  await Promise.all(members.map(({ server }) => server.stop()));
  members = await Promise.all(settings.map(start));
  for (const member of members)
    assert.ok((await send(member, "GET catalog/service/web")).index >= gone.index);
  await agreed(/^\[\]$/);
});

test("a service is read only with a permission for its exact name, and only while that lasts", {
  timeout,
}, async () => {
  const [settings] = (await clusterSettings(["a"])) as [ServerSettings];
  const member = await start(settings);
  for (const Name of ["Order", "order"])
    await send(member, "PUT agent/service/register", { Name, ID: `id-${Name}`, Check: { TTL: "1h" } });
  const auth = async (path: string, body: object): Promise<void> => {
    const url = `${settings.advertiseClientUrls[0]}/v3/auth/${path}`;
    const response = await fetch(url, { method: "POST", body: JSON.stringify(body) });
    assert.equal(response.status, 200, await response.text());
  };
  for (const [name, service] of [
    ["root", ""],
    ["rita", "order"],
    ["nora", "ORDER"],
    ["olga", "db"],
  ] as const) {
    await auth("user/add", { name, password: "secret" });
    await auth("role/add", { name });
    const perm = {
      permType: "READ",
      key: btoa(`default/${service}/`),
      range_end: btoa(`default/${service}0`),
    };
    await auth("role/grant", { name, perm });
    await auth("user/grant", { user: name, role: name });
  }
  await auth("enable", {});
  for (const route of ["health/service", "health/checks", "catalog/service"]) {
    // At once, so that they could share a response.
    const seen = await Promise.all(
      ["root", "rita", "nora", "olga"].map(async (user) => {
        const { status, text } = await send(member, `GET ${route}/ORDER`, undefined, `${user}:secret`);
        return [status, ...new Set(text.match(/id-\w+/g))].join(" ");
      }),
    );
    assert.deepEqual(seen, ["200 id-Order id-order", "200 id-order", "200", "403"], route);
  }
  for (const route of [
    "services",
    "checks",
    "service/id-order",
    "health/service/id/id-order",
    "health/service/name/order",
  ]) {
    const { text } = await send(member, `GET agent/${route}`, undefined, "rita:secret");
    assert.deepEqual([...new Set(text.match(/id-\w+/g))], ["id-order"], route);
    assert.equal((await send(member, `GET agent/${route}`, undefined, "olga:secret")).status, 403, route);
  }
  const elsewhere = { Node: "elsewhere", Address: "127.0.0.9", Service: { Service: "other" } };
  await send(member, "PUT catalog/register", elsewhere, "root:secret");
  for (const [route, shown, hidden] of [
    ["catalog/services", /"order"/, /Order/],
    ["catalog/services?filter=ServicePort==0", /"order"/, /Order/],
    ["catalog/nodes", /"Node":"a"/, /elsewhere/],
    ["catalog/node/a", /id-order/, /Order/],
    ["catalog/node/elsewhere", /^null/, /elsewhere/],
    ["catalog/node-services/a", /id-order/, /Order/],
    ["health/node/a", /id-order/, /Order/],
    ["../prometheus/targets", /id-order/, /Order/],
    ["health/state/any", /id-order/, /Order/],
  ] as const) {
    const as = (user: string) => send(member, `GET ${route}`, undefined, `${user}:secret`);
    const [root, rita, olga] = await Promise.all([as("root"), as("rita"), as("olga")]);
    assert.match(root.text, hidden, route);
    assert.match(rita.text, shown, route);
    assert.doesNotMatch(rita.text, hidden, route);
    assert.equal(olga.status, 403, route);
  }
  // A blocking query that loses its permission must not report that the service has no instances.
  const { index } = await send(member, "GET health/service/order", undefined, "rita:secret");
  const waiting = send(member, `GET health/service/order?index=${index}`, undefined, "rita:secret");
  await send(member, "GET health/service/order", undefined, "rita:secret");
  await member.server.storeMember.execute(
    { kind: "auth-role-delete", name: "rita" },
    { principal: systemPrincipal },
  );
  await send(member, "PUT agent/check/pass/service:id-order", undefined, "root:secret");
  assert.equal((await waiting).status, 403);
});
