/**
 * The dependencies shared by all parts of one member's TCP transport.
 */

import type { Clock, WallClock } from "@quorate/foundation";
import type { NodeId, Random } from "@quorate/raft";
import type { LinkSecurity } from "../certificates/link-security.ts";
import type { TransportEventSink } from "../event.ts";
import type { TcpLimits } from "../limits.ts";
import type { Sockets } from "../sockets.ts";
import type { VersionRange } from "../wire/handshake.ts";
import type { MachineCheck } from "./admission.ts";

/** Identity, seams and limits of a member. */
export type Environment = {
  readonly self: NodeId;
  readonly clusterId: bigint;
  readonly machine?: MachineCheck | undefined;
  readonly incarnation: number;
  readonly versions: VersionRange;
  readonly limits: TcpLimits;
  readonly clock: Clock;
  readonly wallNow: WallClock;
  readonly random: Random;
  readonly sockets: Sockets;
  readonly tls: LinkSecurity | null;
  readonly emit: TransportEventSink;
  /** The addresses that this member advertises in handshakes. */
  advertised: readonly string[];
  /** Clusters that this one replaced; their members are rejected with that reason. */
  readonly formerClusters: Set<bigint>;
  /** For each peer to which a dial timed out: the factor for the timeouts of the next dial, on any lane. */
  readonly timeoutFactors: Map<NodeId, number>;
  /** For each peer that has an admitted connection to this member: the IP address from which it has dialed. */
  readonly sourceIps: Map<NodeId, string>;
};
