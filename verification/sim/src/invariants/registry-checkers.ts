/**
 * The invariants of the service registry. A browser bundle has `no-registry.ts` in place of this module.
 */

import type { MakeChecker } from "./checker.ts";
import {
  deadInstancesGoChecker,
  drainsAreCompleteChecker,
  noEarlyInstanceExpiryChecker,
  promptDiscoveryChecker,
  protectionChecker,
  relayedStateChecker,
} from "./registry-health.ts";
import { hostBoundInstancesChecker } from "./registry-hosts.ts";
import { drainsAreRequestedChecker, updatesKeepStateChecker } from "./registry-incarnations.ts";
import {
  changesReachPeersChecker,
  journalKeepsChangesChecker,
  lastOperationWinsChecker,
} from "./registry-operations.ts";
import {
  boundedRegistryStateChecker,
  registryConvergesChecker,
  removalsLastChecker,
  skewDecidesNothingChecker,
  watchersNeverGoBackChecker,
} from "./registry-records.ts";
import {
  consistentNamespacesKnownChecker,
  oneHolderPerFenceChecker,
  primariesNeverOverlapChecker,
} from "./registry-roles.ts";

/** The registry's guarantees to instances and to their callers. */
export const registryCheckers: readonly MakeChecker[] = [
  ...[
    registryConvergesChecker,
    removalsLastChecker,
    promptDiscoveryChecker,
    protectionChecker,
    noEarlyInstanceExpiryChecker,
    relayedStateChecker,
  ],
  ...[
    watchersNeverGoBackChecker,
    skewDecidesNothingChecker,
    oneHolderPerFenceChecker,
    boundedRegistryStateChecker,
    deadInstancesGoChecker,
    drainsAreCompleteChecker,
  ],
  ...[
    journalKeepsChangesChecker,
    changesReachPeersChecker,
    lastOperationWinsChecker,
    hostBoundInstancesChecker,
    primariesNeverOverlapChecker,
    drainsAreRequestedChecker,
    updatesKeepStateChecker,
    consistentNamespacesKnownChecker,
  ],
];
