/**
 * What a run of a schedule costs three `join()` replicas, and how late 1,000 schedules with one slot start.
 */

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { median } from "@quorate/foundation";
import { ReplicaGroup } from "./replica-group.ts";
import type { ScheduleReport } from "./schedule-load.ts";

const manyCount = 1_000;
const idleMs = 10_000;

/** Prints three tables. Three replicas have six busy threads, which wait for each other on a machine with fewer cores. */
export async function measureSchedules(scratch: string, rounds: number): Promise<void> {
  {
    await using alone = await ReplicaGroup.start([{ join: { dataDir: join(scratch, "schedules") } }]);
    await measureMany(alone, rounds);
  }
  await using group = await ReplicaGroup.embedded(scratch);
  await group.ordered("first");
  await measureEntries(group);
  await measureMany(group, rounds);
}

function start({ replicas }: ReplicaGroup, name: string, count: number, cron: string): Promise<number[]> {
  return Promise.all(replicas.map((replica) => replica.call("startSchedules", name, count, cron)));
}

async function stop({ replicas }: ReplicaGroup): Promise<void> {
  await Promise.all(replicas.map((replica) => replica.call("stopSchedules")));
}

/** Waits until the time, and combines the replicas' reports. */
export async function reportAt(
  { replicas }: ReplicaGroup,
  atMs: number,
  measuresStalls = false,
): Promise<ScheduleReport> {
  await sleep(Math.max(0, atMs - Date.now()));
  const all = await Promise.all(replicas.map((replica) => replica.call("reportSchedules", measuresStalls)));
  return {
    latenessMs: all.flatMap(({ latenessMs }) => latenessMs),
    stallMs: Math.max(...all.map(({ stallMs }) => stallMs)),
    stallCpuMs: Math.max(...all.map(({ stallCpuMs }) => stallCpuMs)),
    cpuMs: all.reduce((sum, { cpuMs }) => sum + cpuMs, 0),
    raftIndex: Math.max(...all.map(({ raftIndex }) => raftIndex)),
  };
}

function secondAfter(delayMs: number): number {
  return Math.ceil((Date.now() + delayMs) / 1_000) * 1_000;
}

/** An expression that fires once a day, at this time. */
function dailyAt(atMs: number): string {
  const time = new Date(atMs).toLocaleTimeString("en-GB", { timeZone: "Europe/Berlin" });
  return `${time.split(":").map(Number).toReversed().join(" ")} * * *`;
}

/** The daily job's interval includes more than a TTL on either side, in which a lease would be granted or expire. */
async function measureEntries(group: ReplicaGroup): Promise<void> {
  console.log("\n| one schedule | runs | log entries per run | lateness, median |\n|---|---|---|---|");
  for (const [title, spanMs, cronOf] of [
    ["every second", 10_000, () => "* * * * * *"],
    ["daily", 26_000, (fromMs: number) => dailyAt(fromMs + 12_500)],
  ] as const) {
    const fromMs = secondAfter(1_000) + 500;
    await start(group, title, 1, cronOf(fromMs));
    const before = await reportAt(group, fromMs);
    const { latenessMs, raftIndex } = await reportAt(group, fromMs + spanMs);
    const entries = ((raftIndex - before.raftIndex) / latenessMs.length).toFixed(1);
    console.log(`| ${title} | ${latenessMs.length} | ${entries} | ${median(latenessMs)} ms |`);
    await stop(group);
  }
}

/** The first round counts too, because a daily job never warms up. */
async function measureMany(group: ReplicaGroup, rounds: number): Promise<void> {
  const head =
    "round | started | latest start | longest stall, elapsed / CPU time | CPU time | log entries | creation | idle CPU time added";
  console.log(`\n| ${manyCount} schedules on ${group.replicas.length}, ${head} |\n|${"---|".repeat(8)}`);
  await reportAt(group, Date.now());
  const { cpuMs: emptyCpuMs } = await reportAt(group, Date.now() + idleMs);
  for (let round = 1; round <= rounds; round++) {
    const slotMs = secondAfter(5_000 + idleMs);
    const creationMs = Math.max(...(await start(group, `many-${round}`, manyCount, dailyAt(slotMs))));
    await reportAt(group, slotMs - 500 - idleMs);
    const idle = await reportAt(group, slotMs - 500, true);
    const { latenessMs, stallMs, stallCpuMs, cpuMs, raftIndex } = await reportAt(group, slotMs + 3_000);
    const idlePercent = (100 * (idle.cpuMs - emptyCpuMs)) / idleMs / group.replicas.length;
    const cells = [
      ...[
        round,
        latenessMs.length,
        `${Math.max(...latenessMs)} ms`,
        `${stallMs.toFixed(0)} / ${stallCpuMs.toFixed(0)} ms`,
      ],
      `${cpuMs.toFixed(0)} ms`,
      ...[raftIndex - idle.raftIndex, `${creationMs.toFixed(0)} ms`, `${idlePercent.toFixed(1)} % of a core`],
    ];
    console.log(`| ${cells.join(" | ")} |`);
    await stop(group);
  }
}
