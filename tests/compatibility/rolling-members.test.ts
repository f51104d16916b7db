/** Members of `startMember` go from 0.8.0 to this checkout and back, one at a time, under commands. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import * as current from "@quorate/quorate";
import { until } from "@quorate/testkit";
import { itemsOf, listSpec, names, ownMembers, patient } from "../machine-member/own-members.ts";
import { releasedLibrary } from "../support/previous-release.ts";

const options = { timeout: 180_000 };

/** A machine that holds a list. `add` returns the list's new length. */
type ListMachine<Running> = {
  readonly start: (name: string, release: typeof current) => Promise<Running>;
  readonly add: (one: Running, item: string) => Promise<number>;
  readonly read: (one: Running) => Promise<readonly string[]>;
};

/** Upgrades all members, rolls them back, and upgrades `c` again. Returns the members, and the list that they all hold. */
async function upgrade<Running extends { stop(): Promise<void> }>(
  context: TestContext,
  { start, add, read }: ListMachine<Running>,
): Promise<{ readonly all: Running[]; readonly items: readonly string[] }> {
  const old = await releasedLibrary();
  /** The length that each acknowledged command returned. */
  const acknowledged = new Map<string, number>();
  let sent = 0;
  const startWriter = async (name: string, release: typeof current) => {
    const writer = { one: await start(name, release), count: 0, isStopping: false };
    const writing = (async () => {
      while (!writer.isStopping && !context.signal.aborted) {
        const item = `item ${sent++}`;
        try {
          acknowledged.set(item, await add(writer.one, item));
          writer.count++;
        } catch (error) {
          // A past release has its own class of this name.
          if ((error as Error).name !== "MemberError") throw error;
        }
        await delay(10);
      }
    })();
    return Object.assign(writer, { stopWriting: () => ((writer.isStopping = true), writing) });
  };
  const writers = await Promise.all(names.map((name) => startWriter(name, old)));
  const untilWritten = (through: typeof writers) => {
    const wanted = through.map(({ count }) => count + 5);
    return until(() => through.every(({ count }, at) => count >= (wanted[at] ?? 0)));
  };
  const replace = async (at: 0 | 1 | 2, release: typeof current): Promise<void> => {
    await Promise.all([writers[at]?.stopWriting(), writers[at]?.one.stop()]);
    await untilWritten(writers.toSpliced(at, 1));
    writers[at] = await startWriter(names[at], release);
    await untilWritten(writers);
  };
  await untilWritten(writers);
  for (const release of [current, old]) for (const at of [0, 1, 2] as const) await replace(at, release);
  await replace(2, current);
  await Promise.all(writers.map(({ stopWriting }) => stopWriting()));

  const all = writers.map(({ one }) => one);
  const [items = [], ...others] = await Promise.all(all.map(read));
  assert.deepEqual(others, [items, items]);
  assert.equal(new Set(items).size, items.length);
  for (const [item, length] of acknowledged) assert.equal(items[length - 1], item);
  context.diagnostic(`${acknowledged.size} acknowledged commands are on every member`);
  return { all, items };
}

test(
  "a typed machine keeps every command through an upgrade from 0.8.0 and its rollback, and compares outcomes with that release",
  options,
  async (context) => {
    const cluster = await ownMembers(context);
    let odd = "";
    const specOf = (name: string) => ({
      initial: { items: [] as string[], seen: new Set([1]) },
      commands: {
        add: ({ items }: { items: string[] }, item: string) => items.push(item) + (name === odd ? 1 : 0),
        has: (state: { seen: Set<number> }) => isDeepStrictEqual(state.seen, new Set([1])),
      },
    });
    const start = (name: string, release: typeof current) =>
      cluster.start(name, release.defineMachine(specOf(name)), {}, release);
    const { all, items } = await upgrade<Awaited<ReturnType<typeof start>>>(context, {
      start,
      add: (one, item) => one.propose("add", item, patient),
      read: (one) => one.read((state) => [...state.items], patient),
    });
    for (const one of all) assert.equal(await one.propose("has", undefined, patient), true);
    const [a, , c] = all;
    odd = "c";
    assert.equal(await a?.propose("add", "last", patient), items.length + 1);
    assert.match(String(await c?.member.failed), /differ from those of the majority/);
  },
);

test(
  "a disk machine keeps every command through an upgrade from 0.8.0 and its rollback, and rejects one that throws in both releases",
  options,
  async (context) => {
    const cluster = await ownMembers(context);
    const start = (name: string, release: typeof current) =>
      cluster.start(name, release.defineDiskMachine(listSpec()), {}, release);
    const { all, items } = await upgrade<Awaited<ReturnType<typeof start>>>(context, {
      start,
      add: (one, item) => one.propose(item, patient),
      read: itemsOf,
    });
    await assert.rejects(async () => all[2]?.propose("bad", patient), { code: "command-failed" });
    for (const one of all) assert.deepEqual(await itemsOf(one), items);
  },
);
