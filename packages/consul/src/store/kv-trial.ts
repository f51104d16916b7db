/**
 * Evaluates Consul's key operations in sequence against this member's state, each seeing the effects of those before
 * it. The result is one store transaction, with a condition for every key that was read.
 */

import type { CallAccount } from "@quorate/budget";
import { compareBytes, equalBytes, successorOf } from "@quorate/foundation/bytes";
import {
  type Compare,
  CompareResult,
  CompareTarget,
  compare,
  deleteRangeRequest,
  type Operation,
  putRequest,
  rangeRequest,
  type Store,
  type TxnRequest,
  txnOperationsMax,
  txnRequest,
} from "@quorate/store";
import { ConsulError } from "../http/response.ts";
import { type Entry, EntryReader, rowsOf, type Stored, seenEntry } from "./entry.ts";
import {
  decodeSession,
  delayAt,
  encodeMeta,
  type Holder,
  type Meta,
  metaAt,
  metasBelow,
  nameIn,
  noMeta,
  type Place,
  sessionAt,
  valueAt,
  valuesBelow,
} from "./layout.ts";

/** An operation, as a transaction of Consul's has it. */
export type KvOperation = {
  readonly verb: string;
  readonly key: string;
  readonly value: Uint8Array;
  readonly flags: bigint;
  /** `ModifyIndex` that the entry must have. */
  readonly index: bigint;
  readonly session: string;
};

/** An operation's result for one entry. */
export type KvResult = { readonly entry: Entry; readonly withValue: boolean };

/** Why one could not be done. */
export type KvFailure = {
  readonly opIndex: number;
  readonly what: string;
  /** Whether another client won a race. For a single operation, the response is then `false` instead of an error. */
  readonly isConflict: boolean;
};

/** Stands for the revision at which it will be written. */
const pending = -1;
/** Entries that one operation may list. */
const treeEntriesMax = 10_000;
/**
 * The most that all operations together may list: a transaction runs in one event-loop iteration, and can repeat a tree
 * 128 times.
 */
const listedEntriesMax = 30_000;
const listedBytesMax = 128 * 1024 * 1024;

/** A key that was read, and its pending changes. */
type Draft = {
  readonly stored: Stored;
  entry: Entry | null;
  /** The part of the entry that must be unchanged at the commit: all of it, or only its metadata. */
  guard: "none" | "meta" | "entry";
};

class Impossible extends Error {
  readonly isConflict: boolean;

  constructor(what: string, isConflict = true) {
    super(what);
    this.isConflict = isConflict;
  }
}

/** One try. */
export class KvTrial {
  readonly results: KvResult[] = [];
  readonly failures: KvFailure[] = [];
  /** The locks of ended sessions, by session. They must be released before their keys are written. */
  readonly ended = new Map<string, string>();
  private readonly store: Store;
  private readonly reader: EntryReader;
  private readonly drafts = new Map<string, Draft>();
  /** Beginnings of keys that were all deleted, and of those that were listed. */
  private readonly cleared: string[] = [];
  private readonly listed: string[] = [];
  private readonly delaysOf = new Set<string>();
  private readonly account: CallAccount | undefined;
  private listedEntries = 0;
  private listedBytes = 0;

  /** Runs the operations on a draft. Failed ones leave no trace, and the others still produce their results. Listed entries are charged to `account`. */
  constructor(store: Store, operations: readonly KvOperation[], account?: CallAccount) {
    this.account = account;
    this.store = store;
    this.reader = new EntryReader(store);
    for (const [opIndex, operation] of operations.entries()) {
      try {
        this.results.push(...this.play(operation));
      } catch (error) {
        if (!(error instanceof Impossible)) throw error;
        this.failures.push({ opIndex, what: error.message, isConflict: error.isConflict });
      }
    }
  }

  /** The transaction to commit, or null if nothing changed. @throws ConsulError 413 */
  request(): TxnRequest | null {
    const success = this.writes();
    if (success.length === 0 || this.failures.length > 0) return null;
    const conditions = this.conditions();
    if (conditions.length > txnOperationsMax)
      throw new ConsulError(413, "Transaction depends on too many entries; split it into several");
    return txnRequest({ compare: conditions, success });
  }

  /** The results, once all was written at this revision. */
  resultsAt(revision: number): readonly KvResult[] {
    return this.results.map(({ entry, withValue }) => ({
      entry: {
        ...entry,
        createIndex: this.createIndexAt(entry, revision),
        modifyIndex: entry.modifyIndex === pending ? revision : entry.modifyIndex,
      },
      withValue,
    }));
  }

  /** An unconditional write may have been overtaken by the creation or deletion of its key. */
  private createIndexAt({ key, createIndex }: Entry, revision: number): number {
    if (this.drafts.get(key)?.guard === "meta") {
      // The write has succeeded, even if an alarm was raised since.
      const readAt = (at: number) =>
        this.store.range(rangeRequest({ ...valueAt(key), keysOnly: true, revision: at }), {
          ignoresAlarm: true,
        });
      const before = readAt(revision - 1);
      if (before.ok) return before.response.kvs[0]?.createRevision ?? revision;
      // That revision was compacted meanwhile. The key still shows its creation, unless it has been deleted since.
      const now = readAt(0);
      const created = now.ok ? now.response.kvs[0]?.createRevision : undefined;
      if (created !== undefined && created <= revision) return created;
    }
    return createIndex === pending ? revision : createIndex;
  }

  // --- operations

  private play(operation: KvOperation): readonly KvResult[] {
    const { verb, key, session } = operation;
    const name = JSON.stringify(key);
    const told = (entry: Entry | null, withValue = false): readonly KvResult[] =>
      entry === null ? [] : [{ entry, withValue }];
    switch (verb) {
      case "set":
        return told(this.write(operation, this.look(key, "meta"), {}));
      case "cas":
        return told(this.writeIf(operation));
      case "lock":
        return told(this.lock(operation));
      case "unlock": {
        if (session === "") throw new Impossible("missing session", false);
        const draft = this.look(key);
        if (draft.entry?.meta.holder?.session !== session)
          throw new Impossible(
            `failed to unlock key ${name}, lock isn't held, or is held by another session`,
          );
        return told(this.write(operation, draft, { holder: null }));
      }
      case "get": {
        const { entry } = this.look(key);
        if (entry === null) throw new Impossible(`key ${name} doesn't exist`);
        return told(entry, true);
      }
      case "get-or-empty":
        return told(this.look(key).entry ?? emptyEntry(key), true);
      case "get-tree":
        return this.list(key).map((entry) => ({ entry, withValue: true }));
      case "check-index":
        return told(this.check(operation, "index"));
      case "check-session":
        return told(this.check(operation, "session"));
      case "check-not-exists":
        if (this.look(key).entry !== null) throw new Impossible(`key ${name} exists`);
        return [];
      case "delete":
        this.look(key, "meta").entry = null;
        return [];
      case "delete-cas": {
        const draft = this.look(key);
        if (draft.entry !== null && !isAt(draft.entry, operation.index))
          throw new Impossible(`failed to delete key ${name}, index is stale`);
        draft.entry = null;
        return [];
      }
      case "delete-tree":
        this.cleared.push(key);
        for (const [below, draft] of this.drafts) if (below.startsWith(key)) draft.entry = null;
        return [];
      default:
        throw new Impossible(`unknown KV verb ${JSON.stringify(verb)}`, false);
    }
  }

  private writeIf(operation: KvOperation): Entry {
    const { key, index } = operation;
    const draft = this.look(key);
    const isExpected = index === 0n ? draft.entry === null : draft.entry !== null && isAt(draft.entry, index);
    if (!isExpected) throw new Impossible(`failed to set key ${JSON.stringify(key)}, index is stale`);
    return this.write(operation, draft, {});
  }

  private lock(operation: KvOperation): Entry {
    const { key, session } = operation;
    const name = JSON.stringify(key);
    if (session === "") throw new Impossible("missing session", false);
    const record = this.reader.row(sessionAt(session));
    if (record === null) throw new Impossible(`invalid session ${JSON.stringify(session)}`, false);
    const draft = this.look(key);
    const { lockIndex, holder: current } = draft.entry?.meta ?? noMeta;
    if (current !== null && current.session !== session)
      throw new Impossible(`failed to lock key ${name}, lock is already held`);
    if (current !== null) return this.write(operation, draft, {});
    if (this.reader.row(delayAt(key)) !== null)
      throw new Impossible(`failed to lock key ${name}, due to lock delay`);
    this.delaysOf.add(key);
    const { behavior = "release", lockDelayMs = 0 } = decodeSession(record.value) ?? {};
    const holder: Holder = { session, behavior, lockDelayMs };
    return this.write(operation, draft, { holder, lockIndex: lockIndex + 1 });
  }

  private check({ key, index, session }: KvOperation, what: "index" | "session"): Entry {
    const name = JSON.stringify(key);
    const { entry } = this.look(key);
    if (entry === null) throw new Impossible(`failed to check ${what}, key ${name} doesn't exist`);
    const current = entry.meta.holder?.session ?? "";
    if (what === "index" && !isAt(entry, index)) {
      throw new Impossible(
        `failed index check for key ${name}, current modify index ${entry.modifyIndex} != ${index}`,
      );
    }
    if (what === "session" && current !== session) {
      throw new Impossible(
        `failed session check for key ${name}, current session ${JSON.stringify(current)} != ${JSON.stringify(session)}`,
      );
    }
    return entry;
  }

  /** Entries below a beginning, in order. */
  private list(prefix: string): readonly Entry[] {
    this.listed.push(prefix);
    const request = rangeRequest({ ...valuesBelow(prefix), keysOnly: true, limit: treeEntriesMax + 1 });
    const names = rowsOf(this.store.range(request)).map(({ key }) => nameIn("values", key));
    if (names.length > treeEntriesMax)
      throw new ConsulError(413, `Transaction lists more than ${treeEntriesMax} keys; read them by ?recurse`);
    for (const name of names) {
      if (name === null) continue;
      const bytes = name.length + (this.look(name).entry?.value.length ?? 0);
      if (this.account?.add(bytes) === false) throw this.account.responseError();
      this.listedBytes += bytes;
      if (++this.listedEntries > listedEntriesMax || this.listedBytes > listedBytesMax) {
        const limits = `${listedEntriesMax} keys or ${listedBytesMax} bytes`;
        throw new ConsulError(413, `Transaction lists more than ${limits} in all; read them by ?recurse`);
      }
    }
    return [...this.drafts]
      .filter(([key]) => key.startsWith(prefix))
      .flatMap(([, { entry }]) => (entry === null ? [] : [entry]))
      .toSorted((one, other) => compareBytes(valueAt(one.key).key, valueAt(other.key).key));
  }

  /** The current entry. The response or write depends on it to the extent of `guard`. */
  private look(key: string, guard: Draft["guard"] = "entry"): Draft {
    const known = this.drafts.get(key);
    const draft = known ?? this.draftOf(key);
    if (known === undefined) this.drafts.set(key, draft);
    if (draft.guard === "none" || guard === "entry") draft.guard = guard;
    return draft;
  }

  private draftOf(key: string): Draft {
    const stored = this.reader.read(key);
    const holder = stored.entry?.meta.holder ?? null;
    if (holder !== null && !this.reader.hasSession(holder.session)) this.ended.set(holder.session, key);
    const isGone = stored.entry === null || this.cleared.some((prefix) => key.startsWith(prefix));
    const entry = isGone ? null : seenEntry(stored.entry, (session) => !this.ended.has(session));
    return { stored, entry, guard: "none" };
  }

  /** Sets an entry. An unchanged entry keeps its index, so that no query is woken. */
  private write({ key, value, flags }: KvOperation, draft: Draft, changes: Partial<Meta>): Entry {
    const before = draft.entry;
    const meta = { ...(before?.meta ?? noMeta), flags, ...changes };
    if (before !== null && equalBytes(before.value, value) && isSame(before.meta, meta)) {
      draft.guard = "entry";
      return before;
    }
    const createIndex = draft.stored.entry?.createIndex ?? pending;
    draft.entry = { key, value, meta, createIndex, modifyIndex: pending };
    return draft.entry;
  }

  // --- the transaction

  private conditions(): readonly Compare[] {
    const { equal, greater, less } = CompareResult;
    const { mod, version } = CompareTarget;
    const sessions = new Set<string>();
    const conditions: Compare[] = [];
    for (const [key, { stored, entry, guard }] of this.drafts) {
      const holder = entry?.meta.holder ?? null;
      if (holder !== null && entry?.modifyIndex === pending) sessions.add(holder.session);
      if (guard === "entry") {
        // A session can end before its lock's entry changes.
        const former = stored.entry?.meta.holder?.session;
        if (former !== undefined && !this.ended.has(former)) sessions.add(former);
        const { key: at } = valueAt(key);
        conditions.push(
          compare({ key: at, target: mod, result: equal, number: stored.entry?.modifyIndex ?? 0 }),
        );
      } else if (guard === "meta") {
        conditions.push(
          compare({ key: metaAt(key).key, target: mod, result: equal, number: stored.metaRevision }),
        );
      }
    }
    for (const id of sessions)
      conditions.push(compare({ key: sessionAt(id).key, target: version, result: greater, number: 0 }));
    for (const key of this.delaysOf)
      conditions.push(compare({ key: delayAt(key).key, target: version, result: equal, number: 0 }));
    // Listed keys are guarded individually; this guards against new ones.
    for (const prefix of this.listed)
      conditions.push(
        compare({ ...valuesBelow(prefix), target: mod, result: less, number: this.store.revision + 1 }),
      );
    return conditions;
  }

  private writes(): readonly Operation[] {
    const writes: Operation[] = [];
    const put: Uint8Array[] = [];
    const remove = (place: Place, key: string): void => {
      if (!this.cleared.some((prefix) => key.startsWith(prefix))) writes.push(deleteRangeRequest(place));
    };
    for (const [key, { stored, entry, guard }] of this.drafts) {
      if (entry === null) {
        // Unless a condition rules it out, the key may exist although this member does not have it yet.
        if (stored.entry !== null || guard !== "entry") remove(valueAt(key), key);
        if (stored.metaRevision !== 0) remove(metaAt(key), key);
        continue;
      }
      if (entry.modifyIndex !== pending) continue;
      const [value, meta] = [valueAt(key), metaAt(key)];
      writes.push(putRequest({ key: value.key, value: entry.value }));
      put.push(value.key);
      if (!isSame(entry.meta, noMeta)) {
        writes.push(putRequest({ key: meta.key, value: encodeMeta(entry.meta) }));
        put.push(meta.key);
      } else if (stored.metaRevision !== 0) remove(meta, key);
    }
    put.sort(compareBytes);
    for (const prefix of this.cleared) {
      for (const place of [valuesBelow(prefix), metasBelow(prefix)])
        writes.push(...deleteBetween(place, put));
    }
    return writes;
  }
}

/** Deletes a range without some of its keys, which are put: no key changes twice in a transaction. `kept`: in order. */
function deleteBetween({ key, rangeEnd }: Place, kept: readonly Uint8Array[]): readonly Operation[] {
  const deletions: Operation[] = [];
  let from = key;
  for (const one of kept) {
    if (compareBytes(one, from) < 0 || compareBytes(one, rangeEnd) >= 0) continue;
    if (compareBytes(from, one) < 0) deletions.push(deleteRangeRequest({ key: from, rangeEnd: one }));
    from = successorOf(one);
  }
  return [...deletions, deleteRangeRequest({ key: from, rangeEnd })];
}

function isAt({ modifyIndex }: Entry, index: bigint): boolean {
  return BigInt(modifyIndex) === index;
}

function isSame(one: Meta, other: Meta): boolean {
  return (
    one.flags === other.flags &&
    one.lockIndex === other.lockIndex &&
    one.holder?.session === other.holder?.session
  );
}

/** The result for a missing key, when the operation must not fail on it. */
function emptyEntry(key: string): Entry {
  return { key, value: new Uint8Array(), meta: noMeta, createIndex: 0, modifyIndex: 0 };
}
