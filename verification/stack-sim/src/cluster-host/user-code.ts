/**
 * Runs a user's code with the clock and the random numbers of a simulated process, so that a seed replays a random command.
 */

import nodeCrypto from "node:crypto";
import { syncBuiltinESMExports } from "node:module";
import { StrayInputs } from "@quorate/sim";
import type { Application } from "@quorate/testkit/testbed";

/** Runs synchronous code of the user's. */
export type RunUserCode = <Value>(work: () => Value) => Value;

let depth = 0;

/** `wallNowMs` is the process's time since 1970. */
export function userCodeOf({ clock, host }: Application, wallNowMs: () => number): RunUserCode {
  const next32 = (): number => host.random.below(2 ** 32);
  const inputs = new StrayInputs({ wallNowMs, monotonicNowMs: () => clock.now(), next32 });
  return (work) => {
    depth++;
    try {
      return inputs.run(work);
    } finally {
      depth--;
    }
  };
}

/** The synchronous forms of these functions, in terms of the globals that {@link StrayInputs} replaces. */
const nodeRandom = {
  randomUUID: () => crypto.randomUUID(),
  randomBytes: (size: number) => crypto.getRandomValues(Buffer.alloc(size)),
  randomInt(first: number, second?: number) {
    const [min, max] = second === undefined ? [0, first] : [first, second];
    return min + Math.floor(Math.random() * (max - min));
  },
};

/** Extends {@link userCodeOf} to `node:crypto` during a run. Updating a module's imports is too slow to do it for each command. */
export async function withNodeRandom<Value>(run: () => Promise<Value>): Promise<Value> {
  const { randomUUID, randomBytes, randomInt } = nodeCrypto;
  const originals = { randomUUID, randomBytes, randomInt };
  for (const name of Object.keys(originals) as (keyof typeof originals)[]) {
    const replacement = (...values: unknown[]): unknown => {
      // The original also rejects invalid arguments.
      const real: unknown = Reflect.apply(originals[name], nodeCrypto, values);
      return depth === 0 || real === undefined ? real : Reflect.apply(nodeRandom[name], undefined, values);
    };
    Object.assign(nodeCrypto, { [name]: replacement });
  }
  syncBuiltinESMExports();
  try {
    return await run();
  } finally {
    Object.assign(nodeCrypto, originals);
    syncBuiltinESMExports();
  }
}
