/**
 * The options of a plan that only the simulator can apply: most settings and workload parameters, and the simulated hardware.
 */

import { isDeepStrictEqual } from "node:util";
import { type Plan, readScenarios, type Scenario } from "@quorate/sim";

const hardware = ["topology", "latency", "healedLatency", "diskUs"] as const;

/** These become flags of the members. */
const timingFields = ["heartbeatMs", "electionMinMs", "electionMaxMs"];

type Fields = Readonly<Record<string, unknown>>;

/** Splits a plan into what the lab can apply, and the paths of the other options, such as `settings.leaseReads`. */
export function splitApplicable(plan: Plan): {
  readonly applicable: Plan;
  readonly unapplied: readonly string[];
} {
  const [{ plan: defaults }] = readScenarios({ name: "defaults" }) as [Scenario];
  const unapplied: string[] = hardware.filter((field) => !isDeepStrictEqual(plan[field], defaults[field]));
  const keep = (path: string, fields: Fields, names: readonly string[]): Fields => {
    const entries = Object.entries(fields);
    unapplied.push(...entries.filter(([name]) => !names.includes(name)).map(([name]) => `${path}.${name}`));
    return Object.fromEntries(entries.filter(([name]) => names.includes(name)));
  };
  const { timing } = keep("settings", plan.settings, ["timing"]);
  const settings =
    timing === undefined ? {} : { timing: keep("settings.timing", timing as Fields, timingFields) };
  const given = plan.workload.parameters;
  // The lab's clients never use sessions.
  const usable = given["sessionsPercent"] === 0 ? ["timeoutMs", "sessionsPercent"] : ["timeoutMs"];
  const workload = { ...plan.workload, parameters: keep("workload.parameters", given, usable) };
  const { healedLatency: _, ...rest } = plan;
  const { topology, latency, diskUs } = defaults;
  return { applicable: { ...rest, topology, latency, diskUs, settings, workload }, unapplied };
}
