/**
 * Command deduplication (K3): compares the members' sessions with a table derived only from the committed log.
 */

import { type Entry, EntryType } from "@quorate/raft";
import type { Ghost } from "../observe/ghost.ts";
import type { Checker } from "./checker.ts";

/** An entry that is about a session; `number` is that of its command, 0 if it has none. */
type SessionEntry = {
  readonly term: number;
  readonly what: "command" | "opened" | "closed";
  readonly session: number;
  readonly number: number;
};

/** The first byte of an entry's data, and how many numbers follow the three that identify its origin. */
const told = new Map([
  [0x11, { what: "command", numbers: 2 }],
  [0x12, { what: "opened", numbers: 0 }],
  [0x13, { what: "closed", numbers: 1 }],
] as const);
const originNumbers = 3;

/**
 * K3: a session's command is executed if and only if the session is known and the command is its next one. A session is
 * known from its opening until it is closed, or evicted from a full table as the least recently used. Every request counts
 * as a use, including a retry (thesis §6.3).
 */
export function sessionOrderChecker(): Checker {
  let sessionsMax = Number.POSITIVE_INFINITY;
  /** By index, as leaders of different terms wrote them there. */
  const written = new Map<number, SessionEntry[]>();
  /** The last number of each, in the order of last use. */
  const sessions = new Map<number, number>();
  let last = 0;
  /** Takes an entry in; true: it is a command that has to be executed. */
  const take = ({ what, session, number }: SessionEntry): boolean => {
    const before = sessions.get(session);
    if (what === "closed") {
      sessions.delete(session);
      return false;
    }
    if (what === "command" && before === undefined) return false;
    sessions.delete(session);
    sessions.set(session, Math.max(before ?? 0, number));
    const [oldest] = sessions.keys();
    if (sessions.size > sessionsMax && oldest !== undefined) sessions.delete(oldest);
    return what === "command" && number > (before ?? 0);
  };
  return {
    id: "K3",
    title: "sessions last while used",
    kinds: ["setup", "appended", "applied"],
    see(observation, ghost) {
      switch (observation.kind) {
        case "setup":
          sessionsMax = observation.sessionsMax ?? sessionsMax;
          return null;
        case "appended":
          for (const entry of observation.entries) if (entry.index > last) note(written, entry);
          return null;
        case "applied": {
          // The first member that gets there speaks for all; S5 compares them. What it was not given it did not execute.
          const { index } = observation.entry;
          if (written.size === 0) last = Math.max(last, index);
          let problem: string | null = null;
          while (last < index) {
            const entry = committedAt(ghost, written, ++last);
            written.delete(last);
            if (entry === undefined) continue;
            const isDue = take(entry);
            if (isDue === (last === index)) continue;
            const { session, number } = entry;
            problem ??= isDue
              ? `command ${number} of session ${session}, entry ${last}, was not executed; the session is one of the ${sessions.size} most recently used`
              : `command ${number} of session ${session}, entry ${last}, was executed; it is not the session's next command, or the session has ended`;
          }
          return problem;
        }
        default:
          return null;
      }
    },
  };
}

function note(written: Map<number, SessionEntry[]>, { type, term, index, data }: Entry): void {
  const kind = type === EntryType.normal ? told.get(data[0] as 0x11) : undefined;
  if (kind === undefined) return;
  const known = written.get(index);
  if (known?.some((one) => one.term === term) === true) return;
  const numbers = numbersIn(data, 1, originNumbers + kind.numbers);
  const [session = index, number = 0] = numbers.slice(originNumbers);
  const entry = { term, what: kind.what, session, number };
  if (known === undefined) written.set(index, [entry]);
  else known.push(entry);
}

function committedAt(
  ghost: Ghost,
  written: ReadonlyMap<number, readonly SessionEntry[]>,
  index: number,
): SessionEntry | undefined {
  return written.get(index)?.find(({ term }) => term === ghost.committed[index]?.term);
}

/** Numbers of seven bits a byte, the lowest first. */
function numbersIn(data: Uint8Array, from: number, count: number): readonly number[] {
  const numbers: number[] = [];
  let value = 0;
  let place = 1;
  for (let at = from; at < data.length && numbers.length < count; at++) {
    const byte = data[at] as number;
    value += (byte & 0x7f) * place;
    place *= 0x80;
    if (byte >= 0x80) continue;
    numbers.push(value);
    value = 0;
    place = 1;
  }
  return numbers;
}
