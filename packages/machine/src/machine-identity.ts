/**
 * Computes the identity of a definition. `@quorate/foundation/machine-conflict` has the format, and compares identities.
 */

import { crc32, encodeText } from "@quorate/foundation/bytes";
import { classOf, type MachineVersion, versionsOf } from "./define-machine.ts";

const lengthMax = 70;

export function identityOf(machine: MachineVersion): string {
  const [{ version, origin }] = versionsOf(machine);
  const fields =
    "initial" in origin && classOf(origin.initial) === "Object" ? Object.keys(origin.initial) : [];
  const hashes = fields.map(hashOf);
  const name = machine.name ?? "";
  const count = Math.floor((lengthMax - `${version}  ${name}`.length) / 4);
  return `${version} ${hashes.sort().slice(0, count).join("")} ${name}`;
}

/** For the head of a shared machine. It has no fields, so release 0.8.0 too compares only the names. */
export function sharedIdentityOf(machine: MachineVersion): string {
  return `${versionsOf(machine)[0].version}  ${machine.name ?? ""}`;
}

/** Whether the initial state behind an identity may have a property. An identity that is full has omitted some. */
export function mayHaveField(identity: string, field: string): boolean {
  return identity.length + 4 > lengthMax || identity.split(" ")[1]?.includes(hashOf(field)) === true;
}

function hashOf(field: string): string {
  return `.${crc32(encodeText(field)).toString(36).padStart(3, "0").slice(-3)}`;
}

/** A machine from `defineDiskMachine` has the version 0. */
export function diskIdentityOf(name = ""): string {
  return `0 0 ${name}`;
}
