/**
 * Exactly-once execution (K1): of the store's commands, which are unique, and of a custom state machine's, which may be
 * equal.
 */

import { hashOfBytes, textKeyOf } from "../observe/log-chain.ts";
import type { Checker } from "./checker.ts";
import { historyOf } from "./revision-history.ts";

type StoreCommand = {
  readonly call: number;
  readonly hash: number;
  /** One more of the same slot. */
  readonly other: StoreCommand | null;
  /** Entry that carried it out; 0: none yet. */
  index: number;
  revision: number;
  fate: "answered" | "unknown" | "refused" | null;
  answer: number;
};

/**
 * K1: a command takes effect once, however often it is sent; the response is the result of that execution; a command that
 * failed definitely never takes effect (thesis §6.3). Commands are identified by the hash of their bytes, which are unique
 * in a run; the caller's identity is added when they are proposed.
 */
export function commandsApplyOnceChecker(): Checker {
  /** By some bits of the hash of their bytes. */
  const bySlot = new Map<number, StoreCommand>();
  const byCall = new Map<number, StoreCommand>();
  let lastIndex = 0;
  return {
    id: "K1",
    title: "exactly once",
    kinds: ["command-called", "command-answered", "applied"],
    see(observation, ghost) {
      switch (observation.kind) {
        case "command-called": {
          const { call } = observation;
          const hash = hashOfBytes(observation.data);
          const other = bySlot.get(slotOf(hash)) ?? null;
          const command: StoreCommand = { call, hash, other, index: 0, revision: 0, fate: null, answer: 0 };
          byCall.set(call, command);
          bySlot.set(slotOf(hash), command);
          return null;
        }
        case "applied": {
          const { index, data, outcome } = observation.entry;
          // The first member that gets there speaks for all; S5 compares them.
          if (index <= lastIndex) return null;
          lastIndex = index;
          const step = historyOf(ghost).take(observation);
          const hash = step?.hash ?? hashOfBytes(data);
          let command = bySlot.get(slotOf(hash)) ?? null;
          while (command !== null && command.hash !== hash) command = command.other;
          if (command === null) return null;
          if (command.index !== 0)
            return `the command of call ${command.call} took effect at entry ${command.index} and again at ${index}`;
          command.index = index;
          command.revision = outcome?.ok === true ? outcome.response.revision : 0;
          return contradiction(command);
        }
        case "command-answered": {
          const command = byCall.get(observation.call);
          if (command === undefined) return null;
          byCall.delete(observation.call);
          command.fate = observation.fate;
          command.answer = observation.revision;
          return contradiction(command);
        }
        default:
          return null;
      }
    },
  };
}

function contradiction({ call, index, revision, fate, answer }: StoreCommand): string | null {
  if (fate === "refused" && index !== 0 && revision !== 0)
    return `call ${call} failed with a definite error, but took effect at entry ${index}`;
  if (fate !== "answered") return null;
  if (index === 0) return `call ${call} returned revision ${answer}, but no entry executed it`;
  return answer === revision
    ? null
    : `call ${call} returned revision ${answer}; entry ${index}, which executed it, produced ${revision}`;
}

/** A small number, since a `Map` hashes large ones slowly. */
function slotOf(hash: number): number {
  return (hash | 0) & 0x3fff_ffff;
}

/** Identical commands, which cannot be distinguished and are therefore counted. */
type Group = {
  called: number;
  refused: number;
  applied: number;
  /** How often each result was produced, minus how often it was returned. */
  readonly results: Map<string, number>;
};

/**
 * K1 for custom state machines: a command takes effect at most once per request; the response is the result of an
 * execution; a command that failed definitely never takes effect (thesis §6.3). The check is exact if the bytes are unique.
 */
export function makeK1OfCalls(): Checker {
  const groups = new Map<string, Group>();
  const dataOf = new Map<number, string>();
  let lastIndex = 0;
  return {
    id: "K1",
    title: "exactly once",
    kinds: ["command-called", "command-answered", "machine-answered", "machine-result"],
    see(observation) {
      switch (observation.kind) {
        case "command-called": {
          const key = textKeyOf(observation.data);
          dataOf.set(observation.call, key);
          const group = groups.get(key);
          if (group === undefined) groups.set(key, { called: 1, refused: 0, applied: 0, results: new Map() });
          else group.called++;
          return null;
        }
        case "machine-result": {
          const { index, data, result } = observation;
          // The first member that gets there speaks for all; D3 compares them.
          if (index <= lastIndex) return null;
          lastIndex = index;
          const group = groups.get(textKeyOf(data));
          if (group === undefined) return `entry ${index} carries a command that no client sent`;
          group.applied++;
          group.results.set(result, (group.results.get(result) ?? 0) + 1);
          return tooOften(group, `by entry ${index}`);
        }
        case "machine-answered": {
          const { call, result } = observation;
          const group = groups.get(dataOf.get(call) ?? "");
          if (group === undefined) return null;
          const left = group.results.get(result) ?? 0;
          group.results.set(result, left - 1);
          return left > 0 ? null : `call ${call} returned ${result}, but no entry produced that result`;
        }
        case "command-answered": {
          const { call, fate } = observation;
          const group = groups.get(dataOf.get(call) ?? "");
          dataOf.delete(call);
          if (group === undefined || fate !== "refused") return null;
          group.refused++;
          return tooOften(group, `although call ${call} failed with a definite error`);
        }
        default:
          return null;
      }
    },
  };
}

function tooOften({ called, refused, applied }: Group, cause: string): string | null {
  const wanted = called - refused;
  return applied <= wanted
    ? null
    : `a command took effect ${times(applied)} ${cause}; it was sent ${times(called)} and rejected ${times(refused)}`;
}

function times(count: number): string {
  return count === 1 ? "once" : `${count} times`;
}
