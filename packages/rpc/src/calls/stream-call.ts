/**
 * A server-streaming or bidirectional call.
 */

import { workUnitBytes } from "@quorate/budget";
import type { CancelTimer } from "@quorate/foundation";
import type { ResponseSink, SharedFrames } from "./call.ts";
import { type CallCodec, type MessageSource, runSteps } from "./call-codec.ts";
import { type CallEnvironment, callCanceled, deadlineExceeded, streamStatusOf } from "./call-environment.ts";
import type { CallReceiver, CallWire } from "./call-wire.ts";
import type { Decompress } from "./compression.ts";
import { recycleFrame } from "./protobuf-codec.ts";
import type { RequestContext } from "./request-context.ts";
import { largeMessageBytes, type Route } from "./router.ts";
import { RpcCode, type RpcError } from "./rpc-error.ts";

/** The buffered request bytes at which the stream is paused. */
const waitingBytesMax = 65_536;

/** A stream waits for its client's turn once for this much work, so that a busy member still handles its requests in batches. */
const unitsPerTurn = 64;
/** A request passes several promises on its way to the handler. */
const requestUnits = 4;

/** A server-streaming or bidirectional route. */
type StreamRoute = Exclude<Route, { kind: "unary" }>;

/** Every stream that succeeds ends its requests with these. They are shared, because a stack trace is expensive. */
const ended = new Error("the call has ended");
const unread = new Error("the handler has stopped reading requests");

/** One streaming call. */
export class StreamCall implements CallReceiver, ResponseSink<object> {
  private readonly environment: CallEnvironment;
  private readonly route: StreamRoute;
  private readonly codec: CallCodec;
  private readonly context: RequestContext;
  private readonly wire: CallWire;
  private readonly requests: RequestQueue<object>;
  private readonly startedAt: number;
  private readonly cancelTimer: CancelTimer | null;
  private isEnded = false;
  private drain: PromiseWithResolvers<void> | null = null;
  private isFull = false;
  /** The work that the last turn still allows. */
  private unitsLeft = 0;
  private requestBytes = 0;
  /** Among the frames that were written since the wire was last empty. */
  private largestFrameBytes = 0;

  constructor(
    environment: CallEnvironment,
    route: StreamRoute,
    codec: CallCodec,
    context: RequestContext,
    wire: CallWire,
    decompress: Decompress | null,
  ) {
    this.environment = environment;
    this.route = route;
    this.codec = codec;
    this.context = context;
    this.wire = wire;
    this.startedAt = environment.clock.now();
    context.account.assureMessages();
    const source = codec.makeSource(environment.frameLimits, context.account, decompress);
    this.requests = new RequestQueue<object>(source, codec, this, (message) => this.parse(message));
    this.cancelTimer =
      context.timeoutMs === null
        ? null
        : this.environment.clock.setTimer(() => this.expire(), context.timeoutMs);
    environment.observer.started(route, context);
    environment.gate.streams.add(this);
  }

  /** Runs the handler; the call ends with it. */
  start(): void {
    const running =
      this.route.kind === "duplex" ? this.runDuplex(this.route) : this.runServerStream(this.route);
    running.then(
      () => this.succeed(),
      (error: unknown) => this.fail(error),
    );
  }

  /** The method's path. */
  get path(): string {
    return this.route.method.path;
  }

  /** Ends the call from the server's side. */
  end(status: RpcError): void {
    this.fail(status);
  }

  onBytes(bytes: Uint8Array): void {
    if (this.isEnded) return;
    try {
      this.requests.push(bytes);
    } catch (error) {
      this.fail(error);
    }
  }

  onHalfClose(): void {
    this.requests.halfClose();
  }

  /** Stops the client, which may still send one window. @throws OverloadError if there is no memory for that */
  pause(): void {
    const { account } = this.context;
    if (!account.take(this.environment.streamWindowBytes)) throw account.requestError();
    this.wire.pause();
  }

  resume(): void {
    this.context.account.give(this.environment.streamWindowBytes);
    this.wire.resume();
  }

  onDrain(): void {
    this.chargeUnsent(this.context.account.unsentBytes);
    this.isFull = false;
    this.drain?.resolve();
    this.drain = null;
  }

  onClose(): void {
    if (!this.isEnded) {
      const reason = callCanceled();
      this.finish(reason.code, reason);
    }
    this.context.account.close();
    this.onDrain();
  }

  write(message: object, frames?: SharedFrames): boolean {
    if (this.isEnded) return true;
    const frame = frames?.get(this.codec) ?? this.codec.encode(this.route, message);
    frames?.set(this.codec, frame);
    this.environment.observer.sent(this.route, frame.length);
    if (!this.wire.write(frame)) this.isFull = true;
    if (frames === undefined && this.wire.copiesFrames === true && this.wire.bufferedBytes === 0)
      recycleFrame(frame);
    const { account } = this.context;
    account.client.work += frame.length / workUnitBytes;
    account.releaseBuilt();
    this.largestFrameBytes = Math.max(account.unsentBytes === 0 ? 0 : this.largestFrameBytes, frame.length);
    this.chargeUnsent(account.unsentBytes + frame.length);
    return !this.isFull;
  }

  drained(): Promise<void> {
    if (this.isEnded || !this.isFull) return Promise.resolve();
    this.drain ??= Promise.withResolvers<void>();
    return this.drain.promise;
  }

  get bufferedBytes(): number {
    return this.wire.bufferedBytes;
  }

  /** A frame stays in memory until its last byte is sent. `writtenBytes` is an upper bound. */
  private chargeUnsent(writtenBytes: number): void {
    const { bufferedBytes } = this.wire;
    const bytes = bufferedBytes === 0 ? 0 : Math.min(writtenBytes, bufferedBytes + this.largestFrameBytes);
    this.context.account.holdUnsent(bytes, this.wire);
  }

  private async runDuplex(route: Extract<StreamRoute, { kind: "duplex" }>): Promise<void> {
    await route.handle(this.requests, this.context, this);
  }

  private async runServerStream(route: Extract<StreamRoute, { kind: "server-stream" }>): Promise<void> {
    const first = await this.requests.next();
    const request = first.done === true ? await this.emptyRequest() : first.value;
    // Ignore anything after the single request. The signal reports a cancellation.
    void this.requests.return();
    await route.handle(request, this.context, this);
  }

  private emptyRequest(): object | Promise<object> {
    const { nothing } = this.codec;
    if (nothing === null) throw this.codec.incomplete(0);
    return this.parse(nothing);
  }

  private parse(message: Uint8Array): object | Promise<object> {
    this.environment.observer.received(this.route, message.length);
    // The handler may keep a request until it takes the next.
    const { account } = this.context;
    account.give(this.requestBytes);
    this.requestBytes = 0;
    if (!account.take(message.length)) throw account.requestError();
    this.requestBytes = message.length;
    const units = requestUnits + message.length / workUnitBytes;
    this.unitsLeft -= units;
    if (this.unitsLeft >= 0) return this.parseNow(message);
    // A handler pulls requests in a chain of promises, which would continue for as long as requests are buffered.
    this.unitsLeft = unitsPerTurn;
    return account.run(units + unitsPerTurn, () => {
      if (this.isEnded) throw this.context.aborted ?? callCanceled();
      return this.parseNow(message);
    });
  }

  private parseNow(message: Uint8Array): object | Promise<object> {
    if (message.length >= largeMessageBytes) return this.parseLarge(message);
    return this.admit(this.codec.decode(this.route, message, this.environment.decodeLimits));
  }

  private async parseLarge(message: Uint8Array): Promise<object> {
    const { environment, route, codec } = this;
    await environment.gate.gatekeeper?.beforeDecoding?.(route, this.context);
    const steps = codec.decodeInParts(route, message);
    return this.admit(
      steps === null
        ? codec.decode(route, message, environment.decodeLimits)
        : await runSteps(steps, this.environment.clock),
    );
  }

  private admit(request: object): object | Promise<object> {
    const passed = this.environment.gate.gatekeeper?.(this.route, request, this.context);
    return passed instanceof Promise ? passed.then(() => request) : request;
  }

  private succeed(): void {
    if (this.isEnded) return;
    this.finish(RpcCode.ok, ended);
    this.wire.end(null, RpcCode.ok, "");
  }

  private fail(error: unknown): void {
    if (this.isEnded) return;
    const status = streamStatusOf(this.environment, this.route.method.path, error);
    this.finish(status.code, status);
    this.wire.end(null, status.code, status.message);
  }

  private expire(): void {
    const reason = deadlineExceeded();
    this.context.abort(reason);
    this.fail(reason);
  }

  private finish(code: RpcCode, reason: Error): void {
    this.isEnded = true;
    this.environment.gate.streams.delete(this);
    this.cancelTimer?.();
    if (code !== RpcCode.ok) this.context.abort(reason);
    this.requests.fail(reason);
    this.onDrain();
    if (this.wire.bufferedBytes === 0) this.context.account.close();
    const durationMs = this.environment.clock.now() - this.startedAt;
    this.environment.observer.ended(this.route, code, durationMs, this.context.peer);
  }
}

type Waiter<T> = {
  readonly resolve: (result: IteratorResult<T, undefined>) => void;
  readonly reject: (error: unknown) => void;
};

/**
 * The requests of a bidirectional call, pulled by its handler one at a time. While the handler does not pull, the
 * stream is paused and flow control stops the client.
 */
class RequestQueue<T> implements AsyncIterableIterator<T, undefined> {
  private readonly source: MessageSource;
  private readonly codec: CallCodec;
  private readonly wire: Pick<CallWire, "pause" | "resume">;
  /** Decodes a message. An exception ends the call. */
  private readonly parse: (message: Uint8Array) => T | Promise<T>;
  private waiter: Waiter<T> | null = null;
  private isHalfClosed = false;
  private isStopped = false;
  private error: Error | null = null;

  constructor(
    source: MessageSource,
    codec: CallCodec,
    wire: Pick<CallWire, "pause" | "resume">,
    parse: (message: Uint8Array) => T | Promise<T>,
  ) {
    this.source = source;
    this.codec = codec;
    this.wire = wire;
    this.parse = parse;
  }

  /** Adds received bytes. @throws RpcError if they cannot be kept. */
  push(bytes: Uint8Array): void {
    if (this.error !== null) return;
    this.source.push(bytes);
    this.feed();
    if (this.source.heldBytes > waitingBytesMax && this.waiter === null) this.stop();
  }

  /** The client sends no more. */
  halfClose(): void {
    this.isHalfClosed = true;
    this.feed();
  }

  /** Ends it with an error: what waits is dropped, and the handler's next pull throws. */
  fail(error: Error): void {
    if (this.error !== null) return;
    this.error = error;
    this.source.clear();
    this.feed();
    // Further data is read and dropped, so that the stream can end.
    this.goOn();
  }

  next(): Promise<IteratorResult<T, undefined>> {
    if (this.waiter !== null) throw new Error("requests are pulled one at a time");
    return new Promise((resolve, reject) => {
      this.waiter = { resolve, reject };
      this.feed();
      if (this.waiter !== null) this.goOn();
    });
  }

  /** The handler stopped iterating, so further requests are dropped. */
  return(): Promise<IteratorResult<T, undefined>> {
    this.fail(unread);
    return Promise.resolve({ value: undefined, done: true });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /** Delivers the next request to the waiting consumer. */
  private feed(): void {
    const { waiter } = this;
    if (waiter === null) return;
    if (this.error !== null) {
      this.waiter = null;
      waiter.reject(this.error);
      return;
    }
    try {
      const message = this.source.next();
      if (message === null) {
        if (this.isHalfClosed) this.finish(waiter);
        return;
      }
      this.waiter = null;
      const value = this.parse(message);
      if (value instanceof Promise)
        value.then((done) => waiter.resolve({ value: done, done: false }), waiter.reject);
      else waiter.resolve({ value, done: false });
    } catch (error) {
      this.waiter = null;
      waiter.reject(error);
    }
  }

  private finish(waiter: Waiter<T>): void {
    this.waiter = null;
    if (this.source.heldBytes === 0) waiter.resolve({ value: undefined, done: true });
    else waiter.reject(this.codec.incomplete(this.source.heldBytes));
  }

  private stop(): void {
    if (this.isStopped) return;
    this.wire.pause();
    this.isStopped = true;
  }

  private goOn(): void {
    if (!this.isStopped) return;
    this.isStopped = false;
    this.wire.resume();
  }
}
