/**
 * Reads and writes scenarios: plans with an expected outcome. A scenario file is JSON:
 *
 *   { "format": 1, "name": "leader-lost", "description": "…", "contract": "safe", "seed": 1, "members": 3,
 *     "topology": "mesh", "workload": { "clients": 3 }, "safetyMs": 5000,
 *     "faults": [ { "kind": "pod-kill", "atMs": 2000, "durationMs": 1000,
 *                   "selector": { "mode": "x-role", "value": "leader" } } ],
 *     "expect": { "verdict": "pass", "happened": ["raft campaign-started"] },
 *     "thresholds": { "recoveryMaxMs": 3000, "failedPercent": 10 } }
 *
 * Only `name` is required; every other field has a default. With `parameters`, one file describes many plans: see
 * `parameters.ts`.
 */

import * as v from "valibot";
import { describeVerdict, type Verdict } from "../invariants/verdict.ts";
import { type Thresholds, thresholdNames } from "../measure/thresholds.ts";
import { beyondKinds } from "../plan/contract.ts";
import { healedLatencyDefault, type Plan } from "../plan/plan.ts";
import { readFault } from "./fault-schema.ts";
import {
  amount,
  anyObject,
  choice,
  flag,
  list,
  object,
  parse,
  peek,
  ScenarioError,
  text,
  timeMaxMs,
  whole,
} from "./field-schemas.ts";
import { checkOptions } from "./option-schemas.ts";
import { expandParameters } from "./parameters.ts";
import { checkWrittenPlan, findDisabledFault } from "./written-plan.ts";

/** The expected outcome of a scenario. */
export type Expectation = {
  readonly verdict: Verdict["kind"];
  /** The invariant that a violation or liveness failure must name; null for any. */
  readonly invariant: string | null;
  /** Names of coverage marks (`life killed`) that must occur, to show that the run exercised its subject. */
  readonly happened: readonly string[];
  /** Coverage marks that must not occur. */
  readonly never?: readonly string[];
  /** Bounds on the longest time without a response to any command, in milliseconds; null for none. */
  readonly unansweredMs: { readonly atLeast: number; readonly atMost: number } | null;
};

/** One plan of a file. */
export type Scenario = {
  readonly description: string;
  readonly plan: Plan;
  readonly expect: Expectation;
  /** Upper limits on the run's metrics; see `measure/thresholds.ts`. */
  readonly thresholds: Thresholds;
};

/** Parses a JSON file: one scenario, or one for each combination of its parameters. Throws {@link ScenarioError}. */
export function parseScenarios(json: string): readonly Scenario[] {
  let document: unknown;
  try {
    document = JSON.parse(json);
  } catch (error) {
    throw new ScenarioError("", null, `it is not JSON: ${(error as Error).message}`);
  }
  return readScenarios(document);
}

/** Like `parseScenarios`, for a document that is already parsed, from any format. Throws {@link ScenarioError}. */
export function readScenarios(document: unknown): readonly Scenario[] {
  const scenarios = expandParameters(document).map(readScenario);
  const disabled = scenarios.map(({ plan }) => (plan.generated === true ? null : findDisabledFault(plan)));
  if (disabled[0] && !disabled.includes(null)) throw disabled[0];
  // The values of a parameter may include a baseline without the fault, such as a loss of 0 percent.
  return scenarios.map((scenario, position) =>
    disabled[position] ? { ...scenario, plan: { ...scenario.plan, generated: true } } : scenario,
  );
}

const time = whole(0, timeMaxMs);

/** A time that must not be below the field `lowName` of the same object. */
function timeFrom(input: unknown, lowName: string, lowDefault: number, fallback: number) {
  const given = peek(input, lowName);
  const low = typeof given === "number" ? given : lowDefault;
  return v.nullish(whole(low, timeMaxMs), Math.max(low, fallback));
}

function latency({ minUs, meanUs }: Plan["latency"]) {
  return v.lazy((input) =>
    object({ minUs: v.nullish(time, minUs), meanUs: timeFrom(input, "minUs", minUs, meanUs) }),
  );
}

const workloadSchema = object({
  kind: v.nullish(choice(["kv", "machine", "registry", "stack", "typed"]), "kv"),
  clients: v.nullish(whole(0, 1000), 3),
  thinkMs: v.nullish(time, 50),
  keys: v.nullish(whole(1, 1000), 4),
  parameters: v.optional(anyObject(), () => ({})),
});

const expectationSchema = object({
  verdict: v.nullish(choice(["pass", "violation", "liveness", "nondeterminism", "crash", "unknown"]), "pass"),
  invariant: v.nullish(text, ""),
  happened: list(text),
  never: list(text),
  unansweredMs: v.optional(
    v.lazy((input) =>
      object({ atLeast: v.nullish(time, 0), atMost: timeFrom(input, "atLeast", 0, timeMaxMs) }),
    ),
  ),
});

const scenarioSchema = object({
  format: v.nullish(choice([1]), 1),
  name: v.pipe(
    text,
    v.regex(/^[\w .,:=()/>-]{1,200}$/, "use only letters, digits, spaces and . , : = ( ) / > -"),
  ),
  description: v.nullish(text, ""),
  generated: v.nullish(flag),
  seed: v.nullish(whole(0, Number.MAX_SAFE_INTEGER), 1),
  members: v.nullish(whole(1, 9), 3),
  topology: v.nullish(choice(["mesh", "ring", "star-of-stars"]), "mesh"),
  latency: v.optional(latency({ minUs: 200, meanUs: 500 }), {}),
  healedLatency: v.exactOptional(latency(healedLatencyDefault)),
  diskUs: v.optional(latency({ minUs: 500, meanUs: 1500 }), {}),
  settings: v.optional(anyObject(), () => ({})),
  workload: v.optional(workloadSchema, {}),
  safetyMs: v.nullish(whole(1, timeMaxMs), 5000),
  livenessMs: v.nullish(whole(1, timeMaxMs), 60_000),
  contract: v.nullish(choice(["safe", "failstop", "outOfModel"]), "safe"),
  beyond: list(choice(beyondKinds)),
  faults: list(v.unknown()),
  expect: v.optional(expectationSchema, {}),
  thresholds: v.optional(object(v.entriesFromList(thresholdNames, v.exactOptional(amount))), {}),
});

/**
 * Whether a file without `generated` is a failure that 0.7.0 or earlier saved. It then spells out every default, and has
 * the name of its seed or a verdict as its description.
 */
function isEarlierFailure(document: unknown, name: string, description: string): boolean {
  const fields = [
    "format",
    "seed",
    "members",
    "topology",
    "latency",
    "diskUs",
    "settings",
    "livenessMs",
    "contract",
  ];
  return (
    fields.every((field) => peek(document, field) !== undefined) &&
    (name.split(",")[0] === `seed ${String(peek(document, "seed"))}` ||
      /^(?:violation of|no progress|crash at) /.test(description))
  );
}

function readScenario(document: unknown): Scenario {
  const {
    description,
    generated,
    beyond,
    faults: items,
    expect,
    thresholds,
    ...rest
  } = parse(scenarioSchema, document);
  checkOptions(rest);
  if (beyond.length > 0 && rest.contract !== "outOfModel")
    throw new ScenarioError("beyond", beyond, "leave it out, or write contract: outOfModel");
  const faults = items.map(readFault);
  const ids = new Set<string>();
  for (const [position, { id }] of faults.entries()) {
    if (ids.has(id)) throw new ScenarioError(`faults[${position}].id`, id, "give every fault a unique id");
    ids.add(id);
  }
  const { verdict, invariant, happened, never, unansweredMs = null } = expect;
  if (invariant !== "" && verdict !== "violation" && verdict !== "liveness")
    throw new ScenarioError(
      "expect.invariant",
      invariant,
      "leave it out, or write verdict: violation or liveness",
    );
  const plan = {
    ...rest,
    generated: generated ?? isEarlierFailure(document, rest.name, description),
    ...(beyond.length === 0 ? {} : { beyond }),
    faults,
  };
  if (!plan.generated) checkWrittenPlan(plan);
  return {
    description,
    plan,
    expect: {
      verdict,
      invariant: invariant || null,
      happened,
      unansweredMs,
      ...(never.length === 0 ? {} : { never }),
    },
    thresholds,
  };
}

/** Formats a scenario file. Parsing it gives the same plan, and therefore the same run. */
export function writeScenario({ description, plan, expect, thresholds }: Scenario): string {
  const { format, name, generated = false, ...rest } = plan;
  const { verdict, invariant, happened, never = [], unansweredMs } = expect;
  const expected = {
    verdict,
    ...(invariant === null ? {} : { invariant }),
    ...(happened.length === 0 ? {} : { happened }),
    ...(never.length === 0 ? {} : { never }),
    ...(unansweredMs === null ? {} : { unansweredMs }),
  };
  const document = { format, name, description, generated, ...rest, expect: expected };
  const limits = Object.keys(thresholds).length === 0 ? {} : { thresholds };
  return `${JSON.stringify({ ...document, ...limits }, null, 2)}\n`;
}

/** Turns a failing plan into a regression scenario, which fails until the bug is fixed. */
export function scenarioOfFailure(plan: Plan, verdict: Verdict): Scenario {
  return {
    description: describeVerdict(verdict).split("\n")[0] ?? "",
    plan: { ...plan, generated: true },
    expect: { verdict: "pass", invariant: null, happened: [], unansweredMs: null },
    thresholds: {},
  };
}
