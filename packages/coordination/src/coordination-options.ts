/**
 * The options that all primitives of a client share, their defaults and their validation.
 */

import { hostname } from "node:os";
import { checkFunction, checkInteger, checkText } from "@quorate/etcd-client/arguments";
import { ClientError } from "@quorate/etcd-client/error";
import { describeUnsetOption } from "@quorate/foundation/options";
import { completePrefix, defaultPrefix } from "./key-layout.ts";
import type { ScheduleRun } from "./schedule/schedule-state.ts";

/** What a client's coordination primitives have in common. */
export type CoordinationOptions = {
  /**
   * The start of all keys of the primitives. Give each application that shares a cluster its own prefix. With authentication, the
   * application's user must be allowed to read and write these keys. Default: `/quorate/`.
   */
  readonly prefix?: string;
  /**
   * The name of this process in the dashboard and in lists of holders and runs. Default: the `name` given to `join`, or else the
   * host name and the process ID.
   */
  readonly replica?: string;
  /**
   * How long a replica that has died keeps its singletons, runs and permits. Your event loop renews them, so keep this value well
   * above the loop's longest stall. Default: 10.
   */
  readonly ttlSeconds?: number;
  /**
   * Makes this client compact the store's history to about this many revisions, at least 100. Compaction affects all users of the
   * cluster. Set this option for a separate cluster that runs without automatic compaction. Default: off with `connect`; 10,000 with
   * `join`, unless you set `credentials` or `server.autoCompaction`.
   */
  readonly keepRevisions?: number;
  /**
   * Called with a schedule's name and a run that has ended, for your metrics. Only one replica reports each run, so add up the
   * counts of all replicas. One call stands for consecutive skipped slots. A `lost` or `skipped` run can go unreported if a response
   * from the cluster is lost. Default: none.
   */
  readonly onRun?: (schedule: string, run: ScheduleRun) => unknown;
};

/** {@link CoordinationOptions} with defaults applied. */
export type CoordinationSettings = Required<Omit<CoordinationOptions, "keepRevisions" | "onRun">> & {
  readonly onRun: CoordinationOptions["onRun"];
  readonly keepRevisions: number | null;
};

/** Fills in the defaults. Throws ClientError `invalid`. */
export function resolveCoordination(options: CoordinationOptions): CoordinationSettings {
  const {
    prefix = defaultPrefix,
    replica = `${hostname()}:${process.pid}`,
    ttlSeconds = 10,
    keepRevisions,
    onRun,
  } = options;
  if (onRun !== undefined) checkFunction("coordination.onRun", onRun);
  const unset = describeUnsetOption(options, ["prefix"], "coordination.");
  if (unset !== null) throw new ClientError("invalid", unset);
  checkText("coordination.prefix", prefix, 200);
  return {
    prefix: completePrefix(prefix),
    replica: checkText("coordination.replica", replica, 300),
    ttlSeconds: checkInteger("coordination.ttlSeconds", ttlSeconds, 1, 86_400),
    keepRevisions:
      keepRevisions === undefined ? null : checkInteger("coordination.keepRevisions", keepRevisions, 100),
    onRun,
  };
}
