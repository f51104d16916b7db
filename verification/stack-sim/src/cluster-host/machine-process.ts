/**
 * One process of a user's application, from its start to its crash or shutdown.
 */

import { inspect } from "node:util";
import { type Client, ClientError, type SharedMachine } from "@quorate/client";
import type { MachineVersion } from "@quorate/machine/define";
import type { Application } from "@quorate/testkit/testbed";
import type { Outcome, Round } from "../run/round.ts";
import type { TaskLedger } from "./task-ledger.ts";
import { type TracedCommands, type TracedState, traceMachine } from "./traced-machine.ts";
import type { TracedEffect } from "./traced-tasks.ts";
import { type RunUserCode, userCodeOf } from "./user-code.ts";

export type OpenMachine = SharedMachine<TracedState, TracedCommands>;

const wallOriginMs = Date.UTC(2030, 0, 1);
const skewMsMax = 1000;
/** A crashed replica delays an activation for this long. */
const ttlSeconds = 2;

export class MachineProcess {
  readonly name: string;
  /** The user's version that it runs. */
  readonly code: MachineVersion;
  readonly runUserCode: RunUserCode;
  readonly wallNowMs: () => number;
  /** Resolves when the machine is open; never if the process ends before that. */
  readonly opened: Promise<OpenMachine>;
  /** Whether it has crashed or begun to shut down. */
  isEnding = false;
  private readonly round: Round;
  private readonly tasks: TaskLedger;
  private readonly application: Application;
  private readonly client: Client;
  private readonly death = Promise.withResolvers<null>();

  constructor(round: Round, name: string, code: MachineVersion, tasks: TaskLedger) {
    this.round = round;
    this.tasks = tasks;
    this.name = name;
    this.code = code;
    this.application = round.startApplication(name);
    const { clock } = this.application;
    const originMs = wallOriginMs + round.random.between(-skewMsMax, skewMsMax);
    const wallNow = (): number => Math.floor(originMs + round.nowMs + tasks.skippedMs);
    this.wallNowMs = wallNow;
    this.runUserCode = userCodeOf(this.application, wallNow);
    this.client = round.holder(this.application, {
      clock: {
        now: () => clock.now(),
        defer: (callback) => clock.defer(callback),
        setTimer: (callback, delayMs) => clock.setTimer(callback, delayMs),
        wallNow,
      },
      coordination: { prefix: round.prefix, replica: name, ttlSeconds },
    });
    this.note(`starts with version ${code.version}`);
    this.opened = this.open();
  }

  /** Resolves with the result of work in this process, or with null if the process ends first. */
  untilEnd<Value>(work: Promise<Value>): Promise<Value | null> {
    return Promise.race([work, this.death.promise]);
  }

  /** Waits on the process's clock, and so also while the process is paused. */
  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => void this.application.clock.setTimer(resolve, delayMs));
  }

  /** Classifies the end of a call. Errors other than ClientError are thrown. */
  async attempt<Value>(subject: string, call: Promise<Value>): Promise<Outcome<Value>> {
    const outcome = await this.round.attempt(call);
    if (outcome.kind !== "ok") this.noteError(subject, outcome.error);
    return outcome;
  }

  note(text: string): void {
    this.round.note(`${this.name} ${text}`);
  }

  crash(): void {
    this.note("crashes");
    this.round.mark("crash");
    this.exit();
  }

  /** Closes the client, which waits for the commands in flight. */
  async shutDown(): Promise<void> {
    this.isEnding = true;
    this.note("shuts down");
    await this.untilEnd(this.sleep(0).then(() => this.client.close()));
    this.exit();
  }

  private exit(): void {
    this.isEnding = true;
    this.application.kill();
    this.death.resolve(null);
  }

  private async open(): Promise<OpenMachine> {
    const definition = traceMachine(this.code, this.runUserCode, this.tasks);
    const onError = (error: Error): void => this.noteError("the machine", error);
    const traced = ({ token, name, input }: TracedEffect, { id }: { readonly id: string }): void => {
      this.note(`has got the effect ${token}, ${describeCall(name, input)}`);
      this.tasks.noteDelivery(token, id);
    };
    for (; ; await this.sleep(200)) {
      const outcome = await this.attempt(
        "opening",
        this.client.machine("simulated", definition, { onError, effects: { traced } }),
      );
      if (outcome.kind !== "ok") continue;
      outcome.value.onChange(({ command, input: call }) => {
        if (command === null || call.timer === undefined) return;
        this.note(`sees the timer ${call.timer} run ${describeCall(command, call.input)}`);
        this.round.mark("timer fired");
      });
      return outcome.value;
    }
  }

  private noteError(subject: string, error: Error): void {
    const code = error instanceof ClientError ? error.code : error.name;
    // The user's own text may differ between replays.
    this.note(`${subject}: ${code === "command-failed" ? code : error.message}`);
    this.round.mark(`error ${code}`);
    if (code === "invalid" || code === "machine-stopped")
      this.round.fail("D10", `${subject} on ${this.name} failed: ${error.message}`);
  }
}

/** A command or an effect with its input, for the trace. */
export function describeCall(name: string, input: unknown): string {
  return `${name}(${input === undefined ? "" : inspect(input, { breakLength: Number.POSITIVE_INFINITY })})`;
}
