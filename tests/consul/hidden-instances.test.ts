/** A hidden instance at real members: one with Consul's API, one without, and one that restarts. */

import assert from "node:assert/strict";
import { request } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { createClient } from "@quorate/client";
import { openRegistry } from "@quorate/discovery";
import { registryService, SetMaintenanceRequest } from "@quorate/etcd-api";
import { freePorts, scratch, until } from "@quorate/testkit";
import { quorate } from "@quorate/testkit/fixtures/processes";
import { runCommand } from "../support/run-client-command.ts";

const options = {
  timeout: 120_000,
  skip: process.platform !== "linux" && "needs several loopback addresses",
};
const [hostA, hostB] = ["127.0.0.21", "127.0.0.22"];
const names = ["a", "b", "c"];

for (const mode of ["ap", "cp"])
  test(
    `in mode ${mode}, discovery follows a hidden instance at every member, through a restart`,
    options,
    async (context) => {
      const dir = scratch(context);
      const [consul = "", ...urls] = (await freePorts(7)).map((port) => `http://127.0.0.1:${port}`);
      const cluster = names.map((name, at) => `${name}=${urls[at + 3]}`).join();
      const start = async (at: number) => {
        const [name = "", url = "", peer = ""] = [names[at], urls[at], urls[at + 3]];
        const args = [
          ...["serve", "--name", name, "--data-dir", join(dir, name), "--initial-cluster", cluster],
          ...["--listen-client-urls", url, "--advertise-client-urls", url],
          ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
          ...(at === 0 ? ["--listen-consul-urls", consul] : []),
        ];
        const member = quorate(context, args);
        await member.line(/"event":"ready"/);
        return member;
      };
      const put = async (from: string, path: string, body: object = {}): Promise<void> => {
        const { promise, resolve, reject } = Promise.withResolvers<number | undefined>();
        request(`${consul}/v1/agent/${path}`, { method: "PUT", localAddress: from, agent: false })
          .on("response", (response) => resolve(response.resume().statusCode))
          .on("error", reject)
          .end(JSON.stringify(body));
        assert.equal(await promise, 200);
      };
      const register = (Name: string, Address: string): Promise<void> =>
        put(Address, "service/register", {
          Name,
          ID: `${Name}-80`,
          Address,
          Port: 80,
          Check: { TTL: "1h", Status: "passing" },
        });
      const run = (at: number, ...words: string[]) =>
        runCommand(["registry", ...words, "--endpoints", urls[at] ?? ""]);

      const [, , third] = await Promise.all([start(0), start(1), start(2)]);
      assert.equal((await run(0, "namespace", "default", "--mode", mode)).code, 0);
      await using registry = openRegistry({ endpoints: [urls[1] ?? ""] });
      const web = registry.service("web");
      const assertListed = async (...hosts: readonly string[]): Promise<void> => {
        await until(
          () =>
            web
              .instances()
              .map(({ address }) => address)
              .sort()
              .join() === hosts.join(),
        );
        for (const at of names.keys())
          await until(async () => {
            const { stdout } = await run(at, "list", "web");
            return [hostA, hostB].every((host) => stdout.includes(host) === hosts.includes(host));
          });
      };

      for (const host of [hostA, hostB]) await register("web", host);
      await assertListed(hostA, hostB);
      await register("metrics", hostA);
      await assertListed(hostB);
      await register("metrics", hostB);
      await assertListed(hostA, hostB);

      await register("search", hostA);
      await assertListed(hostB);
      // A member without Consul's API changes the record, and must keep its mark.
      await using client = createClient({ endpoints: [urls[2] ?? ""] });
      for (const on of [true, false]) {
        const change = SetMaintenanceRequest.create({ id: "web-80", on });
        assert.ok((await client.rpc(registryService.methods.setMaintenance, change)).known);
      }
      await client.close();
      third.signal("SIGTERM");
      await third.ended;
      await start(2);
      await assertListed(hostB);
      await put(hostA, "check/pass/service:web-80");
      await assertListed(hostA, hostB);

      await put(hostB, "service/deregister/metrics-80");
      await register("billing", hostA);
      await assertListed(hostB);
      await register("web", hostA);
      await assertListed(hostA, hostB);
    },
  );
