/**
 * Checks that `close()` waits for running work, and resolves soon after that has ended.
 */

import type { Client } from "@quorate/client";
import type { Round } from "../../run/round.ts";
import type { Work, WorkHost } from "./work.ts";

type ClosingReplica = WorkHost & {
  readonly client: Client;
  readonly works: ReadonlySet<Work>;
  think(delayMs: number, signal: AbortSignal): Promise<void>;
};

/** Time is counted in steps of the process's timers, so that its pauses do not count. */
const stepMs = 250;
/** How long a close may take beyond the work, and how much of that without a call that is slow or has failed. */
const delayMsMax = 15_000;
const idleMsMax = 3000;
/** How long all work may depend on the close. */
const dependentMsMax = 45_000;

/** Closes a replica's client. `caller` is the work that awaits this, if any. */
export async function checkClose(round: Round, replica: ClosingReplica, caller: Work | null): Promise<void> {
  const closed = new AbortController();
  const watching = watchDelay(round, replica, closed.signal);
  await replica.client.close();
  closed.abort();
  replica.note(caller === null ? "has closed" : "has closed from its own work");
  const abandoned = [...replica.works].find(
    (work) => !work.hasCalledClose && !Number.isFinite(work.awaitedMsMax),
  );
  if (abandoned !== undefined && !replica.isDestroyed)
    round.failUnlessRolledBack("XP61", `close() has resolved during ${abandoned.toString()}`);
  await watching;
}

async function watchDelay(round: Round, replica: ClosingReplica, closed: AbortSignal): Promise<void> {
  const { connections, works } = replica;
  const { failures } = connections;
  let [delayMs, idleMs, dependentMs] = [0, 0, 0];
  for (let waitedMs = 0; ; waitedMs += stepMs) {
    await replica.think(stepMs, closed);
    if (closed.aborted) return;
    // Work that still waits for its own close would wait for ever.
    const awaited = [...works].filter((work) => !work.awaitsClose && waitedMs < work.awaitedMsMax);
    if (awaited.length > 0) {
      if (awaited.every((work) => work.dependsOnClose)) dependentMs += stepMs;
      if (dependentMs <= dependentMsMax) continue;
      round.fail("XP63", `close() on ${replica.name} still waits for ${awaited.join(" and ")}`);
      return replica.client.destroy();
    }
    delayMs += stepMs;
    if (connections.pending === 0 && connections.failures === failures) idleMs += stepMs;
    if (delayMs > delayMsMax || idleMs > idleMsMax)
      return round.failUnlessRolledBack(
        "XP61",
        `close() on ${replica.name} has taken ${delayMs} ms beyond the work that it may wait for`,
      );
  }
}
