/**
 * A command throws on its proposer and on a majority. Another member runs it, uses its outcome, and goes missing before any peer knows.
 * These are the counter-examples to a rejection by fewer members; see the README of packages/machine-member.
 */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { memberIdOf } from "@quorate/member";
import { until } from "@quorate/testkit";
import { itemsOf, type ListMember, listMachine, names, ownMembers, patient } from "./own-members.ts";

const options = { timeout: 60_000 };
const lenient = listMachine({ apply: ({ items }, item) => items.push(item) });

/** The ways in which a member that has not proposed `bad` shows its effect. */
const uses = {
  repeat: async (one: ListMember) => assert.equal(await one.propose("bad", { id: "order", ...patient }), 2),
  later: async (one: ListMember) => assert.equal(await one.propose("later", patient), 3),
  read: async (one: ListMember) => assert.deepEqual(await itemsOf(one), ["first", "bad"]),
};

async function check(context: TestContext, role: "voter" | "learner", use: keyof typeof uses): Promise<void> {
  const cluster = await ownMembers(context, [...names, "d"]);
  const { d: address = "", ...peers } = cluster.peers;
  const name = role === "voter" ? "c" : "d";
  const settings = role === "voter" ? { peers } : { join: true };
  const voters = await Promise.all(
    names.map((one) => cluster.start(one, one === name ? lenient : listMachine(), { peers })),
  );
  const [leader, proposer] = voters as [ListMember, ListMember];
  await leader.propose("first", patient);
  if (!leader.member.isLeader)
    await voters.find(({ member }) => member.isLeader)?.member.transferLeadership(leader.member.id);
  await until(() => leader.member.isLeader);
  if (role === "learner")
    await leader.member.addMember(
      { id: memberIdOf("quorate", name), name, addresses: [address] },
      { as: "learner", ...patient },
    );
  const able = role === "voter" ? (voters[2] as ListMember) : await cluster.start(name, lenient, settings);
  await itemsOf(able);
  await leader.member.beforeStop?.();

  // While a query runs, the leader does not get to the command, so it neither polls the members nor asks for checksums.
  const [querying, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const query = leader.read(() => (querying.resolve(), released.promise), patient);
  try {
    await querying.promise;
    await assert.rejects(proposer.propose("bad", { id: "order", timeoutMs: 200 }), { definite: false });
    await until(() => able.read(({ items }) => items.includes("bad"), { consistency: "stale" }));
    await uses[use](able);
    able.member.isolate(true);
    await able.stop();
  } finally {
    released.resolve();
  }
  await query;

  const refusal = await until(() =>
    proposer
      .read(() => "the command was rejected", { timeoutMs: 100 })
      .catch((error: unknown) => /has thrown/.test(String(error)) && String(error)),
  );
  assert.match(refusal, new RegExp(`: ${name} \\(ID ${able.member.id}\\)`));
  await cluster.start(name, lenient, settings);
  const failures = voters.filter((one) => one !== able).map(({ failed }) => failed);
  assert.match((await Promise.race(failures)).message, /a member has run this command/);
}

test(
  "a command is not rejected while a voter is missing that has acknowledged its repeat",
  options,
  (context) => check(context, "voter", "repeat"),
);

test(
  "a command is not rejected while a voter is missing that has acknowledged a command that depends on it",
  options,
  (context) => check(context, "voter", "later"),
);

test(
  "a command is not rejected while a voter is missing that has served a read with its effect",
  options,
  (context) => check(context, "voter", "read"),
);

test(
  "a command is not rejected while a learner is missing that has acknowledged its repeat",
  options,
  (context) => check(context, "learner", "repeat"),
);

test(
  "a command is not rejected while a learner is missing that has acknowledged a command that depends on it",
  options,
  (context) => check(context, "learner", "later"),
);
