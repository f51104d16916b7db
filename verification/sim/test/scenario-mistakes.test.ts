/** A mistake in a scenario is rejected when the file is read, with its place and the name that was probably meant. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { type RandomStream, RandomStreams } from "@quorate/testkit/random";
import { runPlan } from "../src/campaign/campaign.ts";
import { compareWithExpected } from "../src/campaign/expectation.ts";
import { makeExperiment } from "../src/campaign/experiment.ts";
import type { Seen } from "../src/observe/observation.ts";
import { flavourNames } from "../src/plan/flavours/all-flavours.ts";
import { swarmPlan } from "../src/plan/swarm.ts";
import { firstScenario, readLink, writeLink } from "../src/playground/page/link.ts";
import { definePlugin } from "../src/plugin/plugin.ts";
import { scenarioNames } from "../src/scenario/built-in-scenarios.ts";
import { ScenarioError } from "../src/scenario/field-schemas.ts";
import { readScenarios, type Scenario, scenarioOfFailure, writeScenario } from "../src/scenario/scenario.ts";

const store = makeExperiment();

/** What `quorate sim` and `quorate lab` do with a file. */
function load(document: unknown, experiment = store): readonly Scenario[] {
  return readScenarios(document).map(experiment.scenario);
}

/** Doubles or drops a letter, swaps two, or changes the case of one. */
function misspell(word: string, random: RandomStream): string {
  const at = random.below(word.length);
  const [before, letter, after] = [word.slice(0, at), word.charAt(at), word.slice(at + 1)];
  const swapped = after.charAt(0) + letter + after.slice(1);
  const typo = before + random.pick([letter + letter + after, after, swapped, letter.toUpperCase() + after]);
  return typo === word ? misspell(word, random) : typo;
}

/** Copies of a value, each with one misspelt key or value, and the place of the mistake. */
function* misspellings(value: unknown, path: string, random: RandomStream): Generator<[string, unknown]> {
  if (typeof value !== "object" || value === null) {
    yield [`value ${path}`, misspell(String(value), random)];
    return;
  }
  const entries: [string, unknown][] = Object.entries(value);
  const rebuilt = (changed: [string, unknown][]): unknown =>
    Array.isArray(value) ? changed.map(([, item]) => item) : Object.fromEntries(changed);
  for (const [at, [key, field]] of entries.entries()) {
    if (!Array.isArray(value))
      yield [`key ${path}.${key}`, rebuilt(entries.with(at, [misspell(key, random), field]))];
    for (const [place, wrong] of misspellings(field, `${path}.${key}`, random))
      yield [place, rebuilt(entries.with(at, [key, wrong]))];
  }
}

test("built-in scenarios: each misspelt key and value is rejected, except free text", () => {
  const accepted: string[] = [];
  for (const name of scenarioNames()) {
    const random = new RandomStreams(123).stream(name);
    const text = readFileSync(new URL(`../scenarios/${name}.json`, import.meta.url), "utf8");
    load(JSON.parse(text));
    for (const [place, document] of misspellings(JSON.parse(text), name, random)) {
      if (place === `value ${name}.name` || place === `value ${name}.description`) continue;
      try {
        load(document);
        accepted.push(place);
      } catch (error) {
        assert.ok(error instanceof ScenarioError, `${place}: ${String(error)}`);
      }
    }
  }
  // The author chooses these names, and nothing refers to them.
  const services = "key registry-members-restart.workload.parameters.services";
  assert.deepEqual(accepted, [`${services}.web`, `${services}.legacy`]);
});

const named = (...value: string[]) => ({ mode: "x-names", value });
const one = (fault: object) => ({ faults: [{ atMs: 5, ...fault }] });
const registry = { workload: { kind: "registry" } };

for (const [fields, message] of [
  [{ expect: { never: ["life kiled"] } }, /^expect.never\[0\] .* did you mean life killed\?/],
  [{ expect: { happened: ["nothing like it"] } }, /^expect.happened\[0\] .*--coverage/],
  [{ expect: { never: ["raft message-queued"] } }, /^expect.never\[0\] /],
  [{ expect: { never: ["registry removed"] } }, /^expect.never\[0\] /],
  [{ expect: { verdict: "violation", invariant: "S99" } }, /^expect.invariant .* did you mean S9\?/],
  [{ expect: { invariant: "S1" } }, /^expect.invariant .*verdict/],
  [{ settings: { timing: { electionMinMS: 2000 } } }, /^settings.timing.electionMinMS .* electionMinMs\?/],
  [{ settings: { timing: { electionMinMs: 2000 } } }, /^settings.timing .* electionMaxMs/],
  [{ settings: { leaseReads: "yes" } }, /^settings.leaseReads .* true or false/],
  [{ workload: { parameters: { watcher: 1 } } }, /^workload.parameters.watcher .* watchers\?/],
  [
    { workload: { parameters: { custom: { onlooker: 1 } } } },
    /^workload.parameters.custom.onlooker .*--plugin/,
  ],
  [{ parameters: { seed: [1, 2] } }, /^parameters.seed .* "\$seed"/],
  [one({ kind: "io-latency", delayMS: 5 }), /^faults\[0\].delayMS .* did you mean delayMs\?/],
  [one({ kind: "io-fault", errno: "EIO", methods: ["wirte"] }), /^faults\[0\].methods\[0\] .* write\?/],
  [one({ kind: "x-link-cut" }), /^faults\[0\].links .* changes nothing/],
  [one({ kind: "x-link-cut", links: ["a>b", "z>a"] }), /^faults\[0\].links\[1\] .* a, b, c$/],
  [
    one({ kind: "x-link-cut", links: ["a>b"], selector: named("c") }),
    /^faults\[0\].selector .* leave it out/,
  ],
  [one({ kind: "pod-kill", selector: named("a", "d") }), /^faults\[0\].selector.value\[1\] .* a, b, c$/],
  [one({ kind: "x-clog", target: named("z") }), /^faults\[0\].target.value\[0\] /],
  [one({ kind: "x-clog", durationMs: 0 }), /^faults\[0\].durationMs .* changes nothing/],
  [one({ kind: "network-loss", percent: 0 }), /^faults\[0\].percent .* changes nothing/],
  [one({ kind: "pod-kill", keepsUnsyncedPercent: 50 }), /^faults\[0\].keepsUnsyncedPercent .* losesPower/],
  [one({ kind: "x-custom", name: "wirte" }), /^faults\[0\].name .* did you mean write\?/],
  [one({ kind: "x-custom", name: "write", parameters: { key: "k" } }), /^faults\[0\].parameters /],
  [
    { ...registry, ...one({ kind: "x-custom", name: "instances-cut", parameters: { service: "wbe" } }) },
    /^faults\[0\].parameters.service .* web\?/,
  ],
] as const)
  test(`rejects a scenario, also under the name of a seed: ${JSON.stringify(fields)}`, () => {
    assert.throws(() => load({ name: "seed 7", seed: 7, ...fields }), { name: "ScenarioError", message });
  });

test("a parameter may include the value at which its fault changes nothing, but not only that", () => {
  const sweep = (percent: number[]) =>
    load({ name: "sweep", parameters: { percent }, ...one({ kind: "network-loss", percent: "$percent" }) });
  const saved = sweep([0, 10]).flatMap((scenario) => load(JSON.parse(writeScenario(scenario))));
  assert.deepEqual(saved, sweep([0, 10]));
  assert.throws(() => sweep([0]), /changes nothing/);
});

test("a plugin's faults, marks and invariants are accepted, and a misspelt one of the simulator is not", async () => {
  const plugin = definePlugin({
    name: "weather",
    faults: {
      flood: {
        begin({ world }) {
          world.witness.see(0, { kind: "flooded" } as unknown as Seen);
          return () => undefined;
        },
      },
    },
  });
  const experiment = makeExperiment({ plugins: [plugin] });
  const flood = one({ kind: "x-custom", name: "flood", parameters: { depth: 1 } });
  const loadWith = (fields: object) => load({ name: "wet", safetyMs: 100, ...flood, ...fields }, experiment);
  const [scenario] = loadWith({ expect: { happened: ["flooded", "fault x-custom"], never: ["x-drowned"] } });
  assert.ok(scenario !== undefined);
  assert.equal(compareWithExpected(scenario, await runPlan(scenario.plan, experiment.run)), null);
  loadWith({ expect: { verdict: "violation", invariant: "x-dry" } });
  assert.throws(() => loadWith({ expect: { never: ["life kiled"] } }), /did you mean life killed\?/);
  assert.throws(() => loadWith(one({ kind: "x-custom", name: "flod" })), /did you mean flood\?/);
});

test("every mark that a run counts may be expected", async () => {
  for (const plan of [swarmPlan(5, { safetyMs: 2000 }), swarmPlan(1, { flavour: "registry" })]) {
    const happened = [...(await runPlan(plan, store.run)).coverage.keys()];
    load({ ...plan, expect: { happened } });
  }
});

test("the saved failure of each flavour loads after shrinking, also as 0.7.0 wrote it", () => {
  for (const flavour of flavourNames)
    for (let seed = 1; seed <= 10; seed++) {
      const plan = { ...swarmPlan(seed, { flavour }), members: 1 };
      const saved = JSON.parse(writeScenario(scenarioOfFailure(plan, { kind: "pass" }))) as object;
      assert.deepEqual(load(saved)[0]?.plan, plan);
      assert.deepEqual(load({ ...saved, generated: undefined })[0]?.plan, plan);
    }
});

test("the shrunk failure of a written scenario loads without the members that it names", () => {
  const [written] = load({ name: "mine", ...one({ kind: "pod-kill", selector: named("c") }) });
  assert.ok(written !== undefined);
  const verdict = { kind: "violation", invariant: "S1", node: "a", atUs: 5, text: "two" } as const;
  const saved = JSON.parse(
    writeScenario(scenarioOfFailure({ ...written.plan, members: 1 }, verdict)),
  ) as object;
  assert.deepEqual(load({ ...saved, generated: undefined }), load(saved));
  assert.throws(() => load({ ...saved, generated: false }), /selector.value\[0\]/);
});

test("the playground rejects a file with a misspelt mark, and replays a link whose fault hits nobody", async () => {
  const file = JSON.stringify({ name: "mine", expect: { never: ["life kiled"] } });
  assert.throws(() => firstScenario(file), /did you mean life killed\?/);
  const [written] = load({ name: "mine", ...one({ kind: "pod-kill", selector: named("c") }) });
  assert.ok(written !== undefined);
  const { generated: _, ...earlier } = { ...written.plan, members: 1 };
  const shared = async (plan: Scenario["plan"]) => {
    const link = await writeLink({ version: "1", plan, atUs: 0, hash: "", tour: null });
    return (await readLink(new URLSearchParams(link))).plan;
  };
  assert.deepEqual(await shared(earlier), { ...earlier, generated: true });
  assert.deepEqual(await shared(written.plan), written.plan);
});
