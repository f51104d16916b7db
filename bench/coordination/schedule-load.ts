/**
 * The schedules of one replica in the benchmark.
 */

import { monitorEventLoopDelay } from "node:perf_hooks";
import type { Client, Schedule } from "@quorate/client";

/** What a replica has seen since its last report. */
export type ScheduleReport = {
  /** From the slot until the job's start, for each run. */
  readonly latenessMs: readonly number[];
  readonly stallMs: number;
  /** The CPU time of the process, with its member. */
  readonly cpuMs: number;
  readonly raftIndex: number;
};

/** The commands of a replica for its schedules. */
export function scheduleCommands(clientOf: () => Client) {
  const delays = monitorEventLoopDelay({ resolution: 5 });
  let schedules: Schedule[] = [];
  let latenessMs: number[] = [];
  let cpu = process.cpuUsage();
  return {
    /** Returns the time that the calls take. */
    startSchedules(name: string, count: number, cron: string): number {
      const startMs = performance.now();
      schedules = Array.from({ length: count }, (_, index) =>
        clientOf().schedule(
          `${name}-${index}`,
          cron,
          ({ slot }) => latenessMs.push(Date.now() - slot.getTime()),
          { timezone: "Europe/Berlin" },
        ),
      );
      return performance.now() - startMs;
    },

    /** Measuring stalls costs CPU time, so it is enabled only on request, until the next report. */
    async reportSchedules(measuresStalls = false): Promise<ScheduleReport> {
      const { user, system } = process.cpuUsage(cpu);
      const report = { latenessMs, stallMs: delays.max / 1e6, cpuMs: (user + system) / 1_000 };
      [latenessMs, cpu] = [[], process.cpuUsage()];
      delays.disable();
      delays.reset();
      if (measuresStalls) delays.enable();
      return { ...report, raftIndex: (await clientOf().maintenance.status()).raftIndex };
    },

    async stopSchedules(): Promise<void> {
      await Promise.all(schedules.map((schedule) => schedule.stop()));
      await clientOf().delete({ prefix: "/quorate/schedule/" });
    },
  };
}
