/**
 * Recognizes the keys that an import must not set back. The source may have given more IDs and run more slots since it was read. So the
 * import never lowers a counter, marks each one that it writes, and keeps the target's schedules. It knows only the default
 * `coordination.prefix`: under any other, such names may be the application's own keys.
 */

import { counterImportKey, defaultPrefix } from "@quorate/coordination/key-layout";
import type { ExportRecord } from "./export-format.ts";

const folders = ["/counter/", "schedule/"].map((name) => Buffer.from(name));
const counterKey = new RegExp(`^${defaultPrefix}counter/([^/]+)$`);
const scheduleKey = new RegExp(`^${defaultPrefix}(?:stored-|finished-)?schedule/`);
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
  const [, name] = counterKey.exec(nameOf(key)) ?? [];
  if (name === undefined || lease !== 0n || integerOf(value) === null) return null;
  return Buffer.from(counterImportKey(defaultPrefix, "") + name, "latin1");
}

/** Whether the record is a schedule's, or a counter that is lower than the target's value. */
export function setsBack(record: ExportRecord, present: Uint8Array): boolean {
  if (scheduleKey.test(nameOf(record.key))) return true;
  if (importMarkOf(record) === null) return false;
  const [from, to] = [integerOf(present), integerOf(record.value)];
  return from !== null && to !== null && to < from;
}

/** One character for each byte; empty for a key that cannot belong to a counter or a schedule. */
function nameOf(key: Uint8Array): string {
  const bytes = Buffer.from(key.buffer, key.byteOffset, key.length);
  return folders.some((folder) => bytes.includes(folder)) ? bytes.toString("latin1") : "";
}

function integerOf(value: Uint8Array): number | null {
  if (value.length > String(Number.MIN_SAFE_INTEGER).length) return null;
  const text = String.fromCharCode(...value);
  return Number.isSafeInteger(Number(text)) && String(Number(text)) === text ? Number(text) : null;
}
