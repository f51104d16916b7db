import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";

const { header } = process.report.getReport() as {
  readonly header: { readonly glibcVersionRuntime?: string };
};

/** Runs the steps in a process whose timers fire only when a step says so. Returns what they print. */
function run(steps: string): unknown {
  const program = `
    import { readFileSync } from "node:fs";
    import { returnMemoryAtRest } from ${JSON.stringify(new URL("../src/assembly/memory-return.ts", import.meta.url))};
    const timers = new Set();
    const clock = { now: () => 0, setTimer: (callback) => (timers.add(callback), () => timers.delete(callback)) };
    const returned = Promise.withResolvers();
    const noteRest = returnMemoryAtRest(clock, clock, returned.resolve);
    const anonymousKib = () => Number(/RssAnon:\\s+(\\d+)/.exec(readFileSync("/proc/self/status", "utf8"))[1]);
    // One in 64 buffers stays, so that the C library's heap cannot shrink from its end.
    function burst() {
      globalThis.kept = Array.from({ length: 4096 }, () => new Uint8Array(50_000).fill(1));
      const peakKib = anonymousKib();
      kept = kept.filter((_, at) => at % 64 === 63);
      return peakKib;
    }
    ${steps}`;
  const args = ["--input-type=module", "--eval", program];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: "utf8", timeout: 60_000 });
  assert.equal(status, 0, stderr);
  return JSON.parse(stdout);
}

test("memory return: a rest after a burst gives the memory back, and the next rest collects nothing", {
  skip: header.glibcVersionRuntime === undefined && "needs glibc",
}, () => {
  const steps = `
    const peakKib = burst();
    noteRest(true);
    for (const fire of timers) timers.delete(fire) && fire();
    await returned.promise;
    const isHalved = anonymousKib() < peakKib / 2;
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
