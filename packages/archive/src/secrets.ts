/**
 * Reads an archive's secrets from a text, which may be the contents of a file.
 */

import { settingName } from "@quorate/member/terms";
import { isCertainSecret, isWrappedSecret, secretLengthMin, secretLinesOf } from "@quorate/transport/secrets";
import { ArchiveError } from "./archive-error.ts";
import { formerHeadSecretsOf, formerSecretsOf } from "./secret-migration.ts";

export type Secrets = {
  /** The first encrypts, and all decrypt. */
  readonly secrets: readonly string[];
  /** What release 0.4 has encrypted with. Each stays in use where it encrypts the head, because other members may know no other. */
  readonly keptSecrets: readonly string[];
};

/** @throws ArchiveError `invalid` */
export function readSecrets(given: string | readonly string[] | undefined): Secrets {
  if (given === undefined) return { secrets: [], keptSecrets: [] };
  const texts = [given].flat().map((text) => (typeof text === "string" ? text.trim() : ""));
  const lines = texts.map(secretLinesOf);
  // A random secret may begin with `#` too, so a line without a space is a comment only beside a line that is none.
  const hasOthers = lines.flat().some((line) => !line.startsWith("#"));
  const meant = texts.map((text, at) => {
    const own = (lines[at] ?? []).filter((line) => !(hasOthers && line.startsWith("#")));
    return {
      secrets: isWrappedSecret(own) ? [own.join("\n")] : own,
      length: text === "" ? 0 : own.join("").length || secretLengthMin,
    };
  });
  const secrets = meant.flatMap((one) => one.secrets);
  if (secrets.length === 0 || [...meant, ...secrets].some(({ length }) => length < secretLengthMin))
    throw new ArchiveError(
      "invalid",
      `the archive's secret must have at least ${secretLengthMin} characters; create one with: openssl rand -hex 32`,
    );
  const [first = ""] = texts;
  // A label above the secret must not become the key. It may also be a former passphrase, which stays in use where it is.
  const ownSecrets = meant[0]?.secrets ?? [];
  const best = Math.max(
    0,
    ownSecrets.findIndex((line) => isCertainSecret(line, first) || isBase64(line)),
  );
  return {
    secrets: [...new Set([...ownSecrets.slice(best), ...secrets, ...formerSecretsOf(texts)])],
    keptSecrets: [...ownSecrets.slice(0, best), ...formerHeadSecretsOf(first)],
  };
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
  const [encrypting = ""] = readSecrets(settings.secret).secrets;
  if (first === encrypting) return null;
  if (first.startsWith("#"))
    return "the first line of the archive's secret begins with #, and is taken for a comment. If release 0.4 has written this archive, that line opens its older objects: choose a new prefix. Then put a space after the #";
  // The lines of a wrapped secret encrypt together.
  return encrypting.includes("\n")
    ? null
    : 'the first line of the archive\'s secret looks like a label, and encrypts only an archive that was begun with it. If it is a label, make it a comment with #, and choose a new prefix if release 0.4 has written this archive. If it is a secret, put the line "# secret" above it';
}
