/**
 * The instances that DNS offers, by service. They are selected on the first query and cached until something changes,
 * because queries far outnumber changes. Records are built lazily, only as many as fit into a response, because a
 * service may be large and the process must also send heartbeats on time.
 */

import {
  type Directory,
  type Health,
  healthOf,
  homeMemberOf,
  hostMemberOf,
  type Instance,
  isOffered,
  type RegistrySeams,
  worstOf,
} from "@quorate/registry";
import { clusterService, type ServiceCatalog } from "../services/catalog.ts";
import { portsOf, serviceNamespace } from "../services/service-definition.ts";
import type { Hosts, Place } from "./hosts.ts";
import { type Preference, prioritize, shuffle, type Weighted } from "./preference.ts";
import { type AddressRecord, type Answer, aliasTypes, secondAddress, withTarget } from "./records.ts";

/** The source of services and hosts. */
export type ServiceSource = {
  readonly catalog: ServiceCatalog;
  /** The catalog's directory, with the services of all namespaces. */
  readonly directory: Directory;
  /** The registry's clock. */
  readonly clock: Pick<RegistrySeams["clock"], "now">;
  readonly random: RegistrySeams["random"];
};

/** How instances are offered. Times in seconds. */
export type ServiceSettings = {
  readonly datacenter: string;
  /** Where this member runs: instances of the same zone come first. Empty: unknown. */
  readonly zone: string;
  /** Whether instances with a warning are left out, and failing ones that their namespace asks for. */
  readonly onlyPassing: boolean;
  /** Response TTLs by service: a name, a prefix followed by `*`, or `*`. Unlisted services have 0. */
  readonly ttls: ReadonlyMap<string, number>;
};

/** An instance that is offered. */
type Offer = Preference & {
  readonly instance: Instance;
  /** The registered address, or that of the instance's host. */
  readonly address: string;
  /** Computed on first use. */
  place?: Place | null;
  second?: AddressRecord | null;
  answer?: Answer;
};

/** The cached offers of a service. */
type Page = {
  /** Detects changes. */
  readonly version: string;
  readonly live: readonly Weighted[];
  /** Tags of live instances in lower case; null until first needed. */
  tags: ReadonlySet<string> | null;
  /** By tag; the null key ignores tags. */
  readonly offers: Map<string | null, readonly Offer[]>;
};

const pagesMax = 1000;

/** Finds the instances that a service offers. */
export class ServiceIndex {
  private readonly source: ServiceSource;
  private readonly settings: ServiceSettings;
  private readonly hosts: Hosts;
  private readonly pages = new Map<string, Page>();

  constructor(source: ServiceSource, settings: ServiceSettings, hosts: Hosts) {
    this.hosts = hosts;
    this.source = source;
    this.settings = settings;
  }

  /**
   * Looks up a service and records how long the response may be cached, which drains wait for.
   *
   * @param service in lower case, as are `tag`, `domain` and `port`
   * @param port the name of a port, which only the instances that have it are listed with
   * @returns no records if there are none of this type, or only tags that end with the given one; null if there is no
   * instance
   */
  find(
    type: string,
    namespace: string,
    service: string,
    tag: string | null,
    domain: string,
    port?: string,
  ): Iterable<Answer> | null {
    const { directory, clock } = this.source;
    const spellings = directory.spellings(namespace, service);
    const isCluster = namespace === serviceNamespace && service === clusterService;
    const names = isCluster ? [...new Set([clusterService, ...spellings])] : spellings;
    const page = this.open(namespace, names, domain, port);
    if (page.live.length === 0) return null;
    if (tag !== null) {
      page.tags ??= new Set(page.live.flatMap(tagsOf));
      if (!page.tags.has(tag)) return [...page.tags].some((each) => each.endsWith(`.${tag}`)) ? [] : null;
    }
    const ttl = this.ttlOf(service);
    if (ttl > 0) for (const name of names) directory.noteCached(namespace, name, clock.now() + ttl * 1000);
    const offers = page.offers.getOrInsertComputed(tag, () =>
      this.offer(tag === null ? page.live : page.live.filter((each) => tagsOf(each).includes(tag))),
    );
    return type === "SRV" ? this.ports(offers, domain, ttl) : this.addresses(type, offers, domain, ttl);
  }

  /** The combined offers of the services with these names. */
  private open(namespace: string, names: readonly string[], domain: string, port?: string): Page {
    const { catalog, directory } = this.source;
    const key = JSON.stringify([domain, namespace, names, port]);
    const indexes = names.map((name) => directory.serviceIndex(namespace, name));
    const version = [...indexes, catalog.hostsIndex].join(" ");
    const known = this.pages.get(key);
    if (known?.version === version) return known;
    const ofHosts = new Map<string, Health>();
    const live: Weighted[] = [];
    for (const name of names) {
      const isOurs = namespace === serviceNamespace;
      for (const instance of isOurs ? catalog.instances(name) : directory.instances(namespace, name)) {
        const ofHost = this.healthOfHost(instance, ofHosts);
        const health = worstOf([healthOf(instance), ofHost]);
        if (!isOffered(instance) || ofHost === "critical") continue;
        if (this.settings.onlyPassing && health !== "passing") continue;
        const shown = port === undefined ? instance : atPort(instance, port);
        if (shown === null) continue;
        // A critical instance is offered only while protection fails open; it keeps its share then.
        live.push({
          instance: shown,
          weight: instance.weights[health === "warning" ? "warning" : "passing"],
        });
      }
    }
    const page: Page = { version, live, tags: null, offers: new Map() };
    if (this.pages.size >= pagesMax) this.pages.clear();
    // Queries for unknown services are not cached.
    if (live.length > 0) this.pages.set(key, page);
    return page;
  }

  /** A host's health applies to every instance on it. */
  private healthOfHost(instance: Instance, known: Map<string, Health>): Health {
    const { node, owner, seq, isHostLost } = instance;
    const key = `${node} ${owner} ${hostMemberOf(instance)} ${homeMemberOf(instance)} ${isHostLost} ${seq === 0}`;
    return known.getOrInsertComputed(key, () =>
      worstOf(this.source.catalog.nodes.checksOf(instance).map(({ Status }) => Status)),
    );
  }

  private offer(live: readonly Weighted[]): readonly Offer[] {
    const priorityOf = prioritize(live, this.settings.zone);
    const { nodes } = this.source.catalog;
    return live
      .map(({ instance, weight }): Offer => {
        const address = instance.address || nodes.of(instance).Address;
        return { instance, address, weight, priority: priorityOf(instance) };
      })
      .sort((one, other) => one.priority - other.priority);
  }

  /** Ports with names of hosts, each once. */
  private *ports(offers: readonly Offer[], domain: string, ttl: number): Iterable<Answer> {
    const seen = new Set<string>();
    for (const offer of shuffle(offers, this.source.random)) {
      const place = this.placeOf(offer, domain, ttl);
      const { instance, priority, weight } = offer;
      if (place === null || seen.size === seen.add(`${place.name} ${instance.port}`).size) continue;
      const data = { priority, weight, port: instance.port, target: place.name };
      offer.answer ??= withTarget({ ttl, type: "SRV", data }, place.name, place.record);
      yield offer.answer;
    }
  }

  /** Addresses, each once. If no instance has an IP address: candidates for a CNAME. */
  private *addresses(type: string, offers: readonly Offer[], domain: string, ttl: number): Iterable<Answer> {
    if (!aliasTypes.has(type)) return;
    const isAlias = (offer: Offer): boolean => this.placeOf(offer, domain, ttl)?.record.type === "CNAME";
    const hasAddresses = offers.some((offer) => this.placeOf(offer, domain, ttl) !== null && !isAlias(offer));
    const seen = new Set<string>();
    for (const offer of shuffle(offers, this.source.random)) {
      for (const record of [this.placeOf(offer, domain, ttl)?.record, this.secondOf(offer, ttl)]) {
        if (!record || !(record.type === "CNAME" ? !hasAddresses : type === "ANY" || type === record.type))
          continue;
        if (seen.size < seen.add(record.data).size) yield { record };
      }
    }
  }

  private secondOf(offer: Offer, ttl: number): AddressRecord | null {
    if (offer.second === undefined) {
      const { instance, address } = offer;
      const node = this.source.catalog.nodes.of(instance);
      const tagged = (name: string): string | undefined =>
        instance.taggedAddresses[name]?.address ??
        (address === node.Address ? node.TaggedAddresses[name] : undefined);
      offer.second = secondAddress(address, tagged, ttl);
    }
    return offer.second;
  }

  private placeOf(offer: Offer, domain: string, ttl: number): Place | null {
    if (offer.place === undefined) {
      const { Node } = this.source.catalog.nodes.of(offer.instance);
      offer.place = this.hosts.placeOf(offer.address, Node, domain, ttl);
    }
    return offer.place;
  }

  /** The TTL of responses about a service. The longest matching prefix wins. */
  private ttlOf(service: string): number {
    const { ttls } = this.settings;
    const exact = ttls.get(service);
    if (exact !== undefined || ttls.size === 0) return exact ?? 0;
    for (let end = service.length; end >= 0; end--) {
      const ttl = ttls.get(`${service.slice(0, end)}*`);
      if (ttl !== undefined) return ttl;
    }
    return 0;
  }
}

function tagsOf({ instance }: Weighted): readonly string[] {
  return instance.tags.map((tag) => tag.toLowerCase());
}

/** An instance with the port of this name in place of its default one; null if it has none. */
function atPort(instance: Instance, name: string): Instance | null {
  const named = portsOf(instance).find(({ Name }) => Name.toLowerCase() === name);
  return named === undefined ? null : { ...instance, port: named.Port };
}
