/** A list of names never deadlocks, and still gets its turn. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { Client, MutexAcquireOptions, OwnerOptions } from "@quorate/client";
import { withBothClients } from "./scripted-clients.ts";

const holdMs = 3_600_000;
const kinds: Record<string, MutexAcquireOptions & Partial<OwnerOptions>> = {
  "a process": {},
  "an owner": { owner: "list", holdMs },
};

async function queueLength(client: Client, name: string): Promise<number> {
  return (await client.semaphore(name, { limit: 1 }).requests()).length;
}

for (const [kind, options] of Object.entries(kinds))
  describe(`for ${kind}`, () => {
    test("a list lets a nested lock pass, however long it has waited", async () => {
      for (const waitedMs of [100, 600_000])
        await withBothClients(async ({ start, sleep, now }) => {
          const { client } = start("nesting");
          const outer = await client.mutex("b").acquire();
          const waiting = start("list").client.mutex(["a", "b"]).acquire(options);
          await sleep(waitedMs);
          await client.mutex("a").run(() => undefined, { waitMs: 1_500 });
          const freedMs = now();
          await outer.release();
          const { held } = await waiting;
          assert.ok(now() - freedMs < 500);
          assert.equal(
            (
              await client
                .txn()
                .if(...held)
                .commit()
            ).succeeded,
            true,
          );
        });
    });

    test("a list lets an owner widen its lock", () =>
      withBothClients(async ({ start, sleep }) => {
        const { client } = start("widening");
        const { fencingToken } = await client.mutex("b").acquire({ owner: "wide", holdMs });
        const waiting = start("list").client.mutex(["a", "b"]).acquire(options);
        await sleep(100);
        const both = client.mutex(["a", "b"]);
        const { fencingTokens } = await both.acquire({ owner: "wide", holdMs, waitMs: 1_500 });
        assert.equal(fencingTokens["b"], fencingToken);
        await both.release({ owner: "wide" });
        assert.ok(((await waiting).fencingTokens["a"] ?? 0) > (fencingTokens["a"] ?? Number.NaN));
      }));

    test("a list keeps its queue position, and writes nothing, after it has given its names back", () =>
      withBothClients(async ({ start, sleep }) => {
        const { client } = start("other");
        const revision = async (): Promise<number> => (await client.txn().commit()).revision;
        const blocker = await client.mutex("b").acquire();
        const waiting = start("list").client.mutex(["a", "b"]).acquire(options);
        await sleep(100);
        const later = client.mutex("b").acquire();
        await sleep(2_000);
        const before = await revision();
        await sleep(60_000);
        assert.deepEqual([await revision(), await queueLength(client, "a")], [before, 0]);
        await blocker.release();
        later.catch(() => undefined);
        assert.ok("fencingTokens" in (await Promise.race([waiting, later])));
      }));

    test("a list gets its turn although none of its names is ever free", () =>
      withBothClients(async ({ start, sleep }) => {
        const names = ["a", "b", "c"];
        let isLoaded = true;
        const load = ["one", "two", "three"].flatMap((replica) => {
          const { client } = start(replica);
          return names.map(async (name) => {
            while (isLoaded) await client.mutex(name).run(() => sleep(2_000));
          });
        });
        await sleep(1_000);
        const mutex = start("list").client.mutex(names);
        await mutex.acquire({ ...options, waitMs: 180_000 });
        isLoaded = false;
        await mutex.forceRelease();
        await Promise.all(load);
      }));

    test("a list obeys waitMs and its signal after it has given its names back", () =>
      withBothClients(async ({ start, sleep, now }) => {
        const { client } = start("other");
        const both = start("list").client.mutex(["a", "b"]);
        const lengths = async () => [await queueLength(client, "a"), await queueLength(client, "b")];
        const blocker = await client.mutex("b").acquire();

        const canceling = new AbortController();
        const canceled = assert.rejects(both.acquire({ ...options, signal: canceling.signal }), {
          code: "canceled",
        });
        await sleep(2_000);
        assert.deepEqual(await lengths(), [0, 2]);
        canceling.abort();
        await canceled;
        assert.deepEqual(await lengths(), [0, 1]);

        for (const startsAgain of [false, true]) {
          const startMs = now();
          const refused = assert.rejects(both.acquire({ ...options, waitMs: 5_000 }), { code: "busy" });
          await sleep(2_000);
          if (startsAgain)
            await client
              .mutex("a")
              .acquire({ waitMs: 0 })
              .then(() => blocker.release());
          await refused;
          assert.ok(now() - startMs >= 5_000 && now() - startMs < 5_500, `${now() - startMs} ms`);
          assert.deepEqual(await lengths(), startsAgain ? [1, 0] : [0, 1]);
        }
      }));
  });

test("a list gives back no name that its owner held before the call, or has taken meanwhile", () =>
  withBothClients(async ({ start, sleep }) => {
    const { client } = start("other");
    const options = { owner: "list", holdMs };
    await client.mutex("a").acquire(options);
    await client.mutex("d").acquire();
    const all = start("list").client.mutex(["a", "b", "c", "d"]);
    const refused = assert.rejects(all.acquire({ ...options, waitMs: 5_000 }), { code: "busy" });
    await sleep(200);
    await client.mutex("b").acquire(options);
    const owned = await client.mutexOwners();
    assert.deepEqual([owned.map(({ name }) => name), await queueLength(client, "c")], [["a", "b"], 1]);
    await sleep(2_000);
    assert.deepEqual([await client.mutexOwners(), await queueLength(client, "c")], [owned, 0]);
    await refused;
    assert.deepEqual(await client.mutexOwners(), owned);
  }));

test("lists that have all given their names back follow each other without a pause", () =>
  withBothClients(async ({ start, sleep, now }) => {
    const blocker = await start("other").client.mutex("b").acquire();
    const lists = ["one", "two", "three"].flatMap((replica) => {
      const both = start(replica).client.mutex(["a", "b"]);
      return Array.from({ length: 5 }, () => both.run(() => sleep(10)));
    });
    // Some have given back the first name, and the others still wait for it.
    await sleep(6_000);
    const freedMs = now();
    await blocker.release();
    await Promise.all(lists);
    assert.ok(now() - freedMs < 2_000, `${now() - freedMs} ms`);
  }));
