/**
 * The public interface of `@quorate/transport`: the seam, its two implementations, and their options.
 */

export type { CancelTimer, Clock, WallClock } from "@quorate/foundation";
export { ByteWriter } from "@quorate/foundation/bytes";
export {
  formatAddress,
  isAddress,
  isAnyPort,
  isWildcard,
  parseAddress,
  parseListenAddress,
} from "./address.ts";
export {
  type CertificateRejection,
  peerCertificate,
  rejectedByAlert,
  rejectedCertificate,
  subjectOf,
} from "./certificates/certificate-rejection.ts";
export { type CertificateEnd, CredentialFiles, type Credentials } from "./certificates/credential-files.ts";
export { isForHost } from "./certificates/host-names.ts";
export { allowPartialChains } from "./certificates/partial-chains.ts";
export type { TlsOptions } from "./certificates/tls-identity.ts";
export { type RefusalCauseName } from "./connections/admission.ts";
export type { TransportEvent } from "./event.ts";
export { completeLimits, type TcpLimits, tcpLimitsDefault } from "./limits.ts";
export type { Envelope } from "./memory/memory-links.ts";
export { MemoryNetwork } from "./memory/memory-network.ts";
export { MemoryTransport, type MemoryTransportOptions } from "./memory/memory-transport.ts";
export { findOwnHost, resolveName } from "./names.ts";
export { makeNodeClock, nodeRandom, nodeWallClock } from "./node-seams.ts";
export { consumeSocket, nodeSockets, type Sockets } from "./sockets.ts";
export { Inquirer, type InquirerOptions, type InquiryResponse, type Tunnel } from "./tcp/inquiry.ts";
export { TcpTransport } from "./tcp/tcp-transport.ts";
export type {
  PeerStats,
  SnapshotOffer,
  SnapshotReader,
  SnapshotWriter,
  Transport,
  TransportHandlers,
} from "./transport.ts";
export { TransportError, WireError } from "./transport-error.ts";
export { ByteReader } from "./wire/byte-reader.ts";
export { parseHandshake } from "./wire/handshake.ts";
export { Lane, type LaneName, laneName } from "./wire/lane.ts";
export { decodeMessage, encodeMessage, messageBytes } from "./wire/message-codec.ts";
