/**
 * Finds values that still have the quotes or the line ending of the file that they came from. A shell removes quotes, but
 * `docker run --env-file` and manifests do not, so `"/data"` would name a folder below the working directory.
 */

/** What is wrong with a text, and the remedy. */
export type Miswriting = {
  readonly problem: string;
  /** The text without its quotes; null if it has a line break. */
  readonly unquoted: string | null;
};

/** The names of the options that take paths or addresses. Secrets and certificates may have several lines. */
const placeNames =
  /(?:Dir|File|Urls?|Hosts?|Hostnames|Endpoints)$|^(?:dir|path|url|host|address(?:es)?|endpoints|peers|join|listen|advertise|archive|backup|corsOrigins|hostWhitelist|checkNetworks)$/;

/** The names of the options that contain such options. Others may be the application's own objects. */
const groupNames =
  /^(?:server|archive|tls|clientTls|peerTls|backups|encryption|source|registry|initialCluster|members|peers)$/;

/** Returns null for a text without enclosing quotes and line breaks. */
export function findMiswriting(text: string): Miswriting | null {
  if (/[\0\r\n]/.test(text))
    return {
      problem:
        "the value contains a line break; save its file with Unix line endings, or write the value on one line",
      unquoted: null,
    };
  const unquoted = /^(["'])(.*)\1$/s.exec(text)?.[2];
  return unquoted === undefined
    ? null
    : { problem: "the quotes are part of the value here; remove them", unquoted };
}

/** Describes the first miswritten path or address in `options`, or returns null. The text omits the value, as a URL may have a password. */
export function describeMiswrittenOption(options: object, path = ""): string | null {
  for (const [name, value] of Object.entries(options) as [string, unknown][]) {
    const items: readonly unknown[] = [value].flat();
    // The keys of `peers` are the members' names.
    if (placeNames.test(name) || path === "peers.") {
      const texts = items.filter((item) => typeof item === "string");
      // A quoted list that was split at its commas has the quotes at its two ends.
      for (const text of [...texts, texts.join()]) {
        const found = findMiswriting(text);
        if (found !== null) return `${path}${name}: ${found.problem}`;
      }
    }
    if (!groupNames.test(name)) continue;
    for (const item of items) {
      if (typeof item !== "object" || item === null) continue;
      const found = describeMiswrittenOption(item, `${path}${name}${Array.isArray(value) ? "[]" : ""}.`);
      if (found !== null) return found;
    }
  }
  return null;
}
