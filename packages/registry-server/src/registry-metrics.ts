/**
 * Metrics of this member's service registry. Every series starts at zero, so that rates include the first increment.
 */

import type { MemberClock } from "@quorate/member";
import {
  type BeatVerdict,
  type Directory,
  type Health,
  healthOf,
  type Instance,
  isHidden,
  type Prober,
  type RegistryEvent,
  type RegistryLinks,
  type RegistryNode,
  type RemovalReason,
} from "@quorate/registry";
import { bucketsBy, type Count, combinations, countsBy, type MetricSet, type Series } from "@quorate/server";

const healths: readonly Health[] = ["passing", "warning", "critical"];
const reasons: readonly RemovalReason[] = ["client", "operator", "expired", "critical"];
const verdicts: readonly BeatVerdict[] = ["taken", "gone", "unknown-instance", "unknown-check"];
const checkKinds = ["http", "tcp", "grpc", "h2ping"] as const;
const checkBounds = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 2, 5, 10];

/** Instances of one namespace. */
type Tally = Record<Health | "protected" | "flapping", number>;

const emptyTally: Tally = { passing: 0, warning: 0, critical: 0, protected: 0, flapping: 0 };

/** The registry's metrics of one server. */
export class RegistryMetrics {
  private readonly clock: MemberClock;
  private readonly metricSet: MetricSet;
  private readonly events = countsBy(["event"], combinations(["registered", "protected", "flapping"]));
  private readonly changes = countsBy(["health"], combinations(healths));
  private readonly removals = countsBy(["reason"], combinations(reasons));
  private readonly reports = countsBy(["verdict"], combinations(verdicts));
  private readonly checks = countsBy(["kind", "result"], combinations(checkKinds, [...healths, "silent"]));
  private readonly checkDurations = bucketsBy(["kind"], checkBounds, combinations(checkKinds));
  private readonly exchanges = countsBy(["result"], combinations(["answered", "failed"]));
  /** Kept up to date with every change, so that a scrape costs the same however many instances there are. */
  private readonly tallies = new Map<string, Tally>([["default", { ...emptyTally }]]);

  constructor(metricSet: MetricSet, clock: MemberClock) {
    this.clock = clock;
    this.metricSet = metricSet;
    const counter = (name: string, help: string, counts: Series<Count>): void =>
      metricSet.counter(`quorate_registry_${name}_total`, help, () => counts);
    counter(
      "events",
      "How often a service instance was registered, was protected from removal, or began flapping.",
      this.events,
    );
    counter(
      "health_changes",
      "Changes in the health of service instances that this member detected.",
      this.changes,
    );
    counter("removals", "Service instances that this member removed, by reason.", this.removals);
    counter("heartbeats", "Heartbeats of service instances that this member received.", this.reports);
    counter("checks", "Health checks of service instances, by result.", this.checks);
    counter(
      "exchanges",
      "Gossip requests that this member's registry sent to other members.",
      this.exchanges,
    );
    metricSet.histogram(
      "quorate_registry_check_duration_seconds",
      "Duration of a service instance's health check.",
      () => this.checkDurations,
    );
  }

  /** Records an event of the registry. */
  note(event: RegistryEvent): void {
    if (event.kind === "registered" || event.kind === "protected" || event.kind === "flapping")
      this.events.of(event.kind).count++;
    else if (event.kind === "health-changed") this.changes.of(event.health).count++;
    else if (event.kind === "removed") this.removals.of(event.reason).count++;
  }

  /** Records the results of instance reports. */
  noteReports(results: readonly BeatVerdict[]): void {
    for (const verdict of results) this.reports.of(verdict).count++;
  }

  /** Wraps a prober so that its checks are measured. */
  measured(prober: Prober): Prober {
    return async (instance, check) => {
      const beganMs = this.clock.now();
      const result = await prober(instance, check);
      const { kind } = check.probe;
      this.checkDurations.of(kind).observe((this.clock.now() - beganMs) / 1000);
      this.checks.of(kind, result.isSilent ? "silent" : result.status).count++;
      return result;
    };
  }

  /** Wraps requests so that they are counted. */
  counted(request: RegistryLinks["request"]): RegistryLinks["request"] {
    return async (peer, bytes, timeoutMs) => {
      try {
        const answer = await request(peer, bytes, timeoutMs);
        this.exchanges.of("answered").count++;
        return answer;
      } catch (error) {
        this.exchanges.of("failed").count++;
        throw error;
      }
    };
  }

  /** Adds the metrics that are read from the running registry. */
  attach(node: RegistryNode): void {
    this.follow(node.directory);
    const gauge = (name: string, help: string, value: () => number): void =>
      this.metricSet.gauge(`quorate_registry_${name}`, help, value);
    gauge("owned_instances", "Service instances whose health this member tracks.", () => node.counts.owned);
    gauge(
      "remembered_removals",
      "Tombstones that keep delayed updates from restoring removed instances.",
      () => node.counts.removals,
    );
    this.exportTallies();
  }

  private follow(directory: Directory): void {
    const count = (instance: Instance | null, by: 1 | -1): void => {
      if (instance === null || isHidden(instance)) return;
      let tally = this.tallies.get(instance.namespace);
      if (tally === undefined) this.tallies.set(instance.namespace, (tally = { ...emptyTally }));
      tally[healthOf(instance)] += by;
      if (instance.protection !== null) tally.protected += by;
      if (instance.flapping !== null) tally.flapping += by;
    };
    for (const namespace of directory.namespaces()) {
      for (const service of directory.services(namespace))
        for (const instance of directory.instances(namespace, service)) count(instance, 1);
    }
    directory.subscribe((former, present) => {
      count(former, -1);
      count(present, 1);
    });
  }

  private exportTallies(): void {
    const { metricSet, tallies } = this;
    metricSet.gauge(
      "quorate_registry_instances",
      "Service instances that this member knows, by health.",
      () =>
        Array.from(tallies, ([namespace, tally]) =>
          healths.map((health) => [{ namespace, health }, tally[health]] as const),
        ).flat(),
    );
    const kept = (state: "protected" | "flapping", help: string): void =>
      metricSet.gauge(`quorate_registry_${state}_instances`, help, () =>
        Array.from(tallies, ([namespace, tally]) => [{ namespace }, tally[state]] as const),
      );
    kept("protected", "Silent instances whose removal is delayed because many went silent together.");
    kept("flapping", "Service instances that are held back because their health changes too often.");
  }
}
