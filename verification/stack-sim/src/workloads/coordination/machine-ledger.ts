/**
 * The one order of a shared machine's commands, as results, reads and listeners reveal it. Each observation must agree with all others.
 */

import type { Outcome, Round } from "../../run/round.ts";
import type { Input, Name, Receipt, State, TaskCall } from "./machine-code.ts";
import type { WallTime } from "./replica.ts";

/** A command, which several calls share if it has an ID. */
export type Command = {
  readonly name: Name;
  readonly input: Input;
  readonly id: string | undefined;
  /** The true wall-clock time, and the known length of the order, at the first call. */
  readonly startWallMs: number;
  readonly positionMin: number;
  /** The calls that were not rejected. */
  calls: number;
  /** The first result or error of the command itself that any caller has got. */
  outcome: string | null;
  hasThrown: boolean;
};

/** A replica extrapolates the others' clocks with its own, which drifts. */
const driftMsMax = 1000;

export class MachineLedger {
  private readonly round: Round;
  private readonly wall: WallTime;
  private readonly commands = new Map<string, Command>();
  /** By position, with holes where nobody has looked. */
  private readonly tokens: string[] = [];
  private readonly receipts = new Map<number, Receipt>();
  private readonly positions = new Map<string, number>();
  /** The keys of the timers, by the tokens of their commands. */
  private readonly timerKeys = new Map<string, string>();
  /** The highest index that any command has had, also in a cluster that was lost. */
  highestIndex = 0;

  constructor(round: Round, wall: WallTime) {
    this.round = round;
    this.wall = wall;
  }

  /** How many commands are known to have taken effect. */
  get length(): number {
    return this.tokens.length;
  }

  get commandsWithId(): readonly Command[] {
    return [...this.commands.values()].filter(({ id }) => id !== undefined);
  }

  /** The command that is known to have taken effect with this index, or null. */
  nameAt(index: number): Name | null {
    const position = this.receipts.values().find((one) => one.index === index)?.position ?? -1;
    return this.commands.get(this.tokens[position] ?? "")?.name ?? null;
  }

  tasksOf(token: string): readonly TaskCall[] {
    return this.commands.get(token)?.input.tasks ?? [];
  }

  /** Null unless a timer runs the command. */
  timerKeyOf(token: string): string | null {
    return this.timerKeys.get(token) ?? null;
  }

  /** Creates the command of a timer, which counts as called. */
  createForTimer(key: string, name: Name, input: Omit<Input, "token">): Input {
    const command = this.create(name, input, false);
    command.calls++;
    this.timerKeys.set(command.input.token, key);
    return command.input;
  }

  create(name: Name, input: Omit<Input, "token">, hasId: boolean): Command {
    const token = `c${this.commands.size}`;
    const command: Command = {
      name,
      input: { ...input, token },
      id: hasId ? token : undefined,
      startWallMs: this.wall.originMs + this.round.nowMs,
      positionMin: this.length,
      calls: 0,
      outcome: null,
      hasThrown: false,
    };
    this.commands.set(token, command);
    return command;
  }

  /** Records one call of a command. */
  async call(
    who: string,
    command: Command,
    propose: () => Promise<Outcome<Receipt>>,
  ): Promise<Outcome<Receipt>> {
    const { round } = this;
    const { token } = command.input;
    command.calls++;
    const outcome = await propose();
    if (outcome.kind === "ok") {
      this.noteOutcome(who, command, JSON.stringify(outcome.value));
      this.noteReceipt(who, token, outcome.value);
    } else if (outcome.error.code === "command-failed") {
      this.noteOutcome(who, command, `${outcome.error.message} ${JSON.stringify(outcome.error.cause)}`);
      command.hasThrown = true;
      round.mark("command threw");
    } else if (outcome.kind === "refused") command.calls--;
    if (this.positions.has(token)) this.checkAccepted(who, token);
    return outcome;
  }

  /** Records a command that has taken effect. */
  noteReceipt(who: string, token: string, receipt: Receipt): void {
    const { round, wall } = this;
    const { position, index, nowMs, codeShape, stateShape } = receipt;
    const text = `${who} has ${token} with ${JSON.stringify(receipt)}`;
    this.highestIndex = Math.max(this.highestIndex, index);
    this.notePosition(who, token, position);
    if (codeShape !== stateShape) round.fail("XP77", `${text}, whose shapes differ`);
    const toleranceMs = wall.skewMsMax + driftMsMax;
    const earliestMs = (this.commands.get(token)?.startWallMs ?? 0) - toleranceMs;
    if (nowMs < earliestMs || nowMs > wall.originMs + round.nowMs + toleranceMs)
      round.fail("XP74", `${text}, a time that no clock showed during the call`);
    for (const other of this.receipts.values()) {
      const [first, second] = other.position < position ? [other, receipt] : [receipt, other];
      const fail = (invariant: string): void =>
        round.failUnlessRolledBack(invariant, `${text}, beside ${JSON.stringify(other)}`);
      if (other.position === position) {
        if (JSON.stringify(other) !== JSON.stringify(receipt)) fail("XP73");
      } else if (first.index >= second.index || first.nowMs > second.nowMs) fail("XP74");
      else if (first.stateShape > second.stateShape) fail("XP77");
    }
    this.receipts.set(position, receipt);
  }

  /** Records a whole state, which must have at least `lengthMin` commands. Not even a restore may repeat a command within one state. */
  noteState(who: string, tokens: readonly string[], lengthMin: number): void {
    const { round } = this;
    if (new Set(tokens).size < tokens.length)
      round.fail("XP70", `${who} has a command twice: ${tokens.join()}`);
    for (const [position, token] of tokens.entries()) this.notePosition(who, token, position);
    if (tokens.length < lengthMin)
      round.failUnlessRolledBack(
        "XP72",
        `${who} reads ${tokens.length} commands, after ${lengthMin} had taken effect`,
      );
  }

  /** A command may run several times, and only the run that its callers and listeners were told of may count. */
  checkSteps(steps: State["steps"]): void {
    for (const [position, receipt] of this.receipts)
      if (steps[position]?.draw !== receipt.draw)
        this.round.failUnlessRolledBack(
          "XP70",
          `the state has ${JSON.stringify(steps[position])} for the result ${JSON.stringify(receipt)}`,
        );
  }

  private noteOutcome(who: string, command: Command, outcome: string): void {
    if (command.outcome !== null) this.round.mark("id repeated");
    command.outcome ??= outcome;
    if (command.outcome !== outcome)
      this.round.failUnlessRolledBack(
        "XP71",
        `${who} gets ${outcome} for the id ${command.id}, after ${command.outcome}`,
      );
  }

  private notePosition(who: string, token: string, position: number): void {
    const { round, tokens, positions } = this;
    if (tokens[position] === token) return;
    const text = `${who} has ${token} at position ${position}`;
    if (positions.has(token))
      round.failUnlessRolledBack("XP70", `${text}, and it also ran at ${positions.get(token)}`);
    if (tokens[position] !== undefined)
      round.failUnlessRolledBack("XP73", `${text}, where ${tokens[position]} ran`);
    if (position < (this.commands.get(token)?.positionMin ?? 0))
      round.failUnlessRolledBack("XP72", `${text}, before a command that had taken effect earlier`);
    this.checkAccepted(who, token);
    tokens[position] = token;
    positions.set(token, position);
  }

  private checkAccepted(who: string, token: string): void {
    const command = this.commands.get(token);
    if (command === undefined || command.calls === 0 || command.hasThrown)
      this.round.failUnlessRolledBack(
        "XP70",
        `${token} has taken effect although it was rejected, as ${who} shows`,
      );
  }
}
