/**
 * TLS for client listeners: the server certificate, and the verification of client certificates. The files are
 * checked for changes before each handshake, so a replacement applies to the next connection.
 */

import { constants, type X509Certificate } from "node:crypto";
import {
  createSecureContext,
  type SecureContextOptions,
  type Server,
  type TLSSocket,
  type TlsOptions,
} from "node:tls";
import {
  allowPartialChains,
  type CertificateRejection,
  CredentialFiles,
  type Credentials,
  isForHost,
  peerCertificate,
  rejectedCertificate,
  subjectOf,
} from "@quorate/transport";
import type { TlsSettings } from "./tls-settings.ts";

/** The files are polled at this interval even without connections, so that invalid ones are reported early. */
const pollMs = 5000;

/** Receives successful and failed reloads. */
export type TlsListener = {
  reloaded(subject: string, validTo: string): void;
  failed(what: string): void;
  /** The files need an operator's attention. */
  warned(what: string): void;
};

/** The TLS credentials of one server. */
export class TlsCredentials {
  private readonly settings: TlsSettings;
  private readonly servers = new Set<Server>();
  private readonly timer: NodeJS.Timeout;
  private files: CredentialFiles | null = null;
  private material: SecureContextOptions = {};
  private revocations: Credentials["revocations"] = [];
  /** The expiry times of the certificates in use. */
  ends: Credentials["ends"] = [];

  private constructor(settings: TlsSettings) {
    this.settings = settings;
    // `poll` never rejects.
    this.timer = setInterval(() => void this.poll(), pollMs);
    this.timer.unref();
  }

  /**
   * Reads and validates the files.
   * @throws Error that names the file, the problem and the remedy
   */
  static async load(settings: TlsSettings, listener: TlsListener): Promise<TlsCredentials> {
    checkSettings(settings);
    const credentials = new TlsCredentials(settings);
    try {
      credentials.files = await CredentialFiles.load(settings, {
        adopt: (loaded) => credentials.adopt(loaded),
        reloaded: (subject, validTo) => listener.reloaded(subject, validTo),
        failed: (what) => listener.failed(what),
        warned: (what) => listener.warned(what),
        wallNow: Date.now,
      });
    } catch (error) {
      credentials.close();
      throw error;
    }
    return credentials;
  }

  /** Whether clients must present a certificate. As in etcd, setting a CA implies that. */
  get demandsCertificate(): boolean {
    return this.settings.clientCertAuth || this.settings.caFile !== null;
  }

  /** The options of the server that is next passed to `serve`. */
  serverOptions(handshakeMs: number): TlsOptions {
    return {
      ...this.material,
      ALPNProtocols: ["h2", "http/1.1"],
      handshakeTimeout: handshakeMs,
      requestCert: this.demandsCertificate,
      // `refusalOf` verifies certificates, because Node would close a rejected connection without a reason.
      rejectUnauthorized: false,
    };
  }

  /** Replaces the files of this server, too, when they change. */
  serve(server: Server): void {
    this.servers.add(server);
    allowPartialChains(server);
  }

  /** Resolves when any change of the files has taken effect. Await it before a handshake. Never rejects. */
  async poll(): Promise<void> {
    await this.files?.look();
  }

  /** Returns why a client is rejected after its handshake, or null. Call it for every client. */
  refusalOf(socket: TLSSocket): CertificateRejection | null {
    if (!this.demandsCertificate) return null;
    const refusal = rejectedCertificate(socket, "client", this.revocations);
    if (refusal !== null) return refusal;
    const certificate = peerCertificate(socket);
    if (certificate === null || this.hasAllowedName(socket, certificate)) return null;
    return {
      subject: subjectOf(certificate),
      what: "its certificate has none of the allowed names",
      remedy: "Issue the client a certificate with an allowed name, or allow one of its names.",
    };
  }

  /**
   * Returns the certificate's common name if certificates identify users. As in etcd, a trusted CA alone admits
   * clients but does not make them users.
   */
  userOf(socket: TLSSocket): string | null {
    return this.settings.clientCertAuth && socket.authorized ? commonNameOf(socket) : null;
  }

  /**
   * Reloads the files unconditionally. On failure it reports the reason, keeps the old ones and resolves to false.
   */
  async reload(): Promise<boolean> {
    return (await this.files?.reload()) ?? false;
  }

  /** Stops polling. */
  close(): void {
    clearInterval(this.timer);
    this.files?.close();
    this.servers.clear();
  }

  private hasAllowedName(socket: TLSSocket, certificate: X509Certificate): boolean {
    const { allowedCn, allowedHostnames } = this.settings;
    if (allowedCn.length === 0 && allowedHostnames.length === 0) return true;
    const name = commonNameOf(socket);
    if (name !== null && allowedCn.includes(name)) return true;
    return allowedHostnames.some((host) => isForHost(certificate, host));
  }

  private adopt({ cert, key, ca, revocations, ends }: Credentials): void {
    const { minVersion, maxVersion, cipherSuites } = this.settings;
    const material: SecureContextOptions = {
      cert,
      key,
      minVersion,
      maxVersion,
      honorCipherOrder: true,
      // A resumed session would keep its old certificate, even a revoked one.
      secureOptions: this.demandsCertificate ? constants.SSL_OP_NO_TICKET : 0,
      ...(ca === null ? {} : { ca }),
      ...(cipherSuites.length === 0 ? {} : { ciphers: opensslCiphers(cipherSuites) }),
    };
    createSecureContext(material);
    for (const server of this.servers) {
      server.setSecureContext(material);
      allowPartialChains(server);
    }
    this.material = material;
    this.revocations = revocations;
    this.ends = ends;
  }
}

function checkSettings(settings: TlsSettings): void {
  if (settings.clientCertAuth && settings.caFile === null) {
    throw new Error("client certificates are required, but no trusted CA file is set");
  }
  if (settings.allowedCn.length > 0 && settings.allowedHostnames.length > 0) {
    throw new Error(
      "allowed common names and allowed host names are mutually exclusive; set only one of them",
    );
  }
  if ((settings.allowedCn.length > 0 || settings.allowedHostnames.length > 0) && settings.caFile === null) {
    throw new Error("allowed client names are set, but no trusted CA file is");
  }
  if (settings.minVersion > settings.maxVersion) {
    throw new Error(
      `the minimum TLS version, ${settings.minVersion}, is above the maximum, ${settings.maxVersion}`,
    );
  }
}

/** Of several common names, the last one counts, as in Go. */
function commonNameOf(socket: TLSSocket): string | null {
  const common = socket.getPeerCertificate().subject?.CN;
  return (Array.isArray(common) ? common.at(-1) : common) ?? null;
}

/**
 * Maps the standard names of TLS 1.2 suites, which etcd's flag takes, to OpenSSL's. It lists Go's suites, except the
 * broken ones (RC4, 3DES).
 */
const opensslNames: Readonly<Record<string, string>> = {
  TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256: "ECDHE-ECDSA-AES128-GCM-SHA256",
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256: "ECDHE-RSA-AES128-GCM-SHA256",
  TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384: "ECDHE-ECDSA-AES256-GCM-SHA384",
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384: "ECDHE-RSA-AES256-GCM-SHA384",
  TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256: "ECDHE-ECDSA-CHACHA20-POLY1305",
  TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256: "ECDHE-RSA-CHACHA20-POLY1305",
  TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305: "ECDHE-ECDSA-CHACHA20-POLY1305",
  TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305: "ECDHE-RSA-CHACHA20-POLY1305",
  TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256: "ECDHE-ECDSA-AES128-SHA256",
  TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256: "ECDHE-RSA-AES128-SHA256",
  TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA: "ECDHE-ECDSA-AES128-SHA",
  TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA: "ECDHE-RSA-AES128-SHA",
  TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA: "ECDHE-ECDSA-AES256-SHA",
  TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA: "ECDHE-RSA-AES256-SHA",
  TLS_RSA_WITH_AES_128_GCM_SHA256: "AES128-GCM-SHA256",
  TLS_RSA_WITH_AES_256_GCM_SHA384: "AES256-GCM-SHA384",
  TLS_RSA_WITH_AES_128_CBC_SHA256: "AES128-SHA256",
  TLS_RSA_WITH_AES_128_CBC_SHA: "AES128-SHA",
  TLS_RSA_WITH_AES_256_CBC_SHA: "AES256-SHA",
};

/** Suites of TLS 1.3 have one name everywhere. */
const suites13 = ["TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256", "TLS_AES_128_GCM_SHA256"];

/**
 * The list for OpenSSL. Suites of TLS 1.3 stay on if none is named, as in Go, where they cannot be chosen.
 * @throws Error for a name that is not known.
 */
export function opensslCiphers(names: readonly string[]): string {
  const chosen13 = names.filter((name) => suites13.includes(name));
  const others = names
    .filter((name) => !suites13.includes(name))
    .map((name) => {
      const known = opensslNames[name];
      if (known === undefined) {
        const all = [...suites13, ...Object.keys(opensslNames)].join(", ");
        throw new Error(`unknown cipher suite "${name}"; the supported suites are ${all}`);
      }
      return known;
    });
  return [...(chosen13.length === 0 ? suites13 : chosen13), ...others].join(":");
}
