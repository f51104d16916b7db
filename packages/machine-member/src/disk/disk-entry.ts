/**
 * The log entries of a disk machine. Format 1 is a command; see `id-table.ts`. Format 2 is used once all members know it:
 *
 * ```
 * entry   2 · a mark, a report or a verdict, as a value
 * ```
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader } from "@quorate/foundation/record-reader";
import { type ComparisonEntry, readValue, writeValue } from "@quorate/machine";
import { decodeProposal, type Proposal } from "./id-table.ts";
import type { VerdictEntry } from "./verdicts.ts";

const controlFormat = 2;

export type ControlEntry = ComparisonEntry | VerdictEntry;

export function encodeControl(entry: ControlEntry): Uint8Array {
  return writeValue(new ByteWriter().varint(controlFormat), "the entry", entry).copy();
}

export function isControlEntry(bytes: Uint8Array): boolean {
  return bytes[0] === controlFormat;
}

/** @throws FormatError */
export function decodeDiskEntry(bytes: Uint8Array): Proposal | ControlEntry {
  return isControlEntry(bytes)
    ? (readValue(new ByteReader(bytes.subarray(1))) as ControlEntry)
    : decodeProposal(bytes);
}
