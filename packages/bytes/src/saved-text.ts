/**
 * Text files as editors and shells save them: UTF-8 with or without a byte order mark, and UTF-16 with one, which is what
 * `>` writes in Windows PowerShell.
 */

import { encodeText } from "./text.ts";

/** The encoding of a file that starts with these bytes, as a label for `TextDecoder`. */
export function savedEncoding([first, second]: Uint8Array): "utf-8" | "utf-16le" | "utf-16be" {
  if (first === 0xff && second === 0xfe) return "utf-16le";
  return first === 0xfe && second === 0xff ? "utf-16be" : "utf-8";
}

/** The text of a file, without its byte order mark and with LF line endings. Null if the file is not text. */
export function decodeSavedText(bytes: Uint8Array): string | null {
  try {
    const text = new TextDecoder(savedEncoding(bytes), { fatal: true }).decode(bytes);
    return text.includes("\0") ? null : text.replaceAll(/\r\n?/g, "\n");
  } catch {
    return null;
  }
}

/**
 * A PEM file in the form that OpenSSL reads: UTF-8, LF line endings, and no indentation, which a block pasted from YAML has.
 * Any other file, DER for example, is returned unchanged.
 */
export function normalizePem(bytes: Uint8Array): Uint8Array {
  const text = decodeSavedText(bytes);
  if (text === null || !text.includes("-----BEGIN ")) return bytes;
  // Files that were concatenated have further marks inside, and may lack the newline between two blocks.
  const lines = text.replaceAll("----------BEGIN ", "-----\n-----BEGIN ").split(/[\n\ufeff]/);
  return encodeText(`${lines.map((line) => line.trim()).join("\n")}\n`);
}
