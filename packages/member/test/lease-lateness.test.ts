/** With busy event loops and correct clocks, a replaced leader never serves a read from its lease. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import type { HostProgram, VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import { assembleMember } from "../src/assemble.ts";

/** The regular looks of a member, ten times a second: for them it has a turn planned while nothing happens. */
const pollIntervalMs = 100;
/** How long a busy process runs between two delays. */
const runsMs = 0.05;

/** Three members that stand still until `c` leads. When it falls silent `a` campaigns as soon as it may, `b` never first. */
class LeaseTrial {
  readonly cluster = new VirtualCluster({
    keepsEvents: false,
    // With a heartbeat in every tick a turn of the leader always has a tick that is due.
    settings: { leaseReads: true, profile: "lan", timing: { heartbeatMs: 10, adaptionMax: 1 } },
  });
  readonly leader = this.cluster.host("c");
  readonly followers = [this.cluster.host("a"), this.cluster.host("b")];
  /** When followers looked last. */
  private lookedAtMs = 0;
  private written = 0;
  /** Reads that the leader answered from its lease after it was cut off, and those that missed a write. */
  answered = 0;
  stale = 0;

  async start(): Promise<void> {
    const { cluster, leader, followers } = this;
    cluster.delayMs = () => 0.1;
    for (const host of cluster.hosts.values()) {
      host.syncMs = 0.1;
      host.program = this.program(host);
    }
    for (const host of followers) host.start();
    await cluster.advance(3);
    leader.start();
    await cluster.ready();
    await cluster.advance(2 * pollIntervalMs);
    const present = await cluster.leader();
    await cluster.run(present.running.transferLeadership(leader.id));
    await cluster.ready();
    this.written = await cluster.run(leader.running.propose(text("before")));
    await cluster.advance(2 * pollIntervalMs);
  }

  /** Notes when it looks at its links, and draws the shortest election timeout for `a`, the longest for others. */
  private program(host: VirtualHost): HostProgram {
    return (settings, seams) => {
      const { transport, random } = seams;
      const stats = transport.stats.bind(transport);
      transport.stats = (peer) => {
        if (host !== this.leader) this.lookedAtMs = this.cluster.clock.now();
        return stats(peer);
      };
      const below = (limit: number): number =>
        limit > 1000 ? random.below(limit) : host.name === "a" ? 0 : limit - 1;
      return assembleMember<number>(settings, { ...seams, random: { below } });
    };
  }

  /** Holds the followers up from just before they look; they hear their leader for the last time at the end of that. */
  async holdFollowers(delayMs: number): Promise<void> {
    const { cluster, followers } = this;
    const beforeLookMs = 0.5;
    const nextLookMs = this.lookedAtMs + pollIntervalMs;
    await cluster.advance(nextLookMs - beforeLookMs - cluster.clock.now());
    for (const host of followers) host.pause();
    await cluster.advance(delayMs);
    for (const host of followers) host.resume();
    await cluster.advance(0.3);
  }

  /** Cuts the leader off. It has a turn every `delayMs`, and is asked for a read right before each. */
  async silence(delayMs: number): Promise<void> {
    const { cluster, leader } = this;
    cluster.cutOff(leader);
    const until = cluster.clock.now() + 150;
    let isReplaced = false;
    const takeOver = (): void => {
      const next = this.followers.find((host) => host.running.isLeader);
      if (next === undefined) cluster.clock.setTimer(takeOver, 0.1);
      else
        void next.running.propose(text("after")).then((count) => {
          this.written = count;
          isReplaced = true;
        });
    };
    takeOver();
    while (cluster.clock.now() < until) {
      leader.pause();
      await cluster.advance(delayMs - runsMs);
      leader.arrive(() => this.read());
      leader.resume();
      await cluster.advance(runsMs);
    }
    assert.ok(isReplaced, "somebody else has committed a write meanwhile");
  }

  private read(): void {
    const { leader, written } = this;
    const query = (): void => {
      this.answered++;
      if (leader.machine.texts.length < written) this.stale++;
    };
    leader.running.read(query, { consistency: "lease", timeoutMs: 10 }).catch(() => undefined);
  }
}

const stepMs = process.env["QUORATE_LONG_TESTS"] === undefined ? 3 : 1;

for (const late of ["leader", "followers", "all"] as const) {
  test(`no lease read is stale when the event loop lags by 1 to 60 ms: ${late}`, async () => {
    const stale: string[] = [];
    let answered = 0;
    for (let delayMs = 1; delayMs <= 60; delayMs += stepMs) {
      const trial = new LeaseTrial();
      await trial.start();
      await trial.holdFollowers(late === "leader" ? 0 : delayMs);
      await trial.silence(late === "followers" ? 1 : delayMs);
      answered += trial.answered;
      if (trial.stale > 0) stale.push(`${delayMs} ms late: ${trial.stale} of ${trial.answered}`);
    }
    assert.deepEqual(stale, []);
    assert.ok(answered > 0, "leases answer reads");
  });
}
