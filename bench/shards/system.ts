/**
 * What the benchmark needs of a system that gives each key one holder.
 */

export type Message = { readonly user: number; readonly text: string };

export type System = {
  /** Runs a method of the key's object at its holder. It counts the message. */
  call(key: string, message: Message): Promise<unknown>;
  /** Yields whenever the key's stream has begun at a holder. Absent if the system has no streams. */
  follow?(key: string): AsyncIterable<unknown>;
  /** The key's present hold, as far as this process knows it. */
  holder(key: string): { readonly fencingToken: number; readonly isLocal: boolean } | null;
  close(): Promise<void>;
};

/** The default of `cluster.shards`. */
export const ttlSeconds = 10;

/** The system's monotonic clock, which all processes share. */
export const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;
