/**
 * The requests of one process for one key that have not ended, or for streams, begun. A lane keeps their order through a move.
 *
 * All requests in flight go to one hold over one link. A holder that refuses one refuses all later ones. So the lane waits until it has them
 * all back, and then sends them to the next hold in their first order. A request that may have begun is never sent again.
 */

import type { Destination, Exchange, Reply, Request } from "../exchange.ts";

/** Where a key's requests go. */
export type Route = Pick<Request, "process" | "shard" | "token"> & {
  readonly destination: Destination;
  readonly isLocal: boolean;
};

/** A request in a lane. */
export type Traveller = Pick<Request, "method" | "input" | "isStream" | "isNested"> & {
  /** Rises with each request. */
  readonly number: number;
  /** Null while it waits in the lane. */
  exchange: Exchange | null;
  /** Gets the replies, except those that make the lane send it again. */
  onReply(reply: Reply): void;
  /** Returns false if it has ended instead of taking this route. */
  accepts(route: Route): boolean;
};

export type LaneDeps = {
  /** Null while the key has no holder that can be reached. It may end the waiting requests. */
  findRoute(lane: Lane): Route | null;
  onEmpty(lane: Lane): void;
};

/** Sends one key's requests to its holder. */
export class Lane {
  readonly key: string;
  readonly waiting = new Set<Traveller>();
  /** How many of its requests are calls. */
  calls = 0;
  private readonly deps: LaneDeps;
  private readonly inFlight = new Set<Traveller>();
  /** That of the requests in flight. */
  private route: Route | null = null;
  private refusedToken = 0;
  /** Whether requests have come back, so that those in flight must too before any leaves. */
  private isRewinding = false;
  private isAdvancing = false;

  constructor(key: string, deps: LaneDeps) {
    this.key = key;
    this.deps = deps;
  }

  private get size(): number {
    return this.waiting.size + this.inFlight.size;
  }

  add(traveller: Traveller): void {
    this.calls += Number(!traveller.isStream);
    this.waiting.add(traveller);
    this.advance();
  }

  /** Takes out a request that has ended, or a stream that has begun. */
  remove(traveller: Traveller): void {
    if (!this.waiting.delete(traveller) && !this.inFlight.delete(traveller)) return;
    this.calls -= Number(!traveller.isStream);
    if (this.size === 0) this.deps.onEmpty(this);
    else if (this.inFlight.size === 0) this.advance();
  }

  /** Sends what waits, if it can. Call it when the route may have changed. */
  advance(): void {
    if (this.isAdvancing || this.size === 0) return;
    this.isAdvancing = true;
    const route = this.deps.findRoute(this);
    const isSame = route?.token === this.route?.token && route?.destination === this.route?.destination;
    // The link to a former holder may never open.
    if (!isSame)
      for (const one of [...this.inFlight].toReversed())
        if (one.exchange?.withdraw() === true) this.takeBack(one);
    const isClear = this.inFlight.size === 0 || (isSame && !this.isRewinding);
    if (route !== null && route.token !== this.refusedToken && isClear) this.sendAll(route);
    this.isAdvancing = false;
  }

  private sendAll(route: Route): void {
    const { key, waiting } = this;
    const { process, shard, token, destination } = route;
    const travellers = this.isRewinding
      ? [...waiting].sort((one, other) => one.number - other.number)
      : waiting;
    [this.route, this.isRewinding] = [route, false];
    for (const traveller of travellers) {
      if (!traveller.accepts(route)) continue;
      const { method, input, isStream, isNested } = traveller;
      waiting.delete(traveller);
      this.inFlight.add(traveller);
      traveller.exchange = destination.request(
        { process, shard, token, key, method, input, isStream, isNested },
        (reply) => {
          const isReturned =
            (reply.kind === "moved" || reply.kind === "unsent") && this.inFlight.has(traveller);
          if (!isReturned) return traveller.onReply(reply);
          if (reply.kind === "moved") this.refusedToken = token;
          this.takeBack(traveller);
          if (this.inFlight.size === 0) this.advance();
        },
      );
    }
  }

  private takeBack(traveller: Traveller): void {
    traveller.exchange = null;
    this.inFlight.delete(traveller);
    this.waiting.add(traveller);
    this.isRewinding = true;
  }
}
