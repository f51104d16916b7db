/**
 * The rules for plans that a person wrote: their timing is valid, their faults name members that exist, and no value
 * disables a fault. Generated plans are exempt, because drawing and shrinking produce such faults.
 */

import { errorMessage } from "@quorate/foundation";
import { resolveTiming } from "@quorate/member";
import { type Fault, memberName, type Plan } from "../plan/plan.ts";
import type { RegistryParameters } from "../registry/registry-subject.ts";
import type { MachineSettings } from "../world/subject.ts";
import { choice, parse, peek, ScenarioError } from "./field-schemas.ts";

/** @throws ScenarioError */
export function checkWrittenPlan(plan: Plan): void {
  for (const [position, fault] of plan.faults.entries()) checkUsed(fault, `faults[${position}]`);
  // The servers of a whole-stack run have flags as their settings, and its workloads add machines.
  if (plan.workload.kind === "stack") return;
  const { profile = "default", timing } = plan.settings as MachineSettings;
  try {
    resolveTiming(profile, timing);
  } catch (error) {
    throw new ScenarioError("settings.timing", timing, errorMessage(error));
  }
  checkMembers(plan);
}

/** Rejects a field that the fault would not use. */
function checkUsed(fault: Fault, path: string): void {
  const { selector } = fault;
  const isPlain = selector.mode === "one" || selector.mode === "all";
  const isLeader = selector.mode === "x-role" && selector.value === "leader";
  if (!isPlain && !usesSelector(fault) && !(isLeader && fault.kind === "x-transfer-leadership"))
    throw new ScenarioError(`${path}.selector`, selector, "this fault does not use it; leave it out");
  if (fault.kind === "pod-kill" && !fault.losesPower && fault.keepsUnsyncedPercent > 0)
    throw new ScenarioError(
      `${path}.keepsUnsyncedPercent`,
      fault.keepsUnsyncedPercent,
      "leave it out, or write losesPower: true",
    );
}

function usesSelector(fault: Fault): boolean {
  if (fault.kind === "x-membership") return ["remove", "replace", "update"].includes(fault.change);
  return !["x-link-cut", "x-snapshot-cut", "x-slow-snapshots", "x-transfer-leadership"].includes(fault.kind);
}

function checkMembers({ members, faults, workload }: Plan): void {
  // A plugin's fault may add machines. The run then checks the names.
  if (workload.kind !== "registry" && faults.some(({ kind }) => kind === "x-custom")) return;
  const names = Array.from({ length: members }, (_, place) => memberName(place));
  const { services = {} } = workload.parameters as RegistryParameters;
  for (const [name, { beside }] of Object.entries(services))
    parse(choice(names), beside ?? names[0], `workload.parameters.services.${name}.beside`);
  for (const fault of faults) {
    const added = fault.kind === "x-wipe-and-rejoin" ? members : Number(fault.kind === "x-membership");
    for (let count = 0; count < added; count++) names.push(`n${names.length}`);
  }
  for (const [position, fault] of faults.entries())
    for (const [field, named] of namesIn(fault))
      for (const [place, text] of named.entries())
        if (!(field === "links" ? text.split(">") : [text]).every((name) => names.includes(name)))
          throw new ScenarioError(
            `faults[${position}].${field}[${place}]`,
            text,
            `no such member; there are ${names.join(", ")}`,
          );
}

/** The lists of members or links in a fault, by field. */
function namesIn(fault: Fault): readonly (readonly [field: string, names: readonly string[]])[] {
  if (fault.kind === "x-link-cut") return [["links", fault.links]];
  const selectors = { selector: fault.selector, target: "target" in fault ? fault.target : undefined };
  return Object.entries(selectors).flatMap(([field, selector]) =>
    selector?.mode === "x-names" ? [[`${field}.value`, selector.value] as const] : [],
  );
}

/** Faults that take effect at once, whatever their duration. */
const instantKinds = new Set<Fault["kind"]>([
  "pod-kill",
  "pod-failure",
  "x-restart-storm",
  "x-wipe-and-rejoin",
  "x-bit-rot",
  "x-membership",
  "x-transfer-leadership",
  "x-custom",
]);

/** Fields of any kind of fault that disable it with 0 or an empty list. */
const strengths = ["links", "percent", "byMs", "delayMs", "offsetMs", "ppm"];

/** The error for the first fault that one of its own values disables; null if there is none. */
export function findDisabledFault({ faults }: Plan): ScenarioError | null {
  for (const [position, fault] of faults.entries()) {
    const fields = [
      ...strengths,
      ...(peek(fault, "jitterMs") ? [] : ["latencyMs"]),
      ...(instantKinds.has(fault.kind) ? [] : ["durationMs"]),
    ];
    for (const field of fields) {
      const value = peek(fault, field);
      if (value === 0 || (Array.isArray(value) && value.length === 0))
        return new ScenarioError(
          `faults[${position}].${field}`,
          value,
          `the fault changes nothing; write ${value === 0 ? "another number" : 'at least one link, such as "a>b"'}`,
        );
    }
  }
  return null;
}
