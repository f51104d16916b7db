/**
 * An operator's removal of a machine's oldest IDs. It needs neither the code nor a running replica, and commands continue meanwhile.
 *
 * It stores a checkpoint without those IDs, so a replica whose memory they have exceeded can open the machine again. Running replicas
 * learn of it from the head; see `ChangeHead.freed`. To advance the IDs' clock instead would shorten the lives of the others too.
 */

import { retryDelayMs } from "@quorate/etcd-client/backoff";
import { compare } from "@quorate/etcd-client/txn";
import { pause } from "@quorate/foundation";
import type { ChangeLog } from "./change-log.ts";
import type { MachineKeys } from "./machine-keys.ts";
import { stateIdOf } from "./machine-layout.ts";
import { type LogReader, writeOperatorEntry } from "./operator-entry.ts";
import { trimLog } from "./trim-log.ts";

/** The IDs that are freed, and those that are left. `youngestMs` is the age that the latest freed one has at least. */
export type FreedIds = {
  readonly count: number;
  readonly bytes: number;
  readonly youngestMs: number;
  readonly leftCount: number;
  readonly leftBytes: number;
};

/**
 * Forgets the oldest IDs, which have this share of the bytes, from 0 to 1. Resolves to null if there is no ID. Throws ClientError.
 * @param confirm gets what will be freed, and may throw to prevent that
 */
export async function freeIds(
  keys: MachineKeys,
  share: number,
  readLog: LogReader,
  confirm: (planned: FreedIds) => Promise<void>,
): Promise<FreedIds | null> {
  const { clock, random, caller } = keys.coordinator;
  let log = await readLog(null);
  const readAgain = async (): Promise<ChangeLog> => (log = await readLog(log));
  const { idUsage: all, nowMs } = log.state.ledger;
  const { count, bytes, beforeMs } = log.state.ledger.oldestIds(share);
  if (count === 0) return null;
  const left = { leftCount: all.count - count, leftBytes: all.bytes - bytes };
  const freed = { count, bytes, youngestMs: nowMs - (beforeMs - 1), ...left };
  await confirm(freed);
  for (let failures = 1; ; failures++) {
    // After this entry, no ID gets a time before `beforeMs`. So replicas forget the same IDs, however far their logs are.
    await writeOperatorEntry(keys, readAgain, ({ state }) => ({
      result: true,
      ageMs: Math.max(state.ledger.nowMs, beforeMs),
    }));
    const { head: stored } = await keys.readEnds();
    const head = stored && keys.parseHead(stored);
    const { ledger } = (await readAgain()).state;
    if (stored !== null && head?.format === 2) {
      // A write whose response was lost seems to have failed.
      if ((head.freed?.beforeMs ?? 0) >= beforeMs) return freed;
      ledger.forgetIdsBefore(beforeMs);
      const next = { ...head, id: keys.uniqueName(), freed: { stateId: stateIdOf(head), beforeMs } };
      if (await trimLog(keys, log, next, compare.value(stored.key).equals(stored.value))) return freed;
    }
    await pause(clock, retryDelayMs(failures, random), caller.lifetime);
  }
}
