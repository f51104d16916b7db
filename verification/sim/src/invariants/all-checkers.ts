/**
 * All invariants, in groups, with their titles for reports. The other files of this folder each define one family.
 */

import type { MakeChecker } from "./checker.ts";
import { commandsApplyOnceChecker, makeK1OfCalls } from "./commands.ts";
import {
  acknowledgedEntriesStayChecker,
  durableBeforeSendingChecker,
  indexesNeverFallChecker,
  logReadsWhatWasWrittenChecker,
  majoritiesKeepCommitsChecker,
} from "./durability.ts";
import {
  leaderCompletenessChecker,
  leaderHasItsVotesChecker,
  messagesInOwnTermChecker,
  oneLeaderPerTermChecker,
  oneVotePerTermChecker,
  votesFitTheLogChecker,
} from "./elections.ts";
import {
  leaseQueriesChecker,
  leasesFollowTheLogChecker,
  leasesSurviveElectionsChecker,
  noEarlyExpiryChecker,
} from "./leases.ts";
import {
  leaderIsElectedChecker,
  leasesExpireChecker,
  membersConvergeChecker,
  membershipChangesEndChecker,
  requestsGetResponsesChecker,
  termSettlesChecker,
} from "./liveness.ts";
import { noFalseCorruptionChecker } from "./maintenance.ts";
import {
  configurationFollowsTheLogChecker,
  majoritiesOverlapChecker,
  onePendingChangeChecker,
  onlyVotersLeadChecker,
} from "./membership.ts";
import { makeAuthStateChecker, makePermissionChecker } from "./permissions.ts";
import { leaseReadsChecker, readIndexChecker, readsSeeWritesChecker } from "./reads.ts";
import { registryCheckers } from "./registry-checkers.ts";
import {
  acknowledgedIndexChecker,
  commitByMajorityChecker,
  followerCommitIndexChecker,
  leaderOnlyAppendsChecker,
  logMatchingChecker,
  sameAppliedEntriesChecker,
} from "./replication.ts";
import { keyVersionsChecker, revisionStepsChecker } from "./revisions.ts";
import { sessionOrderChecker } from "./sessions.ts";
import {
  compactionBehindSnapshotsChecker,
  snapshotContentsChecker,
  snapshotsNeverRewindChecker,
} from "./snapshots.ts";
import {
  machineDeterminismChecker,
  machineNeverThrowsChecker,
  sameMachineResultsChecker,
  wholeMachineSnapshotsChecker,
} from "./state-machine.ts";
import { commandResultsChecker, readResultsChecker } from "./store-results.ts";
import { electionTimeoutRangeChecker, readLeasePromiseChecker } from "./timing.ts";
import {
  watchAtomicityChecker,
  watchCompletenessChecker,
  watchEventDetailsChecker,
  watchFilteringChecker,
  watchOrderChecker,
  watchProgressChecker,
  watchResumptionChecker,
  watchUniquenessChecker,
} from "./watches.ts";

const raftCheckers: readonly MakeChecker[] = [
  ...[
    oneLeaderPerTermChecker,
    logMatchingChecker,
    leaderOnlyAppendsChecker,
    leaderCompletenessChecker,
    sameAppliedEntriesChecker,
    commitByMajorityChecker,
    indexesNeverFallChecker,
  ],
  ...[
    oneVotePerTermChecker,
    durableBeforeSendingChecker,
    acknowledgedEntriesStayChecker,
    logReadsWhatWasWrittenChecker,
    majoritiesKeepCommitsChecker,
    followerCommitIndexChecker,
    messagesInOwnTermChecker,
    leaderHasItsVotesChecker,
    acknowledgedIndexChecker,
    votesFitTheLogChecker,
  ],
  ...[
    configurationFollowsTheLogChecker,
    onePendingChangeChecker,
    majoritiesOverlapChecker,
    onlyVotersLeadChecker,
  ],
  ...[snapshotContentsChecker, compactionBehindSnapshotsChecker, snapshotsNeverRewindChecker],
  ...[readLeasePromiseChecker, electionTimeoutRangeChecker],
];

/** What clients are promised: reads, commands, revisions, watches, leases, permissions. */
const clientCheckers: readonly MakeChecker[] = [
  ...[readsSeeWritesChecker, readIndexChecker, leaseReadsChecker],
  ...[commandsApplyOnceChecker, leasesFollowTheLogChecker, sessionOrderChecker],
  ...[revisionStepsChecker, keyVersionsChecker, commandResultsChecker, readResultsChecker],
  ...[
    watchFilteringChecker,
    watchOrderChecker,
    watchUniquenessChecker,
    watchAtomicityChecker,
    watchCompletenessChecker,
    watchResumptionChecker,
    watchProgressChecker,
    watchEventDetailsChecker,
  ],
  ...[noEarlyExpiryChecker, leasesSurviveElectionsChecker, leaseQueriesChecker],
  ...[makePermissionChecker, makeAuthStateChecker],
  noFalseCorruptionChecker,
];

/** The progress that a healed majority must make. These checkers ignore everything before `liveness-begun`. */
const livenessCheckers: readonly MakeChecker[] = [
  leaderIsElectedChecker,
  termSettlesChecker,
  requestsGetResponsesChecker,
  membersConvergeChecker,
  leasesExpireChecker,
  membershipChangesEndChecker,
];

/** Groups by the part of the system that breaks them. */
export const checkerGroups: Readonly<Record<string, readonly MakeChecker[]>> = {
  consensus: raftCheckers,
  clients: clientCheckers,
  liveness: livenessCheckers,
  registry: registryCheckers,
};

/** All. */
export const allCheckers: readonly MakeChecker[] = Object.values(checkerGroups).flat();

/** Titles by id, for reports. */
export const checkerTitles: ReadonlyMap<string, string> = new Map(
  allCheckers.map((make) => {
    const { id, title } = make();
    return [id, title];
  }),
);

/** Those of the machine come first, since they say in plain words what S5 and N1 see as well. */
export const machineCheckers: readonly MakeChecker[] = [
  ...[
    machineNeverThrowsChecker,
    machineDeterminismChecker,
    sameMachineResultsChecker,
    wholeMachineSnapshotsChecker,
  ],
  ...raftCheckers,
  ...[readsSeeWritesChecker, readIndexChecker, leaseReadsChecker],
  ...[makeK1OfCalls, sessionOrderChecker],
  ...livenessCheckers,
];
