/**
 * Links between members that share a secret: TLS 1.3 with an external pre-shared key (RFC 8446 §2.2) and a key exchange, so recorded
 * traffic stays secret if the key leaks later. A recorded handshake allows offline guessing, so the secret must be random.
 */

import { hkdfSync } from "node:crypto";
import { type ConnectionOptions, createSecureContext, type TLSSocket, type TlsOptions } from "node:tls";
import { TransportError } from "../transport-error.ts";
import type { LinkSecurity } from "./link-security.ts";

const secretLengthMin = 16;
const secretLengthMax = 4096;
const identity = "quorate peer 1";
/** OpenSSL binds a key from Node's callback to SHA-256. */
const suite = { minVersion: "TLSv1.3", ciphers: "TLS_AES_128_GCM_SHA256" } as const;

export class SharedSecret implements LinkSecurity {
  /** A private field, so that logging a transport does not reveal it. */
  readonly #key: Buffer;
  /** Trusts no CA: a certificate proves nothing here. */
  private readonly secureContext = createSecureContext({ ...suite, ca: [] });

  /** @throws TransportError `config` */
  constructor(secret: string) {
    if (typeof secret !== "string" || secret.length < secretLengthMin || secret.length > secretLengthMax) {
      const text = `the shared secret must be a text of ${secretLengthMin} to ${secretLengthMax} characters; create one with: openssl rand -hex 32`;
      throw new TransportError("config", text, false);
    }
    this.#key = Buffer.from(hkdfSync("sha256", secret, "", identity, 32));
  }

  /** The server has no certificate, so only a client with the key completes a handshake. */
  get acceptOptions(): TlsOptions {
    return { ...suite, pskCallback: (_socket, offered) => (offered === identity ? this.#key : null) };
  }

  dialOptions(): ConnectionOptions {
    return {
      secureContext: this.secureContext,
      pskCallback: () => ({ psk: this.#key, identity }),
      checkServerIdentity: () => undefined,
    };
  }

  /** A server that lacks the key can still complete a handshake with a certificate. Only one with the key resumes a session. */
  refusalOfServer(socket: TLSSocket): string | null {
    return socket.isSessionReused() ? null : "the peer uses a certificate, not the shared secret";
  }

  explain(error: Error): string {
    const { code = "" } = error as NodeJS.ErrnoException;
    const isHandshake = code.startsWith("ERR_SSL_") || error.message.includes("secure TLS connection");
    return isHandshake ? `the peer has another shared secret, or none (${code})` : error.message;
  }

  checkClientCertificate(): null {
    return null;
  }

  isNameAllowed(): boolean {
    return true;
  }

  onSwap(): void {}

  async look(): Promise<void> {}

  async reload(): Promise<boolean> {
    return true;
  }

  close(): void {}
}
