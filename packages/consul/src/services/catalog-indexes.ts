/**
 * Which blocking queries a change concerns: the topics of the catalog in the registry's index table.
 *
 * A topic is raised only if the JSON that it stands for differs. Names are in lower case, because queries ignore case.
 */

import type { MemberClock } from "@quorate/member";
import { type Directory, type IndexTable, type Instance, topicCharsMax } from "@quorate/registry";
import { ChangeNotifier } from "./change-notifier.ts";
import { type CatalogNode, describeService, describeServiceChecks, type HealthCheck } from "./description.ts";
import type { Nodes } from "./nodes.ts";
import { serviceNamespace } from "./service-definition.ts";
import { Subscribers } from "./subscribers.ts";

/** Names of topics. Members exchange them, so they are part of the wire format. */
export const topics = {
  /** All instances, without nodes and checks. Gateways watch only the list of services, and read the instances when it wakes them. */
  serviceNames: "names",
  /** All instances and their nodes, without checks. */
  definitions: "definitions",
  nodes: "nodes",
  /** A service's instances with their nodes and all checks. */
  serviceHealth: (service: string) => named("health", service),
  /** A service's instances with their nodes. */
  service: (service: string) => named("service", service),
  serviceChecks: (service: string) => named("checks", service),
  /** A node and its instances. */
  node: (node: string) => named("node", node),
  /** The checks of a node and of its instances. */
  nodeChecks: (node: string) => named("node-checks", node),
  /** The checks in one state, or in `any`. */
  state: (state: string) => named("state", state),
} as const;

/** What {@link CatalogIndexes} needs. */
export type CatalogIndexesDeps = {
  readonly clock: MemberClock;
  readonly directory: Directory;
  readonly table: IndexTable;
  readonly nodes: Nodes;
};

/** What responses show of a node or an instance. */
type View = { readonly definition: object; readonly checks: readonly HealthCheck[] };
/** `isInDoubt`: its member is unreachable, and its `serfHealth` depends on whether it has instances. */
type NodeView = View & { readonly isInDoubt?: boolean };
type InstanceView = View & { readonly instance: Instance; readonly node: string };

/** The view of an instance that does not exist. */
const hidden: View = { definition: {}, checks: [] };

/** Raises the topics of one front end, and wakes the queries that wait for them. */
export class CatalogIndexes {
  private readonly deps: CatalogIndexesDeps;
  private readonly notifiers = new Map<string, ChangeNotifier>();
  private readonly subscribersByTopic = new Map<string, Subscribers>();
  private readonly nodeViews = new Map<string, NodeView>();
  readonly stop: () => void;

  constructor(deps: CatalogIndexesDeps) {
    const { table, nodes } = deps;
    this.deps = deps;
    for (const { Node } of nodes.all()) this.nodeViews.set(Node, this.viewOfNode(Node));
    table.open();
    this.stop = table.subscribe((topic) => this.ring(topic));
  }

  /** The greatest index that this member knows of. */
  get latest(): number {
    return this.deps.table.latest;
  }

  get(topic: string): number {
    return this.deps.table.get(topic);
  }

  /** Calls back when a topic's index has risen; returns a function that ends the watch. */
  watch(topic: string, wake: () => void): () => void {
    const notifier = this.notifiers.getOrInsertComputed(topic, () => new ChangeNotifier(this.deps.clock));
    const unlisten = notifier.listen(wake);
    return () => {
      unlisten();
      if (notifier.isIdle && this.notifiers.get(topic) === notifier) this.notifiers.delete(topic);
    };
  }

  /** The clients that follow a service by one of its topics: a drain waits for them. */
  subscribers(topic: string, service: string): Subscribers {
    let subscribers = this.subscribersByTopic.get(topic);
    if (subscribers === undefined) {
      const { clock, directory } = this.deps;
      subscribers = new Subscribers({
        clock,
        directory,
        namespace: serviceNamespace,
        service,
        index: () => this.get(topic),
        onEmpty: () => void this.subscribersByTopic.delete(topic),
      });
      this.subscribersByTopic.set(topic, subscribers);
    }
    return subscribers;
  }

  /** An instance has changed. `ids`: its listed ID before and after. `index` is that of its record; 0: there is none. */
  noteInstance(
    former: Instance | null,
    present: Instance | null,
    ids: readonly [string, string],
    index: number,
  ): void {
    const { nodes } = this.deps;
    const views = [former, present].map((instance, at) =>
      instance === null ? null : viewOfInstance(instance, ids[at] ?? "", nodes.of(instance)),
    );
    const [before, after] = [views[0] ?? hidden, views[1] ?? hidden];
    const { isRedefined, hasOtherChecks, raised } = compare(before, after);
    if (isRedefined && ownDefinition(former, ids[0], nodes) !== ownDefinition(present, ids[1], nodes))
      raised.add(topics.serviceNames);
    // `health/service` also shows the node's checks as they apply to this instance, and the states by which calls are routed.
    const routing = (instance: Instance | null): string =>
      JSON.stringify(instance && [nodes.checksOf(instance), instance.checks.map(({ status }) => status)]);
    const hasOtherHealth = isRedefined || hasOtherChecks || routing(former) !== routing(present);
    const shown = views.filter((view) => view !== null);
    // Queries for a service leave out draining instances; those for a node do not.
    const isListedOtherwise = former?.isDraining !== present?.isDraining;
    for (const { instance, node, checks } of shown) {
      if (isRedefined) raised.add(topics.node(node));
      if (hasOtherChecks && checks.length > 0) raised.add(topics.nodeChecks(node));
      const { isInDoubt = false, checks: ofNode = [] } = this.nodeViews.get(node) ?? {};
      if (isInDoubt && views[0]?.node !== views[1]?.node)
        addStates(raised.add(topics.nodeChecks(node)), ofNode);
      if (instance.isDraining) continue;
      if (hasOtherHealth) raised.add(topics.serviceHealth(instance.service));
      if (isRedefined) raised.add(topics.service(instance.service));
      if ((hasOtherChecks || isListedOtherwise) && checks.length > 0)
        raised.add(topics.serviceChecks(instance.service));
    }
    this.raise(raised, index);
    if (this.subscribersByTopic.size === 0) return;
    for (const { instance } of shown)
      for (const topic of [topics.serviceHealth, topics.service, topics.serviceChecks])
        this.subscribersByTopic.get(topic(instance.service))?.noteChange(instance.service);
  }

  /** A node may have changed. `instancesOn` returns the instances that responses show on it, or did before. */
  noteNode(name: string, index: number, instancesOn: () => readonly Instance[]): void {
    const before: NodeView = this.nodeViews.get(name) ?? hidden;
    const after = this.viewOfNode(name);
    if (after === hidden) this.nodeViews.delete(name);
    else this.nodeViews.set(name, after);
    const { isRedefined, hasOtherChecks, raised } = compare(before, after);
    if (!isRedefined && !hasOtherChecks) return;
    if (isRedefined) raised.add(topics.nodes).add(topics.node(name));
    if (hasOtherChecks) raised.add(topics.nodeChecks(name));
    if (before.isInDoubt === true) addStates(raised, before.checks);
    if (after.isInDoubt === true) addStates(raised, after.checks);
    // When a node comes or goes, as in a change of its name, the checks of its instances move with it.
    const isMoved = before === hidden || after === hidden;
    for (const instance of instancesOn()) {
      raised.add(topics.serviceHealth(instance.service));
      if (isRedefined) raised.add(topics.service(instance.service));
      if (isMoved) raised.add(topics.serviceNames);
      const checks = isMoved ? describeServiceChecks(instance, instance.id, name) : [];
      if (checks.length > 0) raised.add(topics.serviceChecks(instance.service)).add(topics.nodeChecks(name));
      addStates(raised, checks);
    }
    this.raise(raised, index);
  }

  private viewOfNode(name: string): NodeView {
    const { nodes } = this.deps;
    const node = nodes.find(name);
    if (node === null) return hidden;
    // A member's port is that of its instance of the service `consul`.
    const definition = [node, nodes.ofCluster.find((member) => member.node.Node === name)?.port];
    const [empty, occupied] = [nodes.checks(name, false), nodes.checks(name, true)];
    const isInDoubt = empty[0]?.Status !== occupied[0]?.Status;
    return { definition, checks: isInDoubt ? [...empty, ...occupied] : empty, isInDoubt };
  }

  private raise(raised: ReadonlySet<string>, index: number): void {
    for (const topic of raised) this.deps.table.raise(topic, index);
  }

  private ring(topic: string | null): void {
    if (topic !== null) this.notifiers.get(topic)?.ring();
    else for (const notifier of this.notifiers.values()) notifier.ring();
  }
}

function named(kind: string, name: string): string {
  return `${kind} ${name.toLowerCase()}`.slice(0, topicCharsMax);
}

function viewOfInstance(instance: Instance, id: string, node: CatalogNode): InstanceView {
  return {
    instance,
    node: node.Node,
    definition: [node.Node, instance.isDraining, describeService(instance, id, node)],
    checks: describeServiceChecks(instance, id, node.Node),
  };
}

/** An instance as it was registered. As in Consul, a new address that it inherits is a change of its node only. */
function ownDefinition(instance: Instance | null, id: string, nodes: Nodes): string {
  if (instance === null) return "";
  const node = { ...nodes.of(instance), Address: instance.address };
  return JSON.stringify([
    node.Node,
    instance.isDraining,
    { ...describeService(instance, id, node), ModifyIndex: 0 },
  ]);
}

/** What differs between two views, and the topics of the whole catalog that this raises. */
function compare(
  before: View,
  after: View,
): { readonly isRedefined: boolean; readonly hasOtherChecks: boolean; readonly raised: Set<string> } {
  const raised = new Set<string>();
  const isRedefined =
    before === hidden || after === hidden
      ? before !== after
      : JSON.stringify(before.definition) !== JSON.stringify(after.definition);
  if (isRedefined) raised.add(topics.definitions);
  const changed = changedChecks(before.checks, after.checks);
  addStates(raised, changed);
  return { isRedefined, hasOtherChecks: changed.length > 0, raised };
}

/** The checks of either list that the other one does not have at the same place. */
function changedChecks(
  before: readonly HealthCheck[],
  after: readonly HealthCheck[],
): readonly HealthCheck[] {
  const differs = (other: readonly HealthCheck[]) => (check: HealthCheck, at: number) =>
    at >= other.length || JSON.stringify(check) !== JSON.stringify(other[at]);
  return [...before.filter(differs(after)), ...after.filter(differs(before))];
}

function addStates(raised: Set<string>, checks: readonly HealthCheck[]): void {
  for (const { Status } of checks) raised.add(topics.state(Status)).add(topics.state("any"));
}
