/** What deploys and crashes cost, as docs/guarantees.md states it. All times are virtual. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { infrastructureOf } from "@quorate/testkit/testbed";
import type { Deployment } from "../src/operators/orchestrator/deployment.ts";
import type { Pod } from "../src/operators/orchestrator/pod.ts";
import { simulate } from "./simulated-deployment.ts";

type Profile = "disks" | "archive" | "temporary";

const profiles: readonly Profile[] = ["disks", "archive", "temporary"];
const ttlMs = 10_000;
/** An election, a revocation and the next grant. */
const slackMs = 2000;

/** Runs a script for each profile, on replicas that all vote, write and compete for a singleton. */
async function inProfiles(
  chosen: readonly Profile[],
  replicas: number,
  run: (deployment: Deployment, profile: Profile) => Promise<void>,
): Promise<void> {
  for (const profile of chosen)
    await simulate(async (deployment) => {
      deployment.expect = replicas;
      deployment.isTemporary = profile !== "disks";
      deployment.hasArchive = profile === "archive";
      await deployment.start(replicas);
      await deployment.settle();
      await deployment.untilHeld();
      await run(deployment, profile);
      await deployment.verify();
    }).catch((cause: unknown) => {
      throw new Error(`failed in the profile ${profile}`, { cause });
    });
}

/** The longest time without a running singleton, from now until after the operation. */
async function pauseOf(deployment: Deployment, operation: () => Promise<unknown>): Promise<number> {
  const { round, work } = deployment;
  let [heldAtMs, longestMs] = [round.nowMs, 0];
  const state = { isOver: false };
  const done = operation()
    .then(() => deployment.untilHeld())
    .finally(() => (state.isOver = true));
  const watch = async (): Promise<void> => {
    for (; !state.isOver; await round.sleep(20)) {
      longestMs = Math.max(longestMs, round.nowMs - heldAtMs);
      if (work.holder?.isHeld()) heldAtMs = round.nowMs;
    }
  };
  await Promise.all([done, watch()]);
  return longestMs;
}

function assertAtMost(actualMs: number, limitMs: number): void {
  assert.ok(actualMs <= limitMs, `the pause took ${actualMs} ms, and at most ${limitMs} are allowed`);
}

function leaderOf({ serving }: Deployment): Pod {
  return serving.find(({ member }) => member?.isLeader) ?? assert.fail("no leader");
}

function holderOf({ work }: Deployment): Pod {
  return work.holder?.pod ?? assert.fail("no holder");
}

function acquire({ client }: Pod, waitMs: number) {
  return client.semaphore("permit", { limit: 1 }).acquire({ waitMs });
}

/** Takes a permit at `pod`. Checks that the failure ends it, and that another replica gets it after its TTL, and no sooner. */
async function checkHoldExpires(deployment: Deployment, pod: Pod, fail: () => unknown): Promise<void> {
  const { round, serving } = deployment;
  const other = serving.find((one) => one !== pod) ?? assert.fail();
  const beganAtMs = round.nowMs;
  const permit = await acquire(pod, 0);
  fail();
  const next = await round.insist(() => acquire(other, 3 * ttlMs));
  assert.ok(round.nowMs - beganAtMs >= ttlMs);
  assertAtMost(round.nowMs - beganAtMs, ttlMs + slackMs);
  assert.ok(next.fencingToken > permit.fencingToken);
  const isRunning = pod.application.isAlive() && !infrastructureOf(round.testbed).isPaused(pod.application);
  if (isRunning) assert.ok(permit.signal.aborted);
  await next.release();
}

test("a rolling deploy frees singletons and permits within two seconds, in every profile", () =>
  inProfiles(profiles, 3, async (deployment, profile) => {
    const pauseMs = await pauseOf(deployment, async () => {
      for (const pod of [...deployment.pods]) {
        await acquire(pod, 0);
        if (profile === "disks") {
          assert.equal(await pod.close(), null);
          await deployment.untilReady([deployment.restart(pod, true)]);
        } else {
          await deployment.start(1);
          await deployment.stop([pod]);
        }
      }
      await deployment.settle();
    });
    assertAtMost(pauseMs, slackMs);
  }));

test("a drain, and scaling up and down, pause a singleton for at most two seconds, in every profile", () =>
  inProfiles(profiles, 3, async (deployment, profile) => {
    const pauseMs = await pauseOf(deployment, async () => {
      const drained = holderOf(deployment);
      assert.equal(await drained.close(), null);
      const moved = deployment.restart(drained, profile === "disks", true);
      await deployment.untilReady([moved]);
      await deployment.start(2);
      const members = leaderOf(deployment).member?.members() ?? [];
      assert.ok(members.some(({ addresses }) => addresses.includes(moved.address)));
      // The leader is among those that stop together. Only temporary voters can become fewer.
      const leader = leaderOf(deployment);
      const others = deployment.serving.filter((pod) => pod !== leader);
      await deployment.stop([leader, ...others.slice(0, profile === "disks" ? 1 : 3)]);
      await deployment.untilWorking();
    });
    assertAtMost(pauseMs, slackMs);
  }));

test("a temporary replica hands its vote over although the leader fails as it closes", () =>
  inProfiles(["temporary"], 3, async (deployment) => {
    const leader = leaderOf(deployment);
    const closing = deployment.serving.find((pod) => pod !== leader) ?? assert.fail();
    const restarted = deployment.restart(leader, true);
    assert.equal(await closing.close(), null);
    deployment.remove(closing);
    await deployment.untilReady([restarted]);
    await deployment.settle();
  }));

test("a crashed leader restarts in place, its holds are freed at once, and the others keep theirs, in every profile", () =>
  inProfiles(profiles, 3, async (deployment) => {
    const leader = leaderOf(deployment);
    const other = deployment.serving.find((pod) => pod !== leader) ?? assert.fail();
    const kept = await other.client.semaphore("kept", { limit: 1 }).acquire();
    const [beganAtMs, permit] = [deployment.round.nowMs, await acquire(leader, 0)];
    deployment.restart(leader, true);
    const next = await deployment.round.insist(() => acquire(other, 3 * ttlMs));
    assertAtMost(deployment.round.nowMs - beganAtMs, slackMs);
    assert.ok(next.fencingToken > permit.fencingToken);
    await deployment.untilWorking();
    await deployment.settle();
    assert.equal(kept.signal.aborted, false);
  }));

test("the holds of a crashed leader expire if it restarts without its directory, in every profile", () =>
  inProfiles(profiles, 3, async (deployment) => {
    const leader = leaderOf(deployment);
    await checkHoldExpires(deployment, leader, () => deployment.restart(leader, false));
    await deployment.untilWorking();
  }));

test("the holds of a replica that exits expire, unless it restarts in place, in every profile", () =>
  inProfiles(profiles, 3, async (deployment) => {
    const holder = holderOf(deployment);
    const restart = async () => {
      await deployment.exit(holder);
      await deployment.untilReady([deployment.restart(holder, true)]);
    };
    assertAtMost(await pauseOf(deployment, restart), slackMs);
    await deployment.settle();
    const pod = deployment.serving.find(({ member }) => member?.isLeader === false) ?? assert.fail();
    await checkHoldExpires(deployment, pod, () => void deployment.exit(pod));
  }));

test("the holds of a client of the members expire when it exits, and are freed when it restarts after a crash", () =>
  inProfiles(["temporary"], 1, async (deployment) => {
    await deployment.start(4);
    const [first, second] = deployment.serving.filter(({ status }) => status?.role === "client");
    await acquire(first ?? assert.fail(), 0);
    const heldAtMs = deployment.round.nowMs;
    await deployment.exit(first ?? assert.fail());
    await acquire(second ?? assert.fail(), ttlMs + slackMs);
    assert.ok(deployment.round.nowMs - heldAtMs >= ttlMs - 100);
    deployment.restart(second ?? assert.fail(), true);
    await acquire(leaderOf(deployment), slackMs);
  }));

test("after a crash of all replicas, a singleton resumes after the restart, in every profile", () =>
  inProfiles(profiles, 3, async (deployment) => {
    const restartAll = () =>
      deployment.untilReady(deployment.serving.map((pod) => deployment.restart(pod, true)));
    assertAtMost(await pauseOf(deployment, restartAll), slackMs);
  }));

test("after a crash of all replicas, a lock() keeps its TTL, unless they are temporary", () =>
  inProfiles(profiles, 3, async (deployment, profile) => {
    const beganAtMs = deployment.round.nowMs;
    await leaderOf(deployment).client.lock("lock", { ttlSeconds: ttlMs / 1000 });
    await deployment.untilReady(deployment.serving.map((pod) => deployment.restart(pod, true)));
    await leaderOf(deployment).client.lock("lock", { waitMs: ttlMs + slackMs });
    assert.equal(deployment.round.nowMs - beganAtMs >= ttlMs, profile !== "temporary");
  }));

test("the slots that were due while all replicas were down are skipped only by temporary ones", () =>
  inProfiles(profiles, 3, async (deployment, profile) => {
    const { round, pods } = deployment;
    const slots: number[] = [];
    const schedule = ({ client }: Pod) =>
      client.schedule("job", "* * * * * *", ({ slot }) => void slots.push(slot.getTime()), {
        missed: "all",
        ttlSeconds: 2,
      });
    schedule(leaderOf(deployment));
    await deployment.until("XD1", () => (slots.length > 0 ? null : "no slot has run"));
    await round.sleep(300);
    const last = slots.splice(0).at(-1) ?? assert.fail();
    const endOutage = deployment.beginOutage();
    for (const pod of pods) deployment.crash(pod);
    await round.sleep(4000);
    await deployment.untilReady([...pods].map((pod) => deployment.restart(pod, true)));
    endOutage();
    schedule(leaderOf(deployment));
    await deployment.until("XD1", () => (slots.length > 0 ? null : "no slot has run"));
    const gapMs = (slots[0] ?? 0) - last;
    assert.ok(profile === "temporary" ? gapMs > 4000 : gapMs === 1000, `a gap of ${gapMs} ms`);
  }));

test("a partitioned leader loses its holds, which are free after the TTL, in every profile", () =>
  inProfiles(profiles, 3, async (deployment) => {
    const leader = leaderOf(deployment);
    const endOutage = deployment.beginOutage();
    let heal = (): void => undefined;
    await checkHoldExpires(deployment, leader, () => (heal = deployment.partition([leader])));
    heal();
    await deployment.untilWorking();
    endOutage();
  }));

test("a paused replica loses its singleton after the TTL, and competes again when it resumes", () =>
  inProfiles(["disks"], 3, async (deployment) => {
    const holder = holderOf(deployment);
    deployment.beginOutage();
    let resume = (): void => undefined;
    await checkHoldExpires(deployment, holder, () => (resume = holder.application.pause()));
    await deployment.untilHeld();
    resume();
    await deployment.untilWorking();
    for (const pod of deployment.serving.filter((one) => one !== holder)) await pod.client.close();
    await deployment.untilHeld();
    assert.equal(holderOf(deployment), holder);
    for (const pod of deployment.pods) pod.isClosing = pod !== holder;
  }));

test("a replica that is lost with its disk is replaced, and its holds are free after the TTL, in every profile", () =>
  inProfiles(profiles, 3, async (deployment, profile) => {
    const leader = leaderOf(deployment);
    await checkHoldExpires(deployment, leader, () => deployment.restart(leader, false));
    await deployment.untilWorking();
    await deployment.settle();
    const { failureTolerance, members = [] } = leaderOf(deployment).status ?? {};
    assert.equal(failureTolerance, 1);
    assert.equal(members.filter(({ name }) => name === leader.name).length, Number(profile === "disks"));
  }));

test("two replicas both vote, and the crash of one stops the other until it returns, in every profile", () =>
  inProfiles(profiles, 2, async (deployment) => {
    const leader = leaderOf(deployment);
    const other = deployment.serving.find((pod) => pod !== leader) ?? assert.fail();
    deployment.beginOutage();
    deployment.crash(other);
    await assert.rejects(leader.client.put("key", "", { timeoutMs: 3000 }));
    await deployment.untilReady([deployment.restart(other, true)]);
    await deployment.untilWorking();
  }));

test("of two replicas, one that stops in order stops the other only if they have disks", () =>
  inProfiles(profiles, 2, async (deployment, profile) => {
    const [first = assert.fail(), second = assert.fail()] = deployment.pods;
    if (profile === "disks") deployment.beginOutage();
    await first.close();
    deployment.crash(first);
    const outcome = await deployment.round.attempt(second.client.put("key", "", { timeoutMs: 3000 }));
    assert.equal(outcome.kind === "ok", profile !== "disks");
    await deployment.untilReady([deployment.restart(first, profile === "disks")]);
    await deployment.untilWorking();
    await deployment.settle();
  }));

test("one replica with a disk has all its data as soon as it is ready again, after a stop and after a crash", () =>
  inProfiles(["disks"], 1, async (deployment) => {
    for (const isCrash of [false, true]) {
      const pod = leaderOf(deployment);
      await pod.client.put("key", String(isCrash));
      if (!isCrash) await pod.close();
      const next = deployment.restart(pod, true);
      await deployment.untilReady([next]);
      assert.equal((await next.client.get("key"))?.text(), String(isCrash));
      await deployment.untilWorking();
    }
  }));
