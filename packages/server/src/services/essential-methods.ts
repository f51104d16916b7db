/**
 * The methods that keep leases, registrations and the member alive. They have their own memory, time slices, write window and rate
 * limits, so no other traffic can delay or reject them.
 */

import {
  electionService,
  healthService,
  holdsService,
  kvService,
  leaseService,
  lockService,
  maintenanceService,
  registryService,
} from "@quorate/etcd-api";

export const essentialPaths: ReadonlySet<string> = new Set(
  [
    leaseService.methods.leaseKeepAlive,
    leaseService.methods.leaseRevoke,
    holdsService.methods.renew,
    holdsService.methods.release,
    lockService.methods.unlock,
    electionService.methods.resign,
    kvService.methods.compact,
    maintenanceService.methods.alarm,
    maintenanceService.methods.status,
    healthService.methods.check,
    healthService.methods.watch,
    registryService.methods.register,
    registryService.methods.report,
    registryService.methods.deregister,
    registryService.methods.release,
  ].map(({ path }) => path),
);
