/** Which instances DNS prefers: SRV priorities, and address order for clients that ignore them. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { keyOf, type Registration } from "@quorate/registry";
import { DnsKit, stated } from "./dns-kit.ts";

/** So many instances in a zone, called by it and a number. */
function fill(kit: DnsKit, zone: string, count: number, more: Partial<Registration> = {}): void {
  for (let at = 0; at < count; at++) {
    const id = `${zone}${at}`;
    kit.register(id, { zone, address: `${id}.example.com`, ...more });
  }
}

/** Priorities by instance, as a member of a zone gives them. */
function priorities(kit: DnsKit, zone: string): string {
  const records = kit.ask("web.service.consul", "SRV", { zone }).slice(1);
  const pairs = records.map((record) => {
    const [, , , priority, , , target = ""] = record.split(" ");
    return `${target.split(".")[0]}:${priority}`;
  });
  return pairs.toSorted().join(" ");
}

describe("the local zone", () => {
  test("is preferred, and other zones take over only when it has no healthy instance", () => {
    const kit = new DnsKit();
    fill(kit, "a", 2);
    fill(kit, "b", 2);
    assert.equal(priorities(kit, "a"), "a0:1 a1:1 b0:2 b1:2");
    assert.equal(priorities(kit, "b"), "a0:2 a1:2 b0:1 b1:1");
    assert.equal(priorities(kit, "c"), "a0:1 a1:1 b0:1 b1:1");
    assert.equal(priorities(kit, ""), "a0:1 a1:1 b0:1 b1:1");
  });

  test("shares traffic with other zones when it has less than half the average capacity", () => {
    const kit = new DnsKit();
    fill(kit, "a", 4);
    fill(kit, "b", 12);
    assert.match(priorities(kit, "a"), /^a0:1 .*b0:2/);
    // Of 15 instances in two zones 7.5 would be its part.
    kit.register("a3", { zone: "a", address: "a3.example.com", checks: [stated("critical")] });
    assert.match(priorities(kit, "a"), /^a0:1 .*b0:1/);
    assert.match(priorities(kit, "b"), /^a0:2 .*b0:1/);
  });

  test("has its capacity measured by instance weights", () => {
    const kit = new DnsKit();
    fill(kit, "a", 1, { weights: { passing: 10, warning: 1 } });
    fill(kit, "b", 10);
    assert.match(priorities(kit, "a"), /^a0:1 b0:2/);
    kit.register("a0", { zone: "a", address: "a0.example.com", weights: { passing: 1, warning: 1 } });
    assert.match(priorities(kit, "a"), /^a0:1 b0:1/);
  });

  test("comes first in address records too", () => {
    const kit = new DnsKit();
    for (let at = 0; at < 40; at++)
      kit.register(`${at}`, { address: `10.0.${at % 2}.${at}`, zone: `z${at % 2}` });
    const zones = kit
      .ask("web.service.consul", "A", { zone: "z1" })
      .slice(1)
      .map((line) => line.split(".")[4]);
    assert.equal(zones.join(""), "1".repeat(20) + "0".repeat(20));
    const few = kit.ask("web.service.consul", "A", { zone: "z1", answersMax: 2 }).slice(1);
    assert.deepEqual(
      few.map((line) => line.split(".")[4]),
      ["1", "1"],
    );
  });
});

describe("an instance", () => {
  test("can set its own SRV priority", () => {
    const kit = new DnsKit();
    fill(kit, "a", 1);
    fill(kit, "b", 1, { meta: { priority: "0" } });
    fill(kit, "c", 1, { meta: { priority: "high" } });
    assert.equal(priorities(kit, "a"), "a0:1 b0:0 c0:2");
  });

  test("that is listed only through protection comes last, unless too many are protected", () => {
    const kit = new DnsKit();
    fill(kit, "a", 4);
    const protect = (id: string): void => {
      const instance = kit.registry.instance("default", id);
      if (instance === null) throw new Error(`there is no ${id}`);
      const protection = { sinceMs: 0, reason: "many fell silent" };
      kit.directory.replace(keyOf(instance), { ...instance, protection });
    };
    protect("a0");
    assert.equal(priorities(kit, "a"), "a0:3 a1:1 a2:1 a3:1");
    protect("a1");
    protect("a2");
    assert.equal(priorities(kit, "a"), "a0:1 a1:1 a2:1 a3:1");
  });
});

describe("record order", () => {
  test("is shuffled for each query according to the weights", () => {
    const kit = new DnsKit();
    for (const weight of [0, 1, 3])
      kit.register(`w${weight}`, {
        address: `10.0.0.${weight + 20}`,
        weights: { passing: weight, warning: 1 },
      });
    const firsts = new Map<string, number>();
    for (let round = 0; round < 4000; round++) {
      const first = (kit.ask("web.service.consul")[1] ?? "").slice(-2);
      firsts.set(first, (firsts.get(first) ?? 0) + 1);
    }
    const share = (firsts.get("23") ?? 0) / 4000;
    assert.ok(share > 0.7 && share < 0.8, `${share}`);
    assert.equal(firsts.get("20"), undefined);
  });
});
