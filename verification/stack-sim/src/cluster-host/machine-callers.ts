/**
 * Makes the calls that a user's workload chooses, and checks their results.
 */

import { errorMessage } from "@quorate/foundation";
import { type ClientContext, type HostedMachine, RandomStreams, type TypedCall } from "@quorate/sim";
import type { Round } from "../run/round.ts";
import { EffectLedger } from "./effect-ledger.ts";
import { describeCall, type MachineProcess, type OpenMachine } from "./machine-process.ts";
import { MigrationFailure, migrateFrom, type TracedState } from "./traced-machine.ts";

type Command = { readonly name: string; readonly input: unknown; readonly token: string };

type Query = (state: never) => unknown;

export class MachineCallers {
  readonly ledger: EffectLedger;
  private readonly round: Round;
  private readonly machine: HostedMachine;
  private readonly streams: RandomStreams;
  /** The latest context of each client. A client outlives the processes of its replica. */
  private readonly contexts = new Map<number, ClientContext>();
  /** The commands with an ID whose outcome nobody knows. Any replica may repeat them. */
  private readonly unsettled = new Set<Command>();

  constructor(round: Round, seed: number, machine: HostedMachine) {
    this.round = round;
    this.machine = machine;
    this.streams = new RandomStreams(seed);
    this.ledger = new EffectLedger((invariant, text) => round.fail(invariant, text));
  }

  /** Makes a client's next call. A command that the process's version lacks is left out. */
  async call(client: number, process: MachineProcess, open: OpenMachine): Promise<void> {
    const { random } = this.round;
    const isKnown = ({ name }: Command): boolean => Object.hasOwn(process.code.commands, name);
    const repeat = random.chance(200_000) ? this.unsettled.values().find(isKnown) : undefined;
    if (repeat !== undefined) return this.propose(process, open, repeat, "repeat");
    const { call, token } = this.choose(client, process);
    if ("read" in call) return this.read(process, open, call.read);
    const command = { name: call.propose, input: call.input, token };
    if (isKnown(command))
      await this.propose(process, open, command, random.pick(["with id", "without id"] as const));
  }

  /** Like {@link call}, but leaves out every command. */
  async callIfRead(client: number, process: MachineProcess, open: OpenMachine): Promise<void> {
    const { call } = this.choose(client, process);
    if ("read" in call) await this.read(process, open, call.read);
  }

  private choose(client: number, process: MachineProcess): { call: TypedCall; token: string } {
    const last = this.contexts.get(client);
    const turn = (last?.turn ?? -1) + 1;
    const random = last?.random ?? this.streams.stream(`workload ${client}`);
    const context = { random, client, turn, unique: `${client}.${turn + 1}` };
    this.contexts.set(client, context);
    return { call: process.runUserCode(() => this.machine.next(context)), token: context.unique };
  }

  private async propose(
    process: MachineProcess,
    open: OpenMachine,
    command: Command,
    kind: "with id" | "without id" | "repeat",
  ): Promise<void> {
    const { name, input, token } = command;
    const id = kind === "without id" ? undefined : token;
    const subject = `the command ${token}, ${describeCall(name, input)}`;
    if (id !== undefined) this.unsettled.add(command);
    const outcome = await process.attempt(subject, open.propose(name, { token, input }, { id }));
    if (outcome.kind === "unknown") return;
    if (outcome.kind === "ok") {
      process.note(`has run ${subject}`);
      this.round.mark(`command ${kind === "repeat" ? "repeated" : `on version ${open.version}`}`);
      this.ledger.acknowledge(token);
    } else if (id === undefined || outcome.error.code === "command-failed") this.ledger.reject(token);
    // Any other rejection says nothing about another call with the same ID.
    else return;
    this.unsettled.delete(command);
  }

  private async read(process: MachineProcess, open: OpenMachine, query: Query): Promise<void> {
    const { name, code, runUserCode } = process;
    const { definition } = this.machine;
    const { count } = this.ledger;
    const ask = (value: object): unknown => runUserCode(() => query(value as never));
    // The query expects the newest version's state, so an older process migrates a copy for it.
    const reading: Promise<Pick<TracedState, "tokens"> & { result: unknown }> =
      code === definition
        ? open.read(({ value, tokens }) => ({ tokens, result: ask(value) }))
        : open
            .read((state) => state)
            .then(({ value, tokens }) => ({
              tokens,
              result: ask(migrateFrom(code.version, value, definition, runUserCode)),
            }));
    try {
      const outcome = await process.attempt("a read", reading);
      if (outcome.kind === "ok") this.ledger.check(name, outcome.value.tokens, count);
    } catch (error) {
      if (error instanceof MigrationFailure) this.round.fail("D9", `on ${name}, ${error.message}`);
      else this.round.fail("D6", `a read on ${name} threw: ${errorMessage(error)}`);
    }
  }
}
