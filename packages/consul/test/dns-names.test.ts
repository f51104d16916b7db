/**
 * The names inside responses: each is valid and resolves, and aliases into our own domain are followed.
 */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { decode, encode, type RecordType, type StringAnswer } from "dns-packet";
import { answerSettingsDefault } from "../src/dns/dns-server.ts";
import { respond } from "../src/dns/message.ts";
import { type AnswerSettings, DnsResolver } from "../src/dns/resolver.ts";
import { DnsKit, stated } from "./dns-kit.ts";

/** The answer and additional sections as they are read from the wire, which rejects names and labels that are too long. */
function query(kit: DnsKit, name: string, type: RecordType, settings: Partial<AnswerSettings> = {}) {
  const resolver = new DnsResolver(kit, { ...answerSettingsDefault, ...settings });
  const message = encode({ type: "query", questions: [{ name, type }] });
  const response = respond(message, "tcp", { bytesMax: 8192, answersMax: 3 }, (each) =>
    resolver.answer(each),
  );
  const { answers = [], additionals = [] } = decode(response ?? Buffer.alloc(0));
  return [...answers, ...additionals].map((record) => {
    const data = record.type === "SRV" ? record.data.target : (record as StringAnswer).data;
    return `${record.name} ${record.type} ${data}`;
  });
}

describe("the target of an SRV, NS or PTR record resolves to its address", () => {
  const label = "x".repeat(60);
  const nodes = [
    "db.example.com.",
    "my host",
    "x".repeat(64),
    `${label}.`.repeat(4).slice(0, -5),
    "a.service",
  ];
  const zones: readonly Partial<AnswerSettings>[] = [
    {},
    ...["node", "service", "addr", "ns", "eu.west", "x".repeat(64)].map((datacenter) => ({ datacenter })),
    { domains: ["consul", "node.dc1.consul"] },
    { domains: [`${label}.${label}.${label}.consul`], datacenter: label },
  ];
  for (const zone of zones) {
    test(JSON.stringify(zone).slice(0, 60), () => {
      const kit = new DnsKit();
      const domain = zone.domains?.[0] ?? "consul";
      // Two nodes that differ in case only, and one that the catalog does not have.
      for (const [at, node] of [...nodes, "Twin", "twin", "unknown"].entries()) {
        if (node !== "unknown") kit.addHost(node, `10.0.9.${at}`);
        kit.register(`${at}`, { node, address: `10.0.9.${at}` });
      }
      const records = [
        ...query(kit, `web.service.${domain}`, "SRV", zone),
        ...query(kit, domain, "NS", zone),
      ];
      const addresses = records.filter((line) => / A(AAA)? /.test(line));
      assert.deepEqual([records.length, addresses.length], [22, 11]);
      for (const line of addresses) {
        const [name = "", type, address = ""] = line.split(" ");
        assert.deepEqual(query(kit, name, type as RecordType, zone), [line]);
        if (type !== "A") continue;
        const [pointer = ""] = query(
          kit,
          `${address.split(".").toReversed().join(".")}.in-addr.arpa`,
          "PTR",
          zone,
        );
        const owner = pointer.split(" ")[2] ?? "";
        assert.ok(query(kit, owner, "A", zone).includes(`${owner} A ${address}`), pointer);
      }
    });
  }

  test("a service without a valid DNS name has no PTR record", () => {
    const kit = new DnsKit();
    kit.register("a", { address: "10.0.0.9", checks: [stated("critical")] });
    kit.register("b", { address: "10.0.0.9", service: "v1.db" });
    kit.register("c", { address: "10.0.0.9", service: "_db" });
    kit.register("d", { address: "10.0.0.8", service: "db", tags: ["v1"] });
    assert.deepEqual(kit.ask("9.0.0.10.in-addr.arpa", "PTR"), ["REFUSED"]);
  });
});

describe("an address that is a name in our domain", () => {
  test("is followed to its addresses", () => {
    const kit = new DnsKit();
    kit.register("a", { address: "DB.service.consul." });
    kit.register("b", { service: "db", address: "m2.node.consul" });
    const chain = ["web.service.consul CNAME DB.service.consul", "DB.service.consul CNAME m2.node.consul"];
    const address = "m2.node.consul A 10.0.0.2";
    assert.deepEqual(query(kit, "web.service.consul", "A"), [...chain, address]);
    assert.deepEqual(query(kit, "web.service.consul", "AAAA"), chain);
    assert.deepEqual(query(kit, "web.service.consul", "CNAME"), chain.slice(0, 1));
    assert.deepEqual(query(kit, "web.service.consul", "SRV"), [
      "web.service.consul SRV m2.node.consul",
      address,
    ]);
    kit.addHost("alias", "m2.node.consul", { rack: "1" });
    assert.deepEqual(query(kit, "alias.node.consul", "ANY" as RecordType), [
      "alias.node.consul CNAME m2.node.consul",
      address,
    ]);
  });

  test("is followed until the chain leaves our domain", () => {
    const kit = new DnsKit();
    kit.addHost("far", "db.example.com");
    kit.register("a", { address: "far.node.consul" });
    assert.deepEqual(query(kit, "web.service.consul", "A"), [
      "web.service.consul CNAME far.node.consul",
      "far.node.consul CNAME db.example.com",
    ]);
  });

  test("is omitted if it is dangling or loops", () => {
    const kit = new DnsKit();
    for (const name of ["gone", "web", "back"]) kit.register(name, { address: `${name}.service.consul` });
    kit.register("b", { service: "back", address: "web.service.consul" });
    for (const type of ["A", "SRV", "CNAME"] as const)
      assert.deepEqual(query(kit, "web.service.consul", type), []);
    kit.register("good", { address: "m2.node.consul" });
    for (let round = 0; round < 20; round++) {
      assert.deepEqual(query(kit, "web.service.consul", "A"), [
        "web.service.consul CNAME m2.node.consul",
        "m2.node.consul A 10.0.0.2",
      ]);
    }
  });

  test("is followed through at most eight aliases", () => {
    const kit = new DnsKit();
    for (let at = 0; at <= 9; at++)
      kit.register(`${at}`, {
        service: `s${at}`,
        address: at === 0 ? "10.0.0.9" : `s${at - 1}.service.consul`,
      });
    assert.equal(query(kit, "s8.service.consul", "A").at(-1), "s0.service.consul A 10.0.0.9");
    assert.deepEqual(query(kit, "s9.service.consul", "A"), []);
  });
});
