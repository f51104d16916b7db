/**
 * Binds the registry's handlers to gRPC and the JSON gateway.
 */

import {
  type RegistryApi,
  type RegistryCall,
  type RegistryRouter,
  routeRegistry,
} from "@quorate/registry-server";
import type { CallContext, Router } from "@quorate/rpc";
import { rejectionError } from "../protocol/error-table.ts";
import type { BaseCore } from "./core.ts";
import { LeaderGuard } from "./leader-guard.ts";
import { makeCaller } from "./registry-caller.ts";

/** Registers the service quorate.registry.Registry. */
export function registerRegistry(router: Router, core: BaseCore, api: RegistryApi): void {
  // A client with several endpoints requires a leader, so that it leaves a partitioned member.
  const guard = new LeaderGuard(core);
  const binding: RegistryRouter = {
    unary: (method, handle) =>
      router.unary(method, (request, context) => handle(request, callOf(core, context))),
    duplex: (method, handle) =>
      router.duplex(method, (requests, context, sink) =>
        guard.run(context, ({ signal }) =>
          handle(
            { requests, sink, signal, isGivenUp: () => context.isGivenUp === true },
            callOf(core, context),
          ),
        ),
      ),
  };
  routeRegistry(binding, {
    api,
    member: core.storeMember.member,
    clock: core.clock,
    onAccessChange: (listener) => core.access.onChange(listener),
  });
}

function callOf(core: BaseCore, context: CallContext): RegistryCall {
  return {
    ...makeCaller(core, context),
    peer: context.peer,
    user: context.identity?.user ?? null,
    demandAdmin: () => {
      const code = core.access.view.authorizeAdmin(core.access.current(context)?.principal ?? null);
      if (code !== null) throw rejectionError(code);
    },
  };
}
