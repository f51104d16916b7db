/**
 * Guesses which instances were left behind by a service that has moved.
 *
 * Hosts may share an ID, so a later instance alone proves nothing. An instance is a former one if:
 *
 * 1. its ID was registered later elsewhere (the *successor*), and then another service registered its address and port (the
 *    *newcomer*); or
 * 2. it has exchanged addresses with the newcomer.
 *
 * Rule 1 spares an instance whose check has passed between those two registrations, and has never failed: it outlived its
 * successor's start. Both spare one that has a *witness*: a successor that shares its own endpoint with the newcomer's service.
 * A fleet that registers two services on one port does so on each of its hosts.
 *
 * The rules read only the records, so they hold for registrations through any API, and after a partition.
 */

import {
  type Check,
  claimOf,
  hidingOf,
  type Instance,
  isHidden,
  reportedStatusOf,
  routableAddressOf,
} from "@quorate/registry";
import { type CatalogDeps, endpointNameOf, type ServiceCatalog } from "./catalog.ts";
import { consulIdOf } from "./description.ts";
import { attributeNames } from "./service-definition.ts";

/** What {@link Suspects} depends on. `isOpen`: whether authentication is disabled; by default it is. */
export type SuspectsDeps = Pick<CatalogDeps, "registry"> & { readonly isOpen?: () => boolean };

/** An endpoint with more listed instances is a gateway's, and is not examined. */
const neighboursMax = 16;

/** The verdicts on one state of the catalog. Use a new object after any change. */
export class Suspects {
  private readonly catalog: ServiceCatalog;
  private readonly deps: SuspectsDeps;
  // Each instance of an ID is compared with all the others, so what is known of one is computed once.
  private readonly orders = new Map<Instance, number>();
  private readonly newcomers = new Map<Instance, readonly Instance[]>();
  private readonly formers = new Map<Instance, boolean>();
  private readonly byId = new Map<string, readonly Instance[]>();

  constructor(catalog: ServiceCatalog, deps: SuspectsDeps) {
    this.catalog = catalog;
    this.deps = deps;
  }

  /** Whether the rules take an instance for a former one. */
  isFormer(instance: Instance): boolean {
    return this.formers.getOrInsertComputed(instance, () =>
      this.strangersAt(instance).some((newcomer) => this.isReplacedBy(instance, newcomer)),
    );
  }

  /** Whether an instance would be a former one without its witnesses, which may leave at any time. */
  needsWitness(instance: Instance): boolean {
    return this.rivalsAt(instance).some((newcomer) => this.isReplacedBy(instance, newcomer));
  }

  /**
   * Whether each newcomer at an instance's endpoint has a witness. That the newcomers or successors have gone is no evidence:
   * they may be restarting.
   */
  isCleared(instance: Instance): boolean {
    const newcomers = this.rivalsAt(instance);
    return (
      newcomers.length > 0 &&
      newcomers.every((newcomer) =>
        this.successorsOf(instance).some(
          (successor) => this.isWitness(successor, newcomer) && this.isCredible(successor, newcomer),
        ),
      )
    );
  }

  /** The newcomers at an instance's endpoint that have no witness. */
  strangersAt(instance: Instance): readonly Instance[] {
    return this.rivalsAt(instance).filter(
      (newcomer) => !this.successorsOf(instance).some((successor) => this.isWitness(successor, newcomer)),
    );
  }

  /**
   * All but the latest of the records with an instance's service, ID and address. This is no guess: they are one instance, which
   * a member registered without knowing it.
   */
  replacedNamesakesOf(instance: Instance): readonly Instance[] {
    const namesakes = this.namesakesAt(instance, instance.address).filter(
      (each) => routableAddressOf(each) !== null,
    );
    return namesakes.filter(
      (one) => claimOf(one) !== null && namesakes.some((each) => this.isLater(each, one)),
    );
  }

  private isReplacedBy(instance: Instance, newcomer: Instance): boolean {
    return this.successorsOf(instance).some(
      (successor) =>
        (this.isLater(newcomer, successor) && !hasOutlived(instance, successor, newcomer)) ||
        this.hasLeft(newcomer, successor),
    );
  }

  private isWitness(successor: Instance, newcomer: Instance): boolean {
    return this.newcomersAt(successor).some(({ service }) => service === newcomer.service);
  }

  /**
   * Two services that move one after the other leave a trail of suspects, each of which looks like a witness for the one before.
   * In such a trail the ID leaves the witness only after the newcomer has come.
   */
  private isCredible(witness: Instance, newcomer: Instance): boolean {
    if (!isHidden(witness) && !this.isFormer(witness)) return true;
    return this.successorsOf(witness).some((each) => this.isLater(newcomer, each));
  }

  /** Whether the newcomer's ID has an earlier instance at the successor's endpoint. */
  private hasLeft(newcomer: Instance, successor: Instance): boolean {
    const endpoint = endpointNameOf(successor);
    return this.namesakesAt(newcomer, successor.address).some(
      (each) => endpoint !== null && endpointNameOf(each) === endpoint && this.isLater(newcomer, each),
    );
  }

  /** The newcomers that count against an instance. */
  private rivalsAt(instance: Instance): readonly Instance[] {
    const newcomers = this.newcomersAt(instance);
    if (newcomers.length === 0 || claimOf(instance) === null) return [];
    const hiding = hidingOf(instance);
    return newcomers.filter(
      (each) => (hiding === "hidden" || each.fence > hiding) && this.mayEvict(each, instance),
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
    return this.newcomers.getOrInsertComputed(instance, () =>
      neighboursOf(this.catalog, instance).filter(
        (each) => each.service !== instance.service && this.isLater(each, instance),
      ),
    );
  }

  private successorsOf(instance: Instance): readonly Instance[] {
    return this.byId
      .getOrInsertComputed(consulIdOf(instance), (id) => this.catalog.named(`id ${id}`))
      .filter((each) => each.service === instance.service && this.isLater(each, instance));
  }

  /** The instances at an address that have the service and ID of `instance`. */
  private namesakesAt(instance: Instance, address: string): readonly Instance[] {
    return this.catalog
      .named(`id ${consulIdOf(instance)} at ${address}`)
      .filter((each) => each.service === instance.service);
  }

  private isLater(one: Instance, other: Instance): boolean {
    return this.orderOf(one) > this.orderOf(other);
  }

  /** The directory does not show a repeated registration, so times come from the records. A CP namespace has only fences. */
  private orderOf(instance: Instance): number {
    return this.orders.getOrInsertComputed(
      instance,
      ({ namespace, id, fence }) => this.deps.registry.instance(namespace, id)?.stamps?.idUs ?? fence,
    );
  }
}

/** The listed instances at an instance's address and port. */
export function neighboursOf(catalog: ServiceCatalog, instance: Instance): readonly Instance[] {
  const name = endpointNameOf(instance);
  return name === null || catalog.count(name) > neighboursMax ? [] : catalog.named(name);
}

/** The mark of an instance that is known to run: the instances that are at its endpoint do not count against it. */
export function newestFenceAt(catalog: ServiceCatalog, instance: Instance): number {
  return Math.max(instance.fence, ...neighboursOf(catalog, instance).map(({ fence }) => fence));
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
