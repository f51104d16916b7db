/**
 * Tries every sequence of a few events, with any number of ticks between them, until no new state appears.
 */

import { graceMs, Processes, tickMs } from "./processes.ts";
import { World } from "./world.ts";

export type Bounds = {
  /** See `World.found`. */
  readonly layout: string;
  /** Events that happen first, at the same time. */
  readonly given?: readonly string[];
  /** The number of further events, and those that do not happen. */
  readonly events: number;
  readonly except?: RegExp;
  /** How far a late response of the name server is out of date. */
  readonly staleMs: number;
  /** Whether the application leaves `recoverAfterMs` unset. */
  readonly isDefault?: boolean;
  /** Whether each machine resolves the name to itself. */
  readonly hasSplitName?: boolean;
  /** Whether a restart finds no renewal in its directory. By default it finds the very last. */
  readonly forgetsRenewal?: boolean;
};

type Exploration = {
  readonly states: number;
  /** The number of states in which a successor grants. */
  readonly recovered: number;
  /** The histories in which two clusters grant at once: one for each smallest set of events. */
  readonly splits: readonly string[];
};

type Event = readonly [name: string, happen: (world: World) => unknown];
type History = { readonly name: string; readonly atMs: number; readonly earlier: History } | null;

export function explore({
  layout,
  given = [],
  events,
  except,
  staleMs,
  isDefault,
  hasSplitName,
  forgetsRenewal = false,
}: Bounds): Exploration {
  const first = new World(new Processes(!isDefault, forgetsRenewal));
  first.found(layout);
  for (let ms = 0; ms < 2 * graceMs; ms += tickMs) first.tick();
  for (const wanted of given) (eventsIn(first, staleMs).find(([name]) => name === wanted) as Event)[1](first);
  if (hasSplitName) for (const machine of Object.values(first.machines)) machine.dns = "split";
  const seen = new Set<string>();
  const splits: { readonly names: readonly string[]; readonly text: string }[] = [];
  let recovered = 0;
  let frontier: { readonly world: World; readonly history: History; readonly atMs: number }[] = [];
  const follow = (world: World, history: History, fromMs: number, eventsLeft: number): void => {
    let atMs = fromMs;
    for (; !world.isSplit; atMs += tickMs, world.tick()) {
      if (seen.size === seen.add(world.key()).size) return;
      if (world.granting().some((incarnation) => incarnation > 1)) recovered++;
      if (eventsLeft > 0) frontier.push({ world: world.copy(), history, atMs });
    }
    const steps = [];
    for (let step = history; step !== null; step = step.earlier) steps.unshift(step);
    const names = steps.map(({ name }) => name);
    if (splits.some((known) => known.names.every((name) => names.includes(name)))) return;
    const texts = [...steps, { name: "two clusters grant", atMs }].map(
      (step) => `${step.atMs / 1000} s: ${step.name}`,
    );
    splits.push({ names, text: [...given, ...texts].join("; ") });
  };
  follow(first, null, 0, events);
  // Breadth first, so that each state is first seen with the most events left.
  for (let left = events - 1; left >= 0; left--) {
    const visits = frontier;
    frontier = [];
    for (const { world, history, atMs } of visits)
      for (const [name, happen] of eventsIn(world, staleMs)) {
        if (except?.test(name)) continue;
        const next = world.copy();
        happen(next);
        follow(next, { name, atMs, earlier: history }, atMs, left);
      }
  }
  return { states: seen.size, recovered, splits: splits.map(({ text }) => text) };
}

function eventsIn({ machines, listed }: World, staleMs: number): readonly Event[] {
  const letters = Object.keys(machines);
  const events: Event[] = [];
  for (const [letter, { run, dns, cut }] of Object.entries(machines)) {
    const restart = (keepsData: boolean, next: typeof run) => (world: World) => {
      world.reset(letter, keepsData);
      world.machine(letter).run = next;
    };
    events.push(
      [`restart ${letter}`, restart(true, "running")],
      [`wipe ${letter}`, restart(false, "running")],
    );
    if (run !== "down") events.push([`crash ${letter}`, restart(true, "down")]);
    if (run === "running")
      events.push([`pause ${letter}`, (world) => (world.machine(letter).run = "paused")]);
    if (run === "paused") events.push([`resume ${letter}`, (world) => world.resume(letter)]);
    for (const next of ["working", "failing", "truncated"] as const)
      if (next !== dns)
        events.push([`DNS ${next} at ${letter}`, (world) => (world.machine(letter).dns = next)]);
    for (const other of letters.filter((one) => one > letter)) {
      const toggleLink = (world: World): void => {
        world.machine(letter).cut = toggle(cut, other);
        world.machine(other).cut = toggle(world.machine(other).cut, letter);
      };
      events.push([`${cut.includes(other) ? "reconnect" : "partition"} ${letter}-${other}`, toggleLink]);
    }
  }
  const subsets = letters.reduce((all, letter) => all.flatMap((some) => [some, some + letter]), [""]);
  for (const next of subsets.filter((one) => one !== "" && one !== listed)) {
    const verb = next.split("").every((letter) => listed.includes(letter)) ? "list" : "relist";
    for (const late of staleMs === 0 ? [""] : subsets.slice(0, -1))
      events.push([
        `${verb} ${next}${late && `, late at ${late}`}`,
        (world) => world.publish(next, late, staleMs),
      ]);
  }
  return events;
}

function toggle(letters: string, letter: string): string {
  return letters.includes(letter)
    ? letters.replace(letter, "")
    : [...letters.split(""), letter].toSorted().join("");
}
