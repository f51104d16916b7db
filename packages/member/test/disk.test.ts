/** Disks that stall, fail, fill up, are empty or corrupt. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import { logDirectory } from "@quorate/testkit/fixtures/member/virtual-host";
import { MemberError } from "../src/index.ts";

test("a leader whose disk stalls hands over, and does not campaign before it has recovered", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  await cluster.propose(lead.name, "before");
  lead.stallDisk();
  lead.running.propose(text("during")).catch(() => undefined);
  const other = await cluster.leader(lead);
  assert.ok(cluster.events.of("disk-stalled", lead.name).length > 0);
  await cluster.propose(other.name, "after");
  const startedBefore = cluster.events.countOfCore("campaign-started", lead.name);
  await cluster.advance(3000);
  // Cut off, it would campaign if its disk were well.
  cluster.cutOff(lead);
  await cluster.advance(3000);
  assert.equal(cluster.events.countOfCore("campaign-started", lead.name), startedBefore);
  cluster.heal();
  lead.unstallDisk();
  await cluster.converged();
  assert.equal(cluster.events.of("disk-recovered", lead.name).length, 1);
  assert.equal(lead.running.status().isDiskStalled, false);
});

test("a large write gets extra time before the disk counts as stalled", async () => {
  const cluster = await VirtualCluster.started({ settings: { limits: { commandBytesMax: 20_000_000 } } });
  const lead = await cluster.leader();
  lead.stallDisk();
  lead.running.propose(new Uint8Array(16_000_000)).catch(() => undefined);
  await cluster.advance(1800);
  assert.deepEqual(cluster.events.of("disk-stalled", lead.name), []);
  assert.ok(lead.running.isLeader);
  await cluster.advance(800);
  assert.equal(cluster.events.of("disk-stalled", lead.name).length, 1);
  lead.unstallDisk();
});

test("a leader with a stalled disk and no successor gives up leadership", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  lead.stallDisk();
  cluster.cutOff(lead);
  lead.running.propose(text("during")).catch(() => undefined);
  await cluster.advance(2500);
  assert.equal(lead.running.isLeader, false);
  const other = await cluster.leader(lead);
  await cluster.propose(other.name, "after");
});

test("a sole voter keeps leading through a stall that its callers can wait out, but not through a longer one", async () => {
  const cluster = await VirtualCluster.started({ names: ["a"] });
  const lead = await cluster.leader();
  const { term } = lead.running.status();
  lead.stallDisk();
  const write = cluster.propose("a", "during");
  await cluster.advance(4500);
  assert.deepEqual([lead.running.isLeader, lead.running.status().isDiskStalled], [true, true]);
  lead.unstallDisk();
  await write;
  assert.equal(lead.running.status().term, term);
  lead.stallDisk();
  lead.running.propose(text("too long")).catch(() => undefined);
  await cluster.advance(5500);
  assert.equal(lead.running.isLeader, false);
  lead.unstallDisk();
  await cluster.leader();
  await cluster.propose("a", "after");
});

test("leadership does not circulate while all disks are slow, but still leaves one that stops", async () => {
  const cluster = await VirtualCluster.started();
  const all = [await cluster.leader(), ...cluster.followers()];
  const writeSlowly = async (count: number): Promise<void> => {
    for (let round = 0; round < count; round++) {
      const { running } = await cluster.leader();
      for (const member of all) member.stallDisk();
      running.propose(text(`value ${round}`)).catch(() => undefined);
      await cluster.advance(1500);
      for (const member of all) member.unstallDisk();
      await cluster.advance(100);
    }
  };
  await writeSlowly(2);
  const lead = await cluster.leader();
  const { term } = lead.running.status();
  await writeSlowly(10);
  assert.equal((await cluster.leader()).running.status().term, term);
  lead.stallDisk();
  lead.running.propose(text("stopped")).catch(() => undefined);
  await cluster.advance(4500);
  assert.equal(lead.running.isLeader, false);
  lead.unstallDisk();
});

test("a follower's stalled disk does not block the cluster", async () => {
  const cluster = await VirtualCluster.started();
  const [follower] = cluster.followers();
  const lead = await cluster.leader();
  assert.ok(follower);
  follower.stallDisk();
  const term = lead.running.status().term;
  for (let count = 0; count < 50; count++) await cluster.propose(lead.name, `value ${count}`);
  await cluster.advance(3000);
  assert.equal(lead.running.status().term, term);
  follower.unstallDisk();
  assert.equal((await cluster.converged()).length, 50);
});

for (const [name, code, kind] of [
  ["a failed fsync", "io", "datasync"],
  ["a failed write", "io", "write"],
  ["a full disk", "full", "write"],
] as const) {
  test(`${name} stops the member with a clear error; the others continue, and a restart recovers`, async () => {
    const cluster = await VirtualCluster.started();
    const lead = await cluster.leader();
    await cluster.propose(lead.name, "before");
    lead.failDisk((operation) => (operation.kind === kind ? { kind: "error", code } : null));
    const call = lead.running.propose(text("during"));
    const next = cluster.rejection(call);
    const error = await next;
    assert.ok(error instanceof MemberError);
    assert.deepEqual([error.code, error.definite], ["failed", false]);
    const [failed] = cluster.events.of("failed", lead.name);
    assert.match(failed?.event.message ?? "", /the log could not be written/);
    assert.match(lead.failure?.message ?? "", /the log could not be written/);
    await cluster.advance(1);
    assert.equal(lead.isUp, false);
    const other = await cluster.leader(lead);
    await cluster.propose(other.name, "after");
    lead.unstallDisk();
    lead.crash();
    lead.start();
    await cluster.clock.until(() => lead.member !== null, 5000);
    const texts = await cluster.converged();
    assert.ok(texts.includes("before") && texts.includes("after"));
  });
}

test("a disk without room for another snapshot does not lose what is acknowledged", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  await cluster.propose(lead.name, "before");
  lead.disk.quotaBytes = lead.disk.usedBytes + 100;
  await cluster.run(Promise.allSettled([lead.running.snapshot()]));
  await cluster.advance(2000);
  lead.disk.quotaBytes = Number.POSITIVE_INFINITY;
  if (!lead.isUp) lead.start();
  await cluster.ready();
  assert.deepEqual(await cluster.converged(), ["before"]);
});

test("a member that lost its data is rejected, and one with another name replaces it", async () => {
  const cluster = await VirtualCluster.started();
  await cluster.propose("a", "before");
  await cluster.converged();
  const [lost] = cluster.followers();
  const lead = await cluster.leader();
  assert.ok(lost);
  lost.crash();
  lost.wipe();
  lost.start();
  await cluster.clock.until(() => !lost.isUp, 5000);
  assert.ok(lost.failure instanceof MemberError);
  assert.equal(lost.failure.code, "refused");
  assert.match(lost.failure.message, /its data is lost/);
  const replacement = cluster.startJoiner("d");
  await cluster.run(
    lead.running.replaceMember(lost.id, { id: replacement.id, name: "d", addresses: ["d:7000"] }),
  );
  assert.deepEqual(await cluster.converged(), ["before"]);
});

test("a learner that lost its data is rejected", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const joiner = cluster.startJoiner("d");
  await cluster.run(
    lead.running.addMember({ id: joiner.id, name: "d", addresses: ["d:7000"] }, { as: "learner" }),
  );
  await cluster.propose("a", "one");
  await cluster.converged();
  await cluster.advance(500);
  joiner.crash();
  joiner.wipe();
  joiner.start();
  await cluster.clock.until(() => !joiner.isUp, 5000);
  assert.ok(joiner.failure instanceof MemberError);
  assert.equal(joiner.failure.code, "refused");
});

test("a member's data loss is detected even while its peers restart", async () => {
  const cluster = await VirtualCluster.started();
  await cluster.propose("a", "acknowledged");
  await cluster.converged();
  await cluster.advance(1000);
  for (const host of cluster.hosts.values()) host.crash();
  const lost = cluster.host("c");
  lost.wipe();
  // The others are slow, so that the question comes while they open their logs.
  cluster.host("a").syncMs = 40;
  cluster.host("b").syncMs = 40;
  cluster.startAll();
  await cluster.clock.until(() => !lost.isUp || lost.member !== null, 20_000);
  assert.ok(lost.member === null, "it started with an empty disk");
  assert.ok(lost.failure instanceof MemberError);
  assert.equal(lost.failure.code, "refused");
  await cluster.ready();
  assert.deepEqual(await cluster.converged(), ["acknowledged"]);
});

test("a log with corrupt acknowledged entries is rejected", async () => {
  const cluster = await VirtualCluster.started();
  for (let count = 0; count < 20; count++) await cluster.propose("a", `value ${count}`);
  await cluster.converged();
  await cluster.advance(1000);
  const [sick] = cluster.followers();
  assert.ok(sick);
  await cluster.run(sick.stop());
  const names = await cluster.run(sick.disk.list(logDirectory));
  const segment = `${logDirectory}/${names.find((name) => name.startsWith("log-0"))}`;
  // In the middle of what is written, so that it cannot be mistaken for a torn end.
  const content = sick.disk.contents(segment);
  const end = content.findLastIndex((byte) => byte !== 0);
  sick.disk.flip(
    segment,
    content.findLastIndex((byte, position) => byte !== 0 && position < end / 2),
    0xff,
  );
  sick.start();
  await cluster.clock.until(() => !sick.isUp || sick.member !== null, 5000);
  assert.ok(sick.member === null);
  assert.match(sick.failure?.message ?? "", /replace|remove it from the cluster/i);
});

test("group commit keeps the cluster progressing when disk writes are slow", async () => {
  const cluster = await VirtualCluster.started();
  for (const host of cluster.hosts.values()) host.syncMs = 30;
  const lead = await cluster.leader();
  const before = cluster.events.of("disk-write", lead.name).length;
  const calls = Array.from({ length: 300 }, (_, count) => lead.running.propose(text(`${count}`)));
  await cluster.run(Promise.all(calls));
  const writes = cluster.events.of("disk-write", lead.name).length - before;
  assert.ok(writes < 20, `${writes} writes for 300 proposals of one turn`);
});

test("a member reports what log recovery repaired, and runs", async () => {
  const cluster = await VirtualCluster.started();
  await cluster.propose("a", "before");
  await cluster.converged();
  await cluster.advance(1000);
  const [hurt] = cluster.followers();
  assert.ok(hurt);
  await cluster.run(hurt.stop());
  hurt.disk.flip(`${logDirectory}/state-a`, 100, 0xff);
  assert.deepEqual(cluster.events.of("recovered", hurt.name), []);
  hurt.start();
  await cluster.ready();
  const told = cluster.events.of("recovered", hurt.name).map(({ event }) => event.message);
  assert.equal(told.length, 1);
  assert.match(told[0] ?? "", /state-a/);
  await cluster.propose(hurt.name, "after");
  assert.deepEqual(await cluster.converged(), ["before", "after"]);
});

test("a disk error while receiving a snapshot stops the member, and a restart gets the snapshot", async () => {
  const cluster = await VirtualCluster.started({
    settings: { limits: { snapshotEntries: 50, catchUpEntries: 10 } },
  });
  const [away] = cluster.followers();
  assert.ok(away);
  away.kill();
  for (let count = 0; count < 150; count++)
    await cluster.propose((await cluster.leader()).name, `value ${count}`);
  away.failDisk(({ kind, path }) =>
    kind === "write" && path.includes("incoming-") ? { kind: "error", code: "io" } : null,
  );
  away.start();
  assert.ok(await cluster.clock.until(() => away.failure !== null, 10_000), cluster.describe());
  assert.match(away.failure?.message ?? "", /incoming-/);
  await cluster.advance(10);
  away.unstallDisk();
  away.start();
  assert.equal((await cluster.converged()).length, 150);
});

test("election timeouts grow with a slow disk, and shrink when it is fast again", async () => {
  const cluster = await VirtualCluster.started();
  const [slow] = cluster.followers();
  assert.ok(slow);
  const lowMs = (): number => cluster.events.of("election-window", slow.name).at(-1)?.event.lowMs ?? 150;
  const write = async (count: number, everyMs: number): Promise<void> => {
    for (let done = 0; done < count; done++) {
      await cluster.propose("a", `value ${done}`);
      await cluster.advance(everyMs);
    }
  };
  slow.syncMs = 200;
  await write(10, 250);
  assert.ok(lowMs() > 300, `${lowMs()} ms`);
  slow.syncMs = 1;
  await write(60, 20);
  await cluster.advance(5000);
  assert.equal(lowMs(), 150);
});

test("a leader that was late several times is not replaced when it stalls for longer than the configured timeout", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const { term } = lead.running.status();
  for (const stallMs of [80, 80, 80, 140, 140, 140, 180, 180, 260]) {
    await cluster.advance(150);
    await cluster.propose(lead.name, "value");
    lead.pause();
    await cluster.advance(stallMs);
    lead.resume();
  }
  await cluster.advance(1000);
  assert.equal(lead.running.status().term, term);
});

for (const place of [0, 1]) {
  test(`a leader whose disk stalls hands over to the longest log, not to lagging follower ${place}`, async () => {
    const cluster = await VirtualCluster.started();
    const lead = await cluster.leader();
    await cluster.converged();
    const followers = cluster.followers();
    const [behind, ahead] = [followers[place], followers[1 - place]];
    // It answers, and gets no entries.
    cluster.loses = ({ to, lane }) => to === behind?.id && lane === "bulk";
    await cluster.propose(lead.name, "before");
    lead.stallDisk();
    lead.running.propose(text("during")).catch(() => undefined);
    await cluster.advance(2000);
    const chosen = cluster.events.events.flatMap(({ sourced: { event } }) =>
      event.kind === "transfer-started" ? [event.transferee] : [],
    );
    assert.deepEqual(chosen, [ahead?.id]);
    lead.unstallDisk();
  });
}
