/**
 * What each client connection holds and has recently done, and who the heaviest clients are.
 */

/** One client connection. */
export class ClientUsage {
  /** `address:port`. */
  readonly peer: string;
  /** The user of its latest authenticated call. */
  user: string | null = null;
  openCalls = 0;
  /** Writes that wait for their turn or their outcome. */
  openWrites = 0;
  /** The leases that it has asked for. */
  leaseGrants = 0;
  requestBytes = 0;
  essentialBytes = 0;
  responseBytes = 0;
  watchBytes = 0;
  /** Units of work and rejected calls, in the current period and in the previous one. */
  work = 0;
  rejections = 0;
  earlierWork = 0;
  earlierRejections = 0;

  constructor(peer: string) {
    this.peer = peer;
  }
}

/** The connections of one user at one address, taken together. Rates cover the last 10 to 20 seconds. */
export type HeavyClient = {
  /** `address:port` of the heaviest of these connections. */
  readonly peer: string;
  readonly user: string | null;
  readonly connections: number;
  /** Requests, responses and watches that the member holds for them now. */
  readonly memoryBytes: number;
  /** In units of one small request, one key that is read or written, or 2 KiB. */
  readonly workPerSecond: number;
  readonly rejectionsPerSecond: number;
};

const periodMs = 10_000;
/** Beyond this many connections, those without a call are forgotten at once. */
const rememberedMax = 8192;
/** For ranking: holding this much memory weighs as much as one unit of work per second. */
const bytesPerRankUnit = 8192;

/** The clients of one member. */
export class ClientTable {
  private readonly clients = new Map<string, ClientUsage>();
  private periodBeganMs: number;
  private earlierBeganMs: number;

  constructor(nowMs: number) {
    this.periodBeganMs = nowMs;
    this.earlierBeganMs = nowMs;
  }

  /** Counts a new call, and returns its connection's record. */
  enter(peer: string, nowMs: number): ClientUsage {
    if (nowMs - this.periodBeganMs >= periodMs) this.beginPeriod(nowMs);
    let client = this.clients.get(peer);
    if (client === undefined) {
      client = new ClientUsage(peer);
      this.clients.set(peer, client);
    }
    client.openCalls++;
    return client;
  }

  leave(client: ClientUsage): void {
    if (--client.openCalls === 0 && this.clients.size > rememberedMax) this.clients.delete(client.peer);
  }

  /** Up to `count` clients, the heaviest first. */
  heaviest(count: number, nowMs: number): readonly HeavyClient[] {
    if (nowMs - this.periodBeganMs >= periodMs) this.beginPeriod(nowMs);
    const seconds = Math.max(1, (nowMs - this.earlierBeganMs) / 1000);
    const connections = Array.from(this.clients.values(), (client) => ({
      peer: client.peer,
      user: client.user,
      connections: 1,
      memoryBytes: client.requestBytes + client.essentialBytes + client.responseBytes + client.watchBytes,
      workPerSecond: (client.work + client.earlierWork) / seconds,
      rejectionsPerSecond: (client.rejections + client.earlierRejections) / seconds,
    }));
    const groups = new Map<string, (typeof connections)[number]>();
    for (const one of connections.sort(byWeight)) {
      const name = `${one.peer.slice(0, one.peer.lastIndexOf(":"))} ${one.user ?? ""}`;
      const group = groups.get(name);
      if (group === undefined) {
        groups.set(name, one);
        continue;
      }
      group.connections++;
      group.memoryBytes += one.memoryBytes;
      group.workPerSecond += one.workPerSecond;
      group.rejectionsPerSecond += one.rejectionsPerSecond;
    }
    return [...groups.values()].sort(byWeight).slice(0, count);
  }

  private beginPeriod(nowMs: number): void {
    // Every call begins a period that is due, so the counts of an overlong one are all old.
    const isRecent = nowMs - this.periodBeganMs < 2 * periodMs;
    this.earlierBeganMs = isRecent ? this.periodBeganMs : nowMs - periodMs;
    this.periodBeganMs = nowMs;
    for (const client of this.clients.values()) {
      client.earlierWork = isRecent ? client.work : 0;
      client.earlierRejections = isRecent ? client.rejections : 0;
      client.work = 0;
      client.rejections = 0;
      if (client.openCalls + client.earlierWork + client.earlierRejections === 0)
        this.clients.delete(client.peer);
    }
  }
}

function byWeight(one: HeavyClient, other: HeavyClient): number {
  return weightOf(other) - weightOf(one);
}

function weightOf({ memoryBytes, workPerSecond, rejectionsPerSecond }: HeavyClient): number {
  return workPerSecond + rejectionsPerSecond + memoryBytes / bytesPerRankUnit;
}
