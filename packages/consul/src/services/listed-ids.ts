/**
 * The service IDs in responses.
 *
 * In Consul a node and an ID name one instance, and clients such as Traefik key their tables by that pair. Here the floating
 * instances of several hosts can have one ID on one node, so they are listed with their long IDs while they share it. The choice
 * depends only on the records, so all members agree on it.
 */

import { type Directory, hostMemberOf, type Instance, isHidden, keyOf } from "@quorate/registry";
import { consulIdOf, longIdOf } from "./description.ts";
import type { Nodes } from "./nodes.ts";
import { attributeNames, serviceNamespace } from "./service-definition.ts";

/** An instance whose listed ID has changed because of another instance. */
export type Relisted = { readonly instance: Instance; readonly formerId: string };

/** Tracks which instances share an ID on a node. The cost of a change does not depend on how many they are. */
export class ListedIds {
  private readonly directory: Directory;
  private readonly nodes: Nodes;
  /** The registry IDs that differ from the client's ID, by that ID and by {@link placeOf}. */
  private readonly renamed = new Map<string, Map<string, Set<string>>>();
  /** The listed IDs of the instances that share an ID, by registry ID. */
  private readonly shared = new Map<string, string>();

  constructor(directory: Directory, nodes: Nodes) {
    this.directory = directory;
    this.nodes = nodes;
  }

  /** The ID with which an instance is listed. */
  of(instance: Instance): string {
    return this.shared.get(instance.id) ?? consulIdOf(instance);
  }

  /** Whether another instance on the same node was registered with the same ID. */
  isShared(instance: Instance): boolean {
    return this.shared.has(instance.id);
  }

  /** An instance or its node has changed. Returns the other instances whose listed IDs change with it. */
  note(former: Instance | null, present: Instance | null): readonly Relisted[] {
    if (former !== null) this.remove(former);
    if (present !== null) this.add(present);
    const relisted: Relisted[] = [];
    for (const changed of [present, former]) {
      if (changed === null) continue;
      const sample = this.sample(changed);
      const keeper = sample.find((each) => longIdOf(each) === consulIdOf(each)) ?? sample.find(isOfNode);
      for (const instance of changed === present ? [changed, ...sample] : sample) {
        const formerId = this.of(instance);
        const id = instance.id === keeper?.id ? consulIdOf(instance) : longIdOf(instance);
        if (sample.length > 1) this.shared.set(instance.id, id);
        else this.shared.delete(instance.id);
        if (instance.id !== changed.id && this.of(instance) !== formerId)
          relisted.push({ instance, formerId });
      }
    }
    return relisted;
  }

  private add(instance: Instance): void {
    const id = consulIdOf(instance);
    if (id === instance.id) return;
    const places = this.renamed.get(id) ?? new Map<string, Set<string>>();
    const place = placeOf(instance);
    this.renamed.set(id, places.set(place, (places.get(place) ?? new Set()).add(instance.id)));
  }

  private remove(instance: Instance): void {
    this.shared.delete(instance.id);
    const id = consulIdOf(instance);
    const places = this.renamed.get(id);
    if (places === undefined) return;
    const place = placeOf(instance);
    places.get(place)?.delete(instance.id);
    if (places.get(place)?.size === 0) places.delete(place);
    if (places.size === 0) this.renamed.delete(id);
  }

  /**
   * Instances with the same client's ID on the same node as `instance`: all that may keep that ID, and enough of the others to
   * tell whether it is shared.
   */
  private sample(instance: Instance): readonly Instance[] {
    const { nodes } = this;
    const id = consulIdOf(instance);
    const places = this.renamed.get(id);
    if (places === undefined && !this.shared.has(id)) return [];
    const { Node } = nodes.of(instance);
    const member =
      instance.node === ""
        ? (hostMemberOf(instance) ?? instance.owner)
        : nodes.ofCluster.find(({ node }) => node.Node === Node)?.id;
    const at = (place: string): Iterable<string> => places?.get(place) ?? [];
    const twoAt = (place: string): readonly (string | undefined)[] => {
      const [first, second] = at(place);
      return [first, second];
    };
    const own = [...at(`bound ${member}`), ...at(`external ${Node}`)].sort();
    return [id, ...own, ...twoAt(`host ${Node}`), ...twoAt(`owner ${member}`)]
      .flatMap((each) =>
        each === undefined
          ? []
          : (this.directory.instance(keyOf({ namespace: serviceNamespace, id: each })) ?? []),
      )
      .filter((each) => !isHidden(each) && consulIdOf(each) === id && nodes.of(each).Node === Node);
  }
}

/** Whether an instance belongs to its node, and not to a remote host. */
function isOfNode(instance: Instance): boolean {
  return hostMemberOf(instance) !== null || attributeNames.external in instance.attributes;
}

/** What determines the node of an instance. Unlike the node's name, it changes only with the record. */
function placeOf(instance: Instance): string {
  const { node, owner } = instance;
  if (node !== "") return `${isOfNode(instance) ? "external" : "host"} ${node}`;
  return isOfNode(instance) ? `bound ${hostMemberOf(instance)}` : `owner ${owner}`;
}
