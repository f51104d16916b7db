/**
 * One process of an application that uses the coordination primitives, with the faults that it suffers.
 */

import { type Client, ClientError, type ClientErrorCode, type Hold, type MultiPermit } from "@quorate/client";
import { limitRuns, limitSmallCopies, observe } from "@quorate/client/embedded";
import { type Clock, type FullClock, pause } from "@quorate/foundation";
import { type Application, type Infrastructure, infrastructureOf } from "@quorate/testkit/testbed";
import type { Outcome, Round } from "../../run/round.ts";
import { lossyDial } from "../keys/lossy-dial.ts";
import { additionDial } from "./addition-dial.ts";
import { checkClose } from "./close-check.ts";
import { LeaseLog } from "./lease-log.ts";
import { ReplicaConnections } from "./replica-connections.ts";
import { holdKinds, type Terms, Work } from "./work.ts";

/** The users of one primitive on all replicas, with their invariants. */
export type PrimitiveUsers = {
  /** Whether its final checks also apply after a rescue or a restore. */
  readonly survivesRollback?: boolean;
  /** Uses the primitive on a new replica. It must resolve once the replica has ended, and may do so earlier. */
  use(replica: Replica): Promise<void>;
  /** Checks the final state on a healed cluster, with the replicas that still run. */
  checkHealed(replicas: readonly Replica[]): Promise<void>;
};

/** The true wall-clock time is `originMs + round.nowMs`. A replica's is off by up to `skewMsMax`. */
export type WallTime = { readonly originMs: number; readonly skewMsMax: number };

/** The error that tasks and jobs throw on purpose. */
export class TaskFailure extends Error {}

/** Errors about the state of the cluster, which every primitive passes on. */
const clusterCodes: readonly ClientErrorCode[] = [
  "no-quorum",
  "no-space",
  "corrupt",
  "cluster-changed",
  "too-many-requests",
  "unauthenticated",
  "permission-denied",
];

/** With a leader whose clock is 2 % fast, this is just within the 5 % that holders allow for. */
const driftPpmMax = 29_000;
/** The same once the faults are over, and the leader's clock is right. */
const healedDriftPpmMax = 49_000;

export class Replica {
  readonly name: string;
  readonly application: Application;
  readonly client: Client;
  readonly connections: ReplicaConnections;
  /** The TTL of its holds. */
  readonly ttlMs: number;
  /** Its work that has not ended. */
  readonly works = new Set<Work>();
  /** The long work of all replicas that has not ended. */
  readonly longWork: Set<Work>;
  /** Whether its client was destroyed, as at an exit. Its work may outlive that, as a child process does. */
  isDestroyed = false;
  /** Whether the faults are over for this replica, so that it runs until the final checks are done. */
  hasSurvived = false;
  /** The number of jumps of its wall clock. */
  wallSteps = 0;
  /** The latest time that the client has read from the wall clock. */
  highestWallMs = 0;
  /** Awaited before a `close()` that no work calls. */
  beforeClose: (() => Promise<void>) | null = null;
  private readonly round: Round;
  private readonly wall: WallTime;
  private readonly infrastructure: Infrastructure;
  private readonly ending = new AbortController();
  private ended: Promise<void> | null = null;
  /** The first work of this kind after this time is long. */
  private plannedWork: { readonly kind: Terms["kind"]; readonly afterMs: number } | null = null;
  /** The delays of the client's pending timers. */
  private readonly timers = new Set<{ readonly delayMs: number }>();
  private skewMs: number;

  /** With `previous`, it restarts in the place of that process. */
  constructor(round: Round, name: string, wall: WallTime, previous?: Application) {
    const { random } = round;
    this.round = round;
    this.name = name;
    this.wall = wall;
    this.skewMs = random.between(-wall.skewMsMax, wall.skewMsMax);
    this.ttlMs = random.pick([2000, 2000, 3000]);
    this.longWork = round.remember(`long work of ${round.prefix}`, () => new Set<Work>());
    if (random.chance(600_000))
      this.plannedWork = {
        kind: round.nextOf("long work", holdKinds),
        afterMs: round.nowMs + random.below(round.activeMs) * 0.7,
      };
    this.application = previous ? round.restartApplication(previous, false) : round.startApplication(name);
    this.infrastructure = infrastructureOf(round.testbed);
    this.infrastructure.setDrift(this.application, random.pick([-driftPpmMax, -driftPpmMax, 0, driftPpmMax]));
    const options = round.clientOptions(this.application);
    const dial = random.chance(200_000) ? lossyDial(round, options.dial, { mayRepeat: true }) : options.dial;
    this.connections = new ReplicaConnections(
      // A third of the replicas add to counters by comparison.
      additionDial(round, dial, this.ttlMs !== 3000),
      this.application.clock,
      random,
      new LeaseLog(round.testbed.clock),
    );
    this.client = round.createHolder({
      ...options,
      clock: this.countingClock(),
      dial: this.connections.dial,
      coordination: { prefix: round.prefix, replica: name, ttlSeconds: this.ttlMs / 1000 },
    });
    // A third of the replicas are full with one run.
    if (this.ttlMs === 3000) limitRuns(this.client, 1);
    // The others treat their copies as large from the second key.
    else limitSmallCopies(this.client, 2);
    const ignore = (): void => undefined;
    observe(this.client, {
      onUnhandled: ignore,
      onScheduleHealth: ignore,
      onCloseWaits: (text) => this.note(text),
    });
  }

  /** Whether the replica has begun to close. */
  get hasEnded(): boolean {
    return this.ending.signal.aborted;
  }

  /** Aborted when {@link hasEnded} becomes true. */
  get endSignal(): AbortSignal {
    return this.ending.signal;
  }

  /** Whether its users should start more work. */
  get isBusy(): boolean {
    return this.round.isActive && !this.hasEnded;
  }

  get isPaused(): boolean {
    return this.infrastructure.isPaused(this.application);
  }

  wallMs(): number {
    return Math.floor(this.wall.originMs + this.round.nowMs + this.skewMs);
  }

  /** Waits on the process's clock. Returns early at the signal, by default when the replica ends. */
  think(delayMs: number, signal: AbortSignal = this.ending.signal): Promise<void> {
    return pause(this.application.clock, delayMs, signal);
  }

  /** Waits on the process's clock, whatever happens. */
  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => void this.application.clock.setTimer(resolve, delayMs));
  }

  /** Repeats an action, after waits of up to `waitMsMax`, while the replica is busy. */
  async repeat(waitMsMax: number, action: () => Promise<unknown>): Promise<void> {
    for (;;) {
      await this.think(this.round.random.below(waitMsMax));
      if (!this.isBusy) return;
      await action();
    }
  }

  /** Like {@link repeat}, and goes on during any replica's long work, which would otherwise often have no rival. */
  async contend(waitMsMax: number, action: () => Promise<unknown>): Promise<void> {
    for (;;) {
      await this.think(this.round.random.below(waitMsMax));
      if (this.hasEnded || (!this.round.isActive && this.longWork.size === 0)) return;
      await action();
    }
  }

  /** Runs the whole of a callback, or all that is done with an acquired hold, as one piece of work. */
  async perform<Value>(
    hold: Pick<Hold | MultiPermit, "signal" | "held">,
    terms: Terms,
    body: (work: Work<Replica>) => Promise<Value>,
  ): Promise<Value> {
    const work = new Work(this.round, this, hold, terms);
    this.works.add(work);
    try {
      return await body(work);
    } finally {
      work.hasEnded = true;
      this.works.delete(work);
    }
  }

  /** Whether work of this kind is to be long now. It is so at most once for a replica. */
  takeLongWork(kind: Terms["kind"]): boolean {
    if (this.plannedWork?.kind !== kind || this.round.nowMs < this.plannedWork.afterMs) return false;
    this.plannedWork = null;
    return true;
  }

  /** Classifies the end of a call, which may fail with `codes` besides the errors of every primitive. */
  async attempt<Value>(
    subject: string,
    call: Promise<Value>,
    codes: readonly ClientErrorCode[] = [],
  ): Promise<Outcome<Value>> {
    const outcome = await this.round.attempt(call);
    if (outcome.kind !== "ok") this.checkError(subject, outcome.error, codes);
    return outcome;
  }

  /** Fails the run unless the error is one that `subject` documents. */
  checkError(subject: string, error: Error, codes: readonly ClientErrorCode[]): void {
    if (error instanceof TaskFailure) return;
    const code = error instanceof ClientError ? error.code : null;
    this.note(`${subject}: ${error.message}`);
    this.round.mark(`error ${code}`);
    if (code === "closed" && this.hasEnded) return;
    if (code === null || ![...clusterCodes, ...codes].includes(code))
      this.round.failUnlessRolledBack(
        "XP16",
        `${subject} on ${this.name} failed with ${code}: ${error.message}`,
      );
  }

  note(text: string): void {
    this.round.note(`${this.name} ${text}`);
  }

  /** Injects faults until the replica is to end, or to survive because the active phase is over. Resolves to whether it survives. */
  async sufferFaults(): Promise<boolean> {
    const { round, application, infrastructure, connections, wall } = this;
    const { random } = round;
    const faults: Readonly<Record<string, () => () => void>> = {
      pause: () => application.pause(),
      disconnection: () => infrastructure.disconnect(application),
      "slow watches": () => connections.delayWatches(random.pick([30, 300, 3000])),
      "late lease": () => {
        connections.nextGrantDelayMs = random.between(1500, 4000);
        return () => undefined;
      },
      "clock step": () => {
        this.skewMs = random.between(-wall.skewMsMax, wall.skewMsMax);
        this.wallSteps++;
        return () => undefined;
      },
    };
    for (await round.think(random.below(2000)); round.isActive; await round.think(random.below(2000))) {
      if (this.isEnding || random.chance(200_000)) return false;
      const [name, begin] = round.nextOf("fault", Object.entries(faults));
      this.note(`${name} begins`);
      round.mark(name);
      const undo = begin();
      await round.think(random.pick([random.below(1000), random.between(2000, 4000)]));
      undo();
      this.note(`${name} ends`);
    }
    this.hasSurvived = !this.isEnding;
    return this.hasSurvived;
  }

  /** The worst case for a holder on a healed cluster, which finds out as late as possible. Returns the function that reconnects it. */
  disconnectWithSlowClock(): () => void {
    this.note("is disconnected");
    this.infrastructure.setDrift(this.application, -healedDriftPpmMax);
    return this.infrastructure.disconnect(this.application);
  }

  /** Closes the client gracefully or at once. */
  async end(): Promise<void> {
    this.beginEnd();
    await this.ended;
  }

  /** Like {@link end}, which must still be awaited. */
  beginEnd(): void {
    this.ended ??= this.shutDown();
  }

  /** Resolves when an end that has begun is complete. */
  async untilClosed(): Promise<void> {
    await this.ended;
  }

  /** Calls the client's `close()`, from the work `caller` or from outside. */
  async close(caller: Work | null): Promise<void> {
    this.ending.abort();
    if (this.works.size > 0) this.round.mark("close() during work");
    await checkClose(this.round, this, caller);
  }

  /** Once the application's own work has ended, the client must have no timer and no connection. */
  async checkEnded(): Promise<void> {
    while (this.works.size > 0) await this.sleep(100);
    await this.sleep(1);
    const left = [
      ...[...this.timers].map(({ delayMs }) => `a timer of ${Math.round(delayMs)} ms`),
      ...(this.connections.open > 0 ? [`${this.connections.open} connections`] : []),
      ...(this.works.size > 0 ? ["a new task"] : []),
    ];
    if (left.length > 0) this.round.fail("XP17", `the closed client of ${this.name} has ${left.join(", ")}`);
    this.application.kill();
  }

  private get isEnding(): boolean {
    return this.hasEnded || this.ended !== null;
  }

  private async shutDown(): Promise<void> {
    // A paused process does nothing.
    await this.sleep(0);
    const how = this.round.random.pick(["close", "close", "close", "destroy", "exit"] as const);
    this.note(how);
    this.round.mark(how);
    if (how === "close") {
      await this.beforeClose?.();
      return this.close(null);
    }
    this.ending.abort();
    this.isDestroyed = true;
    this.client.destroy(how === "exit" ? new Error("the process exits") : undefined);
  }

  private countingClock(): Clock & Pick<FullClock, "wallNow"> {
    const { clock } = this.application;
    return {
      now: () => clock.now(),
      defer: (callback) => clock.defer(callback),
      wallNow: () => {
        this.highestWallMs = Math.max(this.highestWallMs, this.wallMs());
        return this.wallMs();
      },
      setTimer: (callback, delayMs) => {
        const timer = { delayMs };
        this.timers.add(timer);
        const cancel = clock.setTimer(() => {
          this.timers.delete(timer);
          callback();
        }, delayMs);
        return () => {
          this.timers.delete(timer);
          cancel();
        };
      },
    };
  }
}
