/** DNS records by name and type, and the difference between NODATA and NXDOMAIN. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { bare } from "@quorate/testkit/fixtures/registry-cluster";
import { answerSettingsDefault } from "../src/dns/dns-server.ts";
import { DnsResolver } from "../src/dns/resolver.ts";
import { nodeNamespace, nodeRegistration } from "../src/services/nodes.ts";
import { DnsKit, stated } from "./dns-kit.ts";

const soa = "consul 0 SOA ns.consul hostmaster.consul 1767225600 3600 600 86400 0";
/** There is no such name. */
const nobody = ["NXDOMAIN", soa];
/** There is, but not with a record of this type. */
const nothingOfThisType = ["NOERROR", soa];

describe("a DNS service lookup", () => {
  test("returns each instance's address, or its node's, once", () => {
    const kit = new DnsKit();
    kit.register("a");
    kit.register("b", { port: 81 });
    kit.register("c", { address: "10.0.0.9" });
    kit.register("d", { address: "fd00:0::9" });
    kit.register("e", { node: "m2" });
    const [code, ...records] = kit.ask("web.service.consul");
    assert.equal(code, "NOERROR");
    const addresses = ["10.0.0.1", "10.0.0.2", "10.0.0.9"];
    assert.deepEqual(
      records.toSorted(),
      addresses.map((address) => `web.service.consul 0 A ${address}`),
    );
    assert.deepEqual(kit.ask("web.service.consul", "AAAA"), [
      "NOERROR",
      "web.service.consul 0 AAAA fd00:0000:0000:0000:0000:0000:0000:0009",
    ]);
    assert.equal(kit.ask("web.service.consul", "ANY").length, 5);
  });

  test("returns both addresses of a dual-stack instance or node", () => {
    const kit = new DnsKit();
    const at = (address: string) => ({ address, port: 80 });
    kit.register("a", {
      address: "fd00::9",
      taggedAddresses: { lan_ipv4: at("10.0.0.9"), wan_ipv4: at("10.1.0.9") },
    });
    kit.register("b", { address: "fd00::8", taggedAddresses: { lan_ipv4: at("not an address") } });
    assert.deepEqual(kit.ask("web.service.consul"), ["NOERROR", "web.service.consul 0 A 10.0.0.9"]);
    const node = {
      ID: "",
      Node: "m8",
      Address: "fd00::7",
      TaggedAddresses: { lan_ipv4: "10.0.0.8" },
      Meta: {},
    };
    kit.registry.register(nodeRegistration(node));
    kit.register("c", { service: "db", node: "m8" });
    for (const name of ["m8.node.consul", "db.service.consul"])
      assert.deepEqual(kit.ask(name), ["NOERROR", `${name} 0 A 10.0.0.8`]);
  });

  test("returns SRV records with ports, resolvable targets and their addresses", () => {
    const kit = new DnsKit();
    const only = (address: string, node = ""): readonly string[] => {
      kit.register("a", { address, node, port: 8080 });
      return kit.ask("web.service.consul", "SRV").slice(1);
    };
    const record = "web.service.consul 0 SRV 1 1 8080";
    assert.deepEqual(only("", "m2"), [`${record} m2.node.dc1.consul`, "(m2.node.dc1.consul 0 A 10.0.0.2)"]);
    assert.deepEqual(only("10.0.0.1"), [`${record} m1.node.dc1.consul`, "(m1.node.dc1.consul 0 A 10.0.0.1)"]);
    assert.deepEqual(only("10.0.0.9"), [
      `${record} 0a000009.addr.dc1.consul`,
      "(0a000009.addr.dc1.consul 0 A 10.0.0.9)",
    ]);
    assert.deepEqual(only("::ffff:10.0.0.9"), [
      `${record} 00000000000000000000ffff0a000009.addr.dc1.consul`,
      "(00000000000000000000ffff0a000009.addr.dc1.consul 0 AAAA 0000:0000:0000:0000:0000:ffff:0a00:0009)",
    ]);
    assert.deepEqual(only("web.example.com"), [`${record} web.example.com`]);
    assert.deepEqual(kit.ask("0a000009.addr.dc1.consul"), [
      "NOERROR",
      "0a000009.addr.dc1.consul 0 A 10.0.0.9",
    ]);
    assert.deepEqual(kit.ask("0a000009.addr.consul", "AAAA"), nothingOfThisType);
  });

  test("returns a CNAME for a host name only if no instance has an IP address", () => {
    const kit = new DnsKit();
    kit.register("a", { address: "web.example.com" });
    kit.register("b", { address: "other.example.com" });
    for (const type of ["A", "AAAA", "ANY"]) {
      const [code, record = "", ...more] = kit.ask("web.service.consul", type);
      assert.deepEqual([code, more], ["NOERROR", []]);
      assert.match(record, /^web\.service\.consul 0 CNAME (?:web|other)\.example\.com$/);
    }
    kit.register("c", { address: "10.0.0.9" });
    assert.deepEqual(kit.ask("web.service.consul"), ["NOERROR", "web.service.consul 0 A 10.0.0.9"]);
    assert.deepEqual(kit.ask("web.service.consul", "AAAA"), nothingOfThisType);
  });

  test("filters by tag, including tags with dots and capitals", () => {
    const kit = new DnsKit();
    kit.register("a", { address: "10.0.0.7", tags: ["v1.2", "Blue"] });
    kit.register("b", { address: "10.0.0.8", tags: ["green"] });
    for (const name of [
      "v1.2.web.service.consul",
      "blue.WEB.service.dc1.consul",
      "_web._BLUE.service.consul",
    ])
      assert.deepEqual(kit.ask(name), ["NOERROR", `${name} 0 A 10.0.0.7`]);
    assert.deepEqual(kit.ask("red.web.service.consul"), nobody);
    assert.deepEqual(kit.ask("1.2.web.service.consul"), nobody);
    // It is above a name that exists.
    assert.deepEqual(kit.ask("2.web.service.consul"), nothingOfThisType);
  });

  test("accepts RFC 2782 names, whatever the service's tags", () => {
    const kit = new DnsKit();
    kit.register("a", { address: "10.0.0.7", tags: ["v1"] });
    for (const name of ["_web._tcp.service.consul", "_web._udp.service.dc1.consul", "_web._tcp.consul"]) {
      const [code, record] = kit.ask(name, "SRV");
      assert.deepEqual([code, record], ["NOERROR", `${name} 0 SRV 1 1 80 0a000007.addr.dc1.consul`]);
    }
    assert.deepEqual(kit.ask("_db._tcp.service.consul", "SRV"), nobody);
  });

  test("merges services whose names differ only in case", () => {
    const kit = new DnsKit();
    kit.register("a", { service: "Web", address: "10.0.0.7" });
    kit.register("b", { service: "web", address: "10.0.0.8" });
    const [, ...records] = kit.ask("wEb.service.consul");
    assert.deepEqual(records.toSorted(), [
      "wEb.service.consul 0 A 10.0.0.7",
      "wEb.service.consul 0 A 10.0.0.8",
    ]);
  });

  test("finds a service in the namespace that the query names", () => {
    const kit = new DnsKit();
    kit.register("a", { namespace: "Staging", address: "10.0.0.7" });
    const name = "web.service.staging.ns.dc1.dc.consul";
    assert.deepEqual(kit.ask(name), ["NOERROR", `${name} 0 A 10.0.0.7`]);
    assert.deepEqual(kit.ask("web.service.consul"), nobody);
    assert.deepEqual(kit.ask("web.service.staging.ns.dc2.dc.consul"), nobody);
  });
});

describe("health in DNS responses", () => {
  test("critical instances are omitted, and those with warnings only if configured", () => {
    const kit = new DnsKit();
    for (const status of ["passing", "warning", "critical"] as const)
      kit.register(status, { address: `${status}.example.com`, checks: [stated(status)] });
    const ports = (onlyPassing: boolean): readonly string[] =>
      kit.ask("web.service.consul", "SRV", { onlyPassing }).slice(1).toSorted();
    const record = (status: string): string => `web.service.consul 0 SRV 1 1 80 ${status}.example.com`;
    assert.deepEqual(ports(false), [record("passing"), record("warning")]);
    assert.deepEqual(ports(true), [record("passing")]);
  });

  test("an instance inherits its node's health", async () => {
    const kit = new DnsKit();
    kit.register("a");
    kit.register("b", { node: "m2" });
    kit.ask("web.service.consul");
    await kit.maintainHost("m1");
    assert.deepEqual(kit.ask("web.service.consul"), ["NOERROR", "web.service.consul 0 A 10.0.0.2"]);
  });

  test("a service without a healthy instance gets NXDOMAIN", () => {
    const kit = new DnsKit();
    kit.register("a", { checks: [stated("critical")] });
    assert.deepEqual(kit.ask("web.service.consul"), nobody);
    assert.deepEqual(kit.ask("web.service.consul", "SRV"), nobody);
  });

  test("health selects the passing or the warning weight", () => {
    const kit = new DnsKit();
    const weights = { passing: 10, warning: 2 };
    kit.register("a", { address: "a.example.com", weights, checks: [stated("warning")] });
    assert.deepEqual(kit.ask("web.service.consul", "SRV").slice(1), [
      "web.service.consul 0 SRV 1 2 80 a.example.com",
    ]);
    // A warning of the node counts too.
    kit.registry.register({
      ...bare("m8"),
      namespace: nodeNamespace,
      service: "m8",
      checks: [stated("warning")],
    });
    kit.register("a", { address: "a.example.com", weights, node: "m8", checks: [stated("passing")] });
    assert.match(kit.ask("web.service.consul", "SRV").join(), /SRV 1 2 80/);
  });
});

describe("a drain", () => {
  test("hides an instance, and lasts until the TTL of earlier responses has expired", async () => {
    const kit = new DnsKit();
    kit.register("a");
    kit.ask("WEB.service.consul", "A", { ttls: new Map([["web", 5]]) });
    assert.equal(kit.directory.cachedUntilMs("default", "web"), 5000);
    const drained = await kit.cluster.clock.run(kit.registry.drain("default", "a", 60_000));
    assert.deepEqual(drained, { isKnown: true, unconfirmed: [] });
    assert.ok(kit.clock.now() >= 5000);
    assert.equal(kit.ask("web.service.consul")[0], "NXDOMAIN");
  });
});

describe("a record's TTL", () => {
  test("is chosen by exact service name, then longest prefix, then wildcard", () => {
    const kit = new DnsKit();
    const ttls = new Map([
      ["*", 1],
      ["web*", 2],
      ["web-a*", 3],
      ["web-api", 4],
    ]);
    const ttlOf = (service: string, given = ttls): number => {
      kit.register(service, { service });
      const [, record = ""] = kit.ask(`${service}.service.consul`, "A", { ttls: given, nodeTtl: 9 });
      return Number(record.split(" ")[1]);
    };
    assert.deepEqual(
      ["web-api", "web-app", "web", "we"].map((service) => ttlOf(service)),
      [4, 3, 2, 1],
    );
    assert.equal(ttlOf("web", new Map()), 0);
    assert.deepEqual(kit.ask("m1.node.consul", "A", { nodeTtl: 9 }), [
      "NOERROR",
      "m1.node.consul 9 A 10.0.0.1",
    ]);
    const [, negative] = kit.ask("no.service.consul", "A", { negativeTtl: 7 });
    assert.equal(negative, soa.replace("consul 0", "consul 7").replace(/0$/, "7"));
  });
});

describe("nodes in DNS", () => {
  test("have address and TXT records", () => {
    const kit = new DnsKit();
    assert.deepEqual(kit.ask("M1.node.dc1.consul"), ["NOERROR", "M1.node.dc1.consul 0 A 10.0.0.1"]);
    assert.deepEqual(kit.ask("m1.node.consul", "AAAA"), nothingOfThisType);
    assert.deepEqual(kit.ask("m6.node.consul", "AAAA").length, 2);
    assert.deepEqual(kit.ask("m8.node.consul"), nobody);
    kit.addHost("M8", "db.example.com");
    assert.deepEqual(kit.ask("m8.node.consul"), ["NOERROR", "m8.node.consul 0 CNAME db.example.com"]);
    const texts = ["m1.node.consul 0 TXT zone=a", "m1.node.consul 0 TXT a text"];
    assert.deepEqual(kit.ask("m1.node.consul", "TXT"), ["NOERROR", ...texts]);
    assert.deepEqual(kit.ask("m1.node.consul", "ANY"), ["NOERROR", "m1.node.consul 0 A 10.0.0.1", ...texts]);
  });

  test("have long TXT values split into strings that fit a record", () => {
    const kit = new DnsKit();
    const text = `${"x".repeat(300)}${"ä€😀".repeat(60)}y`;
    kit.addHost("m9", "10.0.0.9", { "rfc1035-long": text });
    const { answers } = new DnsResolver(kit, answerSettingsDefault).answer({
      name: "m9.node.consul",
      type: "TXT",
    });
    const [record] = [...answers].map((each) => each.record);
    if (record?.type !== "TXT") throw new Error("there is a text");
    assert.equal(record.data.join(""), text);
    assert.ok(record.data.every((piece) => Buffer.byteLength(piece) <= 255));
  });

  test("are found by reverse lookup, as are services", () => {
    const kit = new DnsKit();
    kit.register("a", { address: "10.0.0.9" });
    kit.register("b", { address: "10.0.0.9", service: "db" });
    kit.register("c", { address: "fd00::1:2" });
    kit.register("d", { address: "10.0.0.1" });
    const owner = (name: string): readonly string[] =>
      kit.ask(name, "PTR").map((line) => line.replace(/.* PTR /, ""));
    assert.deepEqual(owner("1.0.0.10.in-addr.arpa"), ["NOERROR", "m1.node.dc1.consul"]);
    assert.deepEqual(owner("9.0.0.10.IN-ADDR.arpa"), ["NOERROR", "db.service.consul", "web.service.consul"]);
    const nibbles = "fd000000000000000000000000010002".split("").toReversed().join(".");
    assert.deepEqual(owner(`${nibbles}.ip6.arpa`), ["NOERROR", "web.service.consul"]);
    // Another server may know whose they are.
    for (const digits of ["8.0.0.10", "300.0.0.10", "0.10", "1.1.0.0.10"])
      assert.deepEqual(owner(`${digits}.in-addr.arpa`), ["REFUSED"]);
    assert.deepEqual(kit.ask("9.0.0.10.in-addr.arpa", "A"), ["NOERROR"]);
  });
});

describe("the domain", () => {
  test("has SOA and NS records", () => {
    const kit = new DnsKit();
    kit.addHost("m8", "10.0.0.8");
    assert.deepEqual(kit.ask("consul", "SOA"), ["NOERROR", soa]);
    const [, ...records] = kit.ask("consul", "NS");
    assert.deepEqual(records, [
      ...["m1", "m2", "m6"].map((name) => `consul 0 NS ${name}.node.dc1.consul`),
      "(m1.node.dc1.consul 0 A 10.0.0.1)",
      "(m2.node.dc1.consul 0 A 10.0.0.2)",
      "(m6.node.dc1.consul 0 AAAA fd00:0000:0000:0000:0000:0000:0000:0006)",
    ]);
    assert.deepEqual(kit.ask("ns.consul").slice(1), ["ns.consul 0 A 10.0.0.1", "ns.consul 0 A 10.0.0.2"]);
    assert.deepEqual(kit.ask("consul"), nothingOfThisType);
  });

  test("returns NODATA, not NXDOMAIN, for empty non-terminals", () => {
    const kit = new DnsKit();
    kit.addHost("db.Example.com", "10.0.0.8");
    for (const name of [
      "service",
      "node",
      "addr",
      "dc1",
      "service.dc1",
      "_tcp",
      "_tcp.service",
      "staging.ns",
      "_v1.service.dc1",
      "dc",
      "dc1.dc",
      "ns.dc1.dc",
      "service.node.ns.dc1.dc",
      "ap",
      "default.ap",
      "com.node",
      "example.com.node.dc1",
    ])
      assert.deepEqual([name, ...kit.ask(`${name}.consul`)], [name, ...nothingOfThisType]);
  });

  test("returns NXDOMAIN for unsupported lookups and other data centers", () => {
    const kit = new DnsKit();
    kit.register("a");
    const names = [
      "web.query",
      "web.connect",
      "web.virtual",
      "web.ingress",
      "web",
      "web.service.dc2",
      "x.addr",
    ];
    for (const name of [...names, "a.b.c.web.node", "0a00000.addr", "x._web._tcp"])
      assert.deepEqual([name, ...kit.ask(`${name}.consul`)], [name, ...nobody]);
  });

  test("lists the cluster's members as a service", () => {
    const record = "consul.service.consul 0 SRV 1 1 2380";
    assert.deepEqual(new DnsKit().ask("consul.service.consul", "SRV").slice(1, 4).toSorted(), [
      `${record} m1.node.dc1.consul`,
      `${record} m2.node.dc1.consul`,
      `${record} m6.node.dc1.consul`,
    ]);
  });

  test("may have an alternative name, and no other domain is served", () => {
    const kit = new DnsKit();
    kit.register("a", { address: "10.0.0.9" });
    const domains = ["consul", "corp.example"];
    const [, record] = kit.ask("web.service.corp.example", "SRV", { domains });
    assert.equal(record, "web.service.corp.example 0 SRV 1 1 80 0a000009.addr.dc1.corp.example");
    for (const name of ["example.com", "web.service.notconsul", "", "com"])
      assert.deepEqual(kit.ask(name, "A", { domains }), ["REFUSED"]);
  });
});
