/** The connections that a node opens while many others start with it. */

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { test } from "node:test";
import { pause } from "@quorate/foundation";
import { systemClock } from "@quorate/foundation/system-clock";
import { TestClock } from "@quorate/testkit/clock";
import { noVote } from "../src/bootstrap/agreement.ts";
import { Discovery, type PollOptions } from "../src/peer-discovery/discovery.ts";
import { encodeMessage, type Status } from "../src/peer-discovery/messages.ts";

const range = (from: number, length: number): string[] =>
  Array.from({ length }, (_, at) => `10.0.0.${from + at}:2380`);

/** Returns a function that polls while some addresses stall, and counts the connections that follow the poll. */
function pollerOf(addresses: readonly string[]) {
  let stalled: readonly string[] = [];
  let connections = 0;
  const discovery = new Discovery({
    ...{ names: ["app"], port: 2380, self: { id: 1, addresses: ["10.0.1.1:2380"] } },
    ...{ clock: systemClock, process: 0 },
    resolve: () => Promise.resolve(addresses),
    inquire(address) {
      connections++;
      const failure = { ok: false, cause: null, text: "no response" } as const;
      return Promise.resolve(stalled.includes(address) ? { ...failure, contact: "stalled" } : failure);
    },
    openTunnel: () => Promise.resolve(null),
    close: () => undefined,
  });
  return async (now: readonly string[]): Promise<number> => {
    stalled = now;
    const poll = await discovery.poll();
    connections = 0;
    await discovery.examineUnlessCongested(poll);
    return connections;
  };
}

test("among many addresses, stalled ones are examined only if the same few stall again", async () => {
  const poll = pollerOf(range(1, 40));
  const counts: number[] = [];
  for (const stalled of [range(1, 10), range(5, 10), range(5, 10), range(1, 30), range(1, 30)])
    counts.push(await poll(stalled));
  assert.deepEqual(counts, [0, 0, 10, 0, 0]);
});

test("among few addresses, stalled ones are examined at once", async () => {
  assert.equal(await pollerOf(range(1, 5))(range(1, 2)), 2);
});

const crowd = range(1, 40);
const memberAddress = "10.0.0.30:2380";
const member: Status = {
  ...{ stage: "member", node: { id: 2, addresses: [memberAddress] }, hasLeader: true },
  ...{ founding: null, isRemoved: false, contacts: [] },
};
const witness: Status = {
  ...{ stage: "newcomer", expect: 3, vote: noVote, hasSeenCluster: true, contacts: [memberAddress] },
  node: { id: 3, name: "c", addresses: ["10.0.0.3:2380"], placement: { zone: "", leaderPriority: 0 } },
  heard: [{ id: 0, ageMs: 0 }],
};

/** A node among 40 others. Those without a status stall until the timeout. */
function searcher(statusAt: (address: string, nowMs: number) => Status | null) {
  const clock = new TestClock();
  let asked: string[] = [];
  const discovery = new Discovery({
    ...{ names: ["app"], port: 2380, self: { id: 1, addresses: ["10.0.1.1:2380"] }, clock, process: 2000 },
    resolve: () => Promise.resolve(crowd),
    async inquire(address, _question, timeoutMs) {
      asked.push(address);
      const status = statusAt(address, clock.now());
      if (status !== null) return { ok: true, bytes: encodeMessage(status) };
      await pause(clock, timeoutMs);
      return { ok: false, cause: null, text: "no response", contact: "stalled" };
    },
    openTunnel: () => Promise.resolve(null),
    close: () => undefined,
  });
  const search = async (options: PollOptions = { needsOneMember: true }) => {
    asked = [];
    const beganMs = clock.now();
    const poll = await clock.run(discovery.poll(options));
    return { ...poll, asked, tookMs: clock.now() - beganMs };
  };
  return { clock, search };
}

/** Has found the member, which then stalls like all others. */
async function congestedSearcher() {
  const node = searcher((address, nowMs) => (address === memberAddress && nowMs < 8000 ? member : null));
  assert.ok((await node.search()).statuses.has(memberAddress));
  return node;
}

test("a search that has found a member asks only that one the next time", async () => {
  const { search } = searcher((address) => (address === memberAddress ? member : witness));
  await search();
  const { asked, tookMs } = await search();
  assert.deepEqual([asked, tookMs], [[memberAddress], 0]);
});

test("a search slows down among busy nodes until the leader has been silent for 30 s, and omits no address", async () => {
  const { search } = await congestedSearcher();
  const paced = await search();
  assert.ok(paced.tookMs > 30_000, `${paced.tookMs}`);
  assert.equal(paced.responses.size, 40);
  assert.equal((await search()).tookMs, 10_000);
});

test("founders and members do not slow down", async () => {
  assert.equal((await searcher(() => null).search()).tookMs, 10_000);
  assert.equal((await (await congestedSearcher()).search({})).tookMs, 10_000);
});

test("a signal ends the pauses of a search", async () => {
  const { search, clock } = await congestedSearcher();
  const abort = new AbortController();
  clock.setTimer(() => abort.abort(), 100);
  const { tookMs, responses } = await search({ needsOneMember: true, signal: abort.signal });
  assert.deepEqual([tookMs, responses.size], [11_100, 40]);
});

test("a slowed search returns to a busy member that other nodes refer to", async () => {
  const { search } = searcher((address, nowMs) => {
    if (address === memberAddress) return nowMs > 6000 ? member : null;
    return crowd.indexOf(address) % 2 === 0 ? witness : null;
  });
  assert.ok((await search()).statuses.has(memberAddress));
});

test("a slowed search returns to a member that had no leader, and keeps its status if it then stalls", async () => {
  for (const later of [member, null]) {
    const { search } = searcher((address, nowMs) => {
      if (address === memberAddress) return nowMs > 3000 ? later : { ...member, hasLeader: false };
      return crowd.indexOf(address) % 2 === 0 ? witness : null;
    });
    assert.partialDeepStrictEqual((await search()).statuses.get(memberAddress), {
      hasLeader: later !== null,
    });
  }
});

test("one frozen node does not slow searches down", async () => {
  const { search } = searcher((address) => (address === memberAddress ? null : witness));
  for (let count = 0; count < 8; count++) assert.equal((await search()).tookMs, 1000);
});

test("every search for an unlisted member also asks listed nodes, which show that it is of this deployment", async () => {
  const unlisted = "10.0.2.1:2380";
  const { search } = searcher((address) =>
    address === unlisted ? member : { ...witness, contacts: [unlisted] },
  );
  await search();
  const { statuses } = await search();
  assert.deepEqual([statuses.has(unlisted), crowd.some((one) => statuses.has(one))], [true, true]);
});

test("a search leaves no listener on its signal", async () => {
  const { signal } = new AbortController();
  await searcher(() => member).search({ needsOneMember: true, signal });
  assert.deepEqual(getEventListeners(signal, "abort"), []);
});
