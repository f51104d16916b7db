/**
 * The members' time, which limits the time of a batch. The replicas cannot check each other if one is alone, or if they share a computer.
 */

import { maintenanceService, StatusRequest } from "@quorate/etcd-api";
import { systemClock } from "@quorate/foundation/system-clock";
import { clockSkewMsMax } from "@quorate/machine";
import { ClientError, toClientError } from "../../client-error.ts";
import { hasFakeDate } from "../../fake-timers.ts";
import type { MachineContext } from "./machine-context.ts";

/** See the top of this file. */
export class ClusterClock {
  private readonly context: MachineContext;
  /** The members' time minus the monotonic time, so a jump of this wall clock shows at once. Infinity if they do not report it. */
  private baseMs = Number.NEGATIVE_INFINITY;

  constructor(context: MachineContext) {
    this.context = context;
  }

  /** Lowers a time that other replicas have raised beyond the members'. Null if this replica's own clock needs a {@link check}. */
  limit(stampMs: number): number | null {
    const { coordinator } = this.context;
    const { clock } = coordinator;
    // The `clock` option, or a fake `Date` around `join()`, is a test's time and unrelated to the members'.
    if (clock !== systemClock || (coordinator.caller.settings.isEmbedded && hasFakeDate(clock)))
      return stampMs;
    const [wallMs, clusterMs] = [coordinator.wallMs(), Math.floor(this.baseMs + clock.now())];
    return wallMs > clusterMs + clockSkewMsMax ? null : Math.min(stampMs, Math.max(wallMs, clusterMs));
  }

  /** Requests the members' time. Throws ClientError `failed-precondition` if this replica's clock is far ahead of it. */
  async check(): Promise<void> {
    const { coordinator, serving, subject } = this.context;
    const wallMs = coordinator.wallMs();
    const { clusterTimeMs } = await coordinator.caller
      .unary(maintenanceService.methods.status, StatusRequest.create(), { signal: serving })
      .catch((cause: unknown) => {
        // etcd reserves the status for root.
        if (toClientError(cause).code !== "permission-denied") throw cause;
        return { clusterTimeMs: 0 };
      });
    if (clusterTimeMs === 1)
      throw new ClientError("busy", `${subject} is waiting for the members' clocks`, { isTransient: true });
    this.baseMs = clusterTimeMs === 0 ? Number.POSITIVE_INFINITY : clusterTimeMs - coordinator.clock.now();
    if (clusterTimeMs > 0 && wallMs > clusterTimeMs + clockSkewMsMax)
      throw new ClientError(
        "failed-precondition",
        `this replica's clock is ${Math.round((wallMs - clusterTimeMs) / 1000)} s ahead of the cluster's members`,
        { remedy: "synchronize the clocks" },
      );
  }
}
