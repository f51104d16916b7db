import { archiveService } from "./gen/archive.ts";
import { authService } from "./gen/auth.ts";
import { clusterService } from "./gen/cluster.ts";
import { registryService } from "./gen/discovery.ts";
import { electionService } from "./gen/election.ts";
import { healthService } from "./gen/health.ts";
import { kvService } from "./gen/kv.ts";
import { leaseService } from "./gen/lease.ts";
import { maintenanceService } from "./gen/maintenance.ts";

/** The paths of the methods that change nothing, whatever their request. Getting a token has no visible effect. */
export const readOnlyPaths: ReadonlySet<string> = new Set(
  [
    kvService.methods.range,
    kvService.methods.rangeStream,
    leaseService.methods.leaseTimeToLive,
    leaseService.methods.leaseLeases,
    clusterService.methods.memberList,
    maintenanceService.methods.status,
    maintenanceService.methods.hash,
    maintenanceService.methods.hashKV,
    archiveService.methods.wait,
    authService.methods.authStatus,
    authService.methods.authenticate,
    authService.methods.userGet,
    authService.methods.userList,
    authService.methods.roleGet,
    authService.methods.roleList,
    electionService.methods.leader,
    healthService.methods.check,
    registryService.methods.listServices,
    registryService.methods.listInstances,
    registryService.methods.listNamespaces,
    registryService.methods.compare,
  ].map(({ path }) => path),
);
