/**
 * A lottery for `cluster.machine`, whose commands use random numbers and the clock:
 * `npm run quorate -- sim --state-machine examples/simulated-machine/lottery.ts --host cluster --seeds 1..20`.
 */

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { defineMachine } from "quorate";
import { defineMachineWorkload } from "quorate/sim";

const version1 = defineMachine({
  initial: { tickets: [] as string[], winners: [] as string[] },
  commands: {
    sell({ tickets }) {
      const ticket = randomUUID();
      tickets.push(ticket);
      return ticket;
    },
    draw({ tickets, winners }) {
      if (tickets.length === 0) throw new Error("no ticket is left");
      winners.push(...tickets.splice(Math.floor(Math.random() * tickets.length), 1));
    },
  },
});

/** The second version records when each prize was paid. */
export const machine = version1.upgrade({
  migrate: (state) => ({ ...state, paidAt: new Map<string, Date>() }),
  commands: {
    ...version1.commands,
    pay({ winners, paidAt }) {
      const next = winners[paidAt.size];
      if (next !== undefined) paidAt.set(next, new Date());
    },
  },
});

export const workload = defineMachineWorkload(machine, ({ random }) => {
  if (random.below(4) > 0) return { propose: random.pick(["sell", "sell", "draw", "pay"] as const) };
  return { read: ({ winners }) => assert.ok(new Set(winners).size === winners.length, "a ticket won twice") };
});
