/**
 * Checkers and their shared per-run state. A checker tests one invariant and sees each observation before the ghost state
 * is updated.
 */

import type { MessageType, RaftEvent } from "@quorate/raft";
import type { Ghost } from "../observe/ghost.ts";
import type { Observation } from "../observe/observation.ts";

/** The observations that a checker subscribes to. */
type Interest = {
  /** Default: everything. */
  readonly kinds?: readonly Observation["kind"][];
  /** Of the core's events only these; default: all. */
  readonly events?: readonly RaftEvent["kind"][];
  /** Of messages, sent or received, only these; default: all. */
  readonly messages?: readonly MessageType[];
  /** Of messages that are sent only these, whatever `messages` says. */
  readonly sent?: readonly MessageType[];
  /** The same of messages that are received. */
  readonly received?: readonly MessageType[];
};

/** State that several checkers share. It receives each subscribed observation once, before any of them does. */
export type SharedMemory = Interest & { take(observation: Observation, ghost: Ghost): void };

/** Checks an observation; returns the violation, or null. Keeps its own memory and changes nothing else. */
export type Checker = Interest & {
  /** The invariant's ID, such as `S1`. */
  readonly id: string;
  /** A short title for reports. */
  readonly title: string;
  /** State that this checker shares with others of the same run. */
  readonly shares?: readonly SharedMemory[];
  readonly see: (observation: Observation, ghost: Ghost) => string | null;
};

/**
 * Whether an observation is subscribed. The result is the same for all observations of one kind and one event or message
 * type.
 */
export function wantsToSee(interest: Interest, observation: Observation): boolean {
  const { kinds, events, messages, sent = messages, received = messages } = interest;
  const { kind } = observation;
  if (kinds !== undefined && !kinds.includes(kind)) return false;
  if (kind === "raft") return events === undefined || events.includes(observation.event.kind);
  if (kind === "sent") return sent === undefined || sent.includes(observation.message.type);
  if (kind === "received") return received === undefined || received.includes(observation.message.type);
  return true;
}

/** Makes a checker for one run. */
export type MakeChecker = () => Checker;

/** One value per run, created on first use. The value of the most recent run is cached until another run needs one. */
export function onePerRun<Value>(make: (ghost: Ghost) => Value): (ghost: Ghost) => Value {
  const all = new WeakMap<Ghost, Value>();
  let recent: { readonly ghost: Ghost; readonly value: Value } | null = null;
  return (ghost) => {
    if (recent !== null && recent.ghost === ghost) return recent.value;
    const value = all.get(ghost) ?? make(ghost);
    all.set(ghost, value);
    recent = { ghost, value };
    return value;
  };
}
