/**
 * quorate.counters.Counters: adds to many counters in one log entry.
 */

import { countersService } from "@quorate/etcd-api";
import { additionsMax } from "@quorate/foundation";
import { type Router, RpcCode, RpcError } from "@quorate/rpc";
import type { ServerCore } from "./core.ts";

/** Registers the service. */
export function registerCounters(router: Router, core: ServerCore): void {
  const { counters } = core.storeMember;
  router.unary(countersService.methods.add, async ({ additions }, context) => {
    if (additions.length > additionsMax)
      throw new RpcError(
        RpcCode.invalidArgument,
        `the request has ${additions.length} additions; send at most ${additionsMax} in one call`,
      );
    const { revision, outcomes } = await core.asCaller(context, (options) =>
      counters.add(additions, options),
    );
    const results = additions.map(({ key }, at) => {
      const outcome = outcomes[at];
      const isAdded = typeof outcome === "number";
      return {
        isAdded,
        isOvertaken: outcome === "overtaken",
        previous: isAdded ? outcome : 0,
        isContended: isAdded && counters.isContended(key),
      };
    });
    return { header: core.header(revision), results };
  });
}
