/**
 * v3lockpb.Lock. A lock is only as good as its lease: guard what it protects with a transaction that
 * compares the create revision of the key.
 */

import { lockService } from "@quorate/etcd-api";
import type { Router } from "@quorate/rpc";
import { deleteRangeRequest } from "@quorate/store";
import type { ServerCore } from "./core.ts";
import { acquireFirst, queueError, queuePrefix } from "./lock-queue.ts";

const expired = queueError("mutex: session is expired");

/** Registers the service. */
export function registerLock(router: Router, core: ServerCore): void {
  const { methods } = lockService;
  router.unary(methods.lock, async (request, context) => {
    const prefix = queuePrefix(request.name);
    const wanted = { prefix, lease: request.lease, value: null, lost: expired };
    const { contender, revision } = await acquireFirst(core, wanted, context);
    return { header: core.header(revision), key: contender.key };
  });

  router.unary(methods.unlock, async (request, context) => {
    const command = deleteRangeRequest({ key: request.key });
    const { revision } = await core.asCaller(context, (options) =>
      core.storeMember.execute(command, options),
    );
    return { header: core.header(revision) };
  });
}
