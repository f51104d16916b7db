/**
 * The nodes of the catalog: the cluster's members, and external hosts that were registered with their services.
 *
 * A node's attributes, checks and maintenance state are a record in a registry namespace, so every member knows them.
 * Each member writes its own record, because the others do not know its node name.
 */

import type { PeerHealth } from "@quorate/member";
import {
  type Directory,
  homeMemberOf,
  hostMemberAttribute,
  hostMemberOf,
  type Instance,
  keyOf,
  type Registration,
  type RegistryNode,
  registeredAtAttribute,
} from "@quorate/registry";
import { ConsulError } from "../http/response.ts";
import {
  type CatalogNode,
  definitionIndexes,
  describeMemberCheck,
  describeNodeChecks,
  type HealthCheck,
} from "./description.ts";
import { attributeNames } from "./service-definition.ts";

/** Where hosts are in the registry; service and id are the host's name. */
export const nodeNamespace = "consul-nodes";

/** A member as a host. */
export type MemberNode = {
  /** Its ID in the cluster, by which it owns instances. */
  readonly id: number;
  readonly health: PeerHealth | "self";
  /** Where members listen for each other. */
  readonly port: number;
  readonly node: Omit<CatalogNode, "CreateIndex" | "ModifyIndex">;
};

/** The cluster, as the front's agent knows it. */
export type ClusterView = {
  readonly datacenter: string;
  /** The addresses of this member's host. */
  readonly hostAddresses: { has(address: string): boolean };
  members(): readonly MemberNode[];
  /** Whether a member was removed from the cluster. False for one that this member has not heard of yet. */
  isRemoved(member: number): boolean;
  /** Calls back when they may have changed. */
  watchMembers(wake: () => void): () => void;
};

/** The dependencies of {@link Nodes}. */
export type NodesDeps = {
  readonly cluster: ClusterView;
  readonly registry: RegistryNode;
};

type Member = MemberNode & {
  readonly node: CatalogNode;
  readonly isLost: boolean;
  /** Everything that responses show about the node. */
  readonly facts: string;
};

/** A member that has joined, changed or left, with the names that its node has and had. */
export type MemberChange = { readonly id: number; readonly names: readonly string[] };

/** For a node without a record. */
const firstIndexes = { CreateIndex: 1, ModifyIndex: 1 } as const;

/** All hosts. */
export class Nodes {
  /** This member's ID in the cluster. */
  readonly selfId: number;
  private readonly deps: NodesDeps;
  private readonly directory: Directory;
  private members = new Map<number, Member>();
  private readonly names = new Map<string, Member>();
  /** Names of the records that members have written. */
  private readonly records = new Map<number, string>();

  constructor(deps: NodesDeps) {
    this.deps = deps;
    this.directory = deps.registry.directory;
    this.selfId = deps.cluster.members().find(({ health }) => health === "self")?.id ?? 0;
    this.describeSelf();
    for (const name of this.directory.services(nodeNamespace))
      for (const record of this.directory.instances(nodeNamespace, name)) this.note(record);
    this.refresh();
  }

  /** This member's host. @throws ConsulError once this member has been removed */
  get self(): CatalogNode {
    const self = [...this.members.values()].find(({ health }) => health === "self");
    if (self === undefined)
      throw new ConsulError(500, "this member is not in the cluster; use another member");
    return self.node;
  }

  /** False once this member has left the cluster. */
  get isMember(): boolean {
    return this.members.has(this.selfId) && !this.deps.cluster.isRemoved(this.selfId);
  }

  /** Whether a client with this address runs on this member's host. */
  isLocal(address: string): boolean {
    return this.deps.cluster.hostAddresses.has(address);
  }

  /** Writes this member's record again if it was removed, as a predecessor's with the same name may be. */
  restoreSelf(): void {
    if (this.isMember && this.record(this.self.Node) === null) this.describeSelf();
  }

  /** A node's record has changed. */
  note(record: Instance): void {
    const member = Number(record.attributes[attributeNames.member] ?? 0);
    if (member !== 0) this.records.set(member, record.id);
  }

  /** Reads the members again, and returns those that have changed. */
  refresh(): readonly MemberChange[] {
    const former = this.members;
    const present = this.deps.cluster.members();
    const changed: MemberChange[] = [];
    this.members = new Map();
    this.names.clear();
    for (const member of present) {
      const node = this.complete(member);
      const isLost = member.health === "failed";
      const facts = JSON.stringify([node, isLost, member.port]);
      const known = former.get(member.id);
      const complete = { ...member, facts, isLost, node };
      this.members.set(member.id, complete);
      this.names.set(node.Node, complete);
      if (known?.facts !== facts)
        changed.push({ id: member.id, names: [node.Node, known?.node.Node ?? node.Node] });
    }
    for (const [id, { node }] of former) {
      if (this.members.has(id)) continue;
      changed.push({ id, names: [node.Node] });
      this.forget(id);
    }
    return changed;
  }

  /** All hosts, by name. */
  all(): readonly CatalogNode[] {
    const nodes = [...this.members.values()].map(({ node }) => node);
    for (const name of this.directory.services(nodeNamespace)) {
      const record = this.record(name);
      if (record !== null && !this.names.has(name)) nodes.push(this.describe(record));
    }
    return nodes.sort((one, other) => (one.Node < other.Node ? -1 : 1));
  }

  /** The members. */
  get ofCluster(): readonly MemberNode[] {
    return [...this.members.values()];
  }

  find(name: string): CatalogNode | null {
    const record = this.record(name);
    return this.names.get(name)?.node ?? (record === null ? null : this.describe(record));
  }

  /** The name of the node that a client means. Case counts only if it tells nodes apart; an unknown name stays as it is. */
  spelling(name: string): string {
    if (this.find(name) !== null) return name;
    const member = [...this.names.keys()].find((each) => each.toLowerCase() === name.toLowerCase());
    return member ?? this.directory.spellings(nodeNamespace, name)[0] ?? name;
  }

  /** The node of an instance: the one that it names, the member that it is bound to, or else the member that owns it. */
  of(instance: Instance): CatalogNode {
    const { node, address } = instance;
    const member = hostMemberOf(instance) ?? instance.owner;
    const found = node === "" ? this.members.get(member)?.node : this.find(node);
    return found ?? this.unknown(node === "" ? `member-${member}` : node, address);
  }

  /** The registry's record of a host. */
  record(name: string): Instance | null {
    return this.directory.instance(keyOf({ namespace: nodeNamespace, id: name }));
  }

  /** The checks of a node. `hasServices`: it stays passing until the other members agree that its member is lost. */
  checks(name: string, hasServices: boolean): readonly HealthCheck[] {
    const record = this.record(name);
    const checks = record === null ? [] : describeNodeChecks(record);
    const member = this.names.get(name);
    if (member === undefined) return checks;
    const isLost = record?.isHostLost === true || (member.isLost && !hasServices);
    return [serfHealth(member.node, isLost), ...checks];
  }

  /** The checks of an instance's node that count for that instance. Only host-bound instances fail with their member. */
  checksOf(instance: Instance): readonly HealthCheck[] {
    const node = this.of(instance);
    const member = this.names.get(node.Node);
    const isBound = hostMemberOf(instance) !== null;
    // The members themselves, as the service `consul`, have no records.
    if (instance.seq === 0 || (member === undefined && !isBound)) return this.checks(node.Node, false);
    const record = this.record(node.Node);
    const checks = record === null || isTakenOver(instance) ? [] : describeNodeChecks(record);
    if (member?.isLost !== true || (isBound && instance.isAdopted !== true))
      return [serfHealth(node, instance.isHostLost === true), ...checks];
    const output = `${unreachable}; other members are taking its services over`;
    return [
      instance.isHostLost === true ? serfHealth(node, true) : describeMemberCheck(node, "passing", output),
      ...checks,
    ];
  }

  private complete({ id, node }: MemberNode): CatalogNode {
    const record = this.record(this.records.get(id) ?? "");
    if (record === null) return { ...node, ...firstIndexes };
    const ID = record.attributes[attributeNames.nodeId] ?? node.ID;
    return { ...node, ID, Node: record.id, Meta: record.meta, ...definitionIndexes(record) };
  }

  private describe(record: Instance): CatalogNode {
    const { id, address, meta, taggedAddresses, attributes } = record;
    const tagged = Object.entries(taggedAddresses).map(([name, endpoint]) => [name, endpoint.address]);
    return {
      ID: attributes[attributeNames.nodeId] ?? "",
      Node: id,
      Address: address,
      Datacenter: this.deps.cluster.datacenter,
      TaggedAddresses: Object.fromEntries(tagged) as Record<string, string>,
      Meta: meta,
      ...definitionIndexes(record),
    };
  }

  private unknown(name: string, address: string): CatalogNode {
    const { datacenter } = this.deps.cluster;
    return {
      ...{ ID: "", Node: name, Address: address, Datacenter: datacenter, TaggedAddresses: {}, Meta: {} },
      ...firstIndexes,
    };
  }

  /** Publishes this node's name and metadata. The record is host-bound, so only this member runs the node's checks. */
  private describeSelf(): void {
    const { cluster, registry } = this.deps;
    const self = cluster.members().find(({ health }) => health === "self");
    if (self === undefined) return;
    const { node } = self;
    const id = String(self.id);
    for (const name of this.directory.services(nodeNamespace))
      if (name !== node.Node && this.record(name)?.attributes[attributeNames.member] === id)
        registry.deregister(nodeNamespace, name, "client", `the node is now called ${node.Node}`);
    const known = this.record(node.Node)?.attributes;
    // A member that replaces another one of the same name inherits neither checks nor maintenance.
    const isNew = known === undefined || (known[attributeNames.member] ?? id) !== id;
    const attributes = {
      ...(isNew ? {} : known),
      [attributeNames.nodeId]: node.ID,
      [attributeNames.member]: id,
      [hostMemberAttribute]: id,
      [registeredAtAttribute]: id,
    };
    registry.register({ ...nodeRegistration(node), attributes }, { replacesChecks: isNew, isNewLife: isNew });
  }

  /** A member has left the cluster for good. */
  private forget(id: number): void {
    const name = this.records.get(id) ?? "";
    this.records.delete(id);
    if (this.record(name)?.attributes[attributeNames.member] === String(id))
      this.deps.registry.deregister(nodeNamespace, name, "operator", "its member left the cluster");
  }
}

const unreachable = "Agent not live or unreachable";

function serfHealth(node: CatalogNode, isLost: boolean): HealthCheck {
  return isLost
    ? describeMemberCheck(node, "critical", unreachable)
    : describeMemberCheck(node, "passing", "Agent alive and reachable");
}

/** Whether a floating instance is listed on another node than the one at which it was registered. */
export function isTakenOver(instance: Instance): boolean {
  const { node, owner } = instance;
  return node === "" && hostMemberOf(instance) === null && (homeMemberOf(instance) ?? owner) !== owner;
}

/** A host as a registration, without checks. */
export function nodeRegistration(
  node: Pick<CatalogNode, "ID" | "Node" | "Address" | "TaggedAddresses" | "Meta">,
): Registration {
  const tagged = Object.entries(node.TaggedAddresses).map(([name, address]) => [name, { address, port: 0 }]);
  return {
    namespace: nodeNamespace,
    service: node.Node,
    id: node.Node,
    address: node.Address,
    port: 0,
    tags: [],
    meta: node.Meta,
    taggedAddresses: Object.fromEntries(tagged) as Registration["taggedAddresses"],
    weights: { passing: 1, warning: 1 },
    zone: "",
    node: "",
    checks: [],
    attributes: node.ID === "" ? {} : { [attributeNames.nodeId]: node.ID },
  };
}
