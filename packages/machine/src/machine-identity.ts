/**
 * Tells machines apart, so that a member of one neither joins the cluster of another nor opens its data.
 *
 * An identity is the text `VERSION FIELDS NAME`, of at most 70 characters. Members exchange it and store it, so it must not change.
 * `VERSION` is the code's oldest version. `FIELDS` has a dot and a hash of three characters for each property of that version's initial
 * state, or the lowest of them that fit.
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
  const [hashes, otherHashes] = [fields?.match(/\.\w{3}/g), otherFields?.match(/\.\w{3}/g)];
  return version === otherVersion && hashes && otherHashes?.every((hash) => !hashes.includes(hash))
    ? "another machine: their initial states have no property in common"
    : null;
}
