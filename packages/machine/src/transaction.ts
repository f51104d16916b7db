/**
 * Runs commands and queries on a typed machine's state without changing it, at a cost that depends only on what they touch.
 *
 * A function gets the state behind the proxies of `view.ts`, which write to overlays and list the changes. Objects that it adds are its
 * own until it returns. They are then replaced by copies, which rejects what a snapshot could not hold, and leaves no reference from the
 * state to anything outside it.
 */

import { insideCommand } from "@quorate/foundation/command-scope";
import { type BeforeChange, Change, ChangeKind, performChange } from "./change.ts";
import type { EffectChecksum } from "./effect-checksum.ts";
import type { Changes } from "./growth.ts";
import { ArrayOverlay, type KeyedOverlay } from "./overlay.ts";
import { withoutProxies } from "./thrown-value.ts";
import {
  type Contents,
  type CopyRules,
  copyLeaf,
  copyValue,
  copyValues,
  describeKey,
  isLeaf,
  isPrimitive,
  type Leaf,
  type NamedValue,
  UnsupportedValueError,
} from "./value-codec.ts";
import { type Draft, Journal, type View } from "./view.ts";

/**
 * Runs a command, changes the state, and returns a copy of the result. If the command or `check` throws, the state is unchanged.
 * `onThrow` gets what was thrown before any parts of the state in it are replaced by copies.
 */
export function runCommand<Result>(
  state: object,
  command: (state: never) => Result,
  beforeChange: BeforeChange,
  check?: (changes: Changes) => void,
  checksum?: EffectChecksum,
  onThrow?: (thrown: unknown) => void,
): Result {
  const transaction = new Transaction(draftOf(state), check !== undefined);
  if (checksum !== undefined) transaction.trackOrigins();
  try {
    const returned = insideCommand(() => transaction.run(command));
    // A command that has failed for an object of another realm must fail in each replay.
    const rules = { ...transaction.rules, isOwnRealm: true, onEncoded: checksum?.addBytes };
    const result = copyValue("the result", returned, rules);
    if (isPrimitive(result)) checksum?.addPrimitive(result);
    const changes = transaction.finish();
    const kept: object[] = [];
    const keptAt = (value: object): number | undefined =>
      transaction.isOld(value) ? kept.push(value) - 1 : undefined;
    const adding =
      checksum?.addChanges(transaction, changes) ?? changes.filter((change) => change.addsObject);
    const copies =
      adding.length === 0 ? [] : copyValues(adding.map(namedValueOf), { ...rules, keptAt }, kept);
    for (const value of kept) checksum?.addKept(transaction, value);
    check?.(transaction.growth());
    for (const [at, change] of adding.entries()) change.value = copies[at];
    for (const { view, kind, key, value } of changes) {
      beforeChange(view.target);
      performChange(view.target, kind, key, value);
    }
    return result;
  } catch (thrown) {
    onThrow?.(thrown);
    throw withoutProxies(thrown, transaction.rules);
  } finally {
    transaction.close();
  }
}

/** Returns a copy of the result of `query`. Whatever it changes, for example by sorting an array, is discarded. */
export function runQuery<Result>(state: object, query: (state: never) => Result): Result {
  return queryDraft(draftOf(state), query);
}

/** {@link runQuery} on a draft, which then has the query's changes. */
export function queryDraft<Result>(draft: Draft, query: (state: never) => Result): Result {
  const transaction = new Transaction(draft, false);
  try {
    return copyValue("the result", transaction.run(query), transaction.rules);
  } catch (thrown) {
    throw withoutProxies(thrown, transaction.rules);
  } finally {
    transaction.close();
  }
}

/** A state without changes so far. */
export function draftOf(state: object, checkMissing: Draft["checkMissing"] = null): Draft {
  return { state, overlays: new Map<object, KeyedOverlay | ArrayOverlay>(), leaves: new Map(), checkMissing };
}

/** The value that a change adds, with its place for error messages. */
export function namedValueOf({ key, value }: Change): NamedValue {
  return [`the state at …${describeKey(key)}`, value];
}

/** `foundAfter` counts the changes before, and `number` the objects. */
export type Origin = {
  readonly view: View;
  readonly parent: View | null;
  readonly key: unknown;
  readonly foundAfter: number;
  readonly number: number;
};

/** One function's work on a draft. Transactions must be closed in the reverse order of their creation. */
export class Transaction {
  /** How to read the function's values, and the state as it has changed it. */
  readonly rules: CopyRules;
  private readonly draft: Draft;
  private readonly journal: Journal;

  /** {@link growth} needs `tracksGrowth`. See `Journal.checkMemory`. */
  constructor(draft: Draft, tracksGrowth: boolean, checkMemory: Journal["checkMemory"] = null) {
    this.draft = draft;
    this.journal = new Journal(draft, tracksGrowth);
    this.journal.checkMemory = checkMemory;
    this.rules = { unwrap: this.unwrap, changed: this.changed };
  }

  get state(): object {
    return this.draft.state;
  }

  /** Whether the function is still running. */
  get isRunning(): boolean {
    return this.journal.isOpen;
  }

  /** Like {@link rules}, while the function runs: its changes to dates and bytes are not in the draft yet. */
  get presentRules(): CopyRules {
    const changed = (value: object): Contents | undefined => {
      const copy = isLeaf(value) ? this.viewOf(value)?.handle : undefined;
      return copy === undefined ? this.changed(value) : { keys: null, values: [copy] };
    };
    return { unwrap: this.unwrap, changed };
  }

  /** The result may hold proxies, so it must be read with {@link rules}. */
  run<Result>(work: (state: never) => Result): Result {
    const { journal } = this;
    let result: Result;
    try {
      result = work(journal.wrap(this.draft.state, null, null) as never);
      // Its own failure must not end the process as an unhandled rejection.
      if (result instanceof Promise) result.catch(() => undefined);
      journal.checkClasses();
    } finally {
      journal.isOpen = false;
    }
    if (result instanceof Promise) {
      throw new TypeError(
        "the result is an instance of Promise, but commands and queries must be synchronous",
      );
    }
    for (const [copy, view] of journal.leaves ?? []) this.compareLeaf(copy, view);
    return result;
  }

  /** Returns the changes that count, in order. The values that they add are not checked yet. @throws UnsupportedValueError */
  finish(): readonly Change<View>[] {
    for (const overlay of this.journal.holed ?? [])
      if (overlay.holes > 0)
        throw new UnsupportedValueError(`the state at …[${overlay.firstHole}]`, "a hole in an array");
    return this.journal.changes.filter((change) => {
      // An insertion has also decided the position of its key.
      if (change.isDead) [change.value, change.stored] = [undefined, null];
      return !change.isDead || change.isInsertion;
    });
  }

  /** The function's view of an (unwrapped) object; undefined if the function has created the object. */
  viewOf(value: object): View | undefined {
    return this.journal.viewOf(value);
  }

  /** Where the function has first found an object. Needs {@link trackOrigins}. The state itself has no parent. */
  originOf(view: View): Origin {
    const origins = this.journal.origins ?? [];
    const number = this.journal.handles.numberOf(view.target) as number;
    const parent = origins[3 * number] as object | null;
    const [key, foundAfter] = [origins[3 * number + 1], origins[3 * number + 2] as number];
    return { view, parent: parent && (this.viewOf(parent) as View), key, foundAfter, number };
  }

  /** Call it before {@link run}. */
  trackOrigins(): this {
    this.journal.origins = [];
    return this;
  }

  growth(): Changes {
    const { inserted = [], removed = [] } = this.journal.growth ?? {};
    return { inserted, removed, unwrap: this.unwrap, changed: this.changed, isOld: this.isOld };
  }

  /** Takes the changes out of the draft. */
  undo(): void {
    const { undoSteps } = this.journal;
    if (undoSteps !== null) return undoSteps.toReversed().forEach((step) => step());
    this.draft.overlays.clear();
    this.draft.leaves.clear();
  }

  close(): void {
    this.journal.close();
  }

  /** No proxy can stand for a date or bytes, so the function has got a copy. */
  private compareLeaf(copy: Leaf, view: View): void {
    const { leaves } = this.draft;
    const target = view.target as Leaf;
    const before = leaves.get(target) ?? target;
    let change: Change<View>;
    if (copy instanceof Uint8Array) {
      const bytes = before as Uint8Array;
      if (copy.length !== bytes.length) throw new TypeError("the buffer of bytes in the state was detached");
      let [from, to] = [0, bytes.length];
      while (from < to && copy[from] === bytes[from]) from++;
      while (from < to && copy[to - 1] === bytes[to - 1]) to--;
      if (from === to) return;
      change = new Change(this.journal, view, ChangeKind.bytes, from, copy.slice(from, to));
    } else if (Object.is(copy.getTime(), (before as Date).getTime())) return;
    else change = new Change(this.journal, view, ChangeKind.time, null, copy.getTime());
    leaves.set(target, copyLeaf(copy));
    this.journal.record(change, () => leaves.set(target, before));
  }

  /** Whether an (unwrapped) object was in the state before. */
  readonly isOld = (value: object): boolean => this.journal.handles.numberOf(value) !== undefined;

  private readonly unwrap = (value: object): object => this.journal.viewBehind(value)?.target ?? value;

  private readonly changed = (value: object): Contents | undefined => {
    const { overlays, leaves } = this.draft;
    const leaf = leaves.size === 0 ? undefined : leaves.get(value);
    if (leaf !== undefined) return { keys: null, values: [leaf] };
    const overlay = overlays.size === 0 ? undefined : overlays.get(value);
    return overlay instanceof ArrayOverlay || overlay?.isChanged === true ? overlay.contents() : undefined;
  };
}
