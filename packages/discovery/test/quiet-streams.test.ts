/** A client that watches an idle service keeps its connection. This is a drill because pings use the real clock. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "@quorate/testkit";
import { Proxy } from "@quorate/testkit/fixtures/client/proxy";
import { offered, open, ownPort, startMembers, urlsOf } from "@quorate/testkit/fixtures/discovery";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";

const skip = process.env["QUORATE_LONG_TESTS"] === undefined && "takes most of a minute: npm run test:drills";

test("a watcher of an idle service is not disconnected for its pings", { skip }, async (context) => {
  // To this member every timer seems to ring a little early, as to others some do.
  const [url = ""] = urlsOf(await startMembers(1, { keepaliveMinMs: 5100 }));
  const instance = { service: "web", id: "one", address: "127.0.0.1", port: await ownPort(), ttlMs: 60_000 };
  await open(context, [url]).registry.register(instance);
  const way = new Proxy(url);
  await way.start();
  closeLater(() => way.stop());
  const { registry } = open(context, [way.url]);
  await until(() => offered(registry) === "one");
  const { connections, words } = way;
  await until(() => way.words >= words + 8);
  assert.equal(way.connections, connections);
});
