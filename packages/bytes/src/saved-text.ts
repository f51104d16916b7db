/**
 * PEM files as editors save them.
 */

import { decodeText, encodeText } from "./text.ts";

/**
 * A PEM file in the form that OpenSSL reads: UTF-8, LF line endings, and no indentation, which a block pasted from YAML has.
 * Any other file, DER for example, is returned unchanged.
 */
export function normalizePem(bytes: Uint8Array): Uint8Array {
  const text = decodeText(bytes);
  if (text === null || !text.includes("-----BEGIN ")) return bytes;
  // Files that were concatenated have further marks inside, and may lack the newline between two blocks.
  const lines = text.replaceAll("----------BEGIN ", "-----\n-----BEGIN ").split(/\r\n?|[\n\ufeff]/);
  return encodeText(`${lines.map((line) => line.trim()).join("\n")}\n`);
}
