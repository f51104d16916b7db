/**
 * MetricSet produces the same exposition format as Prometheus's client library.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Counter, Gauge, Histogram, Registry } from "@prometheus-io/client";
import { Buckets, bucketsBy, countsBy, exponential, MetricSet } from "../src/metrics/metric-set.ts";

test("MetricSet's output matches that of Prometheus's client library", async () => {
  const bounds = exponential(0.001, 2, 4);
  const values = [0, 0.001, 0.0011, 0.008, 5];
  const theirs = new Registry();
  const registers = [theirs];
  new Gauge({ name: "a", help: "A.", registers }).set(3);
  new Counter({ name: "b_total", help: "B.", labelNames: ["kind"], registers }).inc({ kind: 'x"\n' }, 2);
  const plain = new Histogram({ name: "c", help: "C.", buckets: [...bounds], registers });
  const labelled = new Histogram({
    name: "d",
    help: "D.",
    labelNames: ["to"],
    buckets: [...bounds],
    registers,
  });
  for (const value of values) {
    plain.observe(value);
    labelled.observe({ to: "1" }, value);
  }

  const metricSet = new MetricSet();
  metricSet.gauge("a", "A.", () => 3);
  const counts = countsBy(["kind"], []);
  counts.of('x"\n').count += 2;
  metricSet.counter("b_total", "B.", () => counts);
  const buckets = new Buckets(bounds);
  const labelledBuckets = bucketsBy(["to"], bounds);
  for (const value of values) {
    buckets.observe(value);
    labelledBuckets.of("1").observe(value);
  }
  metricSet.histogram("c", "C.", () => buckets);
  metricSet.histogram("d", "D.", () => labelledBuckets);

  // Labels stand in no order that counts.
  const expected = (await theirs.metrics()).replaceAll(/\{le="([^"]+)",(.*)\}/g, '{$2,le="$1"}');
  assert.equal(metricSet.text(), expected);
});
