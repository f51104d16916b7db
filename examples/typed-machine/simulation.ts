/**
 * The shop, to be simulated: `npm run quorate -- sim --state-machine examples/typed-machine/simulation.ts --seeds 1..20`.
 */

import assert from "node:assert/strict";
import { defineMachineWorkload } from "quorate/sim";
import { version2 } from "./shop.ts";

export const machine = version2;

const items = ["chair", "lamp", "table"];

export const workload = defineMachineWorkload(machine, ({ random }) => {
  switch (random.below(4)) {
    case 0:
      return { propose: "restock", input: { item: random.pick(items), count: random.between(1, 2) } };
    case 1:
      return { propose: "buy", input: [random.pick(items), random.pick(items)] };
    case 2:
      return { propose: "cancelOldest" };
    default:
      return {
        read: (state) =>
          assert.ok(
            [...state.stock.values()].every((left) => left >= 0),
            "oversold",
          ),
      };
  }
});
