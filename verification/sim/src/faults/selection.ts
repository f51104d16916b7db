/**
 * Resolves a plan's selectors against the state of the machines when a fault begins.
 */

import { type ConfState, type CoreView, type NodeId, Role } from "@quorate/raft";
import type { RandomStream } from "@quorate/testkit/random";
import type { Fault, Selector } from "../plan/plan.ts";

/** What a selector goes by: of a simulated machine, or of a real member. */
export type Selectable = {
  readonly id: NodeId;
  readonly name: string;
  /** Why it will never run again; null: it may. */
  readonly brokenBy: string | null;
  /** Null while it does not run. */
  readonly view: (Pick<CoreView, "role" | "term"> & { readonly config: Pick<ConfState, "learners"> }) | null;
};

/** All that there are, by name. */
export type Fleet<Machine> = { readonly machines: ReadonlyMap<string, Machine> };

/** Machines that faults may hit. */
export function candidates<Machine extends Selectable>(world: Fleet<Machine>): Machine[] {
  return [...world.machines.values()].filter(({ brokenBy }) => brokenBy === null);
}

/** The machines that a selector means now. */
export function select<Machine extends Selectable>(
  selector: Selector,
  world: Fleet<Machine>,
  random: RandomStream,
): readonly Machine[] {
  const all = candidates(world);
  const share = (percent: number): number => Math.ceil((all.length * percent) / 100);
  switch (selector.mode) {
    case "one":
      return all.length === 0 ? [] : [random.pick(all)];
    case "all":
      return all;
    case "fixed":
      return random.sample(all, selector.value);
    case "fixed-percent":
      return random.sample(all, share(selector.value));
    case "random-max-percent":
      return random.sample(all, random.below(share(selector.value) + 1));
    case "x-names":
      return all.filter(({ name }) => selector.value.includes(name));
    case "x-met":
      // The driver replaces this selector with names once a member matches.
      return [];
    case "x-role":
      return ofRole(selector.value, all, random);
    case "x-target":
      return target(selector.value, all, random);
  }
}

/** Whether every name in a fault's selectors and links is that of a machine. Otherwise the fault was not injected as it was meant. */
export function knowsNames(fault: Fault, { machines }: Fleet<unknown>): boolean {
  if (fault.kind === "x-link-cut")
    return fault.links.flatMap((link) => link.split(">")).every((name) => machines.has(name));
  return [fault.selector, "target" in fault ? fault.target : undefined].every(
    (selector) => selector?.mode !== "x-names" || selector.value.every((name) => machines.has(name)),
  );
}

/** Names members for people; null if there are none. */
export function describeMembers(members: readonly Pick<Selectable, "name">[]): string | null {
  return members.length === 0
    ? null
    : members
        .map(({ name }) => name)
        .sort()
        .join(", ");
}

function ofRole<Machine extends Selectable>(
  role: "leader" | "follower" | "learner",
  all: readonly Machine[],
  random: RandomStream,
): readonly Machine[] {
  const isLearner = ({ id, view }: Machine): boolean => view?.config.learners.includes(id) ?? false;
  // A partitioned member may still consider itself the leader, so select the leader of the highest term.
  const highest = Math.max(...all.map(({ view }) => (view?.role === Role.leader ? view.term : 0)));
  const isLeader = ({ view }: Machine): boolean => view?.role === Role.leader && view.term === highest;
  const found = all.filter((machine) => {
    if (machine.view === null) return false;
    if (role === "leader") return isLeader(machine);
    return role === "learner" ? isLearner(machine) : !isLeader(machine) && !isLearner(machine);
  });
  return found.length === 0 ? [] : [random.pick(found)];
}

type Target = Extract<Selector, { mode: "x-target" }>["value"];

function target<Machine extends Selectable>(
  value: Target,
  all: readonly Machine[],
  random: RandomStream,
): readonly Machine[] {
  const majority = Math.floor(all.length / 2) + 1;
  switch (value) {
    case "minority":
      return random.sample(all, all.length - majority);
    case "majority":
      return random.sample(all, majority);
    case "minority-third":
      return random.sample(all, Math.floor((all.length - 1) / 3));
    case "primaries":
      return all.filter(({ view }) => view?.role === Role.leader);
    case "majorities-ring":
    case "bridge":
      return all;
  }
}

/** The links that a partition with a target blocks, in both directions. */
export function partitionPairs<Machine extends Selectable>(
  value: Target,
  world: Fleet<Machine>,
  random: RandomStream,
): readonly (readonly [Machine, Machine])[] {
  const all = random.sample(candidates(world), world.machines.size);
  const pairs: [Machine, Machine][] = [];
  const chosen = new Set(value === "majorities-ring" || value === "bridge" ? [] : target(value, all, random));
  const middle = Math.floor(all.length / 2);
  const reach = Math.floor(Math.floor(all.length / 2) / 2) || 1;
  for (const [position, one] of all.entries()) {
    for (let at = position + 1; at < all.length; at++) {
      const other = all[at] as Machine;
      const around = Math.min(at - position, all.length - (at - position));
      // A ring: everybody sees a majority, no two the same one. A bridge: two halves that see one in the middle.
      const isCut =
        value === "majorities-ring"
          ? around > reach
          : value === "bridge"
            ? position < middle && at > middle
            : chosen.has(one) !== chosen.has(other);
      if (isCut) pairs.push([one, other]);
    }
  }
  return pairs;
}
