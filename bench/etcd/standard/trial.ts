/**
 * A scenario is a sequence of loads that fills some rows of the table. A trial is one run of it on a new cluster.
 */

import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { anonymousMiB, settle, startCpuTimer } from "../cpu-time.ts";
import type { LoadResult } from "../load.ts";

export type Row = {
  /** Describes the load at size 1. */
  readonly name: string;
  /** µs is CPU time per call, and % is the share of a core per member. */
  readonly unit: "µs" | "%" | "MiB";
  /** What the size multiplies, if the cost of one call depends on it. */
  readonly growsWith?: { readonly count: number; readonly noun: string };
};

export type Scenario = {
  readonly rows: readonly Row[];
  /** The smaller size of `--growth`, where ten times the standard size would take too long. Default 1. */
  readonly growthStart?: number;
  /** Finds the programs that the scenario needs. Returns why it cannot run, or false. */
  prepare?(): string | false;
  run(trial: Trial): Promise<void>;
};

/** `value` is in the row's unit; lower is better. */
export type Sample = {
  readonly value: number;
  /** Wall-clock time, divided by the number of calls. */
  readonly elapsedMs: number | null;
  readonly load: LoadResult | null;
};

export class Trial {
  readonly cluster: ProcessTestbed;
  readonly samples = new Map<Row, Sample>();
  private readonly rows: readonly Row[];
  private readonly size: number;

  /** @param rows the rows to measure */
  constructor(cluster: ProcessTestbed, rows: readonly Row[], size: number) {
    this.cluster = cluster;
    this.rows = rows;
    this.size = size;
  }

  wants(...rows: readonly Row[]): boolean {
    return rows.some((row) => this.rows.includes(row));
  }

  /** A number of calls, keys or objects at this trial's size. */
  sized(count: number): number {
    return Math.max(1, Math.round(count * this.size));
  }

  /** Records the CPU time per call. It includes the work that the members do after their last response. */
  async measure(row: Row, calls: number, work: () => Promise<LoadResult | void>): Promise<void> {
    await settle(this.cluster);
    const [elapsedUs, startMs] = [startCpuTimer(this.cluster), performance.now()];
    const load = (await work()) ?? null;
    const elapsedMs = (performance.now() - startMs) / calls;
    if (load !== null && load.failed > 0)
      throw new Error(`${row.name}: ${load.failed} of ${calls} calls failed`);
    await settle(this.cluster);
    this.samples.set(row, { value: elapsedUs() / calls, elapsedMs, load });
  }

  /** Measures `calls` sequential calls, if the row is wanted. */
  async repeat(row: Row, calls: number, call: () => Promise<unknown>): Promise<void> {
    if (!this.wants(row)) return;
    await this.measure(row, calls, async () => {
      for (let left = calls; left > 0; left--) await call();
    });
  }

  record(row: Row, value: number): void {
    this.samples.set(row, { value, elapsedMs: null, load: null });
  }

  /** Records the anonymous memory of the largest member. */
  recordMemory(row: Row): void {
    this.record(row, Math.max(...anonymousMiB(this.cluster)));
  }
}
