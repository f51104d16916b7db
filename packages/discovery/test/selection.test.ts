/** Selecting the instances of a service by tag and metadata. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { promisify } from "node:util";
import { Client, credentials, Server, ServerCredentials, type sendUnaryData } from "@grpc/grpc-js";
import { freePort, until } from "@quorate/testkit";
import { open, ownPort, startMembers, urlsOf } from "@quorate/testkit/fixtures/discovery";
import { resolveGrpc } from "../src/grpc.ts";

const web = { service: "web", address: "127.0.0.1", port: await ownPort() } as const;

test("calls reach only the selected instances, and follow a change of metadata", async (context) => {
  const { registry } = open(context, urlsOf(await startMembers(1)));
  await registry.register({ ...web, id: "old", tags: ["http"], meta: { track: "stable" } });
  const next = await registry.register({
    ...web,
    id: "new",
    tags: ["http", "v2"],
    meta: { track: "canary" },
  });
  const stable = registry.service("web", { meta: { track: "stable" } });
  const canary = registry.service("web", { meta: { track: "canary" } });
  const tagged = registry.service("web", { tags: ["http", "v2"] });
  assert.equal(registry.service("web", { meta: { track: "stable" } }), stable);
  const reached = async (service: typeof stable): Promise<string> => {
    const ids = await Promise.all([1, 2, 3, 4].map(() => service.call(({ id }) => id)));
    return [...new Set(ids)].sort().join(" ");
  };
  await until(() => [stable, canary, tagged].every((service) => service.instances().length === 1));
  assert.deepEqual(await Promise.all([stable, canary, tagged].map(reached)), ["old", "new", "new"]);

  await next.update({ meta: { track: "stable" } });
  for await (const instances of stable) if (instances.length === 2) break;
  await until(() => canary.pick() === null);
  assert.equal(await reached(stable), "new old");
  await assert.rejects(reached(canary), { code: "unavailable", message: /web with track=canary/ });
  for (const options of [
    { tags: "v2" },
    { meta: { version: 2 } },
    { meta: new Map() },
    { balance: "random" },
  ])
    assert.throws(() => registry.service("web", options as never), { code: "invalid" });
});

test("the query of a gRPC target selects instances", async (context) => {
  const { registry } = open(context, urlsOf(await startMembers(1)));
  const same = (bytes: Buffer): Buffer => bytes;
  for (const id of ["stable", "canary"]) {
    const server = new Server();
    const respond = (_: unknown, send: sendUnaryData<Buffer>): void => send(null, Buffer.from(id));
    server.register("/test/Name", respond, same, same, "unary");
    const port = await freePort();
    await promisify(server.bindAsync.bind(server))(`127.0.0.1:${port}`, ServerCredentials.createInsecure());
    context.after(() => server.forceShutdown());
    await registry.register({ ...web, port, id, tags: [id], meta: { track: id } });
  }
  resolveGrpc(registry);
  for (const [query, id] of [
    ["tag=canary", "canary"],
    ["meta.track=stable", "stable"],
  ]) {
    const client = new Client(`quorate:///web?${query}`, credentials.createInsecure());
    context.after(() => client.close());
    for (let call = 0; call < 4; call++) {
      const response = await new Promise((resolve, reject) =>
        client.makeUnaryRequest("/test/Name", same, same, Buffer.alloc(0), (error, bytes) =>
          error === null ? resolve(bytes?.toString()) : reject(error),
        ),
      );
      assert.equal(response, id);
    }
  }
  assert.throws(() => new Client("quorate:///web?tags=canary", credentials.createInsecure()), /"tags"/);
});

test("numbers given as text, as from the environment, have their effect", async (context) => {
  const { registry } = open(context, urlsOf(await startMembers(1)));
  await registry.register({ ...web, id: "one", timeoutMs: "60000", inBackground: "false" } as never);
  const service = registry.service("web", { timeoutMs: "20", balance: "least-connections" } as never);
  const call = service.call(() => new Promise(() => undefined), { triesMax: "1" } as never);
  await assert.rejects(call, /did not respond within 20 ms/);
});

test("an option that is empty or false counts as no value", async (context) => {
  const { registry } = open(context, urlsOf(await startMembers(1)));
  await registry.register({ ...web, id: "one", tags: "", onLost: "" } as never);
  for (const none of ["", false]) {
    const service = registry.service("web", { zone: none, balance: none, tags: none } as never);
    assert.deepEqual(await service.call(async ({ id, tags }) => [id, tags]), ["one", []]);
  }
});
