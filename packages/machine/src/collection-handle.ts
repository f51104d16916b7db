/**
 * What a command gets for a Map or Set of the state once it has asked for the class of one.
 * Node's deep comparisons take no proxy for a collection, and would ignore
 * its entries. So this is a real one, whose prototype passes every read and write of a property to the handler of a proxy.
 *
 * Its only own entry leads to that handler. The entry is a function, so that `structuredClone` fails and does not return an empty copy.
 */

type Handler = Required<Pick<ProxyHandler<object>, "get" | "set">> & { shown(): unknown };

const inspectKey = Symbol.for("nodejs.util.inspect.custom");

function show(this: object): unknown {
  return handlerBehind(this)?.shown();
}

function prototypeFor(own: object): object {
  return new Proxy(Object.create(own) as object, {
    get(target, key, handle: object): unknown {
      const handler = handlerBehind(handle);
      if (handler === undefined) return Reflect.get(target, key);
      return key === inspectKey ? show : handler.get(target, key, handle);
    },
    set: (target, key, value, handle: object) =>
      handlerBehind(handle)?.set(target, key, value, handle) ?? false,
  });
}

const [mapPrototype, setPrototype] = [prototypeFor(Map.prototype), prototypeFor(Set.prototype)];

export function collectionHandle(target: object, handler: Handler): object {
  const entry = (): Handler => handler;
  return target instanceof Map
    ? (Object.setPrototypeOf(new Map().set(entry, null), mapPrototype) as object)
    : (Object.setPrototypeOf(new Set().add(entry), setPrototype) as object);
}

/** @throws TypeError if a built-in method has changed the handle itself, as `Map.prototype.set.call` does */
export function checkUntouched(handle: object): void {
  if (Reflect.get(handle instanceof Map ? Map.prototype : Set.prototype, "size", handle) !== 1)
    throw new TypeError("call the methods of a Map or Set in the state on it, and not through its class");
}

/** Reverses {@link collectionHandle}; undefined for any other object. */
export function handlerBehind(value: object): Handler | undefined {
  const prototype = Reflect.getPrototypeOf(value);
  if (prototype !== mapPrototype && prototype !== setPrototype) return undefined;
  const keys = (prototype === mapPrototype ? Map : Set).prototype.keys.call(value as never);
  return (keys.next().value as () => Handler)();
}
