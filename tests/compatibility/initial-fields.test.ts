/** A deploy that changes `initial`, beside replicas of 0.8.0. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { readHead } from "@quorate/coordination/machine-layout";
import * as current from "@quorate/quorate";
import { releasedLibrary } from "../support/previous-release.ts";
import { serveOne } from "./mixed-clusters.ts";

const prefix = "/quorate/machine/shop/";
/** A few commands with this input make a checkpoint due. */
const note = "x".repeat(64 * 1024);

test("a field that 0.8.0 erases is filled again after its checkpoints, and one that code with it removes stays removed", async (context) => {
  const released = await releasedLibrary();
  const endpoints = await serveOne(context);
  await using oldClient = await released.connect({ endpoints });
  await using client = await current.connect({ endpoints });
  const defineTill = ({ defineMachine }: typeof current, added: Record<string, number> = {}) =>
    defineMachine({
      initial: { offer: 1, today: { paid: 0, ...added } },
      commands: {
        reset: (state, _note: string) => void (state.today = { paid: 0, ...added }),
        endOffer: (state) => Reflect.deleteProperty(state, "offer"),
        remove: ({ today }, key: string) => Reflect.deleteProperty(today, key),
      },
    });
  const checkpoint = async () => readHead((await client.get(`${prefix}head`))?.text() ?? "")?.checkpoint.id;
  const old = await oldClient.machine("shop", defineTill(released));
  await (await client.machine("shop", defineTill(current, { canary: 0 }))).close();
  const next = defineTill(current, { refunds: 0, tips: 0 });
  const first = await client.machine("shop", next);
  await first.propose("remove", "tips");
  await first.close();

  await old.propose("endOffer");
  for (const before = await checkpoint(); before === (await checkpoint());) await old.propose("reset", note);
  await old.close();
  const rolledBack = await oldClient.machine("shop", defineTill(released));
  await rolledBack.propose("reset", "");
  const expected = { today: { paid: 0, refunds: 0 } };
  const second = await client.machine("shop", next);
  assert.deepEqual(await second.read((state) => state), expected);

  // 0.8.0 opens a checkpoint of this release too.
  await rolledBack.close();
  for (const before = await checkpoint(); before === (await checkpoint());)
    await second.propose("reset", note);
  const again = await oldClient.machine("shop", defineTill(released));
  assert.deepEqual(await again.read((state) => state), await second.read((state) => state));
});
