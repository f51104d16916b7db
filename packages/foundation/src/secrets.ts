/**
 * Reads secrets from a text, which may be the contents of a file: one per line, with comments.
 */

export const secretLengthMin = 16;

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

/**
 * Whether a line is like the output of a generator of secrets, and not like a label: hexadecimal digits, or no spaces and frequent changes
 * between capitals, small letters and digits.
 */
export function looksRandom(line: string): boolean {
  const runs = line.match(/[A-Z]+|[a-z]+|\d+|[^A-Za-z\d]/g) ?? [];
  return /^[\da-f-]{32,}$/i.test(line) || (!/\s/.test(line) && runs.length * 2.3 >= line.length);
}

/**
 * The secrets that members accept from each other, the preferred one first. Each item of an array is one secret.
 *
 * Release 0.4 took every text as one secret. So a text is a list only if it has a line of hexadecimal digits, as from `openssl rand
 * -hex 32`, which prose and Base64 do not. The whole text then stays valid too. A line that does not look random may be a label that anybody can
 * guess, so it counts only below the comment `# secret`. A line break at the end was part of a secret that a program had read from a
 * file, so each secret is accepted with and without it.
 */
export function readClusterSecrets(given: string | readonly string[]): readonly string[] {
  if (typeof given !== "string") return given;
  const all = given.split(/[\r\n]+/).map((line) => line.trim());
  const lines = secretLinesOf(given).filter((line) => !line.startsWith("#"));
  const isList =
    /[\r\n]/.test(given.trim()) &&
    !isWrappedSecret(lines) &&
    lines.some((line) => /^[\da-f]{32,}$/i.test(line));
  if (!isList) return [...new Set([given, given.trimEnd()])];
  const secrets = lines.filter((line) => looksRandom(line) || all[all.indexOf(line) - 1] === "# secret");
  const ending = given.slice(given.trimEnd().length);
  // Members of release 0.4 know only the whole text, and their archive and directories are recorded under it.
  const whole = secrets.length < lines.length ? [given] : [];
  return [...new Set([...whole, ...secrets, ...secrets.map((line) => line + ending), given])];
}
