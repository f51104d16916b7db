/**
 * `@quorate/server/base-services`, which is not published: a server's registry and maintenance services without the rest of it, for
 * the simulator's registry runs. It loads neither the HTTP routes nor the metrics.
 */

import { type AdmissionCheck, Router } from "@quorate/rpc";
import type { AccessRule } from "./auth/access-rule.ts";
import { authSettingsDefault } from "./auth/auth-settings.ts";
import { inlinePasswords } from "./auth/inline-passwords.ts";
import { makeAdmissionCheck } from "./services/admission.ts";
import { Callers } from "./services/callers.ts";
import { type BaseCore, ServerCore, type ServerCoreDeps } from "./services/core.ts";
import { LeaderGuard } from "./services/leader-guard.ts";
import { registerMaintenance } from "./services/maintenance.ts";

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
  plugInRules: readonly AccessRule[],
  register: (router: Router, core: BaseCore) => void,
): BaseServices {
  const core = new ServerCore({
    ...deps,
    auditSink: null,
    plugInRules,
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
  register(router, core);
  registerMaintenance(router, core, new LeaderGuard(core));
  return { router, gatekeeper: makeAdmissionCheck(core), callers: new Callers(core) };
}
