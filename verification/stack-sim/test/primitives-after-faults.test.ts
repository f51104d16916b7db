/** Schedules, maps and rate limits when responses are late or lost, and when replicas stall, close or return. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { RateLimiter } from "@quorate/client";
import { aborted } from "@quorate/foundation";
import { dropped, withClients } from "./scripted-clients.ts";

const everyMinute = "* * * * *";

test("at-least-once starts a failing slot ten times, and then no more", () =>
  withClients(async ({ start, sleep }) => {
    const attempts: number[] = [];
    const fail = ({ attempt }: { attempt: number }): never => {
      attempts.push(attempt);
      throw new Error("the job fails");
    };
    await start("a").client.schedule("job", "@yearly", fail, { delivery: "at-least-once" }).runNow();
    await sleep(400_000);
    assert.deepEqual(attempts, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
  }));

test("at-least-once repeats a run that returned after it was lost, and starts every slot of an outage", () =>
  withClients(async ({ start, sleepUntil }) => {
    const replica = start("a");
    const starts: string[] = [];
    replica.client.schedule(
      "job",
      everyMinute,
      ({ slot, attempt, signal }) =>
        starts.push(`${slot.getUTCMinutes()}.${attempt}`) === 1 && aborted(signal),
      { delivery: "at-least-once" },
    );
    await sleepUntil(61_000);
    const accept = replica.refuse();
    await sleepUntil(190_000);
    accept();
    await sleepUntil(230_000);
    assert.deepEqual(starts, ["1.1", "1.2", "2.1", "3.1"]);
  }));

test("a slot starts once although all replicas claim it, and its replica then dies", () =>
  withClients(async ({ start, sleepUntil }) => {
    const replicas = ["a", "b", "c"].map(start);
    const minutes: number[] = [];
    for (const { client, process } of replicas)
      client.schedule("job", everyMinute, ({ slot }) => {
        minutes.push(slot.getUTCMinutes());
        return new Promise(() => process.clock.setTimer(() => process.kill(), 1000));
      });
    await sleepUntil(59_900);
    const releases = replicas.map((replica) => replica.holdWatches());
    await sleepUntil(61_000);
    for (const release of releases) release();
    await sleepUntil(125_000);
    assert.deepEqual(minutes, [1, 2]);
  }));

test("a map that reconnects after a compaction drops the entries that were deleted meanwhile", () =>
  withClients(async ({ start }) => {
    const [reader, { client }] = [start("reader"), start("writer")];
    const written = await client.map<number>("map");
    await written.set("deleted", 1);
    const map = await reader.client.map<number>("map");
    const accept = reader.refuse();
    await written.delete("deleted");
    await written.set("added", 2);
    await client.compact((await client.put("later", "")).revision);
    accept();
    await map.sync();
    assert.deepEqual([...map], [["added", 2]]);
  }));

test("sync waits for a deletion that the watch brings late", () =>
  withClients(async ({ start, sleep }) => {
    const reader = start("reader");
    const written = await start("writer").client.map<number>("map");
    await written.set("key", 1);
    const map = await reader.client.map<number>("map");
    const release = reader.holdWatches();
    await written.delete("key");
    assert.equal(map.get("key"), 1, "a local read is stale");
    void sleep(500).then(release);
    await map.sync();
    assert.equal(map.has("key"), false);
  }));

test("a map does not go back to changes that a sync has overtaken, when its watch resumes", () =>
  withClients(async ({ start, sleep }) => {
    const reader = start("reader");
    const written = await start("writer").client.map<number>("map");
    const map = await reader.client.map<number>("map");
    const changes: unknown[] = [];
    map.onChange(({ key, value }) => changes.push([key, value]));
    await sleep(100);
    const release = reader.holdWatches();
    await written.set("brief", 1);
    await written.delete("brief");
    await map.sync();
    await written.set("count", 1);
    await written.set("count", 2);
    // The next stream brings all changes in one batch.
    reader.refuse()();
    release();
    await sleep(1000);
    assert.deepEqual(changes, [
      ["count", 1],
      ["count", 2],
    ]);
  }));

test("an update runs its function again if the entry is deleted meanwhile", () =>
  withClients(async ({ start }) => {
    const map = await start("a").client.map<number>("map");
    const other = await start("b").client.map<number>("map");
    await map.set("key", 10);
    const add = async (value = 0): Promise<number> => {
      await other.delete("key");
      return value + 1;
    };
    assert.equal(await map.update("key", add), 1);
  }));

/** The number of credits that a limiter allows, one after the other, until it rejects one. */
async function useUp(limiter: RateLimiter): Promise<number> {
  let allowed = 0;
  while ((await limiter.consume()).isAllowed) allowed++;
  return allowed;
}

const perMinute = { limit: 100, windowMs: 60_000 };

test("a rate limit uses no credits that the store has not counted, after a request with an unknown outcome", () =>
  withClients(async ({ start, sleep }) => {
    const replica = start("a");
    const limiter = replica.client.rateLimit("api", perMinute);
    replica.onNextTxn(async (send) => {
      await send();
      void sleep(3000).then(replica.refuse());
      throw dropped();
    });
    await assert.rejects(limiter.consume(), { code: "no-quorum" });
    await sleep(3000);
    assert.equal((await limiter.consume("", 10)).isAllowed, true);
    assert.ok((await useUp(start("b").client.rateLimit("api", perMinute))) <= 90);
  }));

test("a replica that closes returns none of the credits that it has used", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const limiter = client.rateLimit("api", perMinute);
    for (let used = 0; used < 30; used++) await limiter.consume();
    await client.close();
    assert.equal(await useUp(start("b").client.rateLimit("api", perMinute)), 70);
  }));

test("a window stays used up for a replica whose clock is 30 s behind, whatever the age of the limiter", () =>
  withClients(async ({ start, sleepUntil }) => {
    const behind = start("behind");
    behind.skewMs = -30_000;
    const limiter = start("a").client.rateLimit("api", perMinute);
    const late = behind.client.rateLimit("api", perMinute);
    for (const startMs of [60_000, 120_000, 180_000]) {
      await sleepUntil(startMs + 30_000);
      assert.equal(await useUp(limiter), 100);
      // Just before the end of that window, by the late clock.
      await sleepUntil(startMs + 89_500);
      assert.equal(await useUp(late), 0);
    }
  }));

test("credits that arrive after their window do not add to the limit of the next", () =>
  withClients(async ({ start, sleepUntil }) => {
    const replica = start("a");
    const limiter = replica.client.rateLimit("api", perMinute);
    await sleepUntil(59_500);
    replica.delayResponse(1000);
    assert.equal((await limiter.consume()).isAllowed, true);
    assert.equal(await useUp(limiter), 99);
  }));
