/**
 * A node's side of the socket in `init-socket.ts`.
 */

import { hash } from "node:crypto";
import { once } from "node:events";
import { chmodSync, rmdirSync, rmSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { join, resolve } from "node:path";
import { errorMessage } from "@quorate/foundation";
import { systemClock } from "@quorate/foundation/system-clock";
import { foundingMsMax, InitHandler, type InitRequest } from "@quorate/member";
import type { ServerSettings } from "@quorate/server";
import { DataPaths, NodeDisk } from "@quorate/storage";
import { peerAddress } from "../assembly/member-settings.ts";
import { type InitGreeting, initVersion, readMessage, writeMessage } from "./init-socket.ts";
import { openAddress } from "./socket-address.ts";

/** The handler for a server with these settings. */
export function makeInitHandler({ join: names, initialCluster }: ServerSettings): InitHandler {
  const urls = names === undefined ? initialCluster.flatMap(({ peerUrls }) => peerUrls) : [];
  return new InitHandler(systemClock, urls.map(peerAddress));
}

/**
 * Passes the orders of `quorate init` to the handler, until the returned function is called. A node runs without the socket too, so a
 * failure only goes to `onFailure`.
 */
export async function listenForInit(
  settings: ServerSettings,
  handler: InitHandler,
  onFailure: (text: string) => void,
): Promise<() => void> {
  const folder = resolve(new DataPaths(settings).shareDir);
  const server = createServer((socket) => void serve(socket, settings, handler)).unref();
  let closeAddress = (): void => undefined;
  try {
    await new NodeDisk().createDirectory(folder, 0o700);
    // Kubernetes opens the folders of a volume to its group.
    chmodSync(folder, 0o700);
    const address = openAddress(folder, "init");
    closeAddress = address.close;
    const path = address.path();
    // The directory belongs to another process, so this start will fail.
    if (await isListening(path)) return closeAddress;
    rmSync(join(folder, "init"), { force: true });
    // Otherwise the primary process of `node:cluster` would own the socket.
    await once(server.listen({ path, exclusive: true }), "listening");
    server.on("error", () => undefined);
  } catch (error) {
    onFailure(`quorate init cannot reach this node: ${errorMessage(error)}`);
  }
  return () => {
    server.close();
    closeAddress();
    try {
      // A restore needs an empty data directory, also after a start that has failed early.
      rmdirSync(folder);
    } catch {
      // A replica keeps other files there.
    }
  };
}

async function serve(socket: Socket, settings: ServerSettings, handler: InitHandler): Promise<void> {
  const connected = new AbortController();
  socket.on("error", () => undefined).on("close", () => connected.abort());
  writeMessage(socket, greet(settings, handler));
  const request = await readMessage(socket);
  if (isRequest(request)) writeMessage(socket, await handler.order(request, connected.signal));
  socket.destroySoon();
}

function greet(settings: ServerSettings, { hasCluster }: InitHandler): InitGreeting {
  const {
    name,
    join: names,
    initialCluster,
    clusterToken,
    archive,
    dataDir,
    expect,
    bootstrapExpect,
  } = settings;
  const peers =
    names ?? (initialCluster.length > 1 ? initialCluster.flatMap(({ peerUrls }) => peerUrls) : null);
  const place = (typeof archive === "string" ? archive : archive?.url) ?? resolve(dataDir);
  return {
    ...{ version: initVersion, name, hasCluster, foundingMsMax, folder: workingDirectory() },
    deployment: hash("sha256", JSON.stringify([peers?.toSorted() ?? place, clusterToken])),
    mayFound: names === undefined || Boolean(expect || bootstrapExpect),
  };
}

/** Empty if a deploy has removed it. */
function workingDirectory(): string {
  try {
    return process.cwd();
  } catch {
    return "";
  }
}

function isRequest(message: unknown): message is InitRequest {
  const { without, patienceMs } = (message ?? {}) as Partial<Record<keyof InitRequest, unknown>>;
  return (
    Array.isArray(without) && without.every((one) => typeof one === "string") && Number.isFinite(patienceMs)
  );
}

function isListening(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path, () => {
      socket.destroy();
      resolve(true);
    }).on("error", () => resolve(false));
  });
}
