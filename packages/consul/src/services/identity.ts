/**
 * Which instance a client of the agent API means by an ID.
 *
 * In Consul an ID is unique only on its agent's host. Here a client may call any member, so an ID names the instance that the
 * caller's host registered, or else the only one that has it. The registry's IDs are unique in the cluster: the first instance
 * keeps the ID that its client gave, and further ones get their address and port appended.
 *
 * One ID at one routable address is one instance, whoever registers it.
 *
 * Addresses cannot tell a second host from a container that has moved, so the operator can choose `unique` IDs. All remote hosts
 * then count as one, like the clients of one Consul agent.
 */

import { createHash } from "node:crypto";
import {
  claimOf,
  fallbackIdAttribute,
  hasUniqueId,
  homeMemberOf,
  type Instance,
  isHidden,
  isLocalhost,
  keyOf,
  nameCharsMax,
  originOf,
  type RegistryNode,
  routableAddressOf,
  uniqueIdSuffix,
} from "@quorate/registry";
import { badRequest } from "../http/response.ts";
import type { ServiceCatalog } from "./catalog.ts";
import { type CatalogNode, consulIdOf, longIdOf, withoutAddress } from "./description.ts";
import { attributeNames, serviceNamespace } from "./service-definition.ts";

/** Where a registration goes in the registry. */
export type Placement = {
  /** Its registry ID. */
  readonly id: string;
  /** An ID that no other host's instance has. */
  readonly fallbackId: string;
  /** The caller's host, as `originOf` names it. */
  readonly origin: string;
  /** The instance that it updates; null: it is new. */
  readonly former: Instance | null;
  /** Other records of the same instance, which it replaces. */
  readonly duplicates: readonly Instance[];
};

type Endpoint = Pick<Instance, "address" | "port" | "attributes">;

/** Instances that an error lists. */
const namesMax = 5;

/** Resolves the IDs of services and checks for callers, who are given by their addresses. */
export class Identities {
  private readonly catalog: ServiceCatalog;
  /** When a host gave up a shared ID before this member started, by `ORIGIN ID`, in milliseconds since 1970. */
  private readonly givenUpAtMs = new Map<string, number>();

  constructor(catalog: ServiceCatalog, registry: RegistryNode) {
    this.catalog = catalog;
    const isInUse = new Map<string, boolean>();
    for (const removal of registry.removals(serviceNamespace)) {
      const origin = claimOf(removal)?.origin;
      if (origin === undefined) continue;
      const id = withoutAddress(removal.id);
      if (!isInUse.has(id)) isInUse.set(id, catalog.named(`id ${id}`).length > 0);
      if (isInUse.get(id) === true) this.givenUpAtMs.set(`${origin} ${id}`, removal.changedUs / 1000);
    }
  }

  /** The service that a caller means; null: none. @throws ConsulError 400 if it may mean several */
  service(id: string, from: string): Instance | null {
    const exact = this.instance(id);
    if (exact !== null && consulIdOf(exact) !== id) return exact;
    return this.choose(this.visible(`id ${id}`, from), `Service ID ${JSON.stringify(id)}`);
  }

  /** The service or node with the check that a caller means; null: none. @throws ConsulError 400 if it may mean several */
  check(id: string, from: string): Instance | null {
    // In Consul, a check moves to the service that registers it last.
    const own = this.registeredBy(`check ${id}`, originsOf(this.catalog, from)).filter((each) =>
      this.isHere(each),
    );
    if (own.length > 1 && new Set(own.map(consulIdOf)).size === own.length)
      return own.reduce((one, other) => (other.registeredMs < one.registeredMs ? one : other));
    const found = this.visible(`check ${id}`, from);
    return this.choose(
      found.length > 0 ? found : this.catalog.withListedCheck(id),
      `Check ID ${JSON.stringify(id)}`,
    );
  }

  /** The ID with which the agent API lists an instance. As at a Consul agent, a caller finds its own under the ID that it gave. */
  listedId(instance: Instance, from: string): string {
    const { ids, nodes } = this.catalog;
    const id = consulIdOf(instance);
    if (!ids.isShared(instance)) return id;
    const { Node } = nodes.of(instance);
    const own = this.ownOf(`id ${id}`, originsOf(this.catalog, from)).find(
      (each) => !isHidden(each) && nodes.of(each).Node === Node,
    );
    if (own === undefined || longIdOf(this.instance(id) ?? own) === id) return ids.of(instance);
    return own.id === instance.id ? id : longIdOf(instance);
  }

  /** The service of a node. The node's own comes before floating ones. @throws ConsulError 400 if it may mean several */
  onNode(node: CatalogNode, id: string): Instance | null {
    const { catalog } = this;
    const exact = this.instance(id);
    const isNamed = exact !== null && (isHidden(exact) ? longIdOf(exact) : catalog.ids.of(exact)) === id;
    if (isNamed && catalog.nodes.of(exact).Node === node.Node) return exact;
    const member = catalog.nodes.ofCluster.find((each) => each.node.Node === node.Node);
    const own = [
      ...catalog.named(`id ${id} on ${node.Node}`),
      ...catalog.named(`id ${id} from member ${member?.id}`),
    ].find((each) => catalog.nodes.of(each).Node === node.Node);
    if (own !== undefined || member === undefined) return own ?? null;
    const all = this.ofAnyHost(`id ${id}`);
    const listed = all.filter((each) => catalog.nodes.of(each).Node === node.Node);
    // A floating instance may have moved to another member since the caller read its node.
    const there = listed.length > 0 ? listed : all.filter((each) => homeMemberOf(each) === member.id);
    return this.choose(there, `Service ID ${JSON.stringify(id)}`);
  }

  /** The registry ID of the service that an alias check of a caller names. */
  aliased(id: string, from: string): string {
    return this.visible(`id ${id}`, from)[0]?.id ?? id;
  }

  /** Places a registration that has its client's ID and a complete address. */
  place(registration: Endpoint & Pick<Instance, "id" | "service">, from: string): Placement {
    const { catalog } = this;
    const { id, service, address, port } = registration;
    const origins = originsOf(this.catalog, from);
    const [origin = from] = origins;
    const scope = this.scopeOf(registration, origin);
    const own = this.registeredBy(`id ${id}`, origins);
    const routable = routableAddressOf(registration);
    const atEndpoint = [
      ...catalog.named(`id ${id} at ${address}`),
      ...own.filter((each) => each.address === address),
    ].filter((each) =>
      isOfUnknownHost(each) && each.attributes[attributeNames.registeredFrom] === from
        ? each.port === port || id !== service
        : (routable !== null && routableAddressOf(each) === routable) ||
          (each.port === port && this.scopeOf(each, originOf(each)) === scope),
    );
    // The caller's instance at another endpoint, which this registration replaces.
    const moved = own.find((each) => {
      // It may have come here by a takeover, from a host that still runs it.
      if (isOfUnknownHost(each) && (id === service || hasNodeAddress(each) || atEndpoint.length > 0))
        return each.address === address;
      // One remote client may register a service without an ID at each agent.
      return id !== service || originOf(each) !== from || this.isHere(each);
    });
    const isMoved = moved !== undefined && !atEndpoint.some((each) => own.includes(each));
    const isUnique = !catalog.nodes.isLocal(from) && catalog.hasUniqueIds;
    // These come first and in the same order everywhere, or two members could each remove the record that the other keeps.
    const floating = isUnique ? catalog.floating(id) : [];
    const [former = null, ...duplicates] = new Set([...floating, ...atEndpoint, ...(isMoved ? [moved] : [])]);
    const addressed = `${id}@${address.includes(":") ? `[${address}]` : address}:${port}`;
    const fallbackId = isUnique
      ? fitted(id, uniqueIdSuffix)
      : fitted(scope === "" ? addressed : `${addressed}@${scope}`);
    let free = id === service && !isUnique ? fitted(addressed) : id;
    // An instance keeps its registry ID when its address changes, so even the fallback ID may be taken.
    for (let count = 1; former === null && this.instance(free) !== null; count++)
      free = count === 1 ? fallbackId : fitted(`${fallbackId}#${count}`);
    return { id: former?.id ?? free, fallbackId, origin, former, duplicates };
  }

  /** The instances of the caller's host with a name, or else those of all hosts. */
  private visible(name: string, from: string): readonly Instance[] {
    const origins = originsOf(this.catalog, from);
    const own = this.ownOf(name, origins);
    if (own.length > 0) return own;
    // A repeated deregistration or a late heartbeat must not reach the instance of the host that is left.
    if (origins.some((origin) => this.catalog.wasSharedWith(name, origin))) return [];
    return this.ofAnyHost(name).filter((each) => !origins.some((origin) => this.hasGivenUp(origin, each)));
  }

  /** The instances with a name. Other hosts reach a hidden one only by its long ID. */
  private ofAnyHost(name: string): readonly Instance[] {
    return this.catalog.named(name).filter((each) => !isHidden(each) || name === `id ${longIdOf(each)}`);
  }

  /** Whether a host gave up its own instance with the same ID while this one was registered. */
  private hasGivenUp(origin: string, instance: Instance): boolean {
    const id = consulIdOf(instance);
    const atMs = this.givenUpAtMs.get(`${origin} ${id}`) ?? 0;
    return atMs > instance.registeredMs || this.catalog.wasSharedWith(`id ${id}`, origin);
  }

  /** The instances with a name that the caller's host registered, or else those that belong to all hosts alike. */
  private ownOf(name: string, origins: readonly string[]): readonly Instance[] {
    const { catalog } = this;
    const own = this.registeredBy(name, origins);
    if (own.length > 0 || !catalog.hasUniqueIds) return own;
    // A member's host that has given up its host-bound instance still means that one.
    if (origins.some((origin) => origin.startsWith("member ") && catalog.wasSharedWith(name, origin)))
      return [];
    return catalog.named(name).filter(hasUniqueId);
  }

  private registeredBy(name: string, origins: readonly string[]): readonly Instance[] {
    const { catalog } = this;
    const own = origins.flatMap((origin) => catalog.named(`${name} from ${origin}`));
    const isLocal = origins[0] === `member ${catalog.nodes.selfId}`;
    return isLocal ? [...own, ...catalog.named(`${name} on ${catalog.nodes.self.Node}`)] : own;
  }

  /** The host that tells two equal addresses apart; empty: the address alone identifies the machine. */
  private scopeOf(endpoint: Endpoint, origin: string): string {
    const isAtMember = origin.startsWith("member ");
    if (hasNodeAddress(endpoint)) return isAtMember ? "" : origin;
    if (!isLocalhost(endpoint.address)) return "";
    const member = this.catalog.nodes.ofCluster.find(({ id }) => origin === `member ${id}`);
    return member?.node.Address ?? origin;
  }

  /** Of several instances, the one that this member lists. */
  private choose(named: readonly Instance[], what: string): Instance | null {
    const found = named.every(isHidden) ? named : named.filter((each) => !isHidden(each));
    if (found.length <= 1) return found[0] ?? null;
    const [here, other] = found.filter((each) => this.isHere(each));
    if (here !== undefined && other === undefined) return here;
    const names = found.slice(0, namesMax).map(({ id, attributes }) => attributes[fallbackIdAttribute] ?? id);
    const more = found.length > namesMax ? ` and ${found.length - namesMax} others` : "";
    throw badRequest(`${what} may mean any of ${names.join(", ")}${more}: name one of these`);
  }

  private isHere(instance: Instance): boolean {
    const { nodes } = this.catalog;
    return nodes.of(instance).Node === nodes.self.Node;
  }

  private instance(id: string): Instance | null {
    return this.catalog.directory.instance(keyOf({ namespace: serviceNamespace, id }));
  }
}

/** The values of `originOf` that stand for a caller's host, the most specific one first. */
export function originsOf({ nodes }: ServiceCatalog, from: string): readonly string[] {
  if (nodes.isLocal(from)) return [`member ${nodes.selfId}`, from];
  const beside = nodes.ofCluster.filter(({ node }) => node.Address === from);
  return [from, ...beside.map(({ id }) => `member ${id}`)];
}

/** Whether the client gave no address. */
export function hasNodeAddress({ attributes }: Pick<Instance, "attributes">): boolean {
  return attributes[attributeNames.addressOf] === "node";
}

/** Migration: release 0.2.0 did not store the member at which a local client registered. */
function isOfUnknownHost(instance: Instance): boolean {
  return homeMemberOf(instance) === null && originOf(instance).startsWith("member ");
}

/** An ID within the registry's limit. The suffix is never shortened. */
function fitted(id: string, suffix = ""): string {
  const charsMax = nameCharsMax - suffix.length;
  if (id.length <= charsMax) return id + suffix;
  const digest = createHash("sha256").update(id).digest("hex").slice(0, 16);
  return `${id.slice(0, charsMax - digest.length - 1).toWellFormed()}@${digest}${suffix}`;
}
