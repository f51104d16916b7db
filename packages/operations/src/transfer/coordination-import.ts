/**
 * Recognizes the keys that an import must not set back, under any `coordination.prefix`. The source may have given more IDs and run more
 * slots since it was read. So the import marks each counter that it writes, lowers none, and keeps the target's schedules.
 *
 * Under a prefix without other primitives, a counter cannot be told from an application's own key. The import then writes it as it would
 * any key, and the mark alone keeps its IDs from repeating, as after a restore.
 */

import { counterImportKey } from "@quorate/coordination/key-layout";
import { parseFinished, parseState } from "@quorate/coordination/schedule-state";
import type { ExportRecord } from "./export-format.ts";
import { keyText, type PrimitiveFinder } from "./primitive-finder.ts";

/** A key that is, or looks like, a counter. */
export type ImportedCounter = {
  /** The key that marks it as imported. */
  readonly mark: Uint8Array;
  /** False if it may be an application's own key. */
  readonly isCertain: boolean;
};

const counterKey = /^(.*\/)counter\/([^/]+)$/s;
const scheduleKey = /\/(?:(?:stored-)?schedule\/[^/]+\/state|(finished)-schedule\/[^/]*)$/;
const guardKey = /\/counter\/\/(?:floor|(?:raised|imported)\/[^/]+)$/;
/** Such as an entry of a map that is named "counter". */
const otherPrimitive = /.\/(?:map\/[^/]+\/.|machine\/counter\/(?:pass|tip)$|rate-limit\/[^/]+\/\d+-\d+\/)/s;

/** Whether the key records a raise, a floor or an import. That holds only for the cluster in which it was written. */
export function isCounterGuard({ key }: ExportRecord): boolean {
  const name = keyText(key);
  return guardKey.test(name) && !otherPrimitive.test(name);
}

/** Null if the record is no counter. */
export function counterOf(
  { key, value, lease }: ExportRecord,
  primitives: PrimitiveFinder,
): ImportedCounter | null {
  if (lease !== 0n || integerOf(value) === null) return null;
  const text = keyText(key);
  const [, prefix, name] = counterKey.exec(text) ?? [];
  if (prefix === undefined || otherPrimitive.test(text)) return null;
  const mark = Buffer.from(counterImportKey(prefix, "") + name, "latin1");
  return { mark, isCertain: primitives.isCoordinationPrefix(prefix) };
}

/** Whether the target's value is a schedule's record, or a counter that is higher than the record. */
export function setsBack(record: ExportRecord, present: Uint8Array, primitives: PrimitiveFinder): boolean {
  const schedule = scheduleKey.exec(keyText(record.key));
  if (schedule !== null) {
    const parse = schedule[1] === undefined ? parseState : parseFinished;
    return parse(new TextDecoder().decode(present)) !== null;
  }
  if (counterOf(record, primitives)?.isCertain !== true) return false;
  const [from, to] = [integerOf(present), integerOf(record.value)];
  return from !== null && to !== null && to < from;
}

function integerOf(value: Uint8Array): number | null {
  if (value.length > String(Number.MIN_SAFE_INTEGER).length) return null;
  const text = String.fromCharCode(...value);
  return Number.isSafeInteger(Number(text)) && String(Number(text)) === text ? Number(text) : null;
}
