/**
 * How a guest, which has no port, is reached. It keeps a connection to its owner, on which the owner sends lines: its entrance whenever
 * that changes, and an empty line for each pipe. The guest then opens a second connection, which becomes the pipe.
 */

import type { Socket } from "node:net";
import { encodePreamble, openWaitMs } from "./pipe-wire.ts";

type Guest = { readonly socket: Socket; readonly waiting: Set<(socket: Socket | null) => void> };

/** The owner's side. */
export class GuestRegistry {
  private readonly guests = new Map<string, Guest>();
  private entrance: string | null = null;

  has(processId: string): boolean {
    return this.guests.has(processId);
  }

  publish(entrance: string): void {
    this.entrance = entrance;
    for (const { socket } of this.guests.values()) socket.write(`${entrance}\n`);
  }

  register(processId: string, socket: Socket): void {
    const guest: Guest = { socket, waiting: new Set() };
    this.guests.set(processId, guest);
    socket.resume().once("close", () => {
      if (this.guests.get(processId) === guest) this.guests.delete(processId);
      for (const settle of guest.waiting) settle(null);
    });
    if (this.entrance !== null) socket.write(`${this.entrance}\n`);
  }

  /** Resolves to a new connection from the guest, or to null if none arrives in time. */
  request(processId: string): Promise<Socket | null> {
    const guest = this.guests.get(processId);
    // A guest that is paused reads no requests.
    if (guest === undefined || guest.socket.writableNeedDrain) return Promise.resolve(null);
    return new Promise((resolve) => {
      const settle = (socket: Socket | null): void => {
        guest.waiting.delete(settle);
        clearTimeout(timer);
        resolve(socket);
      };
      const timer = setTimeout(settle, openWaitMs, null);
      guest.waiting.add(settle);
      guest.socket.write("\n");
    });
  }

  takeCallBack(processId: string, socket: Socket): void {
    const [settle] = this.guests.get(processId)?.waiting ?? [];
    if (settle === undefined) socket.destroy();
    else settle(socket);
  }
}

export type GuestDeps = {
  readonly processId: string;
  readonly connect: () => Promise<Socket | null>;
  /** Called with null if the owner ends the connection without an entrance, as when it stops. */
  readonly onEntrance: (entrance: string | null) => void;
  readonly onPipe: (socket: Socket) => void;
};

/** The guest's side. It lasts as long as the owner's thread. */
export async function registerAsGuest({ processId, connect, onEntrance, onPipe }: GuestDeps): Promise<void> {
  const socket = await connect();
  if (socket === null) return onEntrance(null);
  const callBack = async (): Promise<void> => {
    const pipe = await connect();
    if (pipe === null) return;
    pipe.write(encodePreamble({ purpose: "call-back", processId }));
    onPipe(pipe);
  };
  let rest = "";
  socket.setEncoding("utf8").on("data", (text: string) => {
    const lines = (rest + text).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) {
      if (line === "") void callBack();
      else onEntrance(line);
    }
  });
  let hasEntrance = false;
  socket.once("data", () => (hasEntrance = true)).once("close", () => hasEntrance || onEntrance(null));
  socket.write(encodePreamble({ purpose: "register", processId }));
}
