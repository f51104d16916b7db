/**
 * A name resolver for `@grpc/grpc-js`, which lets clients address a service by name: `quorate:///web`.
 *
 * The library balances over the instances as it does over addresses from DNS. Its resolver interface is experimental
 * and may change in a minor version.
 */

import { experimental, Metadata, status } from "@grpc/grpc-js";
import { ClientError } from "@quorate/client";
import { nobodyToCall } from "./calling/caller.ts";
import type { ServiceInstance } from "./instance.ts";
import type { Registry } from "./registry.ts";
import type { ServiceOptions } from "./service.ts";

type Listener = experimental.ResolverListener;

/** Round robin, unless the client's own options override it. */
const serviceConfig = { loadBalancingConfig: [{ round_robin: {} }], methodConfig: [] };

/**
 * Makes this process's gRPC clients resolve `SCHEME:///SERVICE` through a registry. Default scheme: `quorate`. A query
 * selects instances: `?tag=canary&meta.version=2`.
 */
export function resolveGrpc(registry: Registry, scheme = "quorate"): void {
  experimental.registerResolver(
    scheme,
    class ServiceResolver implements experimental.Resolver {
      private readonly name: string;
      private readonly selection: ServiceOptions;
      private readonly listener: Listener;
      private unsubscribe: (() => void) | null = null;

      static getDefaultAuthority({ path }: experimental.GrpcUri): string {
        return path.replace(/\?.*/, "");
      }

      constructor({ path }: experimental.GrpcUri, listener: Listener) {
        this.name = path.replace(/\?.*/, "");
        this.selection = readSelection(path.slice(this.name.length));
        this.listener = listener;
      }

      updateResolution(): void {
        // The library does not accept a result synchronously.
        this.unsubscribe ??= registry.service(this.name, this.selection).subscribe(async (instances) => {
          await Promise.resolve();
          if (this.unsubscribe !== null) tell(this.name, instances, this.listener);
        });
      }

      destroy(): void {
        this.unsubscribe?.();
        this.unsubscribe = null;
      }
    },
  );
}

function readSelection(query: string): ServiceOptions {
  if (query === "") return {};
  const parameters = new URLSearchParams(query);
  const others = [...parameters].filter(([name]) => name !== "tag");
  const unknown = others.find(([name]) => !name.startsWith("meta."));
  if (unknown !== undefined)
    throw new ClientError("invalid", `a gRPC target has the unknown parameter "${unknown[0]}"`, {
      remedy: "use tag or meta.KEY",
    });
  const meta = Object.fromEntries(others.map(([name, value]) => [name.slice("meta.".length), value]));
  return { tags: parameters.getAll("tag"), meta };
}

function tell(service: string, instances: readonly ServiceInstance[], listener: Listener): void {
  const endpoints = instances
    .filter(({ isOffered }) => isOffered)
    .map(({ address: host, port }) => ({ addresses: [{ host, port }] }));
  if (endpoints.length > 0) {
    const config = experimental.statusOrFromValue(serviceConfig);
    listener(experimental.statusOrFromValue(endpoints), {}, config, "");
    return;
  }
  const { message: details } = nobodyToCall(service);
  const error = { code: status.UNAVAILABLE, details, metadata: new Metadata() };
  listener(experimental.statusOrFromError(error), {}, null, "");
}
