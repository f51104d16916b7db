/**
 * The processes of an application with shards: their deploys and rollbacks, their ends and restarts, and the faults of their links.
 */

import { infrastructureOf } from "@quorate/testkit/testbed";
import type { Round } from "../../../run/round.ts";
import { Replica } from "../replica.ts";
import { allKeys } from "./counter-object.ts";
import type { ShardLedger } from "./shard-ledger.ts";
import { type Release, ShardProcess, shardsName } from "./shard-process.ts";

const wall = { originMs: Date.UTC(2030, 0, 1), skewMsMax: 3000 };

export class ShardFleet {
  /** The processes that are meant to run, oldest first. */
  readonly live = new Set<ShardProcess>();
  /** The prefix of the shards' keys in the store. */
  readonly prefix: string;
  private readonly round: Round;
  private readonly ledger: ShardLedger;
  /** Each resolves when a process is gone. */
  private readonly lifetimes = new Map<ShardProcess, Promise<void>>();
  private readonly failure = Promise.withResolvers<never>();
  private readonly closings = new Map<ShardProcess, Promise<void>>();
  private readonly kinds: readonly ("hash" | "map" | "array")[];
  private release: Release;

  constructor(round: Round, ledger: ShardLedger) {
    this.round = round;
    this.ledger = ledger;
    this.prefix = `${round.prefix}shards/${shardsName}/`;
    // The 1,024 hashed shards cost far more CPU time than a few listed keys.
    this.kinds = round.random.pick([
      ["array"],
      ["map"],
      ["array", "map"],
      ["array", "map"],
      ["hash"],
      ["hash", "array", "map"],
    ] as const);
    this.release = this.drawRelease();
  }

  /** Starts the processes, and closes them when `work` has ended. */
  async run(work: () => Promise<void>): Promise<void> {
    for (let left = this.round.random.pick([2, 3, 3]); left > 0; left--) this.start();
    const run = async (): Promise<void> => {
      await work();
      for (const process of [...this.live]) this.retire(process);
      await this.untilRetiredAreGone();
    };
    await Promise.race([run(), this.failure.promise]);
  }

  /** Deploys and rolls back while the round is active. In the end all processes have one release. */
  async deploy(): Promise<void> {
    const { round } = this;
    const { random } = round;
    for (await round.pace(3000); round.isActive; await round.pace(3000)) {
      const former = this.release;
      this.release = this.drawRelease();
      round.mark("deploy");
      const changesMode = (former.keys === "hash") !== (this.release.keys === "hash");
      if (changesMode) round.mark("deploy between keys and hashing");
      if (random.chance(400_000)) {
        await this.replace([...this.live].slice(0, random.between(1, 2)));
        round.mark(changesMode ? "rollback between keys and hashing" : "rollback");
        this.release = former;
      }
      await this.replace([...this.live].filter(({ release }) => release !== this.release));
    }
  }

  /** Replaces processes one at a time. While the round is active, some end before their successors start. */
  async replace(processes: readonly ShardProcess[]): Promise<void> {
    const { round } = this;
    for (const process of processes) {
      if (!this.live.delete(process)) continue;
      if (round.isActive && round.random.chance(300_000)) this.retire(process);
      const { declared } = this.start();
      if (!round.isActive) await declared;
      await round.sleep(round.isActive ? round.random.below(600) : 500);
      this.retire(process);
      await (round.isActive ? round.think(round.random.below(600)) : this.lifetimes.get(process));
    }
  }

  /** Partitions a process from the others but not from the servers, or resets its links, while the round is active. */
  async disturbLinks(): Promise<void> {
    const { round } = this;
    for (await round.pace(3000); round.isActive; await round.pace(3000)) {
      const { replica, links } = round.random.pick([...this.live]);
      const isReset = round.random.chance(500_000);
      const name = isReset ? "links reset" : "partition between processes";
      replica.note(name);
      round.mark(name);
      if (isReset) for (const socket of links.connections) socket.destroy();
      else {
        const heal = infrastructureOf(round.testbed).isolateFromApplications(replica.application);
        await round.think(round.random.pick([300, 3500]));
        heal();
      }
    }
  }

  async untilRetiredAreGone(): Promise<void> {
    // The iteration also reaches the processes that start meanwhile.
    for (const [process, lifetime] of this.lifetimes)
      if (!this.live.has(process) || process.replica.hasEnded) await lifetime;
  }

  private drawRelease(): Release {
    const { random } = this.round;
    const kind = random.pick(this.kinds);
    return {
      keys: kind === "array" ? random.sample(allKeys, random.between(4, allKeys.length)) : kind,
      settleMs: random.pick([0, 1000, 4000]),
    };
  }

  /** Closes a process gracefully, unless it has begun to end. */
  private retire(process: ShardProcess): void {
    const { replica } = process;
    this.live.delete(process);
    if (this.closings.has(process) || replica.hasEnded) return;
    const close = async (): Promise<void> => {
      // A paused process does nothing.
      await replica.sleep(0);
      replica.note("is retired");
      if (!replica.hasEnded) await replica.close(null);
    };
    this.closings.set(process, close());
  }

  private start(previous?: Replica): ShardProcess {
    const { round, lifetimes } = this;
    const replica = new Replica(round, `r${lifetimes.size + 1}`, wall, previous?.application);
    const process = new ShardProcess(round, replica, this.release, this.ledger);
    replica.note(`starts with ${JSON.stringify(this.release)}`);
    round.mark(`keys: ${typeof this.release.keys === "string" ? this.release.keys : "array"}`);
    this.live.add(process);
    lifetimes.set(process, this.supervise(process, previous).catch(this.failure.reject));
    return process;
  }

  private async supervise(process: ShardProcess, previous?: Replica): Promise<void> {
    const { round } = this;
    const { replica } = process;
    const suffer = async (): Promise<void> => {
      if (round.random.chance(600_000) && !(await replica.sufferFaults()) && !replica.hasEnded)
        replica.beginEnd();
    };
    let restartsInPlace = false;
    const outlive = async (): Promise<void> => {
      while (!replica.hasEnded) await replica.think(600_000);
      if (!this.live.has(process)) return;
      restartsInPlace = replica.isDestroyed && round.random.chance(500_000);
      if (replica.isDestroyed) process.links.destroy();
      if (!restartsInPlace && this.live.delete(process)) this.start();
    };
    const use = this.ledger.isCalm ? process.useCalmly() : process.use();
    await Promise.all([use, suffer(), outlive(), previous && this.freeHolds(replica, previous)]);
    await this.closings.get(process);
    await replica.untilClosed();
    // A close that an object has awaited hands its shards over when that object has ended.
    if (!replica.isDestroyed) await replica.close(null);
    await replica.checkEnded();
    if (restartsInPlace && this.live.delete(process)) this.start(replica);
  }

  /** Revokes the lease of the process that has ended at the same address, as `join()` does. */
  private async freeHolds({ client }: Replica, previous: Replica): Promise<void> {
    const { round } = this;
    round.mark("restart in place");
    const records = await round.attempt(client.getAll(`${this.prefix}process/`));
    for (const record of records.kind === "ok" ? records.value : [])
      if ((JSON.parse(record.text()) as { replica: string }).replica === previous.name)
        await round.attempt(client.revokeLease(record.lease));
  }
}
