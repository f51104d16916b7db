/**
 * Decides whether a fault that found its targets changed anything. It only observes, so it does not affect the run.
 */

import type { Observation } from "../observe/observation.ts";
import type { Fault } from "../plan/plan.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";

/** Called when the fault ends, before it is undone. */
export type HadEffect = () => boolean;

/** A fault of links has an effect if both ends of one of them run. */
export function watchLinks(pairs: readonly (readonly Machine[])[], { time }: World): HadEffect {
  const beganUs = time.nowUs;
  return () => pairs.some((pair) => pair.every((machine) => machine.ranAfter(beganUs)));
}

/** A fault of snapshot transfers has an effect if one is sent. */
export function watchSnapshots(world: World): HadEffect {
  return watchFor(world, "raft", (seen) => seen.kind === "raft" && seen.event.kind === "snapshot-sent");
}

/** Watches a fault of one machine. To be called before the fault begins. */
export function watchMachineFault(fault: Fault, machine: Machine, world: World): HadEffect {
  const { id, isHeld, hasPower, disk } = machine;
  const { errors } = disk;
  const hasRun = watchLinks([[machine]], world);
  switch (fault.kind) {
    case "pod-kill":
      // A killed process leaves unsynced writes behind, which a power loss still destroys.
      return () => !isHeld || (fault.losesPower && hasPower);
    case "pod-failure":
      return () => !isHeld;
    case "x-restart-storm":
      return () => !isHeld || hasRun();
    case "x-bit-rot":
      return () => true;
    case "io-fault":
      return () => disk.errors > errors;
    case "x-aimed-power-loss":
      return watchFor(
        world,
        "life",
        (seen) => seen.kind === "life" && seen.what === "crashed" && seen.node === id,
      );
    default:
      return hasRun;
  }
}

function watchFor(
  { witness }: World,
  kind: Observation["kind"],
  matches: (seen: Observation) => boolean,
): HadEffect {
  let wasSeen = false;
  const take = (seen: Observation): void => {
    wasSeen ||= matches(seen);
  };
  witness.subscribe(take, [kind]);
  return () => wasSeen;
}
