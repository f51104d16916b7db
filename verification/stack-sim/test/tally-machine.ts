/** A machine for the tests of `cluster.machine`, and ways to steer and inspect it. */

import assert from "node:assert/strict";
import { type Client, defineMachine, type SharedMachine } from "@quorate/client";
import { type MachineHead, readHead } from "@quorate/coordination/machine-layout";
import type { Scene } from "./scripted-clients.ts";

export const tally = defineMachine({
  initial: { count: 0, texts: new Map<string, string>() },
  commands: {
    add(state, amount: number) {
      state.count += amount;
      if (state.count < 0) throw new RangeError("overdrawn");
      return state.count;
    },
    context: (_, __: undefined, { index, nowMs }) => ({ index, nowMs }),
    pad: (_state, _text: string) => undefined,
    store: ({ texts }, { key, length }: { key: string; length: number }) =>
      void texts.set(key, "x".repeat(length)),
    drop: ({ texts }, key: string) => texts.delete(key),
  },
});

/** The keys of the machine "tally". */
export const prefix = "/quorate/machine/tally/";

export const countOf = <Commands>(machine: SharedMachine<{ count: number }, Commands>): Promise<number> =>
  machine.read(({ count }) => count);

export async function headOf(client: Client): Promise<MachineHead> {
  return readHead((await client.get(`${prefix}head`))?.text() ?? "") ?? assert.fail("there is no head");
}

type Padded = { propose(name: "pad", text: string): Promise<unknown> };

/** Makes a checkpoint of a small machine due. */
export const fillLog = (machine: Padded): Promise<unknown> => machine.propose("pad", "x".repeat(256 * 1024));

/** Fills the log, and waits for its checkpoint. */
export async function makeCheckpoint({ sleep }: Scene, client: Client, machine: Padded): Promise<void> {
  const { id } = (await headOf(client)).checkpoint;
  await fillLog(machine);
  while ((await headOf(client)).checkpoint.id === id) await sleep(200);
}
