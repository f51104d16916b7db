/**
 * The `Connection` seam on a {@link Channel}, which takes the place of `@grpc/grpc-js`: the link to an embedded member's
 * thread, or a simulated socket. Not published.
 */

import { decode, encode, type Method, RpcCode } from "@quorate/etcd-api";
import { type Clock, setDeadline } from "@quorate/foundation";
import { ClientError } from "../client-error.ts";
import { ShortLivedSet } from "../short-lived.ts";
import { withinText } from "./call-failure.ts";
import type {
  CallLimits,
  CallMetadata,
  Connection,
  DuplexStream,
  OpenStream,
  StreamListener,
} from "./connection.ts";
import { statusError } from "./status.ts";

/** Receives the responses and the status of one call, never from inside the method that starts it. */
export type CallListener = { onMessage(bytes: Uint8Array): void; onStatus(code: number, text: string): void };

/** A call in progress. */
export type ChannelCall = {
  send(message: Uint8Array): void;
  /** Closes the request stream. */
  end(): void;
  /** Resets the stream. The listener is not called again. */
  cancel(): void;
  /** While paused, the call grants the server no more flow-control window. */
  setPaused(isPaused: boolean): void;
};

/** Carries the calls of one TCP connection. When it closes, they end with UNAVAILABLE. */
export type Channel = {
  /** False once the connection is closing or closed. */
  readonly acceptsCalls: boolean;
  /** `headers` alternates names and values. A `request` is the call's only one, and closes its request stream. */
  start(
    path: string,
    headers: readonly string[],
    request: Uint8Array | null,
    listener: CallListener,
  ): ChannelCall;
  close(): void;
};

/** Receives the state of a channel, never from inside the call that opens it. */
export type ChannelListener = { onReady(): void; onClosed(reason: string): void };

/** What a connection needs from its process. */
export type ConnectionOptions = {
  readonly clock: Clock;
  /** Begins to connect. */
  readonly openChannel: (listener: ChannelListener) => Channel;
  /** For an embedded member: why its cluster is unavailable; empty if it is not. */
  readonly describeOutage?: () => string;
};

/** After a failed attempt the library rejects calls at once for about this long. */
const reconnectMs = 100;
/** The library gives up an attempt to connect after this long. */
const connectTimeoutMs = 20_000;
/** A channel must not reuse the memory of a message of this size. */
const uncopiedBytesMin = 1024 * 1024;

/** A connection that opens a new channel whenever it has none. */
export class ChannelConnection implements Connection {
  private readonly url: string;
  private readonly options: ConnectionOptions;
  private readonly channels = new Set<Channel>();
  private channel: Channel | null = null;
  /** Resolves with the reason for a failure, or null. */
  private attempt: Promise<string | null> | null = null;
  private cancelReconnect: () => void = () => undefined;
  /** Ends each call in progress when the client is closed. */
  private readonly calls = new ShortLivedSet<() => void>();
  private isClosed = false;

  constructor(url: string, options: ConnectionOptions) {
    this.url = url;
    this.options = options;
  }

  async ready(limits: CallLimits): Promise<void> {
    const { url: endpoint } = this;
    if (this.isClosed) throw new ClientError("closed", "the client is closed");
    if (this.channel?.acceptsCalls === true) return;
    const attempt = (this.attempt ??= this.connect());
    const { promise, resolve, reject } = Promise.withResolvers<string | null>();
    const release = this.limit(limits, (reason) => {
      if (reason === "timeout") resolve(`no response ${withinText(limits.timeoutMs)}`);
      else reject(new ClientError(reason, `${reason} while connecting`, { endpoint }));
    });
    void attempt.then(resolve);
    const failure = await promise.finally(release);
    if (failure !== null)
      throw new ClientError("unavailable", `no connection to ${endpoint}: ${failure}`, {
        endpoint,
        isTransient: true,
      });
  }

  unary<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    message: Buffer,
    metadata: CallMetadata,
    limits: CallLimits,
  ): Promise<Response> {
    const headers = headersOf(metadata);
    if (Number.isFinite(limits.timeoutMs))
      headers.push("grpc-timeout", `${Math.min(99_999_999, Math.max(1, Math.ceil(limits.timeoutMs)))}m`);
    const { promise, resolve, reject } = Promise.withResolvers<Response>();
    let response: Response | null = null;
    const call = this.start(method.path, headers, message, {
      onMessage: (bytes) => {
        // The values are views of the message. A copy keeps them from holding on to a larger buffer.
        const { buffer, byteOffset, length } = bytes;
        const isCopied = length < uncopiedBytesMin || 2 * length < buffer.byteLength;
        response = decode(
          method.response,
          isCopied ? new Uint8Array(bytes) : new Uint8Array(buffer, byteOffset, length),
        );
      },
      onStatus: (code, text) => {
        release();
        if (code === 0 && response !== null) resolve(response);
        else reject(this.errorOf(code, text));
      },
    });
    const release = this.limit(limits, (reason) => {
      release();
      call.cancel();
      reject(this.interrupted(method.name, reason));
    });
    return promise;
  }

  open<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    metadata: CallMetadata,
    listener: StreamListener<Response>,
  ): OpenStream<Request> {
    if (this.isClosed) throw new ClientError("closed", "the client is closed");
    const call = this.start(method.path, headersOf(metadata), null, {
      onMessage: (bytes) => listener.onMessage(decode(method.response, new Uint8Array(bytes))),
      onStatus: (code, text) => {
        this.calls.delete(cancel);
        listener.onEnd(code === 0 ? null : this.errorOf(code, text));
      },
    });
    const cancel = (): void => {
      this.calls.delete(cancel);
      call.cancel();
    };
    this.calls.add(cancel);
    return { send: (request) => call.send(encode(method.request, request)), cancel };
  }

  async *serverStream<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    message: Buffer,
    metadata: CallMetadata,
    signal: AbortSignal | null,
  ): AsyncGenerator<Response, void, undefined> {
    yield* this.pull(method, metadata, message, signal).responses;
  }

  duplex<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    metadata: CallMetadata,
    signal: AbortSignal | null,
  ): DuplexStream<Request, Response> {
    const { call, responses, cancel } = this.pull(method, metadata, null, signal);
    return {
      send: (request) => call.send(encode(method.request, request)),
      end: () => call.end(),
      cancel,
      [Symbol.asyncIterator]: () => responses,
    };
  }

  close(): void {
    this.isClosed = true;
    this.cancelReconnect();
    for (const end of this.calls) end();
    for (const channel of this.channels) channel.close();
  }

  private connect(): Promise<string | null> {
    const { openChannel, clock } = this.options;
    const { promise, resolve } = Promise.withResolvers<string | null>();
    const cancelTimer = setDeadline(clock, () => channel.close(), connectTimeoutMs);
    let isConnecting = true;
    const channel = openChannel({
      onReady: () => {
        if (!isConnecting) return;
        isConnecting = false;
        cancelTimer();
        this.channel = channel;
        this.attempt = null;
        resolve(null);
      },
      onClosed: (reason) => {
        this.channels.delete(channel);
        if (!isConnecting) return;
        cancelTimer();
        resolve(reason);
        if (this.isClosed) return;
        this.cancelReconnect = clock.setTimer(() => {
          this.attempt = null;
        }, reconnectMs);
      },
    });
    this.channels.add(channel);
    return promise;
  }

  private start(
    path: string,
    headers: readonly string[],
    request: Uint8Array | null,
    listener: CallListener,
  ): ChannelCall {
    if (this.channel?.acceptsCalls === true) return this.channel.start(path, headers, request, listener);
    const cancel = this.options.clock.setTimer(
      () => listener.onStatus(RpcCode.unavailable, "No connection established"),
      0,
    );
    return { send: ignore, end: ignore, setPaused: ignore, cancel };
  }

  /** Starts a call whose responses are read at the caller's pace. An interruption fails it if it has a `request`, and otherwise ends it. */
  private pull<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    metadata: CallMetadata,
    request: Uint8Array | null,
    signal: AbortSignal | null,
  ) {
    const queue: Uint8Array[] = [];
    let outcome: { readonly error: ClientError | null } | null = null;
    let wake = ignore;
    const finish = (error: ClientError | null): void => {
      outcome ??= { error };
      wake();
    };
    const call = this.start(method.path, headersOf(metadata), request, {
      onMessage: (bytes) => {
        call.setPaused(queue.push(bytes) > 1);
        wake();
      },
      onStatus: (code, text) => finish(code === 0 ? null : this.errorOf(code, text)),
    });
    const cancel = (error: ClientError | null = null): void => {
      call.cancel();
      queue.length = 0;
      finish(error);
    };
    const release = this.limit({ timeoutMs: Number.POSITIVE_INFINITY, signal }, (reason) =>
      cancel(request === null ? null : this.interrupted(method.name, reason)),
    );
    async function* read(): AsyncGenerator<Response, void, undefined> {
      try {
        for (;;) {
          const bytes = queue.shift();
          call.setPaused(queue.length > 1);
          if (bytes !== undefined) yield decode(method.response, new Uint8Array(bytes));
          else if (outcome === null) {
            await new Promise<void>((resolve) => {
              wake = resolve;
            });
          } else if (outcome.error === null) return;
          else throw outcome.error;
        }
      } finally {
        release();
        call.cancel();
      }
    }
    return { call, responses: read(), cancel: () => cancel() };
  }

  /** Calls back when the time is up, the signal is aborted or the client is closed. Returns a function that stops watching. */
  private limit({ timeoutMs, signal }: CallLimits, onEnd: (reason: Interruption) => void): () => void {
    const abort = (): void => onEnd("canceled");
    const close = (): void => onEnd("closed");
    const cancelTimer = Number.isFinite(timeoutMs)
      ? setDeadline(this.options.clock, () => onEnd("timeout"), timeoutMs)
      : ignore;
    if (signal?.aborted === true) void Promise.resolve().then(abort);
    if (this.isClosed) void Promise.resolve().then(close);
    signal?.addEventListener("abort", abort);
    this.calls.add(close);
    return () => {
      cancelTimer();
      signal?.removeEventListener("abort", abort);
      this.calls.delete(close);
    };
  }

  private errorOf(code: number, text: string): ClientError {
    return statusError(code, text, this.url, this.options.describeOutage?.());
  }

  private interrupted(method: string, reason: Interruption): ClientError {
    const details = { outcome: "unknown", endpoint: this.url, isTransient: reason === "timeout" } as const;
    return new ClientError(reason, `${method}: ${reason} (${this.url})`, details);
  }
}

type Interruption = "timeout" | "canceled" | "closed";

function headersOf(metadata: CallMetadata): string[] {
  const headers: string[] = [];
  for (const name of Object.keys(metadata)) headers.push(name, metadata[name] as string);
  return headers;
}

function ignore(): void {}
