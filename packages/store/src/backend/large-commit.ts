/**
 * Atomic commits that are too large to pass to the backend in one event-loop iteration. The changes are first written
 * to a journal inside the backend, in as many transactions as needed. One small transaction then marks the journal as
 * committed, the changes are applied, and the journal is deleted. A crash before that mark leaves the old state; after
 * it, the next start replays the changes, which is idempotent.
 *
 * The journal's keys sort before the generations: `00 01 number` is a part of the journal, and `00 02` the commit mark.
 * While the mark exists, the *guard* (the record that every reader checks first) holds a format number that no version
 * supports, so that a version without journal support cannot open a half-changed state.
 */

import { toError } from "@quorate/foundation";
import { ByteWriter, compareBytes, readU32be, writeU32be } from "@quorate/foundation/bytes";
import { ByteReader, StoreError } from "../store-error.ts";
import { type Backend, type BackendView, type Change, type Changes, changesOf } from "./backend.ts";

/** Changes passed to the backend per event-loop iteration: about ten milliseconds of work. */
const partRecordsMax = 5000;
/** Changes from which a commit is made in parts. Below it is not worth to write everything twice. */
export const largeCommitRecords: number = 6 * partRecordsMax;
/** The same threshold, lowered for an owner that cannot block its event loop for that long. */
export const pacedCommitRecords: number = 3 * partRecordsMax;
const partBytesMax = 4 * 1024 * 1024;
const partBytesMin = 64 * 1024;

const journalStart = Uint8Array.of(0, 1);
const markKey = Uint8Array.of(0, 2);
const journalEnd = markKey;

/** Walks changes in the order of their keys. A value need only be valid until the next step. */
export type ChangeCursor = { readonly key: Uint8Array; readonly value: Uint8Array | null; next(): boolean };

/** The record that is changed last, and its placeholder value until then. */
export type Guard = { readonly key: Uint8Array; readonly closed: Uint8Array };

/** Commits what `walk` gives (each time from the beginning) in parts; `done` is called once. */
export function commitInParts(
  backend: Backend,
  walk: () => ChangeCursor,
  guard: Guard,
  done: (error: Error | null) => void,
): void {
  const steps = transactions(walk, guard, backend.copiesChanges === true);
  // A backend in memory is done before it returns: parts are then taken by this loop, not by ever deeper calls.
  let isInside = false;
  let isReady = false;
  const proceed = (): void => {
    isReady = true;
    if (isInside) return;
    isInside = true;
    while (isReady) {
      isReady = false;
      let step: IteratorResult<Changes, void>;
      try {
        step = steps.next();
      } catch (error) {
        done(toError(error));
        return;
      }
      if (step.done === true) {
        done(null);
        return;
      }
      backend.commit(step.value, (error) => {
        if (error === null) proceed();
        else done(error);
      });
    }
    isInside = false;
  };
  proceed();
}

/** The changes of each transaction, one after the other. */
function* transactions(
  walk: () => ChangeCursor,
  guard: Guard,
  isCopied: boolean,
): Generator<Changes, void, void> {
  const writer = new ByteWriter({ capacityBytes: partBytesMin });
  // All parts share one buffer if the backend allows that: their garbage would otherwise add up to tens of megabytes.
  function* encodedParts(): Generator<Uint8Array, void, void> {
    for (let isMore = true, cursor = walk(); isMore;) {
      isMore = writePart(cursor, writer.reset());
      yield isCopied ? writer.view() : writer.copy();
    }
  }
  let parts = 0;
  for (const value of encodedParts()) yield changesOf([{ key: journalKey(parts++), value }]);
  const mark = new ByteWriter().varint(parts).raw(guard.key);
  yield changesOf(
    sorted([
      { key: markKey, value: mark.copy() },
      { key: guard.key, value: guard.closed },
    ]),
  );
  const last = { key: guard.key, value: null };
  for (const part of encodedParts()) yield changesOfPart(part, last, isCopied);
  yield changesOf(ending(parts, last));
}

/** Ends what a crash left of a commit: the changes are made, or what was written of the journal is removed. */
export function recoverCommit(
  backend: Backend,
  write = (changes: Changes): void => backend.commitNow(changes),
): void {
  const mark = backend.get(markKey);
  if (mark === undefined) {
    const parts = countParts(backend);
    if (parts > 0) write(changesOf(journalKeys(parts)));
    return;
  }
  const head = new ByteReader(mark);
  const parts = head.varint();
  const last = { key: head.rest(), value: null };
  for (let number = 0; number < parts; number++) {
    const part = backend.get(journalKey(number));
    if (part === undefined) throw new StoreError("corrupt", `part ${number} of a large commit is missing`);
    write(changesOfPart(part, last, backend.copiesChanges === true));
  }
  write(changesOf(ending(parts, last)));
}

/** The changes of a part, which a backend may read more than once. The guard's value goes to `guard` instead. */
function changesOfPart(
  part: Uint8Array,
  guard: { readonly key: Uint8Array; value: Uint8Array | null },
  isCopied: boolean,
): Changes {
  return {
    forEach: (change) => {
      const reader = new ByteReader(part);
      const next = (): Uint8Array => (isCopied ? reader.block() : new Uint8Array(reader.block()));
      while (reader.remaining > 0) {
        const key = next();
        if (compareBytes(key, guard.key) === 0) guard.value = reader.flag() ? new Uint8Array(next()) : null;
        else change(key, reader.flag() ? next() : null);
      }
    },
  };
}

/** The last transaction: the guard opens, and the journal goes. */
function ending(parts: number, guard: Change): readonly Change[] {
  return sorted([...journalKeys(parts), { key: markKey, value: null }, guard]);
}

function journalKeys(parts: number): Change[] {
  return Array.from({ length: parts }, (_, number) => ({ key: journalKey(number), value: null }));
}

function journalKey(number: number): Uint8Array {
  const key = new Uint8Array(6);
  key.set(journalStart);
  writeU32be(key, 2, number);
  return key;
}

function countParts(view: BackendView): number {
  const cursor = view.cursor(journalStart, journalEnd, true);
  const last = cursor.next() ? cursor.key : null;
  cursor.close();
  if (last === null) return 0;
  const parts = readU32be(last, 2) + 1;
  if (last.length !== 6 || view.count(journalStart, journalEnd) !== parts)
    throw new StoreError("corrupt", "the journal of a large commit is damaged");
  return parts;
}

/** Encodes one part's worth of changes; false when none remain. */
function writePart(cursor: ChangeCursor, writer: ByteWriter): boolean {
  let bytes = 0;
  for (let records = 0; records < partRecordsMax && bytes < partBytesMax; records++) {
    if (!cursor.next()) return false;
    const { key, value } = cursor;
    writer.block(key).flag(value !== null);
    if (value !== null) writer.block(value);
    bytes += key.length + (value === null ? 0 : value.length);
  }
  return true;
}

function sorted(changes: Change[]): readonly Change[] {
  return changes.sort((one, other) => compareBytes(one.key, other.key));
}
