/**
 * Creates certificates (X.509 v3, RFC 5280) with P-256 keys: for members that generate their own, for the TLS example,
 * and for tests. The libraries take 0.1 s to load, so a member imports this file only when it needs a certificate.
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
import { AsnConvert, OctetString } from "@peculiar/asn1-schema";
import * as x509 from "@peculiar/asn1-x509";
import { pemOf } from "./der.ts";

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

const commonNameOid = "2.5.4.3";
const usageOids = { server: x509.id_kp_serverAuth, client: x509.id_kp_clientAuth };
/** ECDSA with SHA-256. */
const algorithm = new x509.AlgorithmIdentifier({ algorithm: "1.2.840.10045.4.3.2" });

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
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    // Positive and without leading zeros.
    serialNumber: Uint8Array.of(1, ...randomBytes(15)).buffer,
    signature: algorithm,
    issuer: nameOf(signer.commonName),
    validity: new x509.Validity({ notBefore: text.validFrom, notAfter: text.validTo }),
    subject: nameOf(text.commonName),
    subjectPublicKeyInfo: AsnConvert.parse(derOf(publicKey), x509.SubjectPublicKeyInfo),
    ...(extensions.length > 0 && { extensions: new x509.Extensions(extensions) }),
  });
  const certificate = new x509.Certificate({ tbsCertificate, ...signatureOf(tbsCertificate, signer) });
  return pemOf(Buffer.from(AsnConvert.serialize(certificate)), "CERTIFICATE");
}

/** A list of revoked serial numbers, in DER. */
export function makeRevocationList(
  serials: readonly Buffer[],
  { thisUpdate, nextUpdate }: { readonly thisUpdate: Date; readonly nextUpdate: Date },
  signer: CertificateSigner,
): Buffer {
  const revocationDate = new x509.Time(thisUpdate);
  const revokedCertificates = serials.map(
    (serial) =>
      new x509.RevokedCertificate({ userCertificate: Uint8Array.from(serial).buffer, revocationDate }),
  );
  const tbsCertList = new x509.TBSCertList({
    signature: algorithm,
    issuer: nameOf(signer.commonName),
    thisUpdate: revocationDate,
    nextUpdate: new x509.Time(nextUpdate),
    ...(serials.length > 0 && { revokedCertificates }),
  });
  const { signatureAlgorithm, signatureValue: signature } = signatureOf(tbsCertList, signer);
  return Buffer.from(
    AsnConvert.serialize(new x509.CertificateList({ tbsCertList, signatureAlgorithm, signature })),
  );
}

/** A new pair of keys. */
export function makeKeys(): { readonly publicKey: KeyObject; readonly privateKey: KeyObject } {
  return generateKeyPairSync("ec", { namedCurve: "P-256" });
}

function signatureOf(
  body: object,
  { key }: CertificateSigner,
): Pick<x509.Certificate, "signatureAlgorithm" | "signatureValue"> {
  const signature = sign("sha256", Buffer.from(AsnConvert.serialize(body)), key);
  return { signatureAlgorithm: algorithm, signatureValue: Uint8Array.from(signature).buffer };
}

function extension(extnID: string, value: object, critical = false): x509.Extension {
  return new x509.Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) });
}

function extensionsOf({ hosts, usages, isAuthority, isStrict }: CertificateText): readonly x509.Extension[] {
  const constraints = new x509.BasicConstraints({ cA: true });
  const names = new x509.SubjectAlternativeName(
    hosts.map((host) => new x509.GeneralName(isIP(host) === 0 ? { dNSName: host } : { iPAddress: host })),
  );
  const purposes = new x509.ExtendedKeyUsage(usages?.map((usage) => usageOids[usage]));
  return [
    ...(isAuthority ? [extension(x509.id_ce_basicConstraints, constraints, isStrict)] : []),
    ...(hosts.length === 0 ? [] : [extension(x509.id_ce_subjectAltName, names)]),
    ...(usages === null ? [] : [extension(x509.id_ce_extKeyUsage, purposes)]),
  ];
}

function keyExtensionsOf(
  { isAuthority }: CertificateText,
  publicKey: KeyObject,
  signer: CertificateSigner,
): readonly x509.Extension[] {
  const { keyCertSign, cRLSign, digitalSignature } = x509.KeyUsageFlags;
  const keyIdentifier = new x509.KeyIdentifier(keyIdOf(createPublicKey(signer.key)));
  const usage = new x509.KeyUsage(isAuthority ? keyCertSign | cRLSign : digitalSignature);
  return [
    extension(x509.id_ce_subjectKeyIdentifier, new x509.SubjectKeyIdentifier(keyIdOf(publicKey))),
    extension(x509.id_ce_authorityKeyIdentifier, new x509.AuthorityKeyIdentifier({ keyIdentifier })),
    extension(x509.id_ce_keyUsage, usage, true),
  ];
}

/** Must not change: a CA that was made earlier is found by this value. */
function keyIdOf(publicKey: KeyObject): Buffer {
  return createHash("sha1").update(derOf(publicKey)).digest();
}

function derOf(publicKey: KeyObject): Buffer {
  return publicKey.export({ type: "spki", format: "der" });
}

function nameOf(commonName: string): x509.Name {
  const value = new x509.AttributeValue({ utf8String: commonName });
  const attribute = new x509.AttributeTypeAndValue({ type: commonNameOid, value });
  return new x509.Name(commonName === "" ? [] : [new x509.RelativeDistinguishedName([attribute])]);
}
