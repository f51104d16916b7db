/**
 * Registers all of etcd's services, and those of the plug-ins, in a router.
 */

import { Router } from "@quorate/rpc";
import type { PlugIn } from "../plug-in.ts";
import { interruptedStatusOf } from "../protocol/error-table.ts";
import { registerArchive } from "./archive.ts";
import { registerAuth } from "./auth.ts";
import { registerCluster } from "./cluster.ts";
import type { ServerCore } from "./core.ts";
import { registerCounters } from "./counters.ts";
import { registerElection } from "./election.ts";
import { registerEncryption } from "./encryption.ts";
import { essentialPaths } from "./essential-methods.ts";
import { registerHealth } from "./health.ts";
import { registerHolds } from "./holds.ts";
import { registerImports } from "./imports.ts";
import { registerKv } from "./kv.ts";
import { LeaderGuard } from "./leader-guard.ts";
import { registerLease } from "./lease.ts";
import { registerLock } from "./lock.ts";
import { registerMaintenance } from "./maintenance.ts";
import { registerWatch } from "./watch.ts";

/** Registers all services, with auditing of their administrative and denied requests. Unregistered methods return UNIMPLEMENTED. */
export function registerServices(target: Router, core: ServerCore, plugIns: readonly PlugIn[]): void {
  const router = new Router();
  registerStoreServices(router, core);
  for (const plugIn of plugIns) plugIn.addServices?.(router, core);
  for (const route of router.all()) {
    const { path } = route.method;
    target.add({
      ...core.audit.audited(route),
      isEssential: route.isEssential === true || essentialPaths.has(path),
      interruptedStatus: interruptedStatusOf(path),
    });
  }
}

function registerStoreServices(router: Router, core: ServerCore): void {
  const guard = new LeaderGuard(core);
  registerKv(router, core, guard);
  registerWatch(router, core, guard);
  registerLease(router, core, guard);
  registerHolds(router, core);
  registerCounters(router, core);
  registerImports(router, core);
  registerCluster(router, core);
  registerMaintenance(router, core, guard);
  registerAuth(router, core);
  registerLock(router, core);
  registerElection(router, core, guard);
  registerHealth(router, core);
  registerEncryption(router, core);
  registerArchive(router, core);
}
