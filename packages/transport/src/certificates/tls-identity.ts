/**
 * A member's TLS identity: the certificate that it presents, and what it requires of its peers' certificates.
 */

import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import {
  type ConnectionOptions,
  checkServerIdentity,
  createSecureContext,
  type TlsOptions as NodeTlsOptions,
  type SecureContext,
  type SecureContextOptions,
  type TLSSocket,
} from "node:tls";
import { type CancelTimer, type Clock, errorMessage, type WallClock } from "@quorate/foundation";
import type { TransportEventSink } from "../event.ts";
import { TransportError } from "../transport-error.ts";
import {
  type CertificateRejection,
  peerCertificate,
  rejectedByAlert,
  rejectedCertificate,
  rejectionText,
} from "./certificate-rejection.ts";
import { CredentialFiles, type Credentials } from "./credential-files.ts";
import { dnsNamesOf, isForHost } from "./host-names.ts";
import type { LinkSecurity } from "./link-security.ts";
import type { SelfSigned } from "./self-signed.ts";

/** TLS between members. All files are PEM or DER. */
export type TlsOptions = {
  /** This member's certificate, followed by any intermediates; used as server and, without `clientCertFile`, as client. */
  readonly certFile: string;
  readonly keyFile: string;
  /** The certificate to generate if the certificate and key files are missing. Default null: they must exist. */
  readonly selfSigned?: SelfSigned | null;
  /** The certificate for outgoing connections. Default null: `certFile`. */
  readonly clientCertFile?: string | null;
  readonly clientKeyFile?: string | null;
  /** The CAs that may sign members' certificates. With null, connections are encrypted but not authenticated. */
  readonly caFile: string | null;
  /** A file with certificate revocation lists. Default null. */
  readonly crlFile?: string | null;
  /** Whether a peer must show a certificate of that CA. Without it anyone may claim to be a member. Default true. */
  readonly requireClientCert?: boolean;
  /** Common or DNS names of which a peer's certificate must have one; null for any. Default null. */
  readonly allowedNames?: readonly string[] | null;
  /** The same, by common names alone. */
  readonly allowedCommonNames?: readonly string[] | null;
  /** The same, by DNS names and addresses, as a certificate of a host would be checked; see {@link isForHost}. */
  readonly allowedHosts?: readonly string[] | null;
  /**
   * The interval at which the files are polled for changes; default 10 000. They are also checked before each
   * handshake.
   */
  readonly pollMs?: number;
};

const pollMsDefault = 10_000;

type Seams = { readonly clock: Clock; readonly wallNow: WallClock; readonly emit: TransportEventSink };

/** The current TLS credentials, which are reloaded when their files change. */
export class TlsIdentity implements LinkSecurity {
  private readonly requireClientCert: boolean;
  private readonly options: TlsOptions;
  private readonly seams: Seams;
  private readonly listeners: ((options: SecureContextOptions) => void)[] = [];
  private files: CredentialFiles | null = null;
  private inUse: { readonly credentials: Credentials; readonly dialling: SecureContext } | null = null;
  private cancelTimer: CancelTimer = () => {};
  private closed = false;

  private constructor(options: TlsOptions, seams: Seams) {
    this.requireClientCert = options.caFile !== null && (options.requireClientCert ?? true);
    this.options = options;
    this.seams = seams;
    // Logging a transport must not reveal its key.
    Object.defineProperty(this, "inUse", { enumerable: false });
  }

  /** Reads and checks the files. @throws TransportError `config` with the file and what is wrong with it. */
  static async load(options: TlsOptions, seams: Seams): Promise<TlsIdentity> {
    const names = [options.allowedNames, options.allowedCommonNames, options.allowedHosts];
    if (
      (options.requireClientCert === false || options.caFile === null) &&
      names.some((list) => (list ?? null) !== null)
    ) {
      const text = "allowedNames without requireClientCert and caFile would reject every peer";
      throw new TransportError("config", text, false);
    }
    const identity = new TlsIdentity(options, seams);
    await identity.readFiles();
    identity.poll();
    return identity;
  }

  dialOptions(host: string | null): ConnectionOptions {
    return {
      secureContext: this.current.dialling,
      checkServerIdentity: host === null ? () => undefined : checkHost,
      // The certificate is checked against the server name, which must not be an IP address.
      ...(host !== null && isIP(host) === 0 ? { servername: host } : {}),
    };
  }

  get acceptOptions(): NodeTlsOptions {
    return { ...this.serverOptions, requestCert: this.requireClientCert };
  }

  explain(error: Error): string {
    const refusal = rejectedByAlert(error);
    return refusal === null ? error.message : rejectionText({ subject: null, ...refusal });
  }

  private get serverOptions(): SecureContextOptions {
    const { cert, key, ca } = this.current.credentials;
    return { cert, key, ...(ca === null ? {} : { ca }), minVersion: "TLSv1.3" };
  }

  /** Sets the listener that is called when the credentials are replaced. */
  onSwap(listener: (options: SecureContextOptions) => void): void {
    this.listeners.push(listener);
  }

  /** Resolves when a change of the files counts: to be awaited before a handshake. Never rejects. */
  async look(): Promise<void> {
    await this.files?.look();
  }

  /** Why a connecting peer's certificate is rejected, or null if it is accepted. Its name is checked separately. */
  checkClientCertificate(socket: TLSSocket): CertificateRejection | null {
    if (!this.requireClientCert) return null;
    return rejectedCertificate(socket, "client", this.current.credentials.revocations);
  }

  refusalOfServer(socket: TLSSocket, host: string | null): string | null {
    const { caFile, clientCertFile = null } = this.options;
    if (caFile === null) return null;
    const { revocations } = this.current.credentials;
    const rejection = rejectedCertificate(socket, "server", revocations, host ?? socket.remoteAddress);
    if (rejection !== null) return rejectionText(rejection);
    // The allowed names are those of client certificates, which may be separate ones.
    const isAllowed = host !== null || clientCertFile !== null || this.isNameAllowed(socket);
    return isAllowed ? null : "the name in the peer's certificate is not allowed";
  }

  /** Whether a peer's certificate has an allowed name. */
  isNameAllowed(socket: TLSSocket | null): boolean {
    const { allowedNames = null, allowedCommonNames = null, allowedHosts = null } = this.options;
    if (allowedNames === null && allowedCommonNames === null && allowedHosts === null) return true;
    const certificate = socket === null ? null : peerCertificate(socket);
    if (socket === null || certificate === null) return false;
    const common = commonNamesOf(socket);
    const dnsNames = dnsNamesOf(certificate);
    return (
      (allowedNames ?? []).some((name) => common.includes(name) || dnsNames.includes(name)) ||
      (allowedCommonNames ?? []).some((name) => common.includes(name)) ||
      (allowedHosts ?? []).some((host) => isForHost(certificate, host))
    );
  }

  /** Reads the files again, changed or not. True if they are used now; false if the old ones stay (see the event). */
  async reload(): Promise<boolean> {
    return (await this.files?.reload()) ?? false;
  }

  /** Stops watching the files. */
  close(): void {
    this.closed = true;
    this.files?.close();
    this.cancelTimer();
  }

  private get current() {
    if (this.inUse === null) throw new Error("the certificates are not loaded");
    return this.inUse;
  }

  private async readFiles(): Promise<void> {
    const { emit, wallNow } = this.seams;
    try {
      this.files = await CredentialFiles.load(this.options, {
        adopt: (credentials) => this.adopt(credentials),
        reloaded: (subject, validTo) => emit({ kind: "tls-reloaded", subject, validTo }),
        failed: (text) => emit({ kind: "tls-reload-failed", text }),
        warned: (text) => emit({ kind: "tls-warning", text }),
        wallNow,
      });
    } catch (error) {
      const text = errorMessage(error);
      throw Object.assign(new TransportError("config", text, false), { cause: error });
    }
  }

  private adopt(credentials: Credentials): void {
    const { certificate, client, ca } = credentials;
    if (Date.parse(certificate.validTo) <= this.seams.wallNow())
      throw new Error(`${this.options.certFile} expired on ${certificate.validTo}; renew it`);
    const dialling = createSecureContext({
      ...client,
      allowPartialTrustChain: true,
      ...(ca === null ? {} : { ca }),
      minVersion: "TLSv1.3",
    });
    this.inUse = { credentials, dialling };
    for (const end of credentials.ends) this.seams.emit({ kind: "tls-in-use", ...end });
    for (const listener of this.listeners) listener(this.serverOptions);
  }

  private poll(): void {
    this.cancelTimer = this.seams.clock.setTimer(() => {
      void this.look().then(() => {
        if (!this.closed) this.poll();
      });
    }, this.options.pollMs ?? pollMsDefault);
  }
}

function commonNamesOf(socket: TLSSocket): readonly string[] {
  const common = socket.getPeerCertificate().subject?.CN;
  return typeof common === "string" ? [common] : (common ?? []);
}

/**
 * Node's own check of a dialled host, which knows no star before a name of one label: there Go's rules hold, by which etcd's
 * certificates are made.
 */
const checkHost: typeof checkServerIdentity = (host, certificate) => {
  const error = checkServerIdentity(host, certificate);
  return error === undefined || isForHost(new X509Certificate(certificate.raw), host) ? undefined : error;
};
