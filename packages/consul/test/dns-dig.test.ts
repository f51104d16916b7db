/** DNS queries with the real dig. */

import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { after, before, describe, test } from "node:test";
import { promisify } from "node:util";
import { DnsServer } from "../src/dns/dns-server.ts";
import { DnsKit } from "./dns-kit.ts";

const skip = spawnSync("dig", ["-v"]).error === undefined ? false : "dig is not installed (bind9-dnsutils)";

describe("dig", { skip }, () => {
  const kit = new DnsKit();
  let server: DnsServer;

  before(async () => {
    server = await DnsServer.listen({
      addresses: [{ host: "127.0.0.1", port: 0 }],
      ttls: new Map([["db", 5]]),
    });
    kit.register("db-1", { service: "db", address: "10.0.0.9", port: 5432, tags: ["primary"] });
    kit.register("db-2", { service: "db", port: 5433, meta: { priority: "2" } });
    for (let at = 0; at < 50; at++) kit.register(`${at}`, { address: `10.0.1.${at}` });
    server.open(kit);
  });

  after(() => server.stop());

  /** Its lines, with single spaces. */
  const dig = async (...words: readonly string[]): Promise<readonly string[]> => {
    const [host = "", port = ""] = (server.addresses[0] ?? "").split(":");
    const { stdout } = await promisify(execFile)("dig", [`@${host}`, "-p", port, ...words]);
    const lines = stdout.split("\n").map((line) => line.replace(/\s+/g, " ").trim());
    return lines.filter((line) => line !== "");
  };

  test("shows ports and addresses", async () => {
    assert.deepEqual(await dig("db.service.consul", "SRV", "+noall", "+answer", "+additional"), [
      "db.service.consul. 5 IN SRV 1 1 5432 0a000009.addr.dc1.consul.",
      "db.service.consul. 5 IN SRV 2 1 5433 m1.node.dc1.consul.",
      "0a000009.addr.dc1.consul. 5 IN A 10.0.0.9",
      "m1.node.dc1.consul. 5 IN A 10.0.0.1",
    ]);
    assert.deepEqual(await dig("primary.db.service.consul", "+short"), ["10.0.0.9"]);
    assert.deepEqual(await dig("-x", "10.0.0.9", "+short"), ["db.service.consul."]);
    assert.deepEqual(await dig("m1.node.consul", "TXT", "+short"), ['"zone=a"', '"a text"']);
  });

  test("retries over TCP after a truncated response", async () => {
    const all = await dig("web.service.consul", "SRV", "+answer");
    assert.match(all.join("\n"), /Truncated, retrying in TCP mode/);
    assert.equal(all.filter((line) => line.includes(" IN SRV ")).length, 50);
    const first = await dig("web.service.consul", "SRV", "+noedns", "+ignore");
    assert.match(first.join("\n"), /flags: qr aa tc rd; QUERY: 1, ANSWER: 3, AUTHORITY: 0, ADDITIONAL: 3/);
  });

  test("distinguishes NXDOMAIN from NODATA", async () => {
    assert.match((await dig("no.service.consul")).join("\n"), /status: NXDOMAIN.* AUTHORITY: 1/s);
    assert.match(
      (await dig("db.service.consul", "AAAA")).join("\n"),
      /status: NOERROR.* ANSWER: 0, AUTHORITY: 1/s,
    );
    assert.match((await dig("example.com")).join("\n"), /status: REFUSED/);
  });
});
