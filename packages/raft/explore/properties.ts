/**
 * Raft's safety properties (Raft paper, figure 3), as checks of what the members hold and have decided.
 */

import type { ConfState, Entry, NodeId } from "../src/index.ts";

/** A log: the last entry of its snapshot, and the entries after it. */
export type LogCopy = {
  readonly start: { readonly index: number; readonly term: number };
  readonly entries: readonly Entry[];
};

/** An entry that a leader has committed, with that leader's term and configuration. */
export type Commit = { readonly entry: Entry; readonly term: number; readonly config: ConfState };

/** One member in one state. */
export type Facts = {
  readonly id: NodeId;
  /** What the member has noticed itself: an error of its core, or a stale read. */
  readonly failure: string | null;
  readonly log: LogCopy;
  readonly disk: LogCopy;
  readonly commit: number;
  /** The term in which it is the leader now, or 0. */
  readonly leads: number;
  /** One term for each election that it has ever won. */
  readonly ledTerms: readonly number[];
  /** All that it has ever committed as the leader. */
  readonly commits: readonly Commit[];
};

/** The highest index that any leader has committed. The first entry is in every member's first snapshot. */
export function highestCommit(members: readonly Facts[]): number {
  return Math.max(1, ...members.flatMap(({ commits }) => commits.map(({ entry }) => entry.index)));
}

/** Names a property that does not hold, and why; null if all hold. */
export function findViolation(members: readonly Facts[]): string | null {
  const [first = null] = violations(members);
  return first;
}

function* violations(members: readonly Facts[]): Generator<string> {
  for (const { failure } of members) if (failure !== null) yield failure;
  const terms = members.flatMap(({ ledTerms }) => ledTerms);
  for (const [position, term] of terms.entries())
    if (terms.indexOf(term) < position) yield `election safety: term ${term} was won twice`;
  for (const one of members) {
    for (const other of members)
      if (!logsMatch(one.log, other.log))
        yield `log matching: members ${one.id} and ${other.id} differ up to an entry of the same index and term`;
    if (one.commit > highestCommit(members))
      yield `state machine safety: member ${one.id} commits index ${one.commit}, which no leader has committed`;
  }
  for (const { entry, term, config } of members.flatMap(({ commits }) => commits)) {
    const name = `the committed entry ${entry.index} of term ${entry.term}`;
    for (const { id, log, leads, commit } of members) {
      if (has(log, entry)) continue;
      if (leads >= term) yield `leader completeness: member ${id} leads term ${leads} without ${name}`;
      if (commit >= entry.index)
        yield `state machine safety: member ${id} commits another entry than ${name}`;
    }
    for (const voters of [config.voters, config.votersOutgoing]) {
      const holders = members.filter(({ id, disk }) => voters.includes(id) && has(disk, entry));
      if (voters.length > 0 && 2 * holders.length <= voters.length)
        yield `durability: ${name} is not on the disks of a majority of ${voters.join(", ")}`;
    }
  }
}

/** A snapshot stands for the entries before its last, which was checked when it was committed. */
function has({ start, entries }: LogCopy, entry: Entry): boolean {
  if (entry.index <= start.index) return entry.index < start.index || entry.term === start.term;
  const own = entries[entry.index - start.index - 1];
  return own?.term === entry.term && own.type === entry.type && own.data.toHex() === entry.data.toHex();
}

function logsMatch(one: LogCopy, other: LogCopy): boolean {
  const last = one.entries.findLastIndex(
    ({ index, term }) => other.entries[index - other.start.index - 1]?.term === term,
  );
  return one.entries.slice(0, last + 1).every((entry) => has(other, entry));
}
