/**
 * The two ways in which the registry's workloads check results: polling until a state is reached, and scripts with exact expectations.
 */

import { inspect, isDeepStrictEqual } from "node:util";
import { ClientError, type ClientErrorCode } from "@quorate/client";
import { backoffMs } from "@quorate/foundation";
import type { Round } from "../../run/round.ts";

/** Covers a takeover, twice a TTL, the verification of a protected instance, and an exchange of digests. */
export const convergenceMs = 30_000;
const attemptsMax = 3;
/** The attempts outlast the 5 s after which a member tries its journal again. */
const retryMs = 3000;

/** A difference from the expected state. */
export type Problem = { readonly invariant: string; readonly text: string };

/** Polls until `find` finds no problem. Reports the last problem, and returns false, if there still is one after `limitMs`. */
export async function eventually(
  round: Round,
  find: () => Problem | null | Promise<Problem | null>,
  limitMs = convergenceMs,
): Promise<boolean> {
  const endMs = round.nowMs + limitMs;
  for (let polls = 1; ; polls++) {
    const isLast = round.nowMs >= endMs;
    const problem = await find();
    if (problem === null) return true;
    if (isLast) {
      round.fail(problem.invariant, `after ${limitMs} ms, ${problem.text}`);
      return false;
    }
    await round.sleep(backoffMs(polls, { firstMs: 10, maxMs: 300 }));
  }
}

/** A sequence of calls on a healed cluster, whose results are known exactly. */
export class Script {
  readonly round: Round;
  /** A service name that no earlier attempt has used. */
  readonly service: string;
  private readonly invariant: string;

  private constructor(round: Round, invariant: string, service: string) {
    this.round = round;
    this.invariant = invariant;
    this.service = service;
  }

  /** Runs the steps. A healed cluster may still hold an election, so they start again after a transient error. */
  static async run(
    round: Round,
    invariant: string,
    name: string,
    steps: (script: Script) => Promise<void>,
  ): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        await steps(new Script(round, invariant, `${name}-${round.number}-${attempt}`));
        round.mark(`script ${name}`);
        return;
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        if (!isDisturbance(error) || attempt === attemptsMax) {
          round.fail(invariant, `the script "${name}" failed on a healed cluster: ${error.message}`);
          return;
        }
        round.note(`the script "${name}" starts again after: ${error.message}`);
        await round.sleep(retryMs);
      }
    }
  }

  equal(what: string, actual: unknown, expected: unknown): void {
    const problem = this.compare(what, actual, expected);
    if (problem !== null) this.round.fail(problem.invariant, problem.text);
  }

  async becomes(what: string, read: () => unknown, expected: unknown, limitMs?: number): Promise<void> {
    await eventually(this.round, async () => this.compare(what, await read(), expected), limitMs);
  }

  async rejects(what: string, call: Promise<unknown>, code: ClientErrorCode): Promise<void> {
    const outcome = await this.round.attempt(call);
    if (outcome.kind !== "ok" && outcome.error.code !== code && isDisturbance(outcome.error))
      throw outcome.error;
    this.equal(`the result of ${what}`, outcome.kind === "ok" ? "success" : outcome.error.code, code);
  }

  private compare(what: string, actual: unknown, expected: unknown): Problem | null {
    if (isDeepStrictEqual(actual, expected)) return null;
    const show = (value: unknown): string =>
      inspect(value, { depth: 6, breakLength: Infinity, compact: true });
    return { invariant: this.invariant, text: `${what}: got ${show(actual)}, expected ${show(expected)}` };
  }
}

function isDisturbance({ isTransient, outcome }: ClientError): boolean {
  return isTransient || outcome === "unknown";
}
