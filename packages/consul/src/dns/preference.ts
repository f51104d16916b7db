/**
 * The order in which instances are offered: the caller's zone first, unless that would overload it.
 */

import type { Instance, RegistrySeams } from "@quorate/registry";

/** What determines an instance's position in a response. */
export type Preference = {
  /** As in an SRV record (RFC 2782): all with the lowest number are called before any other is. */
  readonly priority: number;
  /** The share of calls to those of its priority. */
  readonly weight: number;
};

/** An instance, and the share of calls that it can take now. */
export type Weighted = { readonly instance: Instance; readonly weight: number };

/**
 * A zone, or the instances that are not suspect, serve alone while they have at least this fraction of an even share of
 * the capacity. Below that, all calls would overload the few remaining instances.
 */
const evenShareMin = 0.5;

/**
 * Gives the rule by which instances of a service have their priorities.
 *
 * @param zone the caller's; empty: unknown
 */
export function prioritize(all: readonly Weighted[], zone: string): (instance: Instance) => number {
  const sound = all.filter(({ instance }) => instance.protection === null);
  const isSoundFirst = capacityOf(sound) >= capacityOf(all) * evenShareMin;
  const pool = isSoundFirst ? sound : all;
  const near = pool.filter(({ instance }) => instance.zone === zone);
  const evenShare = capacityOf(pool) / new Set(pool.map(({ instance }) => instance.zone)).size;
  const isNearFirst = zone !== "" && near.length > 0 && capacityOf(near) >= evenShare * evenShareMin;
  return (instance) => {
    const own = ownPriority(instance);
    if (own !== null) return own;
    if (isSoundFirst && instance.protection !== null) return 3;
    return isNearFirst && instance.zone !== zone ? 2 : 1;
  };
}

function capacityOf(all: readonly Weighted[]): number {
  return all.reduce((sum, { weight }) => sum + weight, 0);
}

/** The priority that an instance declares. */
function ownPriority({ meta: { priority = "" } }: Instance): number | null {
  return /^\d{1,5}$/.test(priority) && Number(priority) < 2 ** 16 ? Number(priority) : null;
}

/** Smaller than any meaningful weight. */
const leastWeight = 1e-6;
/** Clients use no more than this many; the rest are only rotated. */
const drawnMax = 256;

/**
 * Shuffles choices, which are sorted by priority, within each priority. Twice the weight is twice as likely to come
 * first, for callers that use the first record.
 */
export function shuffle<Choice extends Preference>(
  choices: readonly Choice[],
  random: RegistrySeams["random"],
): readonly Choice[] {
  const mixed: (readonly Choice[])[] = [];
  for (let from = 0; from < choices.length;) {
    const priority = choices[from]?.priority;
    const next = choices.findIndex((choice, at) => at > from && choice.priority !== priority);
    const end = next === -1 ? choices.length : next;
    const start = from + random.below(end - from);
    const turned = [...choices.slice(start, end), ...choices.slice(from, start)];
    mixed.push(draw(turned.slice(0, drawnMax), random), turned.slice(drawnMax));
    from = end;
  }
  return mixed.flat();
}

function draw<Choice extends Preference>(
  choices: readonly Choice[],
  random: RegistrySeams["random"],
): readonly Choice[] {
  // One number of the system's generator is the seed of a quick one (Marsaglia's xorshift).
  let state = 1 + random.below(2 ** 32 - 1);
  return choices
    .map((choice) => {
      state ^= state << 13;
      state ^= state >>> 17;
      state ^= state << 5;
      // Sorting by such numbers is drawing by weight without putting back (Efraimidis and Spirakis, 2006).
      return { choice, key: -Math.log((state >>> 0) / 2 ** 32) / Math.max(choice.weight, leastWeight) };
    })
    .sort((one, other) => one.key - other.key)
    .map(({ choice }) => choice);
}
