/**
 * Encodes and decodes short texts, such as property names, without the calls and views that cost more than the text itself. The bytes are
 * those of `ByteWriter.text`.
 */

import type { ByteWriter } from "@quorate/foundation/bytes";
import { type ByteReader, decodeText } from "@quorate/foundation/record-reader";

const shortMax = 40;
const hashMask = 1023;
/** An array of each short length, for the bytes of the text that is being read. */
const scratch = Array.from({ length: shortMax + 1 }, (_, length) => Array.from({ length }, () => 0));
/** Recent ASCII texts by hash. A repeated text is then neither allocated nor looked up as a property name again. */
const recent = Array.from({ length: hashMask + 1 }, () => "");

/** Writes a tag and a text if that is short ASCII, and returns whether it did. */
export function writeShortAscii(writer: ByteWriter, tag: number, text: string): boolean {
  if (text.length > shortMax) return false;
  writer.reserve(text.length + 2);
  const { bytes, length: start } = writer;
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    if (unit >= 0x80) return false;
    bytes[start + 2 + at] = unit;
  }
  bytes[start] = tag;
  bytes[start + 1] = text.length;
  writer.length += text.length + 2;
  return true;
}

/** Reads a text of any length. @throws FormatError */
export function readText(reader: ByteReader): string {
  const length = reader.varint();
  if (length > shortMax) return decodeText(reader.view(length));
  const units = scratch[length] as number[];
  let hash = 0;
  let allBits = 0;
  for (let at = 0; at < length; at++) {
    const unit = reader.u8();
    units[at] = unit;
    hash = (hash * 31 + unit) & hashMask;
    allBits |= unit;
  }
  if (allBits >= 0x80) return decodeText(Uint8Array.from(units));
  if (!hasUnits(recent[hash] as string, units)) recent[hash] = String.fromCharCode(...units);
  return recent[hash] as string;
}

function hasUnits(text: string, units: readonly number[]): boolean {
  if (text.length !== units.length) return false;
  for (let at = 0; at < units.length; at++) if (text.charCodeAt(at) !== units[at]) return false;
  return true;
}
