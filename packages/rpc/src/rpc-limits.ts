/**
 * The limits of an RPC server, each with its reason.
 */

/** The limits of an RPC server. Sizes are in bytes, times in milliseconds. */
export type RpcLimits = {
  /** Maximum size of a request message. As in etcd, the default is max-request-bytes plus 512 KiB of overhead. */
  readonly messageBytesMax: number;
  /** Maximum bytes of unfinished requests, over all calls. Used only by a server that is given no memory budget. */
  readonly bufferedRequestBytesMax: number;
  /** Maximum list elements in one request. An element of two bytes can decode to an object of a hundred. */
  readonly requestElementsMax: number;
  /** Flow-control windows for receiving, per stream and per connection. */
  readonly streamWindowBytes: number;
  readonly connectionWindowBytes: number;
  /** Maximum concurrent calls on one connection. The client queues any further calls. */
  readonly streamsPerConnectionMax: number;
  /** Maximum connections per listener. Further connections are closed at once. */
  readonly connectionsMax: number;
  /** Maximum size of a request's headers. A token can take several kilobytes. */
  readonly headerBytesMax: number;
  /** Timeout for the TLS handshake, and for the first bytes that identify the protocol. */
  readonly handshakeMs: number;
  /** Timeouts for the headers of an HTTP/1.1 request, and for a whole request. */
  readonly headersMs: number;
  readonly requestMs: number;
  /**
   * Idle timeout of HTTP/1.1 connections. It exceeds that of clients (5 minutes in Prometheus), so that a client does
   * not send a request on a connection that the server is just closing.
   */
  readonly idleHttp1Ms: number;
  /** Maximum size of a gateway request's body. */
  readonly gatewayBodyBytesMax: number;
  /** Buffered response bytes at which a stream's `write` returns false. */
  readonly sinkBytesMax: number;
  /** Burst and rate of stream resets above which a client is disconnected (rapid reset attack). */
  readonly streamResetsMax: number;
  readonly streamResetsPerSecond: number;
  /** Minimum interval between a client's pings, and the number of violations that are tolerated. */
  readonly keepaliveMinMs: number;
  readonly pingStrikesMax: number;
  /** Idle time before the server pings a client (0 disables pings), and the timeout for the response. */
  readonly keepaliveIntervalMs: number;
  readonly keepaliveTimeoutMs: number;
};

/** The default limits: etcd's where it has one, and otherwise sized for a machine with 1 GB of memory. */
export const rpcLimitsDefault: RpcLimits = {
  messageBytesMax: 1_572_864 + 512 * 1024,
  bufferedRequestBytesMax: 256 * 1024 * 1024,
  requestElementsMax: 131_072,
  streamWindowBytes: 1024 * 1024,
  connectionWindowBytes: 16 * 1024 * 1024,
  streamsPerConnectionMax: 10_000,
  connectionsMax: 10_000,
  headerBytesMax: 64 * 1024,
  handshakeMs: 10_000,
  headersMs: 10_000,
  requestMs: 60_000,
  idleHttp1Ms: 360_000,
  gatewayBodyBytesMax: 4 * 1024 * 1024,
  sinkBytesMax: 1024 * 1024,
  streamResetsMax: 10_000,
  streamResetsPerSecond: 1000,
  keepaliveMinMs: 5000,
  pingStrikesMax: 2,
  keepaliveIntervalMs: 7_200_000,
  keepaliveTimeoutMs: 20_000,
};
