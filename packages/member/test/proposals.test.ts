/** Proposals: results, order, limits and errors. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { electionTimeoutMs, VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import { MemberError } from "../src/index.ts";

test("a proposal resolves with the state machine's result, at every member", async () => {
  const cluster = await VirtualCluster.started();
  assert.equal(await cluster.propose("a", "one"), 1);
  assert.equal(await cluster.propose("b", "two"), 2);
  assert.equal(await cluster.propose("c", "three"), 3);
  assert.deepEqual(await cluster.converged(), ["one", "two", "three"]);
});

test("proposals of one member are applied in the order of the calls", async () => {
  const cluster = await VirtualCluster.started();
  for (const [position, name] of ["a", "b", "c"].entries()) {
    const before = position * 100;
    const calls = Array.from({ length: 100 }, (_, count) =>
      cluster.member(name).propose(text(`${name}${count}`)),
    );
    const results = await cluster.run(Promise.all(calls));
    assert.deepEqual(
      results,
      Array.from({ length: 100 }, (_, count) => before + count + 1),
    );
  }
  const texts = await cluster.converged();
  assert.equal(texts.length, 300);
});

test("a write proposed at a follower is visible there at once, even to a stale read", async () => {
  const cluster = await VirtualCluster.started();
  for (const host of cluster.hosts.values()) {
    const member = host.running;
    const seen = member
      .propose(text(`mine ${host.name}`))
      .then(() =>
        member.read(() => host.machine.texts.includes(`mine ${host.name}`), { consistency: "stale" }),
      );
    assert.equal(await cluster.run(seen), true);
  }
});

test("a follower's proposals need no response, and their requests end with the leader's append", async () => {
  const cluster = await VirtualCluster.started();
  await cluster.advance(300);
  const [follower = assert.fail()] = cluster.followers();
  let responses = 0;
  cluster.onEnvelope = ({ kind, to }) =>
    void (responses += Number(kind === "response" && to === follower.id));
  const fromMs = cluster.clock.now();
  // More than may wait for one leader's response.
  for (let count = 1; count <= 100; count++) assert.equal(await cluster.propose(follower.name, "x"), count);
  assert.equal(responses, 0);
  assert.ok(cluster.clock.now() - fromMs < 2000);
  assert.ok((follower.running.status().writeTimes?.commitMs ?? 0) > 0, "placed before it was applied");
});

test("a follower that receives no entries learns from a response where its proposal is", async () => {
  const cluster = await VirtualCluster.started({ settings: { limits: { inflightMessagesMax: 1 } } });
  const lead = await cluster.leader();
  const [follower = assert.fail()] = cluster.followers();
  cluster.loses = ({ to, lane }) => to === follower.id && lane === "bulk";
  await cluster.propose(lead.name, "fills the window");
  const error = await cluster.rejection(follower.running.propose(text("placed"), { timeoutMs: 300 }));
  assert.match(String(error), /it is in the log at index/);
});

test("proposals over the limit get a definite error, and the others succeed", async () => {
  const cluster = await VirtualCluster.started({ settings: { limits: { proposalsMax: 10 } } });
  for (const name of ["a", "b", "c"]) {
    const calls = Array.from({ length: 15 }, (_, count) =>
      cluster.member(name).propose(text(`${name}${count}`)),
    );
    const settled = await cluster.run(Promise.allSettled(calls));
    const refused = settled.flatMap((one) => (one.status === "rejected" ? [one.reason as MemberError] : []));
    assert.equal(refused.length, 5);
    for (const error of refused) assert.deepEqual([error.code, error.definite], ["too-many-requests", true]);
  }
  assert.equal((await cluster.converged()).length, 30);
});

test("a full proposal queue does not block the leader's internal proposals", async () => {
  const cluster = await VirtualCluster.started({
    settings: { limits: { proposalsMax: 2, proposalBytesMax: 120 } },
  });
  const member = (await cluster.leader()).running;
  const calls = ["one", "two"].map((word) => member.propose(text(word.padEnd(40, "."))));
  await assert.rejects(cluster.run(member.propose(text("three"))), { code: "too-many-requests" });
  const decisions = Array.from({ length: 5 }, () => member.proposeInTerm(text("decided"), member.term));
  assert.deepEqual(await cluster.run(Promise.all(decisions)), [1, 2, 3, 4, 5]);
  await cluster.run(Promise.all(calls));
});

test("the total size of pending proposals is limited", async () => {
  const cluster = await VirtualCluster.started({ settings: { limits: { proposalBytesMax: 1000 } } });
  const member = cluster.member("b");
  const calls = Array.from({ length: 5 }, (_, count) =>
    member.propose(text("x".repeat(300) + String(count))),
  );
  const settled = await cluster.run(Promise.allSettled(calls));
  assert.deepEqual(
    settled.map((one) => one.status),
    ["fulfilled", "fulfilled", "fulfilled", "rejected", "rejected"],
  );
});

test("a command of exactly the size limit is accepted, and one byte more is rejected", async () => {
  const cluster = await VirtualCluster.started({ settings: { limits: { commandBytesMax: 100 } } });
  for (const name of ["a", "b", "c"]) {
    await cluster.run(cluster.member(name).propose(new Uint8Array(100)));
    const error = await cluster.rejection(cluster.member(name).propose(new Uint8Array(101)));
    assert.ok(error instanceof MemberError);
    assert.deepEqual([error.code, error.definite], ["too-large", true]);
  }
});

test("without a leader, a proposal waits and then times out with a definite error", async () => {
  const cluster = await VirtualCluster.started();
  const [follower] = cluster.followers();
  assert.ok(follower);
  for (const host of cluster.hosts.values()) if (host !== follower) host.crash();
  await cluster.clock.until(() => follower.running.status().lead === 0, 5000);
  const error = await cluster.rejection(follower.running.propose(text("lost"), { timeoutMs: 300 }));
  assert.ok(error instanceof MemberError);
  assert.deepEqual([error.code, error.definite], ["no-leader", true]);
  for (const host of cluster.hosts.values()) if (host !== follower) host.start();
  await cluster.ready();
  assert.deepEqual(await cluster.converged(), []);
});

test("a proposal that the leader may have accepted times out with an indeterminate error", async () => {
  const cluster = await VirtualCluster.started();
  const [follower] = cluster.followers();
  const lead = await cluster.leader();
  assert.ok(follower);
  cluster.cutOneWay(lead, follower);
  const error = await cluster.rejection(follower.running.propose(text("unheard"), { timeoutMs: 1000 }));
  assert.ok(error instanceof MemberError);
  assert.deepEqual([error.code, error.definite], ["timeout", false]);
});

test("a leader's proposal that another entry replaces is superseded, and never appears", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  await cluster.propose(lead.name, "before");
  cluster.cutOff(lead);
  const lost = cluster.rejection(lead.running.propose(text("lost"), { timeoutMs: 20_000 }));
  const other = await cluster.leader(lead);
  await cluster.propose(other.name, "after 1");
  await cluster.propose(other.name, "after 2");
  cluster.heal();
  const error = await lost;
  assert.ok(error instanceof MemberError);
  assert.deepEqual([error.code, error.definite], ["superseded", true]);
  assert.deepEqual(await cluster.converged(), ["before", "after 1", "after 2"]);
});

test("a proposal sent to a crashed leader is superseded once a new leader commits, and can be retried", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const [asker] = cluster.followers();
  assert.ok(asker !== undefined);
  // The leader hears everything and is heard by nobody: it appends the proposal, and that is all that comes of it.
  for (const other of cluster.hosts.values()) if (other !== lead) cluster.cutOneWay(lead, other);
  const begunAtMs = cluster.clock.now();
  const call = asker.running.propose(text("lost"));
  call.catch(() => undefined);
  await cluster.advance(20);
  lead.kill();
  cluster.heal();
  const error = await cluster.rejection(call);
  assert.ok(error instanceof MemberError);
  assert.deepEqual([error.code, error.definite], ["superseded", true]);
  assert.ok(cluster.clock.now() - begunAtMs < 4 * electionTimeoutMs);
  assert.equal(await cluster.propose(asker.name, "again"), 1);
  lead.start();
  assert.deepEqual(await cluster.converged(), ["again"]);
});

test("aborting a proposal gives a definite error before the call, an indeterminate one during it", async () => {
  const cluster = await VirtualCluster.started();
  const member = cluster.member("a");
  const early = await cluster.rejection(member.propose(text("never"), { signal: AbortSignal.abort() }));
  assert.ok(early instanceof MemberError);
  assert.deepEqual([early.code, early.definite], ["aborted", true]);
  const controller = new AbortController();
  const call = member.propose(text("perhaps"), { signal: controller.signal });
  controller.abort();
  const late = await cluster.rejection(call);
  assert.ok(late instanceof MemberError);
  assert.deepEqual([late.code, late.definite], ["aborted", false]);
  assert.equal((await cluster.converged()).includes("never"), false);
});

test("calls waiting for an unresponsive leader do not block calls to its successor", async () => {
  const cluster = await VirtualCluster.started();
  const silent = await cluster.leader();
  const [busy] = cluster.followers();
  assert.ok(busy);
  silent.pause();
  const lost: Promise<unknown>[] = [];
  // More than may wait for one leader's answer.
  for (let count = 0; count < 100; count++) {
    lost.push(busy.running.propose(text(`lost ${count}`)).catch(() => undefined));
    await cluster.advance(1);
  }
  const next = await cluster.leader(silent);
  await cluster.clock.until(() => busy.running.lead === next.id, 1000);
  const fromMs = cluster.clock.now();
  await cluster.propose(busy.name, "next");
  assert.ok(cluster.clock.now() - fromMs < electionTimeoutMs, `${cluster.clock.now() - fromMs} ms`);
  silent.resume();
  await cluster.run(Promise.all(lost));
  const texts = await cluster.converged();
  assert.equal(new Set(texts).size, texts.length, "nothing took effect twice");
});

test("a re-elected leader rejects a delayed proposal from its earlier term", async () => {
  const cluster = await VirtualCluster.started();
  await cluster.advance(300);
  const lead = await cluster.leader();
  const [home, other] = cluster.followers();
  assert.ok(home && other);
  cluster.delayMs = ({ kind, from }) => (kind === "request" && from === home.id ? 2000 : 1);
  const outcome = home.running.propose(text("late")).catch((error: unknown) => error);
  await cluster.advance(5);
  cluster.delayMs = () => 1;
  await cluster.run(lead.running.transferLeadership(other.id));
  await cluster.propose(other.name, "between");
  await cluster.run(other.running.transferLeadership(lead.id));
  await cluster.propose(lead.name, "after");
  const error = await cluster.run(outcome);
  assert.ok(error instanceof MemberError, "its caller knows already that it never takes effect");
  assert.deepEqual([error.code, error.definite], ["superseded", true]);
  await cluster.advance(3000);
  assert.deepEqual(await cluster.converged(), ["between", "after"]);
});

test("a proposal rejected during a leadership transfer is accepted once the transfer is abandoned", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const [target, other] = cluster.followers();
  assert.ok(target && other);
  await cluster.advance(500);
  const { term } = lead.running;
  cluster.cutOff(target);
  lead.running.transferLeadership(target.id).catch(() => undefined);
  await cluster.advance(5);
  assert.equal(await cluster.propose(other.name, "meanwhile"), 1);
  assert.equal(lead.running.term, term);
});

test("simultaneous proposals that fill several batches are all applied, in order", async () => {
  const cluster = await VirtualCluster.started();
  for (const [round, { running }] of [await cluster.leader(), ...cluster.followers().slice(1)].entries()) {
    const calls = [1, 2, 3].map(() => running.propose(text("x".repeat(300_000))));
    assert.deepEqual(
      await cluster.run(Promise.all(calls)),
      [1, 2, 3].map((count) => 3 * round + count),
    );
  }
});

test("a lost proposal times out on schedule while other entries are applied", async () => {
  const cluster = await VirtualCluster.started({ settings: { limits: { requestTimeoutMs: 1000 } } });
  const lead = await cluster.leader();
  const [follower] = cluster.followers();
  assert.ok(follower);
  cluster.loses = ({ kind, from }) => kind === "request" && from === follower.id;
  let end = "";
  follower.running.propose(text("lost")).catch((error: unknown) => (end = (error as MemberError).code));
  for (let count = 0; count < 15; count++) {
    await cluster.propose(lead.name, "other");
    await cluster.advance(100);
  }
  assert.equal(end, "timeout");
});

test("an inbox smaller than the cluster does not starve any member", async () => {
  const names = ["a", "b", "c", "d", "e"];
  const cluster = await VirtualCluster.started({ names, settings: { limits: { inboxMax: 3 } } });
  const lead = await cluster.leader();
  for (const follower of cluster.followers()) {
    cluster.cutOff(follower);
    await cluster.propose(lead.name, follower.name);
    cluster.heal();
    assert.equal((await cluster.converged(2000)).at(-1), follower.name);
  }
});

test("an overflowing inbox keeps the earliest appends, on which the later ones depend", async () => {
  const cluster = await VirtualCluster.started({
    settings: { limits: { inboxMax: 10, messageBytesMax: 1 } },
  });
  const lead = await cluster.leader();
  const [follower] = cluster.followers();
  assert.ok(follower);
  cluster.cutOff(follower);
  for (let count = 0; count < 100; count++) await cluster.propose(lead.name, `value ${count}`);
  cluster.delayMs = () => 20;
  cluster.heal();
  // Two round trips for ten entries, not for one.
  assert.equal((await cluster.converged(3000)).length, 100);
});

for (const held of ["heartbeats", "responses"])
  test(`a lagging follower gets few copies of an append when many ${held} arrive at once`, async () => {
    const cluster = await VirtualCluster.started();
    const lead = await cluster.leader();
    const [follower = assert.fail()] = cluster.followers();
    const value = "x".repeat(10_000);
    cluster.cutOff(follower);
    await cluster.advance(1000);
    // A new leader probes each follower.
    await cluster.run(cluster.member(lead.name).stepDown({ force: true }));
    await cluster.propose((await cluster.leader(lead)).name, value);
    // The link returns, but stalls in one direction, and loses the appends.
    const releasedAtMs = cluster.clock.now() + 3000;
    const isHeld: typeof cluster.loses = ({ from, to }) =>
      (held === "heartbeats" ? to : from) === follower.id;
    const isAppend: typeof cluster.loses = ({ to, lane }) => to === follower.id && lane === "bulk";
    cluster.delayMs = (envelope) => (isHeld(envelope) ? Math.max(1, releasedAtMs - cluster.clock.now()) : 1);
    cluster.loses = isAppend;
    cluster.heal();
    await cluster.advance(2999);
    let bytes = 0;
    cluster.onEnvelope = (envelope) => void (bytes += isAppend(envelope) ? envelope.payload.length : 0);
    await cluster.advance(10);
    const copies = Math.floor(bytes / value.length);
    assert.ok(copies >= 1 && copies <= 3, `${copies} copies`);
    cluster.loses = () => false;
    assert.deepEqual(await cluster.converged(), [value]);
  });

test("a command that is applied in parts gets as much time as the rest of a busy event loop", async () => {
  const cluster = await VirtualCluster.started({ names: ["a"] });
  const { clock, machine } = cluster.host("a");
  const partsByIteration: number[] = [];
  let parts = 0;
  let endedAtMs = 0;
  machine.applySome = (commands) => {
    partsByIteration.push(clock.now() === endedAtMs ? (partsByIteration.pop() ?? 0) + 1 : 1);
    clock.spend(4);
    endedAtMs = clock.now();
    return ++parts < 10 ? [] : machine.apply(commands);
  };
  clock.lateByUs = 10_000;
  assert.equal(await cluster.propose("a", "slow"), 1);
  assert.deepEqual(partsByIteration, [5, 3, 2]);
});
