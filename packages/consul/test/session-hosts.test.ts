/** Sessions of hosts that have registered one service ID at one member. */

import assert from "node:assert/strict";
import { request } from "node:http";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { ConsulServer } from "@quorate/consul";
import { until } from "@quorate/testkit";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";

const skip = process.platform !== "linux" && "needs several loopback addresses";

test("a session depends on the check of the host that created it", { skip, timeout: 60_000 }, async () => {
  const consul = await ConsulServer.listen({ urls: ["http://127.0.0.1:0"] });
  const server = await startTestServer(await singleSettings());
  closeLater(() => consul.stop());
  await consul.open(server);
  const put = (host: number, path: string, body: object = {}): Promise<string> =>
    new Promise((resolve, reject) => {
      request(`${consul.urls[0]}/v1/${path}`, {
        method: "PUT",
        localAddress: `127.0.0.${host}`,
        agent: false,
      })
        .on("response", (response) => resolve(text(response)))
        .on("error", reject)
        .end(JSON.stringify(body));
    });
  const register = (host: number, Port: number) =>
    put(host, "agent/service/register", {
      ...{ Name: "job", ID: "j", Address: `127.0.0.${host}`, Port },
      Check: { TTL: "1h", Status: "passing" },
    });
  const create = (host: number) =>
    put(host, "session/create", { Name: String(host), Checks: ["serfHealth", "service:j"] });
  const remain = (names: string) =>
    until(async () => {
      const sessions = (await (await fetch(`${consul.urls[0]}/v1/session/list`)).json()) as {
        Name: string;
      }[];
      return (
        sessions
          .map(({ Name }) => Name)
          .sort()
          .join(" ") === names
      );
    });
  for (const host of [21, 22, 23, 24]) {
    await register(host, 80);
    await create(host);
  }
  await register(24, 81);
  await put(22, "agent/check/fail/service:j");
  assert.match(await create(22), /critical/);
  await remain("21 23 24");
  await put(23, "agent/service/deregister/j");
  await remain("21 24");
  await put(21, "agent/check/fail/service:j");
  await remain("24");
  assert.match(await create(24), /"ID"/);
  await remain("24 24");
});
