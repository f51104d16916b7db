/**
 * `startServer` with complete settings, for tests. It loads the composition root on first use, so that importing the subpath does not.
 */

import type { ServerOptions, ServerSettings } from "@quorate/server";
import type { Server } from "./server.ts";

/**
 * Starts a server, and resolves when it serves clients. The members of a new cluster wait for each other, and a joining member waits
 * until it has the cluster's data. Unknown settings and options cause a process warning.
 * @throws Error that names the input and the remedy; nothing is left running
 */
export async function startServer(settings: ServerSettings, options: ServerOptions = {}): Promise<Server> {
  return (await import("./assembly/node-server.ts")).startNodeServer(settings, options);
}
