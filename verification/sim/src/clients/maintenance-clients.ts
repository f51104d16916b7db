/**
 * Administrators that run continually: one changes the membership, and one compacts old revisions.
 */

import { memberIdOf } from "@quorate/member";
import { Role } from "@quorate/raft";
import { type Principal, rootName } from "@quorate/store";
import type { Machine } from "../world/machine.ts";
import type { Running } from "../world/subject.ts";
import type { World } from "../world/world.ts";
import { Client } from "./client.ts";

const timeoutMs = 2000;
/** After something failed: soon enough to be there when the next leader is. */
const retryUs = 5000;

/**
 * An administrator who never rests: adds a learner that does not exist, and takes it out again. So the log is full of
 * membership changes at every moment, elections included, which is when they are dangerous.
 */
export class ChurnClient {
  private readonly client: Client;
  private readonly everyUs: number;
  private added = 0;
  private isIn = false;
  private isOver = false;

  constructor(world: World) {
    this.client = new Client(world, 1, "churn");
    this.everyUs = 1000 * this.client.random.between(20, 1000);
  }

  start(): void {
    this.client.after(this.everyUs, () => this.next());
  }

  stop(): void {
    this.isOver = true;
  }

  private next(): void {
    if (this.isOver) return;
    const isIn = this.isIn;
    if (!isIn) this.added++;
    const name = `learner-${this.added}`;
    const id = memberIdOf("quorate", name);
    const change = ({ member }: Running): Promise<unknown> =>
      isIn
        ? member.removeMember(id, { timeoutMs })
        : member.addMember({ id, name, addresses: [`${name}:7000`] }, { as: "learner", timeoutMs });
    this.client.callMember(change, this.leader() ?? this.client.place).then(
      () => {
        this.isIn = !isIn;
        this.client.after(this.client.random.delayUs(1000, this.everyUs), () => this.next());
      },
      () => {
        this.client.leave();
        // It may have come to pass all the same; another name does no harm.
        this.isIn = isIn && this.client.random.chance(500_000);
        this.client.after(retryUs, () => this.next());
      },
    );
  }

  /** The most recent of the members that consider themselves the leader. */
  private leader(): Machine | null {
    let best: Machine | null = null;
    for (const machine of this.client.world.machines.values()) {
      const { view } = machine;
      if (view?.role === Role.leader && view.term > (best?.view?.term ?? 0)) best = machine;
    }
    return best;
  }
}

/** Who may, whether there are users or not; it is not said while there never was one. */
const root: Principal = { kind: "user", name: rootName, authRevision: 1 };

/**
 * Forgets old revisions now and then, so that watches lag behind what is kept, and snapshots carry compacted states.
 */
export class CompactionClient {
  private readonly client: Client;
  private readonly everyUs: number;
  private isOver = false;

  constructor(world: World) {
    this.client = new Client(world, 1, "compaction");
    this.everyUs = 1000 * this.client.random.between(500, 5000);
  }

  start(): void {
    this.again();
  }

  stop(): void {
    this.isOver = true;
  }

  private again(): void {
    this.client.after(this.everyUs, () => this.compact());
  }

  private compact(): void {
    if (this.isOver) return;
    const { random } = this.client;
    const kept = random.below(60);
    const isPhysical = random.chance(500_000);
    let revision = 0;
    this.client
      .call((storeMember) => {
        revision = Math.max(1, storeMember.store.revision - kept);
        return storeMember.compact(revision, isPhysical, { timeoutMs: 2000, principal: root });
      })
      .then(
        ({ ok }) => {
          if (ok) this.client.world.witness.see(0, { kind: "compaction-answered", revision });
          this.again();
        },
        () => {
          this.client.leave();
          this.again();
        },
      );
  }
}
