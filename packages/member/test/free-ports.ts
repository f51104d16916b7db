/**
 * Ports for servers that are named before they start, or start again. They lie below those that the system hands out, and in blocks
 * that belong to one process each: who listens on the first port of a block has the others. So tests that run side by side never get
 * the same one, not even while its server is down.
 */

import { createServer, type Server } from "node:net";

const firstPort = 10_000;
const blockPorts = 40;
const blocks = 250;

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

/** A port of 127.0.0.1 that nobody else gets. */
export async function freePort(): Promise<number> {
  return (await ports.next()).value;
}

/** So many of them. */
export function freePorts(count: number): Promise<number[]> {
  return Promise.all(Array.from({ length: count }, freePort));
}
