/**
 * What a command gets for a Map or Set of the state once it has asked for the class of one. Node's deep comparisons take no proxy for a
 * collection, and would ignore its entries. So this is a real one, whose prototype passes every read and write of a property to the
 * handler of a proxy. It also has a copy of the entries, which built-in methods read when they are called through their class.
 */

type Handler = Required<Pick<ProxyHandler<object>, "get" | "set">> & { shown(): unknown };
type Collection = Map<unknown, unknown> | Set<unknown>;

const inspectKey = Symbol.for("nodejs.util.inspect.custom");
const handlers = new WeakMap<object, Handler>();

function show(this: object): unknown {
  return handlers.get(this)?.shown();
}

function prototypeFor(own: object): object {
  return new Proxy(Object.create(own) as object, {
    get(target, key, handle: object): unknown {
      const handler = handlers.get(handle);
      if (handler === undefined) return Reflect.get(target, key);
      return key === inspectKey ? show : handler.get(target, key, handle);
    },
    set: (target, key, value, handle: object) =>
      handlers.get(handle)?.set(target, key, value, handle) ?? false,
  });
}

const [mapPrototype, setPrototype] = [prototypeFor(Map.prototype), prototypeFor(Set.prototype)];

/** Its copy is empty until {@link copyEntries}. */
export function collectionHandle(target: object, handler: Handler): Collection {
  const handle = target instanceof Map ? new Map() : new Set();
  handlers.set(handle, handler);
  return Object.setPrototypeOf(handle, target instanceof Map ? mapPrototype : setPrototype) as Collection;
}

/** Reverses {@link collectionHandle}; undefined for any other object. */
export function handlerBehind(value: object): Handler | undefined {
  return handlers.get(value);
}

export function copyEntries(handle: Collection): void {
  for (const [key, value] of handle.entries()) callBuiltIn(handle, "set", key, value);
}

/** Calls a method on a handle's copy. For a Set, `set` adds. */
export function callBuiltIn(
  handle: object,
  name: "set" | "delete" | "clear" | "entries",
  ...args: unknown[]
): unknown {
  const [own, method] =
    handle instanceof Map ? [Map.prototype, name] : [Set.prototype, name === "set" ? "add" : name];
  return Reflect.apply(Reflect.get(own, method) as () => unknown, handle, args);
}

/** @throws TypeError if a built-in method has changed only the copy, as `Map.prototype.set.call` does */
export function checkCopy(handle: Collection): void {
  const [entries, copied] = [
    [...handle.entries()],
    [...(callBuiltIn(handle, "entries") as Iterable<unknown[]>)],
  ];
  const isEqual = entries.every((entry, at) =>
    entry.every((part, side) => Object.is(part, copied[at]?.[side])),
  );
  if (!isEqual || entries.length !== copied.length)
    throw new TypeError("change a Map or Set in the state with its own methods, and not through its class");
}
