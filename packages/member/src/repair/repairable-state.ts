/**
 * What a repair needs of a state machine that has its own disk.
 */

import type { DurableState } from "@quorate/foundation/state-machine";
import type { NodeId } from "@quorate/raft";
import type { LogStart } from "@quorate/storage";
import { sidecarNames } from "../replica/replica-head.ts";

/** The last entry in a state on disk, and its encoded roster. @internal */
export type StatePlace = LogStart & { readonly roster: Uint8Array };

/** Null for an empty state, or one of a release that stored no roster. @internal */
export function placeOfState(
  state: Pick<DurableState, "appliedIndex" | "appliedTerm" | "sidecar">,
): StatePlace | null {
  const roster = state.sidecar(sidecarNames.roster)?.slice() ?? null;
  const { appliedIndex: index, appliedTerm: term } = state;
  return index === 0 || roster === null ? null : { index, term, roster };
}

/** What a {@link StateReconstructor} may use. @internal */
export type ReconstructionHelp = {
  /** The peers that have a damaged copy too. */
  readonly peers: readonly NodeId[];
  /** Reaches `answer` of that peer's reconstructor. @throws TransportError */
  ask(peer: NodeId, question: Uint8Array): Promise<Uint8Array>;
  /** The range of indexes from which the local log can continue. */
  readonly first: number;
  readonly last: number;
  readonly signal: AbortSignal;
};

/** Rebuilds a state from the damaged copies of several members, for when none has a whole one. @internal */
export type StateReconstructor = {
  /** Serves a peer's question about this member's damaged copy. */
  answer(question: Uint8Array): Promise<Uint8Array>;
  /** Prepares a whole state, sidecars included, beside the damaged one. False if that is not possible now. */
  reconstruct(help: ReconstructionHelp): Promise<boolean>;
  close(): Promise<void>;
};

/** A machine's own disk, while the machine is not open. @internal */
export type RepairableState = {
  /** Whether an error means that this state is damaged. Only a state that has `replace` may return true. */
  isDamage(error: Error): boolean;
  /** Verifies the state. @throws an error for which `isDamage` holds */
  place(): Promise<StatePlace | null>;
  /** The member that has last used the state, if that was recorded. */
  owner?(): Promise<NodeId | undefined>;
  /** Null if nothing is left of the state. */
  openReconstructor?(): Promise<StateReconstructor | null>;
  /** Removes the files of earlier repairs that `replace` would remove. */
  removeExpired?(number: number): Promise<void>;
  /**
   * Keeps the files under the number of the repair, and returns their new paths. In their place comes the state that the reconstructor has
   * prepared, or an empty one.
   */
  replace?(number: number, by: "reconstructed" | "empty"): Promise<readonly string[]>;
};
