/**
 * The seam through which a feature, such as the registry or the dashboard, attaches to a server. `@quorate/daemon` chooses the plug-ins.
 */

import type { SourcedEvent } from "@quorate/member";
import type { Router } from "@quorate/rpc";
import type { AccessRule } from "./auth/access-rule.ts";
import type { HttpPlugIn } from "./http/http-route-table.ts";
import type { MetricSet } from "./metrics/metric-set.ts";
import type { Callers } from "./services/callers.ts";
import type { ServerCore } from "./services/core.ts";
import type { Teardown } from "./teardown.ts";

/** A feature of one server. The hooks are listed in the order of their first call. */
export type PlugIn = {
  /** The rules of the methods that {@link PlugIn.addServices} adds. A method without a rule requires root. */
  readonly accessRules?: readonly AccessRule[];
  /** Its plain HTTP routes. They receive requests as soon as the server listens, which is before the member runs. */
  readonly http?: HttpPlugIn;
  /** Called before the server listens. */
  addMetrics?(metricSet: MetricSet): void;
  /** Receives the events of the member. It must not throw, or call the member. */
  onEvent?(event: SourcedEvent): void;
  /** Called when the member runs, before it has caught up. The steps that it adds to `teardown` run before the member stops. */
  start?(core: ServerCore, teardown: Teardown): Promise<void>;
  /** Adds gRPC methods, which the server authorizes, audits, and serves through the JSON gateway too. */
  addServices?(router: Router, core: ServerCore): void;
  /** Called when the server begins to serve clients. `metricSet` has all its metrics. */
  open?(core: ServerCore, callers: Callers, metricSet: MetricSet): void;
  /** Called last, after the member has stopped, and also after a failed start. */
  close?(): void;
};
