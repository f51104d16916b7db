/**
 * The messages of `messages.ts` on a socket, between a member and a process that has none. Both ends are trusted like members.
 *
 * ```
 * length of the rest (4 bytes, big endian) · kind (1 byte) · call ID (varint) · the kind's fields
 * ```
 *
 * The caller begins with a note. Unknown kinds, and unknown fields of a note, are ignored, so that releases can be mixed.
 */

import type { Socket } from "node:net";
import type { MeterReport } from "@quorate/coordination/meter-report";
import { setDeadline } from "@quorate/foundation";
import {
  ByteReader,
  ByteWriter,
  decodeText,
  encodeText,
  noBytes,
  readU32be,
  writeU32be,
} from "@quorate/foundation/bytes";
import { systemClock } from "@quorate/foundation/system-clock";
import type { ClusterStatus } from "../protocol/cluster-status.ts";
import type { CallRequest, CallResponse, ScheduleSample } from "../protocol/messages.ts";

/** What the ends tell each other besides calls. Each note of a caller gets one in return. */
export type Note = {
  /** The member's name. */
  readonly name?: string;
  /** The member's client URLs, once it is ready. */
  readonly urls?: readonly string[];
  readonly status?: ClusterStatus;
  /** The peer addresses of the members, in the order in which to try them. */
  readonly members?: readonly string[];
  /** The cluster has room for another member. */
  readonly isInvited?: boolean;
  /** The member stops. The caller should finish its calls, and close the link. */
  readonly isDismissed?: boolean;
  /** From a client that will not become a member. */
  readonly declinesInvitations?: boolean;
  /** In every ping of a client or guest whose application has begun to close. */
  readonly isClosing?: boolean;
  /** From a guest whose application has begun to close for good. */
  readonly isLeaving?: boolean;
  /** For the member's metrics. */
  readonly sample?: ScheduleSample;
  readonly meter?: MeterReport;
  /** The tag of a process that the caller knows to have ended, so that the member frees its holds. */
  readonly endedTag?: number;
  /** In a caller's first note: after the reply, the socket is a connection to this member's client API. See `operator-relay.ts`. */
  readonly connectTo?: string;
  /** In that reply: why there is no such connection, or empty if there is one. */
  readonly refusal?: string;
  /** In that reply: the option `peers` with ports, and the working directory of the replica's process. */
  readonly peers?: readonly string[];
  readonly folder?: string;
  /** In that reply: the application's `coordination.prefix`. */
  readonly prefix?: string;
  /** The ID of the replica's latest member, in hexadecimal. */
  readonly memberId?: string;
};

/** What a process tells the member that serves it, wherever that runs. */
export type Report = Pick<Note, "sample" | "meter" | "endedTag">;

export type LinkMessage =
  CallRequest | CallResponse | { readonly kind: "note"; readonly id: 0; readonly note: Note };

const kinds = ["note", "start", "message", "consumed", "end", "cancel", "status"] as const;
const lengthBytes = 4;
const copiedBytesMax = 1024 * 1024;
/** Above the largest response that any memory budget allows. */
const messageBytesMax = 2 ** 31;
/** Longer than two relays take to give up on a member. */
const replyWaitMs = 4000;
/** The other process may be paused. */
const finishWaitMs = 1000;

export class CallLink {
  /** Resolves when the socket has closed, for any reason. */
  readonly closed: Promise<void>;
  /** Set whenever bytes arrive. */
  hasHeard = false;
  /** Called instead of any message if the first byte is 255, which begins no valid length. The socket is then paused, and unread. */
  onOtherProtocol = (): void => this.close();
  private readonly socket: Socket;
  private readonly onMessage: (message: LinkMessage) => void;
  private outgoing: Uint8Array[] = [];
  private incoming: Buffer[] = [];
  private incomingBytes = 0;
  private neededBytes = lengthBytes;
  private readonly onEnd = (): void => this.close();
  private readonly onData = (bytes: Buffer): void => this.read(bytes);

  constructor(socket: Socket, onMessage: (message: LinkMessage) => void) {
    this.socket = socket;
    this.onMessage = onMessage;
    this.closed = socket.destroyed
      ? Promise.resolve()
      : new Promise((resolve) => socket.once("close", () => resolve()));
    socket.on("error", () => undefined);
    socket.on("end", this.onEnd).on("data", this.onData);
  }

  /** Stops reading, so that the socket can carry another protocol. */
  detach(): void {
    this.socket.off("end", this.onEnd).off("data", this.onData);
  }

  /** The messages of one task leave in one write, unless that would copy a large frame. */
  send(message: LinkMessage): void {
    if (message.kind === "start" && message.frame !== null) {
      // On a socket, a start has no request: the receiver reads all that follows the path as headers.
      const { id, frame } = message;
      this.send({ ...message, frame: null });
      this.send({ kind: "message", id, frame });
      this.send({ kind: "end", id });
      return;
    }
    const isFirst = this.outgoing.length === 0;
    const frame = ("frame" in message ? message.frame : null) ?? noBytes;
    this.outgoing.push(encodeHead(message, frame.length), frame);
    if (!isFirst) return;
    queueMicrotask(() => {
      const { socket, outgoing } = this;
      const pieces = outgoing.some(({ length }) => length > copiedBytesMax)
        ? outgoing
        : [Buffer.concat(outgoing)];
      if (socket.writable) for (const bytes of pieces) socket.write(bytes);
      this.outgoing = [];
    });
  }

  note(note: Note): void {
    this.send({ kind: "note", id: 0, note });
  }

  close(): void {
    this.socket.destroy();
  }

  /** Closes the link once the other side has read all. A write to a closed socket would fail there, and discard what is unread. */
  finish(): void {
    this.socket.off("data", this.onData).resume().end();
    const timer = setTimeout(() => this.close(), finishWaitMs);
    void this.closed.then(() => clearTimeout(timer));
  }

  private read(chunk: Buffer): void {
    if (this.incoming.length === 0 && chunk[0] === 0xff) {
      this.detach();
      this.socket.pause().unshift(chunk);
      return this.onOtherProtocol();
    }
    this.hasHeard = true;
    this.incoming.push(chunk);
    this.incomingBytes += chunk.length;
    if (this.incomingBytes < this.neededBytes) return;
    let bytes = Buffer.concat(this.incoming);
    while (!this.socket.destroyed) {
      this.neededBytes = lengthBytes + (bytes.length < lengthBytes ? 0 : readU32be(bytes, 0));
      if (this.neededBytes > messageBytesMax) this.close();
      if (bytes.length < this.neededBytes) break;
      const message = this.decode(bytes.subarray(lengthBytes, this.neededBytes));
      bytes = bytes.subarray(this.neededBytes);
      if (message !== null) this.onMessage(message);
    }
    this.incoming = [bytes];
    this.incomingBytes = bytes.length;
  }

  private decode(bytes: Uint8Array): LinkMessage | null {
    try {
      return decodeMessage(bytes);
    } catch {
      this.close();
      return null;
    }
  }
}

/** Asks a replica to connect the socket to a member's client API. Resolves to its reply, or to null if there is none. */
export async function requestConnection(
  socket: Socket,
  connectTo: string,
): Promise<(Note & { readonly refusal: string }) | null> {
  const { promise, resolve } = Promise.withResolvers<Note | null>();
  const link = new CallLink(socket, (message) => resolve(message.kind === "note" ? message.note : null));
  const cancelTimer = setDeadline(systemClock, () => resolve(null), replyWaitMs);
  void link.closed.then(() => resolve(null));
  link.note({ connectTo });
  const reply = await promise;
  cancelTimer();
  link.detach();
  return reply && { ...reply, refusal: reply.refusal ?? "it serves no commands" };
}

/** Encodes all of a message but its frame, which comes last. */
function encodeHead(message: LinkMessage, frameBytes: number): Uint8Array {
  const writer = new ByteWriter().u32be(0).u8(kinds.indexOf(message.kind)).varint(message.id);
  if (message.kind === "note") writer.raw(encodeText(JSON.stringify(message.note)));
  else if (message.kind === "start") for (const text of [message.path, ...message.headers]) writer.text(text);
  else if (message.kind === "consumed") writer.varint(message.bytes);
  else if (message.kind === "status") writer.varint(message.code).text(message.text);
  writeU32be(writer.bytes, 0, writer.length - lengthBytes + frameBytes);
  return writer.view();
}

/** Frames are copied, because a view would be posted to another thread with all the memory behind it. */
function decodeMessage(bytes: Uint8Array): LinkMessage | null {
  const reader = new ByteReader((text) => new RangeError(text), bytes);
  const [kind, id] = [kinds[reader.u8()], reader.varint()];
  switch (kind) {
    case "note":
      return { kind, id: 0, note: { ...(JSON.parse(decodeText(reader.rest()) ?? "") as Note) } };
    case "start": {
      const [path, headers] = [reader.exactText(), [] as string[]];
      while (reader.remaining > 0) headers.push(reader.exactText());
      return { kind, id, path, headers, frame: null };
    }
    case "message":
      return { kind, id, frame: new Uint8Array(reader.rest()) };
    case "consumed":
      return { kind, id, bytes: reader.varint() };
    case "status": {
      const [code, text] = [reader.varint(), reader.exactText()];
      return { kind, id, code, text, frame: reader.remaining === 0 ? null : new Uint8Array(reader.rest()) };
    }
    case "end":
    case "cancel":
      return { kind, id };
    default:
      return null;
  }
}
