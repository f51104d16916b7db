/**
 * Runs an offline tool in this process, and imitates its death: from that moment every disk operation fails, so the tool cannot clean up
 * and its files stay as a killed process would leave them.
 */

import type { StoreHost } from "@quorate/store-member/node";

/** Methods that change nothing on the disk. */
const harmlessMethods: ReadonlySet<PropertyKey> = new Set(["close", "readSync", "freeBytes"]);

/** Resolves to null if the tool had not finished after `killAfterMs`. */
export async function runKillable<Result>(
  host: StoreHost,
  tool: (host: StoreHost) => Promise<Result>,
  killAfterMs = Number.POSITIVE_INFINITY,
): Promise<{ readonly result: Result } | null> {
  const killAtMs = host.clock.now() + killAfterMs;
  const isKilled = (): boolean => host.clock.now() >= killAtMs;
  const disk = failing(host.disk, isKilled);
  const open: typeof disk.open = async (path, mode) => failing(await disk.open(path, mode), isKilled);
  const killable = new Proxy(disk, {
    get: (_, name): unknown => (name === "open" ? open : Reflect.get(disk, name)),
  });
  try {
    const result = await tool({ ...host, disk: killable });
    return isKilled() ? null : { result };
  } catch (error) {
    if (isKilled()) return null;
    throw error;
  }
}

function failing<Target extends object>(target: Target, isKilled: () => boolean): Target {
  return new Proxy(target, {
    get(_, name) {
      const value: unknown = Reflect.get(target, name);
      if (typeof value !== "function") return value;
      return (...args: readonly unknown[]): unknown =>
        isKilled() && !harmlessMethods.has(name)
          ? Promise.reject(new Error("the tool was killed"))
          : Reflect.apply(value, target, args);
    },
  });
}
