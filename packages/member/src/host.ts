/**
 * The Host seam: everything that a member takes from its machine. The simulator replaces it as a whole.
 */

import type { WallClock } from "@quorate/foundation";
import { platformProblem } from "@quorate/foundation/platform-problems";
import type { Random } from "@quorate/raft";
import { type HostDisk, type LogStoreOptions, NodeDisk } from "@quorate/storage";
import { makeNodeClock, nodeRandom, nodeSockets, nodeWallClock, type Sockets } from "@quorate/transport";
import type { MemberClock } from "./clock.ts";
import type { ResolveName } from "./peer-discovery/discovery.ts";

/** The network, disk, clocks and random source of one process. TLS always uses Node's sockets and files. @internal */
export type Host = {
  readonly sockets: Sockets;
  readonly disk: HostDisk;
  readonly clock: MemberClock;
  readonly wallNow: WallClock;
  readonly random: Random;
  /** Default: the system's resolver. */
  readonly resolveName?: ResolveName;
  /** Whether only members can reach these sockets, as in a simulation, so that joining needs no credentials. */
  readonly isNetworkTrusted?: boolean;
  /** Replaces the defaults of every log on this host, such as the segment size. */
  readonly logOptions?: Omit<LogStoreOptions, "identity" | "now" | "events">;
};

/** The real machine. @throws Error that names the remedy, if this process cannot run a member */
export function makeNodeHost(): Host {
  const problem = platformProblem({ syncs: true, scopes: ["net"] });
  if (problem !== null) throw new Error(problem);
  return {
    sockets: nodeSockets,
    disk: new NodeDisk(),
    clock: makeNodeClock(),
    wallNow: nodeWallClock,
    random: nodeRandom,
  };
}
