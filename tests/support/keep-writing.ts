/** Background writers for tests that disrupt a cluster. */

import { setTimeout as delay } from "node:timers/promises";
import type { Client } from "@quorate/client";

/** The delay between a writer's puts. Without it the load makes members start slowly. */
const pauseMs = 5;

/** Starts concurrent writers. Returns a function that stops them and returns the failed writes. */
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
