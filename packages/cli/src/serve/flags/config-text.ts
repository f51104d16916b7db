/**
 * A configuration file's text, in the encodings that editors save and etcd reads: UTF-8, and UTF-16 with its mark.
 */

import { readFileSync } from "node:fs";
import { usageError } from "../../command-error.ts";

/** Reads the file. @throws CommandError if it cannot be read, is no text, or says nothing */
export function readConfigText(path: string): string {
  try {
    return decodeConfig(readFileSync(path), path);
  } catch (error) {
    if (!(error instanceof Error) || !("code" in error)) throw error;
    const what =
      error.code === "ENOENT" ? "there is no such file" : `it cannot be read (${String(error.code)})`;
    throw usageError(`--config-file ${path}: ${what}`);
  }
}

/** See {@link readConfigText}. */
export function decodeConfig(bytes: Uint8Array, path: string): string {
  const encoding = markedEncoding(bytes);
  let text: string;
  try {
    // Takes the mark away.
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    throw usageError(`--config-file ${path}: it is no text in UTF-8; save it in that encoding`);
  }
  if (text.includes("\0"))
    throw usageError(`--config-file ${path}: it is no text in UTF-8; save it in that encoding`);
  if (text.split(/[\r\n]/).every((line) => /^\s*(?:#|$)/.test(line))) {
    throw usageError(
      `--config-file ${path}: it sets nothing, and the member would be called "default" and keep its data in ./default.etcd; write at least its name, or leave --config-file out`,
    );
  }
  return text.replaceAll(/\r\n?/g, "\n");
}

function markedEncoding([first, second]: Uint8Array): string {
  if (first === 0xff && second === 0xfe) return "utf-16le";
  return first === 0xfe && second === 0xff ? "utf-16be" : "utf-8";
}
