/**
 * The intended differences from Consul. packages/consul/README.md has the same list, and a test compares the two.
 */

import type { Json } from "./normal-form.ts";

/** A place at which two responses differ. */
export type Mismatch = {
  /** As in `GET /v1/kv/a` or `SRV web.service.consul`. */
  readonly request: string;
  /** As in `.body.0.Service.Port`. */
  readonly place: string;
  /** The object of Consul's response that has this place. */
  readonly parent: Json;
  readonly consul: Json | undefined;
  readonly quorate: Json | undefined;
};

type Accepts = (mismatch: Mismatch) => boolean;

function statuses(request: RegExp, consul: number, quorate: number): Accepts {
  return (found) => request.test(found.request) && found.consul === consul && found.quorate === quorate;
}

function anyOf(...all: readonly Accepts[]): Accepts {
  return (mismatch) => all.some((accepts) => accepts(mismatch));
}

function isEmpty(value: Json | undefined): boolean {
  return !value || value === "0s" || (typeof value === "object" && Object.values(value).every(isEmpty));
}

function has(parent: Json, pattern: RegExp): boolean {
  return pattern.test(JSON.stringify(parent));
}

/** By their names in the manual, with the mismatches that each explains; null if the random requests do not reach it. */
export const intendedDifferences: Readonly<Record<string, Accepts | null>> = {
  Version: anyOf(
    statuses(/^PUT \/v1\/agent\/check\//, 500, 404),
    statuses(/^PUT \/v1\/agent\/\w+\/deregister\//, 200, 404),
    ({ place, consul }) => consul === undefined && /\.(?:Datacenter|consul-version)$/.test(place),
    ({ request, place, consul }) =>
      request.includes("/agent/health/") && place.endsWith(".Type") && consul === "",
    ({ place, consul }) => place === ".authorities" && consul === "",
  ),
  Responses: anyOf(
    ({ place, consul, quorate }) => /\.[A-Z]\w*$/.test(place) && isEmpty(consul) && isEmpty(quorate),
    statuses(/^PUT \/v1\/(?:catalog\/register|session\/create)/, 500, 400),
    // The port and metadata of the service `consul`.
    ({ place, parent }) =>
      /\.(?:Service)?(?:Port|Meta)$/.test(place) && has(parent, /"Service(?:Name)?":"consul"/),
  ),
  // See `normalizeHttp` and `Comparison.poll`.
  Indexes: null,
  "No quorum is needed": null,
  "Any member is the agent": null,
  // The requests end maintenance before they replace checks, and leave no check on a service that they rename.
  "Registering again": ({ place, parent }) => place.endsWith(".ServiceTags") && has(parent, /"CheckID"/),
  // The requests change the output of an agent's check only together with its status.
  Checks: null,
  // A run ends when flap damping sets in.
  Safeguards: null,
  Maintenance: ({ place, parent }) => place.endsWith(".Output") && has(parent, /"CheckID":"_\w+_maintenance/),
  "Keys and locks": ({ place, consul, quorate }) =>
    place === ".body.KnownLeader" || (place.endsWith(".LockIndex") && Number(consul) < Number(quorate)),
  DNS: ({ request, place, parent, quorate }) =>
    request.startsWith("A") &&
    has(parent, / CNAME /) &&
    (place === ".answers" ? quorate === "" : place === ".authorities"),
  "Access and limits": null,
  "Not supported": null,
};
