/**
 * The server side of a WebSocket (RFC 6455), on top of `ws`, which is loaded with the first handshake.
 *
 * `ws` buffers a message until it is complete. This file charges those bytes to the memory budget, so that many
 * half-sent messages cannot exhaust memory.
 */

import type { IncomingMessage } from "node:http";
import { createRequire } from "node:module";
import type { Duplex } from "node:stream";
import type { CallAccount } from "@quorate/budget";
import type * as Ws from "ws";
import type { HttpRequest } from "./http-exchange.ts";

/** Receives the events of a WebSocket. None of these may throw. */
export type WebSocketReceiver = {
  /** One message, text or binary; the bytes belong to the receiver. */
  onBytes(bytes: Uint8Array): void;
  /** There is room again after `send` returned false. */
  onDrain(): void;
  /** An incomplete message does not fit the budget. Nothing more is read; the receiver must close the link. */
  onOverflow(): void;
  /** The client has closed the connection, or has violated the protocol. Called once, last. */
  onClose(): void;
};

/** Close codes (RFC 6455 §7.4.1). */
export const CloseCode = { normal: 1000, internalError: 1011 } as const;

/** How long a client may take to close its side. */
const closeTimeoutMs = 1000;
/** The shortest header of a client's frame: two bytes and the mask. */
const frameHeaderBytesMin = 6;

/** Performs the handshakes of one listener. */
export class WebSocketAcceptor {
  private readonly server: Ws.WebSocketServer;

  /** A message above `messageBytesMax` closes its connection with code 1009. @throws Error if `ws` cannot be loaded */
  constructor(messageBytesMax: number, subprotocol: string) {
    const { WebSocketServer } = createRequire(import.meta.url)("ws") as typeof Ws;
    const options = {
      noServer: true,
      clientTracking: false,
      maxPayload: messageBytesMax,
      closeTimeout: closeTimeoutMs,
      handleProtocols: (offered: ReadonlySet<string>) => offered.has(subprotocol) && subprotocol,
    };
    this.server = new WebSocketServer(options);
    // With a listener, `ws` leaves the response to a bad handshake to the caller of `accept`.
    this.server.on("wsClientError", () => undefined);
  }

  /** Completes the handshake. Returns null, with nothing written, if the request is malformed (§4.2.1). */
  accept(request: HttpRequest, socket: Duplex): Ws.WebSocket | null {
    // Draft 8, which `ws` accepts too, has the page's origin in another header.
    if (request.headers["sec-websocket-version"] !== "13") return null;
    let accepted: Ws.WebSocket | null = null;
    // The callback is synchronous unless `verifyClient` is set.
    this.server.handleUpgrade(request as IncomingMessage, socket, Buffer.alloc(0), (webSocket) => {
      accepted = webSocket;
    });
    return accepted;
  }
}

/** One open WebSocket. */
export class WebSocketLink {
  private readonly webSocket: Ws.WebSocket;
  private readonly socket: Duplex;
  private readonly account: CallAccount;
  private readonly receiver: WebSocketReceiver;
  /** Bytes of an incomplete message that are charged to the budget. */
  private heldBytes = 0;
  /** The progress within the current chunk: the bytes it completed, and whether they included a message. */
  private completedBytes = 0;
  private hasCompletedMessage = false;
  private isOverflowed = false;
  private isClosed = false;

  /** Takes over a WebSocket after its handshake; `socket` is the connection under it. Closes `account` at its end. */
  constructor(webSocket: Ws.WebSocket, socket: Duplex, account: CallAccount, receiver: WebSocketReceiver) {
    this.webSocket = webSocket;
    this.socket = socket;
    this.account = account;
    this.receiver = receiver;
    const complete = (payload: Buffer): void => {
      this.completedBytes += frameHeaderBytesMin + payload.length;
    };
    webSocket.on("ping", complete).on("pong", complete);
    webSocket.on("message", (message: Buffer) => {
      complete(message);
      this.hasCompletedMessage = true;
      if (webSocket.readyState === webSocket.OPEN) receiver.onBytes(message);
    });
    // `ws` has already sent the close frame that fits the error.
    webSocket.on("error", () => {
      const timer = setTimeout(() => socket.destroy(), closeTimeoutMs);
      socket.once("close", () => clearTimeout(timer));
      this.finish();
    });
    webSocket.on("close", () => this.finish());
    // Runs after the listener of `ws`, which parses each chunk synchronously.
    socket.on("data", (chunk: Buffer) => this.charge(chunk.length));
    socket.on("drain", () => {
      if (!this.isClosed) receiver.onDrain();
    });
  }

  /** Bytes that wait to be sent. */
  get bufferedBytes(): number {
    return this.webSocket.bufferedAmount;
  }

  /** Sends a text message, or a fragment of one. Returns false when the connection's buffer is full. */
  send(text: Uint8Array, isLast = true): boolean {
    if (this.webSocket.readyState !== this.webSocket.OPEN) return true;
    this.webSocket.send(text, { binary: false, fin: isLast });
    return !this.socket.writableNeedDrain;
  }

  /** Begins the closing handshake. */
  close(code: number): void {
    this.webSocket.close(code);
    this.resume();
  }

  /** Closes the connection at once. */
  terminate(): void {
    this.webSocket.terminate();
  }

  pause(): void {
    this.webSocket.pause();
  }

  resume(): void {
    if (!this.isOverflowed) this.webSocket.resume();
  }

  private charge(chunkBytes: number): void {
    if (this.isClosed || this.isOverflowed) return;
    // Frame headers may be longer than counted, but what follows a complete message lies within this chunk.
    const unread = Math.max(0, this.heldBytes + chunkBytes - this.completedBytes);
    const held = this.hasCompletedMessage ? Math.min(unread, chunkBytes) : unread;
    this.completedBytes = 0;
    this.hasCompletedMessage = false;
    if (held <= this.heldBytes) this.account.give(this.heldBytes - held);
    else if (!this.account.take(held - this.heldBytes)) {
      this.isOverflowed = true;
      this.pause();
      this.receiver.onOverflow();
      return;
    }
    this.heldBytes = held;
  }

  private finish(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.account.close();
    this.receiver.onClose();
  }
}
