/**
 * The modules loaded from inside Prometheus's client library match those of its main entry.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as whole from "@prometheus-io/client";
import { collectDefaultMetrics, Registry } from "../src/metrics/prometheus.ts";

test("the directly loaded classes are those that the library exports", () => {
  const register = new Registry();
  collectDefaultMetrics(register)();
  assert.equal(Registry, whole.Registry);
  assert.ok(register.getSingleMetric("process_cpu_seconds_total") instanceof whole.Counter);
});

test("process metrics match the library's defaults without the event loop's utilization, in the same order", async () => {
  const described = async (collect: (register: whole.Registry) => void): Promise<readonly string[]> => {
    const register = new whole.Registry();
    collect(register);
    return (await register.metrics()).split("\n").filter((line) => line.startsWith("#"));
  };
  const defaults = await described((register) => whole.collectDefaultMetrics({ register }));
  assert.deepEqual(
    await described(collectDefaultMetrics),
    defaults.filter((line) => !line.includes(" nodejs_eventloop_utilization_")),
  );
});

test("CPU time counters advance between scrapes", async () => {
  const register = new Registry();
  collectDefaultMetrics(register);
  const read = async (): Promise<readonly number[]> => {
    const text = await register.metrics();
    const names = ["user_", "system_", ""];
    return names.map((name) =>
      Number(RegExp(`^process_cpu_${name}seconds_total (.+)$`, "m").exec(text)?.[1]),
    );
  };
  const first = await read();
  const before = process.cpuUsage();
  while (process.cpuUsage(before).user < 20_000);
  const second = await read();
  const [user = 0, system = 0, both = 0] = second.map((value, at) => value - (first[at] ?? 0));
  assert.ok(user >= 0.02, `${user}`);
  assert.ok(Math.abs(user + system - both) < 1e-9);
});
