/**
 * The gateway's message encoding: JSON, with one line per message in a streamed response.
 */

import type { CallAccount } from "@quorate/budget";
import {
  fromJsonText,
  fromJsonTextInParts,
  isLong,
  JsonError,
  type MessageType,
  toJson,
  toJsonPieces,
  toJsonTextInParts,
} from "@quorate/etcd-api";
import { BytePieces } from "./byte-pieces.ts";
import type { CallCodec, FrameLimits, MessageSource, Steps } from "./call-codec.ts";
import { RpcCode, RpcError } from "./rpc-error.ts";

const utf8 = new TextDecoder("utf-8", { fatal: true });
/** The size from which a request is parsed in steps. */
const longBytes = 256 * 1024;
const emptyObject = new TextEncoder().encode("{}");

/** The gateway's codec. */
export const jsonCodec: CallCodec = {
  only: () => null,
  makeSource: (limits, account) => new JsonSource(limits, account),
  decode({ method }, bytes) {
    try {
      return fromJsonText(method.request, utf8.decode(bytes));
    } catch (error) {
      throw asStatus(error);
    }
  },
  encode({ kind, method }, message) {
    const json = toJson(method.response, message);
    return Buffer.from(kind === "unary" ? JSON.stringify(json) : `${JSON.stringify({ result: json })}\n`);
  },
  decodeInParts: ({ method }, bytes) =>
    bytes.length < longBytes ? null : decodeInParts(method.request, bytes),
  encodeInParts: ({ kind, method }, message) =>
    kind === "unary" && isLong(method.response, message) ? encodeInParts(method.response, message) : null,
  *encodeInPieces({ method }, message) {
    // This event-loop iteration has already built the response.
    yield;
    return (function* (): Generator<Uint8Array, void, void> {
      for (const text of toJsonPieces(method.response, message)) yield Buffer.from(text);
    })();
  },
  nothing: emptyObject,
  incomplete: () =>
    new RpcError(RpcCode.invalidArgument, "unexpected EOF: the request ends within an object"),
};

function* decodeInParts(type: MessageType<object>, bytes: Uint8Array): Steps<object> {
  // This event-loop iteration has already joined the bytes.
  yield;
  try {
    const text = utf8.decode(bytes);
    yield;
    return yield* fromJsonTextInParts(type, text);
  } catch (error) {
    throw asStatus(error);
  }
}

function* encodeInParts(type: MessageType<object>, message: object): Steps<Uint8Array> {
  return Buffer.from(yield* toJsonTextInParts(type, message));
}

function asStatus(error: unknown): unknown {
  if (error instanceof JsonError) return new RpcError(RpcCode.invalidArgument, error.message);
  if (error instanceof TypeError) return new RpcError(RpcCode.invalidArgument, "the request is not UTF-8");
  return error;
}

const openBrace = 0x7b;
const closeBrace = 0x7d;
const openBracket = 0x5b;
const closeBracket = 0x5d;
const comma = 0x2c;
const quote = 0x22;
const backslash = 0x5c;
/** Strings up to this length are read byte by byte. */
const shortStringBytes = 64;
/** The number of objects that are split off ahead of the reader. Later text stays unparsed. */
const cutAheadMax = 64;
/** Nesting of objects and arrays: a few levels for each level of messages that the decoder takes. */
const depthMax = 1000;
/** Members of one object. The largest message has a few dozen fields. */
const membersMax = 1000;
/** Marks an array in `open`. */
const inArray = -1;

/**
 * Splits chunked JSON text into its top-level objects, with or without white space between them, as gateway clients
 * send a request stream. It scans only brackets, commas and strings, to reject input that is too large to parse. The
 * parser checks well-formedness later.
 */
export class JsonSource implements MessageSource {
  private readonly limits: FrameLimits;
  private readonly account: CallAccount;
  private readonly pieces = new BytePieces();
  /** Complete objects that have been split off. */
  private readonly queuedMessages: Uint8Array[] = [];
  private queuedMessageBytes = 0;
  /** Text that has not been read yet. */
  private readonly unread: Uint8Array[] = [];
  private unreadBytes = 0;
  private chargedBytes = 0;
  /** The open containers, outermost first: an object's comma count, or `inArray`. */
  private readonly open: number[] = [];
  /** Commas in all arrays of the object that is being read. */
  private elements = 0;
  private isInString = false;
  private isEscaped = false;

  constructor(limits: FrameLimits, account: CallAccount) {
    this.account = account;
    this.limits = limits;
  }

  get heldBytes(): number {
    return this.pieces.length + this.queuedMessageBytes + this.unreadBytes;
  }

  push(bytes: Uint8Array): void {
    if (!this.account.takeText(bytes.length)) throw this.account.requestError();
    this.chargedBytes += bytes.length;
    this.unread.push(bytes);
    this.unreadBytes += bytes.length;
    this.readAhead();
  }

  next(): Uint8Array | null {
    if (this.queuedMessages.length === 0) this.readAhead();
    const first = this.queuedMessages.shift();
    if (first === undefined) return null;
    this.queuedMessageBytes -= first.length;
    this.release();
    return first;
  }

  clear(): void {
    this.pieces.clear();
    this.queuedMessages.length = 0;
    this.queuedMessageBytes = 0;
    this.unread.length = 0;
    this.unreadBytes = 0;
    this.release();
  }

  /** Returns the charge for the bytes that were taken, skipped or dropped. */
  private release(): void {
    this.account.give(this.chargedBytes - this.heldBytes);
    this.chargedBytes = this.heldBytes;
  }

  private readAhead(): void {
    while (this.queuedMessages.length < cutAheadMax) {
      const bytes = this.unread.shift();
      if (bytes === undefined) return;
      this.unreadBytes -= bytes.length;
      const rest = bytes.subarray(this.read(bytes));
      if (rest.length > 0) this.unread.unshift(rest);
      this.unreadBytes += rest.length;
      this.release();
    }
  }

  /** Splits off objects up to the read-ahead limit. Returns the number of bytes read. */
  private read(bytes: Uint8Array): number {
    const { open } = this;
    let start = open.length > 0 ? 0 : -1;
    for (let at = this.isInString ? this.passString(bytes, 0) : 0; at < bytes.length; at++) {
      const byte = bytes[at];
      if (open.length === 0) {
        if (isWhite(byte)) continue;
        if (byte !== openBrace)
          throw new RpcError(
            RpcCode.invalidArgument,
            `invalid character at byte ${at}: an object must begin here`,
          );
        start = at;
        this.elements = 0;
        open.push(0);
      } else if (byte === quote) {
        this.isInString = true;
        at = this.passString(bytes, at + 1) - 1;
      } else if (byte === comma) {
        this.countComma();
      } else if (byte === openBrace || byte === openBracket) {
        if (open.push(byte === openBrace ? 0 : inArray) > depthMax)
          throw new RpcError(
            RpcCode.invalidArgument,
            `messages are nested too deep: more than ${depthMax} levels of JSON`,
          );
      } else if (byte === closeBracket) {
        if (open.at(-1) === inArray) open.pop();
      } else if (byte === closeBrace) {
        // An array that was left open is the parser's to report.
        while (open.pop() === inArray);
        if (open.length > 0) continue;
        this.keep(bytes.subarray(start, at + 1));
        this.cut();
        if (this.queuedMessages.length === cutAheadMax) return at + 1;
        start = -1;
      }
    }
    if (start >= 0) this.keep(bytes.subarray(start));
    return bytes.length;
  }

  private countComma(): void {
    const last = this.open.length - 1;
    const commas = this.open[last] as number;
    const { elementsMax = Number.POSITIVE_INFINITY } = this.limits;
    if (commas !== inArray) this.open[last] = commas + 1;
    else if (++this.elements >= elementsMax)
      throw new RpcError(
        RpcCode.resourceExhausted,
        `the lists of a request have more than ${elementsMax} elements`,
      );
    if (commas + 1 >= membersMax)
      throw new RpcError(RpcCode.invalidArgument, `an object has more than ${membersMax} members`);
  }

  /** Returns the position after the string that contains `from`, or the end of the bytes if the string continues. */
  private passString(bytes: Uint8Array, from: number): number {
    const near = Math.min(bytes.length, from + shortStringBytes);
    let at = from;
    for (; at < near; at++) {
      const byte = bytes[at];
      if (this.isEscaped) this.isEscaped = false;
      else if (byte === backslash) this.isEscaped = true;
      else if (byte === quote) return this.leaveString(at);
    }
    // Searching for the end of a long string is many times faster than reading each byte.
    while (at < bytes.length) {
      const found = bytes.indexOf(quote, at);
      const end = found < 0 ? bytes.length : found;
      let before = end;
      while (before > at && bytes[before - 1] === backslash) before--;
      const isOdd = (end - before) % 2 === 1;
      // A backslash at the end of the previous chunk may escape the first byte here.
      const isEscaped = before === at ? isOdd !== this.isEscaped : isOdd;
      if (found >= 0 && !isEscaped) return this.leaveString(found);
      this.isEscaped = found < 0 && isEscaped;
      at = end + 1;
    }
    return bytes.length;
  }

  private leaveString(quoteAt: number): number {
    this.isInString = false;
    this.isEscaped = false;
    return quoteAt + 1;
  }

  private keep(bytes: Uint8Array): void {
    const { messageBytesMax } = this.limits;
    if (this.pieces.length + bytes.length > messageBytesMax) {
      throw new RpcError(RpcCode.resourceExhausted, `a request is larger than ${messageBytesMax} bytes`);
    }
    this.pieces.push(bytes);
  }

  private cut(): void {
    const object = this.pieces.take(this.pieces.length);
    this.queuedMessages.push(object);
    this.queuedMessageBytes += object.length;
  }
}

function isWhite(byte: number | undefined): boolean {
  return byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09;
}
