/** A shared machine that replicas of 0.8.0 and of this checkout have open, before and after its conversion from format 1. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { readHead } from "@quorate/coordination/machine-layout";
import * as current from "@quorate/quorate";
import { until } from "@quorate/testkit";
import { FormerMachine } from "@quorate/testkit/fixtures/former-machine";
import { releasedLibrary } from "../support/previous-release.ts";
import { serveOne } from "./mixed-clusters.ts";

const prefix = "/quorate/machine/shop/";
/** About 60 commands make a checkpoint due. */
const note = "x".repeat(4096);

const defineShop = ({ defineMachine }: typeof current) =>
  defineMachine({
    initial: { orders: [] as number[] },
    commands: { place: ({ orders }, { order }: { order: number; note: string }) => orders.push(order) },
  });

for (const converter of ["0.8.0", "this checkout"])
  test(`a machine of format 1 that 0.8.0 writes and trims is followed, and loses nothing when ${converter} converts it under load`, async (context) => {
    const released = await releasedLibrary();
    const endpoints = await serveOne(context);
    await using oldClient = await released.connect({ endpoints });
    await using client = await current.connect({ endpoints });
    await FormerMachine.create(client, prefix, defineShop(current));
    const errors: unknown[] = [];
    const onError = (error: unknown): void => void errors.push(error);
    const old = await oldClient.machine("shop", defineShop(released), { onError });
    const shop = await client.machine("shop", defineShop(current), { onError });
    const head = async () => readHead((await client.get(`${prefix}head`))?.text() ?? "") ?? assert.fail();
    const untilCheckpoint = async (): Promise<number> => {
      const { id } = (await head()).checkpoint;
      await until(async () => errors.length > 0 || (await head()).checkpoint.id !== id);
      return (await head()).format;
    };
    const place = (at: typeof shop, order: number) =>
      at.propose("place", { order, note }, { id: `${order}` });

    let [count, isOver] = [0, false];
    const load = (async () => {
      while (!isOver) {
        assert.equal(await place(old, count + 1), ++count);
        assert.equal(await shop.read(({ orders }) => orders.length), count);
      }
    })().catch(onError);
    try {
      assert.equal(await untilCheckpoint(), 1);
      await assert.rejects(place(shop, 0), { code: "failed-precondition", outcome: "refused" });
      await (converter === "0.8.0" ? old : shop).activate();
      assert.equal(await untilCheckpoint(), 2);
    } finally {
      isOver = true;
      await load;
    }

    assert.deepEqual(errors, []);
    assert.equal(await place(shop, 1), 1);
    assert.equal(await place(shop, count + 1), ++count);
    const expected = Array.from({ length: count }, (_, at) => at + 1);
    for (const one of [old, shop]) assert.deepEqual(await one.read(({ orders }) => orders), expected);
  });

test("timers pass between 0.8.0 and this checkout, and keep their effects' IDs through a restore, failures and checkpoints", async (context) => {
  const released = await releasedLibrary();
  const endpoints = await serveOne(context);
  await using oldClient = await released.connect({ endpoints });
  await using client = await current.connect({ endpoints });
  const [ids, failures] = [new Map<string, string>(), [] as string[]];
  /** `renew` throws for the users in `failing`. */
  const open = (library: typeof current, failing: readonly string[]) => {
    const renew = (_: object, user: string, { emit }: current.SharedCommandContext): void => {
      if (failing.includes(user)) throw new Error(user);
      emit("charge", user);
    };
    const code = library.defineMachine({
      initial: { ballast: "" },
      commands: {
        plan: (_, user: string, { setTimer }) =>
          setTimer(user, { afterMs: 300, command: "renew", input: user }),
        fill: (state, length: number) => void (state.ballast = "x".repeat(length)),
        renew,
      },
    });
    return (library === current ? client : oldClient).machine("shop", code, {
      effects: { charge: (user, { id }) => void ids.set(user as string, id) },
      onError: ({ message }) => void failures.push(message),
    });
  };
  const plan = async (library: typeof current, user: string): Promise<void> => {
    const machine = await open(library, ["old", "new"]);
    await machine.propose("plan", user);
    await machine.close();
  };
  const runUntil = async (
    library: typeof current,
    failing: string[],
    isDone: () => boolean,
    fills = false,
  ) => {
    const machine = await open(library, failing);
    await until(isDone);
    const head = async () => (await client.get(`${prefix}head`))?.modRevision;
    const before = await head();
    if (fills)
      await machine.propose("fill", 300_000).then(() => until(async () => (await head()) !== before));
    await machine.close();
  };
  const hasFailed = (user: string) => () => failures.some((message) => message.endsWith(user));
  await plan(current, "new");
  await plan(released, "old");
  const backup = await client.getAll(prefix);
  const restore = async (): Promise<Map<string, string>> => {
    await client.delete({ prefix });
    for (const { key, value } of backup) await client.put(key, value);
    const delivered = new Map(ids);
    ids.clear();
    failures.length = 0;
    return delivered;
  };

  await runUntil(current, [], () => ids.size === 2);
  const first = await restore();
  await runUntil(current, ["old", "new"], hasFailed("old"));
  failures.length = 0;
  await runUntil(released, ["old", "new"], hasFailed("new"), true);
  await runUntil(current, [], () => ids.size === 2);
  assert.deepEqual(await restore(), first);
  await runUntil(released, [], () => ids.size === 2);
  assert.deepEqual(new Set(ids.keys()), new Set(["old", "new"]));
});

test("the tasks of two broken replicas of this checkout reach an older replica of 0.8.0", async (context) => {
  const released = await releasedLibrary();
  const endpoints = await serveOne(context);
  await using oldClient = await released.connect({ endpoints });
  await using client = await current.connect({ endpoints });
  await using otherClient = await current.connect({ endpoints });
  const sent: unknown[] = [];
  const open = (library: typeof current, at: typeof client) => {
    const check = (): void => assert.equal(library, released);
    const code = library.defineMachine({
      initial: { expired: 0 },
      commands: {
        place(_, order: number, { setTimer, emit }) {
          setTimer(`${order}`, { afterMs: 0, command: "expire" });
          emit("mail", order);
        },
        expire: (state) => (check(), state.expired++),
      },
    });
    const mail = (order: unknown) => (check(), sent.push(order));
    return at.machine("shop", code, { effects: { mail }, onError: () => undefined });
  };
  const old = await open(released, oldClient);
  const broken = [await open(current, client), await open(current, otherClient)];
  await Promise.all(broken.map((shop, order) => shop.propose("place", order)));
  await until(async () => sent.length === 2 && (await old.read(({ expired }) => expired)) === 2);
  assert.deepEqual(new Set(sent), new Set([0, 1]));
});
