/**
 * `@quorate/server/base-services`, which is not published: a server's registry and maintenance services without the rest of it, for
 * the simulator's registry runs. It loads neither the HTTP routes nor the metrics.
 */

import type { RegistryApi } from "@quorate/registry-server";
import { type AdmissionCheck, Router } from "@quorate/rpc";
import { authSettingsDefault } from "./auth/auth-settings.ts";
import { inlinePasswords } from "./auth/inline-passwords.ts";
import { makeAdmissionCheck } from "./services/admission.ts";
import { Callers } from "./services/callers.ts";
import { ServerCore, type ServerCoreDeps } from "./services/core.ts";
import { LeaderGuard } from "./services/leader-guard.ts";
import { registerMaintenance } from "./services/maintenance.ts";
import { registerRegistry } from "./services/registry.ts";

export { toRpcError } from "./protocol/error-table.ts";

/** The routes, their admission check, and the admission of requests that do not come over gRPC. */
export type BaseServices = {
  readonly router: Router;
  readonly gatekeeper: AdmissionCheck;
  readonly callers: Callers;
};

/** Creates the services with the default settings. Clients use the maintenance service to learn whether a leader is known. */
export function makeBaseServices(
  deps: Pick<ServerCoreDeps, "storeMember" | "clock" | "wallNow" | "random" | "fillRandom" | "clusterId">,
  api: RegistryApi,
): BaseServices {
  const core = new ServerCore({
    ...deps,
    auditSink: null,
    passwords: inlinePasswords(deps.clock, deps.fillRandom),
    settings: {
      auth: authSettingsDefault,
      electionMaxMs: deps.storeMember.member.status().electionMs.high,
      quotaBytes: 0,
      corsOrigins: [],
      hostWhitelist: [],
      advertiseClientUrls: [],
    },
  });
  const router = new Router();
  registerRegistry(router, core, api);
  registerMaintenance(router, core, new LeaderGuard(core));
  return { router, gatekeeper: makeAdmissionCheck(core), callers: new Callers(core) };
}
