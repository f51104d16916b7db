/**
 * Names the caller of an administrative change, for the configuration history and the log.
 */

import type { CallContext } from "@quorate/rpc";

/** `root at 10.0.0.1:4711`. The peer `@` is a Unix socket or a named pipe, which has no address. */
export function requesterOf({ identity, peer }: Pick<CallContext, "identity" | "peer">): string {
  return `${identity?.user ?? "client"} ${peer === "@" ? "on a local socket" : `at ${peer}`}`;
}
