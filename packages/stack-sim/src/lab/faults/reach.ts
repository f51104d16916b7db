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
}

function obstacleTo(fault: Fault, target: Target): string | null {
  const need = needs[fault.kind];
  if (need === undefined) return "can only be simulated; remove it, or use quorate sim";
  if (fault.when !== undefined) return 'waits for a state that only the simulator can observe; remove "when"';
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

/** How a live run of the scenario differs from a simulated one, one line for each difference. */
export function remarksOn({ plan }: Scenario): readonly string[] {
  const unused = [
    ...Object.keys(plan.settings).filter((name) => name !== "timing"),
    ...Object.keys(plan.workload.parameters).filter((name) => name !== "timeoutMs"),
  ];
  const losesPower = plan.faults.some((fault) => fault.kind === "pod-kill" && fault.losesPower);
  return [
    ...(unused.length === 0 ? [] : [`only the simulator uses ${unused.join(", ")}`]),
    ...(losesPower
      ? ["power loss is replaced by a kill, so the operating system keeps what the members wrote"]
      : []),
  ];
}
