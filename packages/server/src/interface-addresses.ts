/**
 * The addresses of this machine, as Node reports them.
 */

import { networkInterfaces } from "node:os";

/** Returns the addresses of this machine's network interfaces. */
export function nodeInterfaceAddresses(): readonly string[] {
  try {
    return Object.values(networkInterfaces()).flatMap((list = []) => list.map(({ address }) => address));
  } catch {
    // Sandboxes without netlink sockets cannot list interfaces.
    return [];
  }
}
