/**
 * The cost of the timers and effects of `cluster.machine`: `npm run bench -- timers`.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { freePorts, until } from "@quorate/testkit";
import { readNumber } from "../command-line.ts";
import { percentilesOf } from "../percentiles.ts";
import { RemoteProcess } from "../remote-process.ts";
import { formatCount, formatNumber, startTable } from "../table.ts";
import type { Calls } from "./replica.ts";

type Replica = RemoteProcess<Calls>;
/** The callers are in the newest process, so that one fires the timers and delivers the effects. */
type Side = { readonly replicas: readonly Replica[]; readonly newest: Replica; readonly pending: number };
type Cost = { readonly cpuUs: number; readonly elapsedMs: number };

const { values } = parseArgs({
  options: {
    backlog: { type: "string", default: "2000" },
    only: { type: "string", default: "" },
    rounds: { type: "string", default: "6" },
    timers: { type: "string", default: "100000" },
  },
});
const only = new RegExp(values.only);
const rounds = readNumber("--rounds", values.rounds, 1);
const timers = readNumber("--timers", values.timers, 1000);
const backlog = readNumber("--backlog", values.backlog, 1);
const [dayMs, idlePeriodMs] = [86_400_000, 10_000];
const folder = mkdtempSync(join(tmpdir(), "quorate-timers-"));
const running: Replica[] = [];
let print: ReturnType<typeof startTable>;

async function start(pending: number, count = 3): Promise<Side> {
  const ports = await freePorts(count);
  const launch = async (port: number): Promise<Replica> => {
    const replica = new RemoteProcess<Calls>(new URL("./replica.ts", import.meta.url));
    running.push(replica);
    await replica.call("join", { ports: ports.slice(0, 3), port, dataDir: join(folder, `${port}`) });
    return replica;
  };
  const replicas = await Promise.all(ports.slice(0, 3).map(launch));
  for (const port of ports.slice(3)) replicas.push(await launch(port));
  for (const replica of replicas) await replica.call("open");
  return { replicas, newest: replicas.at(-1) as Replica, pending };
}

async function sumOf({ replicas }: Side, name: "cpuUs" | "mails"): Promise<number> {
  return (await Promise.all(replicas.map((one) => one.call(name)))).reduce((sum, value) => sum + value);
}

/** Ends when every replica has applied the work. */
async function measure(side: Side, work: () => Promise<unknown>): Promise<Cost> {
  const [startUs, startMs] = [await sumOf(side, "cpuUs"), performance.now()];
  await work();
  const elapsedMs = performance.now() - startMs;
  await Promise.all(side.replicas.map((one) => one.call("sync")));
  return { cpuUs: (await sumOf(side, "cpuUs")) - startUs, elapsedMs };
}

/** Sets timers for one time, and measures from just before that time until the last has fired. */
async function fireAtOnce(side: Side, count: number, beside?: () => Promise<void>): Promise<Cost> {
  const { newest } = side;
  const [goal, dueMs] = [(await newest.call("fired")) + count, Date.now() + 500 + count / 10];
  await newest.call("setMany", "due", count, dueMs);
  await sleep(Math.max(0, dueMs - 20 - Date.now()));
  return measure(side, () => until(async () => (await beside?.(), (await newest.call("fired")) >= goal)));
}

async function fireSingly(side: Side, count: number): Promise<Cost> {
  const goal = (await side.newest.call("fired")) + 1;
  return measure(side, async () => {
    await side.newest.call("repeat", count);
    await until(async () => (await side.newest.call("fired")) >= goal);
  });
}

function set(side: Side, count: number, callers: number): Promise<Cost> {
  return measure(side, () => side.newest.call("set", side.pending, count, callers));
}

async function emit(side: Side, count: number): Promise<Cost> {
  const goal = (await sumOf(side, "mails")) + count;
  return measure(side, async () => {
    await side.newest.call("emit", count, 200);
    await until(async () => (await sumOf(side, "mails")) >= goal);
  });
}

/** Each timer emits an effect. A machine that is opened again is another replica, so the maker is then gone. */
async function drain(side: Side, count: number, isMakerGone: boolean): Promise<Cost> {
  const { newest } = side;
  const [goal, dueMs] = [(await sumOf(side, "mails")) + count, Date.now() + 2000 + count / 10];
  await newest.call("setMany", "backlog", count, dueMs, "emit");
  if (isMakerGone) await newest.call("close").then(() => newest.call("open"));
  await sleep(Math.max(0, dueMs - 20 - Date.now()));
  return measure(side, async () => {
    // Each poll costs every process some CPU time.
    while ((await sumOf(side, "mails")) < goal) await sleep(100);
  });
}

/** The sides take turns after one to warm up, in an order that reverses in every other round. Cells are means, so checkpoints count. */
async function compare(
  title: string,
  sides: Side[],
  count: number,
  turn: (side: Side, count: number) => Promise<Cost>,
) {
  if (!only.test(title)) return;
  const tallies = sides.map((side) => ({ side, cpuUs: 0, elapsedMs: 0 }));
  for (const side of sides) await turn(side, count);
  for (let round = 0; round < rounds; round++)
    for (const tally of round % 2 === 0 ? tallies : tallies.toReversed()) {
      const { cpuUs, elapsedMs } = await turn(tally.side, count);
      tally.cpuUs += cpuUs / rounds;
      tally.elapsedMs += elapsedMs / rounds;
    }
  const cells = tallies.map(
    ({ cpuUs, elapsedMs }) =>
      `${formatNumber(cpuUs / count)} µs (${formatCount((1000 * count) / elapsedMs)}/s)`,
  );
  print([title, ...cells, formatNumber((tallies[1]?.cpuUs ?? 0) / (tallies[0]?.cpuUs ?? 0))]);
}

/** Both sides wait at once. The median of six periods leaves out the garbage collections that follow a load. */
async function compareIdle(sides: Side[]): Promise<void> {
  const cpuUsOf = () => Promise.all(sides.map((side) => sumOf(side, "cpuUs")));
  const samples = [await cpuUsOf()];
  while (samples.length <= 6) samples.push(await sleep(idlePeriodMs).then(cpuUsOf));
  const [none = 0, many = 0] = sides.map((_, at) => {
    const periods = samples
      .slice(1)
      .map((sample, before) => (sample[at] ?? 0) - (samples[before]?.[at] ?? 0));
    return percentilesOf(periods).p50 / idlePeriodMs;
  });
  print([
    "idle, beside no timers",
    ...[none, many].map((ms) => `${formatNumber(ms)} ms/s`),
    formatNumber(many / none),
  ]);
}

async function reopen(side: Side): Promise<string> {
  await side.newest.call("close");
  const { cpuUs, elapsedMs } = await measure(side, () => side.newest.call("open"));
  return `${formatNumber(cpuUs / 1000)} ms (in ${formatNumber(elapsedMs)} ms)`;
}

async function burst(side: Side): Promise<void> {
  let longestMs = 0;
  const { cpuUs, elapsedMs } = await fireAtOnce(side, timers, async () => {
    const startMs = performance.now();
    await side.newest.call("nothing");
    longestMs = Math.max(longestMs, performance.now() - startMs);
  });
  print([
    "all due at once",
    "",
    `${formatNumber(cpuUs / timers)} µs (in ${formatNumber(elapsedMs / 1000)} s)`,
  ]);
  print(["  the slowest command meanwhile", "", `${formatNumber(longestMs)} ms`]);
}

async function comparePending(): Promise<void> {
  print = startTable({ measure: -44, "1000 pending": 22, [`${formatCount(timers)} pending`]: 22, ratio: 5 });
  const [few, many] = [await start(1000), await start(timers)];
  const sides = [few, many];
  const [oldest] = many.replicas as [Replica];
  const emptyBytes = await oldest.call("heapBytes");
  await many.newest.call("setMany", "order", timers, Date.now() + dayMs);
  await oldest.call("sync");
  if (only.test("idle")) await compareIdle(sides);
  print([
    "heap for each timer",
    "",
    `${formatNumber(((await oldest.call("heapBytes")) - emptyBytes) / timers)} B`,
  ]);
  await few.newest.call("setMany", "order", few.pending, Date.now() + dayMs);
  if (only.test("open")) print(["open the machine", await reopen(few), await reopen(many)]);
  await compare("set, 200 callers", sides, 20_000, (side, count) => set(side, count, 200));
  await compare("set, one caller", sides, 200, (side, count) => set(side, count, 1));
  await compare("fire, 1,000 at once", sides, 1000, fireAtOnce);
  await compare("fire and set again, one at a time", sides, 200, fireSingly);
  await compare("emit and deliver an effect, 200 callers", sides, 2000, emit);
  if (only.test("all due at once")) await burst(few);
  await Promise.all(running.splice(0).map((replica) => replica.kill()));
}

async function compareReplicas(): Promise<void> {
  print = startTable({ measure: -44, "3 replicas": 22, "9 replicas": 22, ratio: 5 });
  const sides = [await start(0, 3), await start(0, 9)];
  await compare("backlog of timers with effects", sides, backlog, (side, count) => drain(side, count, false));
  await compare("backlog whose maker is gone", sides, backlog, (side, count) => drain(side, count, true));
}

try {
  if (!values.only.startsWith("backlog")) await comparePending();
  if (values.only === "" || values.only.startsWith("backlog")) await compareReplicas();
} finally {
  await Promise.all(running.map((replica) => replica.kill()));
  rmSync(folder, { recursive: true, force: true });
}
