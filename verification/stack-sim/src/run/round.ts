/**
 * One round of a run, as a workload sees it.
 *
 * A round has three phases. While it is *active*, workloads and operators run among faults. Then the faults end, `signal` is aborted,
 * and operators undo what would keep the cluster from serving. Once every member serves again the round is *healed*, and workloads
 * check the final state. A simulated run has one round, or two if the first rolled the data back; a soak test has many.
 */

import {
  type Client,
  ClientError,
  type ClientOptions,
  type Credentials,
  createClient,
} from "@quorate/client";
import { createClientAsEmbedded } from "@quorate/client/embedded";
import { pause } from "@quorate/foundation";
import { ProcessLeases } from "@quorate/quorate/simulation";
import type { RandomStream, RandomStreams } from "@quorate/sim";
import {
  type Application,
  infrastructureOf,
  type ServerMachine,
  type Testbed,
} from "@quorate/testkit/testbed";
import { type Effect, effectMark } from "./overlaps.ts";

/** When a feature is enabled: never, before the first round, or by an operator during a round. */
export type FeatureMode = "off" | "on" | "later";

/** The features of a run, each drawn independently. */
export type Features = { readonly auth: FeatureMode; readonly encryption: FeatureMode };

/** Receives what happens in a run. */
export type Recorder = {
  /** An invariant does not hold. The first report ends the run. */
  violation(invariant: string, text: string): void;
  /** Adds a line to the trace, and to the hash of a simulated run. */
  note(source: string, text: string): void;
  /** Counts an event for the coverage report. */
  mark(name: string): void;
  /** Counts a call by its outcome. */
  call(outcome: Outcome["kind"]): void;
};

/** What lasts for a whole run. */
export type RunContext = {
  readonly testbed: Testbed;
  readonly features: Features;
  readonly streams: RandomStreams;
  readonly recorder: Recorder;
  /** In [0, 1); see {@link Round.nextOf}. */
  readonly phase?: number;
  /** See {@link Round.isCombined}. */
  readonly isCombined?: boolean;
  /** See {@link Round.injectsNoSpace}. */
  readonly injectsNoSpace?: boolean;
  /** See {@link Round.remember}. */
  readonly memory: Map<string, unknown>;
};

/** Users of the cluster, or an operator, with their invariants. */
export type Workload = {
  readonly name: string;
  /** The share of long, mixed runs that include it, in percent. */
  readonly percent: number;
  /** Whether it runs only in the simulator. */
  readonly needsInfrastructure?: boolean;
  /** How long it may run once the cluster is healed, if the usual limit is too short. */
  readonly checksMsMax?: number;
  /** The titles of its invariants, by ID. */
  readonly invariants: Readonly<Record<string, string>>;
  /** Sets flags and writes files before any server starts. It is called for every workload of the plan. */
  prepare?(context: RunContext): Promise<void>;
  /** Starts the servers, which otherwise all start at once from a static member list. At most one workload of a plan has this. */
  bootstrap?(round: Round, founders: readonly ServerMachine[]): Promise<void>;
  /** Runs one round. Every promise that it starts must be awaited; an exception fails the run. */
  run(round: Round): Promise<void>;
};

/** How a call ended. `refused` promises that it had no effect. */
export type Outcome<Value = unknown> =
  | { readonly kind: "ok"; readonly value: Value }
  | { readonly kind: "refused" | "unknown"; readonly error: ClientError };

/** The users that exist unless authentication is `off`. `app` may read and write all keys. */
export const users = {
  root: { username: "root", password: "root-password" },
  app: { username: "app", password: "app-password" },
} as const satisfies Record<string, Credentials>;

/** Counts the checks that have used up their work budget. */
export const undecidedMark = "undecided check";

const longRoundMs = 6000;

/** The state that all workloads of a round share. */
export class RoundState {
  readonly active = new AbortController();
  readonly healed = Promise.withResolvers<void>();
  readonly clients = new Map<Client, Application>();
  readonly applications = new Set<Application>();
  /** What must finish before the cluster counts as healed. */
  readonly operations = new Set<Promise<unknown>>();
  readonly locks = new Map<string, Promise<unknown>>();
  rolledBackAtMs: number | null = null;
  reissuesRevisions = false;
  /** The machines whose data directories were deleted. */
  readonly wiped = new Set<ServerMachine>();
}

export class Round {
  readonly testbed: Testbed;
  readonly features: Features;
  /** From 1. */
  readonly number: number;
  /** A key prefix that only this workload uses in this round. It ends with a slash. */
  readonly prefix: string;
  readonly random: RandomStream;
  /** The length of the active phase. */
  readonly activeMs: number;
  private readonly context: RunContext;
  private readonly state: RoundState;
  private readonly name: string;

  constructor(context: RunContext, state: RoundState, name: string, number: number, activeMs: number) {
    this.context = context;
    this.state = state;
    this.name = name;
    this.number = number;
    this.activeMs = activeMs;
    this.testbed = context.testbed;
    this.features = context.features;
    this.prefix = `${name}/${number}/`;
    this.random = context.streams.stream(`workload ${name} ${number}`);
  }

  /** Aborted when the active phase ends. */
  get signal(): AbortSignal {
    return this.state.active.signal;
  }

  get isActive(): boolean {
    return !this.signal.aborted;
  }

  /** Resolves when the faults and operations are over and every enabled server serves linearizable reads. */
  get healed(): Promise<void> {
    return this.state.healed.promise;
  }

  /** Whether any operators may share the run. Each then does one task, and must expect that another has replaced the cluster. */
  get isCombined(): boolean {
    return this.context.isCombined === true;
  }

  /** Whether a fault of the run makes writes fail with ENOSPC, whatever room their volume has. */
  get injectsNoSpace(): boolean {
    return this.context.injectsNoSpace === true;
  }

  /** The number of tasks that an operator does even if the active phase is over. */
  get tasksMin(): number {
    return this.isCombined ? 1 : 2;
  }

  /** Whether the servers start with this flag. */
  hasFlag(flag: string): boolean {
    return this.testbed.machines.every(({ flags }) => flags.has(flag));
  }

  /** True time. */
  get nowMs(): number {
    return this.testbed.clock.now();
  }

  /** The machines whose servers are meant to run. */
  get enabledMachines(): readonly ServerMachine[] {
    return this.testbed.machines.filter(({ isEnabled }) => isEnabled);
  }

  /** Whether a rescue or a restore has begun in this round, so that acknowledged writes may be lost. */
  get isRolledBack(): boolean {
    return this.state.rolledBackAtMs !== null;
  }

  /** Whether a rollback without a revision bump has begun in this round, so that revisions and fencing tokens may repeat. */
  get reissuesRevisions(): boolean {
    return this.state.reissuesRevisions;
  }

  /** Whether an operator has begun a rescue or a restore, in any round. Even a new counter then gives no number until it is raised. */
  get countersNeedRaise(): boolean {
    return this.context.memory.has("recovered by an operator");
  }

  /** Declares that acknowledged writes may be lost from now on. */
  declareRollback({ reissuesRevisions = false, isByOperator = false } = {}): void {
    if (isByOperator) this.context.memory.set("recovered by an operator", true);
    this.state.reissuesRevisions ||= reissuesRevisions;
    this.state.rolledBackAtMs ??= this.nowMs;
  }

  /** The machines whose data directories were deleted in this round, with whatever they had acknowledged alone. */
  get wipedMachines(): Set<ServerMachine> {
    return this.state.wiped;
  }

  /** Starts a process, which ends with the round. */
  startApplication(name: string): Application {
    const application = this.testbed.startApplication(`${this.name}-${name}`);
    this.state.applications.add(application);
    return application;
  }

  /** See `Infrastructure.restartApplication`. The new process ends with the round. */
  restartApplication(previous: Application, keepsFiles: boolean, moves = false): Application {
    const application = infrastructureOf(this.testbed).restartApplication(previous, keepsFiles, moves);
    this.state.applications.add(application);
    return application;
  }

  /** Client options for a process: all machines as endpoints, starting at a random one, and a user's credentials. */
  clientOptions(
    application: Application,
    user: keyof typeof users = "app",
    options: Partial<ClientOptions> = {},
  ): ClientOptions {
    const urls = this.enabledMachines.map(({ clientUrl }) => clientUrl);
    const first = this.random.below(Math.max(1, urls.length));
    const spare = this.testbed.machines
      .map(({ clientUrl }) => clientUrl)
      .filter((url) => !urls.includes(url));
    return {
      endpoints: [...urls.slice(first), ...urls.slice(0, first), ...spare],
      dialTimeoutMs: 1000,
      requestTimeoutMs: 3000,
      ...(this.features.auth === "off" ? {} : { credentials: users[user] }),
      ...application.clientSeams(options),
      ...options,
      // The default has the real process's ID, which must not reach the store.
      coordination: { replica: application.name, ...options.coordination },
    };
  }

  /** Creates a client, which is closed when the round ends. */
  client(
    application: Application,
    user: keyof typeof users = "app",
    options: Partial<ClientOptions> = {},
  ): Client {
    const client = createClient(this.clientOptions(application, user, options));
    this.state.clients.set(client, application);
    return client;
  }

  /** Like {@link client}, for a process that holds locks; see {@link createHolder}. */
  holder(application: Application, options: Partial<ClientOptions> = {}): Client {
    const client = this.createHolder(this.clientOptions(application, "app", options));
    this.state.clients.set(client, application);
    return client;
  }

  /** Creates a client that its caller closes. Every second one of a simulated run takes and renews its leases as that of `join()` does. */
  createHolder(options: ClientOptions): Client {
    const number = ++this.remember("holders", () => ({ count: 0 })).count;
    if (!this.testbed.isSimulated || number % 2 === 1) return createClient(options);
    const leases = new ProcessLeases(number);
    this.mark("client of join()");
    return createClientAsEmbedded(options, (kind) => leases.next(kind));
  }

  /** Waits on a process's clock, or on true time; returns early when the active phase ends. */
  think(delayMs: number, application?: Application): Promise<void> {
    return pause(application?.clock ?? this.testbed.clock, delayMs, this.signal);
  }

  /** Thinks for a random time of up to `maxMs` in a long round, and proportionally less in a short one. */
  pace(maxMs: number, application?: Application): Promise<void> {
    return this.think(this.random.below(maxMs) * Math.min(1, this.activeMs / longRoundMs), application);
  }

  /** Waits in true time, in any phase. */
  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => void this.testbed.clock.setTimer(resolve, delayMs));
  }

  /** Classifies the end of a call. Errors other than ClientError are thrown. */
  async attempt<Value>(call: Promise<Value>): Promise<Outcome<Value>> {
    let outcome: Outcome<Value>;
    try {
      outcome = { kind: "ok", value: await call };
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      outcome = { kind: error.outcome === "refused" ? "refused" : "unknown", error };
    }
    this.context.recorder.call(outcome.kind);
    return outcome;
  }

  /** Repeats an idempotent call until it succeeds. If it never does, the round's time limit reports the last error. */
  async insist<Value>(call: () => Promise<Value>): Promise<Value> {
    for (;;) {
      const outcome = await this.attempt(call());
      if (outcome.kind === "ok") return outcome.value;
      if (outcome.error.code === "closed") throw outcome.error;
      this.note(`retrying after: ${outcome.error.message}`);
      await this.sleep(200);
    }
  }

  /** Runs an operator's work, including its clean-up. The cluster does not have to serve until all such work is done. */
  operate<Value>(work: () => Promise<Value>): Promise<Value> {
    const { operations } = this.state;
    const done = work().finally(() => operations.delete(done));
    operations.add(done);
    return done;
  }

  /** Runs work after all earlier work under the same name, for operations that no sane operator overlaps. */
  exclusively<Value>(name: string, work: () => Promise<Value>): Promise<Value> {
    const { locks } = this.state;
    const done = (locks.get(name) ?? Promise.resolve()).then(work, work);
    locks.set(name, done);
    return done;
  }

  /** A value that lasts for the whole run and is shared by name, created on first use. */
  remember<Value>(name: string, make: () => Value): Value {
    const { memory } = this.context;
    if (!memory.has(name)) memory.set(name, make());
    return memory.get(name) as Value;
  }

  /** Takes the choices in turn. The runs of one kind start at evenly spread positions, so that a few runs try every choice. */
  nextOf<Choice>(name: string, choices: readonly Choice[]): Choice {
    // With a common phase, the choices of two operators would depend on each other.
    const phase = (this.isCombined ? undefined : this.context.phase) ?? this.random.next() / 2 ** 32;
    const cursor = this.remember(`next ${this.name} ${name}`, () => ({
      at: Math.floor(phase * choices.length),
    }));
    return choices[cursor.at++ % choices.length] as Choice;
  }

  /** Reports a violation. */
  fail(invariant: string, text: string): void {
    this.context.recorder.violation(invariant, text);
  }

  /** Reports a violation of an invariant that a rescue or a restore is allowed to break. */
  failUnlessRolledBack(invariant: string, text: string): void {
    if (!this.isRolledBack) this.fail(invariant, text);
  }

  /** Reports that a feature or an operation has been seen to take effect. */
  noteEffect(effect: Effect): void {
    this.context.recorder.mark(effectMark(effect));
  }

  /** Reports that a check has used up its work budget. The campaign's summary counts the run as unknown. */
  giveUpCheck(): void {
    this.context.recorder.mark(undecidedMark);
  }

  /** Adds a line to the trace. It must be the same in every replay. */
  note(text: string): void {
    this.context.recorder.note(this.name, text);
  }

  /** Counts an event for the coverage report. */
  mark(name: string): void {
    this.context.recorder.mark(`${this.name}: ${name}`);
  }
}
