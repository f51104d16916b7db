/**
 * Converts keys and values to the strings that observations and models use. The workloads use ASCII, so the strings sort
 * like the bytes.
 */

const encoder = new TextEncoder();
const decoder = new TextDecoder();
/** For short ASCII, the usual case, a loop is five times as fast as the encoder. */
const loopMax = 32;
const noBytes = new Uint8Array(0);

export function bytesOf(text: string): Uint8Array {
  if (text === "") return noBytes;
  if (text.length > loopMax) return encoder.encode(text);
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < bytes.length; at++) {
    const code = text.charCodeAt(at);
    if (code > 0x7f) return encoder.encode(text);
    bytes[at] = code;
  }
  return bytes;
}

export function textOf(bytes: Uint8Array): string {
  if (bytes.length > loopMax) return decoder.decode(bytes);
  let text = "";
  for (let at = 0; at < bytes.length; at++) {
    const code = bytes[at] as number;
    if (code > 0x7f) return decoder.decode(bytes);
    text += String.fromCharCode(code);
  }
  return text;
}

/** Whether bytes encode a text, without allocating a string. */
export function isText(bytes: Uint8Array, text: string): boolean {
  if (bytes.length !== text.length) return textOf(bytes) === text;
  for (let at = 0; at < bytes.length; at++)
    if (bytes[at] !== text.charCodeAt(at)) return textOf(bytes) === text;
  return true;
}
