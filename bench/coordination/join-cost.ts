/**
 * What three temporary replicas with default settings cost their application, idle and under locks.
 */

import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { median } from "@quorate/foundation";
import { freePorts, Subprocess } from "@quorate/testkit";
import { formatNumber } from "../table.ts";

/** Plain JavaScript, because stripping types would add to the memory. */
const program = `
  const { join } = await import(process.argv[1]);
  // 0.6.0 rejects the option temporary, unless it is inherited.
  const cluster = await join({ __proto__: { temporary: true }, ...JSON.parse(process.argv[2]) });
  let names = 0;
  const calls = {
    lock: (name) => cluster.withLock(name, () => {}),
    work: (name) => cluster.withLock(name, () => new Promise((resolve) => setTimeout(resolve, 2))),
    mutex: (name) => cluster.semaphore(name, { limit: 1 }).run(() => new Promise((resolve) => setTimeout(resolve, 2))),
    hold: (name) => cluster.lock(name),
    put: (name) => cluster.put(name, ""),
    async application() {
      const map = await cluster.map("flags");
      await map.set("beta", true);
      const crons = ["* * * * *", "*/5 * * * *", "0 * * * *", "0 3 * * *", "0 4 * * 1"];
      const running = [cluster.singleton("task", () => {}), ...crons.map((cron) => cluster.schedule(cron, cron, () => {}))];
      calls.stop = () => Promise.all([map.close(), ...running.map((each) => each.stop())]);
    },
  };
  process.on("message", async ({ call, callers = 0, each = 0 }) => {
    await Promise.all(Array.from({ length: callers }, async () => {
      for (let at = 0; at < each; at++) await calls[call]([call, process.pid, names++].join("-"));
    }));
    const { userCPUTime, systemCPUTime, voluntaryContextSwitches: wakeUps } = process.resourceUsage();
    process.send({ cpuUs: userCPUTime + systemCPUTime, wakeUps, bytes: process.memoryUsage.rss() });
  });
  process.send("ready");`;

type Load = {
  readonly call: "lock" | "work" | "mutex" | "hold" | "put" | "application" | "stop";
  readonly callers: number;
  readonly each: number;
};
type Usage = { readonly cpuUs: number; readonly wakeUps: number; readonly bytes: number };

async function nextMessage(replica: Subprocess): Promise<Usage> {
  const ended = replica.ended.then(() => Promise.reject(new Error(`a replica exited:\n${replica.output}`)));
  return (await Promise.race([once(replica.child, "message"), ended]))[0] as Usage;
}

function ask(replica: Subprocess, load: Partial<Load>): Promise<Usage> {
  replica.child.send(load);
  return nextMessage(replica);
}

/** One build's cluster in one round, and its values by the title of their row. */
type Side = { readonly replicas: readonly Subprocess[]; readonly rows: Map<string, number> };

/** The calls of one caller in a slice, which then takes about a second. */
const sliceCalls = (callers: number): number => (callers === 1 ? 150 : 30);

async function startSide(entry: string, scratch: string, stack: AsyncDisposableStack): Promise<Side> {
  const ports = await freePorts(3);
  const peers = ports.map((port) => `127.0.0.1:${port}`);
  // A new secret keeps the replicas from resuming the directories of an earlier round.
  const secret = crypto.randomUUID();
  const replicas = ports.map((port) => {
    const options = { peers, expect: 3, host: "127.0.0.1", port, secret };
    const command = [process.execPath, "--input-type=module", "-e", program, entry, JSON.stringify(options)];
    const replica = new Subprocess(command, {
      stdio: ["ignore", "pipe", "pipe", "ipc"],
      env: { ...process.env, TMPDIR: scratch },
    });
    return stack.adopt(replica, async () => void (await replica.stop()));
  });
  await Promise.all(replicas.map(nextMessage));
  return { replicas, rows: new Map() };
}

function usage({ replicas }: Side): Promise<Usage[]> {
  return Promise.all(replicas.map((replica) => ask(replica, {})));
}

/** What the three replicas use during some work. Wake-ups are voluntary context switches, which hardly depend on the machine. */
async function costOf(
  side: Side,
  work: () => Promise<unknown>,
): Promise<{ us: number; wakeUps: number; ms: number }> {
  const [before, startMs] = [await usage(side), performance.now()];
  await work();
  const [ms, after] = [performance.now() - startMs, await usage(side)];
  const growth = (field: keyof Usage): number =>
    after.reduce((sum, one, index) => sum + one[field] - (before[index]?.[field] ?? 0), 0);
  return { us: growth("cpuUs"), wakeUps: growth("wakeUps"), ms };
}

async function callAll(sides: readonly Side[], call: Load["call"]): Promise<void> {
  for (const { replicas } of sides)
    for (const replica of replicas) await ask(replica, { call, callers: 1, each: 1 });
}

async function measureMemory(sides: readonly Side[], when: string): Promise<void> {
  for (const side of sides) {
    const bytes = Math.max(...(await usage(side)).map((one) => one.bytes));
    side.rows.set(`resident memory ${when}, MiB`, bytes / 2 ** 20);
  }
}

async function measureIdle(
  sides: readonly Side[],
  when: string,
  settleMs: number,
  durationMs: number,
): Promise<void> {
  console.error(`idle ${when}`);
  await sleep(settleMs);
  const measure = async (side: Side): Promise<void> => {
    const { us, wakeUps, ms } = await costOf(side, () => sleep(durationMs));
    side.rows.set(`idle ${when}, % of a core per replica`, us / (30 * ms));
    side.rows.set(`idle ${when}, wake-ups per replica and second`, (1_000 * wakeUps) / (3 * ms));
  };
  await Promise.all(sides.map(measure));
  await measureMemory(sides, `when idle ${when}`);
}

/** Runs a load on one replica after the other. The sides alternate in slices, because the machine's speed changes within a minute. */
async function measureLoad(sides: readonly Side[], title: string, load: Load): Promise<void> {
  console.error(title);
  const totals = sides.map((side) => ({ side, us: 0, wakeUps: 0, ms: 0 }));
  const slice = sides.length === 1 ? load.each : sliceCalls(load.callers);
  for (const replica of [0, 1, 2]) {
    for (let from = 0; from < load.each; from += slice) {
      for (const total of totals) {
        const each = Math.min(slice, load.each - from);
        const cost = await costOf(total.side, () =>
          ask(total.side.replicas[replica] as Subprocess, { ...load, each }),
        );
        for (const field of ["us", "wakeUps", "ms"] as const) total[field] += cost[field];
      }
    }
  }
  const calls = 3 * load.callers * load.each;
  for (const { side, us, wakeUps, ms } of totals) {
    side.rows.set(`${title}, µs`, us / calls);
    if (load.callers > 1) continue;
    side.rows.set(`${title}, latency in ms`, ms / calls);
    side.rows.set(`${title}, wake-ups`, wakeUps / calls);
  }
}

/** The rows of each build, from new clusters. */
async function runRound(entries: readonly string[], scratch: string, size: number): Promise<Side["rows"][]> {
  await using stack = new AsyncDisposableStack();
  const sides: Side[] = [];
  for (const entry of entries) sides.push(await startSide(entry, scratch, stack));
  await measureIdle(sides, "after the start", 40_000, 15_000);
  await callAll(sides, "application");
  await measureIdle(sides, "with a singleton, five schedules and a map", 15_000, 30_000);
  await callAll(sides, "stop");
  await measureLoad(sides, "the first 900 locks", { call: "lock", callers: 1, each: 300 });
  await measureLoad(sides, "the next 4,500 locks", { call: "lock", callers: 1, each: 1500 });
  await measureLoad(sides, "free lock, warm", { call: "lock", callers: 1, each: 600 });
  await measureLoad(sides, "the first locks with work", { call: "work", callers: 1, each: 150 });
  await measureLoad(sides, "withLock with work", { call: "work", callers: 1, each: 150 });
  await measureLoad(sides, "the first mutexes with work", { call: "mutex", callers: 1, each: 150 });
  await measureLoad(sides, "mutex with work", { call: "mutex", callers: 1, each: 150 });
  await measureLoad(sides, "locks from 50 callers", { call: "lock", callers: 50, each: 150 * size });
  await measureMemory(sides, "after these locks");
  await measureLoad(sides, "locks from 50 callers that hold for 2 ms", {
    call: "work",
    callers: 50,
    each: 30,
  });
  await measureLoad(sides, "put", { call: "put", callers: 1, each: 600 });
  await measureIdle(sides, "afterwards", 15_000, 10_000);
  await measureLoad(sides, "acquiring 4,500 locks", { call: "hold", callers: 50, each: 30 });
  // One TTL, which includes all periodic work.
  await measureIdle(sides, "while holding them", 15_000, 15_000);
  return sides.map(({ rows }) => rows);
}

/** Prints the medians of one build, or of two with their ratio. `size` multiplies the locks of 50 callers. */
export async function measureJoin(
  entries: readonly string[],
  scratch: string,
  rounds: number,
  size: number,
): Promise<void> {
  const results: Side["rows"][][] = [];
  while (results.length < rounds) results.push(await runRound(entries, scratch, size));
  const isPair = entries.length > 1;
  console.log(
    `\n| three replicas | this build |${isPair ? " the other | ratio |" : ""}\n|---|---|${isPair ? "---|---|" : ""}`,
  );
  for (const title of results[0]?.[0]?.keys() ?? []) {
    const values = results.map((round) => round.map((rows) => rows.get(title) ?? 0));
    const cells = entries.map((_, build) => median(values.map((round) => round[build] ?? 0)));
    // Only the values of one round come from the same state of the machine.
    if (isPair) cells.push(median(values.map(([own = 0, other = 0]) => own / other)));
    console.log(`| ${title} | ${cells.map((value) => formatNumber(value)).join(" | ")} |`);
  }
}
