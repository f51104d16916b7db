/**
 * The clients' workload for an inventory, and the model that their results are checked against.
 */

import { defineWorkload, type Model } from "quorate/sim";
import { encodeCommand, type Inventory, type InventoryCommand, type InventoryResult } from "./inventory.ts";

/** A command, or a query for an item's count. */
export type InventoryInput = InventoryCommand | { readonly kind: "left"; readonly item: string };
export type InventoryOutput = InventoryResult | number;

const items = ["chair", "lamp", "table"];

/** A third of the operations are queries; the rest stock a few items and reserve more. */
export const workload = defineWorkload<Pick<Inventory, "left">, InventoryInput, InventoryOutput>({
  next({ random, client, unique }) {
    const item = random.pick(items);
    if (random.below(3) === 0)
      return { input: { kind: "left", item }, query: (inventory) => inventory.left(item) };
    const input: InventoryCommand =
      random.below(3) === 0
        ? { kind: "stock", item, count: random.between(1, 4), nonce: unique }
        : { kind: "reserve", item, customer: `customer-${client}`, nonce: unique };
    return { input, command: encodeCommand(input) };
  },
});

/** The model of one item: its count. Ticket numbers are not constrained. */
export const inventoryModel: Model<number, InventoryInput, InventoryOutput> = {
  name: "inventory",
  initial: 0,
  step(left, input, output) {
    if (input.kind === "left") return output === null || output === left ? left : undefined;
    const after = input.kind === "stock" ? left + input.count : Math.max(0, left - 1);
    if (output === null) return after;
    if (typeof output === "number") return undefined;
    if ("error" in output) return input.kind === "reserve" && left === 0 ? left : undefined;
    const isReserved = "ticket" in output;
    return isReserved === (input.kind === "reserve" && left > 0) && output.left === after ? after : undefined;
  },
  key: (left) => `${left}`,
  part: ({ item }) => item,
  describe: (input, output) =>
    `${input.kind} ${input.item} → ${output === null ? "?" : JSON.stringify(output)}`,
};
