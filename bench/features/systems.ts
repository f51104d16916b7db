/**
 * The features of Quorate and their equivalents on Redis, behind one interface. This code runs in a replica's process.
 */

import type { Client } from "@quorate/client";
import type * as Quorate from "@quorate/quorate";
import type { Contender, Redis } from "../coordination/loads.ts";

/** A replica of a built package. `built` gives the URL of one of its entry points. */
export type Build = {
  readonly client: Client;
  readonly root: typeof Quorate;
  readonly built: (name: string) => string;
};

export type Entry = { readonly count: number; readonly note: string };

export type EntryMap = {
  set(key: string, value: Entry, options?: { ttlSeconds: number }): Promise<unknown>;
  update(key: string, change: (value: Entry | undefined) => Entry): Promise<unknown>;
  /** The current values, after all acknowledged writes. */
  read(keys: readonly string[]): Promise<(Entry | undefined)[]>;
  close(): void;
};

export type Jobs = {
  /** `when` is a cron expression, or a time. */
  set(id: number, when: string | Date): Promise<unknown>;
  /** The number of stored cron schedules. */
  count(): Promise<number>;
};

/** Redis ignores `shares`. */
export type RateOptions = { readonly limit: number; readonly windowMs: number; readonly shares?: true };

export type Features = {
  /** Null on Redis. */
  readonly build: Build | null;
  readonly createStore: Contender["createStore"];
  put(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<string | undefined>;
  /** Resolves to the new total. */
  add(counter: string, amount: number): Promise<number>;
  map(name: string): Promise<EntryMap>;
  /** Resolves to a new ID. */
  next(counter: string): Promise<number>;
  /** The function resolves to whether a user's call is allowed. */
  rateLimit(name: string, options: RateOptions): Promise<(user: string) => Promise<boolean>>;
  withMutex<Result>(name: string, work: () => Promise<Result>): Promise<Result>;
  withPermit<Result>(name: string, limit: number, work: () => Promise<Result>): Promise<Result>;
  jobs(name: string, onRun: (id: number) => void): Jobs;
};

export function quorateFeatures(build: Build, { createStore }: Contender): Features {
  const { client } = build;
  return {
    build,
    createStore,
    put: (key, value) => client.put(key, value),
    get: async (key) => (await client.get(key))?.text(),
    add: (counter, amount) => client.counter(counter).add(amount),
    next: (counter) => client.counter(counter).next(),
    async map(name) {
      const map = await client.map<Entry>(name);
      return {
        set: (key, value, options) => map.set(key, value, options),
        update: (key, change) => map.update(key, change),
        read: (keys) => map.sync().then(() => keys.map((key) => map.get(key))),
        close: () => map.close(),
      };
    },
    async rateLimit(name, options) {
      const limiter = client.rateLimit(name, options);
      return async (user) => (await limiter.consume(user)).isAllowed;
    },
    withMutex: (name, work) => client.mutex(name).run(work),
    withPermit: (name, limit, work) => client.semaphore(name, { limit }).run(work),
    jobs(handler, onRun) {
      client.schedules.handle<{ id: number }>(handler, ({ argument }) => onRun(argument.id));
      return {
        set: (id, when) => client.schedules.set(`${handler}/${id}`, when, { handler, argument: { id } }),
        count: async () =>
          (await client.schedules.list()).filter(({ name }) => name.startsWith(`${handler}/`)).length,
      };
    },
  };
}

/** What {@link redisFeatures} loads, beyond the libraries of the lock benchmarks. */
export const redisPackages = ["redis-semaphore@5", "bullmq@6"];

type RedisPermit = { acquire(): Promise<void>; release(): Promise<void> };
type RedisSemaphore = {
  Mutex: new (redis: Redis, name: string, options: object) => RedisPermit;
  Semaphore: new (redis: Redis, name: string, limit: number, options: object) => RedisPermit;
};
type BullMq = {
  Queue: new (
    name: string,
    options: object,
  ) => {
    add(name: string, data: object, options: object): Promise<unknown>;
    upsertJobScheduler(id: string, repeat: object, template: object): Promise<unknown>;
    getJobSchedulersCount(): Promise<number>;
  };
  Worker: new (
    name: string,
    run: (job: { data: { id: number } }) => Promise<void>,
    options: object,
  ) => object;
};

const compareAndSet = `if (redis.call("GET", KEYS[1]) or "") ~= ARGV[1] then return 0 end
redis.call("SET", KEYS[1], ARGV[2]) return 1`;

/** A key for each entry, because the fields of a hash have no TTL before Redis 7.4. */
function redisMap(redis: Redis, name: string): EntryMap {
  const parse = (text: unknown): Entry | undefined =>
    typeof text === "string" ? (JSON.parse(text) as Entry) : undefined;
  return {
    set: (key, value, options) =>
      redis.call(
        "SET",
        `${name}/${key}`,
        JSON.stringify(value),
        ...(options ? ["EX", `${options.ttlSeconds}`] : []),
      ),
    async update(key, change) {
      for (;;) {
        const text = (await redis.call("GET", `${name}/${key}`)) as string | null;
        const next = JSON.stringify(change(parse(text)));
        if ((await redis.call("EVAL", compareAndSet, "1", `${name}/${key}`, text ?? "", next)) === 1) return;
      }
    },
    read: (keys) => Promise.all(keys.map(async (key) => parse(await redis.call("GET", `${name}/${key}`)))),
    close: () => undefined,
  };
}

async function holding<Result>(permit: RedisPermit, work: () => Promise<Result>): Promise<Result> {
  await permit.acquire();
  return work().finally(() => permit.release());
}

/** `load` loads the packages from their temporary folder. */
export function redisFeatures(
  load: (name: string) => unknown,
  { redis, createStore }: Contender & { readonly redis: Redis },
): Features {
  // The benchmarks of locks do not install this package.
  const permits = (): RedisSemaphore => load("redis-semaphore") as RedisSemaphore;
  return {
    build: null,
    createStore,
    put: (key, value) => redis.call("SET", key, value),
    get: async (key) => ((await redis.call("GET", key)) as string | null) ?? undefined,
    add: (counter, amount) => redis.call("INCRBY", counter, `${amount}`) as Promise<number>,
    next: (counter) => redis.call("INCR", counter) as Promise<number>,
    map: async (name) => redisMap(redis, name),
    async rateLimit(name, options) {
      const store = createStore(name);
      await store.init(options);
      return async (user) => (await store.increment(user)).totalHits <= options.limit;
    },
    withMutex: (name, work) => holding(new (permits().Mutex)(redis, name, { acquireTimeout: 120_000 }), work),
    withPermit: (name, limit, work) =>
      holding(new (permits().Semaphore)(redis, name, limit, { acquireTimeout: 120_000 }), work),
    jobs(name, onRun) {
      const { Queue, Worker } = load("bullmq") as BullMq;
      const connection = redis.duplicate({ maxRetriesPerRequest: null });
      const queue = new Queue(name, { connection });
      void new Worker(name, async ({ data }) => onRun(data.id), { connection, concurrency: 50 });
      return {
        set: (id, when) =>
          typeof when === "string"
            ? queue.upsertJobScheduler(`job-${id}`, { pattern: when }, { data: { id } })
            : queue.add("job", { id }, { delay: Math.max(1, when.getTime() - Date.now()) }),
        count: () => queue.getJobSchedulersCount(),
      };
    },
  };
}
