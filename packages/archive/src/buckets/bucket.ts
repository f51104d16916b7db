/**
 * The Bucket seam: named objects with conditional writes. The testkit has the contract of every implementation.
 */

/** The shortest time without traffic after which a request fails. */
export const silenceMsMin = 2000;

/** An object, and the tag that identifies its content in a condition. */
export type StoredObject = { readonly bytes: Uint8Array; readonly etag: string };

/** Keys are `NAME` or `FOLDER/NAME`. Every method may throw ArchiveError; a write that throws may still take effect later. */
export type Bucket = {
  /** The location, for messages. */
  readonly name: string;
  /** Null if there is no such object. */
  get(key: string): Promise<StoredObject | null>;
  /**
   * Stores an object atomically and durably, and returns its tag. With `expected`, only if the object has that tag or, for null, does
   * not exist; otherwise nothing changes and the result is null.
   */
  put(key: string, bytes: Uint8Array, expected?: string | null): Promise<string | null>;
  /** The keys in a folder, in ascending order. It may leave out those up to the key `after`, to save requests. */
  list(folder: string, after?: string): Promise<readonly string[]>;
  /** Does nothing if there is no such object. */
  delete(key: string): Promise<void>;
  /** Makes small requests fail after this many milliseconds without traffic, including those in progress, until one has failed. @internal */
  limitSilence(silenceMs: number): void;
};
