/**
 * Prepares the text of a provider, a proxy or a library for an error message, which reaches logs, terminals and a member's status.
 */

export const hidden = "[hidden]";

const charactersMax = 400;
/** A shorter secret protects nothing, and would match parts of ordinary words. */
const secretLengthMin = 4;
/** A word that shares this many consecutive characters with a secret is a truncated copy of it. */
const fragmentLength = 16;

/** Returns one line of bounded length, without control characters, the given secrets or the passwords of URLs. */
export function safeText(text: string, secrets: readonly string[] = []): string {
  const forms = secrets
    .flatMap((secret) =>
      secret.length < secretLengthMin ? [] : [secret, encodeURIComponent(secret.toWellFormed())],
    )
    .sort((one, other) => other.length - one.length);
  // Secrets are hidden before the text is shortened, which could leave a part of one.
  const line = forms
    .reduce((rest, form) => rest.replaceAll(form, hidden), text)
    .replaceAll(/[\w+/=%-]+/g, (word) => (hasFragment(word, forms) ? hidden : word))
    .replaceAll(/:\/\/[^\s/]*@/g, `://${hidden}@`)
    .replaceAll(/[\s\p{C}]+/gu, " ")
    .trim();
  return line.length <= charactersMax ? line : `${line.slice(0, charactersMax).toWellFormed()}…`;
}

function hasFragment(word: string, secrets: readonly string[]): boolean {
  for (let at = 0; at + fragmentLength <= word.length; at++)
    if (secrets.some((secret) => secret.includes(word.slice(at, at + fragmentLength)))) return true;
  return false;
}
