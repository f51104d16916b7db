/**
 * The state machine of the benchmarks: a `Map` of small records.
 */

import type * as Quorate from "@quorate/quorate";

type Item = { name: string; count: number };

/** What `cluster.machine` and `startMember` have in common. */
export type Stock = {
  propose(name: "grow", count: number): Promise<unknown>;
  propose(name: "add", input: { id: number; count: number }): Promise<unknown>;
  read<Value>(query: (state: { items: Map<number, Item> }) => Value): Promise<Value>;
};

/** Takes `defineMachine` from the build that is measured. */
export function defineStock(defineMachine: typeof Quorate.defineMachine) {
  return defineMachine({
    initial: { items: new Map<number, Item>() },
    commands: {
      grow({ items }, count: number) {
        for (let left = count; left > 0; left--)
          items.set(items.size, { name: `item ${items.size}`, count: 0 });
      },
      add: ({ items }, { id, count }: { id: number; count: number }) =>
        ((items.get(id) as Item).count += count),
    },
  });
}

/** Adds records until there are that many. */
export async function fillStock(stock: Stock, records: number): Promise<void> {
  for (let left = records - (await stock.read(({ items }) => items.size)); left > 0; left -= 1000)
    await stock.propose("grow", Math.min(left, 1000));
}
