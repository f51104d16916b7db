/**
 * The caller's end of a link to another process.
 */

import { ShortLivedMap } from "@quorate/etcd-client/short-lived";
import type { ByteWriter } from "@quorate/foundation/bytes";
import type { ByteReader } from "@quorate/foundation/record-reader";
import type { Coordinator } from "../../coordinator.ts";
import {
  type Destination,
  decodeValue,
  type Exchange,
  type Failure,
  failed,
  moved,
  type Reply,
  type Request,
} from "../exchange.ts";
import type { ProcessLinks } from "../process-links.ts";
import { type Frame, FrameKind, Wire } from "./wire.ts";

export type OutgoingOptions = {
  readonly links: ProcessLinks;
  readonly address: string;
  /** How long to wait before the link is opened. */
  readonly delayMs: number;
  readonly silenceMsMax: () => number;
  /** Called before the requests learn of the close, with whether the link has ever worked. */
  readonly onClose: (hasWorked: boolean) => void;
};

type Pending = { readonly frame: Frame; readonly onReply: (reply: Reply) => void; hasStarted: boolean };

/** Sends requests over one pipe. When that breaks, a request that may have arrived ends with an unknown outcome, and is never sent again. */
export class OutgoingLink implements Destination {
  /** A retired link is given no further request. It closes when only running streams are left, which then resume or fail. */
  isRetired = false;
  private readonly wire: Wire;
  private readonly pending = new ShortLivedMap<number, Pending>();
  private count = 0;
  private hasHeardBye = false;

  constructor(coordinator: Coordinator, { links, address, delayMs, silenceMsMax, onClose }: OutgoingOptions) {
    const open = (): void => this.wire.attach(links.open(address, this.wire));
    const cancelOpen = delayMs === 0 ? null : coordinator.clock.setTimer(open, delayMs);
    this.wire = new Wire(coordinator, {
      onFrame: (kind, number, fields) => this.receive(kind, number, fields),
      onClose: () => {
        cancelOpen?.();
        onClose(this.wire.isWelcomed && !this.hasHeardBye);
        this.endAll();
      },
      isBusy: () => !this.isIdle,
      silenceMsMax,
    });
    if (cancelOpen === null) open();
  }

  get isIdle(): boolean {
    return this.pending.size === 0;
  }

  request(
    { token, process, shard, key, method, input, isStream, isNested }: Request,
    onReply: (reply: Reply) => void,
  ): Exchange {
    const { wire, pending } = this;
    const number = ++this.count;
    const writeFields = (writer: ByteWriter) =>
      writer.varint(token).text(process).text(shard).text(key).text(method).flag(isNested);
    const frame = { kind: isStream ? FrameKind.stream : FrameKind.call, number, writeFields, payload: input };
    pending.set(number, { frame, onReply, hasStarted: false });
    wire.send(frame);
    return {
      withdraw: () => wire.withdraw(frame) && this.forget(number),
      cancel: () => {
        if (this.forget(number) && !wire.withdraw(frame)) wire.send({ kind: FrameKind.cancel, number });
      },
      widen: (bytes) =>
        wire.send({ kind: FrameKind.widen, number, writeFields: (writer) => writer.varint(bytes) }),
    };
  }

  close(): void {
    this.wire.close();
  }

  private receive(kind: number, number: number, fields: ByteReader): void {
    if (kind === FrameKind.bye) {
      this.hasHeardBye = true;
      return this.close();
    }
    if (kind === FrameKind.retire) {
      this.isRetired = true;
      return this.closeIfSpent();
    }
    const pending = this.pending.get(number);
    const reply = pending && readReply(kind, fields);
    if (!reply) return;
    if (reply.kind === "started") {
      pending.hasStarted = true;
      this.closeIfSpent();
    } else if (reply.kind !== "item") this.forget(number);
    pending.onReply(reply);
  }

  /** Returns whether the request was pending. */
  private forget(number: number): boolean {
    this.closeIfSpent();
    return this.pending.delete(number);
  }

  /** It checks in a microtask, because the close ends the streams, and their lanes may be advancing. */
  private closeIfSpent(): void {
    if (!this.isRetired) return;
    void Promise.resolve().then(() => {
      for (const { hasStarted } of this.pending.values()) if (!hasStarted) return;
      this.close();
    });
  }

  private endAll(): void {
    const broken = failed("unavailable", "the link to its holder has broken", "unknown");
    for (const { frame, onReply } of this.pending.values()) {
      // A reply may withdraw later requests.
      if (!this.pending.delete(frame.number)) continue;
      onReply(this.hasHeardBye ? moved : this.wire.unsent.has(frame) ? { kind: "unsent" } : broken);
    }
  }
}

function readReply(kind: number, fields: ByteReader): Reply | null {
  switch (kind) {
    case FrameKind.result:
      return { kind: "result", value: fields.rest() };
    case FrameKind.item:
      return { kind: "item", value: fields.rest() };
    case FrameKind.started:
      return { kind: "started" };
    case FrameKind.end:
      return { kind: "end" };
    case FrameKind.moved:
      return moved;
    case FrameKind.failed:
      return { kind: "failed", failure: { ...(decodeValue(fields.rest()) as Failure) } };
    default:
      return null;
  }
}
