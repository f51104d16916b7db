/**
 * How many of a plan's clients draw their requests from the store's whole request grammar.
 */

import { RandomStreams } from "@quorate/testkit/random";

/** The clients that use every operation of the store, in every form. */
export type GrammarLoad = {
  /** How many of the plan's clients do so, at most half of them; the total number of calls is unchanged. */
  readonly grammar: number;
  /** The number of short-lived watchers. */
  readonly passing: number;
};

/** Draws the load for the plan of a seed, from a random stream of its own. */
export function drawGrammar(seed: number): GrammarLoad {
  const random = new RandomStreams(seed).stream("grammar");
  return { grammar: random.pick([0, 1, 2, 3, 6]), passing: random.pick([0, 0, 1, 2]) };
}
