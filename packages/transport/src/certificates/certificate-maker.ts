/**
 * Creates certificates (X.509 v3, RFC 5280) with P-256 keys: for members that generate their own, for the TLS example,
 * and for tests.
 */

import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate,
} from "node:crypto";
import { mkdir, readFile, rename, writeFile } from "node:fs/promises";
import { isIP } from "node:net";
import { dirname } from "node:path";
import { errorMessage } from "@quorate/foundation";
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

/**
 * Settings of the self-signed certificate that a member generates to encrypt its connections without a CA. Such a
 * certificate identifies the member only to a peer that already has it.
 */
export type SelfSigned = {
  /** Names and addresses by which the member is reached. */
  readonly hosts: readonly string[];
  readonly years: number;
};

/** A certificate with less validity left is regenerated, because the next start may be far off. */
const remainingMsMin = 30 * 24 * 3_600_000;

/**
 * Keeps a certificate and its key in two files: makes them if they are missing, or if the certificate ends soon.
 * @throws Error that names the file
 */
export async function keepSelfSigned(
  certFile: string,
  keyFile: string,
  { hosts, years }: SelfSigned,
  nowMs: number,
): Promise<void> {
  if (await isGood(certFile, keyFile, nowMs)) return;
  const { publicKey, privateKey } = makeKeys();
  const commonName = "quorate self-signed";
  const validTo = new Date(nowMs);
  validTo.setUTCFullYear(validTo.getUTCFullYear() + years);
  const cert = makeCertificate(
    // Clocks differ.
    {
      ...{ commonName, hosts, validTo, validFrom: new Date(nowMs - 3_600_000) },
      usages: null,
      isAuthority: false,
    },
    publicKey,
    { commonName, key: privateKey },
  );
  try {
    await mkdir(dirname(certFile), { recursive: true, mode: 0o700 });
    await replace(keyFile, privateKey.export({ type: "pkcs8", format: "pem" }).toString(), 0o600);
    await replace(certFile, cert, 0o644);
  } catch (error) {
    throw new Error(`cannot create a certificate at ${certFile}: ${errorMessage(error)}`, { cause: error });
  }
}

async function isGood(certFile: string, keyFile: string, nowMs: number): Promise<boolean> {
  try {
    const certificate = new X509Certificate(await readFile(certFile));
    const isItsKey = certificate.checkPrivateKey(createPrivateKey(await readFile(keyFile)));
    return isItsKey && Date.parse(certificate.validTo) - nowMs > remainingMsMin;
  } catch {
    return false;
  }
}

/** Never leaves half a file under the name. */
async function replace(file: string, text: string, mode: number): Promise<void> {
  await writeFile(`${file}.new`, text, { mode });
  await rename(`${file}.new`, file);
}
