/**
 * The outline of docs/reference/options.md: which declarations each section shows.
 */

/** A table of the members of one exported type. */
export type Table = {
  /** `options` has a column of defaults, and includes nested options. */
  readonly kind: "options" | "members";
  readonly type: string;
  readonly heading: string;
  /** Omits the members that the type inherits from this one. */
  readonly without?: string;
};

/** A function or a method of the client, with the types that belong to it. */
export type Section = {
  /** In lower case, it is the anchor that other pages link to. */
  readonly heading: string;
  /** Exported functions by name, and methods as `Client.NAME`. */
  readonly calls: readonly string[];
  /** The page in docs/ that teaches it. */
  readonly guide: string;
  readonly tables: readonly Table[];
};

/** The files that export the names of the sections. */
export const sectionSources = [
  "packages/client/src/index.ts",
  "packages/quorate/src/index.ts",
  "packages/quorate/src/join/join.ts",
];

/** Options whose value is an object that the caller gets elsewhere, or whose fields have a page of their own. */
export const opaqueOptions: ReadonlySet<string> = new Set([
  "clock",
  "effects",
  "keys",
  "lease",
  "log",
  "schema",
  "server",
]);

const options = (type: string, call: string): Table => ({
  kind: "options",
  type,
  heading: `Options of \`${call}\``,
});
const members = (type: string, heading: string): Table => ({ kind: "members", type, heading });
const result = (type: string): Table => members(type, `The returned \`${type}\``);

export const sections: readonly Section[] = [
  {
    heading: "join",
    calls: ["join"],
    guide: "guide-deploying-replicas.md",
    tables: [
      options("JoinOptions", "join"),
      { ...result("JoinedCluster"), without: "Client" },
      members("ClusterStatus", "The result of `cluster.status()`"),
      members("ReplicaStatus", "Each of the `members` in that status"),
    ],
  },
  {
    heading: "connect",
    calls: ["connect"],
    guide: "client.md",
    tables: [
      options("ClientOptions", "connect"),
      result("Client"),
      { kind: "options", type: "CallOptions", heading: "Options of a single call, such as `get` or `put`" },
    ],
  },
  {
    heading: "schedule",
    calls: ["Client.schedule"],
    guide: "guide-cron.md",
    tables: [
      options("ScheduleOptions", "schedule"),
      members("JobContext", "What the job receives"),
      result("Schedule"),
      members("ScheduleStatus", "The result of `schedule.status()`"),
      members("ScheduleRun", "Each of the `runs` in that status"),
    ],
  },
  {
    heading: "schedules",
    calls: ["Schedules.list", "Schedules.get", "Schedules.set", "Schedules.handle"],
    guide: "guide-cron.md",
    tables: [
      result("ScheduleControl"),
      members("ScheduleInfo", "The result of `status()`, and each entry of `list()`"),
      options("RescheduleOptions", "reschedule"),
      options("StoredScheduleOptions", "set"),
      members("StoredJobContext", "What a handler's job receives"),
      result("ScheduleHandler"),
    ],
  },
  {
    heading: "singleton",
    calls: ["Client.singleton"],
    guide: "guide-leader-election.md",
    tables: [
      options("SingletonOptions", "singleton"),
      members("Hold", "What the task receives"),
      result("Singleton"),
      members("SingletonHolder", "The result of `holder`"),
    ],
  },
  {
    heading: "mutex",
    calls: ["Client.mutex", "Client.mutexOwners"],
    guide: "guide-distributed-lock.md",
    tables: [
      options("MutexOptions", "mutex"),
      result("Mutex"),
      options("MutexAcquireOptions", "acquire` and `run"),
      options("OwnerOptions", "acquire` and `tryAcquire` for an `owner"),
      members("MultiPermit", "The permit of a list of names"),
    ],
  },
  {
    heading: "semaphore",
    calls: ["Client.semaphore"],
    guide: "guide-distributed-lock.md",
    tables: [
      options("SemaphoreOptions", "semaphore"),
      result("Semaphore"),
      options("AcquireOptions", "acquire` and `run"),
      members("Permit", "The `Permit` that `acquire` returns and `work` receives"),
    ],
  },
  {
    heading: "map",
    calls: ["Client.map"],
    guide: "guide-shared-config.md",
    tables: [
      options("SharedMapOptions", "map"),
      result("SharedMap"),
      options("MapWriteOptions", "set` and `update"),
      members("MapChange", "What a listener of `onChange` receives"),
    ],
  },
  {
    heading: "machine",
    calls: ["Client.machine"],
    guide: "guide-state-machine.md",
    tables: [
      options("SharedMachineOptions", "machine"),
      result("SharedMachine"),
      options("MachineProposeOptions", "propose"),
      options("MachineReadOptions", "read"),
    ],
  },
  {
    heading: "shards",
    calls: ["Client.shards"],
    guide: "guide-shards.md",
    tables: [
      options("ShardsOptions", "shards"),
      members("ShardHold", "What `open` receives"),
      result("Shards"),
      options("ShardCallOptions", "call` and `stream"),
      members("ShardHolderInfo", "The result of `holder`"),
    ],
  },
  {
    heading: "counter",
    calls: ["Client.counter"],
    guide: "guide-rate-limit.md",
    tables: [result("Counter"), options("NextOptions", "next")],
  },
  {
    heading: "RateLimiter",
    calls: ["Client.rateLimit"],
    guide: "guide-rate-limit.md",
    tables: [
      options("RateLimitOptions", "rateLimit"),
      result("RateLimiter"),
      members("RateLimitResult", "The result of `consume` and `peek`"),
    ],
  },
  {
    heading: "lock",
    calls: ["Client.lock", "Client.withLock"],
    guide: "guide-distributed-lock.md",
    tables: [
      options("LockOptions", "lock` and `withLock"),
      members("Lock", "The `Lock` that `lock` returns and `work` receives"),
    ],
  },
  {
    heading: "campaign",
    calls: ["Client.campaign", "Client.leader", "Client.observe"],
    guide: "guide-leader-election.md",
    tables: [
      options("CampaignOptions", "campaign"),
      result("Leadership"),
      options("ObserveOptions", "observe"),
    ],
  },
  {
    heading: "lease",
    calls: ["Client.lease"],
    guide: "client.md",
    tables: [options("LeaseOptions", "lease"), result("Lease")],
  },
  {
    heading: "watch",
    calls: ["Client.watch"],
    guide: "client.md",
    tables: [
      options("WatchOptions", "watch"),
      result("Watch"),
      members("WatchEvent", "What `events()` yields"),
    ],
  },
];

/** The anchor of the section that shows an exported name; null if none does. */
export function anchorOf(name: string): string | null {
  const shows = ({ calls, tables }: Section): boolean =>
    calls.includes(name) || tables.some(({ type }) => type === name);
  return sections.find(shows)?.heading.toLowerCase() ?? null;
}
