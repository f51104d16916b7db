/**
 * The pipes of one process, in its member's thread: it dials them, accepts them, and passes those of its guests on.
 */

import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { PipeEvent, PipeRequest } from "../protocol/messages.ts";
import { GuestRegistry, registerAsGuest } from "./guest-pipes.ts";
import { PacedSocket, splice } from "./paced-socket.ts";
import {
  accepted,
  encodePreamble,
  newProcessId,
  parseProcessAddress,
  readAcceptance,
  readPreamble,
} from "./pipe-wire.ts";

export type PipeDeps = {
  readonly send: (event: PipeEvent) => void;
  /** Connects to the socket of this process's directory. Null if that fails. */
  readonly connect: () => Promise<Socket | null>;
  /** Opens a tunnel to a peer port with the cluster's credentials. Null if that fails. */
  readonly openTunnel: (peerAddress: string) => Promise<Socket | null>;
};

/** What the process is in its directory. An owner's `peerAddress` is empty without peers. */
export type PipeRole = { readonly kind: "owner"; readonly peerAddress: string } | { readonly kind: "guest" };

/** Of all kinds together. Two processes need two pipes. */
const pipesMax = 1024;
const keepAliveMs = 30_000;
/** How long a thread that ends waits for the other end to read its last bytes, and for the calls that its guests are serving. */
const lastBytesWaitMs = 2000;
const guestCallsWaitMs = 10_000;

export class PipeSwitch {
  private readonly deps: PipeDeps;
  private readonly processId = newProcessId();
  private readonly guests = new GuestRegistry();
  /** The application's pipes, by ID. Those that it has opened have positive IDs. */
  private readonly pipes = new Map<number, PacedSocket>();
  /** The ends of the pipes that still have a socket, including closed ones. */
  private readonly endings = { own: new Set<Promise<void>>(), spliced: new Set<Promise<void>>() };
  private role: PipeRole | null = null;
  private entrance: string | null = null;
  private isServing = false;
  private isStopped = false;
  private lastId = 0;

  constructor(deps: PipeDeps) {
    this.deps = deps;
  }

  /** A guest calls this for each owner, and with null when that owner stops. */
  assume(role: PipeRole | null): void {
    const { processId } = this;
    this.role = role;
    if (role === null) return this.setEntrance(null);
    if (role.kind === "owner") {
      const entrance = `${processId}@${role.peerAddress}`;
      this.guests.publish(entrance);
      return this.setEntrance(entrance);
    }
    void registerAsGuest({
      ...{ processId, connect: this.deps.connect },
      onEntrance: (entrance) => void (this.role === role && this.setEntrance(entrance)),
      onPipe: (socket) => this.admit(socket),
    });
  }

  receive(request: PipeRequest): void {
    if (request.step === "data") this.pipes.get(request.id)?.write(request.frame);
    else if (request.step === "consumed") this.pipes.get(request.id)?.consumed(request.bytes);
    else if (request.step === "close") {
      this.pipes.get(request.id)?.close();
      this.pipes.delete(request.id);
    } else if (request.step === "serve") {
      this.isServing = true;
      this.setEntrance(this.entrance);
    } else if (this.hasRoom() && !this.isStopped) this.add(request.id, this.dial(request.address));
    else this.deps.send({ kind: "pipe", step: "close", id: request.id });
  }

  /** Takes a connection that begins with a preamble. Only those to the directory's socket are local. */
  async accept(socket: Socket, isLocal: boolean): Promise<void> {
    const { purpose, processId = "" } = (await readPreamble(socket)) ?? {};
    if (purpose === "register" && isLocal) this.guests.register(processId, socket);
    else if (purpose === "call-back" && isLocal) this.guests.takeCallBack(processId, socket);
    else if (purpose !== "open") socket.destroy();
    else if (processId === this.processId) this.admit(socket);
    else if (this.guests.has(processId) && this.hasRoom())
      track(this.endings.spliced, splice(socket, this.guests.request(processId)));
    else socket.destroy();
  }

  /** Closes the application's pipes. Those of guests continue. */
  stop(): void {
    this.isStopped = true;
    for (const [id, pipe] of this.pipes) {
      pipe.close();
      this.deps.send({ kind: "pipe", step: "close", id });
    }
    this.pipes.clear();
  }

  /** Resolves when all pipes have ended, or their time is up. */
  async untilEnded(timeoutMs: number): Promise<void> {
    const wait = (endings: Set<Promise<void>>, limitMs: number): Promise<unknown> =>
      Promise.race([Promise.all(endings), sleep(Math.min(limitMs, timeoutMs))]);
    await Promise.all([
      wait(this.endings.own, lastBytesWaitMs),
      wait(this.endings.spliced, guestCallsWaitMs),
    ]);
  }

  private setEntrance(entrance: string | null): void {
    this.entrance = entrance;
    const address = entrance === null ? null : `${this.processId}@${entrance}`;
    if (this.isServing) this.deps.send({ kind: "pipe", step: "address", address });
  }

  private hasRoom(): boolean {
    return this.endings.own.size + this.endings.spliced.size < pipesMax;
  }

  private admit(socket: Socket): void {
    if (!this.isServing || this.isStopped || !this.hasRoom()) return void socket.destroy();
    const id = --this.lastId;
    socket.write(accepted);
    this.deps.send({ kind: "pipe", step: "accept", id });
    this.add(id, Promise.resolve(socket));
  }

  private add(id: number, opening: Promise<Socket | null>): void {
    const { send } = this.deps;
    const pipe = new PacedSocket(opening, {
      onData: (frame) => send({ kind: "pipe", step: "data", id, frame }),
      onClose: () => {
        this.pipes.delete(id);
        send({ kind: "pipe", step: "close", id });
      },
    });
    this.pipes.set(id, pipe);
    track(this.endings.own, pipe.ended);
  }

  /** Null unless the process that the address names has accepted the pipe. */
  private async dial(text: string): Promise<Socket | null> {
    const address = parseProcessAddress(text);
    if (address === null) return null;
    const { processId, entrance, peerAddress } = address;
    let socket: Socket | null;
    if (this.guests.has(processId)) socket = await this.guests.request(processId);
    else {
      const isLocal = peerAddress === "" || entrance === this.entrance;
      socket = await (isLocal ? this.deps.connect() : this.deps.openTunnel(peerAddress));
      if (!isLocal) socket?.setKeepAlive(true, keepAliveMs);
      socket?.write(encodePreamble({ purpose: "open", processId }));
    }
    if (socket !== null && (await readAcceptance(socket))) return socket;
    socket?.destroy();
    return null;
  }
}

function track(endings: Set<Promise<void>>, ending: Promise<void>): void {
  endings.add(ending);
  void ending.then(() => endings.delete(ending));
}
