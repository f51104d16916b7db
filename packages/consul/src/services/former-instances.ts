/**
 * Hides what a service leaves behind when it returns under its ID. Otherwise the next service at the former address would pass
 * the former instance's checks for good.
 *
 * `suspects.ts` guesses which instances those are. A guess can be wrong, so a suspect stays registered, and is shown again when
 * there is evidence that it runs. The verdict is written into its record: it must outlast the records that led to it, and reach
 * members that do not serve Consul's API.
 */

import type { CancelTimer } from "@quorate/foundation";
import {
  checkerOf,
  type Hiding,
  type Instance,
  isHidden,
  keyOf,
  reportedStatusOf,
  routableAddressOf,
} from "@quorate/registry";
import { asServer, type RegistryCaller } from "@quorate/registry-server";
import type { CatalogDeps, ServiceCatalog } from "./catalog.ts";
import { consulIdOf, longIdOf } from "./description.ts";
import type { RegistryAccess } from "./registrar.ts";
import { serviceNamespace } from "./service-definition.ts";
import { neighboursOf, newestFenceAt, Suspects } from "./suspects.ts";

/** What {@link FormerInstances} depends on. */
export type FormerInstancesDeps = Pick<CatalogDeps, "clock" | "registry"> & {
  readonly api: Pick<RegistryAccess, "deregister" | "setHiding" | "modeOf">;
  /** Whether authentication is disabled. Default: it is. */
  readonly isOpen?: () => boolean;
  /** Receives the warnings that a service ID has gained a second instance, or that one is hidden or shown again. Default: nothing does. */
  readonly warnOfSharedId?: (message: string) => void;
};

/** Beyond this many hidden instances, those that have failed a check from one sweep to the next are removed. */
const hiddenMax = 1000;
const sweepMs = 3_600_000;
/** The pause before a verdict is written for another member, or again after a failure. */
const retryMs = 1000;

const server: RegistryCaller = { address: "", ask: asServer, demand: () => undefined };

/** Follows the instances of Consul's namespace until it is stopped. */
export class FormerInstances {
  private readonly catalog: ServiceCatalog;
  private readonly deps: FormerInstancesDeps;
  /** Keys of instances that changed: directory listeners must not write. */
  private readonly pending = new Set<string>();
  /** Keys of instances whose verdict is still to be written. */
  private readonly postponed = new Set<string>();
  /** The keys of instances that are hidden or have a newcomer, by their client's ID. Only these concern a successor. */
  private readonly contested = new Map<string, Set<string>>();
  /** The keys of hidden instances that have failed a check ever since the last sweep. */
  private failing = new Set<string>();
  private readonly unsubscribe: () => void;
  private cancelRetry: CancelTimer | null = null;
  private cancelSweep: CancelTimer | null = null;
  private isStopped = false;

  constructor(catalog: ServiceCatalog, deps: FormerInstancesDeps) {
    this.catalog = catalog;
    this.deps = deps;
    const { directory } = catalog;
    this.unsubscribe = directory.subscribe((former, present) => {
      if (former?.namespace === serviceNamespace) this.setContested(former, false);
      if (former !== null && (present === null || !isFailing(present))) this.failing.delete(keyOf(former));
      if (present?.namespace === serviceNamespace) this.examine(present);
    });
    for (const instance of directory.all())
      if (instance.namespace === serviceNamespace) this.examine(instance);
  }

  stop(): void {
    this.isStopped = true;
    this.unsubscribe();
    this.pending.clear();
    this.cancelRetry?.();
    this.cancelSweep?.();
  }

  private examine(instance: Instance): void {
    if (routableAddressOf(instance) === null) return;
    if (this.pending.size === 0) this.deps.clock.defer(() => this.run());
    this.pending.add(keyOf(instance));
  }

  private run(): void {
    const { catalog } = this;
    const changed = this.present(this.pending);
    this.pending.clear();
    const near = changed.flatMap((instance) => [instance, ...neighboursOf(catalog, instance)]);
    const ids = new Set(near.map(consulIdOf));
    const suspects = new Suspects(catalog, this.deps);
    const replaced = new Set(changed.flatMap((instance) => suspects.replacedNamesakesOf(instance)));
    const contested = [...ids].flatMap((id) => this.present(this.contested.get(id) ?? []));
    this.judge(suspects, new Set([...near, ...contested]).difference(replaced), false);
    for (const instance of replaced) this.remove(instance, "its ID was registered again at its address");
    if (catalog.count("hidden") > hiddenMax)
      this.cancelSweep ??= this.deps.clock.setTimer(() => this.sweep(), sweepMs);
  }

  /** `isOverdue`: the members that check these instances have had the time to write the verdicts. */
  private judge(suspects: Suspects, instances: Iterable<Instance>, isOverdue: boolean): void {
    const isConsistent = this.deps.api.modeOf(serviceNamespace) === "cp";
    const verdicts = new Map<Instance, Hiding>();
    // All are judged before any is changed: each of two that have exchanged addresses is evidence against the other.
    for (const instance of instances) {
      const wasHidden = isHidden(instance);
      this.setContested(instance, wasHidden || suspects.strangersAt(instance).length > 0);
      if (!wasHidden && suspects.isFormer(instance)) verdicts.set(instance, "hidden");
      else if ((wasHidden || suspects.needsWitness(instance)) && suspects.isCleared(instance))
        verdicts.set(instance, newestFenceAt(this.catalog, instance));
    }
    for (const [instance, hiding] of verdicts) {
      // Another member's write takes the instance over, so it waits for a checker that is lost or does not serve Consul's API.
      if (isOverdue || isConsistent || checkerOf(instance) === this.catalog.nodes.selfId)
        void this.write(instance, hiding);
      else this.postpone(instance);
    }
  }

  private async write(instance: Instance, hiding: Hiding): Promise<void> {
    const { api, warnOfSharedId } = this.deps;
    const name = `the instance of the service ID ${JSON.stringify(consulIdOf(instance))} at ${instance.address}`;
    try {
      if (!(await api.setHiding(instance, hiding))) return;
    } catch {
      this.postpone(instance);
      return;
    }
    if (hiding === "hidden")
      warnOfSharedId?.(
        `hiding ${name}, because that ID has been registered again and its place is taken; if it still runs there, give each host its own IDs, and register it again; otherwise deregister ${longIdOf(instance)}`,
      );
    else if (isHidden(instance))
      warnOfSharedId?.(`showing ${name} again, because another host runs the same two services on one port`);
  }

  private postpone(instance: Instance): void {
    if (this.isStopped) return;
    this.postponed.add(keyOf(instance));
    this.cancelRetry ??= this.deps.clock.setTimer(() => {
      const instances = this.present(this.postponed);
      this.postponed.clear();
      this.cancelRetry = null;
      this.judge(new Suspects(this.catalog, this.deps), instances, true);
    }, retryMs);
  }

  private sweep(): void {
    const { clock, registry } = this.deps;
    const hidden = this.catalog.named("hidden");
    // During a partition, a check may fail only on this side.
    const failing = registry.standing().missing.length === 0 ? hidden.filter(isFailing) : [];
    const dead = failing.filter((instance) => this.failing.has(keyOf(instance)));
    this.failing = new Set(failing.map(keyOf));
    const excess = Math.max(0, hidden.length - hiddenMax);
    // Sorted alike at all members, so that they remove the same ones.
    for (const instance of dead.slice(0, excess))
      this.remove(instance, "it was hidden, and failed its check");
    this.cancelSweep = excess === 0 ? null : clock.setTimer(() => this.sweep(), sweepMs);
  }

  private remove({ namespace, id, fence }: Instance, by: string): void {
    // After a failure, the next change or sweep repeats it.
    this.deps.api
      .deregister(namespace, id, { fence, keepsRoleHolder: true, by }, server)
      .catch(() => undefined);
  }

  private present(keys: Iterable<string>): readonly Instance[] {
    return [...keys].flatMap((key) => this.catalog.directory.instance(key) ?? []);
  }

  private setContested(instance: Instance, isContested: boolean): void {
    const id = consulIdOf(instance);
    const keys = this.contested.get(id);
    if (isContested) this.contested.set(id, (keys ?? new Set<string>()).add(keyOf(instance)));
    else if (keys?.delete(keyOf(instance)) === true && keys.size === 0) this.contested.delete(id);
  }
}

function isFailing(instance: Instance): boolean {
  return isHidden(instance) && instance.checks.some((check) => reportedStatusOf(check) === "critical");
}
