/**
 * The scenarios that ship with Quorate, as files in `scenarios/`.
 */

import { readdirSync, readFileSync } from "node:fs";
import { parseScenarios, type Scenario } from "./scenario.ts";

const folder = new URL("../../scenarios/", import.meta.url);
const suffix = ".json";

/** The names of all built-in scenarios, sorted. */
export function scenarioNames(): readonly string[] {
  return readdirSync(folder)
    .filter((file) => file.endsWith(suffix))
    .map((file) => file.slice(0, -suffix.length))
    .sort();
}

/** The plans of a built-in scenario; null if the name is unknown. */
export function findScenarios(name: string): readonly Scenario[] | null {
  if (!scenarioNames().includes(name)) return null;
  return parseScenarios(readFileSync(new URL(`${name}${suffix}`, folder), "utf8"));
}
