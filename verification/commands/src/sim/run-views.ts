/**
 * Which command shows a run. The playground plays only core runs of Quorate's own store.
 */

import { existsSync, statSync } from "node:fs";
import type { Plan } from "@quorate/sim";
import { isStandardInput } from "@quorate/terminal/file-arguments";
import { moduleFlags, type SimOptions } from "./sim-options.ts";

/** A kind of runs that the playground cannot play, and the flags that show such a run instead. */
export type OtherView = { readonly runs: string; readonly flags: string };

/** Null if the playground plays the plan. */
export function otherView({ workload: { kind } }: Plan, options: SimOptions): OtherView | null {
  const flags = "--report report";
  if (kind === "stack") return { runs: "whole-stack runs", flags: "--trace" };
  if (moduleFlags(options) !== "") return { runs: "runs of your own modules", flags };
  return kind === "kv" ? null : { runs: `${kind === "typed" ? "typed-machine" : kind} runs`, flags };
}

/** Whether a scenario comes from a stream, which no later command can read again. */
export function isReadOnce(source: string): boolean {
  return isStandardInput(source) || (existsSync(source) && statSync(source).isFIFO());
}

/** How the user's shell can start this program. npm and npx put it on the PATH only while they run it. */
export function programName(): string {
  const { npm_command: command, npm_lifecycle_event: script, npm_package_name: project } = process.env;
  if (project === "quorate" && (script === "quorate" || script === "sim")) return "npm run quorate --";
  return command === undefined ? "quorate" : "npx quorate";
}
