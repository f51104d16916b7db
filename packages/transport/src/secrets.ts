/**
 * Reads secrets from a text, which may be the contents of a file: one per line, with comments.
 */

export const secretLengthMin = 16;
const mark = /^# secret[ \t]*[\r\n]/;

/** The trimmed lines of a text, without empty ones and certain comments. */
export function secretLinesOf(text: string): readonly string[] {
  return text
    .split(/[\r\n]+/)
    .map((line) => line.trim())
    .filter((line) => line !== "" && !isSecretComment(line));
}

/** A random secret may begin with `#` too, so only a space makes it certain. */
export function isSecretComment(text: string): boolean {
  return /^#+$|^#.*[ \t]/.test(text);
}

/** Whether lines are the parts of one secret. A key in PEM form begins with a fixed line, and wrapped Base64 may end with a short one. */
export function isWrappedSecret(lines: readonly string[]): boolean {
  return lines.length > 1 && lines.some((line) => line.startsWith("-----") || line.length < secretLengthMin);
}

/** Whether a line of a text is certainly no label: it is hexadecimal, as from `openssl rand -hex 32`, or below the comment `# secret`. */
export function isCertainSecret(line: string, text: string): boolean {
  const lines = text.split(/[\r\n]+/).map((one) => one.trim());
  return isHex(line) || lines[lines.indexOf(line) - 1] === "# secret";
}

/**
 * The secrets that members accept from each other, the preferred one first. Each item of an array is one secret.
 *
 * Release 0.4 took every text as one secret. So a text is a list only if it has a hexadecimal line, which prose and Base64 do not, and the
 * whole text then stays valid too. Other lines may be labels that anybody can guess, so they count only below the line `# secret`: all
 * up to the next such line or hexadecimal one are one secret, as they are. A line break at the end was part of a secret that a
 * program had read from a file, so each secret is accepted with and without it.
 */
export function readClusterSecrets(given: string | readonly string[]): readonly string[] {
  if (typeof given !== "string") return given;
  const lines = secretLinesOf(given).filter((line) => !line.startsWith("#"));
  const trimmed = given.trimEnd();
  // Each part begins at a mark or at a hexadecimal line.
  const parts = given
    .split(/^(?=[ \t]{0,9}(?:# secret|[\da-f]{32,})[ \t]{0,9}$)/im)
    .map((part) => part.trim());
  const hasMark = parts.some((part) => mark.test(part));
  const isList = hasMark || (/[\r\n]/.test(given.trim()) && !isWrappedSecret(lines) && lines.some(isHex));
  const secrets = parts.flatMap((part) =>
    mark.test(part) ? part.replace(mark, "").trim() : secretLinesOf(part).slice(0, 1).filter(isHex),
  );
  if (!isList) return trimmed === given || trimmed.length < secretLengthMin ? [given] : [given, trimmed];
  return [...new Set([...secrets, ...secrets.map((line) => line + given.slice(trimmed.length)), given])];
}

function isHex(line: string): boolean {
  return /^[\da-f]{32,}$/i.test(line);
}
