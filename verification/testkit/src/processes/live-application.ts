/**
 * An application on real sockets. It runs inside this process, behind a gate that holds back its timers and responses while it is
 * paused, and drops them once it is killed.
 */

import type { Socket } from "node:net";
import type { ClientOptions, Connection } from "@quorate/client";
import { dialGrpc } from "@quorate/etcd-client/grpc-dial";
import type { Clock } from "@quorate/foundation";
import type { StoreHost } from "@quorate/store-member/node";
import { ProcessGate } from "../process-gate.ts";
import type { Application } from "../testbed.ts";

export type LiveApplicationDeps = {
  readonly host: StoreHost;
  /** The free ports, which all applications share. The first has been free the longest. */
  readonly ports: number[];
  readonly tls: Pick<ClientOptions, "tls">;
};

export class LiveApplication implements Application {
  readonly name: string;
  readonly ip = "127.0.0.1";
  readonly directory: string;
  readonly host: StoreHost;
  readonly clock: Clock;
  readonly gate = new ProcessGate();
  private readonly deps: LiveApplicationDeps;

  constructor(name: string, directory: string, deps: LiveApplicationDeps) {
    const { host } = deps;
    const clock = gatedClock(host.clock, this.gate);
    this.name = name;
    this.directory = directory;
    this.deps = deps;
    this.clock = clock;
    this.host = {
      ...host,
      sockets: gatedSockets(host.sockets, this.gate),
      clock,
    };
  }

  reservePort(): number {
    const { ports } = this.deps;
    const port = ports.shift();
    if (port === undefined) throw new Error("all ports for applications are in use; run fewer workloads");
    this.gate.onDeath(() => ports.push(port));
    return port;
  }

  clientSeams(options: Partial<ClientOptions>): ReturnType<Application["clientSeams"]> {
    const { clock, gate } = this;
    const { tls } = this.deps;
    return {
      ...tls,
      clock,
      dial: (url) => gatedConnection(dialGrpc(url, { ...tls, ...options, clock }), gate),
    };
  }

  /** Pauses the application until the returned function is called. */
  pause(): () => void {
    const { gate } = this;
    gate.pause();
    return () => {
      // At once, because a message that arrives before the next iteration would overtake these.
      for (const callback of gate.resume()) gate.enter("timers", callback);
    };
  }

  kill(): void {
    this.gate.die();
  }

  isAlive(): boolean {
    return this.gate.isAlive;
  }
}

/** A clock whose timers pass through a gate, and are cancelled when it dies. */
export function gatedClock(clock: StoreHost["clock"], gate: ProcessGate): Clock {
  return {
    now: () => clock.now(),
    defer: (callback) => clock.defer(() => gate.enter("turns", callback)),
    setTimer(callback, delayMs) {
      if (!gate.isAlive) return () => undefined;
      let isCancelled = false;
      const cancel = clock.setTimer(() => {
        withdraw();
        gate.enter("timers", () => isCancelled || callback());
      }, delayMs);
      const withdraw = gate.onDeath(cancel);
      return () => {
        isCancelled = true;
        withdraw();
        cancel();
      };
    },
  };
}

function gatedSockets(sockets: StoreHost["sockets"], gate: ProcessGate): StoreHost["sockets"] {
  const own = (socket: Socket): Socket =>
    socket.once(
      "close",
      gate.onDeath(() => socket.destroy()),
    );
  return {
    connect: (to, onConnect) => own(sockets.connect(to, onConnect)),
    lookUp: (host) => sockets.lookUp(host),
    createServer(options) {
      const server = sockets.createServer(options).on("connection", own);
      gate.onDeath(() => server.close());
      return server;
    },
  };
}

function gatedConnection(connection: Connection, gate: ProcessGate): Connection {
  const pass = (callback: () => void): void => gate.enter("arrivals", callback);
  const settle = async <Value>(call: Promise<Value>): Promise<Value> => {
    await Promise.allSettled([call]);
    await new Promise<void>(pass);
    return call;
  };
  async function* pull<Value>(source: AsyncIterable<Value>): AsyncGenerator<Value, void, undefined> {
    try {
      for await (const value of source) {
        await new Promise<void>(pass);
        yield value;
      }
    } finally {
      await new Promise<void>(pass);
    }
  }
  const withdraw = gate.onDeath(() => connection.close());
  if (!gate.isAlive) connection.close();
  return {
    ready: (limits) => settle(connection.ready(limits)),
    unary: (...call) => settle(connection.unary(...call)),
    serverStream: (...call) => pull(connection.serverStream(...call)),
    open(method, metadata, listener) {
      let isCancelled = false;
      const stream = connection.open(method, metadata, {
        onMessage: (response) => pass(() => isCancelled || listener.onMessage(response)),
        onEnd: (error) => pass(() => isCancelled || listener.onEnd(error)),
      });
      const cancel = (): void => {
        isCancelled = true;
        stream.cancel();
      };
      return { send: (request) => stream.send(request), cancel };
    },
    duplex(...call) {
      const stream = connection.duplex(...call);
      return {
        send: (request) => stream.send(request),
        end: () => stream.end(),
        cancel: () => stream.cancel(),
        [Symbol.asyncIterator]: () => pull(stream),
      };
    },
    close() {
      withdraw();
      connection.close();
    },
  };
}
