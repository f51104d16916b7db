/**
 * The timers and effects of the simulated application: what its commands leave, its handlers, and what has become of each task.
 */

import { ClientError } from "@quorate/client";
import { onAbort } from "@quorate/etcd-client/abort";
import type { Round } from "../../run/round.ts";
import { effectNames, type Name, type Release, type State, type TaskCall } from "./machine-code.ts";
import type { MachineLedger } from "./machine-ledger.ts";
import { type Replica, TaskFailure } from "./replica.ts";

type Handler = (
  token: string,
  context: { readonly id: string; readonly signal: AbortSignal },
) => Promise<void>;

/** Commands replace and clear the timers with these keys. Every other key is set once. */
const sharedKeys = ["a", "b", "c"];
/** `close()` waits for a slow handler, and XP61 must allow for that. */
const slowMsMax = 800;

export class MachineTasks {
  private readonly round: Round;
  private readonly ledger: MachineLedger;
  private readonly hangs = new AbortController();
  /** The handlers' calls that have not ended. One that sleeps in a killed process never does. */
  private readonly calls = new Set<{ readonly replica: Replica }>();
  private names = 0;
  /** An effect's input is a token of its own. These are the tokens by ID, and the reverse. */
  private readonly inputs = new Map<string, string>();
  private readonly ids = new Map<string, string>();
  private readonly delivered = new Set<string>();
  private readonly broken = new Map<Replica, boolean>();
  /** The effects that have failed on a broken replica. */
  private readonly refused = new Set<string>();
  /** The keys that the operator has tried to drop, and whether it was told of a success. */
  private readonly drops = new Map<string, boolean>();

  constructor(round: Round, ledger: MachineLedger) {
    this.round = round;
    this.ledger = ledger;
  }

  get hasRunningHandler(): boolean {
    return this.calls.values().some(({ replica }) => !replica.hasEnded);
  }

  /** Draws what a command does about tasks. Its timers run one of `commands`, and may leave tasks themselves. */
  draw(commands: readonly Name[], chancePpm = 200_000): TaskCall[] {
    const { random } = this.round;
    const drawCall = (): TaskCall => {
      const kind = random.pick(["set", "set", "set", "clear", "emit", "emit"] as const);
      if (kind === "clear") return { kind, key: random.pick(sharedKeys) };
      if (kind === "emit") return { kind, name: random.pick(effectNames), token: `e${++this.names}` };
      const key = random.chance(600_000) ? random.pick(sharedKeys) : `t${++this.names}`;
      const afterMs = random.pick([0, random.below(300), random.below(3000), 60_000]);
      const tasks = this.draw(["append"], 150_000);
      const command = random.pick(commands);
      const input = this.ledger.createForTimer(key, command, { isFlaky: random.chance(250_000), tasks });
      return { kind, key, afterMs, command, input };
    };
    return random.chance(chancePpm) ? Array.from({ length: random.between(1, 3) }, drawCall) : [];
  }

  /** Whether the replica's handlers always throw, also after the faults. Other replicas must then deliver its effects. */
  isBroken(replica: Replica): boolean {
    return this.broken.getOrInsertComputed(replica, () =>
      this.round.nextOf("broken replica", [true, false, false]),
    );
  }

  handlersOf(replica: Replica, { handlers }: Release, isBroken: boolean): Record<string, Handler> {
    const handler: Handler = async (token, { id, signal }) => {
      this.noteCall(replica, token, id);
      if (isBroken) {
        this.refused.add(token);
        throw new TaskFailure("the replica is broken");
      }
      const call = { replica };
      this.calls.add(call);
      await this.handle(replica, signal).finally(() => this.calls.delete(call));
      this.delivered.add(token);
      this.round.mark("effect delivered");
      if (this.refused.has(token)) this.round.mark("effect left a broken replica");
    };
    return Object.fromEntries(handlers.map((name) => [name, handler]));
  }

  /** Whether `onError` has got the failure of a task that was meant to fail, or that has run out of time. */
  isExpected({ cause, message }: Error): boolean {
    const isTimer = /^the command \w+ of the timer \w+ failed: release \d+ is flaky$/.test(message);
    const isLate =
      message.startsWith("the effect ") && cause instanceof ClientError && cause.code === "timeout";
    if (isTimer) this.round.mark("timer threw");
    if (isLate) this.round.mark("handler timed out");
    return isTimer || isLate || cause instanceof TaskFailure;
  }

  /** Makes the handlers that hang throw. */
  endHangs(): void {
    this.hangs.abort();
  }

  noteDrop(key: string, isDropped: boolean): void {
    this.drops.set(key, isDropped || this.drops.get(key) === true);
  }

  /** Compares the final state of a machine that has no task left with what its commands have asked for. */
  check(state: State): void {
    this.checkTimers(state);
    const { round, ledger } = this;
    const calls = state.tokens.flatMap((token) => ledger.tasksOf(token));
    const emitted = new Set(calls.flatMap((call) => (call.kind === "emit" ? call.token : [])));
    for (const token of this.ids.keys())
      if (!emitted.has(token))
        round.failUnlessRolledBack("XP80", `a handler has got ${token}, whose command has not taken effect`);
    const dropped = new Set(this.drops.keys().map((key) => this.inputs.get(key.replace("effect/", ""))));
    for (const token of emitted)
      if (!this.delivered.has(token) && !dropped.has(token))
        round.fail("XP81", `the effect ${token} is gone, although no handler has succeeded`);
  }

  /** An ID belongs to one effect even after a restore. A command that is repeated after one emits its effects anew. */
  noteId(who: string, token: string, id: string): void {
    const { round, inputs, ids } = this;
    const text = `${who} has the effect ${token} with the ID ${id}`;
    if ((inputs.get(id) ?? token) !== token) round.fail("XP80", `${text}, which ${inputs.get(id)} has had`);
    if ((ids.get(token) ?? id) !== id) round.failUnlessRolledBack("XP80", `${text}, after ${ids.get(token)}`);
    inputs.set(id, token);
    ids.set(token, id);
  }

  private noteCall(replica: Replica, token: string, id: string): void {
    replica.note(`handles the effect ${token}`);
    if (this.delivered.has(token)) this.round.mark("effect delivered again");
    this.noteId(replica.name, token, id);
  }

  private async handle(replica: Replica, signal: AbortSignal): Promise<void> {
    const { round } = this;
    if (!round.isActive) return;
    const how = round.nextOf("handler", ["returns", "throws", "is slow", "returns", "hangs", "is slow"]);
    round.mark(`handler ${how}`);
    // This one ignores its signal.
    if (how === "is slow") await replica.sleep(round.random.below(slowMsMax));
    if (how === "hangs") await this.hang(replica, signal);
    if (how === "throws" || how === "hangs") throw new TaskFailure(`the handler ${how}`);
  }

  private async hang(replica: Replica, signal: AbortSignal): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<unknown>();
    const forgets = [signal, this.hangs.signal, replica.endSignal].map((one) =>
      onAbort(one, () => resolve(null)),
    );
    await promise;
    for (const forget of forgets) forget();
  }

  /** Keeps the timers in a plain map while it reads the state's commands. A restore takes both back alike, so it excuses nothing. */
  private checkTimers({ tokens, steps }: State): void {
    const { round, ledger, drops } = this;
    const pending = new Map<string, { readonly token: string; readonly dueMs: number }>();
    for (const [position, token] of tokens.entries()) {
      const nowMs = steps[position]?.nowMs ?? 0;
      const key = ledger.timerKeyOf(token);
      if (key !== null) {
        const timer = pending.get(key);
        const text = `the timer ${key} has run ${token} at position ${position}`;
        if (timer?.token !== token)
          round.fail("XP79", `${text}, when it was set to ${timer?.token ?? "nothing"}`);
        else if (nowMs < timer.dueMs) round.fail("XP79", `${text}, ${timer.dueMs - nowMs} ms early`);
        if (drops.get(`timer/${key}`) === true && !sharedKeys.includes(key))
          round.failUnlessRolledBack("XP79", `${text}, although it was dropped`);
        pending.delete(key);
        round.mark("timer fired");
      }
      for (const call of ledger.tasksOf(token)) {
        if (call.kind === "emit") continue;
        if (pending.delete(call.key)) round.mark(call.kind === "set" ? "timer replaced" : "timer cleared");
        if (call.kind === "set")
          pending.set(call.key, { token: call.input.token, dueMs: nowMs + call.afterMs });
      }
    }
    for (const [key, { token }] of pending)
      if (!drops.has(`timer/${key}`))
        round.fail("XP81", `the timer ${key} is gone, and has not run ${token}`);
  }
}
