/**
 * The methods that keep leases and the member alive. They have their own memory, time slices, write window and rate
 * limits, so no other traffic can delay or reject them. A plug-in marks its own on their routes.
 */

import {
  electionService,
  healthService,
  holdsService,
  kvService,
  leaseService,
  lockService,
  maintenanceService,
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
  ].map(({ path }) => path),
);
