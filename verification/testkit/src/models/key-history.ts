/**
 * Every version of every key, never compacted, from which the model serves reads at any revision.
 */

/** A version of a key, as a client read it. */
export type RowSeen = {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** The key's lease, if the client reports it. */
  readonly lease?: bigint;
};

/** A change of a key, as a watch delivered it; of a deletion only key and modRevision count. */
export type EventSeen = RowSeen & {
  readonly type: "put" | "delete";
  /** The previous version, or null if there is none; present if the client reports it. */
  readonly before?: RowSeen | null;
};

/** All changes of one revision that a watch delivered. */
export type GroupSeen = { readonly revision: number; readonly events: readonly EventSeen[] };

/** A put, which made a version of a key, or a deletion. */
export type Change = EventSeen & {
  /** The key's lease; 0n for none. */
  readonly lease: bigint;
  /** The previous version, or null. */
  readonly before: Change | null;
};

/** There are few keys, so a range scans all of them. */
export class KeyHistory {
  private readonly changes = new Map<string, Change[]>();
  /** All keys that have ever existed, in order. */
  private readonly names: string[] = [];

  /** Appends a change to the history of its key. */
  add(change: Change): void {
    const { key } = change;
    const known = this.changes.get(key);
    if (known !== undefined) {
      known.push(change);
      return;
    }
    this.changes.set(key, [change]);
    let at = this.names.push(key) - 1;
    for (; at > 0 && (this.names[at - 1] as string) > key; at--)
      this.names[at] = this.names[at - 1] as string;
    this.names[at] = key;
  }

  /** The version of a key that is seen at a revision; null: there is none. O(changes since then). */
  at(key: string, revision: number): Change | null {
    const changes = this.changes.get(key);
    if (changes === undefined) return null;
    for (let position = changes.length - 1; position >= 0; position--) {
      const change = changes[position] as Change;
      if (change.modRevision <= revision) return change.type === "put" ? change : null;
    }
    return null;
  }

  /** The versions of a range that are seen at a revision, in the order of their keys. */
  range(key: string, rangeEnd: string, revision: number): Change[] {
    const found: Change[] = [];
    if (rangeEnd === "") {
      const version = this.at(key, revision);
      if (version !== null) found.push(version);
      return found;
    }
    for (const name of this.names) {
      if (!isInRange(name, key, rangeEnd)) continue;
      const version = this.at(name, revision);
      if (version !== null) found.push(version);
    }
    return found;
  }

  /** The keys attached to a lease at a revision, in order. */
  attached(lease: bigint, revision: number): Change[] {
    return this.range("", "\0", revision).filter((version) => version.lease === lease);
  }

  /** All keys that have ever existed, in order. */
  get all(): readonly string[] {
    return this.names;
  }
}

/** Whether a key lies in a range: the one key, all from `from` on (`end` is "\0"), or `[from, end)`. */
export function isInRange(key: string, from: string, end: string): boolean {
  if (end === "") return key === from;
  return key >= from && (end === "\0" || key < end);
}

/** Whether two versions of a key are equal, or both are missing. */
export function isSameRow(one: RowSeen | null, other: RowSeen | null): boolean {
  if (one === null || other === null) return one === other;
  return (
    one.key === other.key &&
    one.value === other.value &&
    one.modRevision === other.modRevision &&
    one.createRevision === other.createRevision &&
    one.version === other.version &&
    one.lease === other.lease
  );
}
