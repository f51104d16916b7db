/**
 * The registry's records: service instances, and removals (tombstones) that keep delayed updates from reviving them.
 *
 * Records are immutable; a change creates a new one with a higher version. They are sent and journaled as JSON, so that
 * a member of another version can add fields.
 */

import type { NodeId } from "@quorate/raft";

/** State of a check, and of an instance: that of its worst check. */
export type Health = "passing" | "warning" | "critical";

/** An address and port at which an instance is reachable. */
export type Endpoint = { readonly address: string; readonly port: number };

/** TLS settings of an active check. Only a certificate for `serverName` is accepted, unless `skipVerify` is set. */
export type ProbeTls = { readonly serverName: string; readonly skipVerify: boolean };

/** How a check determines its state. Times in milliseconds. */
export type Probe =
  /** A client must report the status within `ttlMs`. */
  | { readonly kind: "ttl"; readonly ttlMs: number }
  /** 2xx passes, 429 warns, anything else is critical. */
  | {
      readonly kind: "http";
      readonly url: string;
      readonly method: string;
      readonly headers: Readonly<Record<string, readonly string[]>>;
      readonly body: string;
      readonly followsRedirects: boolean;
      readonly tls: ProbeTls | null;
    }
  /** A connection passes. */
  | { readonly kind: "tcp"; readonly target: string; readonly tls: ProbeTls | null }
  /** `grpc.health.v1.Health/Check` returns SERVING for `service`. */
  | {
      readonly kind: "grpc";
      readonly target: string;
      readonly service: string;
      readonly tls: ProbeTls | null;
    }
  /** The target responds to an HTTP/2 ping. */
  | { readonly kind: "h2ping"; readonly target: string; readonly tls: ProbeTls | null }
  /** As healthy as another instance of the namespace. */
  | { readonly kind: "alias"; readonly instance: string }
  /** Never checked; it keeps the status from its registration. */
  | { readonly kind: "none" };

/** A probe as the readers of its service see it: without its body, the values of its headers, or the login in its URL. */
export function withoutSecrets(probe: Probe): Probe {
  if (probe.kind !== "http") return probe;
  return {
    ...probe,
    url: probe.url.replace(/^([^/]*\/\/)[^/?#]*@/, "$1xxxxx@"),
    headers: Object.fromEntries(Object.keys(probe.headers).map((name) => [name, [""]])),
    body: "",
  };
}

/** A check as it is registered. Times in milliseconds. */
export type CheckDefinition = {
  /** Unique within its instance. */
  readonly id: string;
  readonly name: string;
  readonly notes: string;
  readonly probe: Probe;
  /** The interval between probes, and the timeout of each. Ignored for `ttl`, `alias` and `none`. */
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** The consecutive results needed for a change of state. With 0 or 1, the first result decides. */
  readonly successBeforePassing: number;
  readonly failuresBeforeWarning: number;
  readonly failuresBeforeCritical: number;
  /** The instance is removed after so long in `critical`; 0: at once; null: never. */
  readonly removeAfterMs: number | null;
};

/** A check and its state. */
export type Check = CheckDefinition & {
  /** Read it with {@link reportedStatusOf}. Migration: release 0.6.0 keeps the last good status of some silent checks here. */
  readonly status: Health;
  /** The output of the last check that changed something: a response, an error, or a client's note. */
  readonly output: string;
  /** Since when, in milliseconds since 1970 by the clock of the member that changed it. */
  readonly sinceMs: number;
  /** Whether the check is critical only because of silence: a missed heartbeat, or a probe that timed out. */
  readonly isSilent: boolean;
};

/** The attributes of an instance, as a client registers them. */
export type Registration = {
  readonly namespace: string;
  readonly service: string;
  /** Unique in its namespace. */
  readonly id: string;
  /** A name or an address; empty: that of its node. */
  readonly address: string;
  /** 0: none. */
  readonly port: number;
  readonly tags: readonly string[];
  readonly meta: Readonly<Record<string, string>>;
  /** Other addresses by name: `lan`, `wan`, … */
  readonly taggedAddresses: Readonly<Record<string, Endpoint>>;
  /** Share of calls when passing, and when warning. */
  readonly weights: { readonly passing: number; readonly warning: number };
  /** The instance's zone. Callers in the same zone prefer it. Empty if unknown. */
  readonly zone: string;
  /** The instance's host, if that is not a member. Empty means the host of the member that owns the instance. */
  readonly node: string;
  readonly checks: readonly (CheckDefinition & { readonly status: Health; readonly output: string })[];
  /** Data that a front end stores with the instance for its own responses. */
  readonly attributes: Readonly<Record<string, string>>;
};

/** The position of a record in the order of all records of the same instance; see `version.ts`. */
export type Version = {
  /**
   * The fencing token, assigned at registration: microseconds since 1970, or above all known ones of this instance. A
   * lower one refers to an earlier incarnation.
   */
  readonly fence: number;
  /** Raised with every change. */
  readonly seq: number;
  /** The member that wrote the record and checks the instance. */
  readonly owner: NodeId;
  /**
   * When, in microseconds since 1970 by the owner's clock: tells apart two changes that an owner made before and after a restart.
   * A repeated registration that changes nothing keeps it.
   */
  readonly changedUs: number;
  /** No part of the order. Read them with `indexesOf`, which handles their absence. */
  readonly indexes?: RecordIndexes;
};

/** The values of the cluster's index (index-table.ts) at an instance's registration and last changes. */
export type RecordIndexes = {
  readonly create: number;
  /** The last change of anything but its health. */
  readonly definition: number;
  /** The last change of its checks or of its maintenance. */
  readonly health: number;
};

/** When the explicit operations that a record contains were made, in microseconds since 1970; see `later-wins.ts`. */
export type Stamps = {
  /** The last registration or deregistration that named no incarnation. */
  readonly idUs: number;
  /** The last registration, update or deregistration of any kind. */
  readonly contentUs: number;
  /** The last change of maintenance. */
  readonly maintenanceUs?: number;
  /** The last drain. */
  readonly drainUs?: number;
  /** The last drain that named no incarnation. */
  readonly idDrainUs?: number;
  /** The last heartbeat that changed the status of a check, or that repeated a failure without naming an incarnation. */
  readonly statusUs?: number;
  /** The last such heartbeat that named no incarnation. */
  readonly idStatusUs?: number;
  /** If `idUs` is that of an automatic registration: the last registration of the same process that was not automatic. */
  readonly firstUs?: number;
};

/** Why the removal of a silent instance is delayed. */
export type Protection = {
  readonly sinceMs: number;
  readonly reason: string;
  /** Its silence does not keep calls away: protection *fails open*. */
  readonly isOffered?: true;
};

/** An instance whose state changes too often is held back until it has been quiet. */
export type Flapping = {
  /** Falls within the last minutes. */
  readonly changes: number;
  /** When it may be offered again, in milliseconds since 1970, if nothing happens. */
  readonly untilMs: number;
};

/** An instance that is registered. */
export type Instance = Version &
  Omit<Registration, "checks"> & {
    readonly kind: "instance";
    readonly checks: readonly Check[];
    /** When this incarnation was registered, in milliseconds since 1970. */
    readonly registeredMs: number;
    /** Why it is taken out of service by hand; null: it is not. */
    readonly maintenance: string | null;
    /** The instance is about to shut down and gets no new calls. */
    readonly isDraining: boolean;
    readonly protection: Protection | null;
    readonly flapping: Flapping | null;
    /** Absent in CP namespaces. Migration: release 0.2.0 stored none. */
    readonly stamps?: Stamps;
    /** Host-bound only: its heartbeats arrive at its owner while the member of its host cannot be reached. */
    readonly isAdopted?: true;
    /** Host-bound only: the member that checks it is lost. Set on what the directory shows; never stored or sent. */
    readonly isHostLost?: true;
  };

/**
 * Why an instance was removed. The explicit reasons `client` and `operator` are final for the fence. `expired` (no
 * heartbeat) and `critical` (for too long) can be reversed by a member with better information.
 */
export type RemovalReason = "client" | "operator" | "expired" | "critical";

/** An instance that was removed. */
export type Removal = Version & {
  readonly kind: "removal";
  readonly namespace: string;
  readonly service: string;
  readonly id: string;
  readonly reason: RemovalReason;
  /** A description of the requester. */
  readonly by: string;
  /** The removed instance's claim to the ID, if it had one; see `id-claim.ts`. */
  readonly attributes?: Registration["attributes"];
  /** The maintenance of an instance that expired, for its automatic re-registration. Absent if it was never set. */
  readonly maintenance?: string | null;
  /** Migration: release 0.2.0 stored none. */
  readonly stamps?: Stamps;
};

/** The record of one instance: its registration or its removal. */
export type RegistryRecord = Instance | Removal;

/** An instance's name among all: neither part can hold a line feed. */
export function keyOf({ namespace, id }: { readonly namespace: string; readonly id: string }): string {
  return `${namespace}\n${id}`;
}

/** The namespace in a key. */
export function namespaceOf(key: string): string {
  return key.slice(0, key.indexOf("\n"));
}

const badness: Readonly<Record<Health, number>> = { passing: 0, warning: 1, critical: 2 };

/** The worst of several states; passing if there are none. */
export function worstOf(states: readonly Health[]): Health {
  let worst: Health = "passing";
  for (const state of states) if (badness[state] > badness[worst]) worst = state;
  return worst;
}

/** The state of a check as it is reported: a silent check is critical, protected or not. */
export function reportedStatusOf({ status, isSilent }: Pick<Check, "status" | "isSilent">): Health {
  return isSilent ? "critical" : status;
}

/** The worst reported state of an instance's checks. */
export function worstCheckOf({ checks }: Instance): Health {
  return worstOf(checks.map(reportedStatusOf));
}

/** The health of an instance: that of its worst check. Maintenance, flapping and a lost host count as critical. */
export function healthOf(instance: Instance): Health {
  return isHeldBack(instance) ? "critical" : worstCheckOf(instance);
}

/** Whether the instance receives calls: it is not being taken out of service, and it is not critical unless protection fails open. */
export function isOffered(instance: Instance): boolean {
  return !instance.isDraining && !isHeldBack(instance) && checksAllowCalls(instance);
}

/** Whether no check keeps calls away from an instance. */
export function checksAllowCalls({ checks, protection }: Instance): boolean {
  return checks.every(({ status, isSilent }) =>
    isSilent ? protection?.isOffered === true : status !== "critical",
  );
}

function isHeldBack({ maintenance, flapping, isHostLost }: Instance): boolean {
  return maintenance !== null || flapping !== null || isHostLost === true;
}
