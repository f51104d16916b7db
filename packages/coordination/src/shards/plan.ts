/**
 * The rule that assigns shards to processes. It is pure, and applying it twice changes nothing.
 *
 * 1. A closing process's shards go at once to the emptiest processes, newest first.
 * 2. A vanished process's shards go to a process that has none, such as its restart, or are spread when it has not returned in time.
 * 3. Settled processes are balanced within one shard. At a cold start, all are.
 *
 * So in a rolling deploy, most shards move once, from an old process to a new one.
 */

import type { Plan, ShardMode } from "./shard-layout.ts";

/** What a planner knows besides the present plan. */
export type PlanInput = {
  readonly mode: ShardMode;
  /** The processes of that mode that can take shards, oldest first. There must be one. */
  readonly live: readonly { readonly id: string; readonly isSettled: boolean }[];
  /** Why a process with a seat is not among them. `vanished` may still return. */
  readonly absenceOf: (id: string) => "closing" | "vanished" | "gone";
  /** The names of all shards; null to keep those of the plan. */
  readonly names: ReadonlySet<string> | null;
};

type Place = { readonly id: string; readonly isSettled: boolean; stack: string[] };

export function nextPlan(present: Plan | null, { mode, live, absenceOf, names }: PlanInput): Plan {
  const seen = new Set<string>();
  const isKept = (name: string): boolean =>
    (names?.has(name) ?? true) && !seen.has(name) && Boolean(seen.add(name));
  const seats = present?.mode === mode ? present.seats : [];
  const stacks = new Map(seats.map(({ id, stack }) => [id, stack.filter(isKept)]));
  const places = live.map(({ id, isSettled }): Place => ({ id, isSettled, stack: stacks.get(id) ?? [] }));
  const hasHolder = live.some(({ id }) => stacks.has(id));
  const isCold = (!hasHolder || present?.isCold === true) && !live.some(({ isSettled }) => isSettled);
  for (const { id } of live) stacks.delete(id);
  for (const [id, stack] of stacks) {
    const absence = absenceOf(id);
    const heir = absence === "closing" ? undefined : places.findLast((place) => place.stack.length === 0);
    if (heir !== undefined) heir.stack = stack;
    else if (absence === "vanished") continue;
    else for (const name of stack.toReversed()) emptiest(places).stack.push(name);
    stacks.delete(id);
  }
  const settled = places.filter(({ isSettled }) => isCold || isSettled);
  for (const name of names ?? [])
    if (!seen.has(name)) emptiest(settled.length > 0 ? settled : places).stack.push(name);
  while (settled.length > 0 && fullest(settled).stack.length - emptiest(settled).stack.length > 1)
    emptiest(settled).stack.push(fullest(settled).stack.pop() as string);
  const all = [...places.map(({ id, stack }) => [id, stack] as const), ...stacks];
  return {
    format: 1,
    mode,
    isCold,
    seats: all.flatMap(([id, stack]) => (stack.length === 0 ? [] : { id, stack })),
  };
}

/** Of equals, the newest. */
function emptiest(places: readonly Place[]): Place {
  return places.reduce((best, place) => (place.stack.length <= best.stack.length ? place : best));
}

/** Of equals, the oldest. */
function fullest(places: readonly Place[]): Place {
  return places.reduce((best, place) => (place.stack.length > best.stack.length ? place : best));
}
