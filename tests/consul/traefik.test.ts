/** Traefik routes through its `consulCatalog` provider to hosts that have registered the same service ID at one member. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type IncomingMessage, request } from "node:http";
import { type TestContext, test } from "node:test";
import { freePort, Subprocess, until } from "@quorate/testkit";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { ConsulServer } from "../../packages/consul/src/consul-server.ts";
import { findProgram } from "../support/conda-program.ts";
import { onlyInDrills } from "../support/drill.ts";

const hosts = ["127.0.0.21", "127.0.0.22", "127.0.0.23"];

async function drill(context: TestContext, program: string): Promise<void> {
  const [agent, entry] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
  const consul = await ConsulServer.listen({ urls: [`http://${agent}`] });
  context.after(() => consul.stop());
  await consul.open(await startTestServer(await singleSettings()));
  const put = async (localAddress: string, path: string, body?: object): Promise<void> => {
    const sent = request(`http://${agent}/v1/agent/${path}`, { method: "PUT", localAddress, agent: false });
    const [response] = (await once(sent.end(JSON.stringify(body)), "response")) as [IncomingMessage];
    assert.equal(response.resume().statusCode, 200);
  };

  const Port = await freePort();
  for (const Address of hosts) {
    const backend = createServer((_request, response) => response.end(Address));
    await once(backend.listen(Port, Address), "listening");
    context.after(() => backend.close().closeAllConnections());
    const Tags = ["traefik.enable=true", "traefik.http.routers.shop.rule=PathPrefix(`/`)"];
    const Check = { TTL: "10m", Status: "passing" };
    await put(Address, "service/register", { Name: "shop", ID: "shop-8080", Address, Port, Tags, Check });
  }

  const traefik = new Subprocess([
    program,
    "--global.checkNewVersion=false",
    "--global.sendAnonymousUsage=false",
    `--entrypoints.web.address=${entry}`,
    `--providers.consulcatalog.endpoint.address=${agent}`,
    "--providers.consulcatalog.exposedByDefault=false",
    "--providers.consulcatalog.refreshInterval=200ms",
    "--providers.providersThrottleDuration=100ms",
  ]);
  context.after(() => traefik.stop());
  const callsGoTo = async (expected: readonly string[]): Promise<void> => {
    const seen = new Set<string>();
    await until(
      async () => {
        seen.clear();
        for (let calls = 0; calls < 12; calls++)
          seen.add(await fetch(`http://${entry}/`).then((response) => response.text(), String));
        return [...seen].sort().join() === expected.join();
      },
      () => `calls to go to ${expected.join()}, not ${[...seen].join()}\n${traefik.output}`,
    );
  };

  await callsGoTo(hosts);
  for (const failed of hosts) {
    await put(failed, "check/fail/service:shop-8080");
    await callsGoTo(hosts.filter((host) => host !== failed));
    await put(failed, "check/pass/service:shop-8080");
  }
  for (const [at, leaving] of hosts.slice(0, -1).entries()) {
    await put(leaving, "service/deregister/shop-8080");
    await callsGoTo(hosts.slice(at + 1));
  }
}

test("Traefik: sends calls to exactly the healthy ones of three hosts with one service ID", {
  skip: onlyInDrills("it installs and runs Traefik"),
  timeout: 900_000,
}, async (context) => {
  const { program, missing } = findProgram({
    command: "traefik",
    variable: "QUORATE_TRAEFIK",
    condaPackage: "traefik",
    folder: "traefik",
  });
  if (program === null) context.skip(missing);
  else await drill(context, program);
});
