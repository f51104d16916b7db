/**
 * The requests of one process for one key that have not ended, or for streams, begun. A lane keeps their order through a move.
 *
 * All requests in flight go to one hold over one link. A holder that refuses one refuses all later ones. So the lane waits until it has them
 * all back, and then sends them to the next hold in their first order. A request that may have begun is never sent again.
 */

import type { ClientError } from "@quorate/etcd-client/error";
import type { Destination, Exchange, Reply, Request } from "../exchange.ts";
import { type Linked, LinkedList } from "../linked-list.ts";

/** Where a key's requests go. */
export type Route = Pick<Request, "process" | "shard" | "token"> & {
  readonly destination: Destination;
  readonly isLocal: boolean;
};

/** A request in a lane. */
export type Traveller = Pick<Request, "method" | "input" | "isStream" | "isNested"> &
  Linked<Traveller> & {
    /** Rises with each request. */
    readonly number: number;
    /** Null while it waits in the lane. */
    exchange: Exchange | null;
    /** Gets the replies, except those that make the lane send it again. */
    onReply(reply: Reply): void;
    /** Returns false if it has ended instead of taking this route. */
    accepts(route: Route): boolean;
    /** Does nothing once it has ended. */
    end(error: ClientError): void;
  };

export type LaneDeps = {
  /** Null while the key has no holder that can be reached. It may end the waiting requests. */
  findRoute(lane: Lane): Route | null;
  onEmpty(lane: Lane): void;
};

/** Sends one key's requests to its holder. */
export class Lane {
  readonly key: string;
  readonly waiting = new LinkedList<Traveller>();
  /** How many of its requests are calls. */
  calls = 0;
  private readonly deps: LaneDeps;
  private readonly inFlight = new LinkedList<Traveller>();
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

  /** A copy, in their order. */
  get travellers(): Traveller[] {
    return [...this.inFlight.items(), ...this.waiting.items()].sort(byNumber);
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
    if (!isSame && this.inFlight.size > 0)
      for (const one of this.inFlight.items().toReversed())
        if (one.exchange?.withdraw() === true) this.takeBack(one);
    const isClear = this.inFlight.size === 0 || (isSame && !this.isRewinding);
    if (route !== null && route.token !== this.refusedToken && isClear) this.sendAll(route);
    this.isAdvancing = false;
  }

  private sendAll(route: Route): void {
    const { waiting } = this;
    if (this.isRewinding) for (const one of waiting.items().sort(byNumber)) waiting.add(one);
    this.route = route;
    this.isRewinding = false;
    for (let traveller = waiting.first; traveller !== null; traveller = waiting.first)
      if (traveller.accepts(route)) this.send(traveller, route);
  }

  private send(traveller: Traveller, { process, shard, token, destination }: Route): void {
    const { key } = this;
    const { method, input, isStream, isNested } = traveller;
    this.inFlight.add(traveller);
    traveller.exchange = destination.request(
      { process, shard, token, key, method, input, isStream, isNested },
      (reply) => {
        const isReturned =
          (reply.kind === "moved" || reply.kind === "unsent") && traveller.list === this.inFlight;
        if (!isReturned) return traveller.onReply(reply);
        if (reply.kind === "moved") this.refusedToken = token;
        this.takeBack(traveller);
        if (this.inFlight.size === 0) this.advance();
      },
    );
  }

  private takeBack(traveller: Traveller): void {
    traveller.exchange = null;
    this.waiting.add(traveller);
    this.isRewinding = true;
  }
}

function byNumber(one: Traveller, other: Traveller): number {
  return one.number - other.number;
}
