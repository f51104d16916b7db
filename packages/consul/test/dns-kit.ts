/** A registry to query by DNS, with responses formatted as lines. */

import type { Registration } from "@quorate/registry";
import { bare, RegistryCluster } from "@quorate/testkit/fixtures/registry-cluster";
import { randomStream } from "@quorate/testkit/random";
import { answerSettingsDefault } from "../src/dns/dns-server.ts";
import type { DnsRecord } from "../src/dns/records.ts";
import { type AnswerSettings, DnsResolver, type DnsSource } from "../src/dns/resolver.ts";
import { ServiceCatalog } from "../src/services/catalog.ts";
import type { MemberNode } from "../src/services/nodes.ts";
import { nodeNamespace, nodeRegistration } from "../src/services/nodes.ts";

/** A host by name and address. */
function host(Node: string, Address: string, Meta: Readonly<Record<string, string>> = {}) {
  return { ID: "", Node, Address, Datacenter: "dc1", TaggedAddresses: {}, Meta };
}

const members: readonly MemberNode[] = [
  {
    id: 1,
    health: "self",
    port: 2380,
    node: host("m1", "10.0.0.1", { zone: "a", "rfc1035-note": "a text" }),
  },
  { id: 2, health: "alive", port: 2380, node: host("m2", "10.0.0.2") },
  { id: 6, health: "alive", port: 2380, node: host("m6", "fd00::6") },
  { id: 7, health: "failed", port: 2380, node: host("m7", "10.0.0.7") },
];

/** The registry of `m1`, and what DNS says of it. */
export class DnsKit implements DnsSource {
  readonly cluster = new RegistryCluster(1);
  readonly clock = this.cluster.clock;
  readonly random = randomStream(1);
  readonly registry = this.cluster.node(1);
  readonly directory = this.registry.directory;
  readonly catalog = new ServiceCatalog({
    clock: this.clock,
    registry: this.registry,
    cluster: {
      datacenter: "dc1",
      members: () => members,
      watchMembers: () => () => undefined,
      isRemoved: () => false,
      hostAddresses: new Set(),
    },
  });

  readonly wallNow = (): number => this.cluster.member(1).wallNow();

  /** Registers an instance of `web` at `m1`, without checks, where nothing else is said. */
  register(id: string, more: Partial<Registration> = {}): void {
    const registered = this.registry.register({ ...bare(id), address: "", ...more });
    if (!registered.ok) throw new Error(registered.message);
  }

  /** Registers a host that is no member. */
  addHost(name: string, address: string, meta: Readonly<Record<string, string>> = {}): void {
    this.registry.register(nodeRegistration(host(name, address, meta)));
  }

  /** Takes a host out of service, with all that runs there. */
  async maintainHost(name: string): Promise<void> {
    await this.clock.run(this.registry.setMaintenance(nodeNamespace, name, "new disks"));
  }

  /** The code, and a line for each record: those that go with the answers in brackets. */
  ask(name: string, type = "A", settings: Partial<AnswerSettings> = {}): readonly string[] {
    const resolver = new DnsResolver(this, { ...answerSettingsDefault, ...settings });
    const { code, answers, domain, authority } = resolver.answer({ name, type });
    const all = [...answers];
    const targets = new Map(all.flatMap(({ target }) => (target ? [[target.name, target.addresses]] : [])));
    let owner = name;
    return [
      code,
      ...all.map(({ record }) => {
        const line = lineOf(owner, record);
        if (record.type === "CNAME") owner = record.data;
        return line;
      }),
      ...(authority === null || all.length > 0 ? [] : [lineOf(domain, authority)]),
      ...[...targets].flatMap(([target, records]) => records.map((record) => `(${lineOf(target, record)})`)),
    ];
  }
}

/** A record as dig writes it, without its class. */
function lineOf(name: string, { ttl, type, data }: DnsRecord): string {
  return `${name} ${ttl} ${type} ${typeof data === "string" ? data : Object.values(data).join(" ")}`;
}

/** A check that has a state and nobody looks at. */
export function stated(status: "passing" | "warning" | "critical"): Registration["checks"][number] {
  return {
    ...{ id: "c", name: "c", notes: "", probe: { kind: "none" }, status, output: "" },
    ...{ intervalMs: 1000, timeoutMs: 1000, removeAfterMs: null },
    ...{ successBeforePassing: 0, failuresBeforeWarning: 0, failuresBeforeCritical: 0 },
  };
}
