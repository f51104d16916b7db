/** Runs the agents for Consul's own tests. Each is a separate in-process member that serves Consul's API. */

import { chmodSync, writeFileSync } from "node:fs";
import { createServer, type Socket } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { ConsulServer, jsonResponse, type Route } from "@quorate/consul";
import type { Server } from "@quorate/daemon";
import { startServer } from "@quorate/daemon/start-server";
import { singleSettings } from "@quorate/testkit/fixtures/server/server-fixture";
import { hostVariable } from "./consul-program.ts";

/** The fields of an agent's configuration that the host uses. */
type AgentConfig = {
  readonly node_name: string;
  readonly node_id: string;
  readonly node_meta?: Readonly<Record<string, string>>;
  readonly datacenter?: string;
  readonly data_dir: string;
  readonly ports: { readonly http: number; readonly server: number };
};

/** The tests wait for a service mesh CA before they begin. */
const authority: Route = {
  method: "GET",
  path: "/v1/agent/connect/ca/roots",
  handle: () => jsonResponse({ ActiveRootID: "none", TrustDomain: "", Roots: [{ ID: "none" }] }, false),
};

/**
 * Listens on a socket in a directory, and installs a `consul` command there.
 * @returns the environment variables for the tests, and a function that stops the host
 */
export async function hostAgents(
  directory: string,
): Promise<{ readonly env: Readonly<Record<string, string>>; close(): void }> {
  const place = join(directory, "host");
  const server = createServer({ allowHalfOpen: true }, (socket) => void serve(socket));
  await new Promise<void>((resolve) => void server.listen(place, resolve));
  const command = join(directory, "consul");
  const program = join(import.meta.dirname, "consul-program.ts");
  writeFileSync(command, `#!/bin/sh\nexec "${process.execPath}" "${program}" "$@"\n`);
  chmodSync(command, 0o755);
  const env = { [hostVariable]: place, PATH: `${directory}:${process.env["PATH"]}` };
  return { env, close: () => void server.close() };
}

/** An agent runs until its `consul` process disconnects. */
async function serve(socket: Socket): Promise<void> {
  socket.on("error", () => undefined);
  const lines = createInterface({ input: socket });
  const ended = new Promise((resolve) => void lines.once("close", resolve));
  const [config] = await Promise.race([
    new Promise<[string]>((resolve) => void lines.once("line", (line) => resolve([line]))),
    ended.then(() => []),
  ]);
  if (config === undefined) return;
  const stop = await startAgent(JSON.parse(config) as AgentConfig);
  await ended;
  await stop();
  socket.end();
}

async function startAgent(config: AgentConfig): Promise<() => Promise<void>> {
  const { node_name: name, node_id: id, node_meta: meta = {}, datacenter = "dc1", ports } = config;
  const consul = await ConsulServer.listen({
    urls: [`http://127.0.0.1:${ports.http}`],
    datacenter,
    node: { name, id, meta },
    routes: [authority],
  });
  const peerUrl = `http://127.0.0.1:${ports.server}`;
  const server: Server = await startServer({
    ...(await singleSettings()),
    dataDir: config.data_dir,
    initialCluster: [{ name: "a", peerUrls: [peerUrl] }],
    listenPeerUrls: [peerUrl],
    advertisePeerUrls: [peerUrl],
  });
  await consul.open(server);
  return async () => {
    await consul.stop();
    await server.stop();
  };
}
