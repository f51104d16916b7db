/**
 * Administrative faults: add, remove, replace and promote members and transfer leadership, through the members' own API,
 * while the workload continues.
 */

import { Role } from "@quorate/raft";
import type { RandomStream } from "@quorate/testkit/random";
import type { Fault } from "../plan/plan.ts";
import type { Machine } from "../world/machine.ts";
import { addressOf, type World } from "../world/world.ts";
import { candidates, describeMembers } from "./selection.ts";

const changeTimeoutMs = 5000;
/** A cluster does not grow beyond what began by more than so many. */
const growthMax = 2;

type MembershipFault = Extract<
  Fault,
  { kind: "x-transfer-leadership" | "x-wipe-and-rejoin" | "x-membership" }
>;

/** Requests a change, and names the members that it concerns; null if there are none. Its outcome shows in the log. */
export function beginMembershipFault(
  fault: MembershipFault,
  chosen: readonly Machine[],
  world: World,
  random: RandomStream,
): string | null {
  switch (fault.kind) {
    case "x-transfer-leadership":
      ask(world, random, (machine) => machine.member?.stepDown({ force: random.chance(500_000) }));
      return describeMembers(candidates(world).filter(({ view }) => view?.role === Role.leader));
    case "x-wipe-and-rejoin":
      return describeMembers(chosen.filter((machine) => wipe(machine, world, random)));
    case "x-membership": {
      const name = change(fault.change, chosen, world, random);
      return candidates(world).some(({ member }) => member !== null) ? name : null;
    }
  }
}

type Change = Extract<Fault, { kind: "x-membership" }>["change"];

function change(
  what: Change,
  [first]: readonly Machine[],
  world: World,
  random: RandomStream,
): string | null {
  switch (what) {
    case "add": {
      if (world.voters().length >= world.plan.members + growthMax) return null;
      const added = newcomer(world);
      add(added, random.pick(additions), world, random);
      return added.name;
    }
    case "add-absent": {
      const absent = newcomer(world);
      absent.destroy();
      add(absent, "voter-later", world, random);
      return absent.name;
    }
    case "remove":
      if (first === undefined || world.voters().length <= 2) return null;
      remove(first, world, random);
      return first.name;
    case "replace":
      if (first === undefined) return null;
      replace(first, world, random);
      return first.name;
    case "promote": {
      const [id] = world.ghost.latestConfig?.learners ?? [];
      if (id === undefined) return null;
      ask(world, random, (machine) => machine.member?.promoteMember(id, { timeoutMs: changeTimeoutMs }));
      return world.nameOf(id);
    }
    case "update": {
      if (first === undefined) return null;
      const update = { id: first.id, addresses: [addressOf(first.name)] };
      ask(world, random, (machine) => machine.member?.updateMember(update, { timeoutMs: changeTimeoutMs }));
      return first.name;
    }
  }
}

/** Has some member do something, if it runs. */
function ask(
  world: World,
  random: RandomStream,
  call: (machine: Machine) => Promise<unknown> | undefined,
): void {
  const running = candidates(world).filter(({ member }) => member !== null);
  if (running.length === 0) return;
  const machine = random.pick(running);
  machine.arrive(() => {
    // What it came to shows in the log, if anything.
    call(machine)?.catch(() => undefined);
  });
}

/** A new machine, under a name that was never used. */
function newcomer(world: World): Machine {
  const name = `n${world.machines.size}`;
  const machine = world.add(name, world.machines.size % world.plan.members, true);
  machine.start();
  return machine;
}

const additions = ["voter", "learner", "voter-later"] as const;

function add(
  { id, name }: Machine,
  as: (typeof additions)[number],
  world: World,
  random: RandomStream,
): void {
  const member = { id, name, addresses: [addressOf(name)] };
  ask(world, random, (machine) => machine.member?.addMember(member, { as, timeoutMs: changeTimeoutMs }));
}

function remove({ id }: Machine, world: World, random: RandomStream): void {
  world.requestedRemovals.add(id);
  ask(world, random, (machine) => machine.member?.removeMember(id, { timeoutMs: changeTimeoutMs }));
}

function replace({ id }: Machine, world: World, random: RandomStream): void {
  world.requestedRemovals.add(id);
  const { id: newId, name } = newcomer(world);
  const member = { id: newId, name, addresses: [addressOf(name)] };
  ask(world, random, (machine) => machine.member?.replaceMember(id, member, { timeoutMs: changeTimeoutMs }));
}

/** A machine burns down, and a new one takes its place; false if the cluster cannot bear it. */
function wipe(machine: Machine, world: World, random: RandomStream): boolean {
  if (!world.atlas.charge(machine.id)) return false;
  machine.destroy();
  replace(machine, world, random);
  return true;
}
