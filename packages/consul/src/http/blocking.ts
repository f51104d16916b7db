/**
 * Blocking queries for all routes: a client sends the index that it knows, and gets a response when the index is
 * greater or its wait time has elapsed.
 *
 * One change may wake ten thousand queries. They are served in batches with other work in between, heartbeats above
 * all, and identical queries share one read and one response body.
 */

import type { CallAccount } from "@quorate/budget";
import type { MemberClock, MemberSeams } from "@quorate/member";
import type { Blocking, ConsulRequest } from "./request.ts";
import { ConsulError, type ConsulResponse } from "./response.ts";
import { TimerWheel } from "./timer-wheel.ts";

/** A query that can be read and waited on. */
export type Resource = {
  /** Equal for requests that get the same response, including their permissions and formatting. */
  readonly shape: string;
  /** Changes whenever a read might return something else. */
  readonly version: () => number | string;
  /** Reads the current local state. A large read is charged to `account`, which lasts as long as requests share the result. */
  readonly look: (account?: CallAccount) => QueryResult | Promise<QueryResult>;
  /** Calls back, possibly spuriously, when the index may have increased. Returns a function that unsubscribes. */
  readonly watch: (wake: () => void) => () => void;
  /** The index that the client knows, if the request expresses it in another way. */
  readonly after?: number;
  /** Called with the index when a client has received its response or stopped waiting. */
  readonly answered?: (index: number) => void;
  /**
   * Members accept changes independently, so a client with a greater index may have seen content that this member lacks.
   * Such a client is never sent its own index back, and it is told of changes that stay below its index. Default false.
   */
  readonly isEventuallyConsistent?: boolean;
  /** The consistency to report in the header, if it differs from the requested one. */
  readonly effective?: string;
};

/** The result of reading a `Resource`. */
export type QueryResult = {
  /**
   * Increases with every change of the response, and if possible with nothing else. Never decreases, and is at least 1.
   */
  readonly index: number;
  /**
   * The greatest index that a client can have from this cluster. A client with a greater one gets a response at once.
   * Default: `index`.
   */
  readonly newest?: number;
  /** Builds the response. Called once, and only if a client needs it. */
  readonly answer: () => ConsulResponse | Promise<ConsulResponse>;
};

/** The dependencies of {@link BlockingQueries}. */
export type BlockingDeps = {
  readonly clock: MemberClock;
  readonly random: Pick<MemberSeams["random"], "below">;
};

/** The most waiting queries; further ones are rejected. */
const waitsMax = 50_000;
/** Queries served per event-loop iteration: a few milliseconds of work. */
const wakesPerTurn = 32;
/** How long a response is kept for other requests, and beyond that until all queries that were woken have had it. */
const sharedMs = 250;
/** The wait time is extended by up to one part in this many, so that clients do not all return at once. */
const jitterShare = 16;
/** Time between two immediate responses for the same path on one connection, if its index is not from this cluster. */
const strangerMs = 1000;
/** Paths of one connection for which that time is tracked, and the characters that tell them apart. */
const strangersMax = 100;
const pathCharsMax = 128;
/** How long a member that has begun to catch up gets to reach a client's index. */
const catchUpMs = 1000;

type Wait = { isOver: boolean; isWoken: boolean; isQueued: boolean; resume: () => void };
type Shared = {
  readonly version: number | string;
  readonly look: Promise<QueryResult>;
  answer: Promise<ConsulResponse> | null;
  /** Returns the memory of the read, once it has ended. */
  readonly release: () => void;
};

/** Holds blocking queries and responds to them. */
export class BlockingQueries {
  private readonly deps: BlockingDeps;
  private readonly wheel: TimerWheel;
  private readonly waits = new Set<Wait>();
  private queue: Wait[] = [];
  private readonly shared = new Map<string, Shared>();
  private readonly strangers = new WeakMap<object, Map<string, number>>();
  private isReleased = false;

  constructor(deps: BlockingDeps) {
    this.deps = deps;
    this.wheel = new TimerWheel(deps.clock);
  }

  /** Queries that wait now. */
  get size(): number {
    return this.waits.size;
  }

  /** Responds to a request for a resource, immediately or when it changes. @throws ConsulError */
  async answer(request: ConsulRequest, resource: Resource): Promise<ConsulResponse> {
    const { after: named, waitMs } = request.blocking;
    const { after = named } = resource;
    const { index, newest = index } = await this.look(request, resource).look;
    if (after > newest) await this.slowDown(request);
    if (after === 0 || index > after || after > newest) return this.finish(request, resource, 0);
    if (this.waits.size >= waitsMax)
      throw new ConsulError(429, `${waitsMax} blocking queries are already waiting; try again later`);
    await this.hold(request, resource, { after, waitMs }, index);
    return this.finish(request, resource, resource.isEventuallyConsistent === true ? 0 : after);
  }

  /** Responds to all blocked queries with the current state. Later queries do not block. */
  release(): void {
    this.isReleased = true;
    for (const wait of this.waits) this.end(wait);
  }

  /** Resolves when the index has increased, the wait time has elapsed, or the client has disconnected. */
  private async hold(
    request: ConsulRequest,
    resource: Resource,
    { after, waitMs }: Blocking,
    firstIndex: number,
  ): Promise<void> {
    const { random } = this.deps;
    const wait: Wait = { isOver: this.isReleased, isWoken: false, isQueued: false, resume: () => undefined };
    this.waits.add(wait);
    const limitMs = waitMs + random.below(Math.floor(waitMs / jitterShare) + 1);
    const cancel = this.wheel.at(limitMs, () => this.end(wait));
    const unwatch = resource.watch(() => this.wake(wait));
    request.head.onClose(() => this.end(wait));
    let cancelCatchUp: (() => void) | null = null;
    try {
      // The resource may have changed between the first read and the start of the watch.
      while (!wait.isOver) {
        const index = await this.indexOf(request, resource);
        if (index > after) break;
        if (index === after) cancelCatchUp?.();
        else if (index !== firstIndex && resource.isEventuallyConsistent === true)
          cancelCatchUp ??= this.wheel.at(catchUpMs, () => this.end(wait));
        if (!wait.isWoken && !wait.isOver) await new Promise<void>((resolve) => (wait.resume = resolve));
        wait.isWoken = false;
      }
    } finally {
      this.waits.delete(wait);
      cancel();
      cancelCatchUp?.();
      unwatch();
    }
  }

  private async indexOf(request: ConsulRequest, resource: Resource): Promise<number> {
    return (await this.look(request, resource).look).index;
  }

  /** Adds the index to a response. If nothing has changed, it is at least the client's index. */
  private async finish(request: ConsulRequest, resource: Resource, after: number): Promise<ConsulResponse> {
    const shared = this.look(request, resource);
    const { index, answer } = await shared.look;
    // A rejection is shared too, because finding that a response is too large takes time.
    shared.answer ??= new Promise((resolve) => resolve(answer()));
    const { status, headers, body } = await shared.answer;
    const { answered } = resource;
    if (answered !== undefined) request.head.onClose(() => answered(index));
    return { status, headers: { ...headers, "X-Consul-Index": String(Math.max(1, index, after)) }, body };
  }

  private look({ head }: ConsulRequest, resource: Resource): Shared {
    const version = resource.version();
    const { shape } = resource;
    const known = this.shared.get(shape);
    if (known?.version === version) return known;
    known?.release();
    const account = head.openAccount?.();
    const look = new Promise<QueryResult>((resolve) => resolve(resource.look(account)));
    const close = (): void => account?.close();
    const shared: Shared = { version, look, answer: null, release: () => void look.then(close, close) };
    if (this.shared.size === 0) this.wheel.at(sharedMs, () => this.expireShared());
    this.shared.set(shape, shared);
    // A failed read is not shared with later requests.
    look.catch(() => {
      close();
      if (this.shared.get(shape) === shared) this.shared.delete(shape);
    });
    return shared;
  }

  /** Drops the shared responses after the queries that are queued now have taken them, however long that takes. */
  private expireShared(): void {
    const expire = (): void => {
      for (const { release } of this.shared.values()) release();
      this.shared.clear();
    };
    const resume = (): void => this.deps.clock.defer(expire);
    this.wake({ isOver: true, isWoken: false, isQueued: false, resume });
  }

  private wake(wait: Wait): void {
    wait.isWoken = true;
    if (wait.isQueued) return;
    wait.isQueued = true;
    this.queue.push(wait);
    if (this.queue.length === 1) this.deps.clock.defer(this.turn);
  }

  private end(wait: Wait): void {
    wait.isOver = true;
    this.wake(wait);
  }

  private readonly turn = (): void => {
    const now = this.queue.slice(0, wakesPerTurn);
    this.queue = this.queue.slice(wakesPerTurn);
    for (const wait of now) {
      wait.isQueued = false;
      wait.resume();
    }
    if (this.queue.length > 0) this.deps.clock.defer(this.turn);
  };

  /**
   * A client with another member's index starts over. One that keeps sending such indexes, from behind a proxy, must
   * not spin.
   */
  private async slowDown({ head: { connection }, path }: ConsulRequest): Promise<void> {
    const nowMs = this.deps.clock.now();
    const paths = this.strangers.getOrInsertComputed(connection, () => new Map<string, number>());
    const key = path.slice(0, pathCharsMax);
    if (paths.size >= strangersMax && !paths.has(key)) paths.clear();
    const fromMs = paths.get(key) ?? nowMs;
    paths.set(key, Math.max(nowMs, fromMs) + strangerMs);
    if (fromMs > nowMs) await new Promise<void>((resolve) => void this.wheel.at(fromMs - nowMs, resolve));
  }
}
