/**
 * Members' registries in virtual time: links that can be cut in either direction, clocks that are wrong, processes that sleep.
 */

import { SeededRandom } from "@quorate/member/test/seeded-random";
import { VirtualClock } from "@quorate/member/test/virtual-clock";
import {
  type Instance,
  type ProbeResult,
  type Registration,
  type RegistryEvent,
  RegistryNode,
  type RegistryRecord,
  type RegistrySettings,
} from "../src/index.ts";

/** One member's machine. */
export class TestMember {
  readonly id: number;
  readonly events: RegistryEvent[] = [];
  /** How far its wall clock is ahead. */
  clockAheadMs = 0;
  /** How long a sync of its journal takes. */
  syncMs = 0;
  isAsleep = false;
  node: RegistryNode;
  private readonly cluster: RegistryCluster;
  private readonly delayed: (() => void)[] = [];
  private readonly settings: RegistrySettings;
  private journal = new Map<string, RegistryRecord>();
  private reservedIndex = 0;
  private life = 0;

  constructor(cluster: RegistryCluster, id: number, settings: RegistrySettings) {
    this.cluster = cluster;
    this.id = id;
    this.settings = settings;
    this.node = this.begin();
  }

  /** The process ends without a word. */
  kill(): void {
    this.life = -1 - Math.abs(this.life);
  }

  get isUp(): boolean {
    return this.life > 0;
  }

  /** A process more on the same disk; `isEmpty`: the disk is new. */
  restart(isEmpty = false): void {
    if (isEmpty) {
      this.journal = new Map();
      this.reservedIndex = 0;
    }
    this.node = this.begin();
  }

  /** Leaves the journal as a release without indexes would have written it. */
  dropIndexes(): void {
    this.reservedIndex = 0;
    for (const [key, { indexes: _dropped, ...record }] of this.journal) this.journal.set(key, record);
  }

  /** The process sleeps: it does nothing, and what would have happened happens when it wakes. */
  sleep(): void {
    this.isAsleep = true;
  }

  wake(): void {
    this.isAsleep = false;
    for (const callback of this.delayed.splice(0)) callback();
  }

  wallNow(): number {
    return epochMs + this.cluster.clock.nowMs + this.clockAheadMs;
  }

  private begin(): RegistryNode {
    const { cluster, id } = this;
    const life = Math.abs(this.life) + 1;
    this.life = life;
    const isLive = (): boolean => this.life === life;
    return new RegistryNode(
      {
        clock: {
          now: () => cluster.clock.nowMs,
          setTimer: (callback, delayMs) => {
            const timer = cluster.clock.at(delayMs, () => {
              const run = (): void => {
                if (isLive() && !timer.isCancelled) callback();
              };
              if (this.isAsleep) this.delayed.push(run);
              else run();
            });
            return () => {
              timer.isCancelled = true;
            };
          },
        },
        wallNow: () => this.wallNow(),
        random: new SeededRandom(cluster.seed, `member ${id} life ${life}`),
        links: {
          self: id,
          peers: () => cluster.members.map((member) => member.id).filter((other) => other !== id),
          nameOf: (member) => `m${member}`,
          heardAgoMs: (peer) => cluster.heardAgoMs(peer, id),
          request: (peer, bytes, timeoutMs) => cluster.request(id, peer, bytes, timeoutMs),
        },
        prober: async (instance) => {
          await cluster.clock.run(cluster.delay(2)).catch(() => undefined);
          return cluster.probe(this, instance);
        },
        journal: {
          sync: () => (this.syncMs === 0 ? Promise.resolve() : cluster.delay(this.syncMs)),
          reserveIndex: (index) => {
            if (isLive()) this.reservedIndex = index;
          },
          append: (records) => {
            for (const record of records) this.journal.set(`${record.namespace}\n${record.id}`, record);
          },
        },
      },
      {
        ...this.settings,
        restored: {
          records: [...this.journal.values()],
          savedMs: this.wallNow(),
          reservedIndex: this.reservedIndex,
        },
        onEvent: (event) => this.events.push(event),
      },
    );
  }
}

const epochMs = Date.UTC(2026, 0, 1);

/** Members that are all linked with all. */
export class RegistryCluster {
  readonly clock = new VirtualClock();
  readonly seed: number;
  readonly members: TestMember[] = [];
  /** Requests that were made, by kind. */
  readonly asked = new Map<string, number>();
  /** How instances look when they are looked at. */
  looks: (from: TestMember, instance: Instance) => ProbeResult = () => alive;
  private readonly cuts = new Map<string, number>();

  constructor(count: number, settings: RegistrySettings = {}, seed = 1) {
    this.seed = seed;
    for (let id = 1; id <= count; id++) this.members.push(new TestMember(this, id, settings));
  }

  member(id: number): TestMember {
    const member = this.members.find((candidate) => candidate.id === id);
    if (member === undefined) throw new Error(`there is no member ${id}`);
    return member;
  }

  node(id: number): RegistryNode {
    return this.member(id).node;
  }

  /** Nothing goes from one member to another any more. */
  cutOneWay(from: number, to: number): void {
    const key = `${from}>${to}`;
    if (!this.cuts.has(key)) this.cuts.set(key, this.clock.nowMs);
  }

  /** Cuts members off from all others, in both directions. */
  isolate(...side: readonly number[]): void {
    for (const one of side) {
      for (const { id } of this.members) {
        if (side.includes(id)) continue;
        this.cutOneWay(one, id);
        this.cutOneWay(id, one);
      }
    }
  }

  heal(): void {
    this.cuts.clear();
  }

  /** How long ago `by` heard of `peer`; no whole number, as of real clocks. */
  heardAgoMs(peer: number, by: number): number {
    return this.silenceMs(peer, by) + 0.25;
  }

  private silenceMs(peer: number, by: number): number {
    const cutAtMs = this.cuts.get(`${peer}>${by}`);
    const { isUp, isAsleep } = this.member(peer);
    if (!isUp || isAsleep) {
      this.silentSince.set(peer, this.silentSince.get(peer) ?? this.clock.nowMs);
      return this.clock.nowMs - (this.silentSince.get(peer) ?? 0);
    }
    this.silentSince.delete(peer);
    return cutAtMs === undefined ? 0 : this.clock.nowMs - cutAtMs;
  }

  private readonly silentSince = new Map<number, number>();

  async request(from: number, to: number, bytes: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    const { kind } = JSON.parse(new TextDecoder().decode(bytes)) as { readonly kind: string };
    this.asked.set(kind, (this.asked.get(kind) ?? 0) + 1);
    const { promise: late, reject } = Promise.withResolvers<never>();
    const timer = this.clock.at(timeoutMs, () => reject(new Error("timeout")));
    try {
      return await Promise.race([this.carry(from, to, bytes), late]);
    } finally {
      timer.isCancelled = true;
    }
  }

  /** Both directions must be open; what is lost is lost without a word. */
  private async carry(from: number, to: number, bytes: Uint8Array): Promise<Uint8Array> {
    await this.delay(1);
    const peer = this.member(to);
    if (this.cuts.has(`${from}>${to}`) || !peer.isUp || peer.isAsleep) return new Promise(() => undefined);
    const answer = await peer.node.answer(from, bytes);
    await this.delay(1);
    if (this.cuts.has(`${to}>${from}`)) return new Promise(() => undefined);
    return answer;
  }

  delay(ms: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.clock.at(ms, resolve);
    return promise;
  }

  probe(from: TestMember, instance: Instance): ProbeResult {
    return this.looks(from, instance);
  }

  /** Ids of a service's instances as a member shows them, with `!` before those that get no calls. */
  seen(id: number, service = "web", isOffered: (instance: Instance) => boolean = () => true): string {
    return this.node(id)
      .directory.instances("default", service)
      .filter(isOffered)
      .map((instance) => instance.id)
      .join(" ");
  }
}

/** What a living instance answers. */
export const alive: ProbeResult = { status: "passing", output: "200 OK", isSilent: false };
/** What nobody answers. */
export const dead: ProbeResult = { status: "critical", output: "connection refused", isSilent: true };

/** A registration with a TTL check, gone when nothing is reported in time. */
export function reporting(id: string, ttlMs = 15_000, service = "web"): Registration {
  return {
    ...bare(id, service),
    checks: [{ ...check, id: "ttl", probe: { kind: "ttl", ttlMs }, status: "passing", removeAfterMs: 0 }],
  };
}

/** A registration whose instance is looked at. */
export function lookedAt(id: string, intervalMs = 1000, service = "web"): Registration {
  const probe = { kind: "tcp", target: "10.0.0.1:80", tls: null } as const;
  return { ...bare(id, service), checks: [{ ...check, id: "tcp", probe, intervalMs, status: "critical" }] };
}

/** A registration without checks. */
export function bare(id: string, service = "web"): Registration {
  return {
    namespace: "default",
    service,
    id,
    address: "10.0.0.1",
    port: 80,
    tags: [],
    meta: {},
    taggedAddresses: {},
    weights: { passing: 1, warning: 1 },
    zone: "",
    node: "",
    checks: [],
    attributes: {},
  };
}

const check = {
  name: "check",
  notes: "",
  intervalMs: 1000,
  timeoutMs: 1000,
  successBeforePassing: 0,
  failuresBeforeWarning: 0,
  failuresBeforeCritical: 0,
  removeAfterMs: null,
  output: "",
} as const;
