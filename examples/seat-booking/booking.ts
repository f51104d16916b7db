import { defineMachine } from "quorate";

export const booking = defineMachine({
  initial: { shows: new Map<string, { guest: string; bookedAtMs: number }[]>() },
  commands: {
    /** Gives the guest the next of a show's 100 seats, and returns its number. */
    book({ shows }, { show, guest }: { show: string; guest: string }, { nowMs }) {
      const seats = shows.get(show) ?? [];
      if (seats.length === 100) throw new Error(`${show} is sold out`);
      shows.set(show, seats);
      return seats.push({ guest, bookedAtMs: nowMs });
    },
  },
});
