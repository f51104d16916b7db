/**
 * The option `keys`: the names of all shards, as this process knows them.
 */

import { ClientError } from "@quorate/etcd-client/error";
import { hashedShards, keyLengthMax, listedKeysMax } from "./shard-layout.ts";

/** A fixed list, or a shared map, whose changes are followed. */
export type KeySource =
  readonly string[] | { keys(): Iterable<string>; onChange(listener: () => unknown): () => void };

/** The plan has all keys, and must fit one request. */
const listBytesMax = 1024 * 1024;
const limits = `${listedKeysMax} keys of 1 to ${keyLengthMax} characters, and 1 MiB`;

export function isKey(key: unknown): key is string {
  return typeof key === "string" && key !== "" && key.length <= keyLengthMax && key.isWellFormed();
}

/** Lists the shards. Of a map beyond the limits, it keeps the keys that have a holder, and reports the others. */
export class KeyList {
  private readonly source: KeySource | undefined;
  private readonly onExcess: (error: ClientError) => void;
  private cached: ReadonlySet<string> | null = null;
  private hasExcess = false;

  /** Throws ClientError `invalid`, `too-large`. */
  constructor(source: KeySource | undefined, onExcess: (error: ClientError) => void) {
    this.source = source;
    this.onExcess = onExcess;
    if (source === undefined || typeof (source as { onChange?: unknown } | null)?.onChange === "function")
      return;
    if (!Array.isArray(source) || !source.every(isKey))
      throw new ClientError(
        "invalid",
        `keys must be a map from await cluster.map(…), or an array of strings of 1 to ${keyLengthMax} characters`,
      );
    this.cached = fit(source);
    if (this.cached.size < new Set(source).size) throw excessError();
  }

  /** Calls the listener after each change of a map. Returns the function that ends this. */
  follow(listener: () => void): () => void {
    const { source } = this;
    if (source === undefined || !("onChange" in source)) return () => undefined;
    return source.onChange(() => {
      this.cached = null;
      listener();
    });
  }

  names(isPlanned: (key: string) => boolean): ReadonlySet<string> {
    const { source } = this;
    if (this.cached !== null) return this.cached;
    if (source === undefined || !("onChange" in source))
      return (this.cached = new Set(Array.from({ length: hashedShards }, (_, at) => String(at))));
    const keys = [...source.keys()];
    this.cached = fit([...keys.filter(isPlanned), ...keys].filter(isKey));
    const hasExcess = this.cached.size < keys.length;
    if (hasExcess && !this.hasExcess) this.onExcess(excessError());
    this.hasExcess = hasExcess;
    return this.cached;
  }
}

function fit(keys: readonly string[]): Set<string> {
  const taken = new Set<string>();
  let bytes = 0;
  for (const key of keys) {
    if (taken.has(key)) continue;
    bytes += Buffer.byteLength(JSON.stringify(key)) + 1;
    if (taken.size === listedKeysMax || bytes > listBytesMax) break;
    taken.add(key);
  }
  return taken;
}

function excessError(): ClientError {
  return new ClientError("too-large", `the option keys may have up to ${limits}; any others get no holder`, {
    remedy: "list groups of keys instead, or omit the option and call each key",
  });
}
