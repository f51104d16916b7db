/**
 * Displays keys and values: as text if they are valid UTF-8, and as a hex dump otherwise.
 */

const utf8 = new TextDecoder("utf-8", { fatal: true });
const encoder = new TextEncoder();
/** Invisible characters and bidirectional controls, except tabs, line endings and joiners. */
const unseen = /(?![\t\n\r\u200d])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;
const rowBytes = 16;

/** The gateway encodes bytes in base64. */
export function fromBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0));
}

export function toBase64(bytes: Uint8Array): string {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
}

export function bytesOf(text: string): Uint8Array {
  return encoder.encode(text);
}

/** Decodes UTF-8 and escapes invisible characters; null if the bytes are not text. */
export function textIn(bytes: Uint8Array): string | null {
  try {
    return utf8.decode(bytes).replaceAll(unseen, (letter) => {
      const code = letter.codePointAt(0) ?? 0;
      return code < 256 ? `\\x${code.toString(16).padStart(2, "0")}` : `\\u{${code.toString(16)}}`;
    });
  } catch {
    return null;
  }
}

/** A key in one line. */
export function keyText(key: Uint8Array): string {
  const text = textIn(key)?.replaceAll("\n", "\\n").replaceAll("\t", "\\t").replaceAll("\r", "\\r");
  return text ?? `0x${Array.from(key, (byte) => byte.toString(16).padStart(2, "0")).join("")}`;
}

/** Rows of offset, bytes and characters, as in `hexdump -C`. */
export function hexRows(bytes: Uint8Array): string {
  const rows: string[] = [];
  for (let at = 0; at < bytes.length; at += rowBytes) {
    const row = Array.from(bytes.subarray(at, at + rowBytes));
    const numbers = row.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const letters = row.map((byte) => (byte > 31 && byte < 127 ? String.fromCharCode(byte) : ".")).join("");
    rows.push(`${at.toString(16).padStart(6, "0")}  ${numbers.padEnd(rowBytes * 3)} ${letters}`);
  }
  return rows.join("\n");
}

/** The end of the key range with this prefix; a zero byte means no upper bound. */
export function endOfPrefix(prefix: Uint8Array): Uint8Array {
  const end = prefix.slice();
  for (let at = end.length - 1; at >= 0; at--) {
    if (end[at] === 255) continue;
    end[at] = (end[at] as number) + 1;
    return end.subarray(0, at + 1);
  }
  return Uint8Array.of(0);
}

export function startsWith(bytes: Uint8Array, prefix: Uint8Array): boolean {
  return prefix.every((byte, at) => bytes[at] === byte);
}

/**
 * The bytes as text for an input field; null if the field would hide or change some of them. A text area drops carriage
 * returns, and the decoder drops a byte order mark.
 */
export function editableText(bytes: Uint8Array): string | null {
  const text = textIn(bytes);
  if (text === null || text.includes("\r")) return null;
  const encoded = bytesOf(text);
  return encoded.length === bytes.length && startsWith(encoded, bytes) ? text : null;
}

/** Pairs of hexadecimal digits, sixteen in a line. */
export function hexText(bytes: Uint8Array): string {
  const separator = (at: number): string => (at % rowBytes === 0 ? "\n" : " ");
  return Array.from(bytes, (byte, at) => separator(at) + byte.toString(16).padStart(2, "0"))
    .join("")
    .trimStart();
}

/** Parses pairs of hexadecimal digits, and ignores white space; null for anything else. */
export function fromHex(text: string): Uint8Array | null {
  const digits = text.replaceAll(/\s/g, "");
  if (digits.length % 2 !== 0 || /[^\da-f]/i.test(digits)) return null;
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}
