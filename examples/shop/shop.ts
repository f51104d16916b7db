import { defineMachine, join, type SharedCommandContext } from "quorate";
import { joinOptions, sendMail } from "./settings.ts";

type Order = { id: string; email: string; payWithinMs: number };
type Context = SharedCommandContext<{ receipt: Order }, { expire: string }>;

const definition = defineMachine({
  initial: { orders: new Map<string, Order & { events: [name: string, atMs: number][] }>() },
  commands: {
    place({ orders }, order: Order, { nowMs, setTimer }: Context) {
      if (orders.has(order.id)) throw new Error(`${order.id} exists`);
      orders.set(order.id, { ...order, events: [["placed", nowMs]] });
      setTimer(order.id, { afterMs: order.payWithinMs, command: "expire", input: order.id });
    },
    pay({ orders }, id: string, { nowMs, clearTimer, emit }: Context) {
      const order = orders.get(id);
      if (order?.events.length !== 1) throw new Error(`${id} is not open`);
      order.events.push(["paid", nowMs]);
      clearTimer(id);
      emit("receipt", order);
    },
    expire: ({ orders }, id: string, { nowMs }) => orders.get(id)?.events.push(["expired", nowMs]),
  },
});

export const cluster = await join(joinOptions);
export const shop = await cluster.machine("shop", definition, {
  effects: { receipt: (order, { id, signal }) => sendMail(order.email, `${order.id} is paid`, id, signal) },
});
