/**
 * The socket `share/init` in a data directory, through which `quorate init` reaches a replica or a server. Only the node's user can enter
 * that folder, so there is no login. Each message is one line of JSON: the node's greeting, the command's request, and the node's report.
 * The command withdraws its order by closing the connection.
 */

import { connect, type Socket } from "node:net";
import { join } from "node:path";
import type { InitReport, InitRequest } from "@quorate/member";
import { openAddress, type SocketAddress } from "./socket-address.ts";

export type { InitReport };

/** What a node says about itself. */
export type InitGreeting = {
  readonly version: typeof initVersion;
  readonly name: string;
  /** The working directory of its process. */
  readonly folder: string;
  /** Equal for the nodes of one cluster. */
  readonly deployment: string;
  readonly hasCluster: boolean;
  /** False if it only joins. */
  readonly mayFound: boolean;
  /** How long a report may take beyond the request's patience. */
  readonly foundingMsMax: number;
};

/** A connection to a node on this machine. */
export type LocalNode = InitGreeting & {
  readonly dataDir: string;
  /** Resolves to null if the node stops or stalls first. */
  order(request: InitRequest): Promise<InitReport | null>;
  close(): void;
};

export const initVersion = 1;
const lineLengthMax = 1024 * 1024;
const responseMsMax = 4000;

/** Null if no node of this release responds in the directory. */
export async function connectToNode(dataDir: string): Promise<LocalNode | null> {
  let address: SocketAddress;
  let path: string;
  try {
    address = openAddress(join(dataDir, "share"), "init");
    path = address.path();
  } catch {
    return null;
  }
  const socket = connect(path).on("error", () => undefined);
  socket.setTimeout(responseMsMax).on("timeout", () => socket.destroy());
  const greeting = (await readMessage(socket).finally(address.close)) as InitGreeting | null;
  const close = (): void => void socket.destroy();
  if (greeting?.version !== initVersion) {
    close();
    return null;
  }
  socket.setTimeout(0);
  return {
    ...{ ...greeting, dataDir, close },
    order(request) {
      socket.setTimeout(request.patienceMs + greeting.foundingMsMax + responseMsMax);
      writeMessage(socket, request);
      return readMessage(socket) as Promise<InitReport | null>;
    },
  };
}

export function writeMessage(socket: Socket, message: InitGreeting | InitRequest | InitReport): void {
  socket.write(`${JSON.stringify(message)}\n`);
}

/** Resolves to null if the socket closes first, or the line is not JSON. The ends take turns, so nothing follows a line. */
export function readMessage(socket: Socket): Promise<unknown> {
  const { promise, resolve } = Promise.withResolvers<unknown>();
  let text = "";
  const onClose = (): void => resolve(null);
  const onData = (chunk: string): void => {
    text += chunk;
    if (text.length > lineLengthMax) resolve(null);
    if (!chunk.includes("\n")) return;
    try {
      resolve(JSON.parse(text));
    } catch {
      resolve(null);
    }
  };
  if (socket.destroyed) resolve(null);
  socket.setEncoding("utf8").on("data", onData).on("close", onClose);
  return promise.finally(() => socket.off("data", onData).off("close", onClose));
}
