/**
 * The addresses of processes, and the first bytes of a connection that concerns pipes.
 *
 * ```
 * address:  process ID @ the ID of its directory's owner @ the owner's peer address, which is empty without peers
 * preamble: ff ff ff ff · purpose (1 byte) · process ID (16 bytes)
 * ```
 *
 * No message of a call link begins with 255, so both protocols share a socket.
 */

import { randomBytes } from "node:crypto";
import type { Socket } from "node:net";

/**
 * - `open`: a caller wants a pipe to this process. It sends nothing more until that process has sent {@link accepted}.
 * - `register`: a guest with this ID waits for its owner's lines. See `guest-pipes.ts`.
 * - `call-back`: that guest provides the connection that its owner has requested.
 */
const purposes = ["open", "register", "call-back"] as const;

export type Preamble = { readonly purpose: (typeof purposes)[number]; readonly processId: string };

/** `entrance` is what all processes of a directory have in common: the address without the process ID. */
export type ProcessAddress = {
  readonly processId: string;
  readonly entrance: string;
  readonly peerAddress: string;
};

export const accepted: Uint8Array = Uint8Array.of(1);
/** How long each step of opening a pipe may take. */
export const openWaitMs = 5000;

const marker = Buffer.of(0xff, 0xff, 0xff, 0xff);
const idBytes = 16;
const addressPattern = /^([\da-f]{32})@([\da-f]{32}@((?:[\w.-]{1,253}|\[[\w:.%-]{2,64}\]):\d{1,5})?)$/;

export function newProcessId(): string {
  return randomBytes(idBytes).toString("hex");
}

/** Null if the text is no address. */
export function parseProcessAddress(text: string): ProcessAddress | null {
  const [, processId, entrance = "", peerAddress = ""] = addressPattern.exec(text) ?? [];
  return processId === undefined ? null : { processId, entrance, peerAddress };
}

export function encodePreamble({ purpose, processId }: Preamble): Uint8Array {
  return Buffer.concat([marker, Buffer.of(purposes.indexOf(purpose)), Buffer.from(processId, "hex")]);
}

/** Null if none arrives in time. The socket is left paused. */
export async function readPreamble(socket: Socket): Promise<Preamble | null> {
  const bytes = await readBytes(socket, marker.length + 1 + idBytes);
  if (bytes === null || !marker.equals(bytes.subarray(0, marker.length))) return null;
  const purpose = purposes[bytes.readUInt8(marker.length)];
  return purpose === undefined ? null : { purpose, processId: bytes.toString("hex", marker.length + 1) };
}

/** Resolves to whether the process has accepted the pipe. The socket is left paused. */
export async function readAcceptance(socket: Socket): Promise<boolean> {
  return (await readBytes(socket, accepted.length))?.equals(accepted) === true;
}

async function readBytes(socket: Socket, count: number): Promise<Buffer | null> {
  if (socket.destroyed) return null;
  const { promise, resolve } = Promise.withResolvers<Buffer | null>();
  let received = Buffer.alloc(0);
  const onData = (bytes: Buffer): void => {
    received = Buffer.concat([received, bytes]);
    if (received.length < count) return;
    socket.pause().off("data", onData);
    if (received.length > count) socket.unshift(received.subarray(count));
    resolve(received.subarray(0, count));
  };
  const fail = (): void => resolve(null);
  const timer = setTimeout(fail, openWaitMs);
  socket.on("close", fail).on("data", onData).resume();
  const bytes = await promise;
  clearTimeout(timer);
  socket.off("close", fail).off("data", onData);
  return bytes;
}
