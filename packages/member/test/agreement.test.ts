/**
 * Explores every interleaving of the founders' agreement, for a bounded number of ballots.
 *
 * In each step a node reads, from each other address, any vote that was ever published there, or none. That covers lost, delayed,
 * repeated and reordered responses. It covers crashes too: a vote is durable before it is published, and a step keeps nothing else.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { advance, noVote } from "../src/bootstrap/agreement.ts";
import type { Founding, Vote } from "../src/peer-discovery/messages.ts";

type Model = {
  readonly nodes: number;
  readonly quorum: number;
  /** How many ballots each node may start. Nodes differ only in the order of their IDs. */
  readonly ballots: readonly number[];
  /** A node that may lose its disk once, and comes back with a new ID. */
  readonly wiped?: number;
};

/** What was published at one address. The last entry is the node's current state. */
type Published = { readonly id: number; readonly vote: Vote; readonly ballotsLeft: number };
type History = {
  readonly key: string;
  readonly entries: readonly number[];
  readonly longer: Map<number, History>;
};
type Outcome = { readonly next: number; readonly chosen: number };

function explore({ nodes, quorum, ballots, wiped }: Model): {
  states: number;
  chosen: number;
  conflicts: number;
} {
  const published: Published[] = [];
  const numbers = new Map<string, number>();
  const intern = (one: Published): number => {
    const key = JSON.stringify(one);
    if (!numbers.has(key)) numbers.set(key, published.push(one) - 1);
    assert.ok(published.length <= 0xffff);
    return numbers.get(key) as number;
  };
  const at = (number: number): Published => published[number] as Published;

  const steps = new Map<string, readonly Outcome[]>();
  function step(own: number, read: readonly number[]): readonly Outcome[] {
    const key = String.fromCharCode(own, ...read);
    const known = steps.get(key);
    if (known !== undefined) return known;
    const { id, vote, ballotsLeft } = at(own);
    const outcomes = (ballotsLeft > 0 ? [false, true] : [false]).map((wantsToLead) => {
      const propose = (): Founding => ({ founders: [], incarnation: 10 * id + ballotsLeft + 1 });
      const others = new Map(read.map((other) => [at(other).id, at(other).vote]));
      const isQuorum = (ids: readonly number[]): boolean => ids.length >= quorum;
      const result = advance({ self: id, own: vote, others, isQuorum, wantsToLead, propose });
      const hasLed = result.vote.promised !== vote.promised && result.vote.promised.leader === id;
      const next = intern({ id, vote: result.vote, ballotsLeft: ballotsLeft - Number(hasLed) });
      return { next, chosen: result.chosen?.incarnation ?? 0 };
    });
    steps.set(key, outcomes);
    return outcomes;
  }

  // Each distinct history exists once, so that the keys of states are short.
  let historyCount = 0;
  const empty: History = { key: "", entries: [], longer: new Map() };
  function extend(history: History, entry: number): History {
    const known = history.longer.get(entry);
    if (known !== undefined) return known;
    assert.ok(++historyCount <= 0xffff);
    const longer = {
      key: String.fromCharCode(historyCount),
      entries: [...history.entries, entry],
      longer: new Map(),
    };
    history.longer.set(entry, longer);
    return longer;
  }
  const keyOf = (number: number, histories: readonly History[]): string =>
    histories.reduce((all, { key }) => all + key, String.fromCharCode(number));

  const choices = new Map<string, readonly Outcome[]>();
  function outcomesOf(own: number, histories: readonly History[]): readonly Outcome[] {
    const key = keyOf(own, histories);
    const known = choices.get(key);
    if (known !== undefined) return known;
    let reads: (readonly number[])[] = [[]];
    for (const history of histories)
      reads = reads.flatMap((read) => [read, ...history.entries.map((one) => [...read, one])]);
    const distinct = new Map<number, Outcome>();
    for (const read of reads)
      for (const one of step(own, read)) distinct.set(one.next * 1000 + one.chosen, one);
    choices.set(key, [...distinct.values()]);
    return [...distinct.values()];
  }

  const fresh = (id: number, ballotsLeft: number): number => intern({ id, vote: noVote, ballotsLeft });
  const first = Array.from({ length: nodes }, (_, node) =>
    extend(empty, fresh(node + 1, ballots[node] ?? 0)),
  );
  const pending: { histories: readonly History[]; chosen: number }[] = [{ histories: first, chosen: 0 }];
  const seen = new Set<string>();
  const values = new Set<number>();
  let conflicts = 0;
  const visit = (histories: readonly History[], chosen: number): void => {
    const key = keyOf(chosen, histories);
    if (seen.has(key)) return;
    seen.add(key);
    pending.push({ histories, chosen });
  };
  for (let state = pending.pop(); state !== undefined && conflicts === 0; state = pending.pop()) {
    const { histories } = state;
    for (const [node, history] of histories.entries()) {
      const own = history.entries.at(-1) as number;
      for (const { next, chosen } of outcomesOf(own, histories.toSpliced(node, 1))) {
        if (chosen !== 0) values.add(chosen);
        if (chosen !== 0 && state.chosen !== 0 && chosen !== state.chosen) conflicts++;
        visit(next === own ? histories : histories.with(node, extend(history, next)), state.chosen || chosen);
      }
      if (node === wiped && at(own).id <= nodes)
        visit(histories.with(node, extend(history, fresh(nodes + 1, at(own).ballotsLeft))), state.chosen);
    }
  }
  return { states: seen.size, chosen: values.size, conflicts };
}

const safe: Readonly<Record<string, Model>> = {
  "two nodes, four ballots": { nodes: 2, quorum: 2, ballots: [2, 2] },
  "three nodes that are all needed, three ballots": { nodes: 3, quorum: 3, ballots: [1, 1, 1] },
  "three nodes that are all needed, and one loses its disk": {
    nodes: 3,
    quorum: 3,
    ballots: [1, 1],
    wiped: 0,
  },
  "two of three nodes, three ballots": { nodes: 3, quorum: 2, ballots: [2, 1] },
  "three of four nodes, two ballots": { nodes: 4, quorum: 3, ballots: [1, 1] },
  "three of four nodes, and one loses its disk": { nodes: 4, quorum: 3, ballots: [1, 1], wiped: 2 },
};

for (const [title, model] of Object.entries(safe)) {
  const isLarge = model.nodes === 4 && model.wiped !== undefined;
  const skip = isLarge && process.env["QUORATE_LONG_TESTS"] === undefined && "expensive: npm run test:drills";
  test(`bootstrap never forms two clusters: ${title}`, { skip }, (context) => {
    const { states, chosen, conflicts } = explore(model);
    context.diagnostic(`${states} states`);
    assert.equal(conflicts, 0);
    assert.ok(chosen > 1, "different interleavings choose different founders");
  });
}

test("the bootstrap model check finds two clusters when its assumptions are violated", () => {
  assert.ok(explore({ nodes: 4, quorum: 2, ballots: [1, 1] }).conflicts > 0);
  assert.ok(explore({ nodes: 3, quorum: 2, ballots: [1, 1], wiped: 2 }).conflicts > 0);
});
