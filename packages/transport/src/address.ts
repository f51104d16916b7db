/**
 * Peer addresses: `host:port`, with IPv6 hosts in brackets.
 */

import { TransportError } from "./transport-error.ts";

export type HostPort = { readonly host: string; readonly port: number };

const pattern = /^(?:\[([^\]]+)\]|([^:[\]/]+)):(\d{1,5})$/;
const portMax = 65_535;

/** Splits an address. @throws TransportError `config` */
export function parseAddress(address: string): HostPort {
  const match = pattern.exec(address);
  const host = match?.[1] ?? match?.[2];
  const port = Number(match?.[3]);
  if (host === undefined || port === 0 || port > portMax) {
    throw new TransportError(
      "config",
      `"${address}" is not a peer address; write host:port or [ipv6]:port`,
      false,
    );
  }
  return { host, port };
}

/** Whether an address has port 0, with which a listener takes any free port. @internal */
export function isAnyPort(address: string): boolean {
  return Number(pattern.exec(address)?.[3]) === 0;
}

/** {@link parseAddress} for a listener, which may have port 0. @internal */
export function parseListenAddress(address: string): HostPort {
  return isAnyPort(address) ? { ...parseAddress(withPort(address, 1)), port: 0 } : parseAddress(address);
}

/** Replaces port 0 with `port`, and leaves other addresses unchanged. */
export function withPort(address: string, port: number): string {
  return isAnyPort(address) ? `${address.slice(0, address.lastIndexOf(":"))}:${port}` : address;
}

/** Whether a text is a valid address. */
export function isAddress(address: string): boolean {
  const port = Number(pattern.exec(address)?.[3]);
  return port > 0 && port <= portMax;
}

/** Joins an address. */
export function formatAddress(host: string, port: number): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Whether a host stands for all interfaces. @internal */
export function isWildcard(host: string): boolean {
  return host === "0.0.0.0" || host === "::";
}
