/**
 * What the users of Consul's keys have done in one round: their operations, their sessions, and the keys that they currently use.
 */

import { checkHistory, type Operation } from "@quorate/sim";
import type { Round } from "../../run/round.ts";
import { type Entry, entryModel, type KeyOperation, type KeyResult, type SessionEnd } from "./entry-model.ts";

/** The clocks of the servers may be fast, so durations count only for this share. */
export const certainShare = 0.95;
/** Each write with an unknown outcome can double the search, so users move on to new keys after this many. */
const unknownWritesMax = 4;
const searchStepsMax = 200_000;

export type Session = {
  readonly id: string;
  readonly isDeleting: boolean;
  readonly lockDelayMs: number;
  /** How long it certainly lives without a renewal. */
  readonly lifeMs: number;
  /** When the last successful renewal, or the creation, was sent. */
  renewedAtMs: number;
  /** When its destruction was first sent, and first acknowledged; Infinity until then. */
  destroySentAtMs: number;
  destroyedAtMs: number;
};

/** The earliest time at which a session can have ended. */
export function earliestEndMs({ destroySentAtMs, renewedAtMs, lifeMs }: Session): number {
  return Math.min(destroySentAtMs, renewedAtMs + lifeMs * certainShare);
}

export class History {
  readonly sessions: Session[] = [];
  /** The last index of each key that a linearizable response has shown. */
  readonly indexes = new Map<string, number>();
  /** The key of each value that was sent. */
  private readonly values = new Map<string, string>();
  private readonly operations: Operation<KeyOperation | SessionEnd, KeyResult>[] = [];
  private readonly round: Round;
  private unknownWrites = 0;

  constructor(round: Round) {
    this.round = round;
  }

  /** The prefix of the keys in use. */
  get folder(): string {
    return `${this.round.prefix}keys/${Math.floor(this.unknownWrites / unknownWritesMax)}/`;
  }

  /** All keys that were used. */
  get keys(): ReadonlySet<string> {
    return new Set(this.operations.map(({ input }) => input.Key));
  }

  newValue(key: string): string {
    const value = `v${this.values.size + 1}`;
    this.values.set(value, key);
    return value;
  }

  /** Records an operation that has just ended; without a result, a write may still take effect. */
  record(input: KeyOperation, calledAt: number, result: Omit<KeyResult, "atMs"> | null): void {
    const atMs = this.round.nowMs;
    const client = this.operations.length;
    if (result !== null) {
      this.operations.push({ client, input, calledAt, output: { ...result, atMs }, returnedAt: atMs });
      if (result.entry !== undefined) this.indexes.set(input.Key, result.entry?.ModifyIndex ?? 0);
    } else if (input.Verb !== "get-or-empty" && input.Verb !== "check-session") {
      this.operations.push({ client, input, calledAt, output: null, returnedAt: Infinity });
      this.unknownWrites++;
    }
  }

  /** Records a linearizable read of some keys. */
  recordRead(keys: Iterable<string>, calledAt: number, entries: readonly Entry[]): void {
    for (const Key of keys) {
      const entry = entries.find((one) => one.Key === Key) ?? null;
      this.record({ Verb: "get-or-empty", Key }, calledAt, { status: "done", entry });
    }
  }

  /** Checks what holds for stale reads too. */
  checkEntries(entries: readonly Entry[], index: number): void {
    for (const { Key, Value, ModifyIndex } of entries) {
      if (this.values.get(Value ?? "") !== Key)
        this.round.fail("XC1", `${Key} has the value ${Value}, which nobody wrote there`);
      if (ModifyIndex > index)
        this.round.fail("XC2", `a response with the index ${index} has ${Key} at ${ModifyIndex}`);
    }
  }

  /** Checks linearizability, once all sessions have been destroyed. */
  check(): void {
    const { round } = this;
    const operations = [...this.operations, ...this.sessions.flatMap((session) => this.endsOf(session))];
    const { verdict, part, positions, evidence } = checkHistory(entryModel, operations, {
      stepsMax: searchStepsMax,
    });
    round.mark(`history ${verdict}`);
    if (verdict === "unknown") round.giveUpCheck();
    if (verdict !== "bad") return;
    const lines = [...evidence.longest.slice(-4), evidence.culprit].flatMap((at) => {
      const operation = operations[positions[at] ?? -1];
      return operation === undefined ? [] : [entryModel.describe(operation.input, operation.output)];
    });
    round.fail(
      "XC1",
      `no order explains the history of ${part}; the longest one cannot end with: ${lines.join("; ")}`,
    );
  }

  private endsOf(session: Session): Operation<SessionEnd, KeyResult>[] {
    const { id, isDeleting, lockDelayMs, destroyedAtMs: returnedAt } = session;
    const calledAt = Math.min(earliestEndMs(session), returnedAt);
    const delayEndMs = lockDelayMs === 0 ? null : calledAt + lockDelayMs * certainShare;
    const keys = new Set(this.operations.flatMap(({ input }) => (input.Session === id ? [input.Key] : [])));
    return [...keys].map((Key) => ({
      ...{ client: -1, calledAt, returnedAt, output: { status: "done", atMs: returnedAt } },
      input: { Verb: "end", Key, Session: id, isDeleting, delayEndMs },
    }));
  }
}
