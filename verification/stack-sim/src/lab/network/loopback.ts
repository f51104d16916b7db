/**
 * The lab's ports. They are below the range that the system gives to outgoing connections, so that no connection takes the port of a
 * member that is down.
 */

import type { Server } from "node:net";

export const loopback = "127.0.0.1";
export const scenarioPorts = [15_000, 19_000] as const;

/** Resolves to false if the port is taken. */
export function tryListen(server: Server, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const fail = (): void => resolve(false);
    server.once("error", fail).listen(port, loopback, () => {
      server.off("error", fail);
      resolve(true);
    });
  });
}

/** Resolves when the server and its connections are closed. */
export function closeServer(server: Server): Promise<unknown> {
  return new Promise((resolve) => server.close(resolve));
}
