/**
 * Presents a plain (non-gRPC) HTTP/2 request like one of Node's HTTP/1.1 requests, so that one handler serves both
 * protocols.
 */

import type { Socket } from "node:net";
import { Readable, Writable } from "node:stream";
import type { CancelTimer, FullClock } from "@quorate/foundation";
import type { CallEnvironment } from "../calls/call-environment.ts";
import { encodeBlock, type Field } from "../http2/hpack-encoder.ts";
import { ErrorCode } from "../http2/http2-error.ts";
import type { Http2Stream } from "../http2/http2-stream.ts";
import type { RequestHead } from "../http2/request-head.ts";
import type { RpcLimits } from "../rpc-limits.ts";
import { type HttpHandler, type HttpRequest, type HttpResponse, peerOf } from "./http-exchange.ts";
import { WindowGate } from "./window-gate.ts";

/** The buffered response bytes at which the writer is blocked. */
const waitingBytesMax = 65_536;

/** Creates the handler of plain HTTP/2 streams. */
export function servePlainWith(http: HttpHandler, limits: RpcLimits, { budget, clock }: CallEnvironment) {
  return (stream: Http2Stream, head: RequestHead, socket: Socket): void => {
    const account = budget.open(peerOf(socket));
    const gate = new WindowGate(stream, limits.streamWindowBytes, account);
    const request = makeRequest(stream, head, socket, gate);
    const response = new PlainResponse(stream, head.method, clock);
    let cancelReset: CancelTimer | null = null;
    // curl treats a reset after the response as a failure, so the rest of the body is read and dropped.
    stream.discardsRequestRest = true;
    response.writable.once("finish", () => {
      // The handler has finished, but the end of its response may still wait.
      account.holdUnsent(stream.bufferedBytes, response);
      if (stream.isRemoteEnded || stream.isClosed) return;
      cancelReset = clock.setTimer(() => stream.reset(ErrorCode.noError), limits.headersMs);
      gate.resume();
    });
    stream.attach({
      onBytes: (bytes) => {
        if (!response.writable.writableFinished && !request.push(bytes)) gate.pause();
      },
      onHalfClose: () => void request.push(null),
      onDrain: () => response.unblock(),
      onClose: () => {
        cancelReset?.();
        account.close();
        response.writable.destroy();
        request.destroy();
      },
    });
    if (String(request.headers.expect).toLowerCase() === "100-continue")
      stream.respond(continueHeaders, false);
    // From its first read on, a Readable delivers synchronously, so a handler can hold the client back before it gets more window.
    request.read(0);
    http(request, response.asHttp());
  };
}

const continueHeaders = encodeBlock([[":status", "100"]]);

function makeRequest(
  stream: Http2Stream,
  head: RequestHead,
  socket: Socket,
  gate: WindowGate,
): Readable & HttpRequest {
  const readable = new Readable({
    read: () => gate.resume(),
    destroy: (error, done) => {
      if (!stream.isRemoteEnded) stream.reset(ErrorCode.cancel);
      done(error);
    },
  });
  return Object.assign(readable, {
    method: head.method,
    url: head.path,
    httpVersionMajor: 2,
    headers: headersOf(head.rawHeaders),
    rawHeaders: head.rawHeaders as string[],
    socket,
    holdBack: (isHeld: boolean) => stream.holdBack(isHeld),
  });
}

/** Indexes headers by name, joining repeated ones as Node does. */
function headersOf(rawHeaders: readonly string[]): NodeJS.Dict<string> {
  const headers = Object.create(null) as NodeJS.Dict<string>;
  for (let at = 0; at + 1 < rawHeaders.length; at += 2) {
    const name = rawHeaders[at] as string;
    const value = rawHeaders[at + 1] as string;
    const before = headers[name];
    headers[name] = before === undefined ? value : `${before}${name === "cookie" ? "; " : ", "}${value}`;
  }
  return headers;
}

class PlainResponse {
  readonly writable: Writable;
  private readonly clock: FullClock;
  private readonly stream: Http2Stream;
  /** False for HEAD requests. */
  private readonly hasBody: boolean;
  private readonly headers = new Map<string, string>();
  private status = 200;
  private isHeadSent = false;
  private waiting: (() => void) | null = null;

  constructor(stream: Http2Stream, method: string, clock: FullClock) {
    this.clock = clock;
    this.stream = stream;
    this.hasBody = method !== "HEAD";
    this.writable = new Writable({
      write: (bytes: Buffer, _encoding, done) => this.write(bytes, done),
      final: (done) => {
        this.sendHead();
        stream.end(null, null);
        done();
      },
      destroy: (error, done) => {
        if (!stream.isLocalEnded && !stream.isEnding) stream.reset(ErrorCode.cancel);
        done(error);
      },
    });
    this.writable.on("error", () => undefined);
  }

  /** The response as handlers use it. */
  asHttp(): HttpResponse {
    const head = {
      headersSent: { get: () => this.isHeadSent },
      statusCode: { get: () => this.status },
      setHeader: { value: (name: string, value: string) => this.headers.set(name.toLowerCase(), value) },
      writeHead: {
        value: (status: number, headers: Readonly<Record<string, string>>) => {
          for (const [name, value] of Object.entries(headers)) this.headers.set(name.toLowerCase(), value);
          this.status = status;
          this.sendHead();
        },
      },
    };
    return Object.defineProperties(this.writable, head) as HttpResponse;
  }

  get bufferedBytes(): number {
    return this.stream.bufferedBytes;
  }

  abort(): void {
    this.stream.reset(ErrorCode.internalError);
  }

  /** Unblocks the writer. */
  unblock(): void {
    const { waiting } = this;
    this.waiting = null;
    waiting?.();
  }

  private write(bytes: Buffer, done: () => void): void {
    this.sendHead();
    if (this.hasBody) this.stream.write(bytes);
    if (this.stream.bufferedBytes < waitingBytesMax) {
      done();
      return;
    }
    this.waiting = done;
    this.stream.requestDrain();
  }

  private sendHead(): void {
    if (this.isHeadSent) return;
    this.isHeadSent = true;
    const fields: Field[] = [
      [":status", String(this.status)],
      ["date", new Date(this.clock.wallNow()).toUTCString()],
      ...this.headers,
    ];
    this.stream.respond(encodeBlock(fields), false);
  }
}
