/**
 * Reads a whole file, pipe or device that a user has named, and decodes it. It counts the bytes as they arrive, because only a regular
 * file has a size. This entry needs Node.
 */

import { inputBytesMax, tooLarge } from "./input-limits.ts";

const chunkBytes = 64 * 1024;

/** Reads a path or a stream. @throws InputLimitError, or the system's error */
export async function readBounded(
  source: string | AsyncIterable<Uint8Array | string>,
  bytesMax: number = inputBytesMax.file,
): Promise<Buffer> {
  const stream: AsyncIterable<Uint8Array | string> =
    typeof source === "string" ? process.getBuiltinModule("node:fs").createReadStream(source) : source;
  const chunks: Uint8Array[] = [];
  let total = 0;
  for await (const chunk of stream) {
    const bytes = typeof chunk === "string" ? Buffer.from(chunk) : chunk;
    total += bytes.length;
    if (total > bytesMax) throw tooLarge(bytesMax);
    chunks.push(bytes);
  }
  return Buffer.concat(chunks);
}

/** Reads a path or a descriptor. @throws InputLimitError, or the system's error */
export function readBoundedSync(source: string | number, bytesMax: number = inputBytesMax.file): Buffer {
  const { closeSync, openSync, readSync } = process.getBuiltinModule("node:fs");
  const descriptor = typeof source === "string" ? openSync(source, "r") : source;
  try {
    const buffer = Buffer.alloc(chunkBytes);
    const chunks: Buffer[] = [];
    for (let total = 0; total <= bytesMax;) {
      const count = readSync(descriptor, buffer);
      if (count === 0) return Buffer.concat(chunks);
      chunks.push(Buffer.from(buffer.subarray(0, count)));
      total += count;
    }
    throw tooLarge(bytesMax);
  } finally {
    if (descriptor !== source) closeSync(descriptor);
  }
}

/** The error text for input in another encoding. */
export const notUtf8Text = "it is not UTF-8 text; save it in that encoding";

/** The text of a file, without a byte order mark. @throws Error if it is not UTF-8 */
export function decodeFileText(bytes: Uint8Array): string {
  try {
    // Zero bytes are valid UTF-8, but no text has them. UTF-16 does.
    if (!bytes.includes(0)) return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    // Node's message names no remedy.
  }
  throw new Error(notUtf8Text);
}

/** Why a read has failed, without the path: the system's code, or else the message. */
export function readFailureOf(error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException;
  return code ?? message;
}
