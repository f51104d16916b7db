/**
 * Reads the time that a majority of the members' clocks have reached.
 */

import type { StatusResponse } from "@quorate/etcd-api";
import { toClientError } from "@quorate/etcd-client/error";
import { busyError } from "./errors.ts";

/** Milliseconds since 1970, or 0 if the members do not report their time, as etcd's do not. Throws ClientError. */
export async function readMembersTimeMs(status: Promise<StatusResponse>, subject: string): Promise<number> {
  const { clusterTimeMs } = await status.catch((cause: unknown) => {
    // etcd reserves the status for root, and a proxy may lack it.
    if (!["permission-denied", "unimplemented"].includes(toClientError(cause).code)) throw cause;
    return { clusterTimeMs: 0 };
  });
  if (clusterTimeMs === 1) throw busyError(`${subject} is waiting for the members' clocks`);
  return clusterTimeMs;
}
