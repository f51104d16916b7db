/**
 * A claim lists the versions in which a proposer's code has its command. A member that lacks the command in such a version has other code
 * than its peers, and must stop. Without a claim it cannot know that: the command may belong to a version that is not active.
 *
 * A claim takes the place of an entry's initial state, as a state of version 0. That place is unused once the machine has begun, so
 * only then may an entry have a claim. Migration: entries of release 0.6.0 have none, and keep their outcome of that release.
 */

import { type MachineVersion, versionsOf } from "./define-machine.ts";
import { encodeState, type VersionedState } from "./machine-format.ts";

const claims = new WeakMap<MachineVersion, Map<string, Uint8Array>>();

/** The block that `encodeEntry` takes as the initial state. */
export function encodeClaim(machine: MachineVersion, name: string): Uint8Array {
  const known = claims.get(machine) ?? new Map<string, Uint8Array>();
  let claim = known.get(name);
  if (claim === undefined) {
    const value = versionsOf(machine).flatMap(({ version, commands }) =>
      Object.hasOwn(commands, name) ? [version] : [],
    );
    claim = encodeState({ version: 0, value }, "the claim");
    claims.set(machine, known.set(name, claim));
  }
  return claim;
}

/** The claimed versions; null if the entry has no claim. */
export function claimOf(initial: VersionedState | null): readonly unknown[] | null {
  return initial?.version === 0 && Array.isArray(initial.value) ? initial.value : null;
}
