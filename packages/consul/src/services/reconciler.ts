/**
 * Repairs what no request repairs: the consequences of takeovers, healed partitions and members that leave the cluster.
 */

import {
  checkerOf,
  fallbackIdAttribute,
  hasUniqueId,
  homeMemberOf,
  hostMemberAttribute,
  hostMemberOf,
  type Instance,
  keyOf,
  originOf,
  registrationOf,
} from "@quorate/registry";
import type { CatalogDeps, ServiceCatalog } from "./catalog.ts";
import { consulIdOf, nodeMaintenancePrefix, withoutAddress } from "./description.ts";
import { nodeNamespace } from "./nodes.ts";
import { serviceNamespace } from "./service-definition.ts";

/** Follows the instances of Consul's API until it is stopped. */
export class Reconciler {
  private readonly catalog: ServiceCatalog;
  private readonly deps: CatalogDeps;
  /** Keys of instances that changed: directory listeners must not write. */
  private readonly pending = new Set<string>();
  private readonly unsubscribes: readonly (() => void)[];

  constructor(catalog: ServiceCatalog, deps: CatalogDeps) {
    this.catalog = catalog;
    this.deps = deps;
    const { directory } = catalog;
    const examineAll = (): void => {
      for (const instance of directory.all())
        if ([serviceNamespace, nodeNamespace].includes(instance.namespace)) this.examine(instance);
    };
    const memberIds = (): readonly number[] => deps.cluster.members().map(({ id }) => id);
    let known = memberIds();
    this.unsubscribes = [
      directory.subscribe((_former, present) => {
        if (present?.namespace === serviceNamespace || present?.namespace === nodeNamespace)
          this.examine(present);
      }),
      deps.cluster.watchMembers(() => {
        const present = memberIds();
        if (known.some((id) => !present.includes(id))) examineAll();
        known = present;
      }),
    ];
    examineAll();
  }

  stop(): void {
    for (const unsubscribe of this.unsubscribes) unsubscribe();
    this.pending.clear();
  }

  /** Examines an instance in the next event-loop iteration. */
  private examine(instance: Instance): void {
    if (this.pending.size === 0) this.deps.clock.defer(() => this.run());
    this.pending.add(keyOf(instance));
  }

  private run(): void {
    const keys = [...this.pending];
    this.pending.clear();
    if (keys.length === 0 || !this.catalog.nodes.isMember) return;
    const { registry, cluster } = this.deps;
    for (const key of keys) {
      const shown = registry.directory.instance(key);
      // Instances of a CP namespace have no record here; their leases remove them.
      const instance = shown === null ? null : registry.instance(shown.namespace, shown.id);
      if (instance === null) continue;
      const host = hostMemberOf(instance);
      if (host !== null && cluster.isRemoved(host)) this.releaseFromRemovedMember(instance);
      else if (instance.namespace !== nodeNamespace) {
        this.liftNodeMaintenance(instance);
        this.redirectAliases(instance);
        this.removeReplaced(instance);
        this.removeDuplicates(instance);
      }
    }
  }

  /**
   * An adopted instance still sends heartbeats, so it becomes floating. No member could check any other instance again.
   */
  private releaseFromRemovedMember(instance: Instance): void {
    const { registry } = this.deps;
    const { namespace, id, isAdopted, owner } = instance;
    if (isAdopted !== true || namespace === nodeNamespace) {
      registry.deregister(namespace, id, "client", "its member left the cluster");
    } else if (owner === this.catalog.nodes.selfId) {
      const { [hostMemberAttribute]: _member, ...attributes } = instance.attributes;
      registry.register({ ...registrationOf(instance), attributes });
    }
  }

  /** A node's maintenance does not follow a floating instance to another member. */
  private liftNodeMaintenance(instance: Instance): void {
    const { nodes } = this.catalog;
    if (instance.maintenance?.startsWith(nodeMaintenancePrefix) !== true || instance.node !== "") return;
    if ((hostMemberOf(instance) ?? instance.owner) !== nodes.selfId) return;
    const isAtHome = (homeMemberOf(instance) ?? nodes.selfId) === nodes.selfId;
    if (isAtHome && nodes.record(nodes.self.Node)?.maintenance !== null) return;
    this.deps.registry.setMaintenance(instance.namespace, instance.id, null).catch(() => undefined);
  }

  /** An alias check follows the service of its own host, whichever of the two was registered first. */
  private redirectAliases(changed: Instance): void {
    const { catalog } = this;
    const origin = originOf(changed);
    const aliasing = catalog.named(`alias ${withoutAddress(consulIdOf(changed))} from ${origin}`);
    for (const instance of new Set([changed, ...aliasing])) {
      if (checkerOf(instance) !== catalog.nodes.selfId || instance.isDraining) continue;
      const checks = instance.checks.map((check) => {
        if (check.probe.kind !== "alias") return check;
        const named = check.probe.instance;
        const target = this.deps.registry.instance(serviceNamespace, named);
        // The caller named this exact instance by its registry ID.
        if (target !== null && consulIdOf(target) !== named) return check;
        const [own] = [named, withoutAddress(named)].flatMap((id) =>
          catalog.named(`id ${id} from ${origin}`),
        );
        if (own === undefined || own.id === named) return check;
        return { ...check, probe: { kind: "alias" as const, instance: own.id } };
      });
      if (checks.some((check, at) => check !== instance.checks[at]))
        this.deps.registry.register({ ...registrationOf(instance), checks }, { isUpdate: true });
    }
  }

  /**
   * A registration with a unique ID also replaces the earlier instances that its member had not heard of. Only those of its own
   * service: its client's permissions on another one were never checked.
   */
  private removeReplaced(changed: Instance): void {
    const { catalog } = this;
    const id = consulIdOf(changed);
    const unique = catalog.named(`unique ${id}`).filter(({ service }) => service === changed.service);
    if (unique.length === 0) return;
    const instances = catalog.floating(id);
    if (instances.length < 2 || !catalog.hasUniqueIds) return;
    // The directory does not show a repeated registration, so the times come from the records.
    const registeredUsOf = (shown: Instance): number => {
      const { stamps, fence } = this.deps.registry.instance(shown.namespace, shown.id) ?? shown;
      return stamps?.idUs ?? fence;
    };
    const latestUs = Math.max(...unique.map(registeredUsOf));
    for (const instance of instances) {
      const isReplaced = instance.service === changed.service && registeredUsOf(instance) < latestUs;
      if (isReplaced && checkerOf(instance) === catalog.nodes.selfId)
        this.deps.registry.deregister(
          instance.namespace,
          instance.id,
          "client",
          "its ID was registered again",
        );
    }
  }

  /** Both sides of a partition may have given one instance different registry IDs: the later registration stays. */
  private removeDuplicates(changed: Instance): void {
    const fallbackId = changed.attributes[fallbackIdAttribute];
    if (fallbackId === undefined || hasUniqueId(changed)) return;
    const [, ...older] = this.catalog
      .named(`id ${fallbackId}`)
      .filter((each) => each.attributes[fallbackIdAttribute] === fallbackId)
      .toSorted((one, other) => other.registeredMs - one.registeredMs);
    for (const instance of older)
      if (checkerOf(instance) === this.catalog.nodes.selfId)
        this.deps.registry.deregister(instance.namespace, instance.id, "client", "it was registered twice");
  }
}
