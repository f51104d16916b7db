/**
 * Generates the CA and the certificate of a soak test. Members verify each other, and clients verify members.
 */

import type { KeyObject } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ClientOptions } from "@quorate/client";
import { makeCertificate, makeKeys } from "@quorate/transport/certificate-maker";
import { loopback } from "../network/loopback.ts";

export type Certificates = {
  /** The `tls` option of clients. */
  readonly client: NonNullable<ClientOptions["tls"]>;
  /** The flags that make a server use TLS. */
  readonly args: readonly string[];
};

/** Without a name, the gRPC library sends the IP address in the handshake, and Node prints a warning. */
const serverName = "localhost";
const dayMs = 86_400_000;

/** Writes the files into `directory`. */
export function writeCertificates(directory: string): Certificates {
  const authority = makeKeys();
  const member = makeKeys();
  const signer = { commonName: "quorate soak CA", key: authority.privateKey };
  const validity = { validFrom: new Date(Date.now() - dayMs), validTo: new Date(Date.now() + 365 * dayMs) };
  const issue = (commonName: string, key: KeyObject, isAuthority: boolean): string => {
    const hosts = isAuthority ? [] : [loopback, serverName];
    return makeCertificate(
      { ...validity, commonName, hosts, usages: null, isAuthority, isStrict: true },
      key,
      signer,
    );
  };
  const write = (name: string, text: string | Buffer): string => {
    writeFileSync(join(directory, name), text, { mode: 0o600 });
    return join(directory, name);
  };
  const ca = issue(signer.commonName, authority.publicKey, true);
  const certFile = write("member.crt", issue("member", member.publicKey, false));
  const keyFile = write("member.key", member.privateKey.export({ type: "pkcs8", format: "pem" }));
  const args = [
    `--cert-file=${certFile}`,
    `--key-file=${keyFile}`,
    `--peer-cert-file=${certFile}`,
    `--peer-key-file=${keyFile}`,
    `--peer-trusted-ca-file=${write("ca.crt", ca)}`,
    "--peer-client-cert-auth=true",
  ];
  return { client: { ca, serverName }, args };
}
