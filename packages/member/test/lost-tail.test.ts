/** Members whose disks silently lose the end of the log. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { electionTimeoutMs, VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import { logDirectory, type VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import { TransportError } from "@quorate/transport";
import { assembleMember } from "../src/assemble.ts";
import { requestKind } from "../src/peer-requests.ts";

/** Copies a host's log. The returned function writes the copy back, which zeroes every later batch. */
function copyLog(cluster: VirtualCluster, { disk }: VirtualHost): () => void {
  const paths = disk.names(logDirectory).map((name) => `${logDirectory}/${name}`);
  const files = paths.map((path) => ({ path, write: disk.contents(path).slice() }));
  return () => {
    // Acknowledged entries are lost, and with them a majority for some committed ones.
    cluster.waive("S10", "S12");
    for (const { path, write } of files) disk.tamper(path, { write });
  };
}

/** All three are down, and only `intact` still has the acknowledged write. It would be the last to campaign. */
async function afterLoss(seed: number, isCopyClean = false) {
  const cluster = await VirtualCluster.started({ seed });
  const intact = await cluster.leader();
  const [damaged = assert.fail(), behind = assert.fail()] = cluster.followers();
  if (isCopyClean) await cluster.run(damaged.stop());
  const putBack = copyLog(cluster, damaged);
  if (isCopyClean) damaged.start();
  await cluster.converged();
  behind.crash();
  await cluster.propose(intact.name, "kept");
  intact.crash();
  damaged.crash();
  putBack();
  intact.settings = { timing: { electionMinMs: 40_000, electionMaxMs: 50_000 } };
  return { cluster, intact, damaged, behind };
}

/** Makes a host reject requests for its tail, as a member does that is starting. */
function rejectTailRequests(host: VirtualHost): void {
  interceptTailRequests(host, () => Promise.reject(new TransportError("refused", "unknown request", false)));
}

/** Requests for which `intercept` returns null reach the member. With `isDeaf`, no Raft message does. */
function interceptTailRequests(
  host: VirtualHost,
  intercept: (peer: number) => Promise<never> | null,
  isDeaf = false,
): void {
  host.program = (settings, seams) => {
    const start = seams.transport.start.bind(seams.transport);
    seams.transport.start = (handlers) =>
      start({
        ...handlers,
        onRequest: (peer, kind, ...rest) =>
          (kind === requestKind.tail ? intercept(peer) : null) ?? handlers.onRequest(peer, kind, ...rest),
        ...(isDeaf ? { onMessage: () => undefined } : {}),
      });
    return assembleMember(settings, seams);
  };
}

for (const isCopyClean of [false, true]) {
  test(`a log that lost its end ${isCopyClean ? "to a cleanly stopped copy" : "in a crash"} loses no write while an intact one is reachable`, async () => {
    for (const seed of [1, 2, 3]) {
      const { cluster } = await afterLoss(seed, isCopyClean);
      cluster.startAll();
      await cluster.ready(3 * electionTimeoutMs);
      assert.deepEqual(await cluster.converged(), ["kept"]);
    }
  });
}

test("the wait for an unresponsive voter starts when the other members return", async () => {
  const { cluster, intact, damaged, behind } = await afterLoss(4);
  damaged.start();
  await cluster.advance(40_000);
  behind.start();
  await cluster.advance(1500);
  intact.start();
  assert.deepEqual(await cluster.converged(), ["kept"]);
});

test("a reachable voter that does not report its last log position is awaited until it campaigns", async () => {
  const { cluster, intact } = await afterLoss(5);
  rejectTailRequests(intact);
  intact.settings = { timing: { electionMinMs: 8000, electionMaxMs: 9000 } };
  cluster.startAll();
  assert.deepEqual(await cluster.converged(), ["kept"]);
});

test("after a power failure, two members elect a leader without the third after a bounded wait", async () => {
  const cluster = await VirtualCluster.started();
  await cluster.propose("a", "kept");
  for (const host of cluster.up()) host.crash();
  for (const name of "ab") cluster.host(name).start();
  await cluster.ready(2000 + 3 * electionTimeoutMs);
  assert.deepEqual(await cluster.converged(), ["kept"]);
  assert.equal(cluster.events.of("tail-waiting", "a").length, 1);
});

test("a voter that campaigns but receives nothing is awaited only as long as a silent one", async () => {
  const { cluster, intact, damaged, behind } = await afterLoss(6);
  // The two others elect a leader that lacks the write.
  cluster.waive("S4");
  intact.settings = {};
  for (const other of [damaged, behind]) cluster.cutOneWay(other, intact);
  cluster.startAll();
  const beganMs = cluster.clock.now();
  await cluster.leader();
  assert.ok(cluster.clock.now() - beganMs <= 2000 + 4 * electionTimeoutMs);
  assert.notDeepEqual(cluster.events.of("tail-waiting"), []);
});

test("a voter that receives only an occasional query is awaited only as long as a silent one (seed 13302707)", async () => {
  const { cluster, intact, damaged, behind } = await afterLoss(7);
  // The two others elect a leader that lacks the write.
  cluster.waive("S4");
  const answered = new Set<number>();
  const loseEverySecond = (peer: number) => {
    if (answered.delete(peer)) return new Promise<never>(() => undefined);
    answered.add(peer);
    return null;
  };
  interceptTailRequests(intact, loseEverySecond, true);
  for (const host of [damaged, behind])
    host.settings = { timing: { electionMinMs: 900, electionMaxMs: 1000 } };
  cluster.startAll();
  const beganMs = cluster.clock.now();
  await cluster.leader();
  assert.ok(cluster.clock.now() - beganMs <= 4500, `${cluster.clock.now() - beganMs} ms`);
});

test("a restarted follower delays no election once it has reached the current or last leader", async () => {
  const cluster = await VirtualCluster.started();
  const restartFollower = async (downMs: number): Promise<void> => {
    const [follower = assert.fail()] = cluster.followers();
    follower.crash();
    await cluster.advance(downMs);
    follower.start();
    await cluster.ready(3 * electionTimeoutMs);
  };
  await restartFollower(0);
  (await cluster.leader()).crash();
  await cluster.ready(3 * electionTimeoutMs);
  await restartFollower(1000);
  assert.deepEqual(cluster.events.of("tail-waiting"), []);
});

test("a follower that returns to its leader with an older log gets its entries back", async () => {
  const cluster = await VirtualCluster.started();
  const [damaged = assert.fail()] = cluster.followers();
  const putBack = copyLog(cluster, damaged);
  await cluster.propose(damaged.name, "kept");
  await cluster.advance(20);
  damaged.crash();
  putBack();
  damaged.start();
  assert.deepEqual(await cluster.converged(), ["kept"]);
  assert.deepEqual([damaged.failure, cluster.events.of("tail-lost").length], [null, 1]);
});

test("overwritten entries that an older log brings back are not applied", async () => {
  const cluster = await VirtualCluster.started();
  const damaged = await cluster.leader();
  await cluster.advance(500);
  cluster.cutOff(damaged);
  for (let count = 0; count < 9; count++)
    damaged.running.propose(new TextEncoder().encode("overwritten")).catch(() => undefined);
  await cluster.advance(20);
  damaged.crash();
  const putBack = copyLog(cluster, damaged);
  await cluster.propose((await cluster.leader()).name, "kept");
  cluster.heal();
  damaged.start();
  await cluster.converged();
  await cluster.advance(20);
  damaged.crash();
  putBack();
  // The copy also has an older term.
  cluster.waive("S7");
  await cluster.advance(200);
  damaged.start();
  assert.deepEqual(await cluster.converged(), ["kept"]);
  assert.equal(damaged.failure, null);
});

test("a member that knows it lost entries never votes for a candidate that lacks them", async () => {
  const cluster = await VirtualCluster.started();
  const intact = await cluster.leader();
  const [damaged = assert.fail(), behind = assert.fail()] = cluster.followers();
  const putBack = copyLog(cluster, damaged);
  behind.crash();
  await cluster.propose(intact.name, "kept");
  damaged.crash();
  putBack();
  damaged.start();
  assert.ok(await cluster.clock.until(() => cluster.events.of("tail-lost").length > 0, 1000));
  intact.crash();
  behind.start();
  await cluster.advance(40_000);
  intact.start();
  assert.deepEqual(await cluster.converged(), ["kept"]);
});

/** Both followers have crashed, and the former leader runs on with an entry that it could not commit. */
async function afterUncommittedEntry(seed: number) {
  const cluster = await VirtualCluster.started({ seed });
  const third = await cluster.leader();
  const healthy = cluster.followers();
  await cluster.propose(third.name, "kept");
  await cluster.converged();
  for (const host of healthy) host.crash();
  third.running.propose(new TextEncoder().encode("uncommitted")).catch(() => undefined);
  await cluster.advance(2000);
  return { cluster, third, healthy };
}

/** The host responds to requests, but none of its Raft messages arrives, as when it cannot open connections. */
function loseMessages(cluster: VirtualCluster, host: VirtualHost): void {
  cluster.loses = ({ kind, from }) => kind === "message" && from === host.id;
}

async function timeElection(cluster: VirtualCluster, hosts: readonly VirtualHost[]): Promise<number> {
  const beganMs = cluster.clock.now();
  for (const host of hosts) host.start();
  assert.ok(await cluster.clock.until(() => cluster.findLeader() !== null, 40_000));
  return cluster.clock.now() - beganMs;
}

test("a former leader that cannot win is not awaited for entries that it has not committed", async () => {
  const { cluster, third, healthy } = await afterUncommittedEntry(1);
  loseMessages(cluster, third);
  const tookMs = await timeElection(cluster, healthy);
  assert.ok(tookMs <= 3 * electionTimeoutMs, `${tookMs} ms`);
  cluster.loses = () => false;
  assert.deepEqual(await cluster.converged(), ["kept"]);
});

const handicaps: Record<string, (cluster: VirtualCluster, host: VirtualHost) => void> = {
  "cannot send": loseMessages,
  "has a stalled disk": (_, host) => host.stallDisk(),
  "receives no votes": (cluster, host) =>
    (cluster.loses = ({ kind, to }) => kind === "message" && to === host.id),
};

for (const [handicap, impose] of Object.entries(handicaps))
  test(`a restarted voter with a longer log that ${handicap} delays an election by seconds only`, async () => {
    const { cluster, third, healthy } = await afterUncommittedEntry(2);
    third.crash();
    third.start();
    await cluster.advance(1000);
    impose(cluster, third);
    const tookMs = await timeElection(cluster, healthy);
    assert.ok(tookMs <= 4000 + 4 * electionTimeoutMs, `${tookMs} ms`);
    assert.notDeepEqual(cluster.events.of("tail-waiting"), []);
  });

test("a voter that has committed entries which the others lack is awaited although it cannot win for 20 s", async () => {
  const cluster = await VirtualCluster.started();
  const intact = await cluster.leader();
  const [damaged = assert.fail(), behind = assert.fail()] = cluster.followers();
  const putBack = copyLog(cluster, damaged);
  behind.crash();
  await cluster.propose(intact.name, "kept");
  damaged.crash();
  putBack();
  await cluster.advance(2000);
  loseMessages(cluster, intact);
  for (const host of [damaged, behind]) host.start();
  await cluster.advance(20_000);
  assert.equal(cluster.findLeader(), null);
  cluster.loses = () => false;
  assert.deepEqual(await cluster.converged(), ["kept"]);
});

test("the time that a voter gets to win begins when it has finished a slow start", async () => {
  const { cluster, intact } = await afterLoss(8);
  const startedAtMs = cluster.clock.now() + 20_000;
  const isStarting = (): boolean => cluster.clock.now() < startedAtMs;
  interceptTailRequests(intact, () =>
    isStarting() ? Promise.reject(new TransportError("refused", "starting", false)) : null,
  );
  cluster.loses = ({ kind, from }) =>
    kind === "message" && from === intact.id && cluster.clock.now() < startedAtMs + 2000;
  cluster.startAll();
  await cluster.advance(22_000);
  assert.deepEqual(await cluster.converged(), ["kept"]);
});
