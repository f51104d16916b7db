/**
 * What all processes of the workload `shards` have done: their holds, their calls, and their writes to a database that checks fencing tokens.
 */

import type { Outcome, Round } from "../../../run/round.ts";
import { HoldLedger } from "../hold-ledger.ts";
import { TaskFailure } from "../replica.ts";

/** A call, from its start. The IDs rise in the order of the starts. */
export type Call = {
  readonly id: number;
  readonly caller: string;
  readonly key: string;
  /** Its place among all beginnings of methods; null until then. */
  begunAs: number | null;
  /** Whether its method has returned after the hold was lost. */
  isLate: boolean;
  outcome: Outcome["kind"] | null;
};

/** A key's counter is the length of its list of additions. Each write replaces the list, so two writers would lose one. */
type Row = { token: number; additions: readonly number[] };

export class ShardLedger {
  /** Whether a deploy without other faults is under way, in which no call may fail. */
  isCalm = false;
  private readonly round: Round;
  private readonly holds = new Map<string, HoldLedger>();
  private readonly rows = new Map<string, Row>();
  private readonly calls: Call[] = [];
  private readonly acknowledged: { readonly call: Call; readonly count: number }[] = [];
  private beginnings = 0;

  constructor(round: Round) {
    this.round = round;
  }

  holdsOf(key: string): HoldLedger {
    const invariants = { exclusion: "XP90", order: "XP91", reopens: true };
    const holds = this.holds.get(key) ?? new HoldLedger(this.round, `the key ${key}`, 1, invariants);
    this.holds.set(key, holds);
    return holds;
  }

  /** Stores the token, and returns the key's row. Throws TaskFailure for a former holder. */
  claim(key: string, token: number): Row {
    const row = this.rows.get(key) ?? { token, additions: [] };
    if (token < row.token && !this.round.isRolledBack) {
      this.round.mark("write fenced off");
      throw new TaskFailure();
    }
    this.rows.set(key, Object.assign(row, { token }));
    return row;
  }

  countOf(key: string): number {
    return this.rows.get(key)?.additions.length ?? 0;
  }

  start(caller: string, key: string): Call {
    const call = { id: this.calls.length, caller, key, begunAs: null, isLate: false, outcome: null };
    this.calls.push(call);
    return call;
  }

  /** Records that a call's method begins. */
  begin(id: number): Call {
    const call = this.calls[id] as Call;
    if (call.begunAs !== null) this.round.fail("XP92", `${describe(call)} runs twice`);
    if (call.outcome === "refused") this.round.fail("XP92", `${describe(call)} runs after its refusal`);
    if (call.outcome === "unknown") this.round.mark("call begins after an unknown outcome");
    call.begunAs = this.beginnings++;
    return call;
  }

  /** Records what the caller has learned. The value is the key's count after the call's addition. */
  end(call: Call, outcome: Outcome<number>): void {
    const { round } = this;
    call.outcome = outcome.kind;
    round.mark(`call ${outcome.kind}`);
    if (outcome.kind === "refused" && call.begunAs !== null)
      round.fail("XP92", `${describe(call)} has begun, but is refused: ${outcome.error.message}`);
    if (outcome.kind !== "ok") {
      if (this.isCalm)
        round.fail("XP96", `${describe(call)} has failed without a fault: ${outcome.error.message}`);
      return;
    }
    if (call.isLate) round.failUnlessRolledBack("XP92", `${describe(call)} has succeeded under a lost hold`);
    for (const { call: other } of this.acknowledged) {
      const isInOrder = other.id < call.id === Number(other.begunAs) < Number(call.begunAs);
      if (other.caller === call.caller && other.key === call.key && !isInOrder)
        round.fail("XP93", `${describe(call)} and the call ${other.id} have begun out of order`);
    }
    this.acknowledged.push({ call, count: outcome.value });
  }

  checkAdditions(): void {
    for (const { call, count } of this.acknowledged)
      if (this.rows.get(call.key)?.additions[count - 1] !== call.id)
        this.round.failUnlessRolledBack("XP95", `${describe(call)} has counted to ${count}, but is lost`);
  }
}

function describe({ id, caller, key }: Call): string {
  return `the call ${id} of ${caller} to ${key}`;
}
