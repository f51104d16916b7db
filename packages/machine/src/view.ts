/**
 * The proxies behind which a command or a query gets the state. They read through the overlays of a draft, write to them, and list each
 * change in a journal.
 */

import { absent, Change, ChangeKind, entryOf, isCollection } from "./change.ts";
import { callBuiltIn, checkCopy, collectionHandle, copyEntries, handlerBehind } from "./collection-handle.ts";
import { ObjectTable } from "./object-table.ts";
import { ArrayOverlay, KeyedOverlay, type Undo, valueOf } from "./overlay.ts";
import {
  copyLeaf,
  describeKey,
  isLeaf,
  isPrimitive,
  keyError,
  type Leaf,
  UnsupportedValueError,
} from "./value-codec.ts";

/** A state, and what commands have changed in its containers, dates and bytes. The state must not change while the draft is used. */
export type Draft = {
  readonly state: object;
  readonly overlays: Map<object, KeyedOverlay | ArrayOverlay>;
  readonly leaves: Map<object, Leaf>;
  /** Called when a function reads a property that an object lacks. It may throw. */
  readonly checkMissing: ((draft: Draft, target: object, key: string | symbol) => void) | null;
};

/** The view whose proxy was last asked whether it is extensible. That saves a table of all proxies. */
let probed: View | null = null;

const changesPerCheck = 2048;
/** In a scan, a view of each object would take most of the time. Further objects get one only when a trap needs it. */
const eagerViewsMax = 512;

let openJournals = 0;

/** What one function has seen and changed. */
export class Journal {
  readonly draft: Draft;
  /** What the function has got for each object. A query inside another transaction must leave that one's fields alone. */
  readonly handles = new ObjectTable<object>(openJournals++ === 0 ? "view" : null);
  /** For each of them: the object in which the function has found it, its key there, and the number of changes before that. */
  origins: unknown[] | null = null;
  private readonly views = new Map<object, View>();
  private scanHandler: ProxyHandler<object> | null = null;
  readonly changes: Change<View>[] = [];
  /** Null if the draft had no changes before, so that emptying it is the undo. */
  readonly undoSteps: Undo[] | null;
  /** The keys and values that have entered and left the state. */
  readonly growth: { readonly inserted: unknown[]; readonly removed: unknown[] } | null;
  /** By the copy that the function has got. */
  leaves: Map<Leaf, View> | null = null;
  /** The arrays that have had holes. */
  holed: Set<ArrayOverlay> | null = null;
  /** The real collections that the function has got. */
  collections: Set<unknown>[] | null = null;
  isOpen = true;
  /** Called from time to time with the number of changes. It may throw. */
  checkMemory: ((changes: number) => void) | null = null;

  constructor(draft: Draft, tracksGrowth: boolean) {
    this.draft = draft;
    this.undoSteps = draft.overlays.size + draft.leaves.size === 0 ? null : [];
    this.growth = tracksGrowth ? { inserted: [], removed: [] } : null;
  }

  /** What the function gets for an entry of a container. */
  wrap(entry: unknown, parent: object | null, key: unknown): unknown {
    if (typeof entry !== "object" || entry === null) return entry;
    let value = entry;
    if (this.draft.overlays.size > 0 && entry instanceof Change) {
      const isOwn = entry.owner === this && entry.stored === null;
      if (isOwn || typeof entry.value !== "object" || entry.value === null) return entry.value;
      ({ value } = entry as { readonly value: object });
    }
    this.checkOpen();
    let handle = this.handles.get(value);
    if (handle !== undefined) return handle;
    if (this.handles.size < eagerViewsMax || isLeaf(value) || needsRealCollection(value)) {
      const view = new View(this, value, null);
      this.views.set(value, view);
      ({ handle } = view);
    } else handle = new Proxy(value, (this.scanHandler ??= scanHandlerOf(this)));
    this.handles.add(value, handle);
    this.origins?.push(parent, key, this.changes.length);
    // Only now, because a collection may contain itself.
    if (needsRealCollection(value)) {
      (this.collections ??= []).push(handle as Set<unknown>);
      copyEntries(handle as Set<unknown>);
    }
    return handle;
  }

  /** The view of an object of the state; undefined if the function has not seen it, or has created it. */
  viewOf(target: object): View | undefined {
    let view = this.views.get(target);
    const handle = view === undefined ? this.handles.get(target) : undefined;
    if (handle !== undefined) this.views.set(target, (view = new View(this, target, handle)));
    return view;
  }

  /** Reverses {@link wrap}. */
  viewBehind(value: unknown): View | undefined {
    if (typeof value !== "object" || value === null) return undefined;
    Reflect.isExtensible(value);
    const view = probed ?? (this.collections && (handlerBehind(value) as View | undefined));
    probed = null;
    return view?.handle === value && view.journal === this ? view : this.leaves?.get(value as Leaf);
  }

  record(change: Change<View>, undo: Undo): void {
    this.changes.push(change);
    this.undoSteps?.push(undo);
    if (this.changes.length % changesPerCheck === 0) this.checkMemory?.(this.changes.length);
  }

  /** Notes an entry that has left its container. */
  readonly retire = (entry: unknown): void => {
    if (entry instanceof Change && entry.owner === this) entry.isDead = true;
    this.growth?.removed.push(valueOf(entry));
  };

  /** Call it when the function has returned, and before the journal is closed to it. @throws TypeError */
  checkClasses(): void {
    if (probe?.isSpoiled === true) throw new TypeError(probeMessage);
    this.collections?.forEach(checkCopy);
  }

  close(): void {
    openJournals--;
    this.handles.clear();
  }

  checkOpen(): void {
    if (!this.isOpen)
      throw new TypeError(
        "the state was used after its command or query had returned; return the values that you need",
      );
  }
}

/** `console.log` shows a proxy's target without asking its traps. The object itself would lack the changes, so these stand in for it. */
const inspectable = {
  [Symbol.for("nodejs.util.inspect.custom")](this: object): unknown {
    Reflect.isExtensible(this);
    return probed?.shown();
  },
};
const objectShell = Object.create(inspectable) as object;
const arrayShell = Object.setPrototypeOf([], inspectable) as object;

/** The handler that the proxies without a view share. Their targets are the objects themselves. */
function scanHandlerOf(journal: Journal): ProxyHandler<object> {
  const { overlays } = journal.draft;
  // A closed journal has forgotten its objects, and any view of it rejects their use.
  const viewOf = (target: object): View => journal.viewOf(target) ?? new View(journal, target, null);
  return {
    get(target, key) {
      journal.checkOpen();
      const isUnchanged = overlays.size === 0 || !overlays.has(target);
      const value = isUnchanged ? dataOf(journal.draft, target, key) : absent;
      return value === absent ? viewOf(target).get(target, key) : journal.wrap(value, target, key);
    },
    has: (target, key) => viewOf(target).has(target, key),
    ownKeys: (target) => viewOf(target).ownKeys(),
    getOwnPropertyDescriptor: (target, key) => viewOf(target).getOwnPropertyDescriptor(target, key),
    set: (target, key, value) => viewOf(target).set(target, key, value),
    deleteProperty: (target, key) => viewOf(target).deleteProperty(target, key),
    isExtensible: (target) => viewOf(target).isExtensible(),
    defineProperty: (target) => viewOf(target).defineProperty(),
    setPrototypeOf: (target) => viewOf(target).setPrototypeOf(),
    preventExtensions: (target) => viewOf(target).preventExtensions(),
  };
}

/** Most reads are of data. Besides `__proto__` and `size`, the prototypes have only functions under string keys. */
function dataOf(draft: Draft, target: object, key: string | symbol): unknown {
  if (typeof key !== "string" || key === "__proto__") return absent;
  const value = (target as Record<string, unknown>)[key];
  return typeof value === "function" || (value === undefined && draft.checkMissing !== null) ? absent : value;
}

/** One object of the state, as one function sees it. */
export class View implements ProxyHandler<object> {
  readonly journal: Journal;
  readonly target: object;
  /** The function's proxy or collection, or its copy of a date or bytes. */
  readonly handle: object;
  /** For `change-record.ts`. */
  slot = -1;
  /** For `effect-checksum.ts`. */
  pathSum: number | null = null;
  orderSum = 0;
  private overlay: KeyedOverlay | ArrayOverlay | undefined;

  constructor(journal: Journal, target: object, handle: object | null) {
    const { overlays, leaves } = journal.draft;
    this.journal = journal;
    this.target = target;
    this.overlay = overlays.size === 0 ? undefined : overlays.get(target);
    if (handle !== null) this.handle = handle;
    else if (isLeaf(target)) {
      const copy = copyLeaf(leaves.get(target) ?? target);
      (journal.leaves ??= new Map()).set(copy, this);
      this.handle = copy;
    } else if (needsRealCollection(target)) this.handle = collectionHandle(target, this);
    else this.handle = new Proxy(Array.isArray(target) ? arrayShell : objectShell, this);
  }

  /** A shallow copy for `console.log`. */
  shown(): unknown {
    const { target, handle } = this;
    if (!this.journal.isOpen || (this.overlay === undefined && this.journal.draft.overlays.size === 0))
      return target;
    if (target instanceof Map) return new Map(handle as typeof target);
    if (target instanceof Set) return new Set(handle as typeof target);
    return Array.isArray(handle) ? handle.slice() : { ...handle };
  }

  // --- the proxy's traps

  get(_: object, key: string | symbol): unknown {
    const { target, journal, overlay } = this;
    journal.checkOpen();
    const value = overlay === undefined ? dataOf(journal.draft, target, key) : absent;
    if (value !== absent) return journal.wrap(value, target, key);
    if (isCollection(target)) return this.memberOfCollection(key);
    const entry = this.property(key);
    if (entry !== absent) return journal.wrap(entry, this.target, key);
    if (Array.isArray(target) && (key === "shift" || key === "unshift" || key === "splice"))
      return (...args: unknown[]) => this.moveElements(key, args);
    journal.draft.checkMissing?.(journal.draft, target, key);
    const prototype = Reflect.getPrototypeOf(target);
    // A key from a command's input must not lead to Object.prototype.
    return key === "__proto__" || prototype === null ? undefined : Reflect.get(prototype, key);
  }

  has(_: object, key: string | symbol): boolean {
    const prototype = Reflect.getPrototypeOf(this.target);
    return this.property(key) !== absent || (prototype !== null && key in prototype);
  }

  ownKeys(): (string | symbol)[] {
    const { target, overlay } = this;
    this.journal.checkOpen();
    if (overlay === undefined || isCollection(target)) return Reflect.ownKeys(target);
    return overlay instanceof ArrayOverlay
      ? Reflect.ownKeys(overlay.contents().values)
      : (overlay.listKeys() as string[]);
  }

  getOwnPropertyDescriptor(_: object, key: string | symbol): PropertyDescriptor | undefined {
    this.journal.checkOpen();
    const entry = this.property(key);
    if (entry === absent) return undefined;
    const isData = key !== "length" || !Array.isArray(this.target);
    return {
      value: this.journal.wrap(entry, this.target, key),
      writable: true,
      enumerable: isData,
      configurable: isData,
    };
  }

  getPrototypeOf(): object | null {
    return Reflect.getPrototypeOf(this.target);
  }

  set(_: object, key: string | symbol, value: unknown): boolean {
    const { target } = this;
    this.journal.checkOpen();
    if (typeof key === "symbol") throw new UnsupportedValueError("a key in the state", "a symbol");
    if (Array.isArray(target) && key === "length") this.setLength(Number(value));
    else if (isCollection(target) || (Array.isArray(target) && !isIndex(key)))
      throw new UnsupportedValueError(
        `the state at …${describeKey(key)}`,
        "a property of an array, Map or Set",
      );
    else this.put(Array.isArray(target) ? Number(key) : key, value);
    return true;
  }

  deleteProperty(_: object, key: string | symbol): boolean {
    const { journal } = this;
    journal.checkOpen();
    const before = this.property(key);
    if (before === absent) return true;
    if (!Array.isArray(this.target)) return this.delete(key);
    if (key === "length") return false;
    // The hole must be filled or cut off later, so only that is a change.
    const undo = this.array().set(Number(key), absent, before);
    journal.undoSteps?.push(undo);
    journal.retire(before);
    this.noteHoles();
    return true;
  }

  isExtensible(): boolean {
    // oxlint-disable-next-line typescript/no-this-alias -- see `probed`
    probed = this;
    return true;
  }

  defineProperty(): boolean {
    return rejectOperation("Object.defineProperty");
  }

  setPrototypeOf(): boolean {
    return rejectOperation("Object.setPrototypeOf");
  }

  preventExtensions(): boolean {
    return rejectOperation("Object.freeze or Object.seal");
  }

  // --- all containers

  private get isReal(): boolean {
    return this.journal.collections !== null && handlerBehind(this.handle) !== undefined;
  }

  /** An own property: a value, a cell, or `absent`. */
  private property(key: string | symbol): unknown {
    const { target, overlay } = this;
    if (typeof key === "symbol" || isCollection(target)) return absent;
    if (!(overlay instanceof ArrayOverlay)) return this.entry(key);
    if (key === "length") return overlay.length;
    return isIndex(key) ? overlay.get(Number(key)) : absent;
  }

  private entry(key: unknown): unknown {
    return this.overlay === undefined ? entryOf(this.target, key) : this.overlay.get(key as number);
  }

  private put(key: unknown, given: unknown): void {
    const { journal, target } = this;
    journal.checkOpen();
    if (!isPrimitive(key)) throw keyError("a Map or Set in the state");
    const stored = journal.viewBehind(given) ?? null;
    const value = stored?.target ?? given;
    const before = this.entry(key);
    if (this.isReal) callBuiltIn(this.handle, "set", key, given);
    journal.growth?.inserted.push(value);
    if (Object.is(valueOf(before), value) && before !== absent)
      return void journal.growth?.removed.push(value);
    if (before instanceof Change && before.owner === journal && isPrimitive(value)) {
      // A loop that counts makes one change.
      journal.growth?.removed.push(before.value);
      [before.value, before.stored] = [value, null];
      return;
    }
    const change = new Change<View>(journal, this, ChangeKind.set, key, value);
    change.stored = stored;
    change.isInsertion = before === absent;
    if (before !== absent) journal.retire(before);
    if (Array.isArray(target)) {
      journal.record(change, this.array().set(key as number, change, before));
      return this.noteHoles();
    }
    if (before === absent) journal.growth?.inserted.push(key);
    journal.record(change, this.keyed().set(key, change, before));
  }

  private delete(key: unknown): boolean {
    const { journal } = this;
    journal.checkOpen();
    const before = this.entry(key);
    if (before === absent) return false;
    if (this.isReal) callBuiltIn(this.handle, "delete", key);
    journal.retire(before);
    journal.growth?.removed.push(key);
    journal.record(new Change(journal, this, ChangeKind.delete, key), this.keyed().delete(key));
    return true;
  }

  private keyed(): KeyedOverlay {
    return (this.overlay ?? this.cover(new KeyedOverlay(this.target))) as KeyedOverlay;
  }

  private array(): ArrayOverlay {
    return (this.overlay ?? this.cover(new ArrayOverlay(this.target as unknown[]))) as ArrayOverlay;
  }

  private cover(overlay: KeyedOverlay | ArrayOverlay): KeyedOverlay | ArrayOverlay {
    this.journal.draft.overlays.set(this.target, overlay);
    return (this.overlay = overlay);
  }

  // --- arrays

  private setLength(length: number): void {
    const { journal } = this;
    const array = this.array();
    if (length >>> 0 !== length) throw new RangeError("Invalid array length");
    if (length === array.length) return;
    journal.record(
      new Change(journal, this, ChangeKind.length, length),
      length > array.length
        ? array.extend(length)
        : array.remove(length, array.length - length, journal.retire),
    );
    this.noteHoles();
  }

  /** On the proxy, these methods would make a change for every element that moves. */
  private moveElements(name: "shift" | "unshift" | "splice", args: readonly unknown[]): unknown {
    const { journal } = this;
    journal.checkOpen();
    const array = this.array();
    const given = name === "splice" ? args : name === "shift" ? [0, 1] : [0, 0, ...args];
    const [from, wanted] = [Math.trunc(Number(given[0])) || 0, Math.trunc(Number(given[1])) || 0];
    const start = from < 0 ? Math.max(0, array.length + from) : Math.min(from, array.length);
    const count = Math.min(given.length === 1 ? array.length : Math.max(0, wanted), array.length - start);
    const items = given.slice(2);
    const removed = Array.from({ length: count }, (_, at) => this.get(objectShell, String(start + at)));
    const [end, excess] = [start + Math.min(count, items.length), Math.abs(count - items.length)];
    if (count > items.length)
      journal.record(
        new Change(journal, this, ChangeKind.remove, end, excess),
        array.remove(end, excess, journal.retire),
      );
    else if (count < items.length) {
      journal.record(new Change(journal, this, ChangeKind.insert, end, excess), array.insert(end, excess));
      for (let at = 0; at < excess; at++) journal.growth?.inserted.push(undefined);
    }
    for (const [at, item] of items.entries()) this.put(start + at, item);
    return name === "splice" ? removed : name === "shift" ? removed[0] : array.length;
  }

  private noteHoles(): void {
    const array = this.array();
    if (array.holes > 0) (this.journal.holed ??= new Set()).add(array);
  }

  // --- maps and sets, whose own methods do not work on a proxy

  private memberOfCollection(name: string | symbol): unknown {
    const { target, handle } = this;
    switch (name) {
      case "size":
        return this.overlay === undefined ? (target as Set<unknown>).size : this.keyed().size;
      case "has":
        return (key: unknown) => this.entry(key) !== absent;
      case "delete":
        return (key: unknown) => this.delete(key);
      case "clear":
        return () => this.clear();
      case "keys":
        return () => this.iterate("keys");
      case "values":
        return () => this.iterate("values");
      case "entries":
        return () => this.iterate("entries");
      case Symbol.iterator:
        return this.memberOfCollection(target instanceof Map ? "entries" : "values");
      case "forEach":
        return (visit: (value: unknown, key: unknown, whole: object) => void, self: unknown) => {
          for (const [key, value] of this.iterate("entries") as Iterable<[unknown, unknown]>)
            visit.call(self, value, key, handle);
        };
      case Symbol.toStringTag:
      case "constructor":
        if (probe === null) rejectDeepComparison();
        else if (!this.isReal) {
          probe.asked.add(target);
          probe.isSpoiled = true;
          throw new TypeError(probeMessage);
        }
        return Reflect.get(target, name);
      case "__proto__":
        return undefined;
      default:
        return target instanceof Map ? this.memberOfMap(name) : this.memberOfSet(name);
    }
  }

  private memberOfMap(name: string | symbol): unknown {
    switch (name) {
      case "get":
        return (key: unknown) => this.valueAt(key);
      case "set":
        return (key: unknown, value: unknown) => {
          this.put(key, value);
          return this.handle;
        };
      case "getOrInsert":
      case "getOrInsertComputed":
        return (key: unknown, value: unknown) => {
          if (this.entry(key) === absent)
            this.put(key, name === "getOrInsert" ? value : (value as (key: unknown) => unknown)(key));
          return this.valueAt(key);
        };
      default:
        return Reflect.get(this.target, name);
    }
  }

  private memberOfSet(name: string | symbol): unknown {
    if (name === "add")
      return (key: unknown) => {
        this.put(key, undefined);
        return this.handle;
      };
    const member: unknown = Reflect.get(this.target, name);
    if (typeof member !== "function" || !Object.hasOwn(Set.prototype, name)) return member;
    // The other methods only read, and the elements are primitives.
    return (...args: unknown[]): unknown =>
      Reflect.apply(member, this.keyed().isChanged ? new Set(this.keyed().keys()) : this.target, args);
  }

  private valueAt(key: unknown): unknown {
    if (this.target instanceof Set) return key;
    const entry = this.entry(key);
    return entry === absent ? undefined : this.journal.wrap(entry, this.target, key);
  }

  /** Like the iterator of a map, and unlike a generator, the result can be used further after a loop has left it. */
  private iterate(kind: "keys" | "values" | "entries"): object {
    const { target, journal } = this;
    const isMap = target instanceof Map;
    // The collection's own iterators are several times as fast, and serve until its first change.
    const [ownKeys, ownValues] = [(target as Set<unknown>).keys(), (target as Set<unknown>).values()];
    let count = 0;
    let keys: Iterator<unknown, undefined> | null = null;
    const iterator = Object.create(iteratorPrototype) as Iterator<unknown>;
    iterator.next = () => {
      if (keys === null && this.overlay !== undefined) keys = this.keyed().keys(count);
      const { done, value: key } = (keys ?? ownKeys).next();
      if (done === true) {
        keys = [].values();
        return { done, value: undefined };
      }
      count++;
      if (kind === "keys") return { done: false, value: key };
      const value =
        keys === null && isMap ? journal.wrap(ownValues.next().value, this.target, key) : this.valueAt(key);
      return { done: false, value: kind === "values" ? value : [key, value] };
    };
    return iterator;
  }

  private clear(): void {
    const { journal } = this;
    journal.checkOpen();
    const keyed = this.keyed();
    if (keyed.size === 0) return;
    if (this.isReal) callBuiltIn(this.handle, "clear");
    if (journal.growth !== null)
      for (const key of keyed.keys()) journal.growth.removed.push(key, valueOf(keyed.get(key)));
    const undo = keyed.clear((cell) => (cell.isDead ||= cell.owner === journal));
    journal.record(new Change(journal, this, ChangeKind.clear, null), undo);
  }
}

const iteratorPrototype = Reflect.getPrototypeOf(Reflect.getPrototypeOf([].values()) as object);

/** The command that is running: the collections whose class it has asked for, and whether this run must be repeated. */
let probe: { readonly asked: Set<object>; isSpoiled: boolean } | null = null;
const probeMessage = "the command runs again, because it needs the class of a Map or Set";
/** A larger collection is copied only if the command has asked for its own class. */
const smallCollectionMax = 1024;

/**
 * Runs a command, whose outcome must not depend on a stack trace. If it asks a Map or Set for its class, as Node's deep comparisons do,
 * that run fails, and `again` runs it with those of `collection-handle.ts`.
 */
export function withClasses<Result>(first: () => Result, again: () => Result): Result {
  const outer = probe;
  const asked = new Set<object>();
  try {
    for (let run = first; ; run = again) {
      const own = (probe = { asked, isSpoiled: false });
      const result = run();
      if (!own.isSpoiled) return result;
    }
  } finally {
    probe = outer;
  }
}

function needsRealCollection(value: object): boolean {
  if (probe === null || probe.asked.size === 0 || !isCollection(value)) return false;
  return value.size <= smallCollectionMax || probe.asked.has(value);
}

let allowsDeepComparison = false;

/** Migration: runs a command that was proposed by release 0.6.0, whose outcome must not change in a replay. */
export function withoutStackCheck<Result>(work: () => Result): Result {
  allowsDeepComparison = true;
  try {
    return work();
  } finally {
    allowsDeepComparison = false;
  }
}

/**
 * For queries, and the commands of 0.7.0. Node's deep comparisons see no entries behind a proxy, and read the tag or the constructor first.
 * So do libraries that work, which only the stack tells apart.
 */
function rejectDeepComparison(): void {
  if (allowsDeepComparison) return;
  const limit: unknown = Reflect.get(Error, "stackTraceLimit");
  Reflect.set(Error, "stackTraceLimit", 6);
  const { stack } = new Error("");
  Reflect.set(Error, "stackTraceLimit", limit);
  if (String(stack).includes("node:internal/util/comparisons"))
    throw new TypeError(
      "isDeepStrictEqual and assert cannot see the entries of a Map or Set in the state; compare copies, such as new Map(state.prices)",
    );
}

function isIndex(key: string): boolean {
  const index = Number(key) >>> 0;
  return String(index) === key && index !== 0xffff_ffff;
}

function rejectOperation(operation: string): never {
  throw new TypeError(
    `${operation} cannot be used on a machine's state, because a snapshot would not keep its effect`,
  );
}
