/**
 * Lease chaos: holders keep their leases alive, or try to, while members crash, pause, are partitioned and change
 * leaders. What is promised to a holder is checked against when its lease was first revoked anywhere.
 */

import assert from "node:assert/strict";
import { RandomFaults } from "@quorate/testkit/fixtures/member/random-faults";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { type RandomStream, randomStream } from "@quorate/testkit/random";
import type { StoreMember } from "../src/index.ts";

/** What one run came to. */
export type LeaseChaosReport = {
  readonly leases: number;
  readonly renewals: number;
  /** Leases that were revoked while their holders still tried. */
  readonly lost: number;
  readonly faults: number;
};

type Holder = {
  readonly id: bigint;
  readonly ttlMs: number;
  /** When the last keep-alive (or the grant) that succeeded was sent. */
  sentAtMs: number;
  isOver: boolean;
};

const holdersMax = 8;

/** One run; throws if a promise did not hold. */
export class LeaseChaos {
  private readonly seed: number;
  private readonly random: RandomStream;
  private readonly all: StoreCluster;
  private readonly holders: Holder[] = [];
  private readonly problems: string[] = [];
  private renewals = 0;
  private isOver = false;

  constructor(seed: number) {
    this.seed = seed;
    this.random = randomStream(seed, "lease chaos");
    this.all = new StoreCluster({
      seed,
      keepsEvents: false,
      settings: { limits: { quorumLossMs: 1500 } },
      // Half of the runs with checkpoints, which make elections harder to get right.
      store: { leaseCheckpointMs: this.random.oneIn(2) ? 700 : 0 },
    });
  }

  /** Runs `forMs` of virtual time, lets everything come to rest, and checks. */
  async run(forMs: number): Promise<LeaseChaosReport> {
    const { cluster } = this.all;
    const faults = new RandomFaults(cluster, {
      kinds: ["crash", "pause", "pause", "partition", "one-way", "stalled-disk", "forced-step-down"],
      gapMs: [300, 1800],
      shortMs: 700,
      longMs: 6000,
      prefersLeader: true,
    });
    cluster.startAll();
    await cluster.ready();
    this.beginHolders();
    faults.start();
    await cluster.advance(forMs);
    this.isOver = true;
    await faults.heal(3000);
    // Without renewals, every lease expires within the longest TTL plus an election's extension.
    await cluster.advance(10_000);
    this.check();
    const lost = this.holders.filter(({ isOver }) => isOver).length;
    return { leases: this.holders.length, renewals: this.renewals, lost, faults: faults.count };
  }

  // --- holders

  private beginHolders(): void {
    const next = (): void => {
      if (this.isOver) return;
      if (this.holders.filter(({ isOver }) => !isOver).length < holdersMax) this.grant();
      this.all.cluster.clock.setTimer(next, 200 + this.random.below(600));
    };
    next();
  }

  private grant(): void {
    const { clock } = this.all.cluster;
    const ttlSeconds = 1 + this.random.below(4);
    const id = BigInt(this.holders.length + this.random.below(1000) * 1000 + 1);
    const sentAtMs = clock.now();
    this.atSome((storeMember) => {
      storeMember.grantLease(id, ttlSeconds, { timeoutMs: 1000 }).then(
        (outcome) => {
          if (!outcome.ok || this.isOver) return;
          const holder = { id, ttlMs: ttlSeconds * 1000, sentAtMs, isOver: false };
          this.holders.push(holder);
          this.keepAlive(holder);
        },
        () => undefined,
      );
    });
  }

  /** Sends keep-alives, mostly in time; some holders are lazy and live on the edge. */
  private keepAlive(holder: Holder): void {
    const { clock } = this.all.cluster;
    const pace = this.random.oneIn(4) ? 0.95 : 0.3;
    const next = (): void => {
      if (this.isOver || holder.isOver) return;
      const sentAtMs = clock.now();
      this.atSome((storeMember) => {
        storeMember.keepLeaseAlive(holder.id, { timeoutMs: 1500 }).then(
          ({ ttlSeconds }) => {
            if (ttlSeconds === 0) holder.isOver = true;
            else this.renewed(holder, sentAtMs, ttlSeconds);
          },
          () => undefined,
        );
      });
      clock.setTimer(next, holder.ttlMs * pace * (0.5 + this.random.below(50) / 100));
    };
    next();
  }

  private renewed(holder: Holder, sentAtMs: number, ttlSeconds: number): void {
    this.renewals++;
    if (ttlSeconds * 1000 !== holder.ttlMs)
      this.problems.push(`lease ${holder.id} was renewed by ${ttlSeconds} s`);
    holder.sentAtMs = Math.max(holder.sentAtMs, sentAtMs);
  }

  /** Calls some member whose process is there, as a client would: a paused one takes it when it goes on. */
  private atSome(call: (storeMember: StoreMember) => void): void {
    const host = this.random.pick([...this.all.cluster.hosts.values()]);
    if (host.member === null) return;
    const storeMember = this.all.on(host);
    host.arrive(() => call(storeMember));
  }

  private check(): void {
    for (const { id, ttlMs, sentAtMs } of this.holders) {
      const removedAtMs = this.all.removedAtMs(id);
      if (removedAtMs === null) this.problems.push(`lease ${id} was never revoked`);
      else if (removedAtMs < sentAtMs + ttlMs) {
        const early = sentAtMs + ttlMs - removedAtMs;
        this.problems.push(`lease ${id} was revoked at ${removedAtMs}, ${early} ms too early`);
      }
    }
    for (const host of this.all.cluster.hosts.values()) {
      const left = this.all.on(host).store.leases.size;
      if (left > 0) this.problems.push(`${host.name} still has ${left} leases`);
    }
    assert.deepEqual(this.problems.slice(0, 5), [], `seed ${this.seed}`);
  }
}
