/**
 * The catalog under the names that Consul's clients use, with change notification.
 *
 * The registry indexes instances by service and by its own IDs. This catalog also indexes them by host, agent ID and
 * check. A change of a host counts as a change of exactly the services on it.
 */

import type { MemberClock } from "@quorate/member";
import {
  type Directory,
  fallbackIdAttribute,
  hasUniqueId,
  hostMemberOf,
  type Instance,
  isFromRemoteHost,
  isHidden,
  keyOf,
  lastIndexOf,
  nameCharsMax,
  originOf,
  type RegistryNode,
  routableAddressOf,
} from "@quorate/registry";
import type { IdMode } from "@quorate/registry-server";
import { CatalogIndexes } from "./catalog-indexes.ts";
import { ChangeNotifier } from "./change-notifier.ts";
import { type CatalogNode, consulIdOf, findCheck, withoutAddress } from "./description.ts";
import { ListedIds } from "./listed-ids.ts";
import { type ClusterView, Nodes, nodeNamespace } from "./nodes.ts";
import { attributeNames, serviceNamespace } from "./service-definition.ts";

/** The dependencies of a {@link ServiceCatalog}. */
export type CatalogDeps = {
  readonly clock: MemberClock;
  readonly cluster: ClusterView;
  readonly registry: RegistryNode;
  /** The present setting of the services' namespace. Default: always `per-host`. */
  readonly idMode?: () => IdMode;
};

/** The service that the members themselves are. */
export const clusterService = "consul";

/** Hosts that are remembered for one name; beyond that the oldest is forgotten. */
const formerOriginsMax = 10_000;

/** The catalog of one server. */
export class ServiceCatalog {
  readonly nodes: Nodes;
  readonly directory: Directory;
  readonly indexes: CatalogIndexes;
  readonly ids: ListedIds;
  private readonly deps: CatalogDeps;
  /** Instances' keys by what else they are called. */
  private readonly keys = new Map<string, Set<string>>();
  /** For each name in use, the hosts whose instances had it beside another host's and are gone. */
  private readonly formerOrigins = new Map<string, Set<string>>();
  private readonly notifier: ChangeNotifier;
  private changeCount = 1;
  private hostChangeCount = 1;
  private readonly endings: readonly (() => void)[];

  constructor(deps: CatalogDeps) {
    const { cluster, registry } = deps;
    this.deps = deps;
    this.directory = registry.directory;
    this.nodes = new Nodes(deps);
    this.ids = new ListedIds(this.directory, this.nodes);
    for (const service of this.directory.services(serviceNamespace))
      for (const instance of this.directory.instances(serviceNamespace, service))
        this.ids.note(null, instance);
    for (const instance of this.directory.all())
      if ([serviceNamespace, nodeNamespace].includes(instance.namespace)) this.rename(null, instance);
    const { clock } = deps;
    this.notifier = new ChangeNotifier(clock);
    this.indexes = new CatalogIndexes({
      clock,
      directory: this.directory,
      table: registry.indexes,
      nodes: this.nodes,
    });
    this.endings = [
      this.directory.subscribe((former, present, index) => this.note(former, present, index)),
      cluster.watchMembers(() => this.refresh(0)),
      () => this.indexes.stop(),
    ];
  }

  /** Stops the catalog; no query is woken afterwards. */
  stop(): void {
    for (const end of this.endings) end();
  }

  // --- contents

  /** The instances of a service that can receive calls while they are healthy. */
  instances(service: string): readonly Instance[] {
    const known = this.directory.instances(serviceNamespace, service).filter(({ isDraining }) => !isDraining);
    return service === clusterService ? [...this.members(), ...known] : known;
  }

  /** Names of services, each with the tags that its instances have. */
  serviceNames(): readonly (readonly [string, readonly string[]])[] {
    const names = new Set([clusterService, ...this.directory.services(serviceNamespace)]);
    return [...names].sort().map((name) => [name, this.directory.tags(serviceNamespace, name)] as const);
  }

  /** What responses list on a host. */
  listedOn(node: CatalogNode): readonly Instance[] {
    return this.on(node).filter((instance) => !isHidden(instance));
  }

  /** What is registered on a host, including hidden instances. */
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

  /** How many have one of those names. */
  count(name: string): number {
    return this.keys.get(name)?.size ?? 0;
  }

  /** The instances that remote hosts have registered with an ID, in the order of their keys. */
  floating(id: string): readonly Instance[] {
    return this.named(`id ${id}`).filter((each) => consulIdOf(each) === id && isFromRemoteHost(each));
  }

  /** Whether the ID of a floating service is unique in the cluster. */
  get hasUniqueIds(): boolean {
    return this.deps.idMode?.() === "unique";
  }

  /** The instances with a check whose ID is `id` once it has the suffix of their long ID. */
  withListedCheck(id: string): readonly Instance[] {
    // The check's own ID and the suffix may both contain more than one `@`.
    const checks = [...id.slice(0, nameCharsMax + 1).matchAll(/@/g)].map(({ index }) => id.slice(0, index));
    return checks.flatMap((check) =>
      this.named(`check ${check}`).filter((each) => findCheck(each, id)?.id === check),
    );
  }

  /** Whether a host gave up `id ID` or `check ID` while another host had it too. Forgotten when no instance has the name. */
  wasSharedWith(name: string, origin: string): boolean {
    return this.formerOrigins.get(name)?.has(origin) ?? false;
  }

  // --- what has changed

  /** Rises with every change of a node. Only for this process; clients get {@link indexes}. */
  get hostsIndex(): number {
    return this.hostChangeCount;
  }

  /** Rises with every change. Only for this process. */
  get index(): number {
    return this.changeCount;
  }

  /** Calls back when {@link index} has risen; returns a function that ends the watch. */
  watch(wake: () => void): () => void {
    return this.notifier.listen(wake);
  }

  private note(former: Instance | null, present: Instance | null, removalIndex: number): void {
    const instance = present ?? former;
    if (instance?.namespace !== serviceNamespace && instance?.namespace !== nodeNamespace) return;
    this.rename(former, present);
    const index = present === null ? removalIndex : lastIndexOf(present);
    if (instance.namespace === nodeNamespace) {
      this.hostChangeCount++;
      // `catalog/register` may write the record of a member that has none of its own.
      const namesake = this.nodes.ofCluster.find(({ node }) => node.Node === instance.id);
      const member = Number(instance.attributes[attributeNames.member] ?? namesake?.id ?? 0);
      if (present !== null) this.nodes.note(present);
      if (member !== 0) this.refresh(index);
      if (present === null) this.deps.clock.defer(() => this.nodes.restoreSelf());
      this.indexes.noteNode(instance.id, index, () => this.dependentsOf(instance.id, member));
    } else {
      const formerId = this.ids.of(former ?? instance);
      const [before, after] = [listed(former), listed(present)];
      const relisted = this.ids.note(before, after);
      this.indexes.noteInstance(before, after, [formerId, this.ids.of(instance)], index);
      for (const { instance: other, formerId: id } of relisted)
        this.indexes.noteInstance(other, other, [id, this.ids.of(other)], index);
    }
    this.changeCount++;
    this.notifier.ring();
  }

  /** `index` is the index of the record that changed a member, or 0. */
  private refresh(index: number): void {
    const changed = this.nodes.refresh();
    if (changed.length === 0) return;
    for (const { id, names } of changed)
      for (const name of names) {
        // A member's new name may be that of a node which has instances already.
        for (const instance of this.named(`host ${name}`)) this.ids.note(listed(instance), listed(instance));
        this.indexes.noteNode(name, index, () => this.dependentsOf(name, id));
      }
    this.hostChangeCount++;
    this.changeCount++;
    this.notifier.ring();
  }

  /** The instances whose responses show a node, also if the node has gone. `member`: its member's ID, or 0. */
  private dependentsOf(name: string, member: number): readonly Instance[] {
    const named = this.named(`host ${name}`);
    if (member === 0) return named;
    return [clusterInstance, ...this.named(`bound ${member}`), ...this.named(`owner ${member}`), ...named];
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

/** To responses and their indexes, a hidden instance does not exist. */
function listed(instance: Instance | null): Instance | null {
  return instance === null || isHidden(instance) ? null : instance;
}

/** The IDs by which the agent API finds an instance: `id ID` and `check ID`. */
function idsOf(instance: Instance): readonly string[] {
  const checks = instance.checks.map(({ id }) => `check ${id}`);
  return instance.namespace === nodeNamespace ? checks : [`id ${consulIdOf(instance)}`, ...checks];
}

/** The name of the listed instances at an instance's address and port; null if these do not identify one server. */
export function endpointNameOf(instance: Instance): string | null {
  const address = routableAddressOf(instance);
  return address === null || address === "" || instance.port === 0 ? null : `at ${address} ${instance.port}`;
}

/** The names under which an instance is indexed. Thousands of hosts may use one ID, so each ID is also indexed with its host. */
function namesOf(instance: Instance | null): readonly string[] {
  if (instance === null) return [];
  const { namespace, id, node, owner, address, checks, attributes } = instance;
  const ids = idsOf(instance);
  const endpoint = namespace === nodeNamespace ? [] : (endpointNameOf(instance) ?? []);
  // What `catalog/register` wrote is visible only to the agent of its node.
  if (attributes[attributeNames.external] !== undefined)
    return [`host ${node}`, ...ids.map((name) => `${name} on ${node}`)].concat(endpoint);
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
  const isRelative = routableAddressOf(instance) === null;
  if (!isRelative || origin.startsWith("member ")) names.push(`id ${consulIdOf(instance)} at ${address}`);
  names.push(node !== "" ? `host ${node}` : host === null ? `owner ${owner}` : `bound ${host}`);
  if (fallbackId !== undefined) names.push(`id ${fallbackId}`);
  if (hasUniqueId(instance)) names.push(`unique ${consulIdOf(instance)}`);
  // Hidden instances may pile up at an endpoint, and must not make it look like a gateway's.
  return names.concat(isHidden(instance) ? "hidden" : endpoint);
}
