/**
 * The read view for service discovery: instances by name, an index that shows changes, and which followers have seen
 * them.
 *
 * This index is local to the member and serves followers that stay connected to it. It belongs to one name, increases
 * whenever the contents under that name may have changed, and never decreases, even across restarts. The indexes that
 * are equal on all members are in index-table.ts.
 *
 * A hidden instance (records/hiding.ts) is in no list. It can be found by its key, and listeners get its changes.
 */

import { isHidden } from "./records/hiding.ts";
import { type Instance, keyOf } from "./records/instance.ts";

/** A client that follows a service, or the list of services. */
export type Follower = {
  /** Identifies the follower to operators. */
  readonly name: string;
  /** Called for each change, from within it: only take note. */
  readonly onChange: () => void;
};

/** A follower's subscription. */
export type Following = {
  /** Confirms the index up to which the follower has been notified, so that a drain need not wait for it. */
  confirm(index: number): void;
  /** Stops following. */
  end(): void;
};

type Place = { readonly follower: Follower; confirmed: number };

/** A name: a service, or the list of a namespace's services. */
class Topic {
  readonly instances = new Map<string, Instance>();
  /** How many of them have a tag. */
  readonly tags = new Map<string, number>();
  readonly places = new Set<Place>();
  index = 0;
  /** Until when a client may use a cached response, by the clock of the member that records it. */
  cachedUntilMs = Number.NEGATIVE_INFINITY;
  sorted: readonly Instance[] | null = null;
}

/** The services of one namespace. */
class Space {
  readonly services = new Map<string, Topic>();
  /** Their names, by the name in small letters. */
  readonly spellings = new Map<string, readonly string[]>();
  readonly list = new Topic();
}

/** Called for every change of an instance; null: it is not shown. `removalIndex` is that of its removal's record, or 0. */
export type DirectoryListener = (
  former: Instance | null,
  present: Instance | null,
  removalIndex: number,
) => void;

const nobody: readonly Instance[] = [];

/** Instances by namespace and service. */
export class Directory {
  private readonly spaces = new Map<string, Space>();
  private readonly shown = new Map<string, Instance>();
  /** For each key that is overridden: what would be shown otherwise. */
  private readonly overridden = new Map<string, Instance | null>();
  private readonly lowestIndex: () => number;
  private readonly listeners = new Set<DirectoryListener>();
  private lastIndex = 0;

  /** @param lowestIndex what the next index must at least be, such as microseconds since 1970 */
  constructor(lowestIndex: () => number) {
    this.lowestIndex = lowestIndex;
  }

  /** Makes all future indexes greater than this one, which an earlier process may have issued. */
  continueAbove(index: number): void {
    this.lastIndex = Math.max(this.lastIndex, index);
  }

  /** Names of namespaces that have services, in order. */
  namespaces(): readonly string[] {
    const filled = [...this.spaces].filter(([, { services }]) => someFilled(services));
    return filled.map(([name]) => name).sort();
  }

  /** Names of services that have instances, in order. */
  services(namespace: string): readonly string[] {
    const services = this.spaces.get(namespace)?.services ?? [];
    return [...services]
      .filter(([, { instances }]) => instances.size > 0)
      .map(([name]) => name)
      .sort();
  }

  /** Names of services that have instances and are this one but for the case of letters, in order: to DNS they are one. */
  spellings(namespace: string, service: string): readonly string[] {
    const space = this.spaces.get(namespace);
    const names = space?.spellings.get(service.toLowerCase()) ?? [];
    return names.filter((name) => (space?.services.get(name)?.instances.size ?? 0) > 0);
  }

  /** Tags that instances of a service have, in order. */
  tags(namespace: string, service: string): readonly string[] {
    return [...(this.spaces.get(namespace)?.services.get(service)?.tags.keys() ?? [])].sort();
  }

  /** The instances of all namespaces, including hidden ones. */
  all(): Iterable<Instance> {
    return this.shown.values();
  }

  /** An instance by its key, also a hidden one. */
  instance(key: string): Instance | null {
    return this.shown.get(key) ?? null;
  }

  /** Instances of a service, in the order of their ids: all but the hidden ones, whatever their health. */
  instances(namespace: string, service: string): readonly Instance[] {
    const topic = this.spaces.get(namespace)?.services.get(service);
    if (topic === undefined) return nobody;
    topic.sorted ??= [...topic.instances.values()].sort((one, other) => (one.id < other.id ? -1 : 1));
    return topic.sorted;
  }

  /** How many instances a service has. */
  size(namespace: string, service: string): number {
    return this.spaces.get(namespace)?.services.get(service)?.instances.size ?? 0;
  }

  /** The index of a service; that of the list if it never had an instance, which rises when it gets one. */
  serviceIndex(namespace: string, service: string): number {
    return this.spaces.get(namespace)?.services.get(service)?.index ?? this.listIndex(namespace);
  }

  /** The index of the list of services: which there are, and their tags. */
  listIndex(namespace: string): number {
    const { list } = this.spaceOf(namespace);
    // Never 0: clients take that for a fault.
    if (list.index === 0) list.index = this.drawIndex();
    return list.index;
  }

  /** Draws an index above all others, for something that is shown beside the instances. */
  drawIndex(): number {
    this.lastIndex = Math.max(this.lastIndex + 1, this.lowestIndex());
    return this.lastIndex;
  }

  /** Calls a function after every change. Returns a function that unsubscribes. */
  subscribe(listener: DirectoryListener): () => void {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }

  /** Follows a service; `null`: the list of services. */
  follow(namespace: string, service: string | null, follower: Follower): Following {
    const space = this.spaceOf(namespace);
    const topic = service === null ? space.list : topicOf(space, service);
    if (topic.index === 0) topic.index = this.listIndex(namespace);
    const place = { follower, confirmed: 0 };
    topic.places.add(place);
    return {
      confirm: (index) => {
        place.confirmed = Math.max(place.confirmed, index);
      },
      end: () => {
        topic.places.delete(place);
        if (service !== null && space.services.get(service) === topic)
          this.dropIfUnused(space, service, topic);
      },
    };
  }

  /** The followers of a service that have not confirmed an index. */
  unconfirmed(namespace: string, service: string, index: number): readonly string[] {
    const places = this.spaces.get(namespace)?.services.get(service)?.places ?? [];
    return [...places].filter(({ confirmed }) => confirmed < index).map(({ follower }) => follower.name);
  }

  /** Records that a response may be cached until the given time, which a drain waits for. */
  noteCached(namespace: string, service: string, untilMs: number): void {
    const topic = this.spaces.get(namespace)?.services.get(service);
    if (topic !== undefined) topic.cachedUntilMs = Math.max(topic.cachedUntilMs, untilMs);
  }

  /** Until when earlier responses may be cached. */
  cachedUntilMs(namespace: string, service: string): number {
    return this.spaces.get(namespace)?.services.get(service)?.cachedUntilMs ?? Number.NEGATIVE_INFINITY;
  }

  /** Shows an instance as it is now, or no longer. */
  replace(key: string, present: Instance | null, removalIndex = 0): void {
    if (this.overridden.has(key)) this.overridden.set(key, present);
    else this.show(key, present, removalIndex);
  }

  /** Shows an instance of the store in place of whatever {@link replace} says about its key; null ends that. */
  override(key: string, present: Instance | null): void {
    const beneath = this.overridden.has(key) ? (this.overridden.get(key) ?? null) : this.instance(key);
    if (present === null) this.overridden.delete(key);
    else this.overridden.set(key, beneath);
    this.show(key, present ?? beneath, 0);
  }

  private show(key: string, present: Instance | null, removalIndex: number): void {
    const former = this.instance(key);
    if (present === null) this.shown.delete(key);
    else this.shown.set(key, present);
    const listed = present === null || isHidden(present) ? null : present;
    if (former !== null && !isHidden(former) && former.service !== listed?.service) this.remove(former);
    if (listed !== null) this.put(listed);
    for (const listener of this.listeners) listener(former, present, removalIndex);
  }

  private put(instance: Instance): void {
    const space = this.spaceOf(instance.namespace);
    const topic = topicOf(space, instance.service);
    const isFirst = topic.instances.size === 0;
    const former = topic.instances.get(keyOf(instance));
    topic.instances.set(keyOf(instance), instance);
    const hasNewTags = count(topic.tags, instance.tags, 1);
    const hasLostTags = former !== undefined && count(topic.tags, former.tags, -1);
    this.raise(topic);
    if (isFirst || hasNewTags || hasLostTags) this.raise(space.list);
  }

  private remove(instance: Instance): void {
    const space = this.spaceOf(instance.namespace);
    const topic = topicOf(space, instance.service);
    if (!topic.instances.delete(keyOf(instance))) return;
    const hasLostTags = count(topic.tags, instance.tags, -1);
    this.raise(topic);
    if (hasLostTags || topic.instances.size === 0) this.raise(space.list);
    this.dropIfUnused(space, instance.service, topic);
  }

  /** A name that nobody uses costs nothing: from then on it has the list's index, which is no lower. */
  private dropIfUnused(space: Space, service: string, topic: Topic): void {
    if (topic.instances.size > 0 || topic.places.size > 0) return;
    space.list.index = Math.max(space.list.index, topic.index);
    space.services.delete(service);
    const key = service.toLowerCase();
    const others = space.spellings.get(key)?.filter((name) => name !== service) ?? [];
    if (others.length === 0) space.spellings.delete(key);
    else space.spellings.set(key, others);
  }

  private raise(topic: Topic): void {
    topic.sorted = null;
    topic.index = this.drawIndex();
    for (const { follower } of topic.places) follower.onChange();
  }

  private spaceOf(namespace: string): Space {
    let space = this.spaces.get(namespace);
    if (space === undefined) {
      space = new Space();
      this.spaces.set(namespace, space);
    }
    return space;
  }
}

function topicOf({ services, spellings }: Space, service: string): Topic {
  let topic = services.get(service);
  if (topic === undefined) {
    topic = new Topic();
    services.set(service, topic);
    const key = service.toLowerCase();
    spellings.set(key, [...(spellings.get(key) ?? []), service].sort());
  }
  return topic;
}

/** Counts tags up or down. True: a tag came, or went. */
function count(tags: Map<string, number>, changed: readonly string[], by: 1 | -1): boolean {
  let isOther = false;
  for (const tag of changed) {
    const left = (tags.get(tag) ?? 0) + by;
    if (left === 0) tags.delete(tag);
    else tags.set(tag, left);
    if (left === 0 || (by === 1 && left === 1)) isOther = true;
  }
  return isOther;
}

function someFilled(services: ReadonlyMap<string, Topic>): boolean {
  for (const { instances } of services.values()) if (instances.size > 0) return true;
  return false;
}
