/**
 * A shop's stock as a typed state machine, in two versions.
 */

import { defineMachine } from "quorate/member";

/** The first release counts items. */
export const version1 = defineMachine({
  initial: { stock: new Map<string, number>() },
  commands: {
    restock(state, { item, count }: { item: string; count: number }) {
      const left = (state.stock.get(item) ?? 0) + count;
      state.stock.set(item, left);
      return left;
    },
    /** Takes all the items or none: the exception undoes the changes before it. */
    buy(state, items: readonly string[]) {
      for (const item of items) {
        const left = state.stock.get(item) ?? 0;
        if (left === 0) throw new Error(`${item} is out of stock`);
        state.stock.set(item, left - 1);
      }
    },
  },
});

/** The second release remembers the open orders, so that they can be cancelled. */
export const version2 = version1.upgrade({
  migrate: (state) => ({ ...state, orders: new Map<number, readonly string[]>() }),
  commands: {
    ...version1.commands,
    buy(state, items: readonly string[], context) {
      version1.commands.buy(state, items);
      state.orders.set(context.index, items);
    },
    cancelOldest(state) {
      for (const [id, items] of state.orders) {
        state.orders.delete(id);
        for (const item of items) version1.commands.restock(state, { item, count: 1 });
        return id;
      }
      return null;
    },
  },
});
