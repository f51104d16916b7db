/**
 * Classifies the texts and hosts of connection errors, as Go, Node and Quorate's transport write them.
 */

/** Why a connection failed. `closed`: it existed and the other side ended it. */
export type ConnectionError =
  "dns" | "tls" | "rejected" | "refused" | "no-route" | "timeout" | "closed" | "other";

/** In the order in which they are tried: a lookup or a handshake can time out too. */
const patterns: readonly (readonly [ConnectionError, RegExp])[] = [
  ["dns", /no such host|\blookup \S+|server misbehaving|ENOTFOUND|EAI_AGAIN|EAI_FAIL|getaddrinfo/],
  ["timeout", /TLS handshake timeout/],
  ["tls", /x509|\btls\b|certificate|\bssl\b|HTTP response to HTTPS client|malformed HTTP response/i],
  ["rejected", /cluster ID mismatch|permanently removed|incompatible version/i],
  ["refused", /connection refused|actively refused|ECONNREFUSED/],
  // A pager has truncated the line. Go reports most timeouts of a dial as "i/o timeout" instead.
  ["refused", /: connect: conn[a-z]{0,6}(?: (?:r|re|ref[a-z]{0,3})?)?(?:>|…|\.\.\.)?$/],
  ["no-route", /no route to host|network is unreachable|host is down|EHOSTUNREACH|ENETUNREACH/],
  ["timeout", /timeout|timed out|deadline exceeded|ETIMEDOUT|no (?:connection|handshake) within/i],
  ["closed", /EOF|connection reset|broken pipe|closed|cancell?ed|failed to find local node|ECONNRESET|EPIPE/],
];

/** Classifies an error text. */
export function connectionErrorOf(text: string): ConnectionError {
  return patterns.find(([, pattern]) => pattern.test(text))?.[0] ?? "other";
}

/** `isLoopback` for code that also runs in a browser. It knows only the usual spellings, so use it only for messages. */
export function looksLikeLoopback(host: string): boolean {
  return /^(?:localhost|(?:::ffff:)?127(?:\.(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)){3}|::1)$/i.test(host);
}
