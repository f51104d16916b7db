/**
 * Passes calls from the application, and from other processes that this one serves, to the member that serves them now: the own one, or
 * one behind a link.
 */

import { RpcCode } from "@quorate/etcd-api";
import { type Clock, pause, RisingMap } from "@quorate/foundation";
import { acknowledgedBytesMin, type CallRequest, type CallResponse } from "../protocol/messages.ts";

/** A member, or a link to one. It passes its responses to {@link CallRouter.respond}. */
export type Destination = { receive(request: CallRequest): void };

/** One source of calls. Closing it cancels them. */
export type Caller = Destination & { close(): void };

type Call = {
  readonly id: number;
  readonly destination: Destination;
  /** The caller's number of the call, its calls by those numbers, and its receiver. */
  readonly callerId: number;
  readonly ids: RisingMap<Call>;
  readonly send: (response: CallResponse) => void;
  /** `open` is a stream that never ends by itself. `ended` waits for the acknowledgement of a large response. */
  state: "open" | "requested" | "ended";
};

/** How long calls may continue at a former destination. */
export const retirementMs = 2000;

export class CallRouter {
  private readonly clock: Clock;
  private readonly calls = new RisingMap<Call>();
  private destination: Destination | null = null;
  private lastId = 0;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  get hasDestination(): boolean {
    return this.destination !== null;
  }

  /** Adds a caller. The memory budget counts its calls under `peer`. */
  connect(send: Call["send"], peer?: string): Caller {
    const ids = new RisingMap<Call>();
    const receive = (request: CallRequest): void => {
      const { destination } = this;
      if (request.kind !== "start") this.forward(ids.get(request.id)?.id ?? 0, request);
      else if (destination === null) send(unavailable(request.id, "server is starting"));
      else {
        const id = ++this.lastId;
        const { path, headers, frame } = request;
        const state = frame === null ? "open" : "requested";
        const call: Call = { id, destination, callerId: request.id, ids, send, state };
        ids.set(request.id, call);
        this.calls.set(id, call);
        destination.receive({ kind: "start", id, path, headers, frame, peer });
      }
    };
    return {
      receive,
      close: () => {
        for (const { id } of ids.values()) this.forward(id, { kind: "cancel", id });
      },
    };
  }

  respond(response: CallResponse): void {
    const call = this.calls.get(response.id);
    if (call === undefined) return;
    if (response.kind === "status") {
      call.state = "ended";
      if ((response.frame?.length ?? 0) < acknowledgedBytesMin) this.forget(call);
    }
    call.send({ ...response, id: call.callerId });
  }

  /** Sends new calls to this destination. */
  route(destination: Destination): void {
    this.destination = destination;
  }

  /** Ends the streams at a destination, which their clients then resume, and resolves when its other calls have finished. */
  async retire(destination: Destination): Promise<void> {
    this.drop(destination, ({ state }) => state === "open");
    const { signal } = new AbortController();
    const isBusy = (): boolean => this.calls.values().some((call) => call.destination === destination);
    for (const endMs = this.clock.now() + retirementMs; isBusy() && this.clock.now() < endMs;)
      await pause(this.clock, 5, signal);
    this.drop(destination);
  }

  /** Ends the calls at a destination with an unknown outcome. New calls are rejected until there is another one. */
  drop(destination: Destination, applies: (call: Call) => boolean = () => true): void {
    if (this.destination === destination) this.destination = null;
    for (const call of this.calls.values()) {
      const { id } = call;
      if (call.destination !== destination || !applies(call)) continue;
      this.forward(id, { kind: "cancel", id });
      if (call.state !== "ended") call.send(unavailable(call.callerId, "server stopped"));
    }
  }

  private forward(id: number, request: Exclude<CallRequest, { kind: "start" }>): void {
    const call = this.calls.get(id);
    if (call === undefined) return;
    if (request.kind === "cancel" || (request.kind === "consumed" && call.state === "ended"))
      this.forget(call);
    else if (request.kind === "end" && call.state === "open") call.state = "requested";
    call.destination.receive({ ...request, id });
  }

  private forget({ id, ids, callerId }: Call): void {
    this.calls.take(id);
    ids.take(callerId);
  }
}

/** Clients tell from etcd's text whether the call may have had an effect. */
function unavailable(id: number, text: string): CallResponse {
  return { kind: "status", id, frame: null, code: RpcCode.unavailable, text: `etcdserver: ${text}` };
}
