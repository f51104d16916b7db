/**
 * Encodes and decodes text as UTF-8 (RFC 3629).
 */

import { heapBytesMax } from "./byte-string.ts";

const encoder = new TextEncoder();
const strict = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const lenient = new TextDecoder();

/** Encodes a text as UTF-8. A loop copies short ASCII, such as most keys, two to eight times faster than `TextEncoder`. */
export function encodeText(text: string): Uint8Array<ArrayBuffer> {
  if (text.length > heapBytesMax) return encoder.encode(text);
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    if (unit >= 0x80) return encoder.encode(text);
    bytes[at] = unit;
  }
  return bytes;
}

/** Decodes UTF-8; null if the bytes are not valid UTF-8. */
export function decodeText(bytes: Uint8Array): string | null {
  try {
    return strict.decode(bytes);
  } catch {
    return null;
  }
}

/** Decodes untrusted bytes for display: the result has no control characters, and invalid UTF-8 is tolerated. */
export function printableText(bytes: Uint8Array): string {
  return lenient.decode(bytes).replaceAll(/\p{Cc}/gu, "?");
}
