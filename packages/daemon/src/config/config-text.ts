/**
 * Reads the text of a configuration file.
 */

import { decodeFileText, readBoundedSync, readFailureOf } from "@quorate/foundation/bounded-read";
import { inputBytesMax } from "@quorate/foundation/input-limits";
import { configError } from "../daemon-error.ts";

/** Reads the file; `-` is standard input. @throws DaemonError if the file is unreadable or too large, is not text, or is empty */
export function readConfigText(path: string): string {
  let bytes: Uint8Array;
  try {
    bytes = readBoundedSync(path === "-" || path === "/dev/stdin" ? 0 : path, inputBytesMax.yaml);
  } catch (error) {
    const why = readFailureOf(error);
    const what = why === "ENOENT" ? "there is no such file" : `it cannot be read (${why})`;
    throw configError(`--config-file ${path}: ${what}`);
  }
  return decodeConfig(bytes, path);
}

/** See {@link readConfigText}. */
export function decodeConfig(bytes: Uint8Array, path: string): string {
  let text: string;
  try {
    text = decodeFileText(bytes).replaceAll(/\r\n?/g, "\n");
  } catch (error) {
    throw configError(`--config-file ${path}: ${readFailureOf(error)}`);
  }
  if (text.split("\n").every((line) => /^\s*(?:#|$)/.test(line))) {
    throw configError(
      `--config-file ${path}: the file has no settings, so the member would be named "default" and store its data in ./default.etcd; set at least its name, or omit --config-file`,
    );
  }
  return text;
}
