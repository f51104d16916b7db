/**
 * Runs a command or a query on a typed machine's state, atomically and at a cost that depends only on what it touches.
 *
 * The function gets the state behind proxies, which write through and record how to undo each change. Objects that it adds are its own
 * until it returns. They are then replaced by copies, which rejects what a snapshot could not hold, and leaves no reference from the
 * state to anything outside it.
 */

import { insideCommand } from "./command-scope.ts";
import type { Changes } from "./growth.ts";
import { type BeforeChange, getEntry, keysOf, setEntry, UndoLog } from "./undo-log.ts";
import {
  copyValue,
  copyValues,
  describeKey,
  isLeaf,
  isPrimitive,
  keyError,
  type NamedValue,
  UnsupportedValueError,
} from "./value-codec.ts";
import { ViewTable } from "./view-table.ts";

/** Returns a copy of the result of `command`. If it throws or leaves an unsupported value, or if `check` throws, the state is unchanged. */
export function runCommand<Result>(
  state: object,
  command: (state: never) => Result,
  beforeChange: BeforeChange,
  check?: (changes: Changes) => void,
): Result {
  const transaction = new Transaction(beforeChange);
  try {
    const result = insideCommand(() => transaction.run(state, command));
    transaction.commit();
    check?.(transaction.changes());
    return result;
  } catch (error) {
    transaction.undo();
    throw error;
  } finally {
    transaction.close();
  }
}

/** Returns a copy of the result of `query`. Whatever it changes, for example by sorting an array, is undone. */
export function runQuery<Result>(state: object, query: (state: never) => Result): Result {
  const transaction = new Transaction(() => undefined);
  try {
    return transaction.run(state, query);
  } finally {
    transaction.close();
    transaction.undo();
  }
}

/** Larger changes of an array go through its proxy, because the number of a call's arguments is limited. */
const splicedMax = 1000;
/** A move through the proxy costs about as much as this many steps of the search for pending places and gaps. */
const stepsPerMove = 16;

type AnyMap = Map<unknown, unknown>;

class Transaction implements ProxyHandler<object> {
  private readonly log: UndoLog;
  /** What the function got for each object of the state: a proxy, or the date or bytes themselves. */
  private readonly views = new ViewTable();
  /** See {@link targetOf}. */
  private probed: object | null = null;
  /** The values that the function has put into the state, and where. */
  private readonly added = new Set<unknown>();
  private readonly places: [container: object, key: unknown][] = [];
  /** Index ranges `[lo, hi)` that may have become holes. */
  private readonly gaps: (readonly [array: unknown[], lo: number, hi: number])[] = [];
  private isOpen = true;

  constructor(beforeChange: BeforeChange) {
    this.log = new UndoLog(beforeChange);
  }

  run<Result>(state: object, work: (state: never) => Result): Result {
    let result: Result;
    try {
      result = work(this.wrap(state) as never);
    } finally {
      this.isOpen = false;
    }
    if (result instanceof Promise) {
      // Its own failure must not end the process as an unhandled rejection.
      result.catch(() => undefined);
      throw new TypeError(
        "the result is an instance of Promise, but commands and queries must be synchronous",
      );
    }
    return copyValue("the result", result, { unwrap: this.unwrap });
  }

  /** @throws UnsupportedValueError */
  commit(): void {
    for (const [array, lo, hi] of this.gaps)
      for (let at = lo; at < Math.min(hi, array.length); at++)
        if (!(at in array)) throw new UnsupportedValueError(`the state at …[${at}]`, "a hole in an array");
    const places = this.places.filter(([container, key]) => this.added.has(getEntry(container, key)));
    if (places.length === 0) return;
    const values = places.map(
      ([container, key]): NamedValue => [`the state at …${describeKey(key)}`, getEntry(container, key)],
    );
    const copies = copyValues(values, { unwrap: this.unwrap, keeps: this.isOld });
    for (const [at, [container, key]] of places.entries()) setEntry(container, key, copies[at]);
  }

  changes(): Changes {
    const { inserted, removed } = this.log;
    return { inserted, removed, unwrap: this.unwrap, isOld: this.isOld };
  }

  undo(): void {
    this.log.undo();
  }

  close(): void {
    this.views.close();
  }

  // --- the proxies' traps

  get(target: object, key: string | symbol, proxy: object): unknown {
    this.checkOpen();
    // Most reads are of data. Besides `__proto__` and `size`, the prototypes have only functions under string keys.
    if (typeof key === "string" && key !== "__proto__") {
      const value = (target as Record<string, unknown>)[key];
      if (typeof value !== "function") return this.wrap(value);
    }
    if (
      (key === Symbol.toStringTag || key === "constructor") &&
      (target instanceof Map || target instanceof Set)
    )
      rejectDeepComparison();
    if (target instanceof Map) return this.memberOfMap(target, key, proxy);
    if (target instanceof Set) return this.memberOfSet(target, key, proxy);
    if (Object.hasOwn(target, key)) return this.wrap(Reflect.get(target, key));
    if (Array.isArray(target) && (key === "shift" || key === "unshift" || key === "splice"))
      return (...args: unknown[]) => this.moveElements(target, key, args, proxy);
    // A key from a command's input must not lead to Object.prototype.
    return key === "__proto__" ? undefined : Reflect.get(target, key);
  }

  getOwnPropertyDescriptor(target: object, key: string | symbol): PropertyDescriptor | undefined {
    this.checkOpen();
    const descriptor = Reflect.getOwnPropertyDescriptor(target, key);
    if (descriptor !== undefined) descriptor.value = this.wrap(descriptor.value);
    return descriptor;
  }

  set(target: object, key: string | symbol, value: unknown): boolean {
    this.checkOpen();
    if (typeof key === "symbol") throw new UnsupportedValueError("a key in the state", "a symbol");
    if (Array.isArray(target) && key === "length") {
      if (Number(value) > target.length) this.gaps.push([target, target.length, Number(value)]);
      this.log.setLength(target, Number(value));
      return true;
    }
    if (target instanceof Map || target instanceof Set || (Array.isArray(target) && !isIndex(key)))
      throw new UnsupportedValueError(
        `the state at …${describeKey(key)}`,
        "a property of an array, Map or Set",
      );
    if (Array.isArray(target) && Number(key) > target.length)
      this.gaps.push([target, target.length, Number(key)]);
    this.put(target, key, value);
    return true;
  }

  deleteProperty(target: object, key: string | symbol): boolean {
    this.checkOpen();
    if (target instanceof Map || target instanceof Set || !Object.hasOwn(target, key)) return true;
    if (Array.isArray(target)) {
      if (key === "length") return false;
      this.gaps.push([target, Number(key), Number(key) + 1]);
    }
    return this.log.delete(target, key);
  }

  isExtensible(target: object): boolean {
    this.probed = target;
    return Reflect.isExtensible(target);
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

  // --- arrays

  /** Runs a method on the array itself. On the proxy, it would record a change for every element that moves. */
  private moveElements(
    array: unknown[],
    name: "shift" | "unshift" | "splice",
    args: unknown[],
    proxy: object,
  ): unknown {
    this.checkOpen();
    const [from, count, ...items] = { shift: [0, 1], unshift: [0, 0, ...args], splice: args }[name] as [
      number,
      number,
      ...unknown[],
    ];
    const isPlain =
      Number.isInteger(from) && Number.isInteger(count) && Math.max(count, items.length) <= splicedMax;
    const start = !isPlain ? 0 : from < 0 ? Math.max(0, array.length + from) : Math.min(from, array.length);
    const moves = isPlain && count !== items.length ? array.length - start : 0;
    const mayHaveHoles = (): boolean =>
      this.gaps.some(([other, lo, hi]) => other === array && lo < Math.min(hi, array.length));
    if (stepsPerMove * moves <= this.places.length + this.gaps.length || mayHaveHoles())
      return Reflect.apply(array[name], proxy, args);
    const removed = this.log.splice(array, start, count, items.length).map((value) => this.wrap(value));
    for (const place of this.places)
      if (place[0] === array && Number(place[1]) >= start + removed.length)
        place[1] = String(Number(place[1]) + items.length - removed.length);
    for (const [offset, item] of items.entries()) this.put(array, String(start + offset), item);
    return { shift: removed[0], unshift: array.length, splice: removed }[name];
  }

  // --- maps and sets, whose own methods do not work on a proxy

  private memberOfMap(map: AnyMap, name: string | symbol, proxy: object): unknown {
    switch (name) {
      case "get":
        return (key: unknown) => this.wrap(map.get(key));
      case "set":
        return (key: unknown, value: unknown) => {
          this.put(map, key, value);
          return proxy;
        };
      case "getOrInsert":
      case "getOrInsertComputed":
        return (key: unknown, value: unknown) => {
          if (!map.has(key))
            this.put(map, key, name === "getOrInsert" ? value : (value as (key: unknown) => unknown)(key));
          return this.wrap(map.get(key));
        };
      case "values":
        return () => this.valuesOf(map);
      case "entries":
      case Symbol.iterator:
        return () => this.entriesOf(map);
      case "has":
      case "keys":
        return map[name].bind(map);
      default:
        return this.memberOfCollection(map, name, proxy);
    }
  }

  private memberOfSet(set: Set<unknown>, name: string | symbol, proxy: object): unknown {
    if (name === "add") {
      return (key: unknown) => {
        this.put(set, key, undefined);
        return proxy;
      };
    }
    const member = this.memberOfCollection(set, name, proxy);
    // The elements are primitives, so the methods that only read can run on the set itself.
    const isOwnMethod = name !== "constructor" && Object.hasOwn(Set.prototype, name);
    return isOwnMethod && typeof member === "function" ? member.bind(set) : member;
  }

  private memberOfCollection(
    collection: AnyMap | Set<unknown>,
    name: string | symbol,
    proxy: object,
  ): unknown {
    const remove = (key: unknown): boolean => {
      this.checkOpen();
      return this.log.delete(collection, key);
    };
    switch (name) {
      case "delete":
        return remove;
      case "clear":
        return () => {
          for (const key of keysOf(collection)) remove(key);
        };
      case "forEach":
        return (visit: (value: unknown, key: unknown, whole: object) => void, self: unknown) => {
          for (const [key, value] of collection.entries()) visit.call(self, this.wrap(value), key, proxy);
        };
      default:
        return Reflect.get(collection, name);
    }
  }

  private *valuesOf(map: AnyMap): Generator {
    for (const value of map.values()) yield this.wrap(value);
  }

  private *entriesOf(map: AnyMap): Generator {
    for (const [key, value] of map) yield [key, this.wrap(value)];
  }

  // --- values that are read from and written to the state

  private wrap(value: unknown): unknown {
    if (typeof value !== "object" || value === null) return value;
    if (this.places.length > 0 && this.added.has(value)) return value;
    this.checkOpen();
    let view = this.views.get(value);
    if (view !== undefined) return view;
    if (isLeaf(value)) {
      this.log.keep(value);
      view = value;
    } else {
      view = new Proxy(value, this);
    }
    this.views.add(value, view);
    return view;
  }

  /** The object of the state that a value is the view of. A proxy reveals it through a trap, which saves a table of all proxies. */
  private targetOf(value: unknown): object | undefined {
    if (typeof value !== "object" || value === null) return undefined;
    this.probed = value;
    Reflect.isExtensible(value);
    return this.views.get(this.probed) === value ? this.probed : undefined;
  }

  private readonly unwrap = (value: object): object => this.targetOf(value) ?? value;

  private readonly isOld = (value: object): boolean => this.views.get(value) !== undefined;

  private put(container: object, key: unknown, value: unknown): void {
    this.checkOpen();
    if (!isPrimitive(key)) throw keyError("a Map or Set in the state");
    const existing = this.targetOf(value);
    if (existing === undefined && !isPrimitive(value)) {
      this.added.add(value);
      this.places.push([container, key]);
    }
    this.log.set(container, key, existing ?? value);
  }

  private checkOpen(): void {
    if (!this.isOpen)
      throw new TypeError(
        "the state was used after its command or query had returned; return the values that you need",
      );
  }
}

let allowsDeepComparison = false;

/** Migration: runs a command that was proposed by release 0.6.0, whose outcome must not change in a replay. */
export function withFormerComparison<Result>(work: () => Result): Result {
  allowsDeepComparison = true;
  try {
    return work();
  } finally {
    allowsDeepComparison = false;
  }
}

/**
 * Node's deep comparisons do not see the entries behind a proxy, and no trap can show them. They read the tag or the constructor first. So do libraries that
 * work, such as lodash, which only the stack tells apart.
 */
function rejectDeepComparison(): void {
  if (allowsDeepComparison) return;
  const limit: unknown = Reflect.get(Error, "stackTraceLimit");
  Reflect.set(Error, "stackTraceLimit", 5);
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
