/** Debian's Prometheus discovers and scrapes services through each supported mechanism. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { freePort, Subprocess } from "@quorate/testkit";
import {
  singleSettings,
  startTestServer,
  temporaryDirectory,
} from "@quorate/testkit/fixtures/server/server-fixture";
import { ConsulServer } from "../../packages/consul/src/consul-server.ts";

/** Enough scraped instances that the DNS response is truncated, and the query is repeated over TCP. */
const instanceCount = 5;
/** Prometheus queries the system's name servers on port 53, so it gets its own list with only this address. */
const dnsHost = "127.53.0.1";
const host = "127.0.0.1";

const works = (program: string, ...args: readonly string[]): boolean => spawnSync(program, args).status === 0;
const skip = works("prometheus", "--version") ? false : "prometheus is not installed";
const skipDns = works("unshare", "-m", "true")
  ? false
  : "it takes root and unshare to give Prometheus a name server";

describe("Prometheus", { skip }, () => {
  const instances: Server[] = [];
  let consul: ConsulServer;
  let prometheus: Subprocess;
  let api = "";

  before(async () => {
    const dns = { addresses: skipDns === false ? [{ host: dnsHost, port: 53 }] : [] };
    consul = await ConsulServer.listen({ urls: [`http://${host}:${await freePort()}`], dns });
    await consul.open(await startTestServer(await singleSettings()));
    const [url = ""] = consul.urls;
    while (instances.length < instanceCount) {
      const server = createServer((_request, response) => response.end("visits 1\n"));
      await once(server.listen(await freePort(), host), "listening");
      instances.push(server);
      const { port } = server.address() as AddressInfo;
      const body = JSON.stringify({ ID: `web-${port}`, Name: "web", Address: host, Port: port, Tags: ["a"] });
      const answer = await fetch(`${url}/v1/agent/service/register`, { method: "PUT", body });
      assert.equal(answer.status, 200);
    }
    const directory = await temporaryDirectory();
    const places = {
      http: `http_sd_configs: [{ url: "${url}/prometheus/targets?service=web", refresh_interval: 1s }]`,
      eureka: `eureka_sd_configs: [{ server: "${url}/eureka", refresh_interval: 1s }]`,
      dns: `dns_sd_configs: [{ names: [web.service.consul], refresh_interval: 1s }]`,
    };
    const jobs = Object.entries(places).map(([name, place]) => `  - { job_name: ${name}, ${place} }\n`);
    await writeFile(
      join(directory, "prometheus.yml"),
      `global: { scrape_interval: 1s }\nscrape_configs:\n${jobs.join("")}`,
    );
    await writeFile(join(directory, "resolv.conf"), `nameserver ${dnsHost}\n`);
    api = `${host}:${await freePort()}`;
    const command = [
      "prometheus",
      `--config.file=${join(directory, "prometheus.yml")}`,
      `--storage.tsdb.path=${join(directory, "data")}`,
      `--web.listen-address=${api}`,
    ];
    const script = 'mount --bind "$0" /etc/resolv.conf && exec "$@"';
    const wrapped = ["unshare", "-m", "sh", "-c", script, join(directory, "resolv.conf"), ...command];
    prometheus = new Subprocess(skipDns === false ? wrapped : command);
  });

  after(async () => {
    await prometheus.stop();
    await consul.stop();
    for (const server of instances) {
      server.closeAllConnections();
      server.close();
    }
  });

  /** Waits until a job scrapes all instances, and returns their discovered labels. */
  async function scraped(job: string): Promise<readonly Readonly<Record<string, string>>[]> {
    for (;;) {
      if (prometheus.pid === null) throw new Error(prometheus.output);
      const answer = await fetch(`http://${api}/api/v1/targets?state=active`).catch(() => null);
      const { data } = (answer?.ok === true ? await answer.json() : { data: { activeTargets: [] } }) as {
        readonly data: {
          readonly activeTargets: readonly {
            readonly scrapePool: string;
            readonly health: string;
            readonly discoveredLabels: Readonly<Record<string, string>>;
          }[];
        };
      };
      const up = data.activeTargets.filter(({ scrapePool, health }) => scrapePool === job && health === "up");
      if (up.length === instanceCount) return up.map(({ discoveredLabels }) => discoveredLabels);
      await pause(100);
    }
  }

  test("scrapes targets from HTTP discovery", { timeout: 60_000 }, async () => {
    const [labels] = await scraped("http");
    assert.equal(labels?.["__meta_consul_service"], "web");
    assert.equal(labels?.["__meta_consul_tags"], ",a,");
  });

  test("scrapes targets from Eureka discovery", { timeout: 60_000 }, async () => {
    const [labels] = await scraped("eureka");
    assert.equal(labels?.["__meta_eureka_app_name"], "WEB");
    assert.equal(labels?.["__meta_eureka_app_instance_status"], "UP");
  });

  test("scrapes targets from DNS discovery", { timeout: 60_000, skip: skipDns }, async () => {
    const [labels] = await scraped("dns");
    assert.match(labels?.["__meta_dns_srv_record_target"] ?? "", /\.(?:addr|node)\.dc1\.consul\.$/);
  });
});
