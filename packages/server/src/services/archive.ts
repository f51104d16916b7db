/**
 * quorate.archive.Archive, and what the other services need to know about a server's archive.
 */

import { archiveService } from "@quorate/etcd-api";
import { MemberError } from "@quorate/member";
import { type Router, RpcCode, RpcError } from "@quorate/rpc";
import { etcdError } from "../protocol/error-table.ts";
import type { ServerCore } from "./core.ts";

/** A member's view of its cluster's archive. @internal */
export type ServerArchive = {
  /** The age of the oldest write that is not known to be archived, in milliseconds. */
  readonly lagMs: number;
  readonly revision: number;
  readonly failures: number;
  /** For how much longer the member may serve, in milliseconds; null without automatic recovery. */
  readonly leaseMs: number | null;
  /** Whether a restore may need this key of encrypted values. */
  needsKey(id: string): boolean;
  /** @throws MemberError */
  waitFor(revision: number, signal: AbortSignal): Promise<void>;
};

/** Registers the service. */
export function registerArchive(router: Router, core: ServerCore): void {
  router.unary(archiveService.methods.wait, async ({ revision }, context) => {
    const { archive, storeMember } = core;
    if (archive === null)
      throw new RpcError(RpcCode.failedPrecondition, "this member has no archive; start it with --archive");
    const isKnown = revision > 0 && revision <= core.revision;
    const current = isKnown ? core.revision : await storeMember.confirm(core.callOptions(context));
    if (revision > current) throw etcdError("futureRevision");
    await archive.waitFor(revision > 0 ? revision : current, context.signal).catch((error: unknown) => {
      const isLost = error instanceof MemberError && error.code === "invalid";
      throw isLost ? new RpcError(RpcCode.failedPrecondition, error.message) : error;
    });
    return { revision: archive.revision };
  });
}
