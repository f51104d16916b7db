/**
 * Makes a CA and certificates for members, for trying out TLS. Run it in a checkout: the certificate writer is not published.
 *
 *     node examples/tls/make-certificates.ts [--out DIR] [--names a,b,c] [--hosts 127.0.0.1,localhost]
 *
 * An existing CA signs the new certificates; existing certificates are kept.
 */

import { createPrivateKey } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { makeCertificate, makeKeys } from "@quorate/transport/certificate-maker";

/** A certificate and its private key, in PEM. */
type KeyPair = { readonly cert: string; readonly key: string };

const { values } = parseArgs({
  options: {
    out: { type: "string", default: "./quorate-data/tls" },
    names: { type: "string", default: "a,b,c" },
    hosts: { type: "string", default: "127.0.0.1,localhost" },
  },
});
const authorityName = "quorate example CA";
const dayMs = 24 * 60 * 60 * 1000;

mkdirSync(values.out, { recursive: true, mode: 0o700 });
const authority = keep("ca", () => issue(authorityName, null));
for (const name of values.names.split(",")) keep(name, () => issue(name, authority));

/** Makes a key and a member's certificate, signed by `issuer`; without an issuer, a self-signed CA. */
function issue(commonName: string, issuer: KeyPair | null): KeyPair {
  const { publicKey, privateKey } = makeKeys();
  const isAuthority = issuer === null;
  const cert = makeCertificate(
    {
      commonName,
      hosts: isAuthority ? [] : values.hosts.split(","),
      // Valid since yesterday, because clocks differ.
      validFrom: new Date(Date.now() - dayMs),
      validTo: new Date(Date.now() + (isAuthority ? 3650 : 365) * dayMs),
      usages: isAuthority ? null : ["server", "client"],
      isAuthority,
      isStrict: true,
    },
    publicKey,
    { commonName: authorityName, key: isAuthority ? privateKey : createPrivateKey(issuer.key) },
  );
  return { cert, key: privateKey.export({ type: "pkcs8", format: "pem" }) };
}

/** Reads a key pair, or makes it if its files are missing. */
function keep(name: string, make: () => KeyPair): KeyPair {
  const certFile = join(values.out, `${name}.crt`);
  const keyFile = join(values.out, `${name}.key`);
  if (existsSync(certFile) && existsSync(keyFile)) {
    console.log(`kept     ${certFile}, ${keyFile}`);
    return { cert: readFileSync(certFile, "utf8"), key: readFileSync(keyFile, "utf8") };
  }
  const made = make();
  writeFileSync(keyFile, made.key, { mode: 0o600 });
  writeFileSync(certFile, made.cert);
  console.log(`created  ${certFile}, ${keyFile}`);
  return made;
}
