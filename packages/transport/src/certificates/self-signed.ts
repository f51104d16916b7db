/**
 * Keeps the files of the certificate that a member generates for itself.
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { mkdir, readFile, rename, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { errorMessage } from "@quorate/foundation";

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
 * Keeps a certificate and its key in two files: generates both if one is missing, or if the certificate expires soon.
 * @throws Error that names the file
 */
export async function keepSelfSigned(
  certFile: string,
  keyFile: string,
  { hosts, years }: SelfSigned,
  nowMs: number,
): Promise<void> {
  if (await isUsablePair(certFile, keyFile, nowMs)) return;
  const { makeCertificate, makeKeys } = await import("./certificate-maker.ts");
  const { publicKey, privateKey } = makeKeys();
  const commonName = "quorate self-signed";
  const validTo = new Date(nowMs);
  validTo.setUTCFullYear(validTo.getUTCFullYear() + years);
  const cert = makeCertificate(
    // The validity starts an hour early, because a peer's clock may be behind.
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
    await replace(keyFile, privateKey.export({ type: "pkcs8", format: "pem" }), 0o600);
    await replace(certFile, cert, 0o644);
  } catch (error) {
    throw new Error(`cannot create a certificate at ${certFile}: ${errorMessage(error)}`, { cause: error });
  }
}

async function isUsablePair(certFile: string, keyFile: string, nowMs: number): Promise<boolean> {
  try {
    const certificate = new X509Certificate(await readFile(certFile));
    const isMatchingKey = certificate.checkPrivateKey(createPrivateKey(await readFile(keyFile)));
    return isMatchingKey && Date.parse(certificate.validTo) - nowMs > remainingMsMin;
  } catch {
    return false;
  }
}

/** Replaces a file atomically. */
async function replace(file: string, text: string, mode: number): Promise<void> {
  await writeFile(`${file}.new`, text, { mode });
  await rename(`${file}.new`, file);
}
