/**
 * Links between members that share a secret: TLS 1.3 with an external pre-shared key (RFC 8446 §2.2) and a key exchange, so recorded
 * traffic stays secret if the key leaks later. A recorded handshake allows offline guessing, so the secret must be random.
 */

import { hkdfSync } from "node:crypto";
import type { Socket } from "node:net";
import { createSecureContext, type TLSSocket, type TlsOptions } from "node:tls";
import { readClusterSecrets, secretLengthMin } from "../secrets.ts";
import { TransportError } from "../transport-error.ts";
import { isBoundTo, peekHello } from "./client-hello.ts";
import type { DialOptions, LinkSecurity } from "./link-security.ts";

const secretLengthMax = 4096;
const identity = "quorate peer 1";
/** OpenSSL binds a key from Node's callback to SHA-256. */
const suite = { minVersion: "TLSv1.3", ciphers: "TLS_AES_128_GCM_SHA256" } as const;
/** Beyond this many, the oldest address is dialed with the first key again. */
const addressesMax = 1024;
const remedy =
  'To change the secret, first add the new one (openssl rand -hex 32) as a second line on all members, then move it to the top, and only then remove the old one. If the old one is not hexadecimal, put the line "# secret" above it';

export class SharedSecret implements LinkSecurity {
  readonly allowsPlain: boolean;
  /** Private fields, so that logging a transport does not reveal the keys. */
  readonly #keys: readonly Buffer[];
  /** The key that each accepted connection has used, by its remote address. */
  readonly #offered = new Map<string, Buffer>();
  /** The position of the key to dial with, for addresses that have rejected the first. */
  private readonly positions = new Map<string, number>();
  /** Trusts no CA: a certificate proves nothing here. */
  private readonly secureContext = createSecureContext({ ...suite, ca: [] });

  /** @throws TransportError `config` */
  constructor(given: string | readonly string[], allowsPlain = false) {
    this.allowsPlain = allowsPlain;
    const secrets = readClusterSecrets(given);
    if (!Array.isArray(secrets) || secrets.length === 0 || !secrets.every(isSecret)) {
      const text = `the shared secret must be a text of ${secretLengthMin} to ${secretLengthMax} characters; create one with: openssl rand -hex 32`;
      throw new TransportError("config", text, false);
    }
    this.#keys = secrets.map((secret: string) => Buffer.from(hkdfSync("sha256", secret, "", identity, 32)));
  }

  get credentialCount(): number {
    return this.#keys.length;
  }

  /** The server has no certificate, so only a client with one of the keys completes a handshake. */
  get acceptOptions(): TlsOptions {
    const keyOf = (socket: Socket): Buffer =>
      this.#offered.get(remoteOf(socket)) ?? (this.#keys[0] as Buffer);
    return { ...suite, pskCallback: (socket, offered) => (offered === identity ? keyOf(socket) : null) };
  }

  /** A handshake offers one key. After a rejection, the next one to that address offers the next key. */
  dialOptions(_host: string | null, address: string): DialOptions {
    const { positions } = this;
    const position = positions.get(address) ?? 0;
    return {
      secureContext: this.secureContext,
      pskCallback: () => ({ psk: this.#keys[position] as Buffer, identity }),
      checkServerIdentity: () => undefined,
      onError: (error) => {
        // A parallel dial may have moved on already.
        if (!isKeyRejected(error) || (positions.get(address) ?? 0) !== position) return;
        if (position + 1 === this.#keys.length) positions.delete(address);
        else positions.set(address, position + 1);
        if (positions.size > addressesMax) positions.delete(positions.keys().next().value as string);
      },
    };
  }

  /** A server that lacks the key can still complete a handshake with a certificate. Only one with the key resumes a session. */
  refusalOfServer(socket: TLSSocket): string | null {
    return socket.isSessionReused() ? null : "the peer uses a certificate, not the shared secret";
  }

  explain(error: Error): string {
    const { code = "" } = error as NodeJS.ErrnoException;
    const text = `the peer has another shared secret, or none (${code})`;
    if (isKeyRejected(error) && code !== "ERR_SSL_WRONG_VERSION_NUMBER") return `${text}. ${remedy}`;
    return isKeyRejected(error) || error.message.includes("secure TLS connection") ? text : error.message;
  }

  checkClientCertificate(): null {
    return null;
  }

  isNameAllowed(): boolean {
    return true;
  }

  onSwap(): void {}

  async look(accepted?: Socket): Promise<void> {
    if (accepted === undefined || this.#keys.length === 1) return;
    const remote = remoteOf(accepted);
    const hello = await peekHello(accepted);
    const key = this.#keys.find((one) => isBoundTo(hello, one));
    if (key === undefined || accepted.destroyed) return;
    this.#offered.set(remote, key);
    accepted.once("close", () => this.#offered.delete(remote));
  }

  async reload(): Promise<boolean> {
    return true;
  }

  close(): void {}
}

/** Whether a handshake has failed in TLS, and not because the connection has ended. */
export function isKeyRejected({ code = "" }: NodeJS.ErrnoException): boolean {
  return code.startsWith("ERR_SSL_");
}

/** Whether a peer has ended a TLS handshake without a byte, as a member without credentials does. */
export function isHandshakeIgnored({ code }: NodeJS.ErrnoException): boolean {
  return code === "ECONNRESET" || code === "EPIPE";
}

function isSecret(secret: unknown): boolean {
  return typeof secret === "string" && secret.length >= secretLengthMin && secret.length <= secretLengthMax;
}

function remoteOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}
