/**
 * The network between the members of a run. Client traffic bypasses it.
 */

import type { LinkFault } from "@quorate/sim";

/** Where one member runs. */
export type Seat = {
  /** The prefix of the member's command line. */
  readonly prefix: readonly string[];
  readonly clientUrl: string;
  /** The member's listening and advertised peer URLs. */
  readonly peerUrl: string;
  readonly advertisedUrl: string;
};

/** The zero-based positions of the sender and the receiver. */
export type LinkDirection = readonly [from: number, to: number];

export type PeerNetwork = {
  /** Prepares the addresses of the members. @throws LabError */
  open(members: number): Promise<readonly Seat[]>;
  /** Applies a fault to directions of links, until the returned function is called. */
  afflict(ways: readonly LinkDirection[], fault: LinkFault): () => void;
  close(): Promise<void>;
};
