/**
 * An instance as callers see it, whichever way it is kept.
 */

import type { RegisteredInstance } from "@quorate/etcd-api";
import { type Health, healthOf, type Instance, isOffered } from "@quorate/registry";

/** An instance of a service. Plain data: it can be kept, compared and written down. */
export type ServiceInstance = {
  readonly service: string;
  readonly id: string;
  readonly address: string;
  /** 0: none. */
  readonly port: number;
  /** Address and port as URLs have them. */
  readonly host: string;
  readonly tags: readonly string[];
  readonly meta: Readonly<Record<string, string>>;
  /** Empty: unknown. */
  readonly zone: string;
  readonly health: Health;
  /** Share of calls in its present state. */
  readonly weight: number;
  /** Whether calls may be sent to it: it is not critical, and not about to go. */
  readonly isOffered: boolean;
  /** It goes soon. */
  readonly isDraining: boolean;
  /** Why it is listed though nothing is heard of it; empty: it is heard of. */
  readonly protection: string;
  /** The life that it is: a later registration of the same id has a higher one. */
  readonly fence: number;
};

/** From the registry's service. */
export function fromWire(message: RegisteredInstance): ServiceInstance {
  const { registration, fence, health, offered, draining, protection } = message;
  const { service = "", id = "", address = "", port = 0 } = registration ?? {};
  const { tags = [], meta = [], zone = "", weight = 1, warningWeight = 1 } = registration ?? {};
  return {
    service,
    id,
    address,
    port,
    host: hostOf(address, port),
    tags,
    meta: Object.fromEntries(meta.map(({ key, value }) => [key, value])),
    zone,
    health: health as Health,
    // A critical instance is offered only while protection fails open; it keeps its share then.
    weight: health === "passing" || (health === "critical" && offered) ? weight : warningWeight,
    isOffered: offered,
    isDraining: draining,
    protection,
    fence,
  };
}

/** From a key of a consistent namespace. */
export function fromRecord(instance: Instance): ServiceInstance {
  const { service, id, address, port, tags, meta, zone, weights, isDraining, fence } = instance;
  const health = healthOf(instance);
  return {
    service,
    id,
    address,
    port,
    host: hostOf(address, port),
    tags,
    meta,
    zone,
    health,
    weight: health === "passing" ? weights.passing : weights.warning,
    isOffered: isOffered(instance),
    isDraining,
    protection: "",
    fence,
  };
}

function hostOf(address: string, port: number): string {
  const host = address.includes(":") ? `[${address}]` : address;
  return port === 0 ? host : `${host}:${port}`;
}
