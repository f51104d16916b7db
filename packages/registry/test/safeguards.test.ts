/**
 * Protection and flap damping do no harm: health is reported on time, and neither empties a service nor offers a dead instance.
 */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import {
  alive,
  dead,
  lookedAt,
  RegistryCluster,
  reporting,
} from "@quorate/testkit/fixtures/registry-cluster";
import { type Health, healthOf, type Instance, isOffered, keyOf, type Registration } from "../src/index.ts";

const timedOut = { ...dead, output: "no response within 1000 ms" };

/** An instance with a TTL check that stays registered when the TTL expires, as in Consul. */
function lasting(id: string, ttlMs = 3000): Registration {
  const registration = reporting(id, ttlMs);
  return { ...registration, checks: registration.checks.map((check) => ({ ...check, removeAfterMs: null })) };
}

/** A service on three members, in a namespace that is offered failing instances. The IDs of its instances are single letters. */
class Service {
  readonly cluster = new RegistryCluster(3);

  /** Registers the instances of each string at another member. */
  static async start(make: (id: string) => Registration, ...byMember: readonly string[]): Promise<Service> {
    const service = new Service();
    const { cluster } = service;
    cluster.offersFailing = true;
    await cluster.clock.advance(1000);
    for (const [at, ids] of byMember.entries()) for (const id of ids) cluster.node(at + 1).register(make(id));
    await cluster.clock.advance(100);
    return service;
  }

  async report(ids: string, status: Health = "passing", member = 3): Promise<void> {
    const beats = Array.from(ids, (id) => {
      return { key: keyOf({ namespace: "default", id }), fence: null, check: null, status, output: null };
    });
    await this.cluster.clock.run(this.cluster.node(member).report(beats));
  }

  /** Lets time pass, while these instances report twice a second. */
  async run(ms: number, ids = "", member = 3): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += 500) {
      await this.report(ids, "passing", member);
      await this.cluster.clock.advance(500);
    }
  }

  async flap(ids: string): Promise<void> {
    for (let round = 0; round < 6; round++) {
      for (const status of ["critical", "passing"] as const) {
        await this.report(ids, status);
        await this.cluster.clock.advance(500);
      }
    }
  }

  /** Asserts what every running member offers, and which instances it reports as critical. */
  expect(offered: string, critical?: string): void {
    const { cluster } = this;
    for (const { id } of cluster.members.filter(({ isUp }) => isUp)) {
      assert.equal(cluster.seen(id, "web", isOffered).replaceAll(" ", ""), offered, `offered at m${id}`);
      const found = cluster.seen(id, "web", (instance) => healthOf(instance) === "critical");
      if (critical !== undefined) assert.equal(found.replaceAll(" ", ""), critical, `critical at m${id}`);
    }
  }
}

describe("hung instances", () => {
  test("stay registered, and are offered only while their namespace asks for it", async () => {
    const service = await Service.start(lasting, "ab", "cd");
    service.cluster.offersFailing = false;
    await service.run(4000, "d");
    service.expect("d", "abc");
    assert.equal(
      service.cluster.seen(3, "web", ({ protection }) => protection !== null),
      "a b c",
    );
    for (const [offersFailing, offered] of [
      [true, "abcd"],
      [false, "d"],
    ] as const) {
      service.cluster.offersFailing = offersFailing;
      await service.run(5500, "d");
      service.expect(offered, "abc");
    }
  });

  test("are critical and not offered in a record of 0.6.0, which keeps their last good status", async () => {
    const service = await Service.start(lasting, "ab");
    await service.run(3500);
    const written = service.cluster.node(1).instance("default", "a");
    assert.ok(written?.protection);
    assert.equal(written.checks[0]?.status, "critical");
    assert.deepEqual(Object.keys(written.protection), ["sinceMs", "reason", "isOffered"]);
    const former: Instance = {
      ...written,
      checks: written.checks.map((check) => ({ ...check, status: "passing" })),
      protection: { sinceMs: 0, reason: "2 of 2" },
    };
    assert.deepEqual([healthOf(former), isOffered(former)], ["critical", false]);
  });

  for (const byMember of [["abcdef"], ["abc", "def"], ["ad", "be", "cf"]]) {
    test(`are excluded on time if as many healthy ones remain (${byMember.join(" | ")})`, async () => {
      const service = await Service.start(lasting, ...byMember);
      await service.run(3500, "def");
      service.expect("def", "abc");
      await service.run(70_000, "def");
      service.expect("def", "abc");
    });

    test(`stay discoverable only while too few healthy ones remain (${byMember.join(" | ")})`, async () => {
      const service = await Service.start(lasting, ...byMember);
      await service.run(4000, "def");
      await service.run(3500, "ef");
      service.expect("abcdef", "abcd");
      await service.run(500, "def");
      service.expect("def", "abc");
      service.cluster.node(2).deregister("default", "f", "client", "a test");
      await service.run(500, "de");
      service.expect("abcde", "abc");
      service.cluster.node(2).register(lasting("g"));
      await service.run(500, "deg");
      service.expect("deg", "abc");
    });
  }

  test("of a small service all stay discoverable, wherever they are checked, for ten minutes", async () => {
    const service = await Service.start(lasting, "a", "b");
    await service.run(3500);
    service.expect("ab", "ab");
    await service.cluster.clock.advance(590_000);
    service.expect("ab", "ab");
    await service.cluster.clock.advance(20_000);
    service.expect("", "ab");
  });

  test("are not discoverable if there is only one", async () => {
    const service = await Service.start(lasting, "a");
    for (const id of "xyz") service.cluster.node(1).register(reporting(id, 600_000, id));
    await service.run(3500);
    service.expect("", "a");
  });

  test("do not stay discoverable on account of instances that died long ago", async () => {
    const service = await Service.start(lasting, "abcdefgh");
    service.cluster.looks = (_, { id }) => (id < "f" ? dead : alive);
    await service.run(70_000, "fgh");
    await service.run(3500, "gh");
    service.expect("gh", "abcdef");
  });

  test("stay registered but undiscoverable, and return with a heartbeat or a registration", async () => {
    const service = await Service.start((id) => reporting(id, 3000), "abcdef");
    await service.run(20_000, "def");
    service.expect("def", "bc");
    service.cluster.node(2).register(reporting("c", 3000));
    await service.run(1000, "bdef");
    service.expect("bcdef", "");
  });

  test("are not discoverable after they reported a failure, or while they refuse connections", async () => {
    const service = await Service.start(lasting, "abcde");
    service.cluster.looks = (from, { id }) => (id === "b" && from.id === 1 ? dead : alive);
    await service.report("a", "critical");
    await service.run(3500);
    service.expect("cde", "abcde");
    await service.report("c", "critical");
    await service.run(10_000);
    service.expect("de", "abcde");
    service.cluster.looks = () => dead;
    await service.run(5500);
    service.expect("", "abcde");
  });

  for (const fault of ["takeover", "restart"]) {
    test(`keep their protection through a ${fault}`, async () => {
      const service = await Service.start(lasting, "abc", "d");
      await service.report("a", "critical");
      await service.run(4000, "d");
      service.expect("bcd", "abc");
      service.cluster.member(1).kill();
      if (fault === "restart") service.cluster.member(1).restart();
      await service.run(10_000, "d");
      service.expect("bcd", "abc");
      for (const id of "ef") service.cluster.node(2).register(lasting(id));
      await service.run(500, "def");
      service.expect("def", "abc");
    });
  }

  test("stay discoverable at a member that reaches no majority", async () => {
    const service = await Service.start(lasting, "abcdef");
    service.cluster.isolate(1);
    await service.run(10_000, "def", 1);
    assert.equal(service.cluster.seen(1, "web", isOffered), "b c d e f");
    service.cluster.heal();
    await service.run(6000, "def", 1);
    service.expect("def", "abc");
  });

  test("stay discoverable until a second member confirms that they are unreachable", async () => {
    const service = await Service.start(lookedAt, "abc");
    await service.run(3000);
    service.cluster.looks = (from) => (from.id === 1 ? timedOut : alive);
    await service.run(2000);
    service.expect("abc", "abc");
    service.cluster.looks = () => timedOut;
    await service.run(5500);
    service.expect("", "abc");
    service.cluster.looks = () => alive;
    await service.run(1500);
    service.expect("abc", "");
  });

  test("keep their new checks when a member that got their heartbeats refutes the failure", async () => {
    const at = (id: string, target: string): Registration => {
      const probed = lookedAt(id).checks.map((check) => ({
        ...check,
        probe: { kind: "tcp", target, tls: null } as const,
      }));
      return { ...lasting(id), checks: [...lasting(id, 30_000).checks, ...probed] };
    };
    const service = await Service.start((id) => at(id, "10.0.0.1:80"), "abc");
    const { cluster } = service;
    await service.run(3000, "abc");
    cluster.isolate(3);
    cluster.looks = (from) => (from.id === 1 ? timedOut : alive);
    await cluster.clock.advance(2000);
    for (const id of "abc") cluster.node(1).register(at(id, "10.0.0.2:80"));
    cluster.heal();
    await cluster.clock.advance(10_000);
    for (const member of [1, 2, 3]) {
      const isMoved = ({ checks }: Instance) =>
        checks.some(({ probe }) => probe.kind === "tcp" && probe.target === "10.0.0.2:80");
      assert.equal(cluster.seen(member, "web", isMoved), "a b c", `at m${member}`);
    }
  });
});

describe("flap damping", () => {
  const steady = (id: string): Registration => lasting(id, 600_000);

  for (const byMember of [["a"], ["ab"], ["a", "b", "c"]]) {
    test(`withholds no instance when a whole service flaps (${byMember.join(" | ")})`, async () => {
      const service = await Service.start(steady, ...byMember);
      await service.flap(byMember.join(""));
      service.expect(byMember.join(""), "");
    });
  }

  test("withholds no more instances than it leaves in service", async () => {
    const service = await Service.start(steady, "abcd");
    await service.flap("abc");
    service.expect("abcd", "");
  });

  const departures: Readonly<Record<string, (service: Service) => unknown>> = {
    fails: (service) => service.report("b", "critical"),
    "is deregistered": ({ cluster }) => cluster.node(2).deregister("default", "b", "client", "a test"),
    "is drained": ({ cluster }) => cluster.clock.run(cluster.node(2).drain("default", "b", 1000)),
    "enters maintenance": ({ cluster }) =>
      cluster.clock.run(cluster.node(2).setMaintenance("default", "b", "")),
    "moves to another service": ({ cluster }) => cluster.node(2).register({ ...steady("b"), service: "api" }),
    dies: ({ cluster }) => {
      cluster.looks = () => dead;
      cluster.node(2).doubt("default", "b");
    },
  };
  for (const [what, depart] of Object.entries(departures)) {
    test(`ends when the last stable instance ${what}`, async () => {
      const service = await Service.start(steady, "a", "b");
      await service.flap("a");
      service.expect("b", "a");
      await depart(service);
      await service.cluster.clock.advance(200);
      service.expect("a");
    });
  }
});

test("a member that revives an instance which has reported to it does not show it as silent", async () => {
  // Its first check expires, and the report that overrules the removal is for the second.
  const withTwoChecks = (id: string): Registration => {
    const [check = assert.fail()] = reporting(id, 3000).checks;
    const second = { ...check, id: "second", probe: { kind: "ttl", ttlMs: 60_000 } } as const;
    return { ...reporting(id), checks: [{ ...check, removeAfterMs: 2000 }, second] };
  };
  const service = await Service.start(withTwoChecks, "abcd");
  const { cluster } = service;
  const isSilent = (): boolean | undefined => cluster.node(2).instance("default", "a")?.checks[0]?.isSilent;
  await service.run(4000, "bcd");
  assert.equal(isSilent(), true);
  const key = keyOf({ namespace: "default", id: "a" });
  await cluster.clock.run(
    cluster.node(2).report([{ key, fence: null, check: "second", status: "passing", output: null }]),
  );
  await service.run(2000, "bcd");
  assert.ok(cluster.member(1).events.some(({ kind }) => kind === "removed"));
  assert.equal(isSilent(), false);
});
