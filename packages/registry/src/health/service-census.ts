/**
 * Instance counts per service, updated with every change, so that no decision about a service has to visit its instances.
 */

import type { Directory } from "../directory.ts";
import { isHidden } from "../records/hiding.ts";
import { type Instance, keyOf, worstCheckOf } from "../records/instance.ts";

/** Instances of one service, whichever member checks them. */
export type ServiceCounts = {
  /** In service, with no critical check. Instances that flap damping holds back are included. */
  healthy: number;
  /** The healthy instances that pass all checks and are not held back. */
  stable: number;
  /** The healthy instances that flap damping holds back. */
  heldBack: number;
  protected: number;
};

const none: Readonly<ServiceCounts> = { healthy: 0, stable: 0, heldBack: 0, protected: 0 };

/** Counts what a directory shows. */
export class ServiceCensus {
  private readonly directory: Directory;
  private readonly services = new Map<string, ServiceCounts>();
  private changed = new Set<string>();

  /** The directory must still be empty. */
  constructor(directory: Directory) {
    this.directory = directory;
    directory.subscribe((former, present) => {
      if (former !== null) this.count(former, -1);
      if (present !== null) this.count(present, 1);
    });
  }

  /** The counts of a service, by {@link serviceKeyOf}. */
  of(service: string): Readonly<ServiceCounts> {
    return this.services.get(service) ?? none;
  }

  /** The counts of an instance's service without that instance. */
  ofOthers(instance: Instance): Readonly<ServiceCounts> {
    const counts = { ...this.of(serviceKeyOf(instance)) };
    const shown = this.directory.instance(keyOf(instance));
    if (shown?.service === instance.service) add(counts, shown, -1);
    return counts;
  }

  /** Returns the services in which an instance has changed since the last call. */
  takeChanged(): ReadonlySet<string> {
    const { changed } = this;
    this.changed = new Set();
    return changed;
  }

  private count(instance: Instance, by: 1 | -1): void {
    const service = serviceKeyOf(instance);
    const counts = this.services.get(service) ?? { ...none };
    add(counts, instance, by);
    if (counts.healthy === 0 && counts.protected === 0) this.services.delete(service);
    else this.services.set(service, counts);
    this.changed.add(service);
  }
}

/** A service's name among those of all namespaces. */
export function serviceKeyOf({ namespace, service }: Pick<Instance, "namespace" | "service">): string {
  return `${namespace}\n${service}`;
}

function add(counts: ServiceCounts, instance: Instance, by: 1 | -1): void {
  if (instance.protection !== null) counts.protected += by;
  if (instance.isDraining || instance.maintenance !== null || instance.isHostLost === true) return;
  const health = worstCheckOf(instance);
  if (health === "critical" || isHidden(instance)) return;
  counts.healthy += by;
  if (instance.flapping !== null) counts.heldBack += by;
  else if (health === "passing") counts.stable += by;
}
