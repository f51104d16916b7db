/**
 * Creates certificates (X.509 v3, RFC 5280) with P-256 keys: for members that generate their own, for the TLS example,
 * and for tests.
 */

import {
  createHash,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
} from "node:crypto";
import { isIP } from "node:net";
import { DerTag, writeDer as der, pemOf } from "./der.ts";

/** A certificate's extended key usage. */
export type CertificateUsage = "client" | "server";

/** The contents of a certificate. */
export type CertificateText = {
  readonly commonName: string;
  /** DNS names and addresses. */
  readonly hosts: readonly string[];
  readonly validFrom: Date;
  readonly validTo: Date;
  /** Null allows every usage. */
  readonly usages: readonly CertificateUsage[] | null;
  readonly isAuthority: boolean;
  /** Adds what RFC 5280 requires of a CA and the certificates that it issues: key identifiers, key usage, critical flags. */
  readonly isStrict?: boolean;
};

/** The issuer that signs a certificate. */
export type CertificateSigner = { readonly commonName: string; readonly key: KeyObject };

const dnsNameTag = 0x82;
const ipAddressTag = 0x87;
const keyIdentifierTag = 0x80;
const versionTag = 0xa0;
const extensionsTag = 0xa3;

const oid = (...bytes: readonly number[]): Buffer => der(DerTag.oid, Buffer.from(bytes));
const commonNameOid = oid(0x55, 4, 3);
const extensionOids = {
  subjectKeyId: oid(0x55, 0x1d, 0x0e),
  keyUsage: oid(0x55, 0x1d, 0x0f),
  alternativeName: oid(0x55, 0x1d, 0x11),
  basicConstraints: oid(0x55, 0x1d, 0x13),
  authorityKeyId: oid(0x55, 0x1d, 0x23),
  extendedKeyUsage: oid(0x55, 0x1d, 0x25),
};
const usageOids: Readonly<Record<CertificateUsage, Buffer>> = {
  server: oid(0x2b, 6, 1, 5, 5, 7, 3, 1),
  client: oid(0x2b, 6, 1, 5, 5, 7, 3, 2),
};
/** Bit strings, each preceded by its number of unused bits: keyCertSign with cRLSign, and digitalSignature. */
const keyUsages = { authority: Buffer.from([1, 0b0000_0110]), leaf: Buffer.from([7, 0b1000_0000]) };
const yes = der(DerTag.boolean, Buffer.from([0xff]));
/** ECDSA with SHA-256, as an algorithm identifier. */
const algorithm = der(DerTag.sequence, oid(0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 2));

/** A certificate for a key, in PEM. */
export function makeCertificate(
  text: CertificateText,
  publicKey: KeyObject,
  signer: CertificateSigner,
): string {
  const extensions = [
    ...extensionsOf(text),
    ...(text.isStrict ? keyExtensionsOf(text, publicKey, signer) : []),
  ];
  const body = der(
    DerTag.sequence,
    der(versionTag, der(DerTag.integer, Buffer.from([2]))),
    // Positive and without zeros in front.
    der(DerTag.integer, Buffer.concat([Buffer.from([1]), randomBytes(15)])),
    algorithm,
    nameOf(signer.commonName),
    der(DerTag.sequence, timeOf(text.validFrom), timeOf(text.validTo)),
    nameOf(text.commonName),
    publicKey.export({ type: "spki", format: "der" }),
    ...(extensions.length === 0 ? [] : [der(extensionsTag, der(DerTag.sequence, ...extensions))]),
  );
  return pemOf(signed(body, signer.key), "CERTIFICATE");
}

/** A list of revoked serial numbers, in DER. */
export function makeRevocationList(
  serials: readonly Buffer[],
  { thisUpdate, nextUpdate }: { readonly thisUpdate: Date; readonly nextUpdate: Date },
  signer: CertificateSigner,
): Buffer {
  const entries = serials.map((serial) =>
    der(DerTag.sequence, der(DerTag.integer, serial), timeOf(thisUpdate)),
  );
  const body = der(
    DerTag.sequence,
    algorithm,
    nameOf(signer.commonName),
    timeOf(thisUpdate),
    timeOf(nextUpdate),
    ...(entries.length === 0 ? [] : [der(DerTag.sequence, ...entries)]),
  );
  return signed(body, signer.key);
}

/** A new pair of keys. */
export function makeKeys(): { readonly publicKey: KeyObject; readonly privateKey: KeyObject } {
  return generateKeyPairSync("ec", { namedCurve: "P-256" });
}

function signed(body: Buffer, key: KeyObject): Buffer {
  const signature = der(DerTag.bitString, Buffer.from([0]), sign("sha256", body, key));
  return der(DerTag.sequence, body, algorithm, signature);
}

function extension(name: Buffer, value: Buffer, isCritical = false): Buffer {
  return der(DerTag.sequence, name, ...(isCritical ? [yes] : []), der(DerTag.octetString, value));
}

function extensionsOf({ hosts, usages, isAuthority, isStrict }: CertificateText): readonly Buffer[] {
  const list = (...values: readonly Buffer[]): Buffer => der(DerTag.sequence, ...values);
  return [
    ...(isAuthority ? [extension(extensionOids.basicConstraints, list(yes), isStrict)] : []),
    ...(hosts.length === 0 ? [] : [extension(extensionOids.alternativeName, list(...hosts.map(hostName)))]),
    ...(usages === null
      ? []
      : [extension(extensionOids.extendedKeyUsage, list(...usages.map((usage) => usageOids[usage])))]),
  ];
}

function keyExtensionsOf(
  { isAuthority }: CertificateText,
  publicKey: KeyObject,
  signer: CertificateSigner,
): readonly Buffer[] {
  const signerId = der(keyIdentifierTag, keyIdOf(createPublicKey(signer.key)));
  return [
    extension(extensionOids.subjectKeyId, der(DerTag.octetString, keyIdOf(publicKey))),
    extension(extensionOids.authorityKeyId, der(DerTag.sequence, signerId)),
    extension(
      extensionOids.keyUsage,
      der(DerTag.bitString, keyUsages[isAuthority ? "authority" : "leaf"]),
      true,
    ),
  ];
}

/** Must not change: a CA that was made earlier is found by this value. */
function keyIdOf(publicKey: KeyObject): Buffer {
  return createHash("sha1")
    .update(publicKey.export({ type: "spki", format: "der" }))
    .digest();
}

function hostName(host: string): Buffer {
  return isIP(host) === 0 ? der(dnsNameTag, Buffer.from(host)) : der(ipAddressTag, addressBytes(host));
}

function addressBytes(address: string): Buffer {
  if (isIP(address) === 4) return Buffer.from(address.split(".").map(Number));
  // The URL parser normalizes the address to groups of up to four digits, with at most one `::`.
  const [head = "", tail = ""] = new URL(`http://[${address}]`).hostname.slice(1, -1).split("::");
  const groups = (text: string): readonly string[] => (text === "" ? [] : text.split(":"));
  const [first, last] = [groups(head), groups(tail)];
  const gap = Array.from({ length: 8 - first.length - last.length }, () => "0");
  const digits = [...first, ...gap, ...last].map((group) => group.padStart(4, "0"));
  return Buffer.from(digits.join(""), "hex");
}

function nameOf(commonName: string): Buffer {
  if (commonName === "") return der(DerTag.sequence);
  const attribute = der(DerTag.sequence, commonNameOid, der(DerTag.utf8String, Buffer.from(commonName)));
  return der(DerTag.sequence, der(DerTag.set, attribute));
}

/** RFC 5280 §4.1.2.5 requires UTCTime for the years 1950 to 2049. */
function timeOf(date: Date): Buffer {
  const text = date.toISOString().replaceAll(/[-:T]/g, "").slice(0, 14);
  return text >= "1950" && text < "2050"
    ? der(DerTag.utcTime, Buffer.from(`${text.slice(2)}Z`))
    : der(DerTag.generalizedTime, Buffer.from(`${text}Z`));
}
