/** A scenario does not pass on a measurement that is missing, or on a fault that hit nothing. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { runSeed } from "../src/campaign/campaign.ts";
import { compareWithExpected } from "../src/campaign/expectation.ts";
import { allCheckers } from "../src/invariants/all-checkers.ts";
import { compareWithThresholds, describeBroken, thresholdNames } from "../src/measure/thresholds.ts";
import { readScenarios } from "../src/scenario/scenario.ts";

async function run(document: object) {
  const [scenario] = readScenarios({ name: "mine", safetyMs: 2000, ...document });
  assert.ok(scenario !== undefined);
  const options = { checkers: allCheckers, makePlan: () => scenario.plan, repeatsEvery: 0, measures: true };
  const { report, measurement } = await runSeed(1, options);
  assert.ok(measurement !== null);
  const problem =
    compareWithExpected(scenario, report) ??
    describeBroken(compareWithThresholds(scenario.thresholds, measurement));
  return { report, measurement, problem, bars: measurement.timeline?.faults };
}

const all = { mode: "all" };
const leader = { mode: "x-role", value: "leader" };
const generous = Object.fromEntries(thresholdNames.map((name) => [name, 1e9]));

test("recovery threshold: fails if the cluster never recovers, even after an earlier recovery", async () => {
  const { problem, measurement } = await run({
    safetyMs: 3000,
    faults: [
      { kind: "pod-failure", atMs: 1000, durationMs: 500, selector: leader },
      { kind: "pod-failure", atMs: 2500, selector: all },
    ],
    thresholds: { recoveryMaxMs: 5000, recoveryP50Ms: 5000 },
  });
  assert.equal(measurement.outages.length, 2);
  assert.match(
    problem ?? "",
    /^no measurement for the threshold recoveryMaxMs: .* did not recover .* at 2500 ms/,
  );
});

test("recovery threshold: fails if no leader was lost", async () => {
  assert.match((await run({ thresholds: { recoveryMaxMs: 5000 } })).problem ?? "", /no leader was lost/);
});

test("every threshold fails without clients and a leader, and in a run that is not measured", async () => {
  const { measurement } = await run({
    workload: { clients: 0 },
    faults: [{ kind: "pod-failure", atMs: 0, selector: all }],
  });
  for (const measured of [measurement, null])
    assert.deepEqual(
      compareWithThresholds(generous, measured).map((result) => [
        result.name,
        result.measured,
        result.isBroken,
      ]),
      thresholdNames.map((name) => [name, null, true]),
    );
});

const early = { kind: "network-partition", direction: "both", atMs: 50, selector: leader };
const named = (...value: string[]) => ({ mode: "x-names", value });
/** It lets a file name `n3`, and never adds that member. */
const addition = { kind: "x-membership", change: "add", atMs: 100_000 };

for (const [title, fault, reason] of [
  ["the leader before the first election", early, /found no leader at 50 ms/],
  ["an absent member", { kind: "pod-kill", selector: named("n3") }, /found no target/],
  ["an absent other side", { ...early, selector: all, target: named("n3") }, /found no target/],
  ["an absent link", { kind: "x-link-cut", links: ["a>n3"] }, /found no target/],
  ["a learner to promote", { kind: "x-membership", change: "promote" }, /found no target/],
  ["a leader to replace", { kind: "x-transfer-leadership" }, /found no target/],
  [
    "a state that never occurs",
    { kind: "pod-kill", when: "transferring" },
    /no target that was transferring/,
  ],
  ["a time after the end", { kind: "pod-kill", atMs: 900 }, /raise safetyMs above 900/],
] as const)
  test(`a fault aimed at ${title} fails the scenario, and is neither drawn nor counted`, async () => {
    const { problem, bars, report } = await run({
      safetyMs: 200,
      faults: [{ atMs: 50, ...fault }, addition],
    });
    assert.match(problem ?? "", reason);
    assert.deepEqual(
      [bars, report.figures.faults, report.coverage.get(`fault ${fault.kind}`)],
      [[], 0, undefined],
    );
  });

test("a written scenario with the name of a seed fails with a fault that hits nothing", async () => {
  const { problem } = await run({ name: "seed 7", seed: 7, safetyMs: 200, faults: [early] });
  assert.match(problem ?? "", /found no leader/);
});

const down = { kind: "pod-failure", atMs: 100, durationMs: 200, selector: named("a") };

for (const [fault, reason] of [
  [{ kind: "pod-kill" }, /was down/],
  [{ kind: "pod-failure" }, /was down/],
  [{ kind: "x-restart-storm", everyMs: 50 }, /was down/],
  [{ kind: "network-partition" }, /was down/],
  [{ kind: "io-latency", delayMs: 50 }, /was down/],
  [{ kind: "time-offset", offsetMs: 50 }, /was down/],
  [{ kind: "x-client-cut" }, /was down/],
  [{ kind: "x-link-cut", links: ["b>a"], selector: all }, /was down/],
  [{ kind: "io-fault", errno: "EIO", methods: ["rename"], selector: all }, /no disk operation failed/],
  [{ kind: "x-aimed-power-loss", moment: "segment-border" }, /its moment never came/],
  [{ kind: "x-snapshot-cut", atBytes: 1, selector: all }, /no snapshot was sent/],
] as const)
  test(`${fault.kind} that changes nothing while a member is down fails the scenario`, async () => {
    const { problem, report } = await run({ safetyMs: 400, faults: [down, { ...down, ...fault }] });
    assert.match(problem ?? "", reason);
    assert.deepEqual(report.injected, ["f1"]);
  });

test("a fault of a member that is down counts if the member returns to it, or loses power", async () => {
  const faults = [
    down,
    { ...down, kind: "network-partition", durationMs: 250 },
    { ...down, kind: "pod-kill", losesPower: true },
  ];
  assert.equal((await run({ safetyMs: 400, faults })).problem, null);
});

test("a plan that a seed drew passes with a fault that hits nothing, which is not drawn", async () => {
  const { problem, bars } = await run({ generated: true, safetyMs: 200, faults: [early] });
  assert.deepEqual([problem, bars], [null, []]);
});

test("a fault is drawn with the members or links that it hit, and one absent member fails it", async () => {
  const { problem, bars, report } = await run({
    faults: [
      { kind: "pod-kill", atMs: 100, selector: named("b", "n3") },
      { kind: "x-link-cut", atMs: 200, links: ["a>b", "b>a", "c>b", "n3>b"] },
      addition,
    ],
  });
  assert.deepEqual(
    bars?.map(({ whom }) => whom),
    ["b", "a↔b, c→b"],
  );
  assert.match(problem ?? "", /^fault \S+ \(pod-kill\) .* some of the names b, n3 at 100 ms/);
  assert.deepEqual(report.injected, []);
});
