/**
 * Recognizes the keys of counters in an import. The source may have given more IDs since it was read, so the import never lowers a
 * counter, and marks each one that it writes. It knows no `coordination.prefix`, so it goes by a key's name and value.
 */

import { counterImportKey } from "@quorate/client/key-layout";
import type { ExportRecord } from "./export-format.ts";

const folder = Buffer.from("/counter/");
const counterKey = /^(.*\/)counter\/([^/]+)$/s;
const guardKey = /\/counter\/\/(?:floor|(?:raised|imported)\/[^/]+)$/;
/** Such as an entry of a map that is named "counter". */
const otherPrimitive = /.\/(?:map|machine|rate-limit|(?:stored-|finished-)?schedule)\//s;

/** Whether the key records a raise, a floor or an import. That holds only for the cluster in which it was written. */
export function isCounterGuard({ key }: ExportRecord): boolean {
  const name = nameOf(key);
  return guardKey.test(name) && !otherPrimitive.test(name);
}

/** The key that marks this counter as imported; null if the record is no counter. */
export function importMarkOf({ key, value, lease }: ExportRecord): Uint8Array | null {
  const [, prefix, name] = counterKey.exec(nameOf(key)) ?? [];
  if (prefix === undefined || name === undefined || otherPrimitive.test(prefix)) return null;
  if (lease !== 0n || integerOf(value) === null) return null;
  return Buffer.from(counterImportKey(prefix, "") + name, "latin1");
}

/** Whether the record is a counter, and lower than the target's value. */
export function lowersCounter(record: ExportRecord, present: Uint8Array): boolean {
  if (importMarkOf(record) === null) return false;
  const [from, to] = [integerOf(present), integerOf(record.value)];
  return from !== null && to !== null && to < from;
}

/** One character for each byte; empty for a key that cannot belong to a counter. */
function nameOf(key: Uint8Array): string {
  const bytes = Buffer.from(key.buffer, key.byteOffset, key.length);
  return bytes.includes(folder) ? bytes.toString("latin1") : "";
}

function integerOf(value: Uint8Array): number | null {
  if (value.length > String(Number.MIN_SAFE_INTEGER).length) return null;
  const text = String.fromCharCode(...value);
  return Number.isSafeInteger(Number(text)) && String(Number(text)) === text ? Number(text) : null;
}
