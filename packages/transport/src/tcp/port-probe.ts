/**
 * Checks whether any process accepts TCP connections at an address.
 */

import { parseAddress } from "../address.ts";
import { needsLookUp } from "../connections/host-lookup.ts";
import { nodeSockets, type Sockets } from "../sockets.ts";

/** Resolves with whether a TCP connection to `address` succeeds within `timeoutMs`, not counting the look-up of its name. */
export async function isPortOpen(
  address: string,
  timeoutMs: number,
  sockets: Sockets = nodeSockets,
): Promise<boolean> {
  const { host, port } = parseAddress(address);
  const ips = needsLookUp(sockets, host) ? await sockets.lookUp(host).catch(() => null) : undefined;
  if (ips === null) return false;
  return new Promise((resolve) => {
    const socket = sockets.connect({ host, port, ...(ips && { ips }) }).setTimeout(timeoutMs);
    const end = (isThere: boolean) => (): void => {
      socket.destroy();
      resolve(isThere);
    };
    socket.once("connect", end(true)).once("timeout", end(false)).once("error", end(false));
  });
}
