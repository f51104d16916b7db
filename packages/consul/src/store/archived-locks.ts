/**
 * With automatic recovery, no response shows a lock whose session could outlast a recovery before that lock is archived.
 */

import type { StoreMember } from "@quorate/store-member";
import { type Entry, EntryReader } from "./entry.ts";
import { decodeSession, sessionAt } from "./layout.ts";

/** Resolves when these entries may be shown. @throws MemberError */
export async function untilLocksArchived(
  { archiveGate: gate, store }: StoreMember,
  entries: readonly Entry[],
): Promise<void> {
  if (gate === null) return;
  const isLong = (session: string): boolean => {
    const row = new EntryReader(store).row(sessionAt(session));
    // The client of a session without a TTL counts no time, whatever lease the members renew for it.
    return (
      row !== null &&
      (row.lease === 0n || decodeSession(row.value)?.ttl === "" || gate.isLongLease(row.lease))
    );
  };
  for (const entry of entries)
    if (!gate.isArchived(entry.modifyIndex) && holdersOf(entry).some(isLong))
      await gate.untilArchived(entry.modifyIndex);
}

/** The semaphores of Consul's clients list their sessions in the value of `.lock`. */
function holdersOf({ key, value, meta }: Entry): readonly string[] {
  if (meta.holder !== null) return [meta.holder.session];
  if (!key.endsWith("/.lock")) return [];
  return (
    Buffer.from(value)
      .toString("latin1")
      .match(/[0-9a-f]{8}-[0-9a-f-]{27}/g) ?? []
  );
}
