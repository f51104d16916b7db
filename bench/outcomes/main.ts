/**
 * The CPU time of a command with and without the comparison of outcomes: `npm run bench -- outcomes`.
 *
 * Two clusters of three members run in this process, and take turns. The members of one never log a mark.
 */

import { createReadStream, createWriteStream, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { defineMachine } from "@quorate/machine/define";
import { defineDiskMachine } from "@quorate/machine/define-disk";
import { startMember } from "@quorate/machine-member/node";
import type { Member } from "@quorate/member";
import type { NodeSettings } from "@quorate/member/node";
import { freePorts } from "@quorate/testkit";
import { readNumber } from "../command-line.ts";
import { formatNumber, startTable } from "../table.ts";

type Running = { readonly member: Member<unknown>; stop(): Promise<void> };
type Load = (settings: NodeSettings) => Promise<{ running: Running; call(count: number): Promise<unknown> }>;

const typed = defineMachine({
  initial: { total: 0, items: new Map<string, { count: number; text: string }>() },
  commands: {
    count: (state) => ++state.total,
    put: ({ items }, { key, text }: { key: string; text: string }) => ({
      size: items.set(key, { count: 0, text }).size,
    }),
    edit({ items }, first: number) {
      for (let at = first; at < first + 10; at++)
        items.getOrInsert(`item ${at % 1000}`, { count: 0, text: "" }).count++;
    },
  },
});

const disk = defineDiskMachine({
  open(directory) {
    const file = join(directory, "items.db");
    const db = new DatabaseSync(file);
    db.exec("BEGIN; CREATE TABLE IF NOT EXISTS items (key PRIMARY KEY)");
    const position = Number(db.prepare("PRAGMA user_version").get()?.["user_version"]);
    return { state: { db, file, put: db.prepare("REPLACE INTO items VALUES (?)") }, position };
  },
  apply: ({ put }, key: number) => put.run(key).changes,
  commit: ({ db }, position) => db.exec(`PRAGMA user_version = ${position}; COMMIT; BEGIN`),
  snapshot: ({ file }) => createReadStream(file),
  restore: (directory, chunks) => pipeline(chunks, createWriteStream(join(directory, "items.db"))),
  close: ({ db }) => db.close(),
});

const putOf =
  (text: string): Load =>
  async (settings) => {
    const running = await startMember({ ...settings, machine: typed });
    return { running, call: (count) => running.propose("put", { key: `item ${count % 1000}`, text }) };
  };

const loads: Readonly<Record<string, Load>> = {
  async "typed: counter"(settings) {
    const running = await startMember({ ...settings, machine: typed });
    return { running, call: () => running.propose("count") };
  },
  "typed: record of 100 B": putOf("x".repeat(100)),
  "typed: record of 10 kB": putOf("x".repeat(10_000)),
  async "typed: ten records"(settings) {
    const running = await startMember({ ...settings, machine: typed });
    return { running, call: (count) => running.propose("edit", count) };
  },
  async "disk: SQLite row"(settings) {
    const running = await startMember({ ...settings, machine: disk });
    return { running, call: (count) => running.propose(count % 1000) };
  },
};

const { values } = parseArgs({
  options: { turns: { type: "string", default: "31" }, only: { type: "string", default: "" } },
});
const turns = readNumber("--turns", values.turns, 1);
/** The machine is noisy, so turns are short. Each ends with a round of reports, as often as the leader would begin one. */
const turnMs = 450;
const folder = mkdtempSync(join(tmpdir(), "quorate-outcomes-"));

async function startCluster(load: Load, compares: boolean): Promise<Awaited<ReturnType<Load>>[]> {
  const peers = Object.fromEntries((await freePorts(3)).map((port, at) => [`m${at}`, `127.0.0.1:${port}`]));
  const directory = mkdtempSync(join(folder, "cluster-"));
  const all = await Promise.all(
    Object.keys(peers).map((name) => load({ name, peers, dataDir: join(directory, name) })),
  );
  if (!compares)
    for (const { running } of all) {
      running.member.proposeOwn = () => Promise.withResolvers().promise;
      running.member.beforeStop = null;
    }
  while (!all.some(({ running }) => running.member.isLeader)) await sleep(10);
  return all;
}

/** Microseconds of CPU time for each command, over all three members. It includes the last round of reports. */
async function takeTurn(cluster: Awaited<ReturnType<Load>>[], callers: number): Promise<number> {
  const leader = cluster.find(({ running }) => running.member.isLeader) ?? cluster[0];
  const [before, endMs] = [process.cpuUsage(), performance.now() + turnMs];
  let count = 0;
  await Promise.all(
    Array.from({ length: callers }, async () => {
      while (performance.now() < endMs) await leader?.call(count++);
    }),
  );
  await leader?.running.member.beforeStop?.();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / count;
}

const median = (numbers: readonly number[]): number =>
  numbers.toSorted((one, other) => one - other)[numbers.length >> 1] ?? 0;
const print = startTable({ command: -24, callers: 7, "without, µs": 12, "with, µs": 12, "median ratio": 12 });
for (const [name, load] of Object.entries(loads).filter(([title]) => title.includes(values.only))) {
  const [plain, compared] = [await startCluster(load, false), await startCluster(load, true)];
  for (const callers of [64, 1]) {
    const pairs: (readonly [number, number])[] = [];
    for (let turn = 0; turn <= turns; turn++)
      pairs.push([await takeTurn(plain, callers), await takeTurn(compared, callers)]);
    // The first turn warms up.
    pairs.shift();
    const [without, within] = [median(pairs.map(([one]) => one)), median(pairs.map(([, other]) => other))];
    print([
      name,
      String(callers),
      formatNumber(without),
      formatNumber(within),
      median(pairs.map(([one, other]) => other / one)).toFixed(2),
    ]);
  }
  await Promise.all([...plain, ...compared].map(({ running }) => running.stop()));
}
rmSync(folder, { recursive: true });
