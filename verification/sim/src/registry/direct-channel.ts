/**
 * Passes gRPC messages over one simulated TCP connection between a client process and a member, without HTTP/2.
 *
 * Messages arrive in order or not at all. They take the latency of the link between the two machines, a lost packet costs a
 * retransmission, and during a partition they wait, so a request can arrive long after its caller gave up.
 */

import { RpcCode } from "@quorate/etcd-api";
import type { CallListener, Channel, ChannelCall, ChannelListener } from "@quorate/etcd-client/channel";
import type { Clock } from "@quorate/foundation";
import type { CallReceiver } from "@quorate/rpc";
import type { ProcessGate } from "@quorate/testkit/process-gate";
import { Priority } from "@quorate/testkit/virtual-time";
import type { Client } from "../clients/client.ts";
import type { Machine } from "../world/machine.ts";
import { type HostedRegistry, messagePrefixBytes } from "./hosted-registry.ts";

/** The process at the client's end. */
export type Dialer = {
  readonly client: Client;
  readonly address: string;
  readonly gate: ProcessGate;
  readonly clock: Clock;
  /** The registry that runs on a machine now. */
  readonly registryAt: (machine: Machine) => HostedRegistry | null;
};

/** The keepalive settings of `discovery`. */
const keepaliveMs = 5500;
const keepaliveTimeoutMs = 2000;
const retransmitUs = 200_000;
const retransmitUsMax = 1_600_000;
/** So many of a million members die without resetting their connections, as a host does that loses power. */
const silentDeathsPerMillion = 250_000;

/** One TCP connection between a client process and one incarnation of a member. */
export class DirectChannel implements Channel {
  acceptsCalls = true;
  private readonly dialer: Dialer;
  private readonly listener: ChannelListener;
  /** Null if the member was down. */
  private readonly remote: Remote | null = null;
  /** The calls in progress, as the client sees them and as the member does. */
  private readonly calls = new Set<CallListener>();
  private readonly served = new Map<CallListener, CallReceiver>();
  private cancelTimer = (): void => undefined;
  private stopWatching = (): void => undefined;

  constructor(dialer: Dialer, machine: Machine, listener: ChannelListener) {
    const { client } = dialer;
    this.dialer = dialer;
    this.listener = listener;
    const registry = dialer.registryAt(machine);
    if (registry === null) {
      this.cancelTimer = dialer.clock.setTimer(() => this.close(), 1);
      return;
    }
    const toMember = new Pipe(client, machine, "to", registry.gate);
    const toClient = new Pipe(client, machine, "from", dialer.gate);
    this.remote = { registry, toMember, toClient };
    this.stopWatching = registry.gate.onDeath(() => {
      if (!client.random.chance(silentDeathsPerMillion)) toClient.send(() => this.close());
    });
    this.ping(this.remote, () => listener.onReady());
  }

  start(
    path: string,
    rawHeaders: readonly string[],
    request: Uint8Array | null,
    listener: CallListener,
  ): ChannelCall {
    const { remote, calls, served, dialer } = this;
    if (remote === null) throw new RangeError("a call was started on a channel that never connected");
    const { registry, toMember, toClient } = remote;
    const timeout = rawHeaders.find((_, at) => at % 2 === 1 && rawHeaders[at - 1] === "grpc-timeout") ?? null;
    const head = { path, timeout, encoding: null, rawHeaders };
    calls.add(listener);
    toMember.send(() => {
      let isEnded = false;
      const receiver = registry.accept(head, dialer.address, {
        send: (message, onArrival) =>
          toClient.send(() => {
            if (!calls.has(listener)) return;
            onArrival?.();
            listener.onMessage(message);
          }),
        end(code, text) {
          isEnded = true;
          served.delete(listener);
          toClient.send(() => calls.delete(listener) && listener.onStatus(code, text));
        },
      });
      if (receiver !== null && !isEnded) served.set(listener, receiver);
    });
    const deliver = (act: (receiver: CallReceiver) => void): void => {
      if (!calls.has(listener)) return;
      toMember.send(() => {
        const receiver = served.get(listener);
        if (receiver !== undefined) act(receiver);
      });
    };
    const call: ChannelCall = {
      send: (message) => deliver((receiver) => receiver.onBytes(withPrefix(message))),
      end: () => deliver((receiver) => receiver.onHalfClose()),
      cancel() {
        deliver((receiver) => {
          served.delete(listener);
          receiver.onClose();
        });
        calls.delete(listener);
      },
      setPaused: () => undefined,
    };
    if (request !== null) {
      call.send(request);
      call.end();
    }
    return call;
  }

  /** Closes the socket; the member learns of it when the network allows. */
  close(): void {
    if (!this.acceptsCalls) return;
    this.acceptsCalls = false;
    this.cancelTimer();
    this.stopWatching();
    this.remote?.toMember.send(() => {
      for (const receiver of this.served.values()) receiver.onClose();
      this.served.clear();
    });
    // A process that was killed has its sockets closed by the kernel, and runs no code.
    this.dialer.gate.enter("arrivals", () => {
      for (const call of [...this.calls])
        if (this.calls.delete(call)) call.onStatus(RpcCode.unavailable, "Connection dropped");
      this.listener.onClosed(this.remote === null ? "ECONNREFUSED" : "the connection was closed");
    });
  }

  private ping(remote: Remote, onPong?: () => void): void {
    const { clock } = this.dialer;
    this.cancelTimer = clock.setTimer(() => this.close(), keepaliveTimeoutMs);
    remote.toMember.send(() =>
      remote.toClient.send(() => {
        if (!this.acceptsCalls) return;
        this.cancelTimer();
        this.cancelTimer = clock.setTimer(() => this.ping(remote), keepaliveMs);
        onPong?.();
      }),
    );
  }
}

/** The member at the other end, and the two directions. */
type Remote = { readonly registry: HostedRegistry; readonly toMember: Pipe; readonly toClient: Pipe };

function withPrefix(message: Uint8Array): Uint8Array {
  const frame = Buffer.alloc(messagePrefixBytes + message.length);
  frame.writeUInt32BE(message.length, 1);
  frame.set(message, messagePrefixBytes);
  return frame;
}

/** One direction of a socket. A message is the function that delivers it; those sent at the same instant share a packet. */
class Pipe {
  private readonly client: Client;
  private readonly machine: Machine;
  private readonly direction: "to" | "from";
  private readonly receiver: ProcessGate;
  private readonly queue: {
    readonly atUs: number;
    readonly sentAtUs: number;
    readonly messages: (() => void)[];
  }[] = [];

  constructor(client: Client, machine: Machine, direction: "to" | "from", receiver: ProcessGate) {
    this.client = client;
    this.machine = machine;
    this.direction = direction;
    this.receiver = receiver;
  }

  send(deliver: () => void): void {
    const { client, machine } = this;
    const last = this.queue.at(-1);
    if (last?.sentAtUs === client.nowUs) {
      last.messages.push(deliver);
      return;
    }
    const linkUs = this.link()?.tcpDelayUs(client.random, retransmitUs) ?? client.random.delayUs(100, 300);
    const delayUs = linkUs + machine.clientLink.delayUs;
    if (this.queue.push({ atUs: client.nowUs + delayUs, sentAtUs: client.nowUs, messages: [deliver] }) === 1)
      this.arrive(delayUs, retransmitUs);
  }

  /** The link between the two machines; null if client and member share one. */
  private link(): ReturnType<Client["world"]["network"]["way"]> | null {
    const { home, world } = this.client;
    if (home === null || home === this.machine) return null;
    const [from, to] = this.direction === "to" ? [home, this.machine] : [this.machine, home];
    return world.network.way(from.id, to.id);
  }

  private arrive(afterUs: number, retryUs: number): void {
    const { client, machine, queue, receiver } = this;
    client.world.time.after(afterUs, Priority.arrival, () => {
      if (!receiver.isAlive) return;
      const isCut = this.direction === "to" ? client.isCutTo(machine) : client.isCutFrom(machine);
      if (isCut || this.link()?.isClogged === true) {
        this.arrive(retryUs, Math.min(2 * retryUs, retransmitUsMax));
        return;
      }
      const first = queue.shift();
      if (queue[0] !== undefined) this.arrive(queue[0].atUs - client.nowUs, retransmitUs);
      for (const deliver of first?.messages ?? []) receiver.enter("arrivals", deliver);
    });
  }
}
