/**
 * Certificate fields (RFC 5280) that Node does not expose: the issuer in a comparable form and the individual names.
 * Also matches those names against a host by etcd's rules.
 */

import type { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { type Der, DerTag, partsOf, readDer } from "./der.ts";

/** The parsed fields of a certificate. */
export type CertificateFields = {
  /** Hexadecimal, without leading zeros. */
  readonly serial: string;
  /** See {@link nameText}. */
  readonly issuer: string;
};

const versionTag = 0xa0;

/** Reads the fields of a certificate in DER. @throws RangeError if the bytes are not a certificate */
export function certificateFields(certificate: Buffer): CertificateFields {
  const [body] = partsOf(readDer(certificate));
  const [first, ...others] = body === undefined ? [] : partsOf(body);
  const parts = first?.tag === versionTag ? others : first === undefined ? [] : [first, ...others];
  const [serial, , issuer] = parts;
  if (serial?.tag !== DerTag.integer || issuer === undefined)
    throw new RangeError("the data is not a certificate");
  return { serial: serialText(serial), issuer: nameText(issuer) };
}

/** A serial number as text, without leading zeros. */
export function serialText({ content }: Der): string {
  return content.toString("hex").replace(/^(00)+(?=.)/, "");
}

/**
 * A distinguished name as a text that is equal for names that are (§7.1): whichever type of string was used, whatever the
 * case, and however many spaces.
 */
export function nameText(name: Der): string {
  const attributes: string[] = [];
  for (const set of partsOf(name)) {
    for (const attribute of partsOf(set)) {
      const [type, value] = partsOf(attribute);
      if (type !== undefined && value !== undefined)
        attributes.push(`${type.content.toString("hex")}=${JSON.stringify(valueText(value))}`);
    }
  }
  return attributes.join(",");
}

function valueText({ tag, content }: Der): string {
  return textOf(tag, content).trim().replaceAll(/\s+/g, " ").toLowerCase();
}

function textOf(tag: number, content: Buffer): string {
  switch (tag) {
    case DerTag.utf8String:
      return content.toString("utf8");
    case DerTag.printableString:
    case DerTag.ia5String:
    case DerTag.teletexString:
      return content.toString("latin1");
    case DerTag.bmpString:
      return content.length % 2 === 0 ? Buffer.from(content).swap16().toString("utf16le") : "";
    default:
      return `#${content.toString("hex")}`;
  }
}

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
