/**
 * Tells machines apart, so that a member of one neither joins the cluster of another nor opens its data.
 *
 * An identity is the text `VERSION FIELDS NAME`, of at most 70 characters. Members exchange it and store it, so it must not change.
 * `VERSION` is the code's oldest version. `FIELDS` has one of 32 bits set for each property of that version's initial state.
 */

import { crc32, encodeText } from "@quorate/bytes";
import { classOf, type MachineVersion, versionsOf } from "./define-machine.ts";

export function identityOf(machine: MachineVersion): string {
  const [{ version, origin }] = versionsOf(machine);
  const fields =
    "initial" in origin && classOf(origin.initial) === "Object" ? Object.keys(origin.initial) : [];
  const bits = fields.reduce((all, field) => all | (1 << (crc32(encodeText(field)) % 32)), 0);
  return `${version} ${bits >>> 0} ${machine.name ?? ""}`;
}

/** A machine from `defineDiskMachine` has the version 0. */
export function diskIdentityOf(name = ""): string {
  return `0 0 ${name}`;
}

/**
 * Why `other` is certainly another machine; null if it may be the same. Names decide. Without them, two machines differ if their states
 * have no property in common at the same version.
 */
export function conflictOf(own: string, other: string): string | null {
  const [version, fields, name] = own.split(" ");
  const [otherVersion, otherFields, otherName] = other.split(" ");
  if (otherVersion && (version === "0") !== (otherVersion === "0"))
    return "another machine: only one is from defineDiskMachine";
  if (name && otherName)
    return name === otherName ? null : `another machine: one is named ${name}, and the other ${otherName}`;
  const [bits, otherBits] = [Number(fields), Number(otherFields)];
  return version === otherVersion && bits > 0 && otherBits > 0 && (bits & otherBits) === 0
    ? "another machine: their initial states have no property in common"
    : null;
}
