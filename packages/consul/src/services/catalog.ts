/**
 * What there is, by the names that Consul's clients have for it, and when something about it has changed.
 *
 * The registry knows instances by service and by its own ids. Here they are found by host, by the ID of their agent and by their
 * checks, too; and a change of a host counts as one of every service on it, and of no other.
 */

import type { MemberClock } from "@quorate/member";
import {
  type Directory,
  fallbackIdAttribute,
  hostMemberOf,
  type Instance,
  isLocalhost,
  keyOf,
  originOf,
  type RegistryNode,
} from "@quorate/registry";
import { Audience } from "./audience.ts";
import { Bell } from "./bell.ts";
import { type CatalogNode, consulIdOf, withoutAddress } from "./description.ts";
import { type ClusterView, Nodes, nodeNamespace } from "./nodes.ts";
import { attributeNames, serviceNamespace } from "./service-definition.ts";

/** What the catalog stands on. */
export type CatalogParts = {
  readonly clock: MemberClock;
  readonly cluster: ClusterView;
  readonly registry: RegistryNode;
};

/** The service that the members themselves are. */
export const clusterService = "consul";

/** Services and hosts whose last change is remembered; beyond that all count as changed. */
const marksMax = 100_000;

/** Hosts that are remembered for one name; beyond that the oldest is forgotten. */
const formerOriginsMax = 10_000;

/** When things have changed that have no index in the registry. */
class Marks {
  private readonly marks = new Map<string, number>();
  private lowest = 0;

  get(name: string): number {
    return this.marks.get(name) ?? this.lowest;
  }

  set(name: string, index: number): void {
    if (this.marks.size >= marksMax && !this.marks.has(name)) {
      this.marks.clear();
      this.lowest = index;
    }
    this.marks.set(name, index);
  }
}

/** The catalog of one front. */
export class ServiceCatalog {
  readonly nodes: Nodes;
  readonly directory: Directory;
  private readonly parts: CatalogParts;
  /** Instances' keys by what else they are called. */
  private readonly keys = new Map<string, Set<string>>();
  /** For each name in use, the hosts whose instances had it beside another host's and are gone. */
  private readonly formerOrigins = new Map<string, Set<string>>();
  private readonly audiences = new Map<string, Audience>();
  private readonly bell: Bell;
  private readonly listBell: Bell;
  /** Services whose hosts have changed. */
  private readonly services = new Marks();
  private readonly hosts = new Marks();
  private lastIndex: number;
  private lastHostsIndex: number;
  private readonly endings: readonly (() => void)[];

  constructor(parts: CatalogParts) {
    const { cluster, registry } = parts;
    this.parts = parts;
    this.directory = registry.directory;
    this.nodes = new Nodes(parts);
    for (const namespace of [serviceNamespace, nodeNamespace])
      for (const service of this.directory.services(namespace))
        for (const instance of this.directory.instances(namespace, service)) this.rename(null, instance);
    this.lastIndex = this.directory.drawIndex();
    this.lastHostsIndex = this.lastIndex;
    this.bell = new Bell(parts.clock);
    this.listBell = new Bell(parts.clock);
    for (const { Node } of this.nodes.all()) this.hosts.set(Node, this.lastIndex);
    const ofList = this.directory.follow(serviceNamespace, null, {
      name: "Consul's clients",
      onChange: () => this.listBell.ring(),
    });
    this.endings = [
      this.directory.subscribe((former, present) => this.note(former, present)),
      cluster.watchMembers(() => this.refresh()),
      () => ofList.end(),
    ];
  }

  /** Ends it: nobody is woken any more. */
  stop(): void {
    for (const end of this.endings) end();
  }

  // --- what there is

  /** Instances of a service that somebody may send calls to, if they are well. */
  instances(service: string): readonly Instance[] {
    const known = this.directory.instances(serviceNamespace, service).filter(({ isDraining }) => !isDraining);
    return service === clusterService ? [...this.members(), ...known] : known;
  }

  /** Names of services, each with the tags that its instances have. */
  serviceNames(): readonly (readonly [string, readonly string[]])[] {
    const names = new Set([clusterService, ...this.directory.services(serviceNamespace)]);
    return [...names].sort().map((name) => [name, this.directory.tags(serviceNamespace, name)] as const);
  }

  /** What runs on a host. */
  on(node: CatalogNode): readonly Instance[] {
    const member = this.nodes.ofCluster.find(({ node: { Node } }) => Node === node.Node);
    const owned =
      member === undefined ? [] : [...this.named(`bound ${member.id}`), ...this.named(`owner ${member.id}`)];
    const own = this.members().filter(({ owner }) => owner === member?.id);
    return [...own, ...owned, ...this.named(`host ${node.Node}`)];
  }

  /** Instances and node records by one of the names that {@link namesOf} gives them, in the order of their keys. */
  named(name: string): readonly Instance[] {
    const found = [...(this.keys.get(name) ?? [])].flatMap((key) => this.directory.instance(key) ?? []);
    return found.sort((one, other) => (keyOf(one) < keyOf(other) ? -1 : 1));
  }

  /** Whether a host gave up `id ID` or `check ID` while another host had it too. Forgotten when no instance has the name. */
  wasSharedWith(name: string, origin: string): boolean {
    return this.formerOrigins.get(name)?.has(origin) ?? false;
  }

  // --- what has changed

  /** Rises with every change of what {@link instances} gives, their hosts included. */
  serviceIndex(service: string): number {
    const own = this.directory.serviceIndex(serviceNamespace, service);
    return Math.max(own, this.services.get(service), service === clusterService ? this.nodes.index : 0);
  }

  /** Rises with every change of the services' names and tags. */
  get listIndex(): number {
    return this.directory.listIndex(serviceNamespace);
  }

  /** Rises with every change of a host and what runs on it. */
  hostIndex(node: string): number {
    return Math.max(1, this.hosts.get(node));
  }

  /** Rises with every change of what is said of hosts. */
  get hostsIndex(): number {
    return Math.max(this.lastHostsIndex, this.nodes.index);
  }

  /** Rises with every change. */
  get index(): number {
    return this.lastIndex;
  }

  /** Who looks at a service. */
  audience(service: string): Audience {
    let audience = this.audiences.get(service);
    if (audience === undefined) {
      const { clock } = this.parts;
      const onEmpty = (): void => void this.audiences.delete(service);
      audience = new Audience({
        clock,
        directory: this.directory,
        namespace: serviceNamespace,
        service,
        onEmpty,
      });
      this.audiences.set(service, audience);
    }
    return audience;
  }

  /** Calls back when {@link index} has risen; returns how to end that. */
  watch(wake: () => void): () => void {
    return this.bell.listen(wake);
  }

  /** The same for {@link listIndex}. */
  watchList(wake: () => void): () => void {
    return this.listBell.listen(wake);
  }

  private note(former: Instance | null, present: Instance | null): void {
    const instance = present ?? former;
    if (instance?.namespace !== serviceNamespace && instance?.namespace !== nodeNamespace) return;
    this.rename(former, present);
    this.lastIndex = this.directory.drawIndex();
    if (instance.namespace === nodeNamespace) {
      this.lastHostsIndex = this.lastIndex;
      if (present !== null && this.nodes.note(present)) this.refresh();
      if (present === null) this.parts.clock.defer(() => this.nodes.restoreSelf());
      this.noteHost(instance.id);
    } else {
      for (const each of [former, present])
        if (each !== null) this.hosts.set(this.nodes.of(each).Node, this.lastIndex);
    }
    this.bell.ring();
  }

  /** A host has changed, and with it everything on it. */
  private noteHost(name: string): void {
    this.hosts.set(name, this.lastIndex);
    const node = this.nodes.find(name);
    const services = new Set(node === null ? [] : this.on(node).map(({ service }) => service));
    for (const service of services) {
      this.services.set(service, this.lastIndex);
      this.audiences.get(service)?.ring();
    }
  }

  private refresh(): void {
    const changed = this.nodes.refresh();
    if (changed.length === 0) return;
    this.lastIndex = this.nodes.index;
    for (const name of changed) this.noteHost(name);
    this.audiences.get(clusterService)?.ring();
    this.bell.ring();
  }

  // --- names

  private rename(former: Instance | null, present: Instance | null): void {
    const [before, after] = [namesOf(former), namesOf(present)];
    const key = keyOf((present ?? former) as Instance);
    for (const name of before) {
      if (after.includes(name)) continue;
      const keys = this.keys.get(name);
      keys?.delete(key);
      if (keys?.size !== 0) continue;
      this.keys.delete(name);
      this.formerOrigins.delete(name);
    }
    if (former !== null)
      for (const name of idsOf(former))
        if (!after.includes(name) && this.keys.has(name)) this.noteFormerOrigin(name, originOf(former));
    for (const name of after) {
      const keys = this.keys.get(name);
      if (keys === undefined) this.keys.set(name, new Set([key]));
      else keys.add(key);
    }
  }

  private noteFormerOrigin(name: string, origin: string): void {
    const origins = this.formerOrigins.get(name) ?? new Set();
    this.formerOrigins.set(name, origins.add(origin));
    const [oldest = ""] = origins;
    if (origins.size > formerOriginsMax) origins.delete(oldest);
  }

  /** The members, as instances of the service that they are. */
  private members(): readonly Instance[] {
    return this.nodes.ofCluster.map(({ id, port, node: { Address } }) => ({
      ...clusterInstance,
      address: Address,
      port,
      owner: id,
      fence: this.nodes.index,
      changedUs: this.nodes.index,
    }));
  }
}

const clusterInstance: Instance = {
  kind: "instance",
  namespace: serviceNamespace,
  service: clusterService,
  id: clusterService,
  address: "",
  port: 0,
  tags: [],
  meta: {},
  taggedAddresses: {},
  weights: { passing: 1, warning: 1 },
  zone: "",
  node: "",
  checks: [],
  attributes: { addressOf: "node" },
  fence: 0,
  seq: 0,
  owner: 0,
  changedUs: 0,
  registeredMs: 0,
  maintenance: null,
  isDraining: false,
  protection: null,
  flapping: null,
};

/** The IDs by which the agent API finds an instance: `id ID` and `check ID`. */
function idsOf(instance: Instance): readonly string[] {
  const checks = instance.checks.map(({ id }) => `check ${id}`);
  return instance.namespace === nodeNamespace ? checks : [`id ${consulIdOf(instance)}`, ...checks];
}

/** The names under which an instance is indexed. Thousands of hosts may use one ID, so each ID is also indexed with its host. */
function namesOf(instance: Instance | null): readonly string[] {
  if (instance === null) return [];
  const { namespace, id, node, owner, address, checks, attributes } = instance;
  const ids = idsOf(instance);
  // What `catalog/register` wrote is visible only to the agent of its node.
  if (attributes[attributeNames.external] !== undefined)
    return [`host ${node}`, ...ids.map((name) => `${name} on ${node}`)];
  if (namespace === nodeNamespace && attributes[attributeNames.member] === undefined)
    return ids.map((name) => `${name} on ${id}`);
  const origin = originOf(instance);
  const aliases = checks.flatMap(({ probe }) =>
    probe.kind === "alias" ? [`alias ${withoutAddress(probe.instance)}`] : [],
  );
  const names = [...ids, ...[...ids, ...aliases].map((name) => `${name} from ${origin}`)];
  if (namespace === nodeNamespace) return names;
  const [host, fallbackId] = [hostMemberOf(instance), attributes[fallbackIdAttribute]];
  // These addresses are the same for all remote hosts, so they identify nothing.
  const isRelative = attributes[attributeNames.addressOf] === "node" || isLocalhost(address);
  if (!isRelative || origin.startsWith("member ")) names.push(`id ${consulIdOf(instance)} at ${address}`);
  names.push(node !== "" ? `host ${node}` : host === null ? `owner ${owner}` : `bound ${host}`);
  if (fallbackId !== undefined) names.push(`id ${fallbackId}`);
  return names;
}
