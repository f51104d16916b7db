/**
 * The clients that follow one service through this front end. The directory counts them as one follower.
 *
 * A client receives a response and returns with its index. That shows how many clients have seen each index without
 * identifying them, so a drain can wait until all of them have seen it.
 */

import type { MemberClock } from "@quorate/member";
import type { Directory, Following } from "@quorate/registry";

/** The dependencies of {@link Subscribers}. */
export type SubscribersDeps = {
  readonly clock: Pick<MemberClock, "now" | "setTimer">;
  readonly directory: Directory;
  readonly namespace: string;
  /** In any letter case. */
  readonly service: string;
  /** The index that a response would have now. */
  readonly index: () => number;
  /** Called when the last client has gone. */
  readonly onEmpty: () => void;
};

/** A response with `index` or a greater one shows everything up to `directoryIndex`, which the directory counts for itself. */
type Change = { readonly index: number; readonly directoryIndex: number };

/** Changes that are remembered while a client has not seen them. */
const changesMax = 1000;

/** The clients that have received the same index. */
type Told = {
  /** Clients whose queries are blocked. */
  held: number;
  /** Clients that have a response and are expected to query again. */
  away: number;
  /** When those stop being counted. */
  untilMs: number;
};

/** How long a client that does not query again is assumed to use its last response. */
const awayMs = 2000;

/** The clients of one service. */
export class Subscribers {
  private readonly deps: SubscribersDeps;
  private readonly told = new Map<number, Told>();
  /** By spelling of the service's name. */
  private readonly followings = new Map<string, Following>();
  private readonly changes: Change[] = [];
  private isSweeping = false;

  constructor(deps: SubscribersDeps) {
    this.deps = deps;
    for (const name of deps.directory.spellings(deps.namespace, deps.service)) this.noteChange(name);
  }

  /** The number of known clients. */
  get size(): number {
    let size = 0;
    for (const { held, away } of this.told.values()) size += held + away;
    return size;
  }

  /** An instance with this spelling of the name has changed, and the index already covers that. */
  noteChange(service: string): void {
    const { directory, namespace, index } = this.deps;
    if (!this.followings.has(service)) {
      const describe = (): string => `${this.size} of Consul's clients`;
      const follower = {
        get name() {
          return describe();
        },
        onChange: () => undefined,
      };
      this.followings.set(service, directory.follow(namespace, service, follower));
    }
    // Forgetting a change only delays its confirmation until the next one is confirmed.
    if (this.changes.length === changesMax) this.changes.pop();
    this.changes.push({ index: index(), directoryIndex: directory.drawIndex() });
    this.confirm();
  }

  /** A client that has seen this index waits. Returns a function that ends the wait. */
  hold(index: number): () => void {
    const told = this.at(index);
    told.held++;
    // The client is one of those that received this index.
    if (told.away > 0) told.away--;
    this.confirm();
    return () => {
      told.held--;
      this.expect(told);
    };
  }

  /** A client has received a response. `former` is the index in its query; 0 if none. */
  answered(former: number, index: number): void {
    const known = this.told.get(former);
    if (known !== undefined && known.away > 0) known.away--;
    this.expect(this.at(index));
    this.confirm();
  }

  private at(index: number): Told {
    return this.told.getOrInsertComputed(index, () => ({ held: 0, away: 0, untilMs: 0 }));
  }

  private expect(told: Told): void {
    told.away++;
    told.untilMs = this.deps.clock.now() + awayMs;
    this.sweepLater();
  }

  /** Confirms to the directory the changes that all clients have seen. */
  private confirm(): void {
    let lowest = Number.POSITIVE_INFINITY;
    for (const [index, { held, away }] of this.told) {
      if (held + away === 0) this.told.delete(index);
      else if (index < lowest) lowest = index;
    }
    if (lowest === Number.POSITIVE_INFINITY) return;
    const seen = this.changes
      .splice(0, this.changes.findLastIndex(({ index }) => index <= lowest) + 1)
      .at(-1);
    if (seen === undefined) return;
    for (const following of this.followings.values()) following.confirm(seen.directoryIndex);
  }

  private sweepLater(): void {
    if (this.isSweeping) return;
    this.isSweeping = true;
    this.deps.clock.setTimer(() => {
      this.isSweeping = false;
      const nowMs = this.deps.clock.now();
      for (const told of this.told.values()) if (told.untilMs <= nowMs) told.away = 0;
      this.confirm();
      if (this.told.size === 0) {
        for (const following of this.followings.values()) following.end();
        this.deps.onEmpty();
      } else if ([...this.told.values()].some(({ away }) => away > 0)) {
        this.sweepLater();
      }
    }, awayMs / 2);
  }
}
