/**
 * Load balancing: selects the instance for the next call.
 *
 * The caller's own zone is preferred while it can carry the load. A zone with less than half of an even share of the
 * capacity gets proportionally fewer of its callers' calls, so that its last instance is not overloaded. Within that
 * set, instances are chosen by weight or by pending calls.
 */

import type { Random } from "@quorate/client";
import type { Clock } from "@quorate/foundation";
import type { ServiceInstance } from "../instance.ts";
import { Target } from "./target.ts";

/**
 * The load-balancing policy. `weighted`: smooth weighted round-robin. `least-pending`: of two random instances, the one
 * with fewer pending calls; suits slow or uneven calls.
 */
export type Balance = "weighted" | "least-pending";

/** The dependencies of a {@link Chooser}. */
export type ChooserDeps = {
  readonly balance: Balance;
  /** Empty if unknown; all instances then count as local. */
  readonly zone: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly onEject: (instance: ServiceInstance) => void;
  readonly onRestore: (instance: ServiceInstance) => void;
};

/** Below this fraction of an even share, a zone or the unsuspected instances do not get all calls. */
const evenShareMin = 0.5;
/** An instance that failed too often gets no calls for so long. */
const ejectionMs = 5_000;
/** An instance without weight is called only if there is no other. */
const weightMin = 1e-6;

/** The candidates: the caller's zone, the other zones, and the share of calls that stay in the zone. */
type Pool = { readonly near: readonly Target[]; readonly far: readonly Target[]; readonly nearShare: number };

const nobody: Pool = { near: [], far: [], nearShare: 0 };

/** Balances the calls of one service over its instances. */
export class Chooser {
  private readonly deps: ChooserDeps;
  private targets = new Map<string, Target>();
  private pool = nobody;
  /** When an ejection ends, which changes the pool. */
  private poolUntilMs = Number.POSITIVE_INFINITY;

  constructor(deps: ChooserDeps) {
    this.deps = deps;
  }

  /**
   * Installs a new list. Returns the monotonic time of the last pick of an instance that is no longer offered, because
   * that call may still be in flight.
   */
  update(instances: readonly ServiceInstance[]): number {
    const former = this.targets;
    this.targets = new Map();
    for (const instance of instances) {
      if (!instance.isOffered) continue;
      const known = former.get(instance.id);
      const isSame = known?.instance.fence === instance.fence && known.instance.host === instance.host;
      const target = isSame ? known : new Target(instance, this);
      target.instance = instance;
      this.targets.set(instance.id, target);
    }
    this.restoreSurplus();
    this.refill();
    let lastPickMs = Number.NEGATIVE_INFINITY;
    for (const target of former.values()) {
      if (this.targets.get(target.instance.id) !== target)
        lastPickMs = Math.max(lastPickMs, target.lastPickMs);
    }
    return lastPickMs;
  }

  /** The next instance; those in `tried` only if there are no others. Null: none is offered. */
  pick(tried: ReadonlySet<Target> = new Set()): Target | null {
    const nowMs = this.deps.clock.now();
    if (nowMs >= this.poolUntilMs) this.refill();
    const { near, far, nearShare } = this.pool;
    const isNear = nearShare >= 1 || this.deps.random() < nearShare;
    const [first, second] = isNear ? [near, far] : [far, near];
    const fresh = (targets: readonly Target[]): readonly Target[] =>
      tried.size === 0 ? targets : targets.filter((target) => !tried.has(target));
    const target =
      this.choose(fresh(first)) ?? this.choose(fresh(second)) ?? this.choose(first) ?? this.choose(second);
    if (target === null) return null;
    target.lastPickMs = nowMs;
    // An ejected instance gets one trial call, while other calls go elsewhere.
    if (target.isEjected) {
      target.ejectedUntilMs = nowMs + ejectionMs;
      this.refill();
    }
    return target;
  }

  /** At most half of the instances are ejected, so that the rest are not overloaded. Called only by targets. */
  mayEject(): boolean {
    return this.ejected().length < Math.floor(this.targets.size / 2);
  }

  /** Called only by targets. */
  onEject(target: Target): void {
    const isNews = target.ejectedUntilMs === 0;
    target.ejectedUntilMs = this.deps.clock.now() + ejectionMs;
    this.refill();
    if (isNews) this.deps.onEject(target.instance);
  }

  /** Called only by targets. */
  onRestore(target: Target): void {
    target.ejectedUntilMs = 0;
    this.refill();
    this.deps.onRestore(target.instance);
  }

  private ejected(): readonly Target[] {
    return [...this.targets.values()].filter(({ isEjected }) => isEjected);
  }

  /** When healthy instances leave, too many may be ejected, so the first ones are restored. */
  private restoreSurplus(): void {
    const ejected = [...this.ejected()].sort((one, other) => one.ejectedUntilMs - other.ejectedUntilMs);
    const surplus = Math.max(0, ejected.length - Math.floor(this.targets.size / 2));
    for (const { instance } of ejected.slice(0, surplus)) {
      this.targets.set(instance.id, new Target(instance, this));
      this.deps.onRestore(instance);
    }
  }

  private refill(): void {
    const nowMs = this.deps.clock.now();
    const all = [...this.targets.values()];
    const isLeftOut = (target: Target): boolean => target.isOnTrial || target.ejectedUntilMs > nowMs;
    this.poolUntilMs = Math.min(
      ...all.map(({ ejectedUntilMs }) =>
        ejectedUntilMs > nowMs ? ejectedUntilMs : Number.POSITIVE_INFINITY,
      ),
    );
    const usable = all.filter((target) => !isLeftOut(target));
    const sound = usable.filter(({ instance }) => instance.protection === "");
    const pool = capacityOf(sound) >= capacityOf(usable) * evenShareMin ? sound : usable;
    const { zone } = this.deps;
    const near = pool.filter(({ instance }) => instance.zone === zone);
    if (zone === "" || near.length === 0) {
      this.pool = { near: pool, far: [], nearShare: 1 };
      return;
    }
    const zones = new Set(pool.map(({ instance }) => instance.zone)).size;
    const far = pool.filter(({ instance }) => instance.zone !== zone);
    const nearShare = capacityOf(near) / ((capacityOf(pool) / zones) * evenShareMin);
    this.pool = { near, far, nearShare };
  }

  private choose(targets: readonly Target[]): Target | null {
    if (targets.length < 2) return targets[0] ?? null;
    return this.deps.balance === "weighted" ? nextInTurn(targets) : this.lessBusy(targets);
  }

  private lessBusy(targets: readonly Target[]): Target | null {
    const { random } = this.deps;
    const first = Math.floor(random() * targets.length);
    // Another one than the first, each with the same chance.
    const second = (first + 1 + Math.floor(random() * (targets.length - 1))) % targets.length;
    const [one, other] = [targets[first], targets[second]];
    if (one === undefined || other === undefined) return one ?? other ?? null;
    return loadOf(other) < loadOf(one) ? other : one;
  }
}

/** nginx's smooth order: 5, 1, 1 gives a a b a c a a, not five times the first. */
function nextInTurn(targets: readonly Target[]): Target | null {
  let total = 0;
  let best: Target | null = null;
  for (const target of targets) {
    const weight = weightOf(target);
    total += weight;
    target.credit += weight;
    if (best === null || target.credit > best.credit) best = target;
  }
  if (best !== null) best.credit -= total;
  return best;
}

function loadOf(target: Target): number {
  return (target.pending + 1) / weightOf(target);
}

function weightOf({ instance }: Target): number {
  return Math.max(instance.weight, weightMin);
}

function capacityOf(targets: readonly Target[]): number {
  return targets.reduce((sum, target) => sum + weightOf(target), 0);
}
