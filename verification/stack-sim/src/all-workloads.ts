/**
 * Every workload and operator, and the titles of their invariants.
 */

import { archiveOperator } from "./operators/archive/archive.ts";
import { archiveRecoveryOperator } from "./operators/archive/archive-recovery.ts";
import { archiveRestoreOperator } from "./operators/archive/archive-restore.ts";
import { authOperator } from "./operators/auth/auth.ts";
import { damageOperator } from "./operators/damage/damage.ts";
import { encryptionOperator } from "./operators/encryption/encryption.ts";
import { maintenanceOperator } from "./operators/maintenance/maintenance.ts";
import { membershipOperator } from "./operators/membership/membership.ts";
import { missingVolumesOperator } from "./operators/missing-volumes.ts";
import { neighboursOperator } from "./operators/neighbours/neighbours.ts";
import { fullRestartsOperator } from "./operators/orchestrator/full-restarts.ts";
import { orchestratorOperator } from "./operators/orchestrator/orchestrator.ts";
import { backupsOperator } from "./operators/recovery/backups.ts";
import { disasterOperator } from "./operators/recovery/disaster.ts";
import { importOperator } from "./operators/recovery/import.ts";
import { writesWorkload } from "./operators/recovery/writes.ts";
import { selfFormingOperator } from "./operators/self-forming/self-forming.ts";
import { ownMembersInvariants } from "./own-members/invariants.ts";
import { runInvariants } from "./run/cluster-run.ts";
import type { Workload } from "./run/round.ts";
import { consulCatalogWorkload } from "./workloads/consul/consul-catalog.ts";
import { consulKvWorkload } from "./workloads/consul/consul-kv.ts";
import { coordinationWorkload } from "./workloads/coordination/coordination.ts";
import { machinesWorkload } from "./workloads/coordination/machines.ts";
import { shardsWorkload } from "./workloads/coordination/shards/shards.ts";
import { bulkKeysWorkload, keysWorkload } from "./workloads/keys/keys.ts";
import { restartReadsWorkload } from "./workloads/keys/restart-reads.ts";
import { expiryWorkload } from "./workloads/leases/expiry.ts";
import { leasesWorkload } from "./workloads/leases/leases.ts";
import { locksWorkload } from "./workloads/locks/locks.ts";
import { observerWorkload } from "./workloads/observer/observer.ts";
import { overloadWorkload } from "./workloads/overload/overload.ts";
import { discoveryWorkload } from "./workloads/registry/discovery.ts";
import { registryWorkload } from "./workloads/registry/registry.ts";
import { rolesWorkload } from "./workloads/registry/roles.ts";
import { volumesWorkload } from "./workloads/volumes/volumes.ts";

export const allWorkloads: readonly Workload[] = [
  keysWorkload,
  consulKvWorkload,
  consulCatalogWorkload,
  locksWorkload,
  observerWorkload,
  registryWorkload,
  discoveryWorkload,
  rolesWorkload,
  bulkKeysWorkload,
  restartReadsWorkload,
  leasesWorkload,
  expiryWorkload,
  coordinationWorkload,
  machinesWorkload,
  shardsWorkload,
  membershipOperator,
  maintenanceOperator,
  encryptionOperator,
  backupsOperator,
  disasterOperator,
  authOperator,
  selfFormingOperator,
  neighboursOperator,
  damageOperator,
  writesWorkload,
  overloadWorkload,
  orchestratorOperator,
  archiveOperator,
  archiveRestoreOperator,
  archiveRecoveryOperator,
  volumesWorkload,
  missingVolumesOperator,
  importOperator,
  fullRestartsOperator,
];

/** Titles by invariant ID. */
export const stackInvariants: ReadonlyMap<string, string> = new Map(
  [runInvariants, ownMembersInvariants, ...allWorkloads.map(({ invariants }) => invariants)].flatMap(
    (titles) => Object.entries(titles),
  ),
);
