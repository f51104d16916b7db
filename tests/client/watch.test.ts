/** Watches: guarantees about loss, duplicates, slow readers and compaction. */

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import {
  type Client,
  ClientError,
  type ClientEvent,
  compare,
  connect,
  createClient,
  op,
  type Watch,
} from "@quorate/client";
import { WatchCreateRequest } from "@quorate/etcd-api";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { onBothServers } from "./both-servers.ts";
import { onSimulatedAndEtcd } from "./simulated-and-etcd.ts";

/** Events of a watch as `type key value`, until there are `count`. */
async function take(watch: Watch, count: number): Promise<string[]> {
  const seen: string[] = [];
  for await (const event of watch.events()) {
    seen.push(`${event.type} ${event.keyValue.keyText()} ${event.keyValue.text()}`.trim());
    if (seen.length >= count) break;
  }
  return seen;
}

/** Creates a key idempotently, with retries: after a member has failed, a new request is faster than etcd's timeout. */
async function create(client: Client, key: string): Promise<void> {
  const txn = client.txn().if(compare.missing(key)).do(op.put(key, ""));
  for (let tries = 0; tries < 30; tries += 1) {
    try {
      await txn.commit({ repeatable: true, timeoutMs: 1_000 });
      return;
    } catch (error) {
      if (!(error instanceof ClientError && error.isTransient)) throw error;
    }
  }
  assert.fail(`${key} cannot be written`);
}

onBothServers("watches", {}, (start) => {
  let cluster: ProcessTestbed;
  let client: Client;
  before(async () => {
    cluster = await start();
    client = await connect({ endpoints: cluster.endpoints });
  });
  after(async () => {
    await client.close();
    await cluster.stop();
  });

  test("raw responses keep their headers, hide the shared stream, and end with a cancellation", async () => {
    const other = client.watch({ key: "raw-other" });
    await other.started;
    const { revision } = await client.put("raw", "1");
    const request = WatchCreateRequest.create({ key: Buffer.from("raw"), startRevision: revision });
    for await (const { header, events, watchId } of client.watchResponses(request)) {
      assert.deepEqual([header?.revision, events[0]?.kv?.modRevision, watchId], [revision, revision, 0n]);
      break;
    }
    other.close();
    const later = await client.put("raw", "2");
    await client.compact(later.revision);
    const responses = [];
    for await (const response of client.watchResponses(request)) responses.push(response);
    assert.deepEqual(
      responses.map(({ canceled, compactRevision }) => [canceled, compactRevision]),
      [[true, later.revision]],
    );
  });

  test("a watch delivers changes from its start, with previous values", async () => {
    await client.put("w/old", "1");
    const watch = client.watch({ prefix: "w/", withPrevious: true });
    assert.equal(await watch.started, ((await client.get("w/old"))?.modRevision ?? 0) + 1);
    await client.put("w/old", "2");
    await client.delete("w/old");
    const seen = [];
    for await (const { events } of watch) {
      for (const { type, previous, isCreation } of events) seen.push([type, previous?.text(), isCreation]);
      if (seen.length === 2) break;
    }
    assert.deepEqual(seen, [
      ["put", "1", false],
      ["delete", "2", false],
    ]);
  });

  test("a watch can start at a past revision and filter events", async () => {
    const { revision } = await client.put("past/a", "1");
    await client.delete("past/a");
    await client.put("past/a", "2");
    const all = client.watch({ key: "past/a", startRevision: revision });
    assert.deepEqual(await take(all, 3), ["put past/a 1", "delete past/a", "put past/a 2"]);
    const puts = client.watch({ key: "past/a", startRevision: revision, without: "deletes" });
    assert.deepEqual(await take(puts, 2), ["put past/a 1", "put past/a 2"]);
  });

  test("a revision is never split, however big", async () => {
    const big = "x".repeat(400_000);
    const watch = client.watch({ prefix: "big/" });
    await watch.started;
    const { revision } = await client.put("big/0", "");
    const keys = [1, 2, 3].map((index) => `big/${index}`);
    for (const key of keys) await client.put(key, big);
    await client.delete({ prefix: "big/" });
    watch.close();
    const again = client.watch({ prefix: "big/", startRevision: revision, withPrevious: true });
    const byRevision = new Map<number, number>();
    let count = 0;
    for await (const { events } of again) {
      for (const found of new Set(events.map(({ keyValue }) => keyValue.modRevision))) {
        assert.ok(!byRevision.has(found), `revision ${found} came in two batches`);
        byRevision.set(found, events.filter(({ keyValue }) => keyValue.modRevision === found).length);
      }
      count += events.length;
      if (count === 8) break;
    }
    assert.deepEqual([...byRevision.values()], [1, 1, 1, 1, 4]);
  });

  test("a watch ends without an error when it is closed or aborted, or the client closes", async () => {
    const stop = new AbortController();
    const other = await connect({ endpoints: cluster.endpoints });
    const watches = [
      other.watch({ key: "a" }),
      other.watch({ key: "a", signal: stop.signal }),
      other.watch({ key: "a" }),
    ] as const;
    const done = watches.map((watch) => take(watch, 1));
    await watches[2].started;
    watches[0].close();
    stop.abort();
    assert.deepEqual(await Promise.all(done.slice(0, 2)), [[], []]);
    await other.close();
    assert.deepEqual(await done[2], []);
  });

  test("a slow reader is paused at its buffer limit, misses nothing and does not block others", async () => {
    const parked: number[] = [];
    const onEvent = (event: ClientEvent): void => {
      if (event.type === "watch-parked") parked.push(event.nextRevision);
    };
    const other = await connect({ endpoints: cluster.endpoints, watchBufferEventsMax: 10, onEvent });
    const slow = other.watch({ prefix: "slow/" });
    const fast = other.watch({ prefix: "slow/" });
    await Promise.all([slow.started, fast.started]);
    const expected = Array.from({ length: 200 }, (_, index) => `put slow/k ${index}`);
    const fastSeen = take(fast, expected.length);
    for (let index = 0; index < expected.length; index += 1) await client.put("slow/k", String(index));
    assert.deepEqual(await fastSeen, expected);
    assert.ok(parked.length > 0, "it was parked");
    assert.deepEqual(await take(slow, expected.length), expected);
    await other.close();
  });

  test("compacted revisions cause an error or a reported gap", async () => {
    const { revision } = await client.put("comp/a", "1");
    await client.put("comp/a", "2");
    const last = await client.put("comp/a", "3");
    await client.compact(last.revision);
    const failing = client.watch({ key: "comp/a", startRevision: revision });
    await assert.rejects(take(failing, 1), (error: unknown) => {
      assert.ok(error instanceof ClientError);
      assert.deepEqual([error.code, error.compactRevision], ["compacted", last.revision]);
      return true;
    });
    const going = client.watch({ key: "comp/a", startRevision: revision, onCompacted: "restart" });
    const next = await client.put("comp/a", "4");
    const batches = [];
    for await (const { kind, fromRevision, revision, events } of going) {
      batches.push([kind, fromRevision, revision, events.length]);
      if (batches.length === 2) break;
    }
    assert.deepEqual(batches, [
      ["gap", revision, last.revision, 0],
      ["events", 0, next.revision, 1],
    ]);
  });

  test("a watch reports progress on request", async () => {
    const watch = client.watch({ key: "quiet", withProgress: true });
    await watch.started;
    const { revision } = await client.put("something/else", "");
    client.requestWatchProgress();
    for await (const batch of watch) {
      if (batch.revision < revision) {
        client.requestWatchProgress();
        continue;
      }
      assert.deepEqual([batch.kind, batch.revision], ["progress", revision]);
      break;
    }
  });

  test("progress requests during writes lose no event, and never overtake one", async () => {
    const writes = 400;
    const watches = [0, 1].map(() => client.watch({ prefix: "busy/", withProgress: true }));
    const reading = watches.map(async (watch) => {
      const seen: number[] = [];
      let told = 0;
      for await (const { kind, revision, events } of watch) {
        if (kind === "progress") told = Math.max(told, revision);
        for (const { keyValue } of events) {
          assert.ok(
            keyValue.modRevision > told,
            `revision ${keyValue.modRevision} came behind progress ${told}`,
          );
          seen.push(Number(keyValue.text()));
        }
        if (seen.at(-1) === writes - 1) return seen;
      }
      return seen;
    });
    const expected = Array.from({ length: writes }, (_, index) => index);
    for (const index of expected) {
      client.requestWatchProgress();
      await client.put("busy/k", String(index));
    }
    for (const seen of await Promise.all(reading)) assert.deepEqual(seen, expected);
  });

  test("a watch sees the client's later writes even if its start is not awaited", async () => {
    for (let round = 0; round < 20; round += 1) {
      const other = createClient({ endpoints: cluster.endpoints });
      const watch = other.watch({ prefix: "after/" });
      const put = other.put("after/put", String(round));
      const removal = put.then(() => other.delete({ prefix: "after/" }));
      assert.deepEqual(await take(watch, 2), [`put after/put ${round}`, "delete after/put"]);
      await removal;
      const second = other.watch({ key: "after/txn" });
      await other.txn().do(op.put("after/txn", "1")).commit();
      assert.deepEqual(await take(second, 1), ["put after/txn 1"]);
      await other.close();
    }
  });

  test("no change is missed between a watch and a read issued after it", async () => {
    const writer = await connect({ endpoints: cluster.endpoints });
    let isWriting = true;
    let last = 0;
    const writing = (async () => {
      while (isWriting) await writer.put("gapless", String(++last));
    })();
    for (let round = 0; round < 20; round += 1) {
      const watch = client.watch({ key: "gapless" });
      const known = Number((await client.get("gapless"))?.text() ?? 0);
      const next = (await take(watch, 1))[0]?.split(" ").at(-1);
      assert.ok(Number(next) <= known + 1, `read ${known}, then told ${next}`);
    }
    isWriting = false;
    await writing;
    await writer.close();
  });

  test("a watch that cannot start is named in a blocked write's error, and blocks no serializable read", async () => {
    const dead = createClient({ endpoints: ["http://127.0.0.1:1"], dialTimeoutMs: 100 });
    dead.watch({ key: "a" });
    await assert.rejects(dead.put("a", "1", { timeoutMs: 300 }), (error: unknown) => {
      assert.ok(error instanceof ClientError);
      assert.deepEqual([error.code, error.outcome], ["unavailable", "refused"]);
      assert.match(error.message, /an earlier watch has not started yet/);
      return true;
    });
    await assert.rejects(dead.get("a", { serializable: true, timeoutMs: 300 }), /^ClientError: (?!.*watch)/);
    await dead.close();
  });

  test("a watch that the server rejects fails with an error", async () => {
    const watch = client.watch({ from: "b", to: "a" });
    await assert.rejects(take(watch, 1), { name: "ClientError" });
    await assert.rejects(watch.started, { name: "ClientError" });
  });
});

onSimulatedAndEtcd("watches under faults", {}, (both) => {
  both("a watch resumes after a server crash without lost or duplicate events", async (rig) => {
    const cluster = await rig.start();
    const [member] = cluster.members;
    assert.ok(member !== undefined);
    await using client = createClient(rig.withSeams({ endpoints: cluster.endpoints }));
    const watch = client.watch({ prefix: "k/" });
    await watch.started;
    const written: string[] = [];
    const seen = take(watch, 60);
    for (let index = 0; index < 60; index += 1) {
      await create(client, `k/${index}`);
      written.push(`put k/${index}`);
      if (index % 20 !== 9) continue;
      await member.kill();
      await member.serve();
    }
    assert.deepEqual(await seen, written);
  });

  both("a watch fails over from a member that is down or has no leader", async (rig) => {
    const cluster = await rig.start(3);
    const interruptions: string[] = [];
    const onEvent = (event: ClientEvent): void => {
      if (event.type === "watch-interrupted") interruptions.push((event.error as ClientError).code);
    };
    await using client = createClient(
      rig.withSeams({ endpoints: cluster.endpoints, onEvent, random: () => 0 }),
    );
    const watch = client.watch({ prefix: "k/" });
    await watch.started;
    const seen = take(watch, 2);
    await cluster.members[0]?.kill();
    await create(client, "k/1");
    // The other member has no quorum and reports no leader, so the watch returns to the first one after its restart.
    await cluster.members[2]?.kill();
    await cluster.members[0]?.serve();
    await create(client, "k/2");
    assert.deepEqual(await seen, ["put k/1", "put k/2"]);
    assert.equal(interruptions[0], "unavailable");
  });

  both("a watch fails over from an unresponsive member", async (rig) => {
    const cluster = await rig.start(3);
    const keepalive = { keepaliveTimeMs: 300, keepaliveTimeoutMs: 300 };
    await using client = createClient(
      rig.withSeams({ endpoints: cluster.endpoints, ...keepalive, random: () => 0 }),
    );
    const watch = client.watch({ prefix: "k/" });
    await watch.started;
    cluster.members[0]?.pause();
    await using other = createClient(rig.withSeams({ endpoints: cluster.endpoints.slice(1) }));
    await create(other, "k/1");
    assert.deepEqual(await take(watch, 1), ["put k/1"]);
  });
});
