/** Commands of a disk machine that throw: on every voter, on some, and while voters are missing. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync } from "node:fs";
import { type TestContext, test } from "node:test";
import { rescueMember } from "@quorate/machine-member/node";
import { memberIdOf } from "@quorate/member";
import { until } from "@quorate/testkit";
import { errorOf, itemsOf, type ListMember, listMachine, names, ownMembers, patient } from "./own-members.ts";

const options = { timeout: 60_000 };
const rejected = { code: "command-failed", definite: true };
/** Code in which no command throws. */
const lenient = listMachine({ apply: ({ items }, item) => items.push(item) });

async function three(context: TestContext, settings = {}) {
  const cluster = await ownMembers(context);
  const all = (await Promise.all(names.map((name) => cluster.start(name, listMachine(), settings)))) as [
    ListMember,
    ListMember,
    ListMember,
  ];
  await all[0].propose("first", patient);
  return { cluster, all };
}

const isRefused = (one: ListMember) =>
  one
    .read(() => false, { timeoutMs: 100 })
    .catch((error: unknown) => /has thrown.*missing voters/.test(String(error)));

test("a command that throws on every voter fails alone, and is undone", options, async (context) => {
  const { all } = await three(context);
  const items = Array.from({ length: 60 }, (_, at) => (at % 6 === 3 ? `bad ${at}` : `good ${at}`));
  const results = await Promise.allSettled(
    items.map(async (item, at) => all[at % 3]?.propose(item, { id: item, ...patient })),
  );
  assert.deepEqual(
    results.map((result) => result.status === "rejected" && (result.reason as Error).cause?.constructor),
    items.map((item) => item.startsWith("bad") && RangeError),
  );
  const { code, cause } = await errorOf(all[1].propose("bad 3", { id: "bad 3" }));
  assert.deepEqual(
    [code, cause.name, cause.message, cause["status"]],
    ["command-failed", "RangeError", "bad 3 is taken", 409],
  );
  const expected = ["first", ...items.filter((item) => item.startsWith("good"))].toSorted();
  for (const one of all) assert.deepEqual((await itemsOf(one)).toSorted(), expected);
});

test("a rejected command stays rejected in a replay with code that accepts it", options, async (context) => {
  const cluster = await ownMembers(context, ["a"]);
  const a = await cluster.startWithoutCommits(listMachine());
  await assert.rejects(a.propose("bad", { id: "bad" }), rejected);
  await a.propose("last");
  const dataDir = cluster.crash();
  await a.stop();
  const restarted = await cluster.start("a", lenient, { dataDir });
  assert.deepEqual(await itemsOf(restarted), ["first", "last"]);
  await assert.rejects(restarted.propose("bad", { id: "bad" }), rejected);
});

test(
  "a command that was acknowledged just before a crash is not rejected after a rollback",
  options,
  async (context) => {
    const cluster = await ownMembers(context, ["a"]);
    const a = await cluster.startWithoutCommits(lenient);
    await a.propose("bad for the former code");
    const dataDir = cluster.crash();
    await a.stop();
    const former = await cluster.start("a", listMachine(), { dataDir });
    assert.match((await former.failed).message, /apply of entry \d+ threw.*cannot be rejected/);
    await former.stop();
    assert.deepEqual(await itemsOf(await cluster.start("a", lenient, { dataDir })), [
      "first",
      "bad for the former code",
    ]);
  },
);

for (const survivor of ["the leader", "a follower"])
  test(`a command that only ${survivor} can run is not rejected`, options, async (context) => {
    let able = "";
    const cluster = await ownMembers(context);
    const machineOf = (name: string) =>
      listMachine({
        apply: ({ items }, item) =>
          item === "new" && name !== able ? assert.fail("unknown command") : items.push(item),
      });
    const all = await Promise.all(names.map((name) => cluster.start(name, machineOf(name))));
    await all[0]?.propose("first", patient);
    const one = all.find(({ member }) => member.isLeader === (survivor === "the leader")) as ListMember;
    able = one.member.name;
    assert.equal(await one.propose("new", patient), 2);
    const failed = await Promise.any(
      all.filter((other) => other !== one).map((other) => other.failed.then(() => other)),
    );
    assert.match((await failed.failed).message, /unknown command/);
    await failed.stop();
    assert.deepEqual(await itemsOf(await cluster.start(failed.member.name, lenient)), ["first", "new"]);
  });

test(
  "a throw waits for a missing voter, through restarts, even if that needs a snapshot",
  options,
  async (context) => {
    const settings = {
      limits: { snapshotEntries: 20, catchUpEntries: 1, flushEntries: 10, laggardBytesMax: 1 },
      segmentBytes: 64 * 1024,
    };
    const { cluster, all } = await three(context, settings);
    const [a, b, c] = all;
    await c.stop();
    const lastIndex = c.member.status().lastIndex;
    let count = 1;
    await until(async () => {
      count = await a.propose("x".repeat(4000), patient);
      return [a, b].every(({ member }) => member.inspect().firstIndex > lastIndex + 5);
    });
    await assert.rejects(a.propose("bad", { id: "bad", timeoutMs: 300 }), { definite: false });
    await until(() => isRefused(b));
    await b.stop();
    const back = await Promise.all(["b", "c"].map((name) => cluster.start(name, listMachine(), settings)));
    await assert.rejects(a.propose("bad", { id: "bad", ...patient }), rejected);
    assert.equal(await a.propose("next", patient), count + 1);
    for (const one of back) assert.equal((await itemsOf(one)).length, count + 1);
  },
);

test("the removal of a missing voter ends the wait", options, async (context) => {
  const { all } = await three(context);
  const [a, , c] = all;
  await c.stop();
  const bad = assert.rejects(a.propose("bad", patient), rejected);
  await until(() => isRefused(a));
  await a.member.removeMember(memberIdOf("quorate", "c"));
  await bad;
  assert.equal(await a.propose("next", patient), 2);
});

test("a rescue passes rejected commands, and one that has no verdict", options, async (context) => {
  const { cluster, all } = await three(context, { limits: { flushIntervalMs: 60_000 } });
  const [a, b, c] = all;
  await assert.rejects(a.propose("bad"), rejected);
  await a.propose("second");
  await c.stop();
  await assert.rejects(a.propose("bad again", { timeoutMs: 300 }), { definite: false });
  await until(() => isRefused(a));
  await Promise.all([a.stop(), b.stop()]);
  await rescueMember({ ...cluster.founder, dataDir: cluster.dirOf("a"), machine: listMachine() });
  const rescued = await cluster.startNew(listMachine());
  assert.equal(await rescued.propose("third", patient), 3);
  await assert.rejects(rescued.propose("bad"), rejected);
});

test(
  "a recorded directory with commit record 2, marks, reports and verdicts replays",
  options,
  async (context) => {
    const cluster = await ownMembers(context, ["a"]);
    mkdirSync(cluster.dirOf("a"));
    execFileSync("tar", ["-xzf", `${import.meta.dirname}/disk-machine-2.tar.gz`, "-C", cluster.dirOf("a")]);
    const machine = listMachine({
      apply: ({ items }, item) => items.push(item),
      digest: ({ items }) => items.join(),
    });
    const a = await cluster.start("a", machine, { peers: { a: "127.0.0.1:26120" } });
    assert.deepEqual(await itemsOf(a), ["first", "second", "third"]);
  },
);

test("a voter that returns without its data ends the wait", options, async (context) => {
  const cluster = await ownMembers(context);
  const start = (name: string) =>
    cluster.start(name, listMachine(), {
      peers: undefined,
      listen: cluster.peers[name] ?? "",
      join: Object.values(cluster.peers),
      bootstrapExpect: 3,
    } as never);
  const [a, , c] = await Promise.all([start("a"), start("b"), start("c")]);
  await a.propose("first", patient);
  await itemsOf(c);
  await c.stop();
  rmSync(cluster.dirOf("c"), { recursive: true });
  const bad = assert.rejects(a.propose("bad", patient), rejected);
  await until(() => isRefused(a));
  await assert.rejects(a.propose("next", { timeoutMs: 100 }), {
    message: new RegExp(`c \\(ID ${c.member.id}\\)`),
  });
  const empty = await start("c");
  await bad;
  assert.deepEqual(await itemsOf(empty), ["first"]);
});

test(
  "a throw fails alone although the members restarted before their first command",
  options,
  async (context) => {
    const cluster = await ownMembers(context);
    const first = await Promise.all(names.map((name) => cluster.start(name, listMachine())));
    await Promise.all(first.map(itemsOf));
    await Promise.all(first.map((one) => one.stop()));
    const [a] = await Promise.all([cluster.start("a", listMachine()), cluster.start("b", listMachine())]);
    const bad = assert.rejects(a.propose("bad", patient), rejected);
    await until(() => isRefused(a));
    await cluster.start("c", listMachine());
    await bad;
  },
);

test(
  "a member that has run a command stops when its replay meets the rejection",
  options,
  async (context) => {
    const cluster = await ownMembers(context, ["a"]);
    const a = await cluster.startWithoutCommits(listMachine());
    await assert.rejects(a.propose("bad"), rejected);
    await a.member.beforeStop?.();
    const dataDir = cluster.crash();
    await a.stop();
    // These are the notes of a standby that has run the command, and was passed over.
    rmSync(`${dataDir}/state/.withheld`);
    assert.match(
      (await (await cluster.start("a", lenient, { dataDir })).failed).message,
      /outcomes of entries .* differ/,
    );
  },
);
