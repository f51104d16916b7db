/** `quorate registry namespace --ids` and `--failing` at real servers: both namespace modes, restarts, exports and the stored format. */

import assert from "node:assert/strict";
import { request } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { ConsulServer } from "@quorate/consul";
import type { ServerSettings } from "@quorate/server";
import { scratch, until } from "@quorate/testkit";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import {
  clusterSettings,
  singleSettings,
  startTestServer,
} from "@quorate/testkit/fixtures/server/server-fixture";
import { runCommand } from "../support/run-client-command.ts";

const options = { timeout: 60_000, skip: process.platform !== "linux" && "needs several loopback addresses" };
/** The key and the value of format version 1. */
const stored = ["quorate/registry/ids/default", '{"version":1,"ids":"unique"}'] as const;

async function start(settings: ServerSettings) {
  const consul = await ConsulServer.listen({ urls: ["http://127.0.0.1:0"] });
  const server = await startTestServer(settings);
  closeLater(() => consul.stop());
  await consul.open(server);
  const run = (...words: string[]) => runCommand([...words, "--endpoints", server.urls[0] ?? ""]);
  const put = (from: string, path: string, body: object = {}): Promise<number | undefined> =>
    new Promise((resolve, reject) => {
      request(`${consul.urls[0]}/v1/agent/${path}`, { method: "PUT", localAddress: from, agent: false })
        .on("response", (response) => resolve(response.resume().statusCode))
        .on("error", reject)
        .end(JSON.stringify(body));
    });
  return {
    run,
    put,
    stop: () => consul.stop().then(() => server.stop()),
    async printed(...words: string[]): Promise<string> {
      const { code, stdout, stderr } = await run(...words);
      assert.equal(code, 0, stderr);
      return stdout;
    },
    async register(from: string, Address = from, fields: object = {}): Promise<void> {
      const service = { Name: "web", ID: "w", Address, Port: 80, Check: { TTL: "1h", Status: "passing" } };
      assert.equal(await put(from, "service/register", { ...service, ...fields }), 200);
    },
    offers: (addresses: string) =>
      until(async () => {
        const response = await fetch(`${consul.urls[0]}/v1/health/service/web?passing`);
        const entries = (await response.json()) as { Service: { Address: string } }[];
        return (
          entries
            .map(({ Service }) => Service.Address)
            .sort()
            .join(" ") === addresses
        );
      }),
  };
}

for (const mode of ["ap", "cp"])
  test(
    `with unique IDs in mode ${mode}, a service that returns replaces its former instance`,
    options,
    async () => {
      const settings = await clusterSettings(["a", "b"]);
      let [one, other] = await Promise.all(settings.map(start));
      assert.ok(one !== undefined && other !== undefined);
      await one.printed("registry", "namespace", "default", "--mode", mode);
      for (const host of ["127.0.0.21", "127.0.0.22"]) await one.register(host);
      await other.offers("127.0.0.21 127.0.0.22");
      assert.match(
        await one.printed("registry", "namespace", "default", "--ids", "unique"),
        /has unique IDs/,
      );
      assert.match(
        await other.printed("registry", "namespace"),
        new RegExp(`^default +${mode} +1 +unique`, "m"),
      );
      await other.register("127.0.0.23");
      await one.offers("127.0.0.23");

      await Promise.all([one.stop(), other.stop()]);
      [one, other] = await Promise.all(settings.map(start));
      assert.ok(one !== undefined && other !== undefined);
      await one.printed("put", "ready", "yes");
      await one.register("127.0.0.24");
      await other.offers("127.0.0.24");
      assert.equal(await other.put("127.0.0.22", "check/fail/service:w"), 200);
      await one.offers("");
      assert.equal(await other.put("127.0.0.21", "service/deregister/w"), 200);
      await until(async () => (await one.put("127.0.0.24", "check/pass/service:w")) === 404);

      await Promise.all([one.register("127.0.0.25"), other.register("127.0.0.26")]);
      await one.register("127.0.0.1", "10.9.0.1");
      await other.register("127.0.0.27");
      await one.offers("10.9.0.1 127.0.0.27");
      await one.printed("registry", "namespace", "default", "--ids", "per-host");
      await other.register("127.0.0.28");
      await one.offers("10.9.0.1 127.0.0.27 127.0.0.28");
    },
  );

test(
  "the setting has a key of its own, survives an export, and rejects invalid values",
  options,
  async (context) => {
    const [source, target] = [await start(await singleSettings()), await start(await singleSettings())];
    const shown = async (): Promise<unknown> =>
      JSON.parse(await target.printed("registry", "namespace", "default", "-w", "json"));
    await source.printed("registry", "namespace", "default", "--ids", "unique");
    assert.equal(await source.printed("get", "quorate/", "--prefix"), `${stored.join("\n")}\n`);
    assert.deepEqual(await shown(), {
      name: "default",
      mode: "ap",
      services: 0,
      ids: "per-host",
      failing: "hide",
    });
    const file = join(scratch(context), "export.jsonl");
    await source.printed("export", file);
    await target.printed("import", "--file", file);
    await target.printed("registry", "namespace", "default", "--mode", "cp");
    assert.deepEqual(await shown(), {
      name: "default",
      mode: "cp",
      services: 0,
      ids: "unique",
      failing: "hide",
    });
    await target.printed("put", stored[0], "not JSON");
    assert.deepEqual(await shown(), {
      name: "default",
      mode: "cp",
      services: 0,
      ids: "per-host",
      failing: "hide",
    });
    for (const [words, error] of [
      ["default --ids shared", /--ids shared: give per-host or unique/],
      ["default --failing yes", /--failing yes: give hide or offer/],
      ["--failing offer", /needs the name of a namespace/],
      ["--ids unique", /needs the name of a namespace/],
      ["a/b --ids unique", /not a valid namespace name/],
    ] as const)
      assert.match((await target.run("registry", "namespace", ...words.split(" "))).stderr, error);
  },
);

for (const mode of ["ap", "cp"])
  test(`with per-host IDs in mode ${mode}, no former instance stays passing`, options, async () => {
    const [one, other] = await Promise.all((await clusterSettings(["a", "b"])).map(start));
    assert.ok(one !== undefined && other !== undefined);
    await one.printed("registry", "namespace", "default", "--mode", mode);
    for (const host of ["127.0.0.21", "127.0.0.22"]) await one.register(host);
    await other.offers("127.0.0.21 127.0.0.22");
    await other.printed("registry", "register", "billing", "--address", "127.0.0.21", "--port", "80");
    await one.offers("127.0.0.22");
    await other.register("127.0.0.23", "127.0.0.22", { Port: 81 });
    await until(async () => /:81/.test(await one.printed("registry", "list", "web")));
    await one.offers("127.0.0.22");
  });

test("an instance that holds a role is neither removed nor replaced as a former one", options, async () => {
  const member = await start(await singleSettings());
  await member.printed("registry", "namespace", "default", "--mode", "cp");
  const primary = (id: string) =>
    member.run(..."registry register web --address 127.0.0.21 --port 80 --role primary --id".split(" "), id);
  assert.equal((await primary("w")).code, 0);
  await member.register("127.0.0.21");
  await member.register("127.0.0.22");
  await member.register("127.0.0.23");
  await member.register("127.0.0.24", "127.0.0.21", { Name: "billing", ID: "b1" });
  await member.register("127.0.0.24", "127.0.0.22", { Name: "billing", ID: "b2" });
  await member.offers("127.0.0.21 127.0.0.23");
  const usurper = { Name: "other", ID: "w", Address: "127.0.0.21", Port: 81 };
  assert.notEqual(await member.put("127.0.0.25", "service/register", usurper), 200);
  assert.match((await primary("rival")).stderr, /w is primary of web/);
});

test(
  "protected instances count as healthy in no namespace, and get calls only on request",
  options,
  async () => {
    const member = await start(await singleSettings());
    const json = async <Value>(...words: string[]): Promise<Value> =>
      JSON.parse(await member.printed("registry", ...words, "-w", "json")) as Value;
    for (const id of ["w1", "w2"])
      await member.printed(
        "registry",
        "register",
        "web",
        "--id",
        id,
        "--address",
        "127.0.0.1",
        "--checks",
        "ttl=1s",
      );
    for (const failing of ["hide", "offer"]) {
      await member.printed("registry", "namespace", "default", "--failing", failing);
      await until(async () => {
        const { instances } = await json<{ instances: { offered: boolean; protection: object | null }[] }>(
          "list",
          "web",
        );
        return instances.every(
          ({ offered, protection }) => protection !== null && offered === (failing === "offer"),
        );
      });
      const [service] = (await json<{ services: { healthy: number; protected: number }[] }>("list")).services;
      assert.equal(service?.healthy, 0);
      assert.ok(service.protected > 0);
      await member.offers("");
    }
    const key = "quorate/registry/failing/default";
    assert.equal(await member.printed("get", key), `${key}\n{"version":1,"failing":"offer"}\n`);
  },
);
