/**
 * Shell quoting for suggested commands.
 */

/** Characters that no shell interprets. */
const literal = /^[\w@%+:,./-][\w@%+=:,./-]*$/;
/** Control characters, characters that reorder a line, and lone surrogates. */
const invisible = /[\p{Cc}\p{Cs}\u2028-\u202e\u2066-\u2069]/u;

/**
 * The text as one word of a POSIX shell, quoted only if necessary. Invisible characters are written as octal bytes in `$'…'`
 * (bash, zsh, ksh), so the command survives being copied from a terminal. U+DC80 to U+DCFF stand for the bytes 0x80 to 0xff of a
 * text that is not UTF-8.
 */
export function shellWord(text: string): string {
  if (literal.test(text)) return text;
  if (!invisible.test(text)) return `'${text.replaceAll("'", String.raw`'\''`)}'`;
  const characters = Array.from(text, (character) => {
    if (character === "'" || character === "\\") return `\\${character}`;
    return invisible.test(character) ? octalBytes(character) : character;
  });
  return `$'${characters.join("")}'`;
}

function octalBytes(character: string): string {
  const code = character.charCodeAt(0);
  const bytes = code >= 0xdc80 && code <= 0xdcff ? [code - 0xdc00] : new TextEncoder().encode(character);
  return Array.from(bytes, (byte) => `\\${byte.toString(8).padStart(3, "0")}`).join("");
}
