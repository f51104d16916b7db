/** Which pieces of a log may be joined, and when a member under repair votes. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Entry, EntryType, type Message, MessageType, makeEntry, makeMessage } from "@quorate/raft";
import { DamagedLog, type EntryRun, LogStore, MemoryDisk, type StoredFragment } from "@quorate/storage";
import { until } from "@quorate/testkit";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { type RandomStream, randomStream } from "@quorate/testkit/random";
import { MemoryNetwork } from "@quorate/transport";
import { LogChain } from "../src/repair/log-chain.ts";
import { Witness } from "../src/repair/witness.ts";

/** The logs of successive leaders, each of which starts from a prefix of an earlier one. */
function branchingLogs(random: RandomStream): readonly (readonly Entry[])[] {
  const logs: (readonly Entry[])[] = [[makeEntry(EntryType.normal, 1, 1, text("first"))]];
  for (let term = 2; term < 7; term++) {
    const parent = logs[random.below(logs.length)] ?? [];
    const log = parent.slice(0, 1 + random.below(parent.length));
    for (let count = 1 + random.below(4); count > 0; count--)
      log.push(makeEntry(EntryType.normal, term, log.length + 1, text(`${term}/${log.length + 1}`)));
    logs.push(log);
  }
  return logs;
}

/** One run for each term. Nothing reads their extent. */
function runsOf(entries: readonly Entry[]): readonly EntryRun[] {
  return [...Map.groupBy(entries, ({ term }) => term)].map(([term, run]) => ({
    term,
    first: run[0]?.index ?? 0,
    last: run.at(-1)?.index ?? 0,
    extent: { path: "", seed: 0, from: 0, to: 0 },
  }));
}

test("fragments of conflicting logs are only merged into the log that has the last entry", () => {
  let complete = 0;
  for (let seed = 1; seed <= 2000; seed++) {
    const random = randomStream(seed, "logs");
    const logs = branchingLogs(random);
    const pieces = Array.from({ length: 30 }, (): StoredFragment => {
      const log = logs[random.below(logs.length)] ?? [];
      const from = random.below(log.length);
      const term = random.below(2) === 0 ? 0 : (log[from - 1]?.term ?? 0);
      return { before: { index: from, term }, runs: runsOf(log.slice(from, from + 1 + random.below(4))) };
    });
    const own = logs.at(-1) ?? [];
    const chain = new LogChain({ index: own.length, term: 6 });
    chain.extendFrom(pieces);
    const { start } = chain;
    const log = chain.logAfter({ index: start, term: own[start - 1]?.term ?? 0 }, 0);
    const joined = log?.runs.flatMap(({ term, first, last }) =>
      Array.from({ length: last - first + 1 }, (_, at) => [first + at, term]),
    );
    assert.deepEqual(
      joined,
      own.slice(start).map(({ index, term }) => [index, term]),
      `seed ${seed}`,
    );
    if (start === 1) complete++;
  }
  assert.ok(complete > 500, `${complete} complete logs`);
});

test("repair does not attach entries after a gap to a state that may conflict with them", () => {
  const chain = new LogChain({ index: 6, term: 3 });
  const runs = runsOf([makeEntry(EntryType.normal, 3, 6, text("six"))]);
  chain.extendFrom([{ before: { index: 5, term: 0 }, runs }]);
  assert.equal(chain.logAfter({ index: 4, term: 2 }, 6), null);
  assert.equal(chain.logAfter({ index: 5, term: 2 }, 4), null);
  assert.deepEqual(chain.logAfter({ index: 5, term: 2 }, 5)?.runs, runs);
  assert.deepEqual(chain.logAfter({ index: 5, term: 3 }, 0)?.runs, runs);
  assert.deepEqual(chain.logAfter({ index: 6, term: 4 }, 0), { before: { index: 6, term: 4 }, runs: [] });
});

test("a member under repair votes once per term, durably, and only for a log that has all its entries", async () => {
  const disk = new MemoryDisk();
  const identity = { clusterId: 1n, memberId: 1 };
  const store = await LogStore.place(disk, "/data", { identity, segmentBytes: 4096 }).create();
  const entries = [1, 2, 3].map((index) => makeEntry(EntryType.normal, 2, index, text("entry")));
  await store.append({ hardState: { term: 2, vote: 3, commit: 0 }, entries });
  await store.close();
  // The last entry, whose index and term the state files remember.
  disk.flip("/data/log-0000000000000001", 512 + 64 + 3 * 33 - 1, 1);
  const log = await DamagedLog.open(disk.attach(), "/data", identity);
  const network = new MemoryNetwork({});
  const ignore = (): void => undefined;
  let nowMs = 0;
  const clock = { now: () => nowMs, setTimer: () => ignore, defer: ignore };
  const received: string[] = [];
  const [transport = assert.fail()] = [1, 2, 3].map((self) => {
    const end = network.attach({ self, clock, incarnation: 1, wallNow: () => 0 });
    end.start({
      ...{
        onUnreachable: ignore,
        onSnapshotResult: ignore,
        onSnapshotProgress: ignore,
        snapshotSource: null,
        snapshotSink: null,
      },
      onMessage: ({ type, term }) => void received.push(`${type} ${self} ${term}`),
      onRequest: async () => new Uint8Array(0),
    });
    end.setPeers(new Map([1, 2, 3].map((id) => [id, [`peer-${id}:1`]])));
    return end;
  });
  const witness = new Witness({
    log,
    incarnation: 5,
    transport,
    clock,
    promiseMs: 300,
    supports: () => true,
    onFailure: assert.ifError,
  });
  const ask = (type: MessageType, fields: Partial<Message>): void =>
    witness.receive(
      makeMessage(type, { from: 2, to: 1, term: 3, index: 3, logTerm: 2, clusterIncarnation: 5, ...fields }),
    );
  const grants = (): readonly string[] => {
    for (const envelope of network.inFlight()) network.deliver(envelope);
    return received;
  };
  grants();
  ask(MessageType.MsgVote, {});
  nowMs = 300;
  ask(MessageType.MsgVote, { index: 2 });
  ask(MessageType.MsgVote, { term: 2 });
  ask(MessageType.MsgVote, { clusterIncarnation: 6 });
  assert.deepEqual([log.hardState.term, log.hardState.vote, grants()], [2, 3, []]);
  ask(MessageType.MsgPreVote, {});
  ask(MessageType.MsgVote, {});
  ask(MessageType.MsgVote, { from: 3 });
  await until(() => grants().length === 2);
  assert.deepEqual(grants(), [`${MessageType.MsgPreVoteResp} 2 3`, `${MessageType.MsgVoteResp} 2 3`]);
  disk.crash();
  const { hardState } = await DamagedLog.open(disk.attach(), "/data", identity);
  assert.deepEqual([hardState.term, hardState.vote], [3, 2]);
});
