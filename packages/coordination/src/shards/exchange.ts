/**
 * What a caller and a holder say to each other about one call or stream, in the same process or over a link.
 */

import { ClientError, type ClientErrorCode, type Outcome } from "@quorate/etcd-client/error";
import { ByteWriter, Slab } from "@quorate/foundation/bytes";
import { ByteReader } from "@quorate/foundation/record-reader";
import { Encoder, isPrimitive, type LoggedError, readValue, writePrimitive } from "@quorate/machine";
import { messageOf } from "../errors.ts";

/** `token` is that of the hold under which the method is to run. */
export type Request = {
  readonly process: string;
  readonly shard: string;
  readonly token: number;
  readonly key: string;
  readonly method: string;
  readonly input: Uint8Array;
  readonly isStream: boolean;
  /** Whether the code of some object has made it, and so may keep that object's shard from moving. */
  readonly isNested: boolean;
};

/** Why a call has failed, as plain data. `thrown` describes the error of the method or of `open`. */
export type Failure = {
  readonly code: ClientErrorCode;
  readonly message: string;
  readonly outcome: Outcome;
  readonly thrown?: { readonly message: string; readonly stack: string; readonly error: LoggedError };
};

/** A stream gets `started` and its items first. Any other reply is the last. */
export type Reply =
  | { readonly kind: "result" | "item"; readonly value: Uint8Array }
  | { readonly kind: "started" | "end" }
  /** The method has not begun, or the stream is cut off. From then on, the holder gives this reply to all requests with that token. */
  | { readonly kind: "moved" }
  /** The link has broken before the request was sent. */
  | { readonly kind: "unsent" }
  | { readonly kind: "failed"; readonly failure: Failure };

/** The caller's handle of a request. It gets no reply after a `cancel`, or a `withdraw` that has succeeded. */
export type Exchange = {
  /** Ends the request and returns true, if that is sure to keep its method from beginning. */
  withdraw(): boolean;
  /** Ends the request, and aborts the signal of its method. */
  cancel(): void;
  /** Lets a stream send items that cost so much more. */
  widen(bytes: number): void;
};

/** Takes requests. It replies in a later microtask at the earliest, and keeps the order of the requests for a key. */
export type Destination = { request(request: Request, onReply: (reply: Reply) => void): Exchange };

export const valueBytesMax = 1024 * 1024;
/** How far a stream's generator may be ahead of its reader. */
export const windowBytes = 64 * 1024;
/** Calls that may wait for one key, in its caller and again in its holder. Streams do not count, because all resume at once after a move. */
export const waitingMax = 1_000;
/** The promises, closures and timer of a call. */
export const callOverheadBytes = 1_500;

export const moved: Reply = { kind: "moved" };

const endedExchange: Exchange = { withdraw: () => false, cancel() {}, widen() {} };

/** What an item takes of its stream's window, and of its reader's memory. */
export function costOf(item: Uint8Array): number {
  return 256 + item.length;
}

export function failed(code: ClientErrorCode, message: string, outcome: Outcome): Reply {
  return { kind: "failed", failure: { code, message, outcome } };
}

/** Replies to a request that is not taken. */
export function refuse(reply: Reply, onReply: (reply: Reply) => void): Exchange {
  let isOver = false;
  const withdraw = (): boolean => (isOver = true);
  void Promise.resolve().then(() => isOver || onReply(reply));
  return { ...endedExchange, withdraw, cancel: withdraw };
}

/** Growing a new buffer for each value would cost more than its encoding. */
let spareWriter: ByteWriter | null = null;
/** Small, because a call that waits for long keeps a whole slab alive. */
const slab = new Slab(8 * 1024);

/** Encodes an input, a result or an item. Throws ClientError `invalid`, `too-large`. */
export function encodeValue(name: string, value: unknown): Uint8Array {
  // A getter of the value may make a call of its own.
  const writer = spareWriter ?? new ByteWriter({ capacityBytes: 4_096 });
  spareWriter = null;
  try {
    if (isPrimitive(value)) writePrimitive(writer, value);
    else new Encoder(writer, [[name, value]]).writeAll(valueBytesMax);
  } catch (cause) {
    throw new ClientError("invalid", messageOf(cause).replace("replicated", "sent"), { cause });
  }
  const bytes = writer.length <= valueBytesMax ? writer.copyTo(slab.cut(writer.length)) : null;
  spareWriter = writer.reset();
  if (bytes !== null) return bytes;
  throw new ClientError("too-large", `${name} exceeds 1 MiB`, {
    remedy: "send it in parts, or pass a reference to it",
  });
}

export function decodeValue(bytes: Uint8Array): unknown {
  return readValue(new ByteReader(bytes));
}
