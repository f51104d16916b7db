/**
 * All invariants, in groups, with their titles for reports. The other files of this folder each define one family.
 */

import type { MakeChecker } from "./checker.ts";
import { makeK1, makeK1OfCalls } from "./commands.ts";
import { makeS7, makeS9, makeS10, makeS11, makeS12 } from "./durability.ts";
import { makeS1, makeS4, makeS8, makeS14, makeS15, makeS17 } from "./elections.ts";
import { makeK2, makeL1, makeL2, makeL3 } from "./leases.ts";
import { makeV1, makeV2, makeV3, makeV4, makeV5, makeV6 } from "./liveness.ts";
import { makeU1 } from "./maintenance.ts";
import { makeC1, makeC2, makeC3, makeC4 } from "./membership.ts";
import { makeAuthStateChecker, makePermissionChecker } from "./permissions.ts";
import { makeR1, makeR2, makeR3 } from "./reads.ts";
import { registryCheckers } from "./registry-checkers.ts";
import { makeS2, makeS3, makeS5, makeS6, makeS13, makeS16 } from "./replication.ts";
import { makeM1, makeM2 } from "./revisions.ts";
import { makeK3 } from "./sessions.ts";
import { makeN1, makeN2, makeN3 } from "./snapshots.ts";
import { makeD1, makeD2, makeD3, makeD4 } from "./state-machine.ts";
import { makeM3, makeM4 } from "./store-results.ts";
import { makeT1, makeT2 } from "./timing.ts";
import { makeW1, makeW2, makeW3, makeW4, makeW5, makeW6, makeW7, makeW8 } from "./watches.ts";

const raftCheckers: readonly MakeChecker[] = [
  ...[makeS1, makeS2, makeS3, makeS4, makeS5, makeS6, makeS7],
  ...[makeS8, makeS9, makeS10, makeS11, makeS12, makeS13, makeS14, makeS15, makeS16, makeS17],
  ...[makeC1, makeC2, makeC3, makeC4],
  ...[makeN1, makeN2, makeN3],
  ...[makeT1, makeT2],
];

/** What clients are promised: reads, commands, revisions, watches, leases, permissions. */
const clientCheckers: readonly MakeChecker[] = [
  ...[makeR1, makeR2, makeR3],
  ...[makeK1, makeK2, makeK3],
  ...[makeM1, makeM2, makeM3, makeM4],
  ...[makeW1, makeW2, makeW3, makeW4, makeW5, makeW6, makeW7, makeW8],
  ...[makeL1, makeL2, makeL3],
  ...[makePermissionChecker, makeAuthStateChecker],
  makeU1,
];

/** The progress that a healed majority must make. These checkers ignore everything before `liveness-begun`. */
const livenessCheckers: readonly MakeChecker[] = [makeV1, makeV2, makeV3, makeV4, makeV5, makeV6];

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
  ...[makeD4, makeD1, makeD3, makeD2],
  ...raftCheckers,
  ...[makeR1, makeR2, makeR3],
  ...[makeK1OfCalls, makeK3],
  ...livenessCheckers,
];
