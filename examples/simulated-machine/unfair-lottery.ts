/**
 * The lottery with a faulty third version, which leaves a winning ticket in the drum. With `--host cluster`, it violates D6.
 */

import { machine as version2 } from "./lottery.ts";

export { workload } from "./lottery.ts";

export const machine = version2.upgrade({
  commands: {
    ...version2.commands,
    draw({ tickets, winners }) {
      const winner = tickets[Math.floor(Math.random() * tickets.length)];
      if (winner === undefined) throw new Error("no ticket is left");
      winners.push(winner);
    },
  },
});
