/** Clients that write all the time, while something is done to their cluster. */

import { setTimeout as delay } from "node:timers/promises";
import type { Client } from "@quorate/client";

/** Between two writes of a hand. Without it members are busy with them alone, and start slowly. */
const pauseMs = 5;

/** Lets several hands write through a client. Returns how to end that, which gives the writes that failed. */
export function keepWriting(client: Client, hands: number): () => Promise<readonly unknown[]> {
  let isOver = false;
  const failures: unknown[] = [];
  const writing = Array.from({ length: hands }, async (_, hand) => {
    while (!isOver) {
      await client.put(`write/${hand}`, "").catch((error: unknown) => failures.push(error));
      await delay(pauseMs);
    }
  });
  return async () => {
    isOver = true;
    await Promise.all(writing);
    return failures;
  };
}
