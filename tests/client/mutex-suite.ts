/**
 * The behaviour of `mutex`, which must be the same on embedded members, a Quorate cluster and etcd.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { suite, type TestContext, test } from "node:test";
import type { Client, ClientError, Hold, Mutex } from "@quorate/client";
import { until } from "@quorate/testkit";

/** No test waits for this. */
const hour = 3_600_000;
/** The shortest TTL of etcd. */
const ttlSeconds = 2;

/** Registers the tests. `extra` connects a client that the test may close. */
export function mutexSuite(
  replicas: () => readonly [Client, Client, Client],
  extra: (context: TestContext) => Promise<Client>,
): void {
  const on = (at: 0 | 1 | 2, name: string): Mutex => replicas()[at].mutex(name);
  const requestsOf = (name: string) => replicas()[2].semaphore(name, { limit: 1 }).requests();
  const untilQueued = (name: string, length: number): Promise<unknown> =>
    until(async () => (await requestsOf(name)).length === length);
  const leaseOf = async (name: string): Promise<bigint> =>
    (await replicas()[0].getAll(`/quorate/semaphore/${name}/`))[0]?.lease ?? assert.fail(`${name} is free`);
  const passes = async (...held: Hold["held"][]): Promise<boolean> =>
    (
      await replicas()[2]
        .txn()
        .if(...held)
        .commit()
    ).succeeded;

  suite("mutex", { concurrency: true, timeout: 60_000 }, () => {
    test("a mutex is the semaphore of its name, and tryAcquire returns null while it is taken", async () => {
      const permit = await replicas()[0].semaphore("same", { limit: 1 }).acquire();
      assert.deepEqual([await on(0, "same").tryAcquire(), await on(1, "same").tryAcquire()], [null, null]);
      await assert.rejects(on(1, "same").acquire({ waitMs: 20 }), { code: "busy", message: /^mutex "same"/ });
      assert.equal(await on(1, "same").isLocked(), true);
      await permit.release();
      await untilQueued("same", 0);
      assert.equal(await on(1, "same").isLocked(), false);
      await using next = await on(1, "same").tryAcquire();
      assert.ok(next !== null && next.fencingToken > permit.fencingToken);
    });

    test("lists of names in opposite orders exclude each other without deadlock, and each name's token rises", async () => {
      const lists = [["x", "y", "z"], ["z", "y", "x", "x"], ["z", "x"], ["y"]].map((list) =>
        list.map((name) => `order/${name}`),
      );
      const [held, tokens] = [new Set<string>(), new Map<string, number>()];
      const turns = replicas().flatMap((client) =>
        lists.map((list) =>
          client.mutex(list).run(async ({ fencingTokens }) => {
            assert.deepEqual(Object.keys(fencingTokens), [...new Set(list)].sort());
            for (const [name, token] of Object.entries(fencingTokens)) {
              assert.ok(!held.has(name) && token > (tokens.get(name) ?? 0));
              held.add(name);
              tokens.set(name, token);
            }
            await client.get("a round trip");
            for (const name of list) held.delete(name);
          }),
        ),
      );
      await Promise.all(turns);
    });

    test("a list that is busy or canceled leaves no name taken", async () => {
      await using _ = await on(0, "partial-b").acquire();
      const both = replicas()[1].mutex(["partial-a", "partial-b"]);
      const owned = { owner: "w", holdMs: hour };
      assert.deepEqual([await both.tryAcquire(), await both.tryAcquire(owned)], [null, null]);
      await assert.rejects(both.acquire({ waitMs: 50 }), { code: "busy" });
      await assert.rejects(both.acquire({ ...owned, waitMs: 50 }), { code: "busy" });
      for (const options of [{}, owned]) {
        await Promise.all([untilQueued("partial-a", 0), untilQueued("partial-b", 1)]);
        const canceling = new AbortController();
        const canceled = assert.rejects(both.acquire({ ...options, signal: canceling.signal }), {
          code: "canceled",
        });
        await untilQueued("partial-b", 2);
        canceling.abort();
        await canceled;
      }
      await Promise.all([untilQueued("partial-a", 0), untilQueued("partial-b", 1)]);
    });

    test("a list that loses a name while it waits for the next takes that name again", async () => {
      const blocker = await on(0, "again-b").acquire();
      const waiting = replicas()[1].mutex(["again-a", "again-a2", "again-b"]).acquire();
      await untilQueued("again-b", 2);
      await on(2, "again-a").forceRelease();
      await untilQueued("again-a2", 0);
      await blocker.release();
      await using permit = await waiting;
      assert.equal(await passes(...permit.held), true);
    });

    test("a waiting list does not deadlock with a nested lock, or with an owner that widens its lock", async () => {
      const names = ["nested-a", "nested-b"];
      const waitForList = () =>
        replicas()[1]
          .mutex(names)
          .run(() => undefined);
      const outer = await on(0, "nested-b").acquire();
      const first = waitForList();
      await untilQueued("nested-b", 2);
      await on(0, "nested-a").run(() => undefined);
      await outer.release();
      await first;

      const options = { owner: "w", holdMs: hour };
      await on(0, "nested-b").acquire(options);
      const second = waitForList();
      await untilQueued("nested-b", 2);
      await replicas()[2].mutex(names).acquire(options);
      assert.equal(await replicas()[0].mutex(names).release({ owner: "w" }), true);
      await second;
    });

    test("the loss of one name ends the whole list, and fails its conditions", async () => {
      const thrown = new Error("stopped");
      const running = replicas()[0]
        .mutex(["whole-a", "whole-b"])
        .run(async ({ held, signal }) => {
          assert.equal(await passes(...held), true);
          assert.equal(await on(1, "whole-b").forceRelease(), true);
          assert.equal(await passes(...held), false);
          if (!signal.aborted) await once(signal, "abort");
          throw thrown;
        });
      await assert.rejects(running, { code: "lost", cause: thrown });
      await untilQueued("whole-a", 0);
    });

    test("work that throws after its lock was lost reports the loss, with its own error as the cause", async () => {
      const [client, other] = replicas();
      const thrown = new Error("own");
      const kinds = [
        ["lost", "/quorate/semaphore/cause/", client.mutex("cause").run.bind(client.mutex("cause"))],
        [
          "lost",
          "/quorate/semaphore/cause/",
          (work: Work) => client.semaphore("cause", { limit: 2 }).run(work),
        ],
        ["lease-lost", "cause/", (work: Work) => client.withLock("cause", work)],
      ] as const;
      type Work = (hold: { readonly signal: AbortSignal }) => Promise<void>;
      for (const [code, prefix, run] of kinds) {
        await assert.rejects(
          run(() => Promise.reject(thrown)),
          (error) => error === thrown,
        );
        // Work that does not wait for its signal usually ends before the client has noticed.
        for (const waitsForSignal of [true, false]) {
          const work: Work = async ({ signal }) => {
            await other.delete({ prefix });
            if (waitsForSignal && !signal.aborted) await once(signal, "abort");
            throw thrown;
          };
          await assert.rejects(run(work), { code, cause: thrown });
        }
      }
    });

    test("a list of a killed replica passes on, and an owner's request of that replica leaves the queue", async (context) => {
      const dying = await extra(context);
      await dying.mutex(["killed-a", "killed-b"], { ttlSeconds }).acquire();
      await using _ = await on(0, "killed-c").acquire();
      const waiting = dying.mutex("killed-c", { ttlSeconds }).acquire({ owner: "w", holdMs: hour });
      await untilQueued("killed-c", 2);
      dying.destroy(new Error("killed"));
      await assert.rejects(waiting);
      await replicas()[1]
        .mutex(["killed-a", "killed-b"])
        .run(() => undefined);
      await untilQueued("killed-c", 1);
    });

    for (const ending of ["close", "kill"] as const)
      test(`an owner's lock outlives its client's ${ending}, and another replica extends and releases it`, async (context) => {
        const [client, name, owner] = [await extra(context), `outlives-${ending}`, "workflow"];
        const lock = await client.mutex(name, { ttlSeconds }).acquire({ owner, holdMs: hour });
        await client.mutex(`${name}-witness`, { ttlSeconds }).acquire();
        if (ending === "close") await client.close();
        else client.destroy(new Error("killed"));
        await untilQueued(`${name}-witness`, 0);

        const waiting = on(0, name).acquire();
        await untilQueued(name, 2);
        assert.equal(await on(1, name).extend({ owner, holdMs: hour }), true);
        assert.equal(await passes(lock.held), true);
        const [first, second] = await requestsOf(name);
        assert.deepEqual(
          [first?.owner, first?.fencingToken, second?.isHeld],
          [owner, lock.fencingToken, false],
        );
        assert.equal(await on(2, name).release({ owner }), true);
        await using permit = await waiting;
        assert.ok(permit.fencingToken > lock.fencingToken);
        assert.equal(await passes(lock.held), false);
      });

    test("an owner waits in the queue of ordinary holders", async () => {
      const permit = await on(0, "queued").acquire();
      const owned = on(1, "queued").acquire({ owner: "w", holdMs: hour });
      await untilQueued("queued", 2);
      const last = on(2, "queued").acquire();
      await untilQueued("queued", 3);
      assert.equal(await on(0, "queued").release({ owner: "w" }), false);
      // After this time, the request also watches for a lock of its owner, and must not give up its place for itself.
      await on(1, "queued-witness").acquire({ owner: "w", holdMs: 500 });
      await untilQueued("queued-witness", 0);
      await permit.release();
      const { held } = await owned;
      assert.equal(await passes(held), true);
      assert.deepEqual(
        (await requestsOf("queued")).map(({ isHeld }) => isHeld),
        [true, false],
      );
      await on(0, "queued").release({ owner: "w" });
      await (await last).release();
    });

    test("the same owner takes its lock again with the same token and a new duration, unless it is not reentrant", async () => {
      const first = await on(0, "reentrant").acquire({ owner: "w", holdMs: hour });
      const formerLease = await leaseOf("reentrant");
      assert.equal(await on(1, "reentrant").tryAcquire({ owner: "w", holdMs: hour, reentrant: false }), null);
      assert.equal(await on(1, "reentrant").tryAcquire({ owner: "other", holdMs: hour }), null);
      const second = await on(1, "reentrant").tryAcquire({ owner: "w", holdMs: Number.POSITIVE_INFINITY });
      assert.equal(second?.fencingToken, first.fencingToken);
      assert.ok((await replicas()[0].leaseInfo(await leaseOf("reentrant"))).ttl > 365 * 86_400);
      await until(async () => (await replicas()[0].leaseInfo(formerLease)).ttl === -1);
      assert.deepEqual(
        [await on(2, "reentrant").release({ owner: "w" }), await on(2, "reentrant").release({ owner: "w" })],
        [true, false],
      );
    });

    test("an owner's shorter acquire leaves the longer time, and its extend sets the time", async () => {
      const brief = { owner: "w", holdMs: 1 };
      await on(0, "longer").acquire({ owner: "w", holdMs: hour });
      await on(1, "longer").acquire(brief);
      assert.ok((await replicas()[0].leaseInfo(await leaseOf("longer"))).ttl > 3_600);
      assert.equal(await on(2, "longer").extend({ owner: "w", holdMs: hour / 2 }), true);
      assert.ok((await replicas()[0].leaseInfo(await leaseOf("longer"))).ttl < 1_900);
    });

    test("replicas that ask for the same owner at once all get the same lock", async () => {
      const options = { owner: "w", holdMs: hour };
      const twice = [...replicas(), ...replicas()];
      const tries = await Promise.all(twice.map((client) => client.mutex("together-a").tryAcquire(options)));
      assert.equal(new Set(tries.map((lock) => lock?.fencingToken ?? assert.fail("refused"))).size, 1);

      const blocker = await on(0, "together-b").acquire();
      const waiting = Promise.all(replicas().map((client) => client.mutex("together-b").acquire(options)));
      await untilQueued("together-b", 4);
      await blocker.release();
      assert.equal(new Set((await waiting).map(({ fencingToken }) => fencingToken)).size, 1);
      await untilQueued("together-b", 1);
    });

    test("an owner's lock ends after holdMs, and the former owner cannot touch the next one's", async (context) => {
      const dying = await extra(context);
      const startMs = performance.now();
      const former = await dying.mutex("expires").acquire({ owner: "former", holdMs: 1_500 });
      dying.destroy();
      const next = await on(0, "expires").acquire({ owner: "next", holdMs: hour });
      assert.ok(performance.now() - startMs >= 1_500 && next.fencingToken > former.fencingToken);
      assert.equal(await on(1, "expires").extend({ owner: "former", holdMs: 1 }), false);
      assert.equal(await on(1, "expires").release({ owner: "former" }), false);
      assert.deepEqual([await passes(former.held), await passes(next.held)], [false, true]);
    });

    test("the end of a brief duration does not free a lock that another replica has extended", async () => {
      // On a busy machine, the lock can end before it is extended.
      await until(async () => {
        await on(0, "brief").acquire({ owner: "w", holdMs: 500 });
        return on(1, "brief").extend({ owner: "w", holdMs: hour });
      });
      await on(0, "brief-witness").acquire({ owner: "w", holdMs: 500 });
      await untilQueued("brief-witness", 0);
      assert.equal(await on(0, "brief").isLocked(), true);
    });

    test("an owner takes a list together with the names that it holds, and mutexOwners lists them", async () => {
      const [owner, names] = ["lister", ["listed/a", "listed/b"]];
      const both = replicas()[1].mutex(names);
      const listed = async () => (await replicas()[2].mutexOwners()).filter((each) => each.owner === owner);
      const { fencingToken } = await on(0, "listed/b").acquire({ owner, holdMs: hour });
      assert.equal(await both.extend({ owner, holdMs: hour }), false);
      const { fencingTokens, held } = await both.acquire({ owner, holdMs: hour });
      assert.equal(fencingTokens["listed/b"], fencingToken);
      assert.deepEqual(
        await listed(),
        names.map((name) => ({ name, owner, fencingToken: fencingTokens[name] })),
      );
      assert.equal(await both.extend({ owner, holdMs: hour }), true);
      assert.deepEqual(
        [await passes(...held), await on(0, "listed/a").forceRelease(), await passes(...held)],
        [true, true, false],
      );
      assert.equal(await both.release({ owner }), false);
      assert.deepEqual(
        [await listed(), await both.isLocked(), await both.forceRelease()],
        [[], false, false],
      );
    });

    test("a mutex's invalid arguments name the remedy", async () => {
      const [client] = replicas();
      const mutex = client.mutex("arguments");
      await using list = await client.mutex(["arguments"]).acquire();
      const cases: [() => unknown, RegExp][] = [
        [() => client.mutex([]), /1 to 64 names, not 0; pass at least one/],
        [() => client.mutex(Array.from({ length: 65 }, (_, at) => `${at}`)), /not 65; lock one name/],
        [() => client.mutex(["a", 7 as never]), /name of a mutex must be a string/],
        [() => client.mutex("a", { ttlSeconds: 0 }), /ttlSeconds must be an integer from 1/],
        [() => mutex.acquire({ owner: "w" } as never), /needs the option holdMs; pass its duration/],
        [() => mutex.acquire({ holdMs: 5 } as never), /needs the option owner; pass/],
        [() => mutex.acquire({ owner: "", holdMs: 5 }), /owner must be a string of 1 to 200/],
        [() => mutex.acquire({ waitMs: -1 }), /waitMs must be an integer of at least 0/],
        [() => mutex.tryAcquire({ waitMs: 5 } as never), /pass waitMs to acquire/],
        [() => mutex.extend({ owner: "w", holdMs: 0 }), /holdMs must be an integer from 1/],
        [() => mutex.release(undefined as never), /release needs the option owner; .* permit/],
        [() => mutex.run(() => 1, { owner: "w" } as never), /use acquire and release/],
        [() => (list as unknown as Hold).fencingToken, /read fencingTokens\[name\]/],
      ];
      for (const [call, message] of cases)
        await assert.rejects(
          async () => call(),
          (error: ClientError) => error.code === "invalid" && message.test(error.message),
          String(message),
        );
    });
  });
}
