/**
 * Fuzz tests of filter expressions and DNS queries.
 */

import assert from "node:assert/strict";
import { fuzz } from "@quorate/testkit/fixtures/fuzz/fuzz";
import type { Mutator } from "@quorate/testkit/fixtures/fuzz/mutator";
import { decode, encode } from "dns-packet";
import { answerSettingsDefault } from "../src/dns/dns-server.ts";
import { respond } from "../src/dns/message.ts";
import { DnsResolver } from "../src/dns/resolver.ts";
import { FilterError } from "../src/filter/expression.ts";
import { Filter, type Shape } from "../src/filter/filter.ts";
import { DnsKit } from "./dns-kit.ts";

const shape: Shape = {
  fields: {
    ID: "text",
    Port: "number",
    Enabled: "flag",
    Tags: "texts",
    Meta: { map: "text" },
    Checks: { list: { fields: { Status: "text" } } },
  },
};
const items = [
  {},
  { ID: "web-1", Port: 80, Enabled: true, Tags: ["v1"], Meta: { env: "a" }, Checks: [{ Status: "passing" }] },
];
const conditions = [
  ...[
    "ID == web-1",
    "Port != 0x50",
    "Enabled == true",
    "v1 not in Tags",
    "Tags is not empty",
    "Meta contains env",
  ],
  ...[
    'Meta["env"] == `a`',
    "Meta.__proto__ != b",
    'Checks.Status == "pass\\x69n\\u0067\\n\\147"',
    '"/Meta/env" == a',
  ],
];
const patternParts = [
  "a",
  ".",
  "*",
  "+?",
  "|",
  "(",
  ")",
  "(?i)",
  "(?P<n>",
  "[a-z]",
  "[^",
  "]",
  "[[:alpha:]]",
  "{2,9}",
  "{1000}",
  "\\",
  "\\pL",
  "\\x{10FFFF}",
  "\\b",
  "^",
  "$",
  "\\Q",
];

function randomTokens(mutator: Mutator, depth: number): string[] {
  if (depth === 0 || mutator.oneIn(3)) {
    if (!mutator.oneIn(6)) return mutator.pick(conditions).split(" ");
    return ["ID", "matches", `\`${mutator.some(5, () => mutator.pick(patternParts)).join("")}\``];
  }
  const inner = randomTokens(mutator, depth - 1);
  if (mutator.oneIn(2)) return [...inner, mutator.pick(["and", "or"]), ...randomTokens(mutator, depth - 1)];
  const times = mutator.oneIn(20) ? mutator.pick([50, 2000, 20_000]) : 1;
  return mutator.oneIn(2)
    ? ["(".repeat(times), ...inner, ")".repeat(times)]
    : ["not ".repeat(times), ...inner];
}

fuzz("consul-filter", { cases: 750, rejections: [FilterError] }, () => (mutator) => {
  const valid = randomTokens(mutator, 3);
  const tokens = (mutator.oneIn(3) ? mutator.list(valid) : valid).map((token) =>
    mutator.oneIn(40) ? mutator.oddText() : token,
  );
  new Filter(mutator.sometimes(2, Buffer.from(tokens.join(" "))).toString(), shape).keep(items);
});

const names = [
  "web.service.consul",
  "v1.web.service.dc1.consul",
  "_web._v1.service.consul",
  "m1.node.consul",
  "0a000001.addr.dc1.consul",
  "1.0.0.10.in-addr.arpa",
  `${"0.".repeat(32)}ip6.arpa`,
  "consul",
];

fuzz("dns", { cases: 1000 }, () => {
  const kit = new DnsKit();
  for (let at = 0; at < 40; at++)
    kit.register(`${at}`, {
      address: at % 5 === 0 ? `host-${at}.example` : `10.1.0.${at}`,
      port: 8000,
      tags: ["v1"],
    });
  const resolver = new DnsResolver(kit, answerSettingsDefault);
  return (mutator) => {
    const labels = mutator
      .list(mutator.pick(names).split("."))
      .map((label) => (mutator.oneIn(10) ? mutator.oddText().slice(0, 63) : label));
    const edns = {
      type: "OPT",
      name: ".",
      udpPayloadSize: Number(mutator.integer(16)),
      extendedRcode: 0,
      ednsVersion: 0,
      flags: 0,
      flag_do: false,
    } as const;
    const query = encode({
      ...{ type: "query", id: 7, flags: 0x0100 },
      questions: [
        {
          name: labels.join("."),
          type: mutator.pick(["A", "AAAA", "SRV", "TXT", "PTR", "SOA", "NS", "ANY"]) as "A",
        },
      ],
      additionals: mutator.some(1, () => ({ ...edns, options: [] })),
    });
    const carrier = mutator.pick(["udp", "tcp"] as const);
    const response = respond(
      mutator.sometimes(2, query),
      carrier,
      { bytesMax: 1232, answersMax: 3 },
      (question) => resolver.answer(question),
    );
    if (response === null) return;
    assert.ok(carrier === "tcp" || response.length <= 1232);
    assert.equal(decode(response).type, "response");
  };
});
