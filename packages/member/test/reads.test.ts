/** Reads: what each consistency returns, and what it costs. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import type { VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import type { Consistency } from "../src/index.ts";
import { MemberError } from "../src/index.ts";

function count(host: VirtualHost, consistency: Consistency, timeoutMs = 5000): Promise<number> {
  return host.running.read(() => host.machine.texts.length, { consistency, timeoutMs });
}

for (const consistency of ["linearizable", "lease"] as const) {
  test(`a ${consistency} read at any member sees everything acknowledged before`, async () => {
    const cluster = await VirtualCluster.started({ settings: { leaseReads: true } });
    let written = 0;
    for (const writer of cluster.hosts.values()) {
      await cluster.propose(writer.name, `value ${written++}`);
      for (const reader of cluster.hosts.values()) {
        assert.equal(await cluster.run(count(reader, consistency)), written, reader.name);
      }
    }
  });
}

test("many reads share one round of heartbeats", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  for (const host of cluster.hosts.values()) {
    const before = cluster.events.countOfCore("read-released");
    const reads = Array.from({ length: 500 }, () => count(host, "linearizable"));
    await cluster.run(Promise.all(reads));
    assert.equal(
      cluster.events.countOfCore("read-released") - before,
      1,
      `${host.name}, leader ${lead.name}`,
    );
  }
});

for (const [delayMs, rounds] of [
  [2, 2],
  [20, 3],
] as const) {
  test(`with a latency of ${delayMs} ms, reads that arrive one by one need ${rounds} rounds`, async () => {
    const cluster = await VirtualCluster.started();
    const lead = await cluster.leader();
    await cluster.propose(lead.name, "one");
    cluster.delayMs = () => delayMs;
    const before = cluster.events.countOfCore("read-released");
    const reads: Promise<number>[] = [];
    // Those within 5 ms of a request wait for its response, but no longer than that.
    for (const pauseMs of [1, 1, 1, delayMs === 2 ? 0 : 12, 0]) {
      reads.push(count(lead, "linearizable"));
      await cluster.advance(pauseMs);
    }
    assert.deepEqual(await cluster.run(Promise.all(reads)), [1, 1, 1, 1, 1]);
    assert.equal(cluster.events.countOfCore("read-released") - before, rounds);
  });
}

test("a lease read at the leader contacts no peer", async () => {
  const cluster = await VirtualCluster.started({ settings: { leaseReads: true } });
  const lead = await cluster.leader();
  await cluster.propose(lead.name, "one");
  await cluster.advance(200);
  cluster.cutOff(lead);
  const beforeMs = cluster.clock.now();
  assert.equal(await cluster.run(count(lead, "lease")), 1);
  assert.equal(cluster.clock.now(), beforeMs);
  await cluster.rejection(count(lead, "linearizable", 1000));
});

test("a stale read works without peers, and may return old data", async () => {
  const cluster = await VirtualCluster.started();
  await cluster.propose("a", "one");
  await cluster.converged();
  const [follower] = cluster.followers();
  assert.ok(follower);
  cluster.cutOff(follower);
  await cluster.advance(5000);
  assert.equal(await cluster.run(count(follower, "stale")), 1);
  const other = cluster.followers().find((host) => host !== follower);
  assert.ok(other);
  await cluster.propose(other.name, "two");
  assert.equal(await cluster.run(count(follower, "stale")), 1);
});

test("a read callback that throws rejects only its own call", async () => {
  const cluster = await VirtualCluster.started();
  const member = cluster.member("a");
  for (const consistency of ["linearizable", "stale"] as const) {
    const call = member.read(
      () => {
        throw new RangeError("mine");
      },
      { consistency },
    );
    await assert.rejects(cluster.run(call), RangeError);
  }
  await cluster.propose("a", "one");
});

test("a lost ReadIndex request is retried before the read times out", async () => {
  const cluster = await VirtualCluster.started();
  const [follower] = cluster.followers();
  assert.ok(follower);
  let lost = 0;
  cluster.loses = ({ kind, from }) => kind === "message" && from === follower.id && lost++ < 3;
  assert.equal(await cluster.run(count(follower, "linearizable")), 0);
});

test("a read that takes longer than an election timeout still returns current data", async () => {
  for (const consistency of ["linearizable", "lease"] as const) {
    const cluster = new VirtualCluster({ settings: { leaseReads: true } });
    cluster.delayMs = () => 150;
    cluster.startAll();
    await cluster.ready(30_000);
    let written = 0;
    for (const reader of cluster.hosts.values()) {
      await cluster.propose((await cluster.leader()).name, `value ${written++}`);
      assert.equal(await cluster.run(count(reader, consistency)), written, reader.name);
    }
  }
});

test("a lease-based response does not serve an earlier read that requires a heartbeat round", async () => {
  const cluster = await VirtualCluster.started({ settings: { leaseReads: true } });
  const lead = await cluster.leader();
  await cluster.propose(lead.name, "one");
  await cluster.advance(200);
  cluster.cutOff(lead);
  const insisting = cluster.rejection(count(lead, "linearizable", 1000));
  const relying = count(lead, "lease");
  assert.ok((await insisting) instanceof MemberError);
  assert.equal(await relying, 1);
});

test("reads over the limit get a definite error", async () => {
  const cluster = await VirtualCluster.started({ settings: { limits: { readsMax: 4 } } });
  const reads = Array.from({ length: 6 }, () => count(cluster.host("b"), "linearizable"));
  const settled = await cluster.run(Promise.allSettled(reads));
  const errors = settled.flatMap((one) => (one.status === "rejected" ? [one.reason as MemberError] : []));
  assert.deepEqual(
    errors.map(({ code, definite }) => [code, definite]),
    [
      ["too-many-requests", true],
      ["too-many-requests", true],
    ],
  );
});

/** Reads at `host` all the time, and checks each against what was acknowledged before it was begun. */
function watchFreshness(
  cluster: VirtualCluster,
  host: VirtualHost,
  acknowledged: () => number,
): { readonly stale: string[]; readonly seen: () => number } {
  const stale: string[] = [];
  let seen = 0;
  const poll = (): void => {
    for (const consistency of ["linearizable", "lease"] as const) {
      if (host.isPaused || host.member === null) continue;
      const needed = acknowledged();
      count(host, consistency, 500).then(
        (found) => {
          seen++;
          if (found < needed) stale.push(`${host.name} ${consistency}: ${found} instead of ${needed}`);
        },
        (error: unknown) => assert.ok(error instanceof MemberError),
      );
    }
    cluster.clock.setTimer(poll, 2);
  };
  poll();
  return { stale, seen: () => seen };
}

const pauses = process.env["QUORATE_LONG_TESTS"] === undefined ? 2 : 5;

test("a leader that was paused while another served returns no old value, and starts no election", async () => {
  for (let seed = 1; seed <= pauses; seed++) {
    const cluster = await VirtualCluster.started({ seed, settings: { leaseReads: true } });
    const lead = await cluster.leader();
    let acknowledged = 0;
    const watches = [...cluster.hosts.values()].map((host) =>
      watchFreshness(cluster, host, () => acknowledged),
    );
    await cluster.advance(100);
    lead.pause();
    // Reads that it holds already, and those that it takes the moment it goes on, are the dangerous ones.
    const held = (["linearizable", "lease"] as const).map((consistency) => count(lead, consistency, 10_000));
    const other = await cluster.leader(lead);
    for (; acknowledged < 20;) {
      await cluster.run(other.running.propose(text(`value ${acknowledged}`)));
      acknowledged++;
    }
    await cluster.advance(2000);
    const term = other.running.status().term;
    const resumedWith = acknowledged;
    lead.resume();
    const fresh = (["linearizable", "lease"] as const).map((consistency) => count(lead, consistency, 5000));
    for (const found of await cluster.run(Promise.all(fresh))) assert.ok(found >= resumedWith);
    await cluster.run(Promise.allSettled(held));
    await cluster.advance(1000);
    for (const { stale, seen } of watches) {
      assert.deepEqual(stale, []);
      assert.ok(seen() > 50);
    }
    assert.equal(other.running.status().term, term, `seed ${seed}: ${cluster.describe()}`);
    assert.equal(lead.running.status().lead, other.id);
  }
});

test("a leader whose timers are late does not trust its lease for longer than real time allows", async () => {
  for (let seed = 1; seed <= 2; seed++) {
    const cluster = await VirtualCluster.started({ seed, settings: { leaseReads: true } });
    const lead = await cluster.leader();
    let acknowledged = 0;
    const { stale } = watchFreshness(cluster, lead, () => acknowledged);
    lead.clock.lateByUs = 45_000;
    await cluster.advance(1000 + 3 * seed);
    cluster.cutOff(lead);
    const other = await cluster.leader(lead);
    for (; acknowledged < 30;) {
      await cluster.run(other.running.propose(text(`value ${acknowledged}`)));
      acknowledged++;
    }
    await cluster.advance(1000);
    assert.deepEqual(stale, []);
  }
});

test("a ReadIndex response from before a restart is not matched to a new request", async () => {
  const cluster = await VirtualCluster.started();
  const [follower] = cluster.followers();
  const lead = await cluster.leader();
  assert.ok(follower);
  await cluster.converged();
  // Reads that the leader answers late: the answers of the first life arrive in the second one.
  cluster.delayMs = ({ from, to, lane }) =>
    from === lead.id && to === follower.id && lane === "urgent" ? 40 : 1;
  count(follower, "linearizable").catch(() => undefined);
  await cluster.advance(5);
  follower.kill();
  follower.start();
  await cluster.clock.until(() => follower.member !== null, 1000);
  for (let value = 0; value < 5; value++) await cluster.propose(lead.name, `value ${value}`);
  assert.equal(await cluster.run(count(follower, "linearizable")), 5);
});

test("many slow reads run in slices, so that the leader keeps its followers", async () => {
  const cluster = await VirtualCluster.started();
  const { running: member } = await cluster.leader();
  const { term } = member;
  const slow = (): number => {
    cluster.clock.freeze(1);
    return cluster.events.countOfCore("message-queued", member.name);
  };
  const sentBefore = await cluster.run(Promise.all(Array.from({ length: 2000 }, () => member.read(slow))));
  assert.ok(new Set(sentBefore).size > 10, "heartbeats left between the reads");
  assert.equal((await cluster.leader()).running.term, term);
});
