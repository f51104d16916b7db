/**
 * Network faults. Each function starts a fault on some links and returns how to end it.
 */

import { type LinkFault, noLinkFault } from "@quorate/testkit/machine";
import type { RandomStream } from "@quorate/testkit/random";
import type { Fault, LinkSelection, Selector } from "../plan/plan.ts";
import type { World } from "../world/world.ts";
import { type HadEffect, watchLinks, watchSnapshots } from "./fault-effect.ts";
import { candidates, type Fleet, partitionPairs, type Selectable, select } from "./selection.ts";

/** Takes a fault back. */
export type Undo = () => void;

/** A fault that has begun. `whom` names the members or links that it hit; null: it found no target. */
export type Injection = {
  readonly undo: Undo;
  readonly whom: string | null;
  /** Default: hitting the target is the effect. */
  readonly hadEffect?: HadEffect;
};

type Pair<Machine> = readonly [from: Machine, to: Machine];

/** Which ways a fault is on, and what it does to them. */
export type FaultyLinks<Machine> = { readonly pairs: readonly Pair<Machine>[]; readonly wayFault: LinkFault };

/** Begins a fault; null if it is none of the network. */
export function beginNetworkFault(fault: Fault, world: World, random: RandomStream): Injection | null {
  switch (fault.kind) {
    case "x-snapshot-cut":
      world.network.snapshotCutAtBytes = fault.atBytes;
      return {
        hadEffect: watchSnapshots(world),
        whom: "all snapshots",
        undo: () => {
          world.network.snapshotCutAtBytes = Number.POSITIVE_INFINITY;
        },
      };
    case "x-slow-snapshots": {
      const byUs = fault.byMs * 1000;
      world.network.snapshotDelayUs += byUs;
      return {
        hadEffect: watchSnapshots(world),
        whom: "all snapshots",
        undo: () => {
          world.network.snapshotDelayUs -= byUs;
        },
      };
    }
    default: {
      const ways = faultyLinks(fault, world, random);
      return ways === null
        ? null
        : {
            undo: cut(ways.pairs, world, ways.wayFault),
            whom: describeLinks(ways.pairs, world),
            hadEffect: watchLinks(ways.pairs, world),
          };
    }
  }
}

/** What a fault means for the ways between members as they are now; null if it is not about those. */
export function faultyLinks<Machine extends Selectable>(
  fault: Fault,
  world: Fleet<Machine>,
  random: RandomStream,
): FaultyLinks<Machine> | null {
  const on = (pairs: readonly Pair<Machine>[], what: Partial<LinkFault>): FaultyLinks<Machine> => ({
    pairs,
    wayFault: { ...noLinkFault, ...what },
  });
  switch (fault.kind) {
    case "network-delay":
      return on(selected(fault, world, random), {
        delayUs: fault.latencyMs * 1000,
        jitterUs: fault.jitterMs * 1000,
      });
    case "network-loss":
      return on(selected(fault, world, random), { lossPerMillion: perMillion(fault.percent) });
    case "network-duplicate":
      return on(selected(fault, world, random), { duplicatePerMillion: perMillion(fault.percent) });
    case "network-reorder":
      return on(selected(fault, world, random), {
        reorderPerMillion: perMillion(fault.percent),
        reorderByUs: fault.byMs * 1000,
      });
    case "network-bandwidth":
      return on(selected(fault, world, random), { bytesPerSecond: fault.bytesPerSecond });
    case "network-partition":
      return on(partitioned(fault, world, random), { isCut: true });
    case "x-link-cut":
      return on(named(fault.links, world), { isCut: true });
    case "x-clog":
      return on(selected(fault, world, random), { isClogged: true });
    default:
      return null;
  }
}

/** Names links for people, as in `a↔b, a→c`; null if there are none. */
export function describeLinks<Machine extends Selectable>(
  pairs: readonly Pair<Machine>[],
  { machines }: Fleet<Machine>,
): string | null {
  const links = new Set(pairs.map(([from, to]) => `${from.name}→${to.name}`));
  if (links.size === 0) return null;
  if (links.size === machines.size * (machines.size - 1)) return "all links";
  const texts = pairs.map(([{ name: from }, { name: to }]) =>
    links.has(`${to}→${from}`) ? [from, to].sort().join("↔") : `${from}→${to}`,
  );
  return [...new Set(texts)].sort().join(", ");
}

function perMillion(percent: number): number {
  return Math.round(percent * 10_000);
}

function selected<Machine extends Selectable>(
  { selector, direction = "both", target }: LinkSelection & { readonly selector: Selector },
  world: Fleet<Machine>,
  random: RandomStream,
): readonly Pair<Machine>[] {
  const chosen = select(selector, world, random);
  const others = target === undefined ? candidates(world) : select(target, world, random);
  return between(chosen, others, direction);
}

function partitioned<Machine extends Selectable>(
  fault: Fault & { kind: "network-partition" },
  world: Fleet<Machine>,
  random: RandomStream,
): readonly Pair<Machine>[] {
  const { selector, direction, target } = fault;
  if (selector.mode === "x-target" && target === undefined) {
    return partitionPairs(selector.value, world, random).flatMap(([one, other]) => {
      if (direction === "both") return [[one, other] as const, [other, one] as const];
      return direction === "to" ? [[other, one] as const] : [[one, other] as const];
    });
  }
  return selected(fault, world, random);
}

/** Ways by their names; those between machines that are not there are left out. */
function named<Machine extends Selectable>(
  links: readonly string[],
  world: Fleet<Machine>,
): readonly Pair<Machine>[] {
  return links.flatMap((link): Pair<Machine>[] => {
    const [from, to] = link.split(">").map((name) => world.machines.get(name));
    return from === undefined || to === undefined ? [] : [[from, to]];
  });
}

/** The links between two groups; every link, if both groups contain all members. */
function between<Machine extends Selectable>(
  ones: readonly Machine[],
  others: readonly Machine[],
  direction: "to" | "from" | "both",
): readonly Pair<Machine>[] {
  const isWhole = ones.length === others.length;
  const pairs: Pair<Machine>[] = [];
  for (const one of ones) {
    for (const other of others) {
      if (one === other || (!isWhole && ones.includes(other))) continue;
      if (direction !== "to") pairs.push([one, other]);
      if (direction !== "from") pairs.push([other, one]);
    }
  }
  return pairs;
}

function cut(pairs: readonly Pair<Selectable>[], { network, witness }: World, wayFault: LinkFault): Undo {
  const ways = pairs.map(([from, to]) => [from.id, to.id] as const);
  const isCut = wayFault.isCut || wayFault.isClogged;
  witness.see(0, { kind: "ways", ways, on: true, isCut });
  for (const [from, to] of pairs) network.way(from.id, to.id).add(wayFault);
  return () => {
    witness.see(0, { kind: "ways", ways, on: false, isCut });
    for (const [from, to] of pairs) {
      network.way(from.id, to.id).remove(wayFault);
      network.unclog(from.id, to.id);
    }
  };
}
