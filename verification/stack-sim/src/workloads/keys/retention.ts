/**
 * Checks that automatic compaction keeps the history of its retention period.
 */

import type { Round } from "../../run/round.ts";

/** Allows for the drift of a member's clock. */
const certainShare = 0.95;

/** Call it before a user or an operator requests a compaction. */
export function noteCompaction(round: Round, revision: number): void {
  const highest = requestedCompaction(round);
  highest.revision = Math.max(highest.revision, revision);
}

function requestedCompaction(round: Round): { revision: number } {
  return round.remember("requested compaction", () => ({ revision: 0 }));
}

/** A revision that was current less than one period ago must be readable, unless someone asked to compact it. */
export async function checkRetention(round: Round): Promise<void> {
  const flag = round.enabledMachines[0]?.flags.get("auto-compaction-retention") ?? "";
  // A later round follows a rescue or a restore, which compacts.
  if (!/^\d+s$/.test(flag) || round.number > 1) return;
  const retentionMs = 1000 * Number.parseInt(flag, 10);
  const client = round.client(round.startApplication("historian"));
  while (round.isActive) {
    const startMs = round.nowMs;
    const current = await round.attempt(client.range({ key: round.prefix }));
    await round.think(retentionMs / 2);
    if (current.kind !== "ok") continue;
    const { revision } = current.value;
    const past = await round.attempt(client.get(round.prefix, { revision }));
    if (past.kind === "ok" || past.error.code !== "compacted") continue;
    const ageMs = Math.round(round.nowMs - startMs);
    if (ageMs < certainShare * retentionMs && requestedCompaction(round).revision <= revision)
      round.failUnlessRolledBack(
        "XK6",
        `revision ${revision} was compacted within ${ageMs} ms, despite a retention of ${flag}`,
      );
  }
}
