/**
 * The registry's seams: a clock, the peer links, a health prober and a journal.
 */

import type { Clock } from "@quorate/foundation";
import type { NodeId, Random } from "@quorate/raft";
import type { Check, Health, Instance, RegistryRecord } from "./records/instance.ts";

/** The other members, and the links to them. */
export type RegistryLinks = {
  readonly self: NodeId;
  /** The cluster's other members, whether they can be reached or not. */
  peers(): readonly NodeId[];
  /** A member's name, for messages. */
  nameOf(member: NodeId): string;
  /** Milliseconds since the last message from a peer; null if there was none. */
  heardAgoMs(peer: NodeId): number | null;
  /** Sends a request to a peer's {@link RegistryNode.answer}. Rejects if there is no response in time. */
  request(peer: NodeId, bytes: Uint8Array, timeoutMs: number): Promise<Uint8Array>;
};

/** The result of a health probe. */
export type ProbeResult = {
  readonly status: Health;
  readonly output: string;
  /** There was no connection, or no response in time. */
  readonly isSilent: boolean;
};

/** Probes instances over the network. Never rejects, and obeys the check's timeout. */
export type Prober = (instance: Instance, check: Check) => Promise<ProbeResult>;

/** Stores records so that they survive a restart. */
export type RegistryJournal = {
  /** Takes records that changed; `all` returns every record, for when the journal is rewritten. */
  append(records: readonly RegistryRecord[], all: () => Iterable<RegistryRecord>): void;
  /** Takes an upper bound of the indexes in use, to be restored as `reservedIndex`. */
  reserveIndex(index: number): void;
  /** Resolves when everything appended so far is durable, and rejects if it cannot be. */
  sync(): Promise<void>;
};

/** The dependencies of a {@link RegistryNode}. */
export type RegistrySeams = {
  readonly clock: Clock;
  /** Timers that need not be exact, for the ticks of an unused registry. Default: the clock's. @internal */
  readonly periodicTimers?: Pick<Clock, "setTimer">;
  /** Milliseconds since 1970: fences, the order of concurrent operations, and times that people see. */
  readonly wallNow: () => number;
  readonly random: Random;
  readonly links: RegistryLinks;
  readonly prober: Prober;
  readonly journal: RegistryJournal;
  /** Whether a namespace asks to be offered failing instances while they are protected. Default: none does. */
  readonly offersFailing?: (namespace: string) => boolean;
  /** Resolves when this member knows the mode of every namespace as the cluster has committed it. */
  readonly catchUp?: () => Promise<void>;
};
