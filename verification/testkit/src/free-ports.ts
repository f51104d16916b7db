/**
 * Ports for servers that are named before they start, that restart, or that must be absent. They come in blocks that belong to
 * one process each: the process that listens on a block's first port owns the others. So concurrent tests never get the same
 * port, not even while its server is down. The blocks are below the ephemeral range, and below the ports that `quorate lab`
 * (from 15000) and `quorate cluster --base-port 0` (from 20000) choose.
 */

import { createServer, type Server } from "node:net";

const firstPort = 10_000;
const blockPorts = 40;
const blocks = 125;

async function* ownPorts(): AsyncGenerator<number, never> {
  for (let tried = 0; tried < blocks; tried++) {
    const first = firstPort + ((process.pid + tried) % blocks) * blockPorts;
    if ((await listen(first))?.unref() === undefined) continue;
    for (let port = first + 1; port < first + blockPorts; port++) {
      const probe = await listen(port);
      if (probe === null) continue;
      await new Promise((closed) => probe.close(closed));
      yield port;
    }
  }
  throw new Error(`no port is left between ${firstPort} and ${firstPort + blocks * blockPorts}`);
}

/** Null if the port is taken. */
function listen(port: number): Promise<Server | null> {
  return new Promise((settle) => {
    const server = createServer((socket) => socket.destroy());
    server.once("error", () => settle(null));
    server.listen(port, "127.0.0.1", () => settle(server));
  });
}

const ports = ownPorts();

/** A port of 127.0.0.1 that no other test gets. */
export async function freePort(): Promise<number> {
  return (await ports.next()).value;
}

/** Several such ports. */
export function freePorts(count: number): Promise<number[]> {
  return Promise.all(Array.from({ length: count }, freePort));
}
