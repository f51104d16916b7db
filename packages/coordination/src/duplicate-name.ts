/**
 * The rule for a singleton, schedule, handler or `shards` whose name is in use on the same client.
 */

import { ClientError } from "@quorate/etcd-client/error";

/**
 * Throws ClientError `already-exists` unless `NODE_ENV` is `development`, where a module that is loaded again must replace what it has
 * declared. Elsewhere a replacement would silently stop the job of another feature.
 */
export function rejectDuplicate(subject: string): void {
  // A bundler replaces a property access with the mode of its build, which need not be that of this process.
  if (Reflect.get(process.env, "NODE_ENV") === "development") return;
  throw new ClientError("already-exists", `${subject} is already declared on this client`, {
    remedy:
      "give each its own name, or stop the earlier one first. If one module runs several times, declare it in code that runs once; for hot reload, set NODE_ENV=development",
  });
}
