/**
 * Matches the names in a certificate against a host, by etcd's rules. Node's `checkHost` rejects `*.svc`, underscores and final dots.
 */

import type { X509Certificate } from "node:crypto";
import { isIP } from "node:net";

/** The DNS names among a certificate's alternative names. Node writes an unusual name as JSON, and escapes every comma in it. */
export function dnsNamesOf({ subjectAltName = "" }: X509Certificate): readonly string[] {
  return subjectAltName
    .split(", ")
    .filter((entry) => entry.startsWith("DNS:"))
    .map((entry) => entry.slice("DNS:".length))
    .map((name) => (name.startsWith('"') ? (JSON.parse(name) as string) : name));
}

/**
 * Whether a certificate is valid for a host, by the rules of Go's `VerifyHostname`: IP addresses match only IP entries,
 * names match only DNS names, and the subject is never used. A wildcard matches exactly one leading label. IPv6
 * addresses may be in brackets.
 */
export function isForHost(certificate: X509Certificate, host: string): boolean {
  const address = host.replace(/^\[(.*)\]$/, "$1");
  if (isIP(address) !== 0) return certificate.checkIP(address) !== undefined;
  const name = host.toLowerCase();
  return dnsNamesOf(certificate).some((pattern) => matches(pattern.toLowerCase(), name));
}

function matches(pattern: string, name: string): boolean {
  if (!isHostName(name) || !isHostName(pattern.replace(/^\*\./, ""))) return pattern === name;
  const [first, ...rest] = pattern.split(".");
  const [firstOfName, ...restOfName] = name.replace(/\.$/, "").split(".");
  return (first === "*" || first === firstOfName) && rest.join(".") === restOfName.join(".");
}

function isHostName(name: string): boolean {
  return /^[a-z0-9_:-]+(\.[a-z0-9_:-]+)*\.?$/.test(name);
}
