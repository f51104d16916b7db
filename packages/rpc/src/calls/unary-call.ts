/**
 * A unary call, which is the hot path. The handler runs when the message is complete, without waiting for the
 * client's half-close.
 */

import { workUnitBytes } from "@quorate/budget";
import type { CancelTimer } from "@quorate/foundation";
import { narrowWindowBytes } from "../http2/session-limits.ts";
import { type CallCodec, type MessageSource, runSteps } from "./call-codec.ts";
import { type CallEnvironment, callCanceled, deadlineExceeded, statusOf } from "./call-environment.ts";
import type { TracedCall } from "./call-tracer.ts";
import type { CallReceiver, CallWire } from "./call-wire.ts";
import type { Decompress } from "./compression.ts";
import { LongResponse } from "./long-response.ts";
import { recycleFrame } from "./protobuf-codec.ts";
import type { RequestContext } from "./request-context.ts";
import { largeMessageBytes, type Route } from "./router.ts";
import { RpcCode } from "./rpc-error.ts";

/** A response with more rows than this, in bytes, is sent in pieces. */
const wholeBytesMax = 2 * 1024 * 1024;
/** The assumed length of a large request that does not announce it. */
const unannouncedBytes = 256 * 1024;

/** A unary route. */
type UnaryRoute = Extract<Route, { kind: "unary" }>;

/** One unary call. */
export class UnaryCall implements CallReceiver {
  private readonly environment: CallEnvironment;
  private readonly route: UnaryRoute;
  private readonly codec: CallCodec;
  private readonly context: RequestContext;
  private readonly wire: CallWire;
  private readonly decompress: Decompress | null;
  /** Created only if the request arrives in several chunks. */
  private source: MessageSource | null = null;
  private isStarted = false;
  private isEnded = false;
  private cancelTimer: CancelTimer | null = null;
  private traced: TracedCall | null = null;
  private sending: LongResponse | null = null;

  constructor(
    environment: CallEnvironment,
    route: UnaryRoute,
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
    this.decompress = decompress;
    environment.observer.started(route, context);
  }

  onBytes(bytes: Uint8Array): void {
    // A second message of a unary call is read and dropped, as in other servers.
    if (this.isStarted || this.isEnded) return;
    try {
      const message = this.nextMessage(bytes);
      this.announce(message);
      if (message === null) {
        this.armRequestLimit();
        return;
      }
      this.begin(message);
    } catch (error) {
      this.fail(error);
    }
  }

  onHalfClose(): void {
    if (this.isStarted || this.isEnded) return;
    const { nothing } = this.codec;
    const held = this.source?.heldBytes ?? 0;
    if (held > 0 || nothing === null) {
      this.fail(this.codec.incomplete(held));
      return;
    }
    try {
      this.begin(nothing);
    } catch (error) {
      this.fail(error);
    }
  }

  onDrain(): void {
    this.sending?.onDrain();
  }

  onClose(): void {
    if (!this.isEnded) {
      const reason = callCanceled();
      this.context.abort(reason);
      this.finish(reason.code);
    }
    this.sending?.onClose();
    this.context.account.close();
  }

  private nextMessage(bytes: Uint8Array): Uint8Array | null {
    if (this.source === null) {
      const only = this.codec.only(bytes, this.environment.frameLimits.messageBytesMax);
      if (only !== null) return only;
      this.source = this.codec.makeSource(
        this.environment.frameLimits,
        this.context.account,
        this.decompress,
      );
    }
    this.source.push(bytes);
    const message = this.source.next();
    if (message !== null) this.source.clear();
    return message;
  }

  /** Holds back the client of a large request until there is room. A complete one runs at once, and holds back those behind it. */
  private announce(message: Uint8Array | null): void {
    const { source, wire } = this;
    const bytes = message?.length ?? source?.announcedBytes ?? wire.announcedBytes ?? unannouncedBytes;
    if (bytes <= narrowWindowBytes || wire.holdBack === undefined) return;
    if (!this.context.account.expect(bytes, () => wire.holdBack?.(false))) wire.holdBack(true);
  }

  private begin(message: Uint8Array): void {
    this.cancelTimer?.();
    this.cancelTimer = null;
    this.isStarted = true;
    this.environment.observer.received(this.route, message.length);
    const { account } = this.context;
    if (!account.take(message.length)) throw account.requestError();
    const units = 1 + message.length / workUnitBytes;
    if (account.admit(units)) this.identify(message);
    else this.identifyLater(units, message);
  }

  private identifyLater(units: number, message: Uint8Array): void {
    this.armDeadline();
    const { account } = this.context;
    account
      .runLater(units, () => {
        // A decoded request can take many times the memory of its message.
        if (!account.affords("heavy", message.length)) throw account.requestError();
        this.identify(message);
      })
      .catch((error: unknown) => this.fail(error));
  }

  private identify(message: Uint8Array): void {
    const { gatekeeper } = this.environment.gate;
    const identified =
      message.length < largeMessageBytes ? undefined : gatekeeper?.beforeDecoding?.(this.route, this.context);
    if (!(identified instanceof Promise)) {
      this.decode(message);
      return;
    }
    this.armDeadline();
    identified
      .then(() => {
        if (!this.isEnded) this.decode(message);
      })
      .catch((error: unknown) => this.fail(error));
  }

  private decode(message: Uint8Array): void {
    const steps = this.codec.decodeInParts(this.route, message);
    if (steps === null) {
      this.run(this.codec.decode(this.route, message, this.environment.decodeLimits));
      return;
    }
    this.armDeadline();
    runSteps(steps, this.environment.clock)
      .then((request) => {
        if (!this.isEnded) this.run(request);
      })
      .catch((error: unknown) => this.fail(error));
  }

  private run(request: object): void {
    const { gate, tracer } = this.environment;
    if (tracer !== null) this.traced = tracer.begin(this.context);
    const { gatekeeper } = gate;
    const passed = gatekeeper?.(this.route, request, this.context);
    if (passed instanceof Promise) {
      this.armDeadline();
      passed.then(
        () => this.handle(request),
        (error: unknown) => this.fail(error),
      );
    } else {
      this.handle(request);
    }
  }

  /** Never throws, because it also runs as a promise callback. */
  private handle(request: object): void {
    if (this.isEnded) return;
    try {
      const { route, context, traced } = this;
      const response =
        traced === null
          ? route.handle(request, context)
          : traced.within(() => route.handle(request, context));
      if (response instanceof Promise) {
        this.armDeadline();
        response.then(
          (value: object) => this.succeed(value),
          (error: unknown) => this.fail(error),
        );
      } else {
        this.succeed(response);
      }
    } catch (error) {
      this.fail(error);
    }
  }

  private succeed(response: object): void {
    if (this.isEnded) return;
    let frame: Uint8Array;
    try {
      const { account } = this.context;
      const isLong = account.rowBytes > Math.min(wholeBytesMax, account.shares.responseBytes / 8);
      if (isLong && this.wire.writePiece !== undefined) {
        this.sendInPieces(response).catch((error: unknown) =>
          this.isEnded ? this.wire.abort?.() : this.fail(error),
        );
        return;
      }
      const steps = this.codec.encodeInParts(this.route, response);
      if (steps !== null) {
        runSteps(steps, this.environment.clock).then(
          (whole) => this.send(whole),
          (error: unknown) => this.fail(error),
        );
        return;
      }
      frame = this.codec.encode(this.route, response);
    } catch (error) {
      this.fail(error);
      return;
    }
    this.send(frame);
  }

  private async sendInPieces(response: object): Promise<void> {
    const { environment, route, wire } = this;
    const { account } = this.context;
    const pieces = await runSteps(this.codec.encodeInPieces(route, response), environment.clock);
    if (this.isEnded) return;
    const sending = new LongResponse(wire);
    this.sending = sending;
    this.finish(RpcCode.ok);
    const { rowMemory, rowBytes } = account;
    account.rowMemory = undefined;
    account.releaseBuilt();
    account.holdUnsent(rowBytes, sending);
    await sending.send(pieces, environment.clock);
    environment.observer.sent(route, sending.writtenBytes);
    this.sending = null;
    rowMemory?.recycle();
    wire.end(null, RpcCode.ok, "");
    account.close();
  }

  private send(frame: Uint8Array): void {
    if (this.isEnded) return;
    const { wire } = this;
    const { account } = this.context;
    this.finish(RpcCode.ok);
    this.environment.observer.sent(this.route, frame.length);
    account.rowMemory?.recycle();
    wire.end(frame, RpcCode.ok, "");
    if (wire.bufferedBytes === 0) {
      if (wire.copiesFrames === true) recycleFrame(frame);
      account.close();
      return;
    }
    // The whole frame stays in memory until its last byte is sent.
    account.releaseBuilt();
    account.holdUnsent(frame.length, wire);
  }

  private fail(error: unknown): void {
    if (this.isEnded) return;
    let status = statusOf(this.environment, this.route.method.path, error);
    if (this.isStarted && (status.code === RpcCode.deadlineExceeded || status.code === RpcCode.canceled))
      status = this.route.interruptedStatus ?? status;
    this.finish(status.code, status.message);
    this.context.account.close();
    this.wire.end(null, status.code, status.message);
  }

  private finish(code: RpcCode, message = ""): void {
    this.isEnded = true;
    this.source?.clear();
    this.context.account.leaveWindow();
    this.wire.holdBack?.(false);
    this.cancelTimer?.();
    const durationMs = this.environment.clock.now() - this.context.account.openedAtMs;
    const { environment, route, context, traced } = this;
    if (traced === null) {
      environment.observer.ended(route, code, durationMs, context.peer);
      return;
    }
    // Run inside the trace, so that log lines carry its ID.
    traced.within(() => environment.observer.ended(route, code, durationMs, context.peer));
    traced.end(code, message);
  }

  /** Times out a client that stalls within its request, which releases its buffered bytes. */
  private armRequestLimit(): void {
    if (this.cancelTimer !== null) return;
    const { requestMs } = this.environment;
    const { timeoutMs } = this.context;
    this.cancelTimer = this.environment.clock.setTimer(
      () => this.expire(),
      timeoutMs === null ? requestMs : Math.min(timeoutMs, requestMs),
    );
  }

  private expire(): void {
    const reason = deadlineExceeded();
    this.context.abort(reason);
    this.fail(reason);
  }

  /** Called only when the call has to wait: one that completes at once needs no timer. */
  private armDeadline(): void {
    if (this.cancelTimer !== null || this.context.timeoutMs === null) return;
    this.cancelTimer = this.environment.clock.setTimer(() => this.expire(), this.context.timeoutMs);
  }
}
