/** `quorate registry namespace --ids` at real servers: both namespace modes, restarts, exports and the stored format. */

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
    async register(from: string, Address = from): Promise<void> {
      const service = { Name: "web", ID: "w", Address, Port: 80, Check: { TTL: "1h", Status: "passing" } };
      assert.equal(await put(from, "service/register", service), 200);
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
    assert.deepEqual(await shown(), { name: "default", mode: "ap", services: 0, ids: "per-host" });
    const file = join(scratch(context), "export.jsonl");
    await source.printed("export", file);
    await target.printed("import", "--file", file);
    await target.printed("registry", "namespace", "default", "--mode", "cp");
    assert.deepEqual(await shown(), { name: "default", mode: "cp", services: 0, ids: "unique" });
    await target.printed("put", stored[0], "not JSON");
    assert.deepEqual(await shown(), { name: "default", mode: "cp", services: 0, ids: "per-host" });
    for (const [words, error] of [
      ["default --ids shared", /--ids shared: give per-host or unique/],
      ["--ids unique", /needs the name of a namespace/],
      ["a/b --ids unique", /not a valid namespace name/],
    ] as const)
      assert.match((await target.run("registry", "namespace", ...words.split(" "))).stderr, error);
  },
);
