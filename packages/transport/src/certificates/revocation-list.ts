/**
 * Certificate revocation lists (RFC 5280 §5), used as etcd uses them: a certificate is rejected if a list from its own
 * issuer contains its serial number. An outdated or missing list rejects no certificate, so that replacing a list late
 * cannot lock out every peer. Like the CA file, the lists are trusted without verification.
 */

import { blocksOf, type Der, DerTag, partsOf, readDer } from "./der.ts";

const versionTag = 0xa0;

/** One CA's revocation list. */
export type RevocationList = {
  readonly issuer: string;
  readonly serials: ReadonlySet<string>;
  /** When the next list is due, in milliseconds since 1970; null if the list does not specify it. */
  readonly nextUpdateMs: number | null;
};

/** All lists of a file in PEM, or the one of a file in DER. @throws Error */
export function readRevocationLists(file: Buffer): readonly RevocationList[] {
  const blocks = blocksOf(file, "X509 CRL");
  if (blocks.length === 0) throw new Error("the file contains no revocation list");
  return blocks.map(readList);
}

/** The serial number of the first revoked certificate in a chain; null if none is revoked. */
export function revokedSerial(lists: readonly RevocationList[], chain: readonly Buffer[]): string | null {
  if (lists.length === 0) return null;
  for (const certificate of chain) {
    const { issuer, serial } = certificateFields(certificate);
    if (lists.some((list) => list.issuer === issuer && list.serials.has(serial))) return serial;
  }
  return null;
}

function readList(bytes: Buffer): RevocationList {
  const [body] = partsOf(readDer(bytes));
  const parts = body === undefined ? [] : [...partsOf(body)];
  // The version may be absent.
  if (parts[0]?.tag === DerTag.integer) parts.shift();
  const [, issuer, thisUpdate, ...more] = parts;
  if (issuer?.tag !== DerTag.sequence || !isTime(thisUpdate))
    throw new Error("the data is not a revocation list");
  const nextUpdate = isTime(more[0]) ? more.shift() : undefined;
  const serials = new Set<string>();
  if (more[0]?.tag === DerTag.sequence) {
    for (const { content } of partsOf(more[0])) serials.add(serialText(readDer(content)));
  }
  return {
    issuer: nameText(issuer),
    serials,
    nextUpdateMs: nextUpdate === undefined ? null : timeOf(nextUpdate),
  };
}

function isTime(value: Der | undefined): value is Der {
  return value?.tag === DerTag.utcTime || value?.tag === DerTag.generalizedTime;
}

/** §4.1.2.5: a two-digit year lies between 1950 and 2049. */
function timeOf({ tag, content }: Der): number {
  const text = content.toString("latin1");
  const century = tag === DerTag.generalizedTime ? "" : Number(text.slice(0, 2)) < 50 ? "20" : "19";
  return Date.parse(
    `${century}${text}`.replace(/^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d).*$/, "$1-$2-$3T$4:$5:$6Z"),
  );
}

/** The serial number and issuer of a certificate in DER, in the form that a list has them. @throws RangeError if the bytes are not a certificate */
function certificateFields(certificate: Buffer): { readonly serial: string; readonly issuer: string } {
  const [body] = partsOf(readDer(certificate));
  const [first, ...others] = body === undefined ? [] : partsOf(body);
  const parts = first?.tag === versionTag ? others : first === undefined ? [] : [first, ...others];
  const [serial, , issuer] = parts;
  if (serial?.tag !== DerTag.integer || issuer === undefined)
    throw new RangeError("the data is not a certificate");
  return { serial: serialText(serial), issuer: nameText(issuer) };
}

/** A serial number as text, without leading zeros. */
function serialText({ content }: Der): string {
  return content.toString("hex").replace(/^(00)+(?=.)/, "");
}

/**
 * A distinguished name as text for comparison (§7.1). The string type, the case and repeated spaces make no difference.
 */
function nameText(name: Der): string {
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
