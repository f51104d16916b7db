/**
 * All flavours.
 */

import { changingPermissions, leaseUnderDelay, leaseUnderDrift, unheardClients } from "./client-flavours.ts";
import { fullTables, repeatedCommands, untimelyEnds } from "./client-state-flavours.ts";
import {
  failingSyncs,
  gatheredWrites,
  rotAndRestart,
  tornBatches,
  untimelyPowerLoss,
} from "./disk-flavours.ts";
import {
  deafFollowers,
  lateAnswers,
  lateForRestarted,
  reinstatedLeader,
  scatteredBirths,
} from "./election-flavours.ts";
import type { Flavour } from "./flavour.ts";
import {
  doubledVotes,
  outdatedCandidates,
  overruledTails,
  returningLeaders,
  unansweredProposals,
  waitingTransfers,
} from "./handover-flavours.ts";
import { farApart, interruptedRecoveries, lameDisks } from "./lasting-slowness.ts";
import { lateSnapshots, leftBehind, overtakenAppends, resentEntries } from "./log-flavours.ts";
import { crowdedTables, deepSleepers, longLife, wearyDisks } from "./long-run-flavours.ts";
import { busyMaintenance } from "./maintenance-flavours.ts";
import { absentLearner, halfChanged, quickNewcomers } from "./membership-flavours.ts";
import { pairFlavour, rarePairs } from "./pair-flavours.ts";
import { registryFlavour } from "./registry-flavour.ts";
import { registryMoves } from "./registry-moves.ts";
import { registryPartitions } from "./registry-partitions.ts";

/** Those whose runs are about the store, or about any other state machine. */
export const storeFlavours: readonly Flavour[] = [
  lateAnswers,
  rarePairs,
  rotAndRestart,
  failingSyncs,
  reinstatedLeader,
  resentEntries,
  lateSnapshots,
  leaseUnderDelay,
  leftBehind,
  deafFollowers,
  unheardClients,
  leaseUnderDrift,
  changingPermissions,
  scatteredBirths,
  untimelyPowerLoss,
  deepSleepers,
  wearyDisks,
  crowdedTables,
  longLife,
  fullTables,
  untimelyEnds,
  repeatedCommands,
  quickNewcomers,
  halfChanged,
  absentLearner,
  returningLeaders,
  waitingTransfers,
  overruledTails,
  unansweredProposals,
  busyMaintenance,
  overtakenAppends,
  tornBatches,
  gatheredWrites,
  doubledVotes,
  outdatedCandidates,
  farApart,
  lameDisks,
  interruptedRecoveries,
  lateForRestarted,
];

/** Those that are drawn. */
export const allFlavours: readonly Flavour[] = [
  ...storeFlavours,
  registryMoves,
  registryFlavour,
  registryPartitions,
];

/** Names of all that can be asked for. */
export const flavourNames: readonly string[] = allFlavours.map(({ name }) => name);

/** One by its name, which may be that of a pair: `transferring/killed`. @throws RangeError if there is none */
export function flavourNamed(name: string): Flavour {
  const found = allFlavours.find((flavour) => flavour.name === name);
  if (found !== undefined) return found;
  const ofPair = pairFlavour(name);
  if (ofPair !== null) return ofPair;
  throw new RangeError(
    `unknown flavour ${name}; use one of ${flavourNames.join(", ")}, or a pair such as transferring/killed`,
  );
}
