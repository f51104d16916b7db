/**
 * A bucket in memory, for tests and the simulator. Each process gets its own client, whose requests can be delayed or lost.
 */

import { createHash } from "node:crypto";
import { ArchiveError, type Bucket, type StoredObject } from "@quorate/archive";

export type BucketRequest = { readonly method: "get" | "put" | "list" | "delete"; readonly key: string };

/**
 * Carries one request: calls `apply` at the moment when the bucket executes it, if ever, and settles when the client has a response.
 * `apply` may also be called after the result has been rejected, for a request that arrives late.
 */
export type BucketLink = <Value>(request: BucketRequest, apply: () => Value) => Promise<Value>;

/** The error of a request or a response that was lost. */
export function lostRequest(): ArchiveError {
  return new ArchiveError("unreachable", "s3://memory cannot be reached: no response");
}

export class MemoryBucket {
  readonly objects = new Map<string, StoredObject>();
  /** The requests that were executed. */
  readonly counts = { get: 0, put: 0, list: 0, delete: 0 };

  /** Without `link`, requests succeed at once. */
  client(link: BucketLink = async (_request, apply) => apply()): Bucket {
    const { objects, counts } = this;
    const send = <Value>(
      method: BucketRequest["method"],
      key: string,
      execute: () => Value,
    ): Promise<Value> =>
      link({ method, key }, () => {
        counts[method]++;
        return execute();
      });
    return {
      name: "s3://memory",
      get: (key) =>
        send("get", key, () => {
          const stored = objects.get(key);
          return stored === undefined ? null : { bytes: stored.bytes.slice(), etag: stored.etag };
        }),
      put(key, given, expected) {
        const bytes = new Uint8Array(given);
        return send("put", key, () => {
          if (expected !== undefined && (objects.get(key)?.etag ?? null) !== expected) return null;
          // As on S3, equal contents have equal tags.
          const etag = createHash("md5").update(bytes).digest("hex");
          objects.set(key, { bytes, etag });
          return etag;
        });
      },
      list: (folder, after = "") =>
        send("list", folder, () =>
          [...objects.keys()].filter((key) => key.startsWith(`${folder}/`) && key > after).sort(),
        ),
      delete: (key) => send("delete", key, () => void objects.delete(key)),
      limitSilence: () => undefined,
    };
  }
}
