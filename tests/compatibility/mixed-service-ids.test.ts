/** Unique service IDs in a cluster with a member of release 0.6.0, and through a rollback to that release. */

import assert from "node:assert/strict";
import { request } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { freePorts, type Subprocess, scratch, until } from "@quorate/testkit";
import { program, quorate } from "@quorate/testkit/fixtures/processes";
import { previousRelease } from "../support/previous-release.ts";
import { runCommand } from "../support/run-client-command.ts";

const skip = process.platform !== "linux" && "needs several loopback addresses";

test("members of 0.6.0 and new ones share the setting of unique IDs, and replace each other's instances", {
  skip,
  timeout: 180_000,
}, async (context) => {
  const released = join(previousRelease(context), "packages/cli/bin/quorate.js");
  const dir = scratch(context);
  const urls = (await freePorts(6)).map((port) => `http://127.0.0.1:${port}`);
  const member = (name: string, [peer = "", client = "", consul = ""]: readonly string[]) => {
    let running: Subprocess | null = null;
    const args = [
      ...[
        "serve",
        "--name",
        name,
        "--data-dir",
        join(dir, name),
        "--initial-cluster",
        `a=${urls[0]},b=${urls[3]}`,
      ],
      ...["--listen-client-urls", client, "--advertise-client-urls", client, "--listen-consul-urls", consul],
      ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
    ];
    const put = (host: number, path: string, body: object = {}): Promise<number | undefined> =>
      new Promise((resolve, reject) => {
        request(`${consul}/v1/agent/${path}`, {
          method: "PUT",
          localAddress: `127.0.0.${host}`,
          agent: false,
        })
          .on("response", (response) => resolve(response.resume().statusCode))
          .on("error", reject)
          .end(JSON.stringify(body));
      });
    return {
      put,
      async run(launcher: string): Promise<void> {
        running?.signal("SIGTERM");
        await running?.ended;
        running = quorate(context, args, {}, "", launcher);
        await running.line(/"event":"ready"/);
      },
      namespace: (...words: string[]) =>
        runCommand(["registry", "namespace", ...words, "--endpoints", client]),
      async register(host: number): Promise<void> {
        const service = {
          Name: "web",
          ID: "w",
          Address: `127.0.0.${host}`,
          Check: { TTL: "1h", Status: "passing" },
        };
        assert.equal(await put(host, "service/register", service), 200);
      },
      offers: (...hosts: number[]) =>
        until(async () => {
          const response = await fetch(`${consul}/v1/health/service/web?passing`);
          const entries = (await response.json()) as { Service: { Address: string } }[];
          const addresses = entries.map(({ Service }) => Service.Address).sort();
          return addresses.join() === hosts.map((host) => `127.0.0.${host}`).join();
        }),
    };
  };
  const [upgraded, old] = [member("a", urls.slice(0, 3)), member("b", urls.slice(3))];
  await Promise.all([upgraded.run(program), old.run(released)]);
  assert.equal((await upgraded.namespace("default", "--ids", "unique")).code, 0);
  assert.match((await old.namespace()).stdout, /^default +ap +0 +unique/m);

  await old.register(21);
  await upgraded.register(22);
  await old.offers(22);
  await old.register(23);
  await upgraded.offers(23);
  await upgraded.register(24);
  await old.offers(24);

  await upgraded.run(released);
  await upgraded.offers(24);
  assert.equal(await upgraded.put(24, "check/fail/service:w"), 200);
  await old.offers();
  await upgraded.register(24);
  assert.equal(await old.put(24, "check/pass/service:w"), 200);
  await upgraded.offers(24);

  await upgraded.run(program);
  assert.match((await upgraded.namespace()).stdout, /^default +ap +1 +unique/m);
  await upgraded.register(25);
  await old.offers(25);

  // The released member keeps its protected instances passing. The upgraded one does not, even if it offers failing instances.
  assert.equal((await upgraded.namespace("default", "--failing", "offer")).code, 0);
  assert.match((await old.namespace("default", "--failing", "hide")).stderr, /upgrade it first/);
  for (const [checker, hosts] of [
    [old, [31, 32]],
    [upgraded, [33, 34]],
  ] as const)
    for (const host of hosts) {
      const service = {
        Name: "web",
        ID: `w${host}`,
        Address: `127.0.0.${host}`,
        Check: { TTL: "1s", Status: "passing" },
      };
      assert.equal(await checker.put(host, "service/register", service), 200);
    }
  await upgraded.offers(25);
  await old.offers(25, 31, 32);
});
