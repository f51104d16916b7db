/**
 * Compares the store's complete results with an independent model (M3, M4).
 */

import type { Command, Outcome } from "@quorate/store";
import type { Due } from "@quorate/testkit/models";
import { denials, differenceOf, differenceOfAll, faultOf } from "@quorate/testkit/models";
import { hashOfBytes } from "../observe/log-chain.ts";
import type { Checker } from "./checker.ts";
import { historyMemory, historyOf, type Step } from "./revision-history.ts";

/** Identical commands that clients are waiting for, and the expected results of their entries. */
type Awaited = { readonly hash: number; readonly command: Command; calls: number; readonly dues: Due[] };

/**
 * M3: on every member, whatever its history, every command has the model's result in every field, and the client receives
 * exactly the result of the command that it sent (etcd's API reference; README of the store, invariants 1, 3 and 8).
 */
export function commandResultsChecker(): Checker {
  const awaited = new Map<number, Awaited>();
  const byCall = new Map<number, Awaited>();
  let known = 0;
  const end = (call: number, one: Awaited): void => {
    byCall.delete(call);
    if (--one.calls === 0) awaited.delete(one.hash);
  };
  return {
    id: "M3",
    title: "command results",
    kinds: ["applied", "outcome-asked", "outcome-told"],
    see(observation, ghost) {
      switch (observation.kind) {
        case "applied": {
          const { node, entry } = observation;
          const { index, outcome } = entry;
          const history = historyOf(ghost);
          const step = history.take(observation);
          const due = history.dueAt(index);
          if (due === null || outcome === null) return null;
          const difference = differenceOf(due, outcome);
          if (difference !== null) return `entry ${index} at ${node}: ${difference}`;
          if (index <= known || step === null) return null;
          known = index;
          return awaited.size === 0 ? null : noteEntry(awaited.get(step.hash), step, due);
        }
        case "outcome-asked": {
          const { call, command, data } = observation;
          const hash = hashOfBytes(data);
          let one = awaited.get(hash);
          if (one === undefined) {
            one = { hash, command, calls: 0, dues: [] };
            awaited.set(hash, one);
          }
          one.calls++;
          byCall.set(call, one);
          return null;
        }
        case "outcome-told": {
          const { call, outcome } = observation;
          const one = byCall.get(call);
          if (one === undefined) return null;
          end(call, one);
          const difference = outcome === null ? null : differenceOfTold(one, outcome);
          return difference === null ? null : `call ${call} (${one.command.kind}): ${difference}`;
        }
        default:
          return null;
      }
    },
  };
}

function noteEntry(one: Awaited | undefined, { index, command }: Step, due: Due): string | null {
  if (one === undefined) return null;
  one.dues.push(due);
  return isSame(command, one.command)
    ? null
    : `entry ${index} carries a ${command.kind} that differs from the client's request`;
}

/** A request that is invalid in any state need not reach the log. */
function differenceOfTold({ command, dues }: Awaited, outcome: Outcome): string | null {
  const fault = faultOf(command);
  if (fault !== "") return differenceOf(fault, outcome);
  return dues.length === 0 ? "succeeded, but no entry executed it" : differenceOfAll(dues, outcome);
}

/** Deep equality of plain data; undefined fields count as absent. */
function isSame(one: unknown, other: unknown): boolean {
  if (one === other) return true;
  if (typeof one !== "object" || typeof other !== "object" || one === null || other === null) return false;
  const [left, right] = [Object.entries(one), new Map<string, unknown>(Object.entries(other))];
  for (const [name, value] of left) {
    if (!isSame(value, right.get(name))) return false;
    right.delete(name);
  }
  return [...right.values()].every((value) => value === undefined);
}

/**
 * M4: a read returns exactly what the model has at the revision in its header, and the member had that revision between
 * request and response. A read is rejected only for a reason that held by then (etcd's API reference; README of the store,
 * invariant 6). R1 to R3 bound its staleness.
 */
export function readResultsChecker(): Checker {
  return {
    id: "M4",
    title: "read results",
    kinds: ["read-told"],
    shares: [historyMemory],
    see(observation, ghost) {
      if (observation.kind !== "read-told") return null;
      const { node, call, request, result, since, until } = observation;
      if (!result.ok && denials.has(result.code)) return null;
      const name = `read ${call} at ${node}`;
      const { model } = historyOf(ghost);
      if (result.ok) {
        const { revision } = result.response;
        if (revision < since || revision > until)
          return `${name} returned revision ${revision}; the member went from ${since} to ${until}`;
        const difference = differenceOfAll(model.read(request, revision), result);
        return difference === null ? null : `${name}: ${difference}`;
      }
      let difference: string | null = null;
      for (let revision = since; revision <= until; revision++) {
        difference = differenceOfAll(model.read(request, revision), result);
        if (difference === null) return null;
      }
      return `${name}: ${difference}`;
    },
  };
}
