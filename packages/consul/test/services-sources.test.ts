/**
 * Clients of several hosts at a real server: 127.0.0.1 is the member's own host, and 127.0.0.2x are others.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { type AddressInfo, createServer } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { ConsulServer } from "@quorate/consul";
import { makeNodeClock } from "@quorate/member/node";
import { healthOf, hostMemberOf } from "@quorate/registry";
import type { RegistryCaller } from "@quorate/registry-server";
import { RpcCode, RpcError } from "@quorate/server";
import { until } from "@quorate/testkit";
import { ApiKit } from "@quorate/testkit/fixtures/consul/api-kit";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { Agent } from "../src/agent.ts";
import { openServices } from "../src/services/services.ts";
import { callerFrom } from "./services-kit.ts";

const options = {
  timeout: 30_000,
  skip: process.platform !== "linux" && "only Linux has all of 127.0.0.0/8",
};

async function start() {
  const consul = await ConsulServer.listen({ urls: ["http://127.0.0.1:0"] });
  closeLater(() => consul.stop());
  const server = await startTestServer(await singleSettings());
  await consul.open(server);
  const put = async (localAddress: string, path: string, body?: object): Promise<string> => {
    const sent = request(`${consul.urls[0]}/v1/agent/${path}`, { method: "PUT", localAddress, agent: false });
    const [response] = (await once(sent.end(JSON.stringify(body)), "response")) as [IncomingMessage];
    return `${response.statusCode} ${await text(response)}`.trimEnd();
  };
  const instances = (service: string) => server.registry.directory.instances("default", service);
  return { server, put, instances };
}

test("only a local client's service is host-bound, and only its checks reach the host", options, async () => {
  const { server, put, instances } = await start();
  const listener = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  closeLater(async () => void listener.close());
  await once(listener, "listening");
  const Check = { TCP: `127.0.0.1:${(listener.address() as AddressInfo).port}`, Interval: "1s" };
  for (const from of ["127.0.0.1", "127.0.0.21"])
    assert.equal(await put(from, "service/register", { Name: "db", ID: "db-1", Port: 80, Check }), "200");
  assert.equal(await put("127.0.0.21", "check/register", { Name: "disk", ...Check }), "200");
  const all = () => [...instances("db"), ...server.registry.directory.instances("consul-nodes", "a")];
  await until(() => all().every(({ checks }) => checks[0]?.output !== ""));
  const self = server.storeMember.member.id;
  const agent = new Agent(server.storeMember, "dc1", {});
  // The member list has no name yet for a member that has just joined.
  assert.deepEqual(
    agent.peers.map((peer) => agent.nameOf({ ...peer, name: "" })),
    ["a"],
  );
  assert.deepEqual(all().map(hostMemberOf), [self, null, self]);
  assert.deepEqual(all().map(healthOf), ["passing", "critical", "critical"]);
});

test(
  "hosts that register one ID at the same moment in a CP namespace each keep their own",
  options,
  async () => {
    const { server, put, instances } = await start();
    const caller = await server.callers.admit({ what: "a test", credentials: null, peer: "127.0.0.1:1" });
    await server.registry.setMode("default", "cp", caller.registry);
    const hosts = ["127.0.0.1", "127.0.0.21", "127.0.0.22"];
    const register = (Address: string) =>
      put(Address, "service/register", { Name: "web", ID: "w", Address, Port: 80, Check: { TTL: "30s" } });
    assert.deepEqual(await Promise.all([...hosts, "127.0.0.21"].map(register)), ["200", "200", "200", "200"]);
    const addresses = (): string =>
      instances("web")
        .map(({ address }) => address)
        .sort()
        .join(" ");
    await until(() => addresses() === hosts.join(" "));
    assert.equal(
      await put("127.0.0.22", "check/register", { Name: "more", ServiceID: "w", TTL: "30s" }),
      "200",
    );
    assert.equal(await put("127.0.0.21", "service/deregister/w"), "200");
    await until(() => addresses() === "127.0.0.1 127.0.0.22");
    assert.match(await put("127.0.0.21", "service/deregister/w"), /^404/);
    assert.deepEqual(
      instances("web")
        .map(({ checks }) => checks.length)
        .sort((one, other) => one - other),
      [1, 2],
    );
  },
);

test("a permission on one ID covers each host's instance with it, and no other ID", options, async () => {
  const { storeMember, registry } = await startTestServer(await singleSettings());
  const demand: RegistryCaller["demand"] = (_access, key) => {
    if (Buffer.from(key).toString() !== "default/web/w")
      throw new RpcError(RpcCode.permissionDenied, "denied");
  };
  const services = openServices({
    ...{
      clock: makeNodeClock(),
      cluster: new Agent(storeMember, "dc1", {}),
      registry: registry.node,
      api: registry,
    },
    warn: () => undefined,
    callerOf: async ({ head }) => ({ ...callerFrom(head.peer), demand }),
  });
  closeLater(async () => services.stop());
  const api = new ApiKit(services.routes);
  const put = async (peer: string, path: string, body: object = {}): Promise<number> =>
    (await api.begin(`PUT /v1/agent/${path}`, { peer, body: JSON.stringify(body) })).status;
  for (const Address of ["127.0.0.21", "127.0.0.22"])
    assert.equal(
      await put(Address, "service/register", { Name: "web", ID: "w", Address, Check: { TTL: "1h" } }),
      200,
    );
  for (const path of ["check/pass/service:w", "service/maintenance/w?enable=true", "service/deregister/w"])
    assert.equal(await put("127.0.0.22", path), 200, path);
  assert.equal(await put("127.0.0.22", "service/register", { Name: "web", ID: "w@other" }), 403);
});
