/**
 * Additions to counters: which of them this member proposes as the command `add`, and what became of each. A client makes the declined
 * ones with a comparison, which also gives it the exact error.
 */

import type { Member, MemberClock } from "@quorate/member";
import {
  type AdditionOutcome,
  AdditionResolver,
  additionOutcome,
  type Command,
  CompareTarget,
  crc32c,
  type Outcome,
  type Result,
  type Store,
  type TxnRequest,
} from "@quorate/store";
import type { StoreCallOptions } from "./auth-calls.ts";

export type CounterAdditionsDeps = {
  readonly member: Member<Outcome>;
  readonly store: Store;
  readonly clock: MemberClock;
  readonly isSecret: (key: Uint8Array) => boolean;
  readonly execute: (command: Command, options: StoreCallOptions) => Promise<Outcome>;
};

type Addition = { readonly key: Uint8Array; readonly amount: number };
type Added = { readonly revision: number; readonly outcomes: readonly AdditionOutcome[] };

/** Keeps the resolved command small, which has each key twice. */
const keyBytesMax = 1024;
const contendedMs = 1000;
const contendedKeysMax = 1000;

/** Proposes the additions of a call as one command `add`, and reports the outcome of each. */
export class CounterAdditions {
  private readonly deps: CounterAdditionsDeps;
  /** When a comparison of a value last failed, by the key's checksum. A collision costs only a pause. */
  private readonly failedAtMs = new Map<number, number>();

  constructor(deps: CounterAdditionsDeps) {
    this.deps = deps;
    const resolver = new AdditionResolver(deps.store, deps.isSecret);
    deps.member.resolveCommands((command, index) => resolver.resolve(command, index));
    deps.store.onFailedTxn = (request) => this.noteFailure(request);
  }

  /** Adds to different keys in one log entry. Resolves with an outcome for each addition. @throws MemberError */
  async add(all: readonly Addition[], options: StoreCallOptions): Promise<Result<Added>> {
    const { store, execute } = this.deps;
    const outcomes = all.map((): AdditionOutcome => "declined");
    const additions = all.filter((one) => this.mayPropose(one));
    const outcome = additions.length === 0 ? null : await execute({ kind: "add", additions }, options);
    // A leader that cannot read its store appends the command unresolved.
    if (outcome === null || (!outcome.ok && outcome.code === "bad-command"))
      return { ok: true, response: { revision: store.revision, outcomes } };
    if (!outcome.ok) return outcome;
    const { response } = outcome;
    if (response.kind !== "txn") throw new Error(`an addition returned ${response.kind}`);
    let at = -1;
    for (const [position, part] of response.responses.entries()) {
      at = all.indexOf(additions[position] as Addition, at + 1);
      outcomes[at] = additionOutcome(part);
    }
    return { ok: true, response: { revision: response.revision, outcomes } };
  }

  /** Whether a client that compares the key's value has just lost a race. It would lose them all to additions that never pause. */
  isContended(key: Uint8Array): boolean {
    const atMs = this.failedAtMs.size === 0 ? undefined : this.failedAtMs.get(crc32c(key));
    return atMs !== undefined && this.deps.clock.now() - atMs < contendedMs;
  }

  private mayPropose({ key }: Addition): boolean {
    return key.length > 0 && key.length <= keyBytesMax && !this.deps.isSecret(key);
  }

  private noteFailure({ compare: [first] }: TxnRequest): void {
    if (first?.target !== CompareTarget.value || first.key.length > keyBytesMax) return;
    if (this.failedAtMs.size >= contendedKeysMax) this.failedAtMs.clear();
    this.failedAtMs.set(crc32c(first.key), this.deps.clock.now());
  }
}
