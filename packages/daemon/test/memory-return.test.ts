import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";

/** Runs the steps in a process whose timers fire only when a step says so. Returns what they print. */
function run(steps: string): unknown {
  const program = `
    import { returnMemoryAtRest } from ${JSON.stringify(new URL("../src/assembly/memory-return.ts", import.meta.url))};
    const timers = new Set();
    const clock = { now: () => 0, setTimer: (callback) => (timers.add(callback), () => timers.delete(callback)) };
    const noteRest = returnMemoryAtRest(clock, clock);
    const heapBytes = () => process.memoryUsage().heapTotal;
    function burst() {
      globalThis.kept = Array.from({ length: 800_000 }, (_, at) => ({ at }));
      const peakBytes = heapBytes();
      kept = null;
      return peakBytes;
    }
    ${steps}`;
  const args = ["--input-type=module", "--eval", program];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: "utf8", timeout: 60_000 });
  assert.equal(status, 0, stderr);
  return JSON.parse(stdout);
}

test("memory return: a rest after a burst shrinks the heap, and the next rest collects nothing", () => {
  const steps = `
    const peakBytes = burst();
    noteRest(true);
    for (const fire of timers) timers.delete(fire) && fire();
    const isHalved = heapBytes() < peakBytes / 2;
    noteRest(false);
    noteRest(true);
    console.log(JSON.stringify([isHalved, timers.size]));`;
  assert.deepEqual(run(steps), [true, 0]);
});

test("memory return: no collection is planned without growth, or stays planned after the rest has ended", () => {
  const steps = `
    const planned = (isResting) => (noteRest(isResting), timers.size);
    const before = planned(true);
    burst();
    console.log(JSON.stringify([before, planned(true), planned(false), planned(true)]));`;
  assert.deepEqual(run(steps), [0, 1, 0, 1]);
});

test("memory return: a heap that is too large for a pause is first collected incrementally", () => {
  const steps = `
    globalThis.large = Array.from({ length: 4_000_000 }, (_, at) => ({ at }));
    const peakBytes = heapBytes();
    large = null;
    noteRest(true);
    const step = () => [...timers].forEach((fire) => timers.delete(fire) && fire());
    for (step(), step(); timers.size === 0; ) await new Promise((resolve) => setTimeout(resolve, 10));
    step(), step();
    console.log(JSON.stringify([heapBytes() < peakBytes / 4, timers.size]));`;
  assert.deepEqual(run(steps), [true, 0]);
});
