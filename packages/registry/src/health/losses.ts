/**
 * Counts the instances of each service that recently went silent, and decides when they are too many to be plausible.
 *
 * Each service is evaluated separately. Deregistrations do not count, so scaling a service down leaves no losses behind.
 */

/** Times in milliseconds. */
export type LossLimits = {
  /** How long a loss counts. */
  readonly windowMs: number;
  /** The share of a service that may fall silent within that time; one instance always may. */
  readonly share: number;
};

/** Too many losses. */
export type Excess = { readonly lost: number; readonly size: number };

type Loss = { readonly atMs: number; readonly isRemoved: boolean };

/** Losses of one service, the oldest first. */
type Service = { readonly losses: Map<string, Loss>; removed: number };

/** Silent instances by service. */
export class Losses {
  private readonly limits: LossLimits;
  private readonly services = new Map<string, Service>();

  constructor(limits: LossLimits) {
    this.limits = limits;
  }

  /** Records that an instance went silent, whichever member noticed, and whether it was removed as a result. */
  note(service: string, id: string, isRemoved: boolean, nowMs: number): void {
    const known = this.recent(service, nowMs) ?? { losses: new Map<string, Loss>(), removed: 0 };
    drop(known, id);
    known.losses.set(id, { atMs: nowMs, isRemoved });
    if (isRemoved) known.removed++;
    this.services.set(service, known);
  }

  /** The instance was heard again. */
  forget(service: string, id: string, nowMs: number): void {
    const known = this.recent(service, nowMs);
    if (known === null) return;
    drop(known, id);
    if (known.losses.size === 0) this.services.delete(service);
  }

  /**
   * If losing this instance would exceed the limit: the recent losses including it, and the service's size. Null if it
   * may be removed.
   * @param present the service's current instances, including this one
   */
  excess(service: string, id: string, present: number, nowMs: number): Excess | null {
    const known = this.recent(service, nowMs);
    const own = known?.losses.get(id);
    const size = present + (known?.removed ?? 0) - (own?.isRemoved === true ? 1 : 0);
    const lost = (known?.losses.size ?? 0) + (own === undefined ? 1 : 0);
    return lost > Math.max(1, this.limits.share * size) ? { lost, size } : null;
  }

  /** Recent losses of a service, without that of the instance `exceptId`. */
  count(service: string, exceptId: string | null, nowMs: number): number {
    const losses = this.recent(service, nowMs)?.losses;
    if (losses === undefined) return 0;
    return losses.size - (exceptId !== null && losses.has(exceptId) ? 1 : 0);
  }

  /** Drops expired losses. Call this periodically. */
  sweep(nowMs: number): void {
    for (const service of this.services.keys()) this.recent(service, nowMs);
  }

  /** The losses of a service that still count; null if none. */
  private recent(service: string, nowMs: number): Service | null {
    const known = this.services.get(service);
    if (known === undefined) return null;
    for (const [id, { atMs }] of known.losses) {
      if (nowMs - atMs < this.limits.windowMs) return known;
      drop(known, id);
    }
    this.services.delete(service);
    return null;
  }
}

function drop(service: Service, id: string): void {
  if (service.losses.get(id)?.isRemoved === true) service.removed--;
  service.losses.delete(id);
}
