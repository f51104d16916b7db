/**
 * The loops in which clients make their calls: sequentially, or in concurrent bursts.
 */

import type { Session } from "@quorate/member";
import { Role } from "@quorate/raft";
import type { Machine } from "../world/machine.ts";
import type { Running } from "../world/subject.ts";
import type { World } from "../world/world.ts";
import { Client } from "./client.ts";
import type { User } from "./workload.ts";

/** What the clients of a run share. */
export type ClientPace = {
  readonly thinkUs: number;
  /** Milliseconds that a client waits for an answer. */
  readonly timeoutMs: number;
  /** Share of clients that write in sessions, in percent. */
  readonly sessionsPercent: number;
};

/** What a client does at its turns. */
type ClientSteps<Result> = {
  openSession(running: Running): Promise<Session<Result>>;
  /** What has to be done before anything else; null: nothing. */
  prepare?(): Promise<void> | null;
  /** Makes a call. Has the loop {@link ClientLoop.think} when it ended. */
  ask(): void;
};

/** A client that makes one call after another, from a random moment on, and thinks a while in between. */
export class ClientLoop<Result> implements User {
  /** What it writes in; null: it uses none, or has to open one. */
  session: Session<Result> | null = null;
  private readonly client: Client;
  private readonly pace: ClientPace;
  private readonly turns: ClientSteps<Result>;
  private readonly usesSession: boolean;
  private isOver = false;

  constructor(client: Client, pace: ClientPace, turns: ClientSteps<Result>) {
    this.client = client;
    this.pace = pace;
    this.turns = turns;
    this.usesSession = client.random.below(100) < pace.sessionsPercent;
  }

  start(): void {
    this.client.after(this.client.random.below(this.pace.thinkUs * 2 + 1), this.next);
  }

  stop(): void {
    this.isOver = true;
  }

  /** The next turn comes after a while. */
  think(): void {
    this.client.after(this.client.random.delayUs(0, this.pace.thinkUs), this.next);
  }

  /** Goes to another member; a session belongs to the one that opened it. */
  leave(): void {
    this.client.leave();
    this.session = null;
  }

  private readonly next = (): void => {
    if (this.isOver) return;
    const preparing = this.turns.prepare?.() ?? null;
    if (preparing !== null) void preparing.then(() => this.think());
    else if (this.usesSession && this.session === null) this.openSession();
    else this.turns.ask();
  };

  private openSession(): void {
    this.client
      .callMember((running) => this.turns.openSession(running))
      .then(
        (session) => {
          this.session = session;
          this.think();
        },
        () => {
          this.client.leave();
          this.think();
        },
      );
  }
}

/** How long a client waits for an answer to one of many calls. */
export const burstTimeoutMs = 1000;

/**
 * Sends many writes at once to every member that considers itself the leader. A partitioned leader thus gets a long
 * uncommitted tail, which makes logs diverge.
 */
export class BurstClient implements User {
  private readonly client: Client;
  private readonly write: (leader: Machine) => void;
  private readonly everyUs: number;
  private readonly writesMax: number;
  private isOver = false;

  /** `what`: the name of its random stream. `writerOf`: makes one write. */
  constructor(
    world: World,
    number: number,
    what: string,
    writerOf: (client: Client) => (leader: Machine) => void,
  ) {
    this.client = new Client(world, 1000 + number, what);
    this.write = writerOf(this.client);
    this.everyUs = 1000 * this.client.random.between(100, 1500);
    this.writesMax = this.client.random.between(2, 12);
  }

  start(): void {
    const { client } = this;
    client.after(client.lullUs() + client.random.delayUs(10_000, this.everyUs), () => this.burst());
  }

  stop(): void {
    this.isOver = true;
  }

  private burst(): void {
    if (this.isOver) return;
    const { world, random } = this.client;
    const leaders = [...world.machines.values()].filter(({ view }) => view?.role === Role.leader);
    for (const leader of leaders) {
      const count = random.between(1, this.writesMax);
      for (let write = 0; write < count; write++) this.write(leader);
    }
    this.start();
  }
}
