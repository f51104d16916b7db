/**
 * An HTTP service in its own process that registers itself, and shuts down gracefully on SIGTERM. It prints one line
 * per registration event: `registered FENCE`, `lost`.
 *
 * ```
 * node examples/registry/instance.ts '{ "endpoints": […], "service": "web", "id": "a", "ttlMs": 15000 }'
 * ```
 */

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { openRegistry, type RegisterOptions } from "quorate/discovery";

type Options = Pick<RegisterOptions, "service" | "id" | "ttlMs"> & {
  readonly endpoints: readonly string[];
  /** Default: any free port. */
  readonly port?: number;
};

const { endpoints, port = 0, ...options } = JSON.parse(process.argv[2] ?? "{}") as Options;

const server = createServer((request, response) => {
  request.resume();
  // Long enough for a call to be in progress when the service is asked to stop.
  setTimeout(() => response.end(`${process.pid}`), 20);
});
server.listen(port, "127.0.0.1");
await once(server, "listening");

const registry = openRegistry({ endpoints, cacheDir: null });
registry.leaveOnSignal({
  finish: () => new Promise((resolve) => server.close(resolve)),
});
await registry.register({
  ...options,
  address: "127.0.0.1",
  port: (server.address() as AddressInfo).port,
  onLost: () => console.log("lost"),
  onRegistered: ({ fence }) => console.log(`registered ${fence}`),
});
