/**
 * Reads an archive's secrets from a text, which may be the contents of a file.
 */

import { settingName } from "@quorate/member/terms";
import { isHex, parseSecrets, secretLengthMin, secretLinesOf } from "@quorate/transport/secrets";
import { ArchiveError } from "./archive-error.ts";
import { formerSecretsOf } from "./secret-migration.ts";

/** The first secret encrypts, and all decrypt. @throws ArchiveError `invalid` */
export function readSecrets(given: string | readonly string[] | undefined): readonly string[] {
  if (given === undefined) return [];
  const texts = [given].flat().map((text) => (typeof text === "string" ? text.trim() : ""));
  const lines = texts.map(secretLinesOf);
  // A random secret may begin with `#` too, so a line without a space is a comment only beside a line that is none.
  const hasOthers = lines.flat().some((line) => !line.startsWith("#"));
  const meant = texts.map((text, at) => {
    const own = (lines[at] ?? []).filter((line) => !(hasOthers && line.startsWith("#")));
    // The header of a PEM key and the short last line of wrapped Base64 cannot be secrets by themselves.
    const isOneSecret = own.some((line) => line.startsWith("-----") || line.length < secretLengthMin);
    return {
      secrets: isOneSecret ? [own.join("\n")] : own,
      length: text === "" ? 0 : own.join("").length || secretLengthMin,
    };
  });
  const secrets = meant.flatMap((one) => one.secrets);
  if (secrets.length === 0 || [...meant, ...secrets].some(({ length }) => length < secretLengthMin))
    throw new ArchiveError(
      "invalid",
      `the archive's secret must have at least ${secretLengthMin} characters; create one with: openssl rand -hex 32`,
    );
  // A label above the secret must not become the key.
  const certain = parseSecrets(texts[0] ?? "").filter(({ isCertain }) => isCertain);
  const isRandom = (line: string): boolean =>
    isHex(line) || isBase64(line) || certain.some(({ secret }) => secret.startsWith(line));
  if ((meant[0]?.secrets ?? []).findIndex(isRandom) > 0)
    throw new ArchiveError(
      "invalid",
      'the first line of the archive\'s secret may be a label. If it is a secret, put the line "# secret" above it. Otherwise move it to the end, where it only decrypts',
    );
  return [...new Set([...secrets, ...formerSecretsOf(texts)])];
}

/** As from `openssl rand -base64 32`. */
function isBase64(line: string): boolean {
  return [/^[A-Za-z\d+/]{32,}={0,2}$/, /[A-Z]/, /[a-z]/].every((pattern) => pattern.test(line));
}

/** Why the archive may be less protected than was intended; null if nothing suggests that. */
export function doubtSecret(settings: {
  readonly secret?: Parameters<typeof readSecrets>[0];
  readonly encrypt?: boolean | undefined;
}): string | null {
  if (settings.secret === undefined) return null;
  if (settings.encrypt === false)
    return `the archive has a secret, but this member still accepts unencrypted objects. Remove ${settingName("--archive-encrypt=false")} when "quorate archive status" calls the archive encrypted`;
  const [first = ""] = [settings.secret].flat().flatMap(secretLinesOf);
  if (first.startsWith("-----BEGIN"))
    return "the archive's secret is in PEM form. If release 0.4 has begun this archive with such a file, only its fixed first line encrypts it. Choose a new prefix, and a secret from: openssl rand -hex 32";
  if (first.startsWith("#") && !readSecrets(settings.secret)[0]?.startsWith(first))
    return "the first line of the archive's secret begins with #, and is taken for a comment. If release 0.4 has written this archive, that line opens its older objects: choose a new prefix. Then put a space after the #";
  return null;
}
