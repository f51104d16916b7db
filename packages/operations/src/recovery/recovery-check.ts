/**
 * Checks that a cluster is ready to serve again after a recovery: consistent data, working features and normal performance.
 */

import { randomBytes } from "node:crypto";
import { accessOf, type ClusterTarget, withConnection } from "../cluster-access.ts";
import { abortable, checkInteger, type OperationOptions } from "../operation.ts";
import { messageOf } from "../text.ts";
import { type PathResult, tryCorePaths } from "./core-paths.ts";
import {
  type ComparedMetric,
  compareMetrics,
  type LoadMetrics,
  type LoadShape,
  measureLoad,
  type RampStep,
} from "./load-metrics.ts";
import { type StateComparison, verifyCluster } from "./state-comparison.ts";

/** Options of {@link checkRecovery}. Progress has the phase `checking` and counts the seconds of the ramp and the load. */
export type RecoveryCheckOptions = OperationOptions & {
  /** Default: 10 seconds (at most 3,600), 50 workers (10,000), values of 256 bytes (1 MiB). */
  readonly load?: Partial<LoadShape>;
  /**
   * Seconds in which the workers increase from 1 to `load.workers` before the measured load. At most 600; 0 starts
   * with the full load. By default the ramp takes the first half of `load.seconds`, and at most 5 of them.
   * If a write fails during the ramp, the full load is not applied.
   */
  readonly rampSeconds?: number;
  /** The `metrics` of an earlier check with the same load. */
  readonly baseline?: LoadMetrics | undefined;
  /** How much worse than the baseline a metric may be. Default 50. */
  readonly tolerancePercent?: number;
  /** Called if the keys that the check wrote could not be deleted. */
  readonly onWarning?: (message: string) => void;
};

/** The result of {@link checkRecovery}. */
export type RecoveryCheck = {
  /** Whether the data are consistent, all smoke tests passed, no write failed during the ramp, and no metric regressed. */
  readonly isHealthy: boolean;
  readonly states: StateComparison;
  readonly paths: readonly PathResult[];
  readonly load: LoadShape;
  /** One step per second. A step with errors is the last one: it stopped the load. */
  readonly ramp: readonly RampStep[];
  /** Of the full load. If the ramp stopped, they are those of its last step, without memory and CPU time. */
  readonly metrics: LoadMetrics;
  /** Empty if the ramp stopped. */
  readonly compared: readonly ComparedMetric[];
};

const pathTimeoutMs = 20_000;

/**
 * Compares the members' data, tests writes, transactions, watches, leases and locks, and then ramps a write load up to full speed.
 * The keys are under `/quorate-recover-check/` and are deleted afterwards. Findings are part of the result, not errors.
 * @throws OperationError `aborted`, `invalid-argument`, `failed`; ClientError
 */
export function checkRecovery(
  cluster: ClusterTarget,
  options: RecoveryCheckOptions = {},
): Promise<RecoveryCheck> {
  return abortable(options, "interrupted", async (signal) => {
    const load: LoadShape = {
      seconds: checkInteger("load.seconds", options.load?.seconds ?? 10, 1, 3600),
      workers: checkInteger("load.workers", options.load?.workers ?? 50, 1, 10_000),
      valueBytes: checkInteger("load.valueBytes", options.load?.valueBytes ?? 256, 1, 1024 * 1024),
    };
    const rampSeconds = checkInteger(
      "rampSeconds",
      options.rampSeconds ?? Math.min(5, Math.floor(load.seconds / 2)),
      0,
      600,
    );
    const full = { ...load, seconds: load.seconds - (options.rampSeconds === undefined ? rampSeconds : 0) };
    const tolerance = checkInteger("tolerancePercent", options.tolerancePercent ?? 50, 0, 100_000);
    const access = accessOf(cluster);
    const prefix = `/quorate-recover-check/${randomBytes(8).toString("hex")}/`;
    const onSecond = (done: number): void =>
      options.onProgress?.({ phase: "checking", unit: "seconds", done, total: rampSeconds + full.seconds });
    const states = await verifyCluster(access, { signal });
    return withConnection(access, access.endpoints, async ({ client }) => {
      try {
        const paths = await tryCorePaths({ client, prefix, timeoutMs: pathTimeoutMs }, () => {
          onSecond(0);
          signal.throwIfAborted();
        });
        const { ramp, metrics } = await measureLoad(access, prefix, full, { rampSeconds, onSecond, signal });
        signal.throwIfAborted();
        const isStopped = ramp.some(({ errors }) => errors > 0);
        const compared = isStopped ? [] : compareMetrics(metrics, options.baseline ?? null, tolerance);
        const isHealthy =
          states.isConsistent &&
          paths.every(({ problem }) => problem === "") &&
          !isStopped &&
          !compared.some(({ isWorse }) => isWorse);
        return { isHealthy, states, paths, load, ramp, metrics, compared };
      } finally {
        await client.delete({ prefix }).catch((error: unknown) => {
          options.onWarning?.(`Keys under ${prefix} could not be deleted: ${messageOf(error)}`);
        });
      }
    });
  });
}
