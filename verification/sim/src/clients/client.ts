/**
 * The base of all clients. A client calls members over its own low-latency link, one call at a time, and notices when the
 * called process dies. If the link is blocked, it notices nothing and times out.
 */

import { toError } from "@quorate/foundation";
import type { StoreMember } from "@quorate/store-member";
import type { RandomStream } from "@quorate/testkit/random";
import { Priority } from "@quorate/testkit/virtual-time";
import type { Machine } from "../world/machine.ts";
import type { Running } from "../world/subject.ts";
import type { World } from "../world/world.ts";

/** When a client gives a call up whose answer got lost. */
const patienceUs = 3_000_000;

/** The time between two lulls. */
const activeUs = 1_000_000;
/** After a lull, the calls leave within this time, so that single ones meet a resting cluster. */
const lullSpreadUs = 400_000;

/** Nobody was there: the call never left. */
export class NotConnected extends Error {}

/** A simulated client. */
export class Client {
  readonly number: number;
  readonly world: World;
  readonly random: RandomStream;
  /** The machine whose partitions also affect this client. Null: the client has its own links. */
  readonly home: Machine | null;
  /** Machines that it cannot reach, whatever others can, nor they it. */
  readonly cutFrom = new Set<Machine>();
  private machine: Machine | null;

  constructor(world: World, number: number, what: string, home: Machine | null = null) {
    this.world = world;
    this.number = number;
    this.random = world.streams.stream(`${what} ${number}`);
    this.home = home;
    this.machine = home;
  }

  /** Whether nothing that it says gets to a machine. */
  isCutTo(machine: Machine): boolean {
    return machine.clientLink.cutsTo > 0 || this.cutFrom.has(machine) || this.isWayCut(this.home, machine);
  }

  /** Whether nothing that a machine says gets to it. */
  isCutFrom(machine: Machine): boolean {
    return machine.clientLink.cutsFrom > 0 || this.cutFrom.has(machine) || this.isWayCut(machine, this.home);
  }

  private isWayCut(from: Machine | null, to: Machine | null): boolean {
    if (from === null || to === null || from === to) return false;
    return this.world.network.way(from.id, to.id).isCut;
  }

  get nowUs(): number {
    return this.world.time.nowUs;
  }

  /** Calls back after about so long. */
  after(delayUs: number, callback: () => void): void {
    this.world.time.after(delayUs, Priority.client, callback);
  }

  /** How long a call that is made now waits for the end of a lull. */
  lullUs(): number {
    const { lullMs } = this.world.plan.workload.parameters;
    if (typeof lullMs !== "number") return 0;
    const periodUs = activeUs + 1000 * lullMs;
    const phaseUs = this.nowUs % periodUs;
    return phaseUs < activeUs ? 0 : periodUs - phaseUs + this.random.below(lullSpreadUs);
  }

  /** Goes to another machine next time. */
  leave(): void {
    this.machine = null;
  }

  /** Where it goes: the same machine until it left. */
  get place(): Machine {
    if (this.machine !== null && this.machine.brokenBy === null) return this.machine;
    const all = [...this.world.machines.values()];
    const there = all.filter(({ brokenBy }) => brokenBy === null);
    this.machine = this.random.pick(there.length > 0 ? there : all);
    return this.machine;
  }

  /** Calls the store at a place; see {@link callMember}. */
  call<Value>(
    run: (storeMember: StoreMember) => Promise<Value>,
    place: Machine = this.place,
  ): Promise<Value> {
    return this.callMember((running) => run(storeMemberOf(running)), place);
  }

  /**
   * Calls the member at a place; rejects when its process dies before it answered, or nothing comes back for a while.
   * @throws NotConnected, and whatever `run` throws
   */
  callMember<Value>(run: (running: Running) => Promise<Value>, place: Machine = this.place): Promise<Value> {
    return new Promise((resolve, reject) => this.begin({ run, resolve, reject }, place));
  }

  /** The same for who needs no promise. */
  begin<Value>(caller: Caller<Value>, place: Machine): void {
    new OpenCall(this, caller, place).leave();
  }
}

/** The store of a running member. */
export function storeMemberOf({ storeMember }: Running): StoreMember {
  if (storeMember === null) throw new TypeError("this client works only with the key-value store");
  return storeMember;
}

/** What is called at a member, and who is told how it ended: once, in an entry of virtual time that is for nothing else. */
export type Caller<Value> = {
  run(running: Running): Promise<Value>;
  resolve(value: Value): void;
  reject(error: Error): void;
};

/** A call on its way. */
class OpenCall<Value> {
  private readonly client: Client;
  private readonly caller: Caller<Value>;
  private readonly place: Machine;
  private isOver = false;

  constructor(client: Client, caller: Caller<Value>, place: Machine) {
    this.client = client;
    this.caller = caller;
    this.place = place;
  }

  leave(): void {
    this.client.after(this.client.lullUs() + this.wayUs(), () => this.arrive());
  }

  private wayUs(): number {
    return this.client.random.delayUs(100, 300) + this.place.clientLink.delayUs;
  }

  private arrive(): void {
    const { place } = this;
    if (this.client.isCutTo(place)) {
      this.giveUp();
      return;
    }
    const { process } = place;
    const running = process?.running ?? null;
    if (process === null || running === null) {
      this.fail(new NotConnected(`no process is running at ${place.name}`));
      return;
    }
    // One that dies while it is stopped never takes the call up.
    const withdraw = process.gate.onDeath(() => this.fail(new Error(`${place.name} died`)));
    process.gate.enter("arrivals", () => {
      this.caller.run(running).then(
        (value) => {
          withdraw();
          this.answer(value);
        },
        (error: unknown) => {
          withdraw();
          this.fail(toError(error));
        },
      );
    });
  }

  private answer(value: Value): void {
    this.client.after(this.wayUs(), () => {
      if (this.client.isCutFrom(this.place)) this.giveUp();
      else if (this.end()) this.caller.resolve(value);
    });
  }

  private fail(error: Error): void {
    this.client.after(this.wayUs(), () => {
      if (this.client.isCutFrom(this.place)) this.giveUp();
      else if (this.end()) this.caller.reject(error);
    });
  }

  private giveUp(): void {
    this.client.after(patienceUs, () => {
      if (this.end()) this.caller.reject(new Error(`no response from ${this.place.name}`));
    });
  }

  /** False if it had ended: a process that dies may have answered just before. */
  private end(): boolean {
    const { isOver } = this;
    this.isOver = true;
    return !isOver;
  }
}
