/** The measurement of event-loop delays that metrics and the dashboard share. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "@quorate/testkit";
import { EventLoopDelay } from "../src/metrics/event-loop-delay.ts";
import { collectDefaultMetrics, Registry } from "../src/metrics/prometheus.ts";

function stall(durationMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, durationMs);
}

test("every running histogram records a stall, and each is reset independently", async (context) => {
  const [first, second, stopped] = [1, 2, 3].map(() => new EventLoopDelay().start());
  assert.ok(first && second && stopped);
  context.after(() => [first, second].forEach((delay) => delay.stop()));
  stopped.stop();
  stall(250);
  await until(() => first.figureMs("max") >= 140);
  first.reset();
  assert.deepEqual([first.figureMs("max"), first.percentileMs(99), stopped.figureMs("max")], [0, 0, 0]);
  assert.ok(second.percentileMs(100) >= 140);
});

test("the default event-loop gauges show a stall", async (context) => {
  const register = new Registry();
  context.after(collectDefaultMetrics(register));
  stall(250);
  await until(
    async () =>
      Number(/^nodejs_eventloop_lag_max_seconds (.*)$/m.exec(await register.metrics())?.[1]) >= 0.14,
  );
});
