/**
 * The CPU time of a command on `cluster.machine`, on `startMember` and on PySyncObj: `npm run bench -- machine`.
 */

import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { freePorts, until } from "@quorate/testkit";
import { readNumber } from "../command-line.ts";
import { RemoteProcess } from "../remote-process.ts";
import { formatCount, formatNumber, startTable } from "../table.ts";
import type { Calls } from "./replica.ts";

/** Three processes. `sliceMs` is the length of their turn under load. */
type Side = { readonly replicas: readonly RemoteProcess<Calls>[]; readonly sliceMs: number };
type Result = { readonly cpuUs: number; readonly perSecond: number };

const { values } = parseArgs({
  options: {
    python: { type: "string", default: "python3" },
    rounds: { type: "string", default: "5" },
    "warm-up": { type: "string", default: "10000" },
  },
});
const rounds = readNumber("--rounds", values.rounds, 1);
const warmUpCommands = readNumber("--warm-up", values["warm-up"], 0);
const folder = mkdtempSync(join(tmpdir(), "quorate-machine-"));
const running: RemoteProcess<Calls>[] = [];

async function start(kind: string, sliceMs: number, file: string, interpreter?: string): Promise<Side> {
  const ports = await freePorts(3);
  const open = async (port: number): Promise<RemoteProcess<Calls>> => {
    const replica = new RemoteProcess<Calls>(new URL(file, import.meta.url), interpreter);
    running.push(replica);
    await replica.call("open", kind, { ports, port, dataDir: join(folder, `${port}`) });
    return replica;
  };
  return { replicas: await Promise.all(ports.map(open)), sliceMs };
}

function leaderOf({ replicas }: Side): Promise<RemoteProcess<Calls>> {
  return until(
    async () => replicas[(await Promise.all(replicas.map((one) => one.call("isLeader")))).indexOf(true)],
  );
}

async function cpuUsOf({ replicas }: Side): Promise<number> {
  return (await Promise.all(replicas.map((one) => one.call("cpuUs")))).reduce((sum, us) => sum + us);
}

/** V8 optimizes code after a number of calls, so both sides get the same number, however long that takes. */
async function warmUp(side: Side, records: number): Promise<void> {
  const leader = await leaderOf(side);
  await leader.call("load", records, 200, 1000);
  for (let left = warmUpCommands; left > 0;) left -= await leader.call("load", records, 1, 250);
}

/** The sides take turns. A side's CPU time includes the others' turns, in which it may finish a checkpoint. */
async function measure(sides: Side[], records: number, callers: number, turns: number): Promise<Result[]> {
  const tallies = await Promise.all(
    sides.map(async (side) => ({ side, startUs: await cpuUsOf(side), commands: 0, elapsedMs: 0 })),
  );
  for (let left = turns; left > 0; left--)
    for (const tally of tallies) {
      const [leader, startMs] = [await leaderOf(tally.side), performance.now()];
      tally.commands += await leader.call("load", records, callers, tally.side.sliceMs);
      tally.elapsedMs += performance.now() - startMs;
    }
  return Promise.all(
    tallies.map(async ({ side, startUs, commands, elapsedMs }) => ({
      cpuUs: ((await cpuUsOf(side)) - startUs) / commands,
      perSecond: (1000 * commands) / elapsedMs,
    })),
  );
}

const cell = (result?: Result): string =>
  result === undefined ? "" : `${formatNumber(result.cpuUs)} µs (${formatCount(result.perSecond)}/s)`;

try {
  // A slice of `cluster.machine` is longer, so that a row spans several checkpoints.
  const ours = [await start("machine", 3000, "replica.ts"), await start("startMember", 1200, "replica.ts")];
  const hasPython = spawnSync(values.python, ["-c", "import pysyncobj"]).status === 0;
  if (!hasPython) console.log("PySyncObj is skipped. Install it with pip, and name its Python in --python.");
  const theirs = hasPython ? [await start("PySyncObj", 800, "replica.py", values.python)] : [];
  const print = startTable({
    ...{ records: 7, callers: 7 },
    ...{ "cluster.machine": 22, startMember: 22, ratio: 5, PySyncObj: 22 },
  });
  for (const records of [10_000, 100_000]) {
    for (const side of [...ours, ...theirs]) await (await leaderOf(side)).call("fill", records);
    for (const side of ours) await warmUp(side, records);
    for (const callers of [1, 200]) {
      const [shared, member] = (await measure(ours, records, callers, rounds)) as [Result, Result];
      const [python] = await measure(theirs, records, callers, rounds);
      const ratio = formatNumber(shared.cpuUs / member.cpuUs);
      print([formatCount(records), `${callers}`, cell(shared), cell(member), ratio, cell(python)]);
    }
  }
} finally {
  await Promise.all(running.map((replica) => replica.kill()));
  rmSync(folder, { recursive: true, force: true });
}
