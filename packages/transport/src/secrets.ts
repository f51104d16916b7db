/**
 * Parses secrets from a text, which may be the contents of a file: one per line, with comments.
 *
 * The first secret of a text must never change between releases: it keys peer links, archive labels and resumable directories.
 */

import { TransportError } from "./transport-error.ts";

export const secretLengthMin = 16;
const mark = /^# secret[ \t]*[\r\n]/;
const markOrHexLine = /^(?=[ \t]{0,9}(?:# secret|[\da-f]{32,})[ \t]{0,9}$)/im;

/** The trimmed lines of a text, without empty lines and comments. */
export function secretLinesOf(text: string): readonly string[] {
  return text
    .split(/[\r\n]+/)
    .map((line) => line.trim())
    .filter((line) => line !== "" && !isSecretComment(line));
}

/** A random secret may begin with `#` too, so a comment needs a space. */
export function isSecretComment(text: string): boolean {
  return /^#+$|^#.*[ \t]/.test(text);
}

/**
 * The entries of a text. An entry is certain to be a secret, and not a label, if it is hexadecimal or follows the line `# secret`. That
 * mark covers all lines up to the next certain entry.
 */
export function parseSecrets(
  text: string,
): readonly { readonly secret: string; readonly isCertain: boolean }[] {
  return text
    .split(markOrHexLine)
    .flatMap((part) =>
      mark.test(part.trim())
        ? { secret: part.trim().replace(mark, "").trim(), isCertain: true }
        : secretLinesOf(part).map((secret) => ({ secret, isCertain: isHex(secret) })),
    );
}

/**
 * The secrets that members accept from each other, the preferred one first. Each item of an array is one secret. A text that a program
 * has read from a file ends with a line break, so each secret is accepted with and without that.
 * @throws TransportError `config` if a text of several lines has one that may or may not be a secret
 */
export function readClusterSecrets(given: string | readonly string[]): readonly string[] {
  if (typeof given !== "string") return given;
  const trimmed = given.trimEnd();
  if (!/[\r\n]/.test(given.trim()))
    return trimmed === given || trimmed.length < secretLengthMin ? [given] : [given, trimmed];
  const entries = parseSecrets(given);
  if (entries.length === 0 || entries.some(({ isCertain }) => !isCertain)) {
    const text =
      'the secret has several lines, and one is not hexadecimal. Put the line "# secret" above each such secret, or once above a secret that spans lines. Begin a comment with "# "';
    throw new TransportError("config", text, false);
  }
  const secrets = entries.map(({ secret }) => secret);
  // Release 0.4 labelled archives with the whole text.
  return [...new Set([...secrets, ...secrets.map((one) => one + given.slice(trimmed.length)), given])];
}

/** Whether a line is like the output of `openssl rand -hex 32`. */
export function isHex(line: string): boolean {
  return /^[\da-f]{32,}$/i.test(line);
}
