/**
 * quorate.archive.Archive: waits until a revision is archived.
 */

import { archiveService } from "@quorate/etcd-api";
import { MemberError } from "@quorate/member";
import { type Router, RpcCode, RpcError } from "@quorate/rpc";
import { etcdError } from "../protocol/error-table.ts";
import type { ServerCore } from "./core.ts";

/** Registers the service. */
export function registerArchive(router: Router, core: ServerCore): void {
  router.unary(archiveService.methods.wait, async ({ revision }, context) => {
    const { archive, storeMember } = core;
    if (archive === null)
      throw new RpcError(RpcCode.failedPrecondition, "this member has no archive; start it with --archive");
    const isKnown = revision > 0 && revision <= core.revision;
    const current = isKnown ? core.revision : await storeMember.confirm(core.callOptions(context));
    if (revision > current) throw etcdError("futureRevision");
    const wanted =
      revision > 0 ? { revision, index: 0 } : { revision: current, index: storeMember.member.appliedIndex };
    await archive.waitFor(wanted, context.signal).catch((error: unknown) => {
      const isLost = error instanceof MemberError && error.code === "invalid";
      throw isLost ? new RpcError(RpcCode.failedPrecondition, error.message) : error;
    });
    return { revision: archive.revision };
  });
}
