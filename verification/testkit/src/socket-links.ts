/**
 * `ProcessLinks` on plain sockets, real or simulated, in place of the tunnels of `join()`.
 */

import type { Server, Socket } from "node:net";
import type { Pipe, PipeListener, ProcessLinks } from "@quorate/coordination/process-links";
import type { Sockets } from "@quorate/transport";

/** The pipes of one process, which listens at a port of its own. */
export class SocketLinks implements ProcessLinks {
  address: string | null = null;
  /** Its sockets, which a test may pause or destroy. */
  readonly connections = new Set<Socket>();
  private readonly sockets: Sockets;
  private readonly place: { readonly host: string; readonly port: number };
  private server: Server | null = null;

  constructor(sockets: Sockets, host: string, port: number) {
    this.sockets = sockets;
    this.place = { host, port };
  }

  serve(accept: (pipe: Pipe) => PipeListener, onAddress: () => void): void {
    const { place } = this;
    this.server = this.sockets.createServer({ noDelay: true });
    this.server.on("connection", (socket) => this.pipeOf(socket, accept));
    this.server.listen(place, () => {
      this.address = `${place.host}:${place.port}`;
      onAddress();
    });
  }

  open(address: string, listener: PipeListener): Pipe {
    const [host = "", port] = address.split(":");
    return this.pipeOf(this.sockets.connect({ host, port: Number(port) }), () => listener);
  }

  /** Like the end of the process. */
  destroy(): void {
    this.server?.close();
    for (const socket of this.connections) socket.destroy();
  }

  private pipeOf(socket: Socket, listen: (pipe: Pipe) => PipeListener): Pipe {
    let isClosed = false;
    const pipe: Pipe = {
      write: (bytes) => void (isClosed || socket.write(bytes)),
      close() {
        isClosed = true;
        socket.end(() => socket.destroy());
      },
    };
    this.connections.add(socket.on("error", () => undefined));
    const listener = listen(pipe);
    socket.on("data", (bytes: Buffer) => isClosed || listener.onData(bytes));
    socket.on("end", () => socket.destroy());
    socket.on("close", () => {
      this.connections.delete(socket);
      if (!isClosed) listener.onClose();
      isClosed = true;
    });
    return pipe;
  }
}
