/**
 * quorate.holds.Holds: renews many leases in one call, and releases a lock without a read round.
 */

import { holdsService } from "@quorate/etcd-api";
import { type Router, RpcCode, RpcError } from "@quorate/rpc";
import type { ServerCore } from "./core.ts";

/** One request to the leader takes this many. */
const leasesMax = 1000;

/** Registers the service. */
export function registerHolds(router: Router, core: ServerCore): void {
  const { methods } = holdsService;
  router.unary(methods.renew, async ({ leases }, context) => {
    if (leases.length > leasesMax)
      throw new RpcError(
        RpcCode.invalidArgument,
        `the request names ${leases.length} leases; renew at most ${leasesMax} in one call`,
      );
    const options = core.callOptions(context);
    const ids = leases
      .map(({ id }) => id)
      .filter((id) => core.access.view.authorizeLease(options.principal ?? null, id, "write") === null);
    const ttls = await core.storeMember.renewLeases(ids, options);
    const all = ids.map((id, at) => ({ header: null, id, ttl: ttls[at] as number }));
    return { leases: all.filter(({ ttl }) => ttl >= 0) };
  });

  router.unary(methods.release, (request, context) =>
    core.asCaller(context, (options) => core.storeMember.releaseHold(request, options)),
  );
}
