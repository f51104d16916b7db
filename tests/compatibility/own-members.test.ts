/** Members of `startMember` are upgraded from 0.7.0 one at a time, under commands. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { defineMachine } from "@quorate/machine/define";
import { until } from "@quorate/testkit";
import { itemsOf, listMachine, listSpec, names, ownMembers, patient } from "../machine-member/own-members.ts";
import { releasedLibrary } from "../support/previous-release.ts";

const options = { timeout: 180_000 };
const silent = { log: { debug() {}, info() {}, warn() {}, error() {} } } as object;

/** Returns the members after an upgrade of `a`, its rollback, and the upgrade of all. `write` runs at each member after each step. */
async function upgrade<Running extends { stop(): Promise<void> }>(
  start: (name: string, isOld: boolean) => Promise<Running>,
  write: (one: Running) => Promise<unknown>,
): Promise<Running[]> {
  const all: Running[] = await Promise.all(names.map((name) => start(name, true)));
  for (const one of all) await write(one);
  for (const [at, isOld] of [
    [0, false],
    [0, true],
    [0, false],
    [1, false],
    [2, false],
  ] as const) {
    await all[at]?.stop();
    all[at] = await start(names[at], isOld);
    for (const one of all) await write(one);
  }
  return all;
}

test("a typed machine upgrades from 0.7.0, and then compares its outcomes", options, async (context) => {
  const [old, cluster] = [await releasedLibrary(), await ownMembers(context)];
  let odd = "";
  const specOf = (name: string) => ({
    initial: { count: 0, seen: new Set([1]) },
    commands: {
      add: (state: { count: number }) => (state.count += name === odd ? 2 : 1),
      has: (state: { seen: Set<number> }) => isDeepStrictEqual(state.seen, new Set([1])),
    },
  });
  let count = 0;
  const [a, , c] = await upgrade(
    (name, isOld) =>
      isOld
        ? cluster.start(name, old.defineMachine(specOf(name)), silent, old)
        : cluster.start(name, defineMachine(specOf(name))),
    async (one) => {
      const id = `add ${++count}`;
      assert.equal(await until(() => one.propose("add", undefined, { id }).catch(() => false)), count);
      await one.propose("has").catch(() => undefined);
    },
  );
  await until(() => a?.propose("has").catch(() => false));
  odd = "c";
  assert.equal(await a?.propose("add", undefined, patient), count + 1);
  assert.match(String(await c?.member.failed), /differ from those of the majority/);
});

test(
  "a disk machine upgrades from 0.7.0, and then rejects a command that throws",
  options,
  async (context) => {
    const [old, cluster] = [await releasedLibrary(), await ownMembers(context)];
    let count = 0;
    const all = await upgrade(
      (name, isOld) =>
        isOld
          ? cluster.start(name, old.defineDiskMachine(listSpec()), silent, old)
          : cluster.start(name, listMachine()),
      async (one) => assert.equal(await one.propose("item", patient), ++count),
    );
    await assert.rejects(async () => all[2]?.propose("bad", patient), { code: "command-failed" });
    for (const one of all) assert.equal((await itemsOf(one)).length, count);
  },
);
