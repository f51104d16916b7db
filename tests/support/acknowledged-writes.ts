/** Writers that record what a cluster has acknowledged, and the check that it has lost none of it. */

import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import type { Client } from "@quorate/client";

/** The revision of each acknowledged write, by its key. The value of a key is the key itself. */
export type Acknowledged = Map<string, number>;

/** Writes new keys that start with `key/NAME/` until the signal is aborted, and records each acknowledged write. */
export async function write(
  client: Client,
  name: string,
  acknowledged: Acknowledged,
  signal: AbortSignal,
): Promise<void> {
  for (let number = 0; !signal.aborted; number++) {
    const key = `key/${name}/${number}`;
    try {
      acknowledged.set(key, (await client.put(key, key)).revision);
    } catch (error) {
      // A past release has its own class of this name.
      if ((error as Error).name !== "ClientError") throw error;
    }
    await delay(5);
  }
}

/** Asserts that the member `name` has every write, with its value and revision. */
export async function assertKept(
  client: Client,
  name: string,
  writes: readonly Acknowledged[],
): Promise<void> {
  const stored = new Set(
    (await client.getAll("key/")).map((one) => `${one.keyText()}=${one.text()}@${one.modRevision}`),
  );
  const lost = writes
    .flatMap((each) => [...each])
    .filter(([key, revision]) => !stored.has(`${key}=${key}@${revision}`));
  assert.deepEqual(lost, [], `${name} has lost writes`);
}
