/**
 * The socket seam: plain TCP as `node:net` provides it. The simulator replaces it with streams in virtual time. TLS always uses Node's.
 */

import { connect, createServer, isIP, type LookupFunction, type Server, Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { HostPort } from "./address.ts";
import { resolveHost } from "./names.ts";

/** Where to connect. With `ips`, the host is not resolved again. */
export type Destination = HostPort & { readonly ips?: readonly string[] };

/** Opens and accepts TCP connections. */
export type Sockets = {
  /** Begins to connect. The socket emits `connect`, after calling `onConnect`, or `error`. */
  connect(to: Destination, onConnect?: () => void): Socket;
  /** The IP addresses of a host name. Rejects with the code `ENOTFOUND` if it has none. */
  lookUp(host: string): Promise<readonly string[]>;
  /** Creates a server that is not listening yet. */
  createServer(options?: { readonly allowHalfOpen?: boolean; readonly noDelay?: boolean }): Server;
};

/** The operating system's sockets. */
export const nodeSockets: Sockets = {
  connect: (to, onConnect) => connect(connectOptions(to), onConnect),
  lookUp: resolveHost,
  createServer: (options) => createServer(options),
};

/** The options with which `node:net` and `node:tls` try the addresses of a destination in turn. */
export function connectOptions({
  host,
  port,
  ips = [],
}: Destination): HostPort & { lookup?: LookupFunction } {
  const found = ips.map((address) => ({ address, family: isIP(address) }));
  const [first] = found;
  if (first === undefined) return { host, port };
  return {
    host,
    port,
    lookup: (_host, { all }, done) =>
      queueMicrotask(() => (all === true ? done(null, found) : done(null, first.address, first.family))),
  };
}

/**
 * Like `socket.on("data", listener)`, for a socket's only consumer. While the socket flows, its bytes bypass the stream's
 * buffering, which costs a lightly loaded member a twentieth of its CPU time. Node offers that (`onread`) only for outgoing
 * connections without TLS.
 * @internal
 */
export function consumeSocket(socket: Duplex, listener: (bytes: Buffer) => void): void {
  socket.on("data", listener);
  // A socket reads until `push` returns false. Other streams expect a call of `_read` after each `push`.
  if (!(socket instanceof Socket)) return;
  const push = socket.push.bind(socket);
  socket.push = (bytes: Buffer | null): boolean => {
    if (bytes === null || socket.readableFlowing !== true || socket.readableLength > 0) return push(bytes);
    listener(bytes);
    return true;
  };
}
