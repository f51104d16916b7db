/**
 * Reads encryption keys from a file or from a command's output. Each line holds one key, and the first key encrypts:
 *
 * ```
 * # name, and 32 bytes in base64 or hex
 * 2026-12 3q2+7wAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=
 * ```
 *
 * The text is UTF-8. Errors never quote the content.
 */

import { execFile } from "node:child_process";
import { stat } from "node:fs/promises";
import { promisify } from "node:util";
import { decodeFileText, notUtf8Text, readBounded } from "@quorate/foundation/bounded-read";
import { inputBytesMax } from "@quorate/foundation/input-limits";
import type { EncryptionKey } from "./value-cipher.ts";

/** The source of the encryption keys. */
export type KeySource =
  | { readonly kind: "file"; readonly path: string }
  /** A program and its arguments, run without a shell. */
  | { readonly kind: "command"; readonly words: readonly string[] };

const commandTimeoutMs = 30_000;
const secretBytes = 32;

const run = promisify(execFile);

/**
 * Reads the keys.
 * @throws Error that names the problem and the remedy
 */
export async function readKeys(source: KeySource): Promise<readonly EncryptionKey[]> {
  if (source.kind === "file") {
    await checkFile(source.path);
    return parseKeys(decode(await readBounded(source.path).catch(unreadable), source.path), source.path);
  }
  const [program = "", ...args] = source.words;
  const limits = {
    timeout: commandTimeoutMs,
    maxBuffer: inputBytesMax.file,
    killSignal: "SIGKILL",
    encoding: "buffer",
  } as const;
  const output = await run(program, args, limits).catch((error: unknown) => {
    throw new Error(`the command for encryption keys, ${program}, ${describeEnd(error)}`);
  });
  const place = `the output of ${program}`;
  return parseKeys(decode(output.stdout, place), place);
}

/** Describes how the program exited, without quoting its output. */
function describeEnd(error: unknown): string {
  const { code, killed, signal } = error as { code?: unknown; killed?: boolean; signal?: string | null };
  if (killed === true || code === "ERR_CHILD_PROCESS_STDIO_MAXBUFFER")
    return `did not exit within ${commandTimeoutMs / 1000} s, or printed too much`;
  if (typeof code === "number") return `failed with exit code ${code}; try it by hand`;
  if (typeof signal === "string") return `was killed by ${signal}`;
  return `could not be started (${String(code)}); give an existing program, followed by its arguments separated by spaces`;
}

async function checkFile(path: string): Promise<void> {
  const stats = await stat(path).catch(unreadable);
  if (stats.isDirectory()) throw new Error(`${path} is a directory; give the file of encryption keys in it`);
  if (stats.size > inputBytesMax.file)
    throw new Error(`${path} is too large to be a file of encryption keys`);
  if (process.platform !== "win32" && (stats.mode & 0o007) !== 0)
    throw new Error(
      `the encryption keys in ${path} are accessible to all users of this machine: chmod 600 ${path}`,
    );
}

function unreadable(error: unknown): never {
  throw new Error(`the file of encryption keys cannot be read: ${(error as Error).message}`);
}

function decode(bytes: Uint8Array, place: string): string {
  try {
    return decodeFileText(bytes);
  } catch {
    throw new Error(`${place}: ${notUtf8Text}`);
  }
}

/**
 * Decodes the bytes of a key file, which may have no key yet. `place` names the file in errors.
 * @throws Error that gives the number of the invalid line, but not its content
 */
export function readKeyFileText(
  bytes: Uint8Array,
  place: string,
): { readonly text: string; readonly keys: readonly EncryptionKey[] } {
  const text = decode(bytes, place);
  return { text, keys: parseLines(text, place) };
}

/**
 * Parses the text of a key file.
 * @throws Error if a line is invalid or there is no key
 */
export function parseKeys(text: string, place: string): readonly EncryptionKey[] {
  const keys = parseLines(text, place);
  if (keys.length === 0)
    throw new Error(`there is no encryption key in ${place}; make one with quorate encryption new-key`);
  return keys;
}

function parseLines(text: string, place: string): readonly EncryptionKey[] {
  const keys = new Map<string, EncryptionKey>();
  for (const [at, line] of text.split(/\r\n|[\r\n]/).entries()) {
    const all = line.trim().split(/\s+/);
    const commentAt = all.findIndex((word) => word.startsWith("#"));
    const words = commentAt < 0 ? all : all.slice(0, commentAt);
    if ((words[0] ?? "") === "") continue;
    const [id = "", secretText = ""] = words;
    const secret = parseSecret(secretText);
    const where = `line ${at + 1} of ${place}`;
    if (words.length !== 2 || secret === null)
      throw new Error(
        `${where} must be a name and ${secretBytes} bytes in base64 or hex, with a space between`,
      );
    if (!/^[\w.-]{1,64}$/.test(id))
      throw new Error(`${where}: a key's name has 1 to 64 letters, digits, dots, hyphens and underscores`);
    if (keys.has(id)) throw new Error(`${where}: duplicate key name`);
    keys.set(id, { id, secret });
  }
  return [...keys.values()];
}

function parseSecret(text: string): Uint8Array | null {
  if (/^[0-9a-fA-F]{64}$/.test(text)) return new Uint8Array(Buffer.from(text, "hex"));
  if (!/^[A-Za-z0-9+/_-]{43}=?$/.test(text)) return null;
  const bytes = new Uint8Array(Buffer.from(text, "base64"));
  return bytes.length === secretBytes ? bytes : null;
}
