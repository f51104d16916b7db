/**
 * The sequential specification of one Consul key: its value, flags, indexes, lock and lock-delay.
 *
 * Most writes do not report their index. The model learns it from the first response that shows the entry, and requires that it is
 * above all earlier ones and stays the same until the next write. Values are unique.
 */

import type { Model } from "@quorate/sim";

/** An entry in a response, with its value decoded. The value is null in the result of a write. */
export type Entry = {
  readonly Key: string;
  readonly Value: string | null;
  readonly Flags: number;
  readonly LockIndex: number;
  readonly Session?: string;
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
};

/** An operation with Consul's verb. `Index` is one that a linearizable response has shown, or 0. */
export type KeyOperation = {
  readonly Verb:
    | "get-or-empty"
    | "set"
    | "cas"
    | "lock"
    | "unlock"
    | "delete"
    | "delete-cas"
    | "check-session";
  readonly Key: string;
  readonly Value?: string;
  readonly Flags?: number;
  readonly Index?: number;
  readonly Session?: string;
};

/** The end of a session, which takes effect on each key that the session may hold. */
export type SessionEnd = {
  readonly Verb: "end";
  readonly Key: string;
  readonly Session: string;
  readonly isDeleting: boolean;
  /** The earliest time at which the lock-delay can be over; null without a delay. */
  readonly delayEndMs: number | null;
};

export type KeyResult = {
  readonly status: "done" | "failed" | "invalid session";
  /** The entry after the operation, if the response shows it; null if it shows that there is none. */
  readonly entry?: Entry | null;
  readonly atMs: number;
};

type Stored = {
  readonly value: string;
  readonly flags: number;
  readonly lockIndex: number;
  readonly session: string | null;
  /** Null until a response has shown them. */
  readonly createIndex: number | null;
  readonly modifyIndex: number | null;
};

type State = {
  readonly stored: Stored | null;
  /** The highest index that was shown. */
  readonly highest: number;
  /** A lock is free once its session has ended, but the entry may keep this index until the release is recorded. */
  readonly lingering: number | "unseen" | null;
  /** Whether `lingering` may already be the index of the recorded release. */
  readonly isUnsure: boolean;
  readonly delayEndMs: number | null;
  readonly ended: readonly string[];
};

export const entryModel: Model<State, KeyOperation | SessionEnd, KeyResult> = {
  name: "Consul entry",
  initial: { stored: null, highest: 0, lingering: null, isUnsure: false, delayEndMs: null, ended: [] },
  step(state, input, result) {
    if (input.Verb === "end") return endSession(state, input);
    const next = apply(state, input, result);
    if (result === null) return typeof next === "string" ? state : next;
    if (typeof next === "string") return next === result.status ? state : undefined;
    if (result.status !== "done") return undefined;
    return result.entry === undefined ? next : show(next, result.entry);
  },
  key: (state) => JSON.stringify(state),
  part: ({ Key }) => Key,
  describe: (input, result) => `${JSON.stringify(input)} -> ${JSON.stringify(result)}`,
};

function apply(
  state: State,
  { Verb, Value = "", Flags = 0, Index = 0, Session = "" }: KeyOperation,
  result: KeyResult | null,
): State | "failed" | "invalid session" {
  const { stored, delayEndMs } = state;
  const write = (changes: Partial<Stored> = {}): State => ({
    ...state,
    lingering: null,
    stored: {
      ...(stored ?? { lockIndex: 0, session: null, createIndex: null }),
      ...{ value: Value, flags: Flags, modifyIndex: null, ...changes },
    },
  });
  // A deletion that overtakes the recording of a release also prevents its lock-delay.
  const deleted = { ...state, stored: null, lingering: null, delayEndMs: delayEndMs === null ? null : 0 };
  const isAtIndex =
    stored?.modifyIndex === Index ||
    (state.isUnsure && state.lingering === Index && result?.status !== "failed");
  switch (Verb) {
    case "get-or-empty":
      return state;
    case "set":
      return write();
    case "cas":
      return (stored === null ? Index === 0 : isAtIndex) ? write() : "failed";
    case "delete":
      return deleted;
    case "delete-cas":
      return stored === null || isAtIndex ? deleted : "failed";
    case "check-session":
      return stored?.session === Session ? state : "failed";
    case "unlock":
      return stored?.session === Session ? write({ session: null }) : "failed";
    case "lock": {
      if (state.ended.includes(Session)) return "invalid session";
      if (stored?.session === Session) return write();
      if ((stored?.session ?? null) !== null) return "failed";
      if (delayEndMs !== null && result !== null && (result.status === "failed" || result.atMs < delayEndMs))
        return "failed";
      return { ...write({ session: Session, lockIndex: (stored?.lockIndex ?? 0) + 1 }), delayEndMs: null };
    }
  }
}

function endSession(state: State, { Session, isDeleting, delayEndMs }: SessionEnd): State {
  const { stored } = state;
  const ended = [...state.ended, Session].sort();
  if (stored?.session !== Session) return { ...state, ended };
  if (isDeleting) return { ...state, ended, delayEndMs, stored: null };
  const lingering = stored.modifyIndex ?? "unseen";
  const freed = { ...stored, session: null, modifyIndex: null };
  return { ...state, ended, delayEndMs, lingering, isUnsure: false, stored: freed };
}

/** The state after a response has shown the entry, or undefined if the entry cannot be this one. */
function show(state: State, entry: Entry | null): State | undefined {
  const { stored, highest, lingering } = state;
  if (stored === null || entry === null) return stored === entry ? state : undefined;
  const { Value, Flags, LockIndex, Session = null, CreateIndex, ModifyIndex } = entry;
  if (Flags !== stored.flags || LockIndex !== stored.lockIndex || Session !== stored.session)
    return undefined;
  if ((Value !== null && Value !== stored.value) || CreateIndex > ModifyIndex) return undefined;
  if (CreateIndex !== (stored.createIndex ?? CreateIndex)) return undefined;
  if (ModifyIndex === lingering) return state;
  if (stored.modifyIndex === null ? ModifyIndex <= highest : ModifyIndex !== stored.modifyIndex)
    return undefined;
  // Without an earlier sight of the entry, its first index after a session's end may be the old one or the new one.
  if (lingering === "unseen")
    return { ...state, highest: ModifyIndex, lingering: ModifyIndex, isUnsure: true };
  const seen = { ...stored, createIndex: CreateIndex, modifyIndex: ModifyIndex };
  return { ...state, stored: seen, highest: ModifyIndex, lingering: null };
}
