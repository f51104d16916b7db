/**
 * Removes what a service leaves behind when it returns under its ID. Otherwise the next service at the former address would pass
 * the former instance's checks for good.
 *
 * Hosts may share an ID, so a later instance alone proves nothing. An instance is a former one if:
 *
 * 1. its ID was registered later at the same address, by a member that did not know it; or
 * 2. its ID was registered later elsewhere (the *successor*), and then another service registered its address and port (the
 *    *newcomer*); or
 * 3. it has exchanged addresses with the newcomer.
 *
 * Rule 2 spares an instance whose check has passed between those two registrations, and has never failed: it outlived its successor's start.
 *
 * The rules read only the records, so they hold for registrations through any API, and after a partition.
 */

import {
  type Check,
  claimOf,
  type Instance,
  keyOf,
  reportedStatusOf,
  routableAddressOf,
} from "@quorate/registry";
import type { RegistryCaller } from "@quorate/server";
import { asServer } from "@quorate/store-member";
import { type CatalogDeps, endpointNameOf, type ServiceCatalog } from "./catalog.ts";
import { consulIdOf } from "./description.ts";
import type { RegistryAccess } from "./registrar.ts";
import { attributeNames, serviceNamespace } from "./service-definition.ts";

/** What {@link FormerInstances} depends on. */
export type FormerInstancesDeps = Pick<CatalogDeps, "clock" | "registry"> & {
  readonly api: Pick<RegistryAccess, "deregister">;
  /** Whether authentication is disabled. Default: it is. */
  readonly isOpen?: () => boolean;
  /** Receives the warnings that a service ID has gained a second instance, or lost a former one. Default: nothing does. */
  readonly warnOfSharedId?: (message: string) => void;
};

/** An endpoint with more instances is a gateway's, and is not examined. */
const neighboursMax = 16;

const server: RegistryCaller = { address: "", ask: asServer, demand: () => undefined };

/** Follows the instances of Consul's namespace until it is stopped. */
export class FormerInstances {
  private readonly catalog: ServiceCatalog;
  private readonly deps: FormerInstancesDeps;
  /** Keys of instances that changed: directory listeners must not write. */
  private readonly pending = new Set<string>();
  /** The keys of instances that have a newcomer, by their client's ID. Only these concern a successor. */
  private readonly contested = new Map<string, Set<string>>();
  private readonly unsubscribe: () => void;

  constructor(catalog: ServiceCatalog, deps: FormerInstancesDeps) {
    this.catalog = catalog;
    this.deps = deps;
    const { directory } = catalog;
    this.unsubscribe = directory.subscribe((former, present) => {
      if (former?.namespace === serviceNamespace) this.setContested(former, false);
      if (present?.namespace === serviceNamespace) this.examine(present);
    });
    for (const service of directory.services(serviceNamespace))
      for (const instance of directory.instances(serviceNamespace, service)) this.examine(instance);
  }

  stop(): void {
    this.unsubscribe();
    this.pending.clear();
  }

  private examine(instance: Instance): void {
    if (routableAddressOf(instance) === null) return;
    if (this.pending.size === 0) this.deps.clock.defer(() => this.run());
    this.pending.add(keyOf(instance));
  }

  private run(): void {
    const { directory } = this.catalog;
    const present = (keys: Iterable<string>): readonly Instance[] =>
      [...keys].flatMap((key) => directory.instance(key) ?? []);
    const changed = present(this.pending);
    this.pending.clear();
    const suspects = changed.flatMap((instance) => [
      ...this.neighboursOf(instance),
      ...this.namesakesOf(instance),
      ...present(this.contested.get(consulIdOf(instance)) ?? []),
    ]);
    // All are judged before any is removed: each of two that have exchanged addresses is evidence against the other.
    const formers = [...new Set(suspects)].filter((each) => claimOf(each) !== null && this.isFormer(each));
    for (const former of formers) {
      const { namespace, id, fence, address } = former;
      this.deps.warnOfSharedId?.(
        `removing the instance of the service ID ${JSON.stringify(consulIdOf(former))} at ${address}, because that ID has been registered again and its place is taken; if it still runs there, give each host its own IDs, and register it again`,
      );
      const options = { fence, keepsRoleHolder: true, by: "its ID has moved on" };
      // After a failure, the next change of one of these instances or the next start of a member repeats it.
      this.deps.api.deregister(namespace, id, options, server).catch(() => undefined);
    }
  }

  private isFormer(instance: Instance): boolean {
    if (this.namesakesOf(instance).some((each) => this.isLater(each, instance))) return true;
    const newcomers = this.newcomersAt(instance).filter((each) => this.mayEvict(each, instance));
    const successors = (
      newcomers.length === 0 ? [] : this.catalog.named(`id ${consulIdOf(instance)}`)
    ).filter((each) => each.service === instance.service && this.isLater(each, instance));
    // A fleet that registers two services on one port does so on each of its hosts.
    const strangers = newcomers.filter(
      ({ service }) =>
        !successors.some((each) => this.newcomersAt(each).some((one) => one.service === service)),
    );
    this.setContested(instance, strangers.length > 0);
    return strangers.some((newcomer) =>
      successors.some(
        (successor) =>
          (this.isLater(newcomer, successor) && !hasOutlived(instance, successor, newcomer)) ||
          this.hasLeft(newcomer, successor),
      ),
    );
  }

  /** Whether the newcomer's ID has an earlier instance at the successor's endpoint. */
  private hasLeft(newcomer: Instance, successor: Instance): boolean {
    return this.neighboursOf(successor).some(
      (each) => consulIdOf(each) === consulIdOf(newcomer) && this.isLater(newcomer, each),
    );
  }

  /** A user needs no permission on the former instance, so its request must come from that address, or from the same client. */
  private mayEvict(newcomer: Instance, { address, attributes }: Instance): boolean {
    const { registeredFrom } = attributeNames;
    const from = newcomer.attributes[registeredFrom];
    return (this.deps.isOpen?.() ?? true) || from === address || from === attributes[registeredFrom];
  }

  /** The instances of other services that registered an instance's endpoint after it. */
  private newcomersAt(instance: Instance): readonly Instance[] {
    return this.neighboursOf(instance).filter(
      (each) => each.service !== instance.service && this.isLater(each, instance),
    );
  }

  /** All instances at an instance's address and port. */
  private neighboursOf(instance: Instance): readonly Instance[] {
    const name = endpointNameOf(instance);
    return name === null || this.catalog.count(name) > neighboursMax ? [] : this.catalog.named(name);
  }

  /** All instances with an instance's service, ID and address. */
  private namesakesOf(instance: Instance): readonly Instance[] {
    return this.catalog
      .named(`id ${consulIdOf(instance)} at ${instance.address}`)
      .filter((each) => each.service === instance.service && routableAddressOf(each) !== null);
  }

  /** The directory does not show a repeated registration, so times come from the records. A CP namespace has only fences. */
  private isLater(one: Instance, other: Instance): boolean {
    const orderOf = ({ namespace, id, fence }: Instance): number =>
      this.deps.registry.instance(namespace, id)?.stamps?.idUs ?? fence;
    return orderOf(one) > orderOf(other);
  }

  private setContested(instance: Instance, isContested: boolean): void {
    const id = consulIdOf(instance);
    const keys = this.contested.get(id);
    if (isContested) this.contested.set(id, (keys ?? new Set<string>()).add(keyOf(instance)));
    else if (keys?.delete(keyOf(instance)) === true && keys.size === 0) this.contested.delete(id);
  }
}

/** Whether a check that has never failed would have noticed the instance's end before the newcomer came. */
function hasOutlived(instance: Instance, successor: Instance, newcomer: Instance): boolean {
  return instance.checks.some((check) => {
    const noticeMs = noticeMsOf(check);
    return (
      reportedStatusOf(check) === "passing" &&
      check.sinceMs <= instance.registeredMs + noticeMs &&
      successor.registeredMs + noticeMs < newcomer.registeredMs
    );
  });
}

/** The longest time that a check needs to notice a failure. */
function noticeMsOf({ probe, intervalMs, timeoutMs, failuresBeforeCritical }: Check): number {
  if (probe.kind === "none" || probe.kind === "alias") return Number.POSITIVE_INFINITY;
  return probe.kind === "ttl" ? probe.ttlMs : Math.max(1, failuresBeforeCritical) * (intervalMs + timeoutMs);
}
