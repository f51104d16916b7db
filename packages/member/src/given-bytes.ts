/**
 * Checks bytes that come from an application. Anything else with a length would be converted silently.
 */

import { definiteError } from "@quorate/foundation/member-error";

/** Also true for bytes from another realm. */
export function isBytes(value: unknown): value is Uint8Array {
  return ArrayBuffer.isView(value) && Reflect.get(value, Symbol.toStringTag) === "Uint8Array";
}

/** @throws MemberError `invalid` */
export function checkBytes(name: string, value: unknown): asserts value is Uint8Array {
  if (value instanceof Uint8Array || isBytes(value)) return;
  const type = Object.prototype.toString.call(value).slice("[object ".length, -1);
  throw definiteError(
    "invalid",
    `${name} must be a Uint8Array, but its type is ${type}; encode it, for example with Buffer.from(JSON.stringify(value))`,
  );
}

/** Returns a copy, so that the owner may reuse its memory. The `slice` of a Buffer would share it. @throws MemberError `invalid` */
export function copyBytes(name: string, value: unknown): Uint8Array {
  checkBytes(name, value);
  return new Uint8Array(value);
}
