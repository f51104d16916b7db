/**
 * A service as its callers use it: the list of instances, load balancing, and calls with failover.
 */

import { ClientError } from "@quorate/client";
import { checkOptions, type Rules, rule, toNumber } from "@quorate/etcd-client/arguments";
import { pause } from "@quorate/foundation";
import { type CallOptions, ServiceCaller, type Work } from "./calling/caller.ts";
import { type Balance, Chooser } from "./calling/chooser.ts";
import { callOptionsOf, type FetchOptions, sendHttp } from "./calling/http-call.ts";
import type { ListStaleness, ServiceList } from "./discovering/service-list.ts";
import type { ServiceInstance } from "./instance.ts";
import type { Context } from "./settings.ts";

/** Options of `service`. */
export type ServiceOptions = {
  /** Selects the instances that have all of these tags. */
  readonly tags?: readonly string[];
  /** Selects the instances whose metadata has all of these values. */
  readonly meta?: Readonly<Record<string, string>>;
  /** The caller's zone; default: the zone in the registry's options. */
  readonly zone?: string;
  /** The load-balancing policy; default `weighted`. */
  readonly balance?: Balance;
  /** Timeout for establishing a connection; default 200. */
  readonly dialTimeoutMs?: number;
  /** Timeout of each attempt of a call; default 500. */
  readonly timeoutMs?: number;
  /** How long the first call waits for a list; default 5,000. */
  readonly listTimeoutMs?: number;
};

export const serviceRules: Rules<ServiceOptions> = {
  tags: rule.orFalsy(rule.texts),
  meta(name, meta: object) {
    if (typeof meta !== "object" || Symbol.iterator in meta)
      throw new ClientError("invalid", `${name} must be a plain object, such as { track: "canary" }`);
    for (const [key, value] of Object.entries(meta)) rule.text(`"${key}" in ${name}`, value);
  },
  zone: rule.orFalsy(rule.text),
  balance: rule.orFalsy(rule.choice(["least-pending", "weighted"], /^least/i)),
  dialTimeoutMs: rule.numeric,
  timeoutMs: rule.numeric,
  listTimeoutMs: rule.numeric,
};

const attemptRules = {
  isIdempotent: rule.flag,
  timeoutMs: rule.numeric,
  triesMax: rule.numeric,
  signal: rule.signal,
};
const callRules: Rules<CallOptions> = { ...attemptRules, isFault: rule.function, isFailure: rule.function };
const fetchRules: Rules<FetchOptions> = {
  ...attemptRules,
  method: rule.text,
  headers: true,
  body: true,
  agent: true,
};

/** One service, or the instances of it that the options select. Iterate over it for its instances, now and after each change. */
export class Service implements AsyncIterable<readonly ServiceInstance[]> {
  readonly name: string;
  private readonly list: ServiceList;
  private readonly select: (instances: readonly ServiceInstance[]) => readonly ServiceInstance[];
  private readonly chooser: Chooser;
  private readonly caller: ServiceCaller;
  private readonly dialTimeoutMs: number;
  private readonly timeoutMs: number;
  private readonly listTimeoutMs: number;
  private readonly ended: AbortSignal;

  /** By the registry only. */
  constructor(context: Context, list: ServiceList, options: ServiceOptions, ended: AbortSignal) {
    const { zone = context.zone, balance = "weighted", timeoutMs = 500 } = options;
    const { dialTimeoutMs = 200, listTimeoutMs = 5_000 } = options;
    const { clock, random, emit } = context;
    const { service } = list;
    this.name = service;
    this.list = list;
    const [tags, meta] = [[...(options.tags || [])], Object.entries(options.meta ?? {})];
    const conditions = [...tags.map((tag) => `the tag ${tag}`), ...meta.map((entry) => entry.join("="))];
    const matches = (instance: ServiceInstance): boolean =>
      tags.every((tag) => instance.tags.includes(tag)) &&
      meta.every(([key, value]) => instance.meta[key] === value);
    this.select = (instances) => (conditions.length === 0 ? instances : instances.filter(matches));
    const title = conditions.length === 0 ? service : `${service} with ${conditions.join(" and ")}`;
    this.dialTimeoutMs = toNumber(dialTimeoutMs);
    this.timeoutMs = toNumber(timeoutMs);
    this.listTimeoutMs = listTimeoutMs;
    this.ended = ended;
    this.chooser = new Chooser({
      balance,
      zone,
      clock,
      random,
      onEject: ({ id }) => emit({ type: "instance-ejected", service, id }),
      onRestore: ({ id }) => emit({ type: "instance-restored", service, id }),
    });
    this.caller = new ServiceCaller({ service: title, chooser: this.chooser, timeoutMs, clock, random });
    this.subscribe(async (instances) => {
      const lastPickMs = this.chooser.update(instances);
      // A call to a recently picked instance may still be connecting, which takes at most this long.
      const waitMs = lastPickMs + this.dialTimeoutMs - clock.now();
      if (waitMs > 0) await pause(clock, waitMs, ended);
    });
  }

  /** All known instances in any state, sorted by ID. Empty until the first list arrives. */
  instances(): readonly ServiceInstance[] {
    return this.select(this.list.instances);
  }

  /** How stale the list may be, in milliseconds; Infinity if there is no list yet. */
  get ageMs(): number {
    return this.list.ageMs;
  }

  /** The staleness of the list: its source, and what the reporting member could know. */
  get standing(): ListStaleness {
    return this.list.standing;
  }

  /**
   * Resolves when a list has arrived from a member or, if none responds, from disk. Throws ClientError `unavailable`.
   */
  ready(timeoutMs = this.listTimeoutMs): Promise<void> {
    return this.list.ready(timeoutMs);
  }

  /**
   * Picks the next instance; null if none is available. Use it immediately: a drain does not wait for a kept result.
   */
  pick(): ServiceInstance | null {
    return this.chooser.pick()?.instance ?? null;
  }

  /**
   * Runs `work` against an instance, and retries on another one if it fails and may be repeated. Throws the error of
   * the last attempt, or ClientError `unavailable` (no instance is available), `timeout` or `canceled`.
   */
  async call<T>(work: Work<T>, options: CallOptions<T> = {}): Promise<T> {
    rule.function("the work of a call", work);
    checkOptions<CallOptions<T>>("call", options, callRules);
    return this.run(work, options);
  }

  /**
   * Sends an HTTP request to an instance and returns a `fetch` response. A request that has been sent is repeated only if
   * its method reads, or with `isIdempotent`. The timeout covers the response headers, and `signal` also the body.
   * Reading the body throws ClientError `timeout` after five minutes without data, or after the timeout if that is longer.
   */
  async fetch(path: string, options: FetchOptions = {}): Promise<Response> {
    rule.text("the path of a fetch", path);
    checkOptions("fetch", options, fetchRules);
    const request = { ...options, timeoutMs: options.timeoutMs ?? this.timeoutMs };
    let former: Response | null = null;
    return this.run(async (instance, signal) => {
      // Its connection is free again.
      await former?.body?.cancel().catch(() => undefined);
      former = await sendHttp(instance, path, request, this.dialTimeoutMs, signal);
      return former;
    }, callOptionsOf(options));
  }

  /**
   * Calls `listener` with each list from now on, and returns a function that unsubscribes. A drain waits for the
   * listener to finish.
   */
  subscribe(listener: (instances: readonly ServiceInstance[]) => void | Promise<void>): () => void {
    rule.function("the listener", listener);
    return this.list.subscribe((instances) => listener(this.select(instances)));
  }

  /**
   * Yields the current instances and the list after each change; a slow consumer gets only the latest. A drain waits
   * for the loop's next iteration. Ends when the registry is closed.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<readonly ServiceInstance[], void, undefined> {
    if (this.ended.aborted) return;
    let news = Promise.withResolvers<void>();
    const lists: (readonly ServiceInstance[])[] = [];
    /** Confirms the lists that the loop has not gone through yet. */
    const waiting: (() => void)[] = [];
    const unsubscribe = this.subscribe((instances) => {
      const { promise, resolve } = Promise.withResolvers<void>();
      lists[0] = instances;
      waiting.push(resolve);
      news.resolve();
      return promise;
    });
    const end = (): void => news.resolve();
    this.ended.addEventListener("abort", end);
    try {
      for (;;) {
        await news.promise;
        const newest = lists.pop();
        if (this.ended.aborted || newest === undefined) return;
        news = Promise.withResolvers();
        const taken = waiting.length;
        yield newest;
        for (const confirm of waiting.splice(0, taken)) confirm();
      }
    } finally {
      for (const confirm of waiting) confirm();
      unsubscribe();
      this.ended.removeEventListener("abort", end);
    }
  }

  private async run<T>(work: Work<T>, options: CallOptions<T>): Promise<T> {
    if (this.ageMs === Number.POSITIVE_INFINITY) await this.list.ready(this.listTimeoutMs);
    return this.caller.call(work, options);
  }
}
