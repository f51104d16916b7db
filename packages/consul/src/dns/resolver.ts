/**
 * Computes the records that Consul's DNS returns for a question, from the current state of a member's registry.
 */

import type { RegistrySeams } from "@quorate/registry";
import { serviceNamespace } from "../services/service-definition.ts";
import { Aliases } from "./aliases.ts";
import { Hosts, type Place } from "./hosts.ts";
import { hexOf, isHostName, type QueryTarget, readName, type Zone } from "./names.ts";
import {
  type Answer,
  addressRecord,
  type DnsRecord,
  recordsFor,
  secondAddress,
  textsOf,
  withTarget,
} from "./records.ts";
import { ServiceIndex, type ServiceSettings, type ServiceSource } from "./service-index.ts";

/** A question of class IN. `name` has no trailing dot and keeps the query's case. */
export type Question = { readonly name: string; readonly type: string };

/** The result of resolving a question. */
export type Reply = {
  readonly code: "NOERROR" | "NXDOMAIN" | "REFUSED";
  /** The records for the queried name. There may be many, so they are built lazily. */
  readonly answers: Iterable<Answer>;
  /** The served domain that contains the name; empty if there is none. */
  readonly domain: string;
  /** The authority record for a response without answers; null if this server is not authoritative. */
  readonly authority: DnsRecord | null;
};

/** The data that responses are built from. */
export type DnsSource = ServiceSource & Pick<RegistrySeams, "wallNow">;

/** The resolver's settings. Times are in seconds. */
export type AnswerSettings = Zone &
  ServiceSettings & {
    /** The TTL of host records. */
    readonly nodeTtl: number;
    /** The TTL of negative responses. */
    readonly negativeTtl: number;
    /** The most records in one response. The response does not indicate that there are more. */
    readonly answersMax: number;
  };

/** Records that were found; none: the name exists, but has nothing of this type. Null: there is no such name. */
type Found = Iterable<Answer> | null;

/** Servers that are named for the domain. */
const serversMax = 3;
/** A reverse lookup scans all instances, at most once per this interval. */
const ownersMs = 1000;

/** Resolves DNS questions. */
export class DnsResolver {
  private readonly source: DnsSource;
  private readonly settings: AnswerSettings;
  private readonly hosts: Hosts;
  private readonly services: ServiceIndex;
  /** Names by address, in hexadecimal digits. */
  private owners: ReadonlyMap<string, ReadonlySet<string>> = new Map();
  private ownersAtMs = Number.NEGATIVE_INFINITY;

  constructor(source: DnsSource, settings: AnswerSettings) {
    this.source = source;
    this.settings = settings;
    this.hosts = new Hosts(source.catalog, settings);
    this.services = new ServiceIndex(source, settings, this.hosts);
  }

  answer({ name, type }: Question): Reply {
    const { domain, asked } = readName(name, this.settings);
    const aliases = new Aliases(this.addressesOf, name);
    const found = this.find(type, domain, asked, aliases);
    // Another server may know the owner of an address that is unknown here.
    const missing = asked.kind === "foreign" || asked.kind === "owner" ? "REFUSED" : "NXDOMAIN";
    const answers = aliases.complete(type, found ?? []);
    return {
      code: found === null ? missing : "NOERROR",
      answers: asked.kind === "service" ? first(answers, this.settings.answersMax) : answers,
      domain,
      authority: domain === "" ? null : this.authority(domain),
    };
  }

  private readonly addressesOf = (name: string): Iterable<Answer> | null => {
    const { domain, asked } = readName(name, this.settings);
    if (domain === "") return null;
    return this.findAddresses("ANY", domain, asked) ?? [];
  };

  private find(type: string, domain: string, asked: QueryTarget, aliases: Aliases): Found {
    if (asked.kind === "domain") return this.findDomain(type, domain);
    if (asked.kind === "owner") return this.findOwner(type, asked.address, aliases);
    const found = this.findAddresses(type, domain, asked);
    const node = asked.kind === "node" ? this.hosts.find(asked.node) : null;
    if (!node || (type !== "TXT" && type !== "ANY")) return found;
    return [...(found ?? []), ...textsOf(node, this.settings.nodeTtl).map((record) => ({ record }))];
  }

  /** The address and SRV records of a name. */
  private findAddresses(type: string, domain: string, asked: QueryTarget): Found {
    const { nodeTtl } = this.settings;
    switch (asked.kind) {
      case "foreign":
      case "nothing":
      case "owner":
        return null;
      case "branch":
      case "domain":
        return [];
      case "servers":
        // Members on one host share an address.
        return recordsFor(type, [
          ...new Map(this.servers(domain).map(({ record }) => [record.data, record])).values(),
        ]);
      case "service": {
        const namespaces = this.source.directory.namespaces();
        // Names of namespaces are known by their letters.
        const namespace =
          namespaces.find((name) => name.toLowerCase() === asked.namespace) ?? asked.namespace;
        return this.services.find(type, namespace, asked.service, asked.tag, domain, asked.port);
      }
      case "node": {
        const node = this.hosts.find(asked.node);
        if (node === undefined) return null;
        if (node === null) return [];
        const place = this.hosts.placeOf(node.Address, node.Node, domain, nodeTtl);
        const second = secondAddress(node.Address, (name) => node.TaggedAddresses[name], nodeTtl);
        return recordsFor(type, [place?.record ?? [], second ?? []].flat());
      }
      case "address":
        return recordsFor(type, [addressRecord(asked.address, nodeTtl)]);
    }
  }

  private servers(domain: string): readonly Place[] {
    const { nodeTtl } = this.settings;
    const members = this.source.catalog.nodes.ofCluster.filter(({ health }) => health !== "failed");
    const places = members.flatMap(
      ({ node }) => this.hosts.placeOf(node.Address, node.Node, domain, nodeTtl) ?? [],
    );
    return places.slice(0, serversMax);
  }

  private findDomain(type: string, domain: string): Found {
    const authority = { record: this.authority(domain) };
    if (type !== "NS" && type !== "ANY") return type === "SOA" ? [authority] : [];
    const ttl = this.settings.nodeTtl;
    const servers = this.servers(domain).map(({ name, record }) =>
      withTarget({ ttl, type: "NS", data: name }, name, record),
    );
    return type === "NS" ? servers : [authority, ...servers];
  }

  private findOwner(type: string, address: string, aliases: Aliases): Found {
    const nowMs = this.source.clock.now();
    if (nowMs - this.ownersAtMs >= ownersMs) {
      this.owners = this.findOwners();
      this.ownersAtMs = nowMs;
    }
    // A service without a healthy instance has no name.
    const names = [...(this.owners.get(address) ?? [])].filter((name) => aliases.resolves(name));
    if (names.length === 0) return null;
    if (type !== "PTR" && type !== "ANY") return [];
    return names.map((data) => ({ record: { ttl: this.settings.nodeTtl, type: "PTR", data } }));
  }

  /** Names of hosts, and of services at addresses that are no host's. */
  private findOwners(): ReadonlyMap<string, ReadonlySet<string>> {
    const { directory, catalog } = this.source;
    const [domain = ""] = this.settings.domains;
    const owners = new Map<string, Set<string>>();
    const note = (hex: string | null, owner: string | null): void => {
      if (hex === null || owner === null || !isHostName(owner)) return;
      const known = owners.get(hex);
      if (known === undefined) owners.set(hex, new Set([owner]));
      else known.add(owner);
    };
    for (const { Node, Address } of catalog.nodes.all())
      note(hexOf(Address), this.hosts.nameOf(Node, Address, domain));
    const ofHosts = new Set(owners.keys());
    for (const service of directory.services(serviceNamespace)) {
      // What precedes a dot would be read as a tag.
      if (service.includes(".")) continue;
      for (const { address } of directory.instances(serviceNamespace, service)) {
        const hex = hexOf(address);
        if (hex !== null && !ofHosts.has(hex)) note(hex, `${service}.service.${domain}`);
      }
    }
    return owners;
  }

  private authority(domain: string): DnsRecord {
    const { negativeTtl } = this.settings;
    const data = {
      mname: `ns.${domain}`,
      rname: `hostmaster.${domain}`,
      serial: Math.floor(this.source.wallNow() / 1000),
      refresh: 3600,
      retry: 600,
      expire: 86_400,
      minimum: negativeTtl,
    };
    return { ttl: negativeTtl, type: "SOA", data };
  }
}

/** The first answers; CNAMEs do not count. */
function* first(answers: Iterable<Answer>, count: number): Iterable<Answer> {
  let left = count;
  for (const answer of answers) {
    if (answer.record.type !== "CNAME" && left-- <= 0) return;
    yield answer;
  }
}
