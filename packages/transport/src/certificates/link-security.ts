/**
 * How members authenticate each other and encrypt their links: with certificates, or with a shared secret. Both use TLS 1.3.
 */

import type { Socket } from "node:net";
import type {
  ConnectionOptions,
  TlsOptions as NodeTlsOptions,
  SecureContextOptions,
  TLSSocket,
} from "node:tls";
import type { CertificateRejection } from "./certificate-rejection.ts";

/** `onError` takes the error of the connection. */
export type DialOptions = ConnectionOptions & { readonly onError?: (error: Error) => void };

export type LinkSecurity = {
  /** The options of the listening socket. */
  readonly acceptOptions: NodeTlsOptions;
  /** How many credentials a dialer can try, one per connection. Default 1. */
  readonly credentialCount?: number;
  /** Whether plain links are accepted too, and dialed to a peer that speaks no TLS. Default false. */
  readonly allowsPlain?: boolean;
  /** The options for dialing a host at `address`. Null stands for any member, whatever host its certificate names. */
  dialOptions(host: string | null, address: string): DialOptions;
  /** Sets the listener that is called when the credentials are replaced. */
  onSwap(listener: (options: SecureContextOptions) => void): void;
  /** Resolves when the credentials are current. Await it before a handshake, with the socket if that was accepted. Never rejects. */
  look(accepted?: Socket): Promise<void>;
  /** Why a peer that has connected is rejected; null if it is accepted. */
  checkClientCertificate(socket: TLSSocket): CertificateRejection | null;
  /** Why a peer that was dialed is rejected; null if it is accepted. */
  refusalOfServer(socket: TLSSocket, host: string | null): string | null;
  isNameAllowed(socket: TLSSocket | null): boolean;
  /** The message for an error of a handshake. */
  explain(error: Error): string;
  /** Reads the credentials again, and returns whether they are in use. */
  reload(): Promise<boolean>;
  close(): void;
};
