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
