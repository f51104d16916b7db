/**
 * The health that a session depends on: its node's, and that of the checks which it names.
 */

import { hasUniqueId, homeMemberOf, type Instance, originOf } from "@quorate/registry";
import type { SessionChecks, SessionHealth } from "../store/sessions.ts";
import type { ServiceCatalog } from "./catalog.ts";
import type { HealthCheck } from "./description.ts";
import { consulIdOf, describeServiceChecks, findCheck, longIdOf } from "./description.ts";
import { originsOf } from "./identity.ts";
import { isTakenOver, type MemberNode } from "./nodes.ts";

/** The catalog's view of health for sessions. */
export class CatalogHealth implements SessionHealth {
  private readonly catalog: ServiceCatalog;

  constructor(catalog: ServiceCatalog) {
    this.catalog = catalog;
  }

  get name(): string {
    return this.catalog.nodes.self.Node;
  }

  hasMember(node: string): boolean {
    return this.member(node) !== undefined;
  }

  spelling(node: string): string {
    return this.catalog.nodes.spelling(node);
  }

  isDown(node: string): boolean {
    return (this.member(node)?.health ?? "failed") === "failed";
  }

  originOf({ node, nodeChecks, serviceChecks }: SessionChecks, from: string): string | undefined {
    const ids = [...new Set([...nodeChecks, ...serviceChecks])];
    return originsOf(this.catalog, from).find((origin) =>
      ids.some((id) =>
        this.catalog
          .named(`check ${id} from ${origin}`)
          .some((each) => this.catalog.nodes.of(each).Node === node),
      ),
    );
  }

  /** In Consul's words. */
  problem({ node, nodeChecks, serviceChecks, origin }: SessionChecks): string | null {
    const { nodes } = this.catalog;
    if (nodes.find(node) === null) return "Missing node registration";
    // The leases of a member's sessions show whether it is alive.
    const ofNode = nodes.checks(node, true);
    const ofServices = this.services(node, [...nodeChecks, ...serviceChecks], origin).flatMap((instance) =>
      [consulIdOf(instance), longIdOf(instance)]
        .flatMap((id) => describeServiceChecks(instance, id, node))
        .filter(({ CheckID }) => this.counts(instance, CheckID, origin)),
    );
    // Of two checks with one ID the first counts.
    const byId = (checks: readonly HealthCheck[]): ReadonlyMap<string, HealthCheck> =>
      new Map(checks.toReversed().map((check) => [check.CheckID, check]));
    const [any, ofService] = [byId([...ofNode, ...ofServices]), byId(ofServices)];
    const problems = [
      // The older field `Checks` names checks of both kinds.
      ...nodeChecks.map((id) => troubleOf(id, any.get(id))),
      ...serviceChecks.map((id) => troubleOf(id, ofService.get(id))),
    ];
    return problems.find((problem) => problem !== null) ?? null;
  }

  isUnchecked({ node, nodeChecks, serviceChecks, origin }: SessionChecks): boolean {
    const ids = new Set([...nodeChecks, ...serviceChecks]);
    return [this.catalog.nodes.record(node), ...this.services(node, [...ids], origin)].some(
      (each) => each?.isHostLost === true && this.hasAny(each, ids, origin),
    );
  }

  watch(wake: () => void): () => void {
    return this.catalog.watch(wake);
  }

  private member(node: string): MemberNode | undefined {
    return this.catalog.nodes.ofCluster.find(({ node: { Node } }) => Node === node);
  }

  /** The services of a node that may have one of the checks, followed by floating ones that were registered there and have moved. */
  private services(node: string, checks: readonly string[], origin: string | undefined): readonly Instance[] {
    const { catalog } = this;
    const [found, member] = [catalog.nodes.find(node), this.member(node)];
    const wanted = new Set(checks);
    // Describing every service of a large node would take as much memory again as the registry.
    const there = (found === null ? [] : catalog.on(found)).filter(
      (each) => each.maintenance !== null || each.flapping !== null || this.hasAny(each, wanted, origin),
    );
    const known = new Set(
      there.flatMap((each) => each.checks.map(({ id }) => id).filter((id) => this.counts(each, id, origin))),
    );
    const moved = [...wanted]
      .flatMap((id) =>
        known.has(id) ? [] : [...catalog.named(`check ${id}`), ...catalog.withListedCheck(id)],
      )
      .filter((each) => isTakenOver(each) && homeMemberOf(each) === member?.id);
    return [...there, ...moved];
  }

  private hasAny(instance: Instance, checks: ReadonlySet<string>, origin: string | undefined): boolean {
    return [...checks].some(
      (id) => findCheck(instance, id) !== undefined && this.counts(instance, id, origin),
    );
  }

  /** Another host's check does not count if the session's host has, or has given up, a check with the same ID. */
  private counts(instance: Instance, check: string, origin: string | undefined): boolean {
    if (origin === undefined || originOf(instance) === origin) return true;
    const { catalog } = this;
    if (catalog.named(`check ${check} from ${origin}`).length > 0) return false;
    // With unique IDs, all remote hosts count as one.
    if (hasUniqueId(instance) && !origin.startsWith("member ") && catalog.hasUniqueIds) return true;
    return !catalog.wasSharedWith(`check ${check}`, origin);
  }
}

function troubleOf(id: string, check: HealthCheck | undefined): string | null {
  if (check === undefined) return `Missing check '${id}' registration`;
  return check.Status === "critical" ? `Check '${id}' is in critical state` : null;
}
