/**
 * The holder's end of a link from another process.
 */

import { ShortLivedMap } from "@quorate/etcd-client/short-lived";
import type { ByteReader } from "@quorate/foundation/record-reader";
import { readText } from "@quorate/machine";
import type { Coordinator } from "../../coordinator.ts";
import { type Destination, type Exchange, encodeValue, failed, type Reply } from "../exchange.ts";
import type { Pipe } from "../process-links.ts";
import { type Frame, FrameKind, Wire } from "./wire.ts";

/** Passes a caller's requests on, and sends their replies. When the link ends, they are canceled. */
export class IncomingLink {
  readonly wire: Wire;
  /** Resolves when the link has ended. */
  readonly closed: Promise<void>;
  private readonly destination: Destination;
  private readonly exchanges = new ShortLivedMap<number, Exchange>();
  private hasSaidBye = false;

  constructor(coordinator: Coordinator, pipe: Pipe, destination: Destination, silenceMsMax: () => number) {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.closed = promise;
    this.destination = destination;
    this.wire = new Wire(coordinator, {
      onFrame: (kind, number, fields) => this.receive(kind, number, fields),
      onClose: () => {
        for (const number of this.exchanges.keys()) this.take(number)?.cancel();
        resolve();
      },
      isBusy: () => this.exchanges.size > 0,
      silenceMsMax,
    });
    this.wire.accept(pipe);
  }

  /** Takes no further request, so that the caller can send elsewhere whatever is on its way. The caller then closes the link. */
  sayBye(): void {
    this.hasSaidBye = true;
    for (const number of this.exchanges.keys()) {
      const exchange = this.take(number);
      if (exchange === undefined || exchange.withdraw()) continue;
      exchange.cancel();
      this.wire.send(frameOf(number, failed("lost", "its holder has closed", "unknown")));
    }
    this.wire.send({ kind: FrameKind.bye, number: 0 });
  }

  /** Asks the caller to use another link for further requests. */
  retire(): void {
    this.wire.send({ kind: FrameKind.retire, number: 0 });
  }

  private take(number: number): Exchange | undefined {
    const exchange = this.exchanges.get(number);
    this.exchanges.delete(number);
    return exchange;
  }

  private receive(kind: number, number: number, fields: ByteReader): void {
    const { exchanges } = this;
    if (kind === FrameKind.widen) return exchanges.get(number)?.widen(fields.varint());
    if (kind === FrameKind.cancel) return this.take(number)?.cancel();
    if ((kind !== FrameKind.call && kind !== FrameKind.stream) || this.hasSaidBye) return;
    const request = {
      token: fields.varint(),
      process: readText(fields),
      shard: readText(fields),
      key: readText(fields),
      method: readText(fields),
      isNested: fields.flag(),
      input: fields.rest(),
      isStream: kind === FrameKind.stream,
    };
    const onReply = (reply: Reply): void => {
      if (reply.kind !== "item" && reply.kind !== "started") exchanges.delete(number);
      this.wire.send(frameOf(number, reply));
    };
    exchanges.set(number, this.destination.request(request, onReply));
  }
}

function frameOf(number: number, reply: Reply): Frame {
  if (reply.kind === "failed")
    return { kind: FrameKind.failed, number, payload: encodeValue("the failure", reply.failure) };
  if (reply.kind === "result" || reply.kind === "item")
    return { kind: FrameKind[reply.kind], number, payload: reply.value };
  return { kind: FrameKind[reply.kind === "unsent" ? "moved" : reply.kind], number };
}
