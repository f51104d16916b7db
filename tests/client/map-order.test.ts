/** The order in which a map lists its entries. */

import assert from "node:assert/strict";
import { simulatedTest } from "@quorate/testkit/fixtures/client/simulated-rig";

simulatedTest(
  "map: every iterator lists the entries in the store's order, however they have arrived",
  async (rig) => {
    const { endpoints } = await rig.start();
    const client = await rig.connect({ endpoints });
    const early = await client.map<string>("variants");
    for (const key of ["b", "😀", "gone", "10", "～", "a", "9", "B"]) await early.set(key, key);
    for (const key of ["gone", "a"]) await early.delete(key);
    await early.set("a", "a");
    const keys = ["10", "9", "B", "a", "b", "～", "😀"];
    assert.deepEqual(
      (await client.getAll("/quorate/map/variants/")).map((stored) => stored.json()),
      keys,
    );
    const entries = keys.map((key) => [key, key]);
    for (const map of [early, await (await rig.connect({ endpoints })).map<string>("variants")])
      assert.deepEqual(
        [[...map.keys()], [...map.values()], [...map.entries()], [...map]],
        [keys, keys, entries, entries],
      );
  },
);
