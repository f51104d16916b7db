/**
 * Tests of examples/replicated-app with the packed package, and its drill.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import { before, describe, type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { type AppEvent, AppReplicas, type Replica, stallMs } from "./app-replicas.ts";
import type { PackageTestContext } from "./client-package.ts";

const root = resolve(import.meta.dirname, "../..");
const exec = promisify(execFile);

/** The example's TTL and its limit of requests per minute. */
const ttlMs = 10_000;
const requestLimit = 100;
const stallCount = 30;

/** When a replica was killed or paused. */
type Interruption = { readonly replica: Replica; readonly startMs: number };

function readExample(file: string): string {
  return readFileSync(join(root, "examples/replicated-app", file), "utf8");
}

/** Registers the tests. `unpack` installs the packed package without a registry. */
export function describeReplicatedApp(
  { project, env, isShort, freePorts, fullTarball }: PackageTestContext,
  unpack: (folder: string) => Promise<void>,
): void {
  describe("the replicated app", () => {
    let folder = "";
    before(async () => {
      folder = project("app", { "app.ts": readExample("app.ts"), "jobs.ts": readExample("jobs.ts") });
      if (isShort === false) await exec("npm", ["install", fullTarball(), "fastify"], { cwd: folder, env });
      else {
        await unpack(folder);
        symlinkSync(join(root, "node_modules/fastify"), join(folder, "node_modules/fastify"));
      }
    });

    async function start(context: TestContext, count: number): Promise<AppReplicas> {
      const replicas = new AppReplicas({ folder, env }, await freePorts(count * 3));
      context.after(() => replicas.killAll());
      const started = Promise.all(replicas.all.map((replica) => replicas.start(replica)));
      if (count > 1) {
        await Promise.all(replicas.all.map(({ child }) => child?.line(/quorate init/) ?? assert.fail()));
        const endpoints = `--endpoints=replica://${replicas.all[0]?.env["DATA_DIR"]}`;
        await exec("node_modules/.bin/quorate", ["init", endpoints], { cwd: folder, env });
      }
      await started;
      return replicas;
    }

    test("has at most 15 lines of coordination code", () => {
      const [head = "", code = "", tail = ""] = readExample("app.ts").split(/^\/\/ Coordination .*\n/m);
      assert.ok(code.includes("await join(") && code.trim().split("\n").length <= 15, code);
      assert.doesNotMatch(head + tail, /\b(?:cluster|flags|limiter)\./);
    });

    test("runs alone, and exits cleanly", async (context) => {
      const replicas = await start(context, 1);
      await setFlag(replicas);
      for (const kind of ["heartbeat", "billing-finished", "consuming"])
        await replicas.until(kind, () => replicas.events.some(({ event }) => event === kind));
      await checkRateLimit(replicas);
      for (const replica of replicas.all) assert.equal(await replicas.stop(replica, "SIGTERM"), 0);
      // These warnings are correct on a busy machine.
      const slowness = / quorate: .* event=(?:disk-slow|process-stalled) /;
      const lines = replicas.lines.filter((line) => !slowness.test(line));
      assert.equal(lines.length, 1, lines.join("\n"));
    });

    test("keeps its guarantees through kills, pauses, wiped disks and a rolling deploy", {
      skip: isShort,
    }, async (context) => {
      const replicas = await start(context, 3);
      await setFlag(replicas);
      const interruptions = await injectFaults(replicas, context);
      await checkFlag(replicas);
      await checkRateLimit(replicas);
      await replicas.killAll();
      context.diagnostic(checkAtMostOnce(replicas.events));
      context.diagnostic(checkAtLeastOnce(replicas.events, interruptions));
      context.diagnostic(checkSingleton(replicas.events));
    });

    test(`${stallCount} event-loop stalls of ${stallMs} ms cause no election`, {
      skip: isShort,
    }, async (context) => {
      const replicas = await start(context, 3);
      const { leader, term } = await replicas.healthy();
      const followers = replicas.all.filter((replica) => replica !== leader);
      // Every second stall is the leader's.
      for (let count = 0; count < stallCount; count++)
        await replicas.stall([leader, followers[0], leader, followers[1]][count % 4] ?? leader);
      await caughtUp(replicas);
      assert.equal((await replicas.healthy()).term, term);
      context.diagnostic(`Raft term ${term} before and after`);
      context.diagnostic(checkAtMostOnce(replicas.events));
      context.diagnostic(checkAtLeastOnce(replicas.events, []));
      assert.equal(new Set(eventsOf(replicas.events, "consuming").map((one) => one.fencingToken)).size, 1);
    });
  });
}

async function injectFaults(replicas: AppReplicas, context: TestContext): Promise<Interruption[]> {
  const interruptions: Interruption[] = [];
  const kill = async (replica: Replica, shouldWipe = false): Promise<void> => {
    await replicas.stop(replica, "SIGKILL");
    if (shouldWipe) replicas.wipe(replica);
    await replicas.start(replica);
  };
  const pause = async ({ child }: Replica, durationMs: number): Promise<void> => {
    child?.signal("SIGSTOP");
    await sleep(durationMs);
    child?.signal("SIGCONT");
  };
  const targets = {
    "the Raft leader": async () => (await replicas.healthy()).leader,
    "a replica in a job": async () => (await replicas.next("billing-started")).replica,
    "the singleton's holder": async () => (await replicas.next("consuming")).replica,
  };
  const faults = {
    "kill -9": kill,
    "a pause within the TTL": (replica: Replica) => pause(replica, 3_000),
    "a pause beyond the TTL": (replica: Replica) => pause(replica, ttlMs + 5_000),
    "kill -9 and a wiped disk": (replica: Replica) => kill(replica, true),
  };
  const report = async (name: string, startMs: number): Promise<void> => {
    await caughtUp(replicas);
    const { term } = await replicas.healthy();
    context.diagnostic(
      `${name}: all caught up after ${((Date.now() - startMs) / 1000).toFixed(1)} s, term ${term}`,
    );
  };
  await caughtUp(replicas);
  for (const [faultName, fault] of Object.entries(faults)) {
    for (const [targetName, target] of Object.entries(targets)) {
      const replica = await target();
      const startMs = Date.now();
      await fault(replica);
      interruptions.push({ replica, startMs });
      await report(`${faultName} of ${targetName}`, startMs);
    }
  }
  // A graceful stop is no interruption: it must repeat nothing.
  const startMs = Date.now();
  for (const replica of replicas.all) {
    assert.equal(await replicas.stop(replica, "SIGTERM"), 0);
    await replicas.start(replica);
  }
  await report("a rolling deploy", startMs);
  return interruptions;
}

/** Waits until both jobs have run a slot that is still in the future, and the singleton runs. */
async function caughtUp(replicas: AppReplicas): Promise<void> {
  const nowMs = Date.now();
  for (const kind of ["heartbeat", "billing-finished", "consuming"] as const)
    await replicas.until(`${kind} has caught up`, () =>
      eventsOf(replicas.events, kind).some((one) => (one.slotMs || one.timeMs) > nowMs),
    );
}

function eventsOf(events: readonly AppEvent[], kind: AppEvent["event"]): AppEvent[] {
  return events.filter(({ event }) => event === kind).toSorted((one, other) => one.timeMs - other.timeMs);
}

/** Every second from the first of the slots to the last. */
function slotRange(events: readonly AppEvent[]): number[] {
  const slots = events.map(({ slotMs }) => slotMs);
  const first = Math.min(...slots);
  return Array.from({ length: (Math.max(...slots) - first) / 1000 + 1 }, (_, index) => first + index * 1000);
}

function checkAtMostOnce(events: readonly AppEvent[]): string {
  const runs = eventsOf(events, "heartbeat");
  const slots = runs.map(({ slotMs }) => slotMs);
  assert.deepEqual(slots, [...new Set(slots)], "a slot ran twice");
  const { length } = slotRange(runs);
  return `at-most-once: ${length} slots, ${length - slots.length} skipped, none twice`;
}

function checkAtLeastOnce(events: readonly AppEvent[], interruptions: readonly Interruption[]): string {
  const finished = eventsOf(events, "billing-finished");
  const started = Map.groupBy(eventsOf(events, "billing-started"), ({ slotMs }) => slotMs);
  const slots = slotRange(finished);
  let repeats = 0;
  let delayMsMax = 0;
  for (const slotMs of slots) {
    const name = `slot ${new Date(slotMs).toISOString()}`;
    const attempts = started.get(slotMs) ?? [];
    const ends = finished.filter((one) => one.slotMs === slotMs);
    assert.ok(ends.length > 0, `${name} was missed`);
    assert.equal(
      new Set(attempts.map(({ attempt }) => attempt)).size,
      attempts.length,
      `${name} repeated an attempt`,
    );
    delayMsMax = Math.max(delayMsMax, (ends[0]?.timeMs ?? 0) - slotMs);
    for (const later of attempts.filter(({ attempt }) => attempt > 1)) {
      const earlier = attempts.find(({ attempt }) => attempt === later.attempt - 1);
      // An attempt prints nothing if its replica is interrupted between the claim and the job.
      const isExplained = interruptions.some(({ replica, startMs }) =>
        earlier === undefined
          ? startMs > slotMs - 1_000 && startMs < later.timeMs
          : replica === earlier.replica && startMs > earlier.timeMs - 100 && startMs < earlier.timeMs + 3_000,
      );
      assert.ok(isExplained, `${name} had attempt ${later.attempt} without an interruption`);
      repeats++;
    }
  }
  if (interruptions.length > 0) assert.ok(repeats > 0, "no fault interrupted a job");
  return `at-least-once: ${slots.length} slots, none missed, ${repeats} later attempts, finished at most ${delayMsMax} ms after the slot`;
}

/** A former holder that works beside or after its successor would show as a token that decreases. */
function checkSingleton(events: readonly AppEvent[]): string {
  const tokens = eventsOf(events, "consuming").map(({ fencingToken }) => fencingToken);
  assert.deepEqual(
    tokens,
    tokens.toSorted((one, other) => one - other),
    "two holders overlapped",
  );
  return `singleton: ${new Set(tokens).size} holders, one at a time`;
}

async function setFlag(replicas: AppReplicas): Promise<void> {
  const url = replicas.all[0]?.url ?? "";
  assert.equal(await (await fetch(url)).text(), "Hello\n");
  assert.equal(await (await fetch(`${url}/beta`, { method: "PUT" })).text(), "on\n");
  await checkFlag(replicas);
}

async function checkFlag(replicas: AppReplicas): Promise<void> {
  for (const { url } of replicas.all)
    await replicas.until(`${url} has the flag`, async () =>
      (await (await fetch(url)).text()).includes("beta"),
    );
}

async function checkRateLimit({ all }: AppReplicas): Promise<void> {
  const minute = (): number => Math.floor(Date.now() / 60_000);
  const firstMinute = minute();
  const statuses: number[] = [];
  while (statuses.length <= 2 * requestLimit)
    for (const { url } of all) statuses.push((await fetch(url, { method: "HEAD" })).status);
  assert.deepEqual(new Set(statuses), new Set([200, 429]));
  const allowed = statuses.filter((status) => status === 200).length;
  assert.ok(allowed <= requestLimit * (minute() - firstMinute + 1), `${allowed} requests were allowed`);
}
