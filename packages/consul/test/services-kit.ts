/** Registry members that serve Consul's service API, in virtual time. */

import {
  hostMemberAttribute,
  type Instance,
  keepDisplacedInstances,
  type RegistryNode,
  registeredAtAttribute,
} from "@quorate/registry";
import type { IdMode, RegistryCaller } from "@quorate/registry-server";
import { hostOf, RpcCode, RpcError } from "@quorate/server";
import { ApiKit, type Extras, type Seen } from "@quorate/testkit/fixtures/consul/api-kit";
import { RegistryCluster } from "@quorate/testkit/fixtures/registry-cluster";
import type { ClusterView, MemberNode } from "../src/services/nodes.ts";
import type { RegistryAccess } from "../src/services/registrar.ts";
import { openServices, type Services } from "../src/services/services.ts";

/** A member with its front. */
export class ServiceMember {
  readonly kit: ApiKit;
  readonly services: Services;
  readonly node: RegistryNode;
  readonly warnings: string[] = [];
  readonly sharedIdWarnings: string[] = [];

  constructor(cluster: ServiceCluster, id: number) {
    this.node = cluster.registry.node(id);
    this.services = openServices({
      clock: cluster.registry.clock,
      cluster: cluster.view(id),
      registry: this.node,
      api: apiOf(this.node, id),
      warn: (message) => void this.warnings.push(message),
      warnOfSharedId: (message) => void this.sharedIdWarnings.push(message),
      isOpen: () => cluster.isOpen,
      idMode: () => cluster.idModes.get(id) ?? "per-host",
      callerOf: async ({ head }) => callerFrom(hostOf(head.peer)),
    });
    this.kit = new ApiKit(this.services.routes, cluster.registry.clock);
  }

  /** Sends a request; a body is JSON. */
  async send(line: string, body?: unknown, extras: Extras = {}): Promise<Seen> {
    return this.kit.send(line, { ...extras, ...(body === undefined ? {} : { body: JSON.stringify(body) }) });
  }

  /** What a request is answered, as a value. @throws Error with the text of any other status than 200 */
  async value<Value>(line: string, body?: unknown, extras: Extras = {}): Promise<Value> {
    const { status, text } = await this.send(line, body, extras);
    if (status !== 200) throw new Error(`${status} ${text}`);
    return (text === "" ? null : JSON.parse(text)) as Value;
  }

  /** What a request is refused with: `400 Missing service name`. */
  async refusal(line: string, body?: unknown, extras: Extras = {}): Promise<string> {
    const { status, text } = await this.send(line, body, extras);
    return `${status} ${text}`;
  }

  /** IDs of a service's instances, as a question gives them. */
  async ids(line: string): Promise<string> {
    const found = await this.value<readonly { readonly Service: { readonly ID: string } }[]>(line);
    return found.map(({ Service }) => Service.ID).join(" ");
  }
}

/** Members that are nodes `n1`, `n2`, … at `10.0.1.1`, `10.0.1.2`, … */
export class ServiceCluster {
  readonly registry: RegistryCluster;
  readonly members: ServiceMember[];
  /** Members that the others take for dead. */
  readonly failed = new Set<number>();
  /** The setting in each member's copy of the store. */
  readonly idModes = new Map<number, IdMode>();
  /** Whether authentication is disabled. */
  isOpen = true;
  private readonly removed = new Set<number>();
  private readonly wakes = new Set<() => void>();

  constructor(count = 1) {
    this.registry = new RegistryCluster(count);
    this.members = this.registry.members.map(({ id }) => new ServiceMember(this, id));
  }

  member(id: number): ServiceMember {
    return this.members[id - 1] as ServiceMember;
  }

  fail(id: number): void {
    this.failed.add(id);
    for (const wake of this.wakes) wake();
  }

  /** Kills a member, with its front end. */
  kill(id: number): void {
    this.member(id).services.stop();
    this.registry.member(id).kill();
    this.fail(id);
  }

  /** Starts a member again on its journal, or on an empty disk. */
  restart(id: number, isEmpty = false): void {
    this.failed.delete(id);
    this.registry.member(id).restart(isEmpty);
    this.members[id - 1] = new ServiceMember(this, id);
    for (const wake of this.wakes) wake();
  }

  /** Removes a member from the cluster. */
  remove(id: number): void {
    this.removed.add(id);
    for (const wake of this.wakes) wake();
  }

  view(self: number): ClusterView {
    return {
      datacenter: "dc1",
      hostAddresses: new Set(["127.0.0.1", `10.0.1.${self}`]),
      members: () =>
        this.registry.members.flatMap(({ id }) => (this.removed.has(id) ? [] : this.describe(id, self))),
      isRemoved: (id) => this.removed.has(id),
      watchMembers: (wake) => {
        this.wakes.add(wake);
        return () => void this.wakes.delete(wake);
      },
    };
  }

  private describe(id: number, self: number): MemberNode {
    const address = `10.0.1.${id}`;
    return {
      id,
      health: id === self ? "self" : this.failed.has(id) ? "failed" : "alive",
      port: 2380,
      node: {
        ID: `00000000-0000-0000-0000-00000000000${id}`,
        Node: `n${id}`,
        Address: address,
        Datacenter: "dc1",
        TaggedAddresses: { lan: address, wan: address },
        Meta: id === self ? { rack: String(id) } : {},
      },
    };
  }
}

/** A caller that may do everything. */
export function callerFrom(address: string): RegistryCaller {
  return { address, ask: () => Promise.reject(new Error("there is no store")), demand: () => undefined };
}

/** The registry of one member, open to everybody. */
function apiOf(node: RegistryNode, self: number): RegistryAccess {
  keepDisplacedInstances(node, self);
  return {
    directory: node.directory,
    modeOf: () => "ap",
    register: async (registration, options, { address }): Promise<Instance> => {
      const { [hostMemberAttribute]: _given, ...given } = registration.attributes;
      const binding = options.hostMember ? { [hostMemberAttribute]: String(options.hostMember) } : {};
      const attributes = {
        [registeredAtAttribute]: String(self),
        ...given,
        registeredFrom: address,
        ...binding,
      };
      const registered = node.register({ ...registration, attributes }, options);
      if (registered.ok) return registered.instance;
      throw new RpcError(RpcCode.resourceExhausted, registered.message);
    },
    deregister: async (namespace, id, { by, fence }) => node.deregister(namespace, id, "client", by, fence),
    report: (beats) =>
      node.report(beats.map(({ namespace, id, ...beat }) => ({ ...beat, key: `${namespace}\n${id}` }))),
    setMaintenance: (namespace, id, reason) => node.setMaintenance(namespace, id, reason),
    setHiding: async (instance, hiding) => node.setHiding(instance, hiding),
    demandService: () => undefined,
    standing: () => ({ mode: "ap", member: "n1", hasQuorum: true, ...node.standing() }),
  };
}
