/**
 * The health that sessions stand for: their node's, and that of checks which they name.
 */

import type { SessionChecks, SessionHealth } from "../store/sessions.ts";
import type { ServiceCatalog } from "./catalog.ts";
import type { HealthCheck } from "./description.ts";
import { describeServiceChecks } from "./description.ts";

/** What sessions ask the catalog. */
export class CatalogHealth implements SessionHealth {
  private readonly catalog: ServiceCatalog;

  constructor(catalog: ServiceCatalog) {
    this.catalog = catalog;
  }

  get name(): string {
    return this.catalog.nodes.self.Node;
  }

  hasMember(node: string): boolean {
    return this.catalog.nodes.ofCluster.some(({ node: { Node } }) => Node === node);
  }

  /** In Consul's words. */
  trouble({ node, nodeChecks, serviceChecks }: SessionChecks): string | null {
    const { nodes } = this.catalog;
    const found = nodes.find(node);
    if (found === null) return "Missing node registration";
    // Whether a member is there is told by its sessions' leases.
    const ofNode = nodes.checks(node, true);
    const ofServices = this.catalog.on(found).flatMap((instance) => describeServiceChecks(instance, node));
    for (const [ids, checks] of [
      [nodeChecks, ofNode],
      [serviceChecks, ofServices],
    ] as const) {
      // Of two checks with one ID the first counts.
      const byId = new Map(checks.toReversed().map((check) => [check.CheckID, check]));
      for (const id of ids) {
        const trouble = troubleOf(id, byId.get(id));
        if (trouble !== null) return trouble;
      }
    }
    return null;
  }

  watch(wake: () => void): () => void {
    return this.catalog.watch(wake);
  }
}

function troubleOf(id: string, check: HealthCheck | undefined): string | null {
  if (check === undefined) return `Missing check '${id}' registration`;
  return check.Status === "critical" ? `Check '${id}' is in critical state` : null;
}
