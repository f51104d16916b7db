/** Fail-over: a leader dies, and nothing that was acknowledged is lost or duplicated. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { electionTimeoutMs, VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import { MemberError, tickMs } from "../src/index.ts";

test("a leader crash under load loses no acknowledged write and duplicates none", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const acknowledged: string[] = [];
  const refused: string[] = [];
  let sent = 0;
  const load = (): void => {
    for (const { name, member, isUp } of cluster.hosts.values()) {
      if (!isUp || member === null) continue;
      const value = `${name} ${sent++}`;
      member.propose(text(value)).then(
        () => acknowledged.push(value),
        (error: unknown) => {
          if (error instanceof MemberError && error.definite) refused.push(value);
        },
      );
    }
    if (sent < 900) cluster.clock.setTimer(load, 3);
  };
  load();
  await cluster.advance(300);
  lead.crash();
  await cluster.advance(1000);
  lead.start();
  await cluster.advance(6000);
  const texts = await cluster.converged();
  assert.equal(new Set(texts).size, texts.length, "something was applied twice");
  for (const value of acknowledged) assert.ok(texts.includes(value), `${value} was acknowledged and lost`);
  for (const value of refused)
    assert.ok(!texts.includes(value), `${value} was refused definitely and applied`);
  assert.ok(acknowledged.length > 600, `only ${acknowledged.length} acknowledged`);
});

test("the first write after the leader's death comes within three election timeouts", async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const cluster = await VirtualCluster.started({ seed });
    const lead = await cluster.leader();
    await cluster.propose(lead.name, "before");
    lead.crash();
    const [survivor] = cluster.up();
    assert.ok(survivor);
    const call = survivor.running.propose(text("after"));
    const isDone = call.then(() => true);
    let done = false;
    void isDone.then(() => {
      done = true;
    });
    const inTime = await cluster.clock.until(() => done, 3 * electionTimeoutMs);
    assert.ok(inTime, `seed ${seed}: ${cluster.describe()}`);
  }
});

test("the minority side of a partition acknowledges nothing", async () => {
  const cluster = await VirtualCluster.started({ names: ["a", "b", "c", "d", "e"] });
  const lead = await cluster.leader();
  const [partner] = cluster.followers();
  assert.ok(partner);
  cluster.cutOff(lead, partner);
  const inMinority = [lead, partner].map((host) =>
    cluster.rejection(host.running.propose(text(`minority ${host.name}`), { timeoutMs: 10_000 })),
  );
  await cluster.advance(2000);
  const other = cluster.followers().find((host) => host !== partner && host !== lead);
  assert.ok(other);
  await cluster.propose(other.name, "majority");
  cluster.heal();
  const errors = await Promise.all(inMinority.map((call) => call));
  for (const error of errors) assert.ok(error instanceof MemberError);
  const texts = await cluster.converged();
  assert.deepEqual(
    texts.filter((value) => value.startsWith("majority")),
    ["majority"],
  );
  for (const [position, error] of errors.entries()) {
    const value: string = `minority ${[lead, partner][position]?.name}`;
    if ((error as MemberError).definite) assert.ok(!texts.includes(value));
  }
});

test("all members crash at once and come back with everything acknowledged", async () => {
  const cluster = await VirtualCluster.started();
  for (let count = 0; count < 20; count++)
    await cluster.propose("abc"[count % 3] as string, `value ${count}`);
  for (const host of cluster.hosts.values()) host.crash();
  cluster.startAll();
  await cluster.ready();
  assert.deepEqual(
    await cluster.converged(),
    Array.from({ length: 20 }, (_, count) => `value ${count}`),
  );
});

test("members that sleep between heartbeats wait a whole election timeout from the last one", async () => {
  const timing = { heartbeatMs: 70, electionMinMs: 150, electionMaxMs: 200, adaptionMax: 1 };
  for (let seed = 1; seed <= 5; seed++) {
    const cluster = await VirtualCluster.started({ seed, settings: { timing } });
    const lead = await cluster.leader();
    let heardAtMs = 0;
    cluster.loses = ({ from, kind, lane }) => {
      if (from === lead.id && kind === "message" && lane === "urgent") heardAtMs = cluster.clock.now();
      return false;
    };
    await cluster.advance(1000 + 10 * seed);
    cluster.cutOff(lead);
    const began = (): number | undefined =>
      cluster.events.events.find(
        ({ sourced, atMs }) => sourced.event.kind === "campaign-started" && atMs > heardAtMs,
      )?.atMs;
    assert.ok(await cluster.clock.until(() => began() !== undefined, 1000));
    const waitedMs = (began() ?? 0) - heardAtMs;
    assert.ok(waitedMs >= timing.electionMinMs - tickMs, `seed ${seed}: ${waitedMs} ms`);
  }
});

test("a stable leader is elected even if the round trip exceeds the configured election timeout", async () => {
  for (const oneWayMs of [80, 120, 200]) {
    const cluster = new VirtualCluster();
    cluster.delayMs = () => oneWayMs;
    cluster.startAll();
    await cluster.ready(30_000);
    const lead = await cluster.leader();
    const { term } = lead.running;
    await cluster.advance(5000);
    await cluster.propose(lead.name, "from afar");
    assert.deepEqual([lead.running.isLeader, lead.running.term], [true, term]);
  }
});

test("members wait for more varied times after several elections without a leader", async () => {
  const cluster = await VirtualCluster.started();
  (await cluster.leader()).crash();
  const [observed] = cluster.up();
  assert.ok(observed);
  // Pre-votes pass, and votes do not.
  cluster.loses = ({ kind, from }) =>
    kind === "message" &&
    cluster.up().some((host) => host.id === from && host.running.status().role === "candidate");
  const { high } = observed.running.status().electionMs;
  const latestTerm = () => Math.max(...cluster.up().map((host) => host.running.status().term));
  const gapsMs: number[] = [];
  for (let count = 0; count < 40; count++) {
    const [startMs, term] = [cluster.clock.now(), latestTerm()];
    assert.ok(await cluster.clock.until(() => latestTerm() > term, 10_000), cluster.describe());
    gapsMs.push(cluster.clock.now() - startMs);
  }
  const meanMs = gapsMs.slice(20).reduce((sum, gapMs) => sum + gapMs) / 20;
  assert.ok(meanMs > high, `an election every ${meanMs} ms`);
  cluster.loses = () => false;
  await cluster.leader();
});
