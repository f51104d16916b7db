/** Members of a typed or a disk machine compare their outcomes, on real sockets and disks. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { isCausedBy } from "@quorate/foundation";
import { createStateMachine } from "@quorate/machine";
import { defineMachine } from "@quorate/machine/define";
import { rescueMember, restoreMember } from "@quorate/machine-member/node";
import { until } from "@quorate/testkit";
import { errorOf, itemsOf, listMachine, names, ownMembers, patient } from "./own-members.ts";

const options = { timeout: 60_000 };

/** `price` stands for whatever differs between members or deploys. No result shows it. */
const shop = (price: number) =>
  defineMachine({
    initial: { orders: new Map<string, { price: number }>() },
    commands: { order: ({ orders }, item: string) => orders.set(item, { price }).size },
  });

test(
  "a member whose changes differ from the majority's stops, and the others continue",
  options,
  async (context) => {
    const cluster = await ownMembers(context);
    const [a, b, c] = await Promise.all([
      cluster.start("a", shop(1)),
      cluster.start("b", shop(1)),
      cluster.start("c", shop(2)),
    ]);
    await a.propose("order", "lamp", patient);
    assert.match(
      (await c.member.failed).message,
      /outcomes of entries \d+–\d+ differ from those of the majority.*replace this member/,
    );
    await assert.rejects(c.read(({ orders }) => orders.size, { consistency: "stale" }));
    assert.equal(await b.propose("order", "desk", patient), 2);
  },
);

test("if all members differ none serves, and a rescue continues from one", options, async (context) => {
  const cluster = await ownMembers(context);
  const all = await Promise.all(names.map((name, at) => cluster.start(name, shop(at))));
  await all[0]?.propose("order", "lamp", patient);
  assert.match(
    (await Promise.race(all.map(({ member }) => member.failed))).message,
    /no majority agrees.*rescueMember/,
  );
  for (const one of all) await until(() => one.read(() => false, { consistency: "stale" }).catch(() => true));
  await Promise.all(all.map((one) => one.stop()));
  await rescueMember({
    ...cluster.founder,
    dataDir: cluster.dirOf("b"),
    stateMachine: createStateMachine(shop(7)),
  });
  const rescued = await cluster.startNew(shop(7));
  assert.equal(await rescued.propose("order", "desk", patient), 2);
  await rescued.stop();
  assert.equal(await (await cluster.startNew(shop(7))).read(({ orders }) => orders.get("lamp")?.price), 7);
});

test("two voters that disagree reject calls until the third decides", options, async (context) => {
  const cluster = await ownMembers(context);
  const [a, b, c] = await Promise.all([
    cluster.start("a", shop(1)),
    cluster.start("b", shop(2)),
    cluster.start("c", shop(1)),
  ]);
  await c.stop();
  await a.propose("order", "lamp", patient);
  for (const one of [a, b])
    await until(() => one.read(() => false).catch((error: unknown) => isCausedBy(error, "refused")));
  await assert.rejects(a.propose("order", "desk"), { definite: true, message: /start the missing voters/ });
  await cluster.start("c", shop(1));
  assert.match((await b.member.failed).message, /differ from those of the majority/);
  await until(() => a.read(() => true).catch(() => false));
  assert.equal(await a.propose("order", "desk", patient), 2);
});

test(
  "a replay with an edited command stops, and the former code still has every write",
  options,
  async (context) => {
    const cluster = await ownMembers(context, ["a"]);
    const first = await cluster.start("a", shop(1));
    await Promise.all(Array.from({ length: 2000 }, (_, at) => first.propose("order", `item ${at}`, patient)));
    await first.stop();
    // A snapshot is due from the first entries of the replay on.
    const edited = await cluster.start("a", shop(2), { limits: { snapshotEntries: 1 } });
    assert.match(
      (await edited.member.failed).message,
      /differ from those that this member has logged.*former code/,
    );
    await edited.stop();
    const prices = await (await cluster.start("a", shop(1))).read(
      ({ orders }) => [...orders.values()],
      patient,
    );
    assert.deepEqual(
      prices,
      Array.from({ length: 2000 }, () => ({ price: 1 })),
    );
  },
);

test(
  "the repeat of a command that threw has the same error, also after a restart",
  options,
  async (context) => {
    const machine = defineMachine({
      initial: {},
      commands: {
        book() {
          throw Object.assign(new RangeError("sold out"), { status: 409, since: new Date(5) });
        },
      },
    });
    const cluster = await ownMembers(context, ["a"]);
    for (let run = 0; run < 2; run++) {
      const a = await cluster.start("a", machine);
      const { cause } = await errorOf(a.propose("book", undefined, { id: "one", ...patient }));
      assert.deepEqual(
        [cause.name, cause.message, cause["status"], cause["since"]],
        ["RangeError", "sold out", 409, new Date(5)],
      );
      await a.member.snapshot();
      await a.stop();
    }
  },
);

test("a disk member whose results differ stops, also after a restart", options, async (context) => {
  const cluster = await ownMembers(context);
  const wrong = listMachine({ apply: ({ items }, item) => -items.push(item) });
  const [a, , c] = await Promise.all([
    cluster.start("a", listMachine()),
    cluster.start("b", listMachine()),
    cluster.start("c", wrong),
  ]);
  await a.propose("lamp", patient);
  assert.match((await c.failed).message, /outcomes of entries \d+–\d+ differ from those of the majority/);
  await c.stop();
  assert.match((await (await cluster.start("c", wrong)).failed).message, /outcomes of entries/);
  assert.equal(await a.propose("desk", patient), 2);
});

test(
  "a digest finds a difference that no result shows, and a member without one abstains",
  options,
  async (context) => {
    const cluster = await ownMembers(context, ["a", "b", "c", "d", "e"]);
    const digest = ({ items }: { items: string[] }) => items.join();
    const [a, , , d, e] = await Promise.all([
      cluster.start("a", listMachine({ digest })),
      cluster.start("b", listMachine({ digest })),
      cluster.start("c", listMachine({ digest })),
      cluster.start("d", listMachine()),
      cluster.start("e", listMachine({ digest, apply: ({ items }, item) => items.push(`${item}!`) })),
    ]);
    await a.propose("lamp", patient);
    if (d.member.isLeader) await d.member.stepDown();
    assert.match((await e.failed).message, /as the machine's digest shows them, differ/);
    assert.deepEqual(await itemsOf(d), ["lamp"]);
  },
);

test("a disk member does not commit a replay with an edited command", options, async (context) => {
  const cluster = await ownMembers(context, ["a"]);
  const first = await cluster.startWithoutCommits(listMachine());
  await first.backup(join(cluster.folder, "backup"));
  await Promise.all(Array.from({ length: 600 }, (_, at) => first.propose(`item ${at}`, patient)));
  await first.member.beforeStop?.();
  const dataDir = cluster.crash();
  const items = await itemsOf(first);
  await first.stop();
  const edited = await cluster.start("a", listMachine({ apply: () => 0 }), {
    dataDir,
    limits: { flushEntries: 1 },
  });
  assert.match((await edited.failed).message, /differ from those that this member has logged/);
  await edited.stop();
  const former = await cluster.start("a", listMachine(), { dataDir });
  assert.deepEqual(await itemsOf(former), items);
  await former.stop();
  await restoreMember({ ...cluster.founder, machine: listMachine(), backup: join(cluster.folder, "backup") });
  assert.equal(await (await cluster.startNew(listMachine())).propose("second", patient), 2);
});
