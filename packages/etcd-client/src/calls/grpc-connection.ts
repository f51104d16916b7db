/**
 * The `Connection` seam on `@grpc/grpc-js`.
 */

import { isIP } from "node:net";
import { checkServerIdentity, createSecureContext, type PeerCertificate } from "node:tls";
import {
  type ChannelCredentials,
  Client,
  connectivityState,
  credentials,
  status as grpcStatus,
  Metadata,
  type ServiceError,
} from "@grpc/grpc-js";
import { decode, type Method } from "@quorate/etcd-api";
import { type Deadline, setDeadline, timerMsMax, withDeadline } from "@quorate/foundation";
import { placeholderServerName } from "@quorate/foundation/server-name";
import { systemClock } from "@quorate/foundation/system-clock";
import { ClientError, closedError } from "../client-error.ts";
import type { EndpointAddress, Settings } from "../settings.ts";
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
import { canceledError, encodeToBuffer } from "./endpoint.ts";
import { statusError } from "./status.ts";

const messageBytesMax = 2 ** 31 - 1;
/** Calls make at most one extra connection attempt in this time to an endpoint that refuses connections. */
const redialEveryMs = 100;

/** Creates a gRPC connection to one member, which is established on first use. */
export function newGrpcConnection(address: EndpointAddress, settings: Settings): Connection {
  return new GrpcConnection(address, settings);
}

class GrpcConnection implements Connection {
  private readonly url: string;
  private readonly address: EndpointAddress;
  private client: Client;
  private createdAtMs: number;
  private readonly settings: Settings;
  /** Functions that end the calls in flight, which closing the gRPC client does not do. */
  private readonly enders = new ShortLivedSet<() => void>();
  private isClosed = false;

  constructor(address: EndpointAddress, settings: Settings) {
    this.url = address.url;
    this.address = address;
    this.settings = settings;
    this.client = createGrpcClient(address, settings);
    this.createdAtMs = settings.clock.now();
  }

  /**
   * Resolves when there is a connection: what fails before has not been sent. Throws ClientError `unavailable`, `timeout`,
   * `canceled` or `closed`, all refused.
   */
  async ready(limits: CallLimits): Promise<void> {
    if (!this.isReady(limits))
      await withDeadline(this.settings.clock, limits.timeoutMs, (deadline) => this.connect(limits, deadline));
  }

  private isReady({ signal }: CallLimits): boolean {
    if (this.isClosed) throw closedError();
    if (signal?.aborted) throw canceledError(signal, this.url);
    return this.state() === connectivityState.READY;
  }

  /** Also makes an idle connection connect. */
  private state(): connectivityState {
    return this.client.getChannel().getConnectivityState(true);
  }

  private async connect(limits: CallLimits, deadline: Deadline): Promise<void> {
    const { timeoutMs, signal } = limits;
    const firstClient = this.client;
    while (!this.isReady(limits)) {
      const state = this.state();
      if (state === connectivityState.TRANSIENT_FAILURE) {
        const { client } = this;
        const error = await this.connectionError();
        if (client !== this.client || (client === firstClient && this.redialAfter(error))) continue;
        throw error;
      }
      const leftMs = deadline.leftMs();
      if (leftMs <= 0) {
        const text = `no connection to ${this.url} ${withinText(timeoutMs)}`;
        const remedy = "check the address and the network";
        throw new ClientError("unavailable", text, { endpoint: this.url, remedy, isTransient: true });
      }
      await this.stateChange(state, leftMs, signal);
    }
  }

  /** Makes a unary call with an encoded request. Throws ClientError. */
  unary<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    message: Buffer,
    metadata: CallMetadata,
    limits: CallLimits,
  ): Promise<Response> {
    const { timeoutMs, signal } = limits;
    if (this.isClosed) return Promise.reject(closedError());
    if (signal?.aborted) return Promise.reject(canceledError(signal, this.url));
    const headers = toMetadata(metadata);
    if (Number.isFinite(timeoutMs)) headers.set("grpc-timeout", timeoutText(timeoutMs));
    return new Promise((resolve, reject) => {
      const call = this.client.makeUnaryRequest(
        method.path,
        same,
        same,
        message,
        headers,
        {},
        (error, bytes) => {
          finish();
          if (error !== null) reject(this.failure(error));
          else if (bytes === undefined)
            reject(new ClientError("internal", `${method.name} returned an empty response`));
          else settle(() => this.read(method, bytes), resolve, reject);
        },
      );
      const cancelTimer = Number.isFinite(timeoutMs)
        ? setDeadline(this.settings.clock, () => end(timeoutError(method, timeoutMs, this.url)), timeoutMs)
        : null;
      const abort = (): void => end(canceledError(signal, this.url, "unknown"));
      const close = (): void => end(closedDuringCall());
      const finish = (): void => {
        cancelTimer?.();
        this.enders.delete(close);
        signal?.removeEventListener("abort", abort);
      };
      const end = (error: ClientError): void => {
        finish();
        reject(error);
        cancelCall(call);
      };
      this.enders.add(close);
      signal?.addEventListener("abort", abort);
    });
  }

  /** Opens a stream both ways. Throws ClientError `closed`; other failures come through the listener. */
  open<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    metadata: CallMetadata,
    listener: StreamListener<Response>,
  ): OpenStream<Request> {
    if (this.isClosed) throw closedError();
    const call = this.client.makeBidiStreamRequest(method.path, same, same, toMetadata(metadata), {});
    let isOpen = true;
    const stop = (): void => {
      isOpen = false;
      this.enders.delete(stop);
      cancelCall(call);
    };
    const end = (error: ClientError | null): void => {
      if (!isOpen) return;
      stop();
      listener.onEnd(error);
    };
    this.enders.add(stop);
    call.on("error", (error: Error) => {
      if (isOpen) end(this.failure(error));
    });
    call.on("end", () => end(null));
    call.on("data", (bytes: Buffer) => {
      if (!isOpen) return;
      settle(
        () => this.read(method, bytes),
        (response) => listener.onMessage(response),
        (error) => end(error),
      );
    });
    return {
      send: (request) => {
        if (isOpen) call.write(encodeToBuffer(method, request));
      },
      cancel: stop,
    };
  }

  /** Yields the responses of a server stream, with backpressure. Throws ClientError. */
  async *serverStream<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    message: Buffer,
    metadata: CallMetadata,
    signal: AbortSignal | null,
  ): AsyncGenerator<Response, void, undefined> {
    if (this.isClosed) throw closedError();
    if (signal?.aborted) throw canceledError(signal, this.url);
    const call = this.client.makeServerStreamRequest(
      method.path,
      same,
      same,
      message,
      toMetadata(metadata),
      {},
    );
    // Without a listener an error after the loop was left would end the process.
    call.on("error", ignore);
    const abort = (): void => cancelCall(call);
    this.enders.add(abort);
    signal?.addEventListener("abort", abort);
    try {
      for await (const bytes of call as AsyncIterable<Buffer>) yield this.read(method, bytes);
    } catch (cause) {
      if (signal?.aborted) throw canceledError(signal, this.url, "unknown");
      throw cause instanceof ClientError ? cause : this.failure(cause as Error);
    } finally {
      this.enders.delete(abort);
      signal?.removeEventListener("abort", abort);
      cancelCall(call);
    }
  }

  /** A stream both ways, for who wants to see every message. Throws ClientError `closed`. */
  duplex<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    metadata: CallMetadata,
    signal: AbortSignal | null,
  ): DuplexStream<Request, Response> {
    if (this.isClosed) throw closedError();
    const call = this.client.makeBidiStreamRequest(method.path, same, same, toMetadata(metadata), {});
    call.on("error", ignore);
    let isOpen = true;
    const cancel = (): void => {
      isOpen = false;
      this.enders.delete(cancel);
      signal?.removeEventListener("abort", cancel);
      cancelCall(call);
    };
    this.enders.add(cancel);
    signal?.addEventListener("abort", cancel);
    if (signal?.aborted) cancel();
    const read = (bytes: Buffer): Response => this.read(method, bytes);
    const failure = (cause: unknown): ClientError =>
      cause instanceof ClientError ? cause : this.failure(cause as Error);
    return {
      send: (request) => {
        if (isOpen) call.write(encodeToBuffer(method, request));
      },
      end: () => {
        if (isOpen) call.end();
      },
      cancel,
      async *[Symbol.asyncIterator]() {
        try {
          for await (const bytes of call as AsyncIterable<Buffer>) yield read(bytes);
        } catch (cause) {
          if (isOpen) throw failure(cause);
        } finally {
          cancel();
        }
      },
    };
  }

  /** Ends the connection and all calls over it. */
  close(): void {
    this.isClosed = true;
    for (const end of this.enders) end();
    this.client.close();
  }

  /** Decodes a copy of the message, so that retained fields do not keep the network buffer alive. */
  private read<Response extends object>(
    method: Method<object, Response> | Method<never, Response>,
    bytes: Buffer,
  ): Response {
    try {
      return decode(method.response, new Uint8Array(bytes));
    } catch (cause) {
      const text = `the response to ${method.name} cannot be read`;
      throw new ClientError("internal", text, { outcome: "unknown", endpoint: this.url, cause });
    }
  }

  /** The library also raises errors of Node's streams, which have no status: the stream is broken then. */
  private failure(error: Error & Partial<ServiceError>): ClientError {
    if (this.isClosed) return closedDuringCall();
    const { code = grpcStatus.UNAVAILABLE, details = error.message } = error;
    return statusError(typeof code === "number" ? code : grpcStatus.UNAVAILABLE, details, this.url);
  }

  /**
   * The library reports its last failure until its backoff of up to a second is over, even if the server has restarted meanwhile. A
   * refused connection costs the server nothing, so a new library client tries at once. Returns whether it does.
   */
  private redialAfter({ message }: ClientError): boolean {
    const nowMs = this.settings.clock.now();
    if (this.isClosed || !message.includes("ECONNREFUSED") || nowMs - this.createdAtMs < redialEveryMs)
      return false;
    // Calls on a connection that is draining continue.
    this.client.close();
    this.client = createGrpcClient(this.address, this.settings);
    this.createdAtMs = nowMs;
    return true;
  }

  /** The reason why the connection failed. gRPC reports it only as the error of a call, which is not sent. */
  private connectionError(): Promise<ClientError> {
    return new Promise((resolve) => {
      const probe = this.client.makeUnaryRequest(
        "/grpc.health.v1.Health/Check",
        same,
        same,
        Buffer.alloc(0),
        new Metadata(),
        {},
        (error) => {
          cancelTimer();
          const text = error?.details ?? "";
          const known = text.startsWith("No connection") || text.startsWith("Name resolution") ? text : "";
          const last = /Last error: (?:Error: )?(.+?)(?: \(\d{4}-[^)]*\))?\. Resolution note/s.exec(
            known,
          )?.[1];
          const why = (last ?? known).replaceAll(/\s+/g, " ");
          const message = `no connection to ${this.url}${why === "" ? "" : `: ${why}`}`;
          const remedy = "check the address and that the server runs";
          resolve(new ClientError("unavailable", message, { endpoint: this.url, remedy, isTransient: true }));
        },
      );
      const cancelTimer = setDeadline(
        this.settings.clock,
        () => cancelCall(probe),
        this.settings.dialTimeoutMs,
      );
    });
  }

  /** Resolves when the connection has another state, when the time is over, or the signal is aborted. */
  private stateChange(
    state: connectivityState,
    timeoutMs: number,
    signal: AbortSignal | null,
  ): Promise<void> {
    return new Promise((resolve) => {
      const finish = (): void => {
        cancelTimer();
        signal?.removeEventListener("abort", finish);
        resolve();
      };
      const cancelTimer = setDeadline(this.settings.clock, finish, timeoutMs);
      signal?.addEventListener("abort", finish);
      // No limit of the library's own, for that would be a timer that cannot be taken back.
      this.client.getChannel().watchConnectivityState(state, Infinity, finish);
    });
  }
}

/**
 * The library starts a call's HTTP/2 stream a few microtasks after the call, even if the call was cancelled in between. That
 * stream would stay open on the server and keep this process alive, so the call is cancelled once more.
 */
function cancelCall(call: { cancel(): void }): void {
  call.cancel();
  systemClock.defer(() => call.cancel());
}

function createGrpcClient(address: EndpointAddress, settings: Settings): Client {
  const expectedIp = expectedIpOf(address, settings);
  return new Client(address.target, channelCredentials(address, settings, expectedIp), {
    "grpc.use_local_subchannel_pool": 1,
    "grpc.enable_http_proxy": 0,
    "grpc.service_config_disable_resolution": 1,
    "grpc.enable_channelz": 0,
    "grpc.initial_reconnect_backoff_ms": 100,
    "grpc.max_reconnect_backoff_ms": 1_000,
    "grpc.keepalive_time_ms": Math.min(settings.keepaliveTimeMs, timerMsMax),
    "grpc.keepalive_timeout_ms": Math.min(settings.keepaliveTimeoutMs, timerMsMax),
    "grpc.max_receive_message_length": messageBytesMax,
    "grpc.max_send_message_length": messageBytesMax,
    ...(settings.tls?.serverName === undefined
      ? {}
      : {
          "grpc.ssl_target_name_override": settings.tls.serverName,
          "grpc.default_authority": settings.tls.serverName,
        }),
    ...(expectedIp === null ? {} : { "grpc.ssl_target_name_override": placeholderServerName }),
  });
}

/** The IP address that the server's certificate must name; null without TLS, or if it must name a host. */
function expectedIpOf({ isSecure, target }: EndpointAddress, { tls }: Settings): string | null {
  const name = tls?.serverName ?? /^dns:\[?([^\]]+)\]?:\d+$/.exec(target)?.[1] ?? "";
  return isSecure && isIP(name) !== 0 ? name : null;
}

function toMetadata(fields: CallMetadata): Metadata {
  const metadata = new Metadata();
  for (const [name, value] of Object.entries(fields)) metadata.set(name, value);
  return metadata;
}

function closedDuringCall(): ClientError {
  return new ClientError("closed", "the client was closed during the call", { outcome: "unknown" });
}

function timeoutError(method: { readonly name: string }, timeoutMs: number, endpoint: string): ClientError {
  const text = `${method.name} got no response ${withinText(timeoutMs)} (${endpoint})`;
  return new ClientError("timeout", text, { outcome: "unknown", endpoint, isTransient: true });
}

function channelCredentials(
  { isSecure, prepare }: EndpointAddress,
  { tls }: Settings,
  expectedIp: string | null,
): ChannelCredentials {
  if (!isSecure) return prepare === undefined ? credentials.createInsecure() : preparedBy(prepare);
  const verify = {
    ...(tls?.isServerUnchecked === true && { rejectUnauthorized: false }),
    ...(expectedIp !== null && {
      checkServerIdentity: (_name: string, certificate: PeerCertificate) =>
        checkServerIdentity(expectedIp, certificate),
    }),
  };
  const [ca, key, cert] = [pem(tls?.ca), pem(tls?.key), pem(tls?.certificate)];
  if (ca === null || (key === null) !== (cert === null)) return credentials.createSsl(ca, key, cert, verify);
  // As in Go, an intermediate CA is trusted without its root. The library has no option for that.
  const context = createSecureContext({
    ...{ ca, key: key ?? undefined, cert: cert ?? undefined, allowPartialTrustChain: true },
    ciphers: process.env["GRPC_SSL_CIPHER_SUITES"],
  });
  return credentials.createFromSecureContext(context, verify);
}

/** The library's only hook between a new socket and HTTP/2 is the one in which it sets up TLS. */
function preparedBy(prepare: NonNullable<EndpointAddress["prepare"]>): ChannelCredentials {
  const plain = credentials.createInsecure();
  const hook = "_createSecureConnector";
  const createConnector = plain[hook].bind(plain);
  plain[hook] = (...args) => ({
    ...createConnector(...args),
    connect: (socket) => prepare(socket).then(() => ({ socket, secure: false })),
  });
  return plain;
}

function pem(text: string | Uint8Array | undefined): Buffer | null {
  return text === undefined ? null : Buffer.from(text);
}

function settle<T>(make: () => T, resolve: (value: T) => void, reject: (error: ClientError) => void): void {
  let value: T;
  try {
    value = make();
  } catch (error) {
    reject(error as ClientError);
    return;
  }
  resolve(value);
}

function same(bytes: Buffer): Buffer {
  return bytes;
}

function ignore(): void {}

/** Units of `grpc-timeout`, the finest first. */
const units = [
  ["m", 1],
  ["S", 1000],
  ["M", 60_000],
  ["H", 3_600_000],
] as const;

/** The protocol's bound: eight digits. In milliseconds that is a little over a day. */
const valueMax = 99_999_999;

/** Milliseconds as the header `grpc-timeout` has them: in the finest unit that they fit into, rounded up. */
export function timeoutText(timeoutMs: number): string {
  for (const [unit, unitMs] of units) {
    const value = Math.max(1, Math.ceil(timeoutMs / unitMs));
    if (value <= valueMax) return `${value}${unit}`;
  }
  return `${valueMax}H`;
}
