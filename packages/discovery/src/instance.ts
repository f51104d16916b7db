/**
 * A service instance as callers see it, independent of the backend.
 */

import type { RegisteredInstance } from "@quorate/etcd-api";
import { type Health, healthOf, type Instance, isOffered } from "@quorate/registry";

/** An instance of a service. Plain data that can be stored, compared and serialized. */
export type ServiceInstance = {
  readonly service: string;
  readonly id: string;
  readonly address: string;
  /** 0: none. */
  readonly port: number;
  /** Address and port in the form used in URLs. */
  readonly host: string;
  readonly tags: readonly string[];
  readonly meta: Readonly<Record<string, string>>;
  /** Empty: unknown. */
  readonly zone: string;
  readonly health: Health;
  /** The instance's share of calls in its current health state. */
  readonly weight: number;
  /** Whether the instance may receive calls: it is not draining, and not critical unless its namespace is offered failing instances. */
  readonly isOffered: boolean;
  /** Whether the instance is about to shut down. */
  readonly isDraining: boolean;
  /** Why the instance stays listed although it is silent; empty if it is not silent. */
  readonly protection: string;
  /** The fencing token of this incarnation. A later registration of the same ID has a higher one. */
  readonly fence: number;
};

/** Converts a message of the registry service. */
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

/** Converts a record of a consistent namespace. */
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
