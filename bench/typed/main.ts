/**
 * Snapshots, restores and migrations of a typed machine with many records, on one member: `npm run bench -- typed`.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { defineMachine, type Machine } from "@quorate/machine/define";
import { startMember } from "@quorate/machine-member/node";
import { freePorts } from "@quorate/testkit";
import { readNumber } from "../command-line.ts";
import { formatCount, formatNumber, startTable } from "../table.ts";

type Item = { name: string; count: number };

const version1 = defineMachine({
  initial: { items: new Map<number, Item>() },
  commands: {
    fill({ items }, count: number) {
      for (let left = count; left > 0; left--)
        items.set(items.size, { name: `item ${items.size}`, count: 0 });
    },
    add: ({ items }, id: number) => void (items.get(id) as Item).count++,
  },
});

const version2 = version1.upgrade({
  migrate: ({ items }) => ({ items: new Map([...items].map(([id, item]) => [id, { ...item, price: 0 }])) }),
  commands: {},
});

const version3 = version2.upgrade({
  *migrate(state) {
    const items = new Map<number, Item & { price: number; sold: number }>();
    for (const [id, item] of state.items) {
      items.set(id, { ...item, sold: 0 });
      yield;
    }
    return { items };
  },
  commands: {},
});

const { values } = parseArgs({ options: { records: { type: "string", default: "100000,1000000" } } });
const sizes = values.records.split(",").map((text) => readNumber("--records", text, 1));
const print = startTable({
  records: 8,
  operation: -30,
  "longest iteration, ms of CPU": 28,
  "CPU time, ms": 12,
});
const msOf = ({ user, system }: NodeJS.CpuUsage): number => (user + system) / 1000;

/** Prints the most CPU time that this thread used between two runs of a timer, and the total of all threads. */
async function measure<Result>(records: number, name: string, work: () => Promise<Result>): Promise<Result> {
  const before = process.cpuUsage();
  let lastMs = msOf(process.threadCpuUsage());
  let longestMs = 0;
  const timer = setInterval(() => {
    const nowMs = msOf(process.threadCpuUsage());
    longestMs = Math.max(longestMs, nowMs - lastMs);
    lastMs = nowMs;
  }, 1);
  const result = await work();
  await sleep(2);
  clearInterval(timer);
  print([formatCount(records), name, formatNumber(longestMs), formatNumber(msOf(process.cpuUsage(before)))]);
  return result;
}

for (const records of sizes) {
  const dataDir = mkdtempSync(join(tmpdir(), "quorate-typed-"));
  const peers = { a: `127.0.0.1:${(await freePorts(1))[0]}` };
  const start = <State, Commands>(machine: Machine<State, Commands>) =>
    startMember({ name: "a", peers, dataDir, machine });
  try {
    const first = await start(version1);
    for (let left = records; left > 0; left -= 1000) await first.propose("fill", Math.min(left, 1000));
    await measure(records, "snapshot beside commands", async () => {
      let isDone = false;
      const taken = first.member.snapshot().finally(() => (isDone = true));
      for (let id = records - 1; !isDone; id = (id + 7919) % records) {
        await first.propose("add", id);
        await sleep(10);
      }
      await taken;
    });
    await first.stop();
    const second = await measure(records, "start from the snapshot", () => start(version2));
    await measure(records, "migration by a function", () => second.waitForVersion({ timeoutMs: 120_000 }));
    await second.stop();
    const third = await start(version3);
    await measure(records, "migration by a generator", () => third.waitForVersion({ timeoutMs: 120_000 }));
    await third.stop();
  } finally {
    rmSync(dataDir, { recursive: true, force: true });
  }
}
