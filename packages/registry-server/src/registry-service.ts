/**
 * Binds the registry's handlers to a server's gRPC and JSON gateway, with their access rules.
 */

import { type RegisterRequest, registryService } from "@quorate/etcd-api";
import type { CallContext, Router } from "@quorate/rpc";
import {
  type AccessRule,
  type AuditFields,
  type BaseCore,
  LeaderGuard,
  makeKeyCaller,
  rejectionError,
  row,
  shownText,
} from "@quorate/server";
import type { RegistryApi } from "./registry-api.ts";
import { type RegistryCall, type RegistryRouter, routeRegistry } from "./registry-handlers.ts";

const registry = registryService.methods;
const registered = ({ registration }: RegisterRequest): AuditFields =>
  registration === null
    ? {}
    : { service: shownText(registration.service), instance: shownText(registration.id) };
const instanceName = ({ id }: { readonly id: string }): AuditFields => ({ instance: shownText(id) });

/** Any user is admitted. The handlers check key permissions for each instance. */
export const registryRules: readonly AccessRule[] = [
  row(registry.register, "contest", { describe: registered }),
  row(registry.deregister, "contest", { describe: instanceName }),
  row(registry.report, "contest", { describe: instanceName }),
  row(registry.drain, "contest", { describe: instanceName }),
  row(registry.setMaintenance, "contest", { describe: instanceName }),
  row(registry.listServices, "contest"),
  row(registry.listInstances, "contest"),
  row(registry.follow, "contest"),
  row(registry.compare, "contest"),
  row(registry.listNamespaces, "user"),
  row(registry.release, "root", {
    isLocal: true,
    describe: ({ service }) => ({ service: shownText(service) }),
  }),
  row(registry.setNamespace, "root", {
    describe: ({ name, mode }) => ({ namespace: shownText(name), mode }),
  }),
].map((rule) => ({ ...rule, isQuorumFree: true }));

/** The methods that keep registrations alive, which no other traffic may delay. */
const essentialPaths: ReadonlySet<string> = new Set(
  [registry.register, registry.report, registry.deregister, registry.release].map(({ path }) => path),
);

/** Registers the service quorate.registry.Registry. */
export function registerRegistry(router: Router, core: BaseCore, api: RegistryApi): void {
  // A client with several endpoints requires a leader, so that it leaves a partitioned member.
  const guard = new LeaderGuard(core);
  const optionsOf = ({ path }: { readonly path: string }) => ({ isEssential: essentialPaths.has(path) });
  const binding: RegistryRouter = {
    unary: (method, handle) =>
      router.unary(method, (request, context) => handle(request, callOf(core, context)), optionsOf(method)),
    duplex: (method, handle) =>
      router.duplex(
        method,
        (requests, context, sink) =>
          guard.run(context, ({ signal }) =>
            handle(
              { requests, sink, signal, isGivenUp: () => context.isGivenUp === true },
              callOf(core, context),
            ),
          ),
        optionsOf(method),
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
    ...makeKeyCaller(core, context),
    peer: context.peer,
    user: context.identity?.user ?? null,
    demandAdmin: () => {
      const code = core.access.view.authorizeAdmin(core.access.current(context)?.principal ?? null);
      if (code !== null) throw rejectionError(code);
    },
  };
}
