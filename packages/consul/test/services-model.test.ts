/**
 * Five hosts use the same two service IDs while members die, restart and are partitioned. The catalog must match a plain model
 * in which each host has its own map of services, as each Consul agent has.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type RandomStream, randomStream } from "@quorate/testkit/random";
import { Hosts, hostA, hostB, local, ttl } from "./hosts-kit.ts";

type Service = { port: number; isPassing: boolean; isInMaintenance: boolean };

/** A host; `member` runs on it, or is 0. */
type Host = { readonly member: number; readonly address: string; readonly services: Map<string, Service> };

/** These put maintenance on another host's instance, lost a reported failure, and lost an instance behind two later holders. */
const knownSeeds = [18, 28, 423];
const drawnSeeds = Array.from({ length: Number(process.env["QUORATE_SEEDS"] ?? 2) }, (_, at) => at + 1);
const steps = 50;
const members = [1, 2, 3];

class Run {
  readonly log: string[] = [];
  private readonly cluster: Hosts;
  private readonly random: RandomStream;
  private readonly hosts: readonly Host[] = [
    ...members.map((member) => ({ member, address: `10.0.1.${member}`, services: new Map() })),
    ...[hostA, hostB].map((address) => ({ member: 0, address, services: new Map() })),
  ];
  /** The member that is dead or partitioned; 0: none. */
  private away = 0;
  private isDead = false;

  constructor(cluster: Hosts, seed: number) {
    this.cluster = cluster;
    this.random = randomStream(seed, "hosts");
  }

  async step(): Promise<void> {
    if (this.random.below(8) === 0) await this.changeCluster();
    else await this.changeService(this.pick(this.hosts), this.pick(["a", "b"]));
    const offered = this.hosts
      .filter(({ member }) => member === 0 || member !== this.away)
      .flatMap(({ address, services }) =>
        [...services.values()]
          .filter((each) => each.isPassing && !each.isInMaintenance)
          .map(({ port }) => `${address}:${port}`),
      );
    for (const member of this.present()) {
      assert.equal(await this.cluster.offered(member), offered.sort().join(" "), `offered at ${member}`);
      const listed = (await this.cluster.listed(member, "services")).split(" ");
      for (const id of this.hosts[member - 1]?.services.keys() ?? [])
        assert.ok(listed.includes(id), `${id} at ${member}`);
    }
  }

  private async changeCluster(): Promise<void> {
    const { cluster, registry } = this.cluster;
    if (this.away === 0) {
      this.away = this.pick(members);
      this.isDead = this.random.below(2) === 0;
      if (this.isDead) cluster.kill(this.away);
      else registry.isolate(this.away);
    } else {
      if (this.isDead) cluster.restart(this.away);
      else registry.heal();
      this.away = 0;
    }
    this.log.push(
      this.away === 0 ? "all members are back" : `${this.away} is ${this.isDead ? "dead" : "partitioned"}`,
    );
    await this.cluster.wait(7000);
  }

  private async changeService({ member, address, services }: Host, id: string): Promise<void> {
    if (member !== 0 && member === this.away && this.isDead) return;
    const at = member === 0 ? this.pick(this.present()) : member;
    const put = async (path: string, body?: object): Promise<void> => {
      this.log.push(`${address} at ${at}: ${path} ${JSON.stringify(body) ?? ""}`);
      assert.equal(await this.cluster.put(at, member === 0 ? address : local, path, body), 200);
    };
    const known = services.get(id);
    const choice = known === undefined ? 0 : this.random.below(5);
    if (known === undefined || choice === 0) {
      const port = (id === "a" ? 80 : 90) + this.random.below(2);
      await put("service/register", {
        Name: "web",
        ID: id,
        Port: port,
        Check: ttl,
        ...(member === 0 ? { Address: address } : {}),
      });
      services.set(id, { isPassing: true, isInMaintenance: false, ...known, port });
    } else if (choice === 1) {
      known.isPassing = !known.isPassing;
      await put(`check/${known.isPassing ? "pass" : "fail"}/service:${id}`);
      // Slowly enough not to count as flapping.
      if (!known.isPassing) await this.cluster.wait(30_000);
    } else if (choice === 2) {
      known.isInMaintenance = !known.isInMaintenance;
      await put(`service/maintenance/${id}?enable=${known.isInMaintenance}`);
    } else {
      await put(`service/deregister/${id}`);
      services.delete(id);
    }
  }

  private present(): readonly number[] {
    return members.filter((member) => member !== this.away);
  }

  private pick<Item>(items: readonly Item[]): Item {
    return items[this.random.below(items.length)] as Item;
  }
}

test("hosts that share service IDs match a model with one service map per host", async () => {
  for (const seed of [...knownSeeds, ...drawnSeeds]) {
    const run = new Run(await Hosts.started(), seed);
    try {
      for (let step = 0; step < steps; step++) await run.step();
    } catch (cause) {
      throw new Error(`seed ${seed}:\n${run.log.join("\n")}`, { cause });
    }
  }
});
