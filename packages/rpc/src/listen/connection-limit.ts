/**
 * Limits open connections without letting one address keep the others out.
 */

import type { Socket } from "node:net";

/** The open connections that count against one limit. */
export class ConnectionLimit {
  /** The oldest first. */
  private readonly byAddress = new Map<string, Socket[]>();
  private heaviest: Socket[] = [];
  count = 0;

  /**
   * Counts a new connection until it closes. At the limit it takes the place of the newest one of the address with the most, if
   * that has more than twice as many as its own. Otherwise this returns false, and the caller closes it.
   */
  admit(socket: Socket, connectionsMax: number): boolean {
    const address = socket.remoteAddress ?? "";
    const own = this.byAddress.get(address) ?? [];
    if (this.count >= connectionsMax) {
      if (this.heaviest.length <= 2 * (own.length + 1)) return false;
      this.count--;
      this.heaviest.pop()?.destroy();
    }
    this.count++;
    this.byAddress.set(address, own);
    if (own.push(socket) > this.heaviest.length) this.heaviest = own;
    socket.once("close", () => {
      const at = own.lastIndexOf(socket);
      if (at < 0) return;
      this.count--;
      own.splice(at, 1);
      if (own.length === 0) this.byAddress.delete(address);
    });
    return true;
  }
}
