/**
 * A task scheduler with the methods of Backstage's `SchedulerService`, for tasks that run on one replica at a time.
 */

import { type Client, ClientError } from "quorate/client";

const unitsMs = {
  ...{ years: 365 * 86_400_000, months: 30 * 86_400_000, weeks: 7 * 86_400_000, days: 86_400_000 },
  ...{ hours: 3_600_000, minutes: 60_000, seconds: 1_000, milliseconds: 1 },
} as const;

/** A duration such as `{ minutes: 90 }`. */
export type Duration = { readonly [Unit in keyof typeof unitsMs]?: number };

/** When a task runs, and how long a run may take. */
export type TaskSchedule = {
  readonly frequency: { readonly cron: string } | { readonly trigger: "manual" } | Duration;
  readonly timeout: Duration;
};

/** What runs. Aborting `signal` stops the task on this replica. */
export type Task = {
  readonly id: string;
  readonly fn: (signal: AbortSignal) => void | Promise<void>;
  readonly signal?: AbortSignal;
};

/** A task in the list. */
export type TaskDescriptor = {
  readonly id: string;
  readonly scope: "global";
  readonly settings: { readonly version: number; readonly cadence: string };
};

export class QuorateScheduler {
  private readonly cluster: Client;
  /** Keeps the tasks of different plugins apart. */
  private readonly prefix: string;

  constructor(cluster: Client, pluginId: string) {
    this.cluster = cluster;
    this.prefix = `${pluginId}:`;
  }

  /** Every replica that can run the task makes this call. A run that is due during another starts after it. */
  async scheduleTask({ id, fn, signal, frequency, timeout }: TaskSchedule & Task): Promise<void> {
    if (signal?.aborted) return;
    const when =
      "cron" in frequency
        ? frequency.cron
        : "trigger" in frequency
          ? "@manual"
          : { everyMs: msOf(frequency) };
    const options = { timeoutMs: msOf(timeout), overlap: "wait", missed: "latest" } as const;
    const schedule = this.cluster.schedule(this.prefix + id, when, (run) => fn(run.signal), options);
    signal?.addEventListener("abort", () => void schedule.stop(), { once: true });
  }

  /** Lets one part of a program choose the times, and another the task. */
  createScheduledTaskRunner(schedule: TaskSchedule): { run(task: Task): Promise<void> } {
    return { run: (task) => this.scheduleTask({ ...schedule, ...task }) };
  }

  /** Has one replica run the task now. Throws `NotFoundError`, or `ConflictError` if the task is running. */
  async triggerTask(id: string): Promise<void> {
    const schedule = this.cluster.schedules.get(this.prefix + id);
    const { runs } = await found(id, schedule.status());
    if (runs.some(({ status }) => status === "running"))
      throw errorOf("ConflictError", `task ${id} is running`);
    await found(id, schedule.runNow());
  }

  /** Aborts the task's run on any replica. Throws `NotFoundError`, or `ConflictError` if the task is not running. */
  async cancelTask(id: string): Promise<void> {
    if (!(await found(id, this.cluster.schedules.get(this.prefix + id).cancel())))
      throw errorOf("ConflictError", `task ${id} is not running`);
  }

  /** Lists the plugin's tasks of all replicas. */
  async getScheduledTasks(): Promise<TaskDescriptor[]> {
    return (await this.cluster.schedules.list())
      .filter(({ name }) => name.startsWith(this.prefix))
      .map(({ name, cron }) => ({
        id: name.slice(this.prefix.length),
        scope: "global",
        settings: { version: 1, cadence: cron },
      }));
  }
}

function msOf(duration: Duration): number {
  const parts = Object.entries(unitsMs).map(
    ([unit, unitMs]) => (duration[unit as keyof Duration] ?? 0) * unitMs,
  );
  return Math.round(parts.reduce((sum, ms) => sum + ms));
}

async function found<Result>(id: string, call: Promise<Result>): Promise<Result> {
  try {
    return await call;
  } catch (error) {
    const isMissing = error instanceof ClientError && error.code === "not-found";
    throw isMissing ? errorOf("NotFoundError", `there is no task ${id}`) : error;
  }
}

/** In a Backstage plugin, use the classes with these names from its package of errors. */
function errorOf(name: "NotFoundError" | "ConflictError", message: string): Error {
  return Object.assign(new Error(message), { name });
}
