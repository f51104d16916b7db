/**
 * The errors that users of keys, watches and leases may get.
 */

import type { ClientError, ClientErrorCode } from "@quorate/client";

/** Failures that faults and operators can cause in any call. */
const environmental: ReadonlySet<ClientErrorCode> = new Set([
  ...(["unavailable", "no-leader", "timeout", "canceled", "too-many-requests", "learner"] as const),
  ...(["no-space", "corrupt", "unauthenticated"] as const),
]);

export function isEnvironmental({ code }: ClientError): boolean {
  return environmental.has(code);
}

/** etcd's gRPC status and text, and the client's code, by the model's name of an error. */
const rejections: Readonly<Record<string, readonly [number, string, ClientErrorCode]>> = {
  "key-empty": [3, "key is not provided", "invalid"],
  "key-not-found": [3, "key not found", "key-not-found"],
  "value-provided": [3, "value is provided", "invalid"],
  "lease-provided": [3, "lease is provided", "invalid"],
  "too-many-ops": [3, "too many operations in txn request", "invalid"],
  "duplicate-key": [3, "duplicate key given in txn request", "invalid"],
  "invalid-sort-option": [3, "invalid sort option", "invalid"],
  "too-large": [3, "request is too large", "too-large"],
  "lease-not-found": [5, "requested lease not found", "lease-not-found"],
  "lease-exists": [9, "lease already exists", "already-exists"],
  compacted: [11, "mvcc: required revision has been compacted", "compacted"],
  "future-revision": [11, "mvcc: required revision is a future revision", "future-revision"],
  "lease-ttl-too-large": [11, "too large lease TTL", "invalid"],
};

/** The model's name of an error that is exactly one of etcd's; for any other error, its description. */
export function rejectionOf({ grpcCode, serverText, code, message }: ClientError): string {
  const row = Object.entries(rejections).find(
    ([, [status, text, name]]) =>
      status === grpcCode && `etcdserver: ${text}` === serverText && name === code,
  );
  return row?.[0] ?? `${code}, status ${grpcCode}: ${message}`;
}

export function isRejection(name: string): boolean {
  return Object.hasOwn(rejections, name);
}
