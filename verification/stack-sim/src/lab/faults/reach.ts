/**
 * Which parts of a scenario can run on real processes. An unsupported fault is rejected before anything starts, never
 * skipped.
 */

import { spawnSync } from "node:child_process";
import { freemem } from "node:os";
import type { Fault, Scenario } from "@quorate/sim";
import { LabError } from "../lab-error.ts";
import { splitCheckable } from "../marks.ts";
import type { Target } from "../members/target.ts";
import { findFaketime } from "../members/wall-clock.ts";
import { splitApplicable } from "../simulated-options.ts";
import { diskMethods } from "./disk.ts";

/** The requirement of each supported fault. */
const needs: Readonly<
  Partial<Record<Fault["kind"], "client" | "machine" | "proxy" | "strace" | "faketime">>
> = {
  ...{
    "x-transfer-leadership": "client",
    "x-write-load": "client",
    "x-client-cut": "client",
    "x-client-delay": "client",
  },
  ...{
    "pod-kill": "machine",
    "pod-failure": "machine",
    "x-restart-storm": "machine",
    "x-event-loop-pause": "machine",
  },
  ...{
    "network-partition": "machine",
    "x-link-cut": "machine",
    "x-clog": "machine",
    "network-loss": "machine",
  },
  ...{ "stress-cpu": "machine", "stress-memory": "machine" },
  ...{ "network-delay": "proxy", "network-reorder": "proxy", "network-bandwidth": "proxy" },
  ...{ "io-latency": "strace", "io-fault": "strace", "x-io-stall": "strace" },
  "time-offset": "faketime",
};

/** @throws LabError if the target does not support a part of the scenario */
export function checkRunnable(scenario: Scenario, target: Target): void {
  const { plan, expect, thresholds } = scenario;
  if (plan.workload.kind !== "kv" || plan.contract !== "safe" || expect.verdict !== "pass")
    throw new LabError(
      `${plan.name}: the lab runs only key-value scenarios that have the contract "safe" and are expected to pass; run this one with quorate sim`,
    );
  const unchecked = [
    ...(expect.invariant === null ? [] : [`expect.invariant: ${expect.invariant}`]),
    ...splitCheckable(scenario).unchecked,
  ];
  if (unchecked.length > 0)
    throw new LabError(
      `${plan.name}: the lab cannot check ${unchecked.join(" and ")}; remove that, or use quorate sim`,
    );
  if (thresholds.candidaciesInTerm !== undefined)
    throw new LabError(
      `${plan.name}: the lab cannot measure candidaciesInTerm; remove that threshold, or use quorate sim`,
    );
  for (const fault of plan.faults) {
    const obstacle = obstacleTo(fault, target);
    if (obstacle !== null) throw new LabError(`${plan.name}: fault ${fault.id} (${fault.kind}) ${obstacle}`);
  }
  const { unapplied } = splitApplicable(plan);
  if (unapplied.length > 0)
    throw new LabError(
      `${plan.name}: the lab cannot apply ${unapplied.join(", ")}; remove that (--flag configures the members), or use quorate sim`,
    );
  if (target.kind === "remote" && plan.settings["timing"] !== undefined)
    throw new LabError(`${plan.name}: the lab cannot apply settings.timing to a running cluster; remove it`);
}

function obstacleTo(fault: Fault, target: Target): string | null {
  const need = needs[fault.kind];
  if (need === undefined) return "can only be simulated; remove it, or use quorate sim";
  if (fault.when !== undefined) return 'waits for a state that only the simulator can observe; remove "when"';
  const simulated = simulatedPart(fault);
  if (simulated !== null) return `has ${simulated}; remove that, or use quorate sim`;
  if (need === "client") return null;
  if (target.kind === "remote")
    return "needs access to the members' machines; omit --endpoints, or try --scenario handover";
  if (fault.kind === "x-event-loop-pause" && process.platform === "win32")
    return "needs SIGSTOP, which Windows does not have; remove it, or use quorate sim";
  if (need === "proxy" && target.network !== "proxy") return "is injected by the proxy; omit --network";
  if (need === "strace" && spawnSync("strace", ["-V"]).status !== 0)
    return "needs strace, on Linux; install it";
  if (need === "faketime" && target.kind === "etcd") return "has no effect on a Go program; remove it";
  if (need === "faketime" && findFaketime() === null) return "needs libfaketime; install it";
  if (fault.kind === "stress-memory" && fault.mebibytes * 2 ** 20 > freemem())
    return `needs ${fault.mebibytes} MiB, more than this machine has free; request less`;
  return null;
}

/** Describes a field of a supported fault that the lab cannot inject; null if there is none. */
function simulatedPart(fault: Fault): string | null {
  switch (fault.kind) {
    case "pod-kill":
      return fault.losesPower ? "losesPower, and the lab can only kill a process" : null;
    case "io-fault": {
      const method = fault.methods.find((one) => !diskMethods.includes(one));
      return method === undefined
        ? null
        : `the method ${method}, and the lab can fail only ${diskMethods.join(", ")}`;
    }
    case "stress-cpu":
    case "stress-memory":
      return ["one", "all"].includes(fault.selector.mode)
        ? null
        : "a selector, and all members of the lab share one machine";
    default:
      return null;
  }
}

/** How a live run of the scenario differs from a simulated one, one line for each difference. */
export function remarksOn({ plan }: Scenario): readonly string[] {
  const { unapplied } = splitApplicable(plan);
  return [
    ...(unapplied.length === 0 ? [] : [`only the simulator uses ${unapplied.join(", ")}`]),
    ...(plan.settings["timing"] === undefined
      ? []
      : [
          "the members derive electionMaxMs from electionMinMs, and send at least five heartbeats in that time",
        ]),
  ];
}
