/**
 * The public interface of `@quorate/transport`: the seam, its two implementations, and their options.
 */

export { ByteWriter } from "@quorate/bytes";
export type { CancelTimer, Clock, WallClock } from "@quorate/foundation";
export {
  formatAddress,
  type HostPort,
  isAddress,
  isAnyPort,
  isLoopback,
  isWildcard,
  parseAddress,
  parseListenAddress,
} from "./address.ts";
export { isForHost } from "./certificates/certificate-fields.ts";
export type { SelfSigned } from "./certificates/certificate-maker.ts";
export {
  type CertificateRejection,
  peerCertificate,
  rejectedByAlert,
  rejectedCertificate,
  subjectOf,
} from "./certificates/certificate-rejection.ts";
export { type CertificateEnd, CredentialFiles, type Credentials } from "./certificates/credential-files.ts";
export { allowPartialChains } from "./certificates/partial-chains.ts";
export type { TlsOptions } from "./certificates/tls-identity.ts";
export { RefusalCause, type RefusalCauseName, remedyOf } from "./connections/admission.ts";
export type {
  Direction,
  DisconnectCause,
  SnapshotBegin,
  SnapshotEnd,
  TransportEvent,
  TransportEventSink,
} from "./event.ts";
export { completeLimits, type QueueLimits, type TcpLimits, tcpLimitsDefault } from "./limits.ts";
export { RoundTrip } from "./measurement.ts";
export type { Envelope, EnvelopeKind } from "./memory/memory-links.ts";
export {
  type DropOptions,
  MemoryNetwork,
  type MemoryNetworkOptions,
} from "./memory/memory-network.ts";
export { MemoryTransport, type MemoryTransportOptions } from "./memory/memory-transport.ts";
export { findOwnHost, resolveName } from "./names.ts";
export { makeNodeClock, type NodeClock, nodeRandom, nodeWallClock } from "./node-seams.ts";
export { RateLimit } from "./snapshots/rate-limit.ts";
export { consumeSocket, nodeSockets, type Sockets } from "./sockets.ts";
export { Inquirer, type InquirerOptions, type InquiryResponse, type Tunnel } from "./tcp/inquiry.ts";
export { isPortOpen } from "./tcp/port-probe.ts";
export { TcpTransport, type TcpTransportOptions } from "./tcp/tcp-transport.ts";
export type {
  PeerAddresses,
  PeerStats,
  QueueStats,
  RequestOptions,
  SnapshotOffer,
  SnapshotReader,
  SnapshotSink,
  SnapshotSource,
  SnapshotWriter,
  Transport,
  TransportHandlers,
} from "./transport.ts";
export { TransportError, type TransportErrorCode, WireError, type WireFault } from "./transport-error.ts";
export { ByteReader } from "./wire/byte-reader.ts";
export {
  parseHandshake,
  protocolVersions,
  type VersionRange,
} from "./wire/handshake.ts";
export { Lane, type LaneName, laneName, laneOf } from "./wire/lane.ts";
export { decodeMessage, encodeMessage, messageBytes, messageCodecVersion } from "./wire/message-codec.ts";
