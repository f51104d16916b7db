/** Services in a consistent (CP) namespace, on real servers. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { ConsulServer } from "@quorate/consul";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";

test("a consistent namespace has the same routes, for instances that report their own health", async () => {
  const consul = await ConsulServer.listen({ urls: ["http://127.0.0.1:0"] });
  closeLater(() => consul.stop());
  const server = await startTestServer(await singleSettings());
  await consul.open(server);
  const caller = await server.callers.admit({ what: "a test", credentials: null, peer: "127.0.0.1:1" });
  await server.registry.setMode("default", "cp", caller.registry);
  const ask = async (line: string, body?: object): Promise<string> => {
    const [method = "", path = ""] = line.split(" ");
    const init = { method, ...(body === undefined ? {} : { body: JSON.stringify(body) }) };
    const answer = await fetch(`${consul.urls[0]}/v1/${path}`, init);
    return `${answer.status} ${await answer.text()}`;
  };
  /** The directory follows the store. */
  const until = async (line: string, isRight: (answer: string) => boolean): Promise<void> => {
    for (let index = "0"; ;) {
      const answer = await fetch(`${consul.urls[0]}/v1/${line}&index=${index}&wait=5s`);
      const text = await answer.text();
      if (isRight(text)) return;
      assert.notEqual(answer.headers.get("X-Consul-Index"), index, `${line}: ${text}`);
      index = answer.headers.get("X-Consul-Index") ?? "0";
    }
  };
  const service = { Name: "web", ID: "w1", Address: "127.0.0.1", Port: 80 };
  assert.equal(await ask("PUT agent/service/register", { ...service, Check: { TTL: "30s" } }), "200 ");
  await until("health/service/web?", (text) => text !== "[]");
  assert.equal(await ask("PUT agent/check/pass/service:w1"), "200 ");
  await until("health/service/web?passing", (text) => text !== "[]");
  assert.match(await ask("GET agent/services"), /^200 \{"w1":/);
  assert.match(await ask("GET catalog/node/a"), /"w1":/);
  const looked = { ...service, Check: { TCP: "127.0.0.1:80", Interval: "10s" } };
  assert.match(await ask("PUT agent/service/register", looked), /^400 .*report their own health/);
  assert.equal(await ask("PUT agent/service/deregister/w1"), "200 ");
  await until("health/service/web?", (text) => text === "[]");
});
