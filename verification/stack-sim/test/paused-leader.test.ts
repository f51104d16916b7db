import assert from "node:assert/strict";
import { test } from "node:test";
import type { Fault, ListenToProcess } from "@quorate/sim";
import { stackPlan } from "../src/plan.ts";
import { StackSimulation } from "../src/simulated/stack-simulation.ts";

/**
 * The others close their connections to a paused member after 1.5 s, and redial with growing delays. The first pause ends as their
 * first dial times out, and the others when the delays are longer than an election timeout.
 */
const pausesMs = [2000, 14_000, 9300, 9900];
/** The time before and after each pause. */
const gapMs = 2000;

test("a leader that was paused starts no election when it comes back", { timeout: 60_000 }, async () => {
  const faults: Fault[] = [];
  let atMs = gapMs;
  for (const durationMs of pausesMs) {
    const selector = { mode: "x-role", value: "leader" } as const;
    faults.push({ id: `pause-${durationMs}`, kind: "x-event-loop-pause", selector, atMs, durationMs });
    atMs += durationMs + gapMs;
  }
  const returns: string[] = [];
  const elections: string[] = [];
  const listen: ListenToProcess = ({ name, nowMs }) => {
    let returnedAtMs = Number.NEGATIVE_INFINITY;
    return {
      event({ event }) {
        if (event.kind === "paused") {
          returnedAtMs = nowMs();
          returns.push(name);
        }
        const sinceMs = nowMs() - returnedAtMs;
        if (event.kind === "campaign-started" && sinceMs < gapMs)
          elections.push(`${name}, ${Math.round(sinceMs)} ms after pause ${returns.length}`);
      },
      ended: () => undefined,
    };
  };
  const plan = stackPlan(2, { members: 3, workloads: [] });
  const { verdict } = await new StackSimulation({ ...plan, faults, safetyMs: atMs }, null, listen).run();
  assert.deepEqual(verdict, { kind: "pass" });
  assert.equal(returns.length, pausesMs.length);
  assert.deepEqual(elections, []);
});
