/**
 * A record of one writer's puts and deletes, from which the keys of any revision follow.
 */

import type { Client } from "@quorate/client";
import type { Round } from "../../run/round.ts";

/** A key as a backup or a cluster has it. The value is null if it is encrypted. */
export type StoredKey = {
  readonly key: string;
  readonly value: string | null;
  readonly modRevision: number;
};

/** A write whose outcome is unknown may take effect at any revision, or never. */
type Revision = number | "unknown";
type Entry = { readonly value: string; put: Revision; deleted: Revision };

/** Each key is put once and deleted at most once. */
export class WriteLedger {
  /** The highest revision that was acknowledged. */
  acknowledged = 0;
  readonly prefix: string;
  private readonly entries = new Map<string, Entry>();

  constructor(prefix: string) {
    this.prefix = prefix;
  }

  /** Call it before the request is sent, and again with the revision of the response. */
  notePut(key: string, value: string, revision: Revision = "unknown"): void {
    this.entries.set(key, { value, put: revision, deleted: Number.POSITIVE_INFINITY });
    if (revision !== "unknown") this.acknowledged = revision;
  }

  /** As {@link notePut}. */
  noteDelete(key: string, revision: Revision = "unknown"): void {
    (this.entries.get(key) as Entry).deleted = revision;
    if (revision !== "unknown") this.acknowledged = revision;
  }

  /**
   * Describes the first difference between `stored` and the keys of `revision`; null if there is none. Revisions above `certainUpTo`
   * come from uncommitted entries, so they may hold other writes than those that clients saw.
   */
  differenceTo(stored: readonly StoredKey[], revision: number, certainUpTo = revision): string | null {
    const own = new Map(stored.filter(({ key }) => key.startsWith(this.prefix)).map((one) => [one.key, one]));
    const isIncluded = (write: Revision): boolean => write !== "unknown" && write <= certainUpTo;
    const isExcluded = (write: Revision): boolean =>
      write === Number.POSITIVE_INFINITY ||
      (write !== "unknown" && write > revision && certainUpTo === revision);
    for (const [key, { value, put, deleted }] of this.entries) {
      const found = own.get(key);
      own.delete(key);
      if (found === undefined) {
        if (isIncluded(put) && isExcluded(deleted))
          return `${key}, which was put at revision ${put}, is missing`;
      } else if (isIncluded(deleted)) return `${key} is present, but was deleted at revision ${deleted}`;
      else if (isExcluded(put)) return `${key} is present, but was put only at revision ${put}`;
      else if (found.value !== null && found.value !== value) return `${key} has the wrong value`;
      else if (isIncluded(put) && found.modRevision !== put)
        return `${key} has revision ${found.modRevision}, but was put at revision ${put}`;
    }
    const [stranger] = own.keys();
    return stranger === undefined ? null : `${stranger} is present, but was never put`;
  }
}

/** Writes keys and records them until the signal is aborted. A few values are large, so that snapshots have several chunks. */
export async function writeKeys(round: Round, ledger: WriteLedger, signal: AbortSignal): Promise<void> {
  const { random } = round;
  const client = round.client(round.startApplication("writer"));
  const live: string[] = [];
  for (let number = 1; !signal.aborted; number++) {
    const doomed = random.below(4) === 0 ? live.shift() : undefined;
    if (doomed === undefined) {
      const key = `${ledger.prefix}${number}`;
      const value = `${number}.`.repeat(random.pick([0, 1, 1, 5, 5, 50, 50, 4000]));
      ledger.notePut(key, value);
      const put = await round.attempt(client.put(key, value, { signal }));
      if (put.kind === "ok") {
        ledger.notePut(key, value, put.value.revision);
        live.push(key);
      }
    } else {
      ledger.noteDelete(doomed);
      const removal = await round.attempt(client.delete(doomed, { signal }));
      if (removal.kind === "ok" && removal.value.deleted === 1)
        ledger.noteDelete(doomed, removal.value.revision);
    }
    await (round.isActive ? round.pace(500) : round.sleep(random.below(1000)));
  }
}

/** Reads keys from a cluster, at the latest revision if `revision` is 0. */
export async function readKeys(
  client: Client,
  prefix: string,
  revision = 0,
): Promise<{ readonly keys: readonly StoredKey[]; readonly revision: number }> {
  const result = await client.range({ prefix }, { revision });
  const keys = result.keyValues.map((one) => ({
    key: one.keyText(),
    value: one.text(),
    modRevision: one.modRevision,
  }));
  return { keys, revision: result.revision };
}

/** Describes how all keys of a backup differ from the cluster's at its revision; null if they do not, or if that cannot be read. */
export async function differenceToCluster(
  round: Round,
  client: Client,
  keys: readonly StoredKey[],
  revision: number,
): Promise<string | null> {
  const read = await round.attempt(readKeys(client, "", revision));
  if (read.kind !== "ok") return null;
  const live = read.value.keys;
  const other = live.find((one, at) => {
    const saved = keys[at];
    return (
      saved?.key !== one.key ||
      saved.modRevision !== one.modRevision ||
      (saved.value ?? one.value) !== one.value
    );
  });
  if (other === undefined && live.length === keys.length) return null;
  return `differs from the cluster at ${other?.key ?? "its end"}`;
}
