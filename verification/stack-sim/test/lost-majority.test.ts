/** Temporary replicas lose most of their voters, in virtual time. Two holders of the singleton, or a falling token, fail every test. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { infrastructureOf } from "@quorate/testkit/testbed";
import type { Deployment } from "../src/operators/orchestrator/deployment.ts";
import type { Pod } from "../src/operators/orchestrator/pod.ts";
import { simulate } from "./simulated-deployment.ts";

const graceMs = 14_000;
const recoveryMs = graceMs + 10_000;
/** The same without `recoverAfterMs`. */
const defaultRecoveryMs = 42_000 + 10_000;

function scenario(
  title: string,
  run: (deployment: Deployment, founders: readonly [Pod, Pod, Pod]) => Promise<void>,
  settings: Partial<Deployment> = {},
): void {
  test(title, { timeout: 120_000 }, () =>
    simulate(async (deployment) => {
      Object.assign(deployment, { recoverAfterMs: graceMs, ...settings });
      await deployment.start(3);
      const founders = deployment.serving as [Pod, Pod, Pod];
      await founders[0].client.put("kept", "");
      await deployment.untilHeld();
      deployment.beginOutage();
      await run(deployment, founders);
    }),
  );
}

const isUnavailable = ({ status }: Pod): boolean => status?.state === "unavailable";

async function assertWork(
  deployment: Deployment,
  pods: readonly Pod[],
  origin: string,
  limitMs = recoveryMs,
) {
  const describe = (): string | null => {
    const pod = pods.find((one) => !one.isReady || isUnavailable(one) || one.status?.origin?.kind !== origin);
    return pod === undefined ? null : `${pod.name} reports ${JSON.stringify(pod.status)}`;
  };
  await deployment.until("XO3", describe, limitMs);
  await deployment.untilReady(pods);
  for (const { client } of pods) await client.put("probe", "");
  await deployment.untilHeld();
}

scenario("replicas that all restart with their directories lose nothing", async (deployment, pods) => {
  await assertWork(
    deployment,
    pods.map((pod) => deployment.restart(pod, true)),
    "empty",
    3000,
  );
  await deployment.verify();
});

scenario(
  "the survivor continues when the others restart without data, and keeps its lock",
  async (deployment, [a, b, c]) => {
    const lock = await c.client.lock("long", { ttlSeconds: 600 });
    const next = [deployment.restart(a, false), deployment.restart(b, false)] as const;
    await assertWork(deployment, [c, ...next], "survivor");
    assert.ok(await next[0].client.get("kept"));
    assert.equal(lock.signal.aborted, false);
    await assert.rejects(next[0].client.lock("long", { waitMs: 0 }));
    await deployment.settle();
  },
);

for (const isTemporary of [true, false])
  scenario(
    `the best standby ${isTemporary ? "without" : "with"} a disk continues when all voters are deleted`,
    async (deployment, old) => {
      deployment.isTemporary = isTemporary;
      await deployment.start(2);
      const [behind, ahead] = deployment.serving.slice(3) as [Pod, Pod];
      const heal = deployment.partition([behind]);
      await ahead.client.put("late", "");
      for (const pod of old) deployment.kill(pod);
      await deployment.round.sleep(3000);
      heal();
      await assertWork(deployment, [behind, ahead], "survivor");
      assert.ok(await behind.client.get("late"));
    },
    { areDeletedSilent: true },
  );

scenario(
  "replicas that have seen the last survivor start empty when it is gone",
  async (deployment, [a, b, c]) => {
    const next = [deployment.restart(a, false), deployment.restart(b, false)];
    await deployment.round.sleep(3000);
    const last = deployment.restart(c, false);
    await assertWork(deployment, [...next, last], "empty");
    assert.equal(await last.client.get("kept"), null);
  },
);

scenario(
  "a client gives up its lock before it starts empty",
  async (deployment, members) => {
    await deployment.start(1);
    const client = deployment.serving[3] as Pod;
    assert.equal(client.status?.role, "client");
    const lock = await client.client.lock("long", { ttlSeconds: 600 });
    for (const pod of members) deployment.kill(pod);
    await deployment.round.sleep(graceMs - 1000);
    assert.deepEqual([lock.signal.aborted, isUnavailable(client)], [true, true]);
    await assertWork(deployment, [client], "empty");
    assert.ok((await client.client.lock("long")).fencingToken > lock.fencingToken);
  },
  { expect: 1 },
);

for (const hasNameServer of [true, false])
  scenario(
    `a majority that is evicted ${hasNameServer ? "with" : "without"} its name server stops first, and no slot repeats`,
    async (deployment, [a, b, c]) => {
      const slots: number[] = [];
      for (const { client } of [a, b, c])
        client.schedule("tick", "* * * * * *", ({ slot }) => void slots.push(slot.getTime()), {
          missed: "all",
          onError() {},
        });
      await deployment.round.sleep(1500);
      const heal = deployment.partition([a, b]);
      await deployment.round.sleep(2000);
      const lock = await a.client.lock("long", { ttlSeconds: 600 });
      const relist = deployment.unlist([a, b]);
      if (!hasNameServer) deployment.dns.respond = (pod, records) => (pod === c ? records : "failure");
      await deployment.round.sleep(graceMs - 1000);
      assert.deepEqual([lock.signal.aborted, ...[a, b, c].map(isUnavailable)], [true, true, true, true]);
      await assert.rejects(a.client.put("refused", ""));
      const count = slots.length;
      await assertWork(deployment, [c], "survivor");
      await deployment.until("XO3", () => (slots.length > count + 1 ? null : "no slot runs"));
      assert.equal(new Set(slots).size, slots.length);
      deployment.dns.respond = (_, records) => records;
      heal();
      relist();
      await assertWork(deployment, [a, b, c], "survivor");
    },
  );

scenario("voters that return with their directories follow the successor", async (deployment, [a, b, c]) => {
  for (const pod of [a, b]) deployment.crash(pod);
  const relist = deployment.unlist([a, b]);
  await assertWork(deployment, [c], "survivor");
  await c.client.put("later", "");
  relist();
  const next = [deployment.restart(a, true), deployment.restart(b, true)] as const;
  await assertWork(deployment, next, "survivor", 5000);
  assert.ok(await next[0].client.get("later"));
});

scenario(
  "a successor that returns after its predecessor has resumed gives way",
  async (deployment, [a, b, c]) => {
    for (const pod of [a, b]) deployment.crash(pod);
    const relist = deployment.unlist([a, b]);
    await assertWork(deployment, [c], "survivor");
    deployment.crash(c);
    relist();
    const next = [deployment.restart(a, true), deployment.restart(b, true)] as const;
    await assertWork(deployment, next, "empty");
    await next[0].client.put("later", "");
    const last = deployment.restart(c, true);
    await assertWork(deployment, [last], "empty");
    assert.ok(await last.client.get("later"));
  },
);

for (const lost of [1, 2])
  scenario(
    `with ${lost} of 3 voters deleted, a probe that restarts the waiting replicas only delays them`,
    async (deployment, pods) => {
      // A survivor keeps only the writes that have reached it.
      for (const { client } of pods) assert.ok(await client.get("kept"));
      for (const pod of pods.slice(0, lost)) deployment.kill(pod);
      let left = pods.slice(lost);
      for (let restarts = 0; restarts === 0 || !left.every(({ isReady }) => isReady); restarts++) {
        assert.ok(restarts < 5);
        left = left.map((pod) => deployment.restart(pod, true));
        await deployment.round.sleep(graceMs / 2);
      }
      assert.ok(await left[0]?.client.get("kept"));
    },
  );

scenario(
  "without a recovery, the only copy is kept until its directory is deleted",
  async (deployment, pods) => {
    const [first = assert.fail(), ...empty] = pods.map((pod, at) => deployment.restart(pod, at === 0));
    await deployment.round.sleep(40_000);
    assert.deepEqual([first.isReady, ...empty.map(({ isReady }) => isReady)], [false, false, false]);
    assert.match(first.status?.message ?? "", /has no quorum/);
    await deployment.untilReady([deployment.restart(first, false), ...empty], 20_000);
    assert.equal(await empty[0]?.client.get("kept"), null);
  },
  { recoverAfterMs: Number.POSITIVE_INFINITY },
);

scenario(
  "a majority that has lost a member keeps serving while one look-up hangs",
  async (deployment, [a, b, c]) => {
    deployment.partition([c]);
    await deployment.round.sleep(graceMs);
    const unlucky = new Set([a, b]);
    deployment.dns.respond = (pod, records) => (unlucky.delete(pod) ? "timeout" : records);
    for (let seconds = 0; seconds < 12; seconds++) {
      await deployment.round.sleep(1000);
      assert.deepEqual([a, b].map(isUnavailable), [false, false]);
    }
  },
);

scenario(
  "by default, one replica of three continues after a kill, but not on its own view of the name",
  async (deployment, [a, b, c]) => {
    const heal = deployment.partition([c]);
    deployment.dns.respond = (pod, records) => (pod === c ? [c.address] : records);
    await deployment.round.sleep(defaultRecoveryMs);
    assert.match(c.status?.message ?? "", /may only be cut off/);
    heal();
    await deployment.settle();
    infrastructureOf(deployment.round.testbed).closeConnectionsAtDeath();
    for (const pod of [a, b]) deployment.kill(pod);
    await assertWork(deployment, [c], "survivor", defaultRecoveryMs);
  },
  { recoverAfterMs: undefined },
);

for (const [who, count] of [
  ["standbys", 2],
  ["clients", 3],
] as const)
  scenario(
    `by default, ${who} that are cut off and resolve the name to themselves begin no second cluster`,
    async (deployment) => {
      await deployment.start(count);
      const apart = deployment.serving.filter(({ status }) => `${status?.role}s` === who);
      assert.ok(apart.length > 0);
      deployment.partition(apart);
      deployment.dns.respond = (pod) =>
        deployment.pods
          .filter((one) => apart.includes(one) === apart.includes(pod))
          .map((one) => one.address);
      await deployment.round.sleep(60_000);
      assert.deepEqual(
        deployment.serving.map(isUnavailable),
        deployment.serving.map((pod) => apart.includes(pod)),
      );
    },
    { recoverAfterMs: undefined, expect: 1 },
  );

scenario(
  "by default, a majority keeps its locks when it has lost a member and the name server",
  async (deployment, [a, b, c]) => {
    const lock = await a.client.lock("long", { ttlSeconds: 600 });
    deployment.kill(c);
    deployment.dns.respond = () => "failure";
    await deployment.round.sleep(30_000);
    assert.deepEqual([lock.signal.aborted, ...[a, b].map(isUnavailable)], [false, false, false]);
    await b.client.put("probe", "");
  },
  { recoverAfterMs: undefined },
);

scenario(
  "by default, a restart of all replicas recovers from voters that have vanished, with the data",
  async (deployment, [a, b, c]) => {
    deployment.partition([a, b]);
    await deployment.round.sleep(8000);
    for (const pod of [a, b]) deployment.kill(pod);
    const last = deployment.restart(c, true);
    await assertWork(
      deployment,
      [last, deployment.launch(), deployment.launch()],
      "survivor",
      defaultRecoveryMs,
    );
    assert.ok(await last.client.get("kept"));
  },
  { recoverAfterMs: undefined },
);

scenario(
  "voters with disks keep their votes at an exit",
  async (deployment, pods) => {
    deployment.isTemporary = true;
    await deployment.start(2);
    const workers = deployment.serving.slice(3);
    for (const pod of pods) await deployment.exit(pod);
    for (const pod of workers) deployment.kill(pod);
    await deployment.untilReady(
      pods.map((pod) => deployment.restart(pod, true)),
      5000,
    );
  },
  { isTemporary: false },
);

scenario(
  "voters with disks pass their votes at an exit to standbys with disks",
  async (deployment, [first, second, third]) => {
    await deployment.start(2);
    await deployment.round.sleep(3000);
    await Promise.all([first, second].map((pod) => deployment.exit(pod)));
    for (const pod of [first, second]) deployment.kill(pod);
    await deployment.round.sleep(3000);
    await third.client.put("after", "", { timeoutMs: 2000 });
  },
  { isTemporary: false },
);

scenario("a full restart does not wait for a replica that a deploy has replaced", async (deployment, [a]) => {
  await deployment.start(1);
  await deployment.exit(a);
  deployment.kill(a);
  await deployment.round.sleep(500);
  await deployment.untilReady(
    deployment.serving.map((pod) => deployment.restart(pod, true)),
    3000,
  );
});

for (const recoverAfterMs of [graceMs, Number.POSITIVE_INFINITY])
  scenario(
    `the last replica returns without a network, and follows the cluster that has begun since, with recoverAfterMs ${recoverAfterMs}`,
    async (deployment, [a, b, c]) => {
      await deployment.stop([a, b]);
      deployment.crash(c);
      const relist = deployment.unlist([c]);
      await deployment.start(2);
      await deployment.serving[0]?.client.put("later", "");
      const heal = deployment.partition([c]);
      relist();
      deployment.dns.respond = (pod, records) =>
        pod.name === c.name && recoverAfterMs === graceMs ? "failure" : records;
      const late = deployment.restart(c, true);
      await deployment.round.sleep(8000);
      assert.equal(late.isReady, false);
      deployment.dns.respond = (_, records) => records;
      heal();
      await deployment.untilReady([late]);
      assert.ok(await late.client.get("later"));
    },
    { recoverAfterMs, expect: 2 },
  );

scenario("a survivor that keeps stalling continues", async (deployment, [a, b, c]) => {
  for (const pod of [a, b]) deployment.kill(pod);
  for (let stalls = 0; c.status?.origin?.kind !== "survivor"; stalls++) {
    assert.ok(stalls < 30);
    const resume = c.application.pause();
    await deployment.round.sleep(300);
    resume();
    await deployment.round.sleep(700);
  }
});

scenario(
  "by default, no successor begins beside an evicted majority that has no name server",
  async (deployment, [a, b, c]) => {
    deployment.partition([a, b]);
    deployment.unlist([a, b]);
    deployment.dns.respond = (pod, records) => (pod === a || pod === b ? "failure" : records);
    const next = [deployment.launch(), deployment.launch()];
    await deployment.round.sleep(50_000);
    assert.deepEqual([isUnavailable(c), ...next.map(({ isReady }) => isReady)], [true, false, false]);
  },
  { recoverAfterMs: undefined },
);

scenario("tokens continue at the clock after a full stop, and only then", async (deployment, [a, b, c]) => {
  const clockUs = c.application.host.wallNow() * 1000;
  const some = [deployment.restart(a, true), deployment.restart(b, true)];
  await deployment.untilReady(some);
  assert.ok((await c.client.put("probe", "")).revision < clockUs);
  const all = [...some, c].map((pod) => deployment.restart(pod, true));
  await deployment.untilReady(all, 3000);
  assert.ok(((await all[0]?.client.put("probe", ""))?.revision ?? 0) > clockUs);
});

scenario(
  "a listed pod that is no replica does not turn an outage of the name server into one of the cluster",
  async (deployment, pods) => {
    const job = deployment.launch();
    deployment.partition([job]);
    await deployment.round.sleep(5000);
    deployment.dns.respond = () => "failure";
    await deployment.round.sleep(graceMs);
    assert.deepEqual(pods.map(isUnavailable), [false, false, false]);
  },
);

scenario("a majority resumes although the name lists only ready replicas", async (deployment, [a, b, c]) => {
  deployment.dns.respond = () => deployment.serving.map(({ address }) => address);
  deployment.kill(c);
  await assertWork(deployment, [deployment.restart(a, true), deployment.restart(b, true)], "empty");
  await deployment.verify();
});

scenario("a side that has been given up admits no member", async (deployment, [a, b, c]) => {
  deployment.partition([c]);
  deployment.unlist([a, b]);
  await assertWork(deployment, [c], "survivor");
  const late = deployment.launch();
  await deployment.round.sleep(recoveryMs);
  assert.deepEqual([late.member, isUnavailable(a), isUnavailable(c)], [null, true, false]);
});

scenario(
  "by default, a visitor that is killed before an outage of the name server stops nothing",
  async (deployment, pods) => {
    const visitor = deployment.launch();
    deployment.unlist([visitor]);
    await deployment.untilReady([visitor]);
    deployment.kill(visitor);
    deployment.dns.respond = () => "failure";
    await deployment.round.sleep(42_000);
    assert.deepEqual(pods.map(isUnavailable), [false, false, false]);
  },
  { recoverAfterMs: undefined },
);

scenario("an evicted majority awaits a standby that it has never seen listed", async (deployment, pods) => {
  deployment.dns.respond = (pod, records) => (pods.includes(pod) ? "failure" : records);
  const late = deployment.launch();
  const list = deployment.unlist([late]);
  await deployment.untilReady([late]);
  deployment.partition(pods);
  list();
  deployment.unlist(pods);
  await assertWork(deployment, [late], "survivor");
  assert.deepEqual(pods.map(isUnavailable), [true, true, true]);
});

scenario("a voter that is lost before the name has listed it is given up", async (deployment, [a, b, c]) => {
  await deployment.round.sleep(2000);
  await deployment.stop([b, c]);
  const { respond } = deployment.dns;
  deployment.dns.respond = () => [a.address];
  await deployment.start(2);
  await deployment.stop([a]);
  deployment.kill(deployment.pods.find(({ member }) => member?.isLeader) ?? assert.fail());
  deployment.dns.respond = respond;
  await assertWork(deployment, deployment.pods, "survivor");
  assert.ok(await deployment.pods[0]?.client.get("kept"));
});

for (const ageMs of [2000, 45_000])
  scenario(
    `a majority that restarts soon does not wait for the third replica, ${ageMs} ms after the founding`,
    async (deployment, pods) => {
      await deployment.round.sleep(ageMs);
      for (const pod of pods) deployment.crash(pod);
      await deployment.round.sleep(1000);
      const next = pods.slice(1).map((pod) => deployment.restart(pod, true));
      // That allows for a split vote. A wait for the third replica would take at least 20 s.
      await deployment.untilReady(next, 5000);
      await deployment.verify();
    },
    { recoverAfterMs: 42_000 },
  );

scenario(
  "an outage of the name server after a deploy without close() stops nothing",
  async (deployment, old) => {
    for (const pod of old) {
      await deployment.start(1);
      await deployment.exit(pod);
      deployment.kill(pod);
    }
    await deployment.round.sleep(5000);
    deployment.dns.respond = () => "failure";
    await deployment.round.sleep(recoveryMs);
    assert.deepEqual(deployment.serving.map(isUnavailable), [false, false, false]);
  },
);

for (const fate of ["stays down", "is cut off"])
  test(`with a list of addresses, enough restarted replicas keep their data if the last voter ${fate}`, () =>
    simulate(async (deployment) => {
      const machines = [1, 2, 3, 4].map((n) => deployment.round.startApplication(`machine-${n}`));
      deployment.peers = machines.map(({ ip }) => `${ip}:2380`);
      const pods = machines.map((machine) => deployment.launch(machine));
      const [last = assert.fail(), ...first] = pods;
      await deployment.untilReady(pods);
      await last.client.put("kept", "");
      deployment.beginOutage();
      for (const pod of first) {
        await deployment.exit(pod);
        await deployment.round.sleep(700);
      }
      const heal = deployment.partition(fate === "is cut off" ? [last] : []);
      if (fate === "stays down") deployment.crash(last);
      const next = first.map((pod) => deployment.restart(pod, true));
      if (fate === "stays down") {
        await assertWork(deployment, next, "survivor", defaultRecoveryMs);
        await deployment.untilReady([deployment.restart(last, true)]);
      } else {
        // Nothing stops a side of a list, so the others must not continue beside it.
        await deployment.round.sleep(120_000);
        await last.client.put("late", "");
        assert.equal(
          next.some(({ isReady }) => isReady),
          false,
        );
        heal();
        await deployment.untilReady(next);
        assert.ok(await next[0]?.client.get("late"));
      }
      await deployment.round.sleep(defaultRecoveryMs);
      await deployment.settle();
      assert.equal(new Set(deployment.pods.map(({ status }) => status?.leader)).size, 1);
      assert.ok(await next[0]?.client.get("kept"));
    }));

scenario("a watch that has missed nothing continues after a full stop", async (deployment, pods) => {
  const { revision } = await pods[0].client.put("watched", "before");
  const next = pods.map((pod) => deployment.restart(pod, true));
  await deployment.untilReady(next, 3000);
  const { client } = next[0] ?? assert.fail();
  const after = await client.put("watched", "after");
  // The primitives compact like this at their first write.
  await assert.rejects(client.compact(after.revision - 10_000), { code: "compacted" });
  await assert.rejects(client.get("watched", { revision: revision + 100_000 }), { code: "compacted" });
  const first = async (startRevision: number) => {
    for await (const event of client.watch({ key: "watched", startRevision })) return event.revision;
    return null;
  };
  assert.equal(await first(revision + 1), after.revision);
  // Only another cluster can have had this revision.
  await assert.rejects(first(revision + 100_000), { code: "compacted" });
});

for (const recoverAfterMs of [graceMs, undefined])
  scenario(
    `fewer replicas than expected ${recoverAfterMs ? "start empty" : "wait by default"} when all have lost their data`,
    async (deployment, [a, b, c]) => {
      await deployment.stop([c]);
      const next = [deployment.restart(a, false), deployment.restart(b, false)];
      await deployment.round.sleep(recoverAfterMs ? graceMs - 1000 : defaultRecoveryMs);
      for (const pod of next) assert.match(pod.lastLine, /found 2 of 3 founders.*start more, or lower/);
      if (recoverAfterMs === undefined) return;
      await assertWork(deployment, next, "empty", 8000);
      await deployment.start(1);
      await deployment.settle();
    },
    { recoverAfterMs },
  );

for (const recoverAfterMs of [graceMs, undefined])
  scenario(
    `new replicas wait for two crashed ones that restart during a deploy${recoverAfterMs ? "" : ", by default"}`,
    async (deployment, [a, b, c]) => {
      await deployment.stop([c]);
      for (const pod of [a, b]) deployment.crash(pod);
      const next = [deployment.launch(), deployment.launch(), deployment.launch()];
      await deployment.round.sleep(10_000);
      await deployment.untilReady([...next, deployment.restart(a, true), deployment.restart(b, true)]);
      assert.ok(await next[0]?.client.get("kept"));
    },
    { recoverAfterMs },
  );

scenario(
  "a survivor continues beside a deploy whose pods fail before join()",
  async (deployment, [a, b, c]) => {
    await deployment.stop([c]);
    for (let count = 0; count < 3; count++) deployment.crash(deployment.launch());
    deployment.kill(b);
    await assertWork(deployment, [a, deployment.launch()], "survivor");
  },
);

scenario(
  "replicas that all resume at new addresses do not wait for their former ones",
  async (deployment, pods) => {
    for (const pod of pods) deployment.crash(pod);
    for (const pod of pods) infrastructureOf(deployment.round.testbed).disconnect(pod.application);
    await deployment.round.sleep(graceMs);
    await deployment.untilReady(
      pods.map((pod) => deployment.restart(pod, true, true)),
      10_000,
    );
    await deployment.verify();
  },
);

scenario(
  "a deploy replaces pods that keep failing before join(), after waiting for them",
  async (deployment, old) => {
    for (const pod of old) deployment.crash(pod);
    const next = old.map(() => deployment.launch());
    await deployment.round.sleep(40_000);
    assert.ok(next.every(({ isReady }) => !isReady));
    await assertWork(deployment, next, "empty", 15_000);
  },
);

scenario("silence alone stops no majority, and begins no successor", async (deployment, [a, b, c]) => {
  deployment.partition([c]);
  await deployment.round.sleep(recoveryMs);
  assert.deepEqual([a, b, c].map(isUnavailable), [false, false, true]);
  assert.match(c.status?.message ?? "", /is listed among the replicas and does not respond/);
});

scenario(
  "an outage of the name server alone stops nothing",
  async (deployment) => {
    await deployment.start(1);
    deployment.beginOutage()();
    await deployment.round.sleep(5000);
    deployment.dns.respond = () => "timeout";
    await deployment.round.sleep(recoveryMs);
    assert.deepEqual(deployment.serving.filter(isUnavailable), []);
  },
  { expect: 1 },
);

scenario(
  "a majority that has lost a member and the name server resumes after the name server",
  async (deployment, [a, b, c]) => {
    deployment.partition([c]);
    deployment.dns.respond = () => "failure";
    await deployment.round.sleep(graceMs);
    assert.match(a.status?.message ?? "", /grants nothing until/);
    assert.match(a.status?.message ?? "", /resumes when it reaches [\d.]+:\d+, or/);
    deployment.dns.respond = (_, records) => records;
    await assertWork(deployment, [a, b], "empty");
  },
);

for (const [what, settings] of [
  ["have disks", { isTemporary: false }],
  ["do not allow it", { recoverAfterMs: Number.POSITIVE_INFINITY }],
] as const)
  scenario(
    `voters that ${what} are never given up`,
    async (deployment, old) => {
      Object.assign(deployment, { isTemporary: true, recoverAfterMs: graceMs });
      await deployment.start(1);
      for (const pod of old) deployment.kill(pod);
      await deployment.round.sleep(recoveryMs);
      assert.deepEqual(deployment.serving.map(isUnavailable), [true]);
    },
    settings,
  );

for (const fate of ["is deleted", "returns behind a partition"])
  scenario(
    `replicas that exit in turn wait for the last one while it is listed, until it ${fate}`,
    async (deployment, pods) => {
      const [a, b, last] = pods;
      for (const pod of pods) {
        await deployment.exit(pod);
        await deployment.round.sleep(700);
      }
      const next = [a, b].map((pod) => deployment.restart(pod, true));
      await deployment.round.sleep(recoveryMs);
      assert.deepEqual(deployment.serving, []);
      if (fate === "is deleted") {
        deployment.kill(last);
        await assertWork(deployment, next, "survivor");
        assert.ok(await next[0]?.client.get("kept"));
        return;
      }
      const returned = deployment.restart(last, true);
      deployment.partition([returned]);
      await deployment.untilReady([returned]);
      assert.deepEqual(deployment.serving, [returned]);
    },
  );

scenario(
  "resumed directories run no at-most-once slot of the time in which all were stopped",
  async (deployment, pods) => {
    const { round } = deployment;
    const slots: number[] = [];
    const schedule = ({ client }: Pod) =>
      client.schedule("invoice", "*/20 * * * * *", ({ slot }) => void slots.push(slot.getTime()));
    schedule(pods[0]);
    await deployment.until("XO4", () => (slots.length > 0 ? null : "no slot has run"));
    await round.sleep(500);
    for (const pod of pods) deployment.crash(pod);
    // Another cluster could run the next slot meanwhile.
    await round.sleep(21_000);
    const next = pods.map((pod) => deployment.restart(pod, true));
    await deployment.untilReady(next);
    for (const pod of next) schedule(pod);
    await deployment.until("XO4", () => (slots.length > 1 ? null : "no further slot has run"));
    assert.equal((slots[1] ?? 0) - (slots[0] ?? 0), 40_000);
  },
);

scenario(
  "two replicas that have exited get their votes back as soon as they return, also with a new ID",
  async (deployment, [a, b, c]) => {
    await Promise.all([a, b].map((pod) => deployment.exit(pod)));
    const remaining = c.member ?? assert.fail();
    await remaining.removeMember(remaining.members().find(({ name }) => name === b.name)?.id ?? 0);
    const next = [a, b].map((pod) => deployment.restart(pod, true));
    await deployment.untilReady(next);
    await deployment.round.sleep(2000);
    deployment.kill(c);
    await deployment.round.sleep(3000);
    await assertWork(deployment, next, "empty", 1000);
  },
);

test("with a list of addresses, a survivor waits while they refuse connections, and names the remedy", () =>
  simulate(async (deployment) => {
    const machines = [1, 2, 3].map((n) => deployment.round.startApplication(`machine-${n}`));
    Object.assign(deployment, { peers: machines.map(({ ip }) => `${ip}:2380`), recoverAfterMs: graceMs });
    const pods = machines.map((machine) => deployment.launch(machine));
    const [survivor = assert.fail(), ...killed] = pods;
    await deployment.untilReady(pods);
    await survivor.client.put("kept", "");
    deployment.beginOutage();
    for (const pod of killed) deployment.crash(pod);
    await deployment.round.sleep(3 * graceMs);
    assert.ok(isUnavailable(survivor));
    assert.match(survivor.status?.message ?? "", /refuses connections; start a replica at that address/);
    const next = killed.map((pod) => deployment.restart(pod, false));
    await assertWork(deployment, [survivor, ...next], "survivor");
    assert.ok(await next[0]?.client.get("kept"));
  }));

test("with a list of addresses, most replicas continue without the last to exit, and that one joins later", () =>
  simulate(async (deployment) => {
    const machines = [1, 2, 3].map((n) => deployment.round.startApplication(`machine-${n}`));
    Object.assign(deployment, { peers: machines.map(({ ip }) => `${ip}:2380`), recoverAfterMs: graceMs });
    const pods = machines.map((machine) => deployment.launch(machine));
    await deployment.untilReady(pods);
    await pods[0]?.client.put("kept", "");
    deployment.beginOutage();
    for (const pod of pods) {
      await deployment.exit(pod);
      await deployment.round.sleep(700);
    }
    const next = pods.slice(0, 2).map((pod) => deployment.restart(pod, true));
    await assertWork(deployment, next, "survivor");
    assert.ok(await next[0]?.client.get("kept"));
    const last = deployment.restart(pods[2] ?? assert.fail(), true);
    const heal = deployment.partition([last]);
    await deployment.round.sleep(3 * graceMs);
    assert.equal(last.isReady, false);
    heal();
    await assertWork(deployment, deployment.pods, "survivor");
  }));
