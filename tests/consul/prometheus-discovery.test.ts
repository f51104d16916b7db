/**
 * Prometheus' own discovery (`consul_sd_configs`), built from its source, finds services at a member.
 */

import assert from "node:assert/strict";
import { resolve } from "node:path";
import { describe, test } from "node:test";
import { ConsulServer } from "@quorate/consul";
import { Subprocess } from "@quorate/testkit";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { buildWithGo, programPath } from "../server/go-client.ts";

type Found = {
  readonly service: string;
  readonly labels: Readonly<Record<string, string>> | null;
  readonly targets: readonly Readonly<Record<string, string>>[] | null;
};

const program = programPath("prometheus-discovery");
/** Building Prometheus takes minutes on a machine that has never done it. */
const reason =
  process.env["QUORATE_LONG_TESTS"] === undefined
    ? "it builds Prometheus from source: npm run test:drills"
    : await buildWithGo(resolve(import.meta.dirname, "go-prometheus"), ["build", "-o", program, "."]);

describe("Prometheus' discovery", { skip: reason ?? false }, () => {
  test("finds targets with all labels, and follows changes", { timeout: 120_000 }, async () => {
    const consul = await ConsulServer.listen({
      urls: ["http://127.0.0.1:0"],
      node: { name: "n1", meta: { rack: "7" } },
    });
    closeLater(() => consul.stop());
    await consul.open(await startTestServer(await singleSettings()));
    const [url = ""] = consul.urls;
    const put = async (path: string, body: object = {}): Promise<void> => {
      const answer = await fetch(`${url}/v1/agent/${path}`, { method: "PUT", body: JSON.stringify(body) });
      assert.equal(answer.status, 200, await answer.text());
    };
    const web = {
      Name: "web",
      ID: "web-1",
      Address: "10.0.0.7",
      Port: 8080,
      Tags: ["a", "b"],
      Meta: { version: "2" },
    };
    await put("service/register", { ...web, Check: { TTL: "1h", Status: "passing" } });

    const { host } = new URL(url);
    await using child = new Subprocess([program, host], { stdio: ["ignore", "pipe", "inherit"] });
    let linesRead = 0;
    const until = async (isRight: (found: Found) => boolean): Promise<Found> => {
      for (;;) {
        const found = JSON.parse(await child.line("", linesRead++)) as Found;
        if (isRight(found)) return found;
      }
    };
    const { targets, labels: common } = await until(({ service }) => service === "web");
    const { __meta_consul_tagged_address_lan: lan, ...labels } = { ...common, ...targets?.[0] };
    assert.equal(lan, "127.0.0.1");
    assert.deepEqual(
      Object.fromEntries(
        Object.entries(labels).filter(([name]) => !/tagged_address|consul_(version|network)/.test(name)),
      ),
      {
        __address__: "10.0.0.7:8080",
        __meta_consul_address: "127.0.0.1",
        __meta_consul_dc: "dc1",
        __meta_consul_health: "passing",
        __meta_consul_metadata_rack: "7",
        __meta_consul_namespace: "",
        __meta_consul_node: "n1",
        __meta_consul_partition: "",
        __meta_consul_service: "web",
        __meta_consul_service_address: "10.0.0.7",
        __meta_consul_service_id: "web-1",
        __meta_consul_service_metadata_version: "2",
        __meta_consul_service_port: "8080",
        __meta_consul_tags: ",a,b,",
      },
    );
    await put("check/fail/service:web-1");
    await until((found) => found.targets?.[0]?.["__meta_consul_health"] === "critical");
    await put("service/deregister/web-1");
    await until(({ service, targets: left }) => service === "web" && (left ?? []).length === 0);
  });
});
