/**
 * Opens TCP ports before the server's code is loaded. Clients of a restarting server then wait for it instead of being refused.
 *
 * This module is an entry of its own, and must import none of the server's code.
 */

import { createServer, type Server, type Socket } from "node:net";
import { type ListenUrl, listenAt, parseListenUrl } from "./address.ts";
import { bunVersion } from "./bun.ts";

/** A listening socket, and the connections that it has accepted. Their input has not been consumed. */
export type EarlyPort = { readonly server: Server; readonly connections: ReadonlySet<Socket> };

/** Further connections are closed, because the start needs file descriptors. Most stay in the kernel's backlog meanwhile. */
const connectionsMax = 64;

/** Holds ports until their listeners take them over. */
export class EarlyPorts {
  private readonly ports = new Map<string, EarlyPort>();

  /**
   * Listens on the URL, unless it is a socket file or has port 0. A failure is ignored: the listener tries again and reports it.
   */
  async open(url: string): Promise<void> {
    // Bun cannot pass a port from one server to another.
    if (bunVersion !== null) return;
    const connections = new Set<Socket>();
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      connections.add(socket);
      socket.on("error", () => undefined).once("close", () => connections.delete(socket));
    });
    server.maxConnections = connectionsMax;
    try {
      const address = parseListenUrl(url);
      const key = keyOf(address);
      if (key === null) return;
      await listenAt(server, address, () => undefined);
      this.ports.set(key, { server, connections });
    } catch {
      // The listener tries again, and reports the failure.
    }
  }

  /** Transfers the port of this address to the caller. Returns null if it is not held. */
  take(address: ListenUrl): EarlyPort | null {
    const key = keyOf(address) ?? "";
    const port = this.ports.get(key) ?? null;
    this.ports.delete(key);
    return port;
  }

  /** Closes the ports that have not been taken, and their connections. */
  close(): void {
    for (const { server, connections } of this.ports.values()) {
      server.close();
      for (const socket of connections) socket.destroy();
    }
    this.ports.clear();
  }
}

function keyOf({ place }: ListenUrl): string | null {
  return "path" in place || place.port === 0 ? null : `${place.host} ${place.port}`;
}
