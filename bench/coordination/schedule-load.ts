/**
 * The schedules of one replica in the benchmark.
 */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import type { Client, Schedule } from "@quorate/client";

/** What a replica has seen since its last report. */
export type ScheduleReport = {
  /** From the slot until the job's start, for each run. */
  readonly latenessMs: readonly number[];
  /** The longest gap between the calls of a 5 ms timer, and the most CPU time that the application's thread has used in one. */
  readonly stallMs: number;
  readonly stallCpuMs: number;
  /** The CPU time of the process, with its member. */
  readonly cpuMs: number;
  readonly raftIndex: number;
};

/** The commands of a replica for its schedules. */
export function scheduleCommands(clientOf: () => Client) {
  let stalls: ReturnType<typeof measureStalls> | null = null;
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

    handleSchedules(): void {
      clientOf().schedules.handle("reminder", ({ slot }) => latenessMs.push(Date.now() - slot.getTime()));
    },

    /** Stores or changes the schedules, with 50 callers. Resolves to the time that this takes. */
    async storeSchedules(count: number, when: string): Promise<number> {
      const startMs = performance.now();
      let next = 0;
      const store = async (): Promise<void> => {
        while (next < count) {
          const user = next++;
          await clientOf().schedules.set(`reminder/${user}`, when, {
            handler: "reminder",
            argument: { user },
          });
        }
      };
      await Promise.all(Array.from({ length: 50 }, store));
      return performance.now() - startMs;
    },

    /** The heap and the buffers of the application's thread, after a full collection. */
    liveBytes(): number {
      setFlagsFromString("--expose-gc");
      (runInNewContext("gc") as () => void)();
      const { heapUsed, arrayBuffers } = process.memoryUsage();
      return heapUsed + arrayBuffers;
    },

    /** Measuring stalls costs CPU time, so it is enabled only on request, until the next report. */
    async reportSchedules(measuresStalls = false): Promise<ScheduleReport> {
      const { user, system } = process.cpuUsage(cpu);
      const report = {
        latenessMs,
        stallMs: 0,
        stallCpuMs: 0,
        ...stalls?.stop(),
        cpuMs: (user + system) / 1_000,
      };
      [latenessMs, cpu] = [[], process.cpuUsage()];
      stalls = measuresStalls ? measureStalls() : null;
      return { ...report, raftIndex: (await clientOf().maintenance.status()).raftIndex };
    },

    async stopSchedules(): Promise<void> {
      await Promise.all(schedules.map((schedule) => schedule.stop()));
      await clientOf().delete({ prefix: "/quorate/schedule/" });
    },
  };
}

function measureStalls() {
  const longest = { stallMs: 0, stallCpuMs: 0 };
  let [lastMs, lastCpu] = [performance.now(), process.threadCpuUsage()];
  const timer = setInterval(() => {
    const { user, system } = process.threadCpuUsage(lastCpu);
    longest.stallMs = Math.max(longest.stallMs, performance.now() - lastMs);
    longest.stallCpuMs = Math.max(longest.stallCpuMs, (user + system) / 1_000);
    [lastMs, lastCpu] = [performance.now(), process.threadCpuUsage()];
  }, 5);
  return {
    stop: () => {
      clearInterval(timer);
      return longest;
    },
  };
}
