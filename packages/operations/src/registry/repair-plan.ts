/**
 * Plans the repairs for the findings of `verify` and `diff`, and lists those that need an operator.
 *
 * This machine's own network may be faulty. An instance is therefore removed only if its owning member also finds it dead, or its
 * host refuses the connection, and never if no instance at all responds.
 */

import type { RegistryDifference } from "./diff-registry.ts";
import { findingText, isOtherId, type RegistryFinding } from "./findings.ts";
import { ageText, plain, type ShownInstance, stateSinceMs } from "./instances.ts";
import type { ProbedInstance } from "./probe-instances.ts";

/** One repair. `why` explains it to the person who approves the plan. */
export type RegistryRepairStep = { readonly why: string } & (
  | { readonly action: "deregister"; readonly instance: ShownInstance }
  | { readonly action: "release"; readonly service: string }
  | { readonly action: "wait"; readonly ids: readonly string[] }
);

/** The repairs for one namespace. */
export type RegistryRepairPlan = {
  readonly namespace: string;
  readonly steps: readonly RegistryRepairStep[];
  /** One sentence for each problem that needs an operator. */
  readonly left: readonly string[];
};

/** Chooses the steps. `nowMs` is in milliseconds since 1970. */
export function planRepair(
  probed: readonly ProbedInstance[],
  findings: readonly RegistryFinding[],
  differences: readonly RegistryDifference[],
  nowMs: number,
): Omit<RegistryRepairPlan, "namespace"> {
  const steps: RegistryRepairStep[] = [];
  const left: string[] = [];
  const dead = probed.filter(({ result }) => result?.isSilent === true);
  const isIsolated = dead.length > 1 && !probed.some(({ result }) => result?.isHeard === true);
  if (isIsolated)
    left.push(
      `none of ${dead.length} instances responds to this machine, so this machine's network may be at fault`,
    );
  const released = isIsolated ? new Set<string>() : releasable(probed);
  for (const service of released) {
    const why =
      "none of the protected instances responds to this machine either, so a network partition is not the cause";
    steps.push({ action: "release", service, why });
  }
  const byId = new Map(probed.map((outcome) => [outcome.instance.registration.id, outcome]));
  for (const finding of isIsolated ? [] : findings) {
    const outcome = byId.get(finding.id);
    const why = outcome === undefined ? null : reasonToRemove(finding, outcome, nowMs);
    const isReleased =
      outcome !== undefined && outcome.instance.protection !== "" && released.has(finding.service);
    if (outcome !== undefined && why !== null)
      steps.push({ action: "deregister", instance: outcome.instance, why });
    else if (!isReleased) left.push(`${findingText(finding)}; ${adviceOf(finding, outcome)}`);
  }
  if (differences.length > 0) {
    const why = "connected members compare their records every few seconds, and the newer version wins";
    steps.push({ action: "wait", ids: [...new Set(differences.map(({ id }) => id))], why });
  }
  return { steps, left };
}

/** Services whose protected instances all failed to respond to this machine too. */
function releasable(probed: readonly ProbedInstance[]): ReadonlySet<string> {
  const held = probed.filter(({ instance }) => instance.protection !== "");
  const services = Map.groupBy(held, ({ instance }) => instance.registration.service);
  const silent = [...services].filter(([, all]) => all.every(({ result }) => result?.isSilent === true));
  return new Set(silent.map(([service]) => service));
}

/** Why an instance can be removed safely; null if it cannot. */
function reasonToRemove(
  { kind }: RegistryFinding,
  { instance, result, identity, mayServeUdp }: ProbedInstance,
  nowMs: number,
): string | null {
  const { offered, health, maintenance, protection, draining, owner, registration } = instance;
  if (result === null || maintenance !== "" || mayServeUdp) return null;
  const isRefused = result.output.includes("ECONNREFUSED");
  const isReporting = registration.checks.some(
    (check) => check.kind === "ttl" && check.status !== "critical",
  );
  const since = ageText(nowMs - stateSinceMs(instance));
  // Many health pages name their service in another way than its registration does.
  if (kind === "wrong-address" && !isReporting && isOtherId(identity.id, registration.id))
    return "another process has its address, and it sends no heartbeats";
  if (kind !== "dead") return null;
  // Its process may be starting or finishing, and hold a role. In a CP namespace, the end of the heartbeats removes it.
  const hasLease = owner === "" && registration.checks.some((check) => check.kind === "ttl");
  if ((isReporting || hasLease) && protection === "") return null;
  if (draining) return "it was drained, and its process has exited";
  if (!offered) {
    const evidence = owner === "" ? "it has sent no heartbeat" : `${plain(owner)} agrees`;
    return `nothing responds at its address, and ${evidence}: ${health} for ${since}`;
  }
  if (protection !== "") return isRefused ? "it is protected, but its host refuses the connection" : null;
  const hasCheck = registration.checks.some((check) => check.kind !== "none");
  return isRefused && !hasCheck ? "it has no health check, and its host refuses the connection" : null;
}

function adviceOf({ kind }: RegistryFinding, outcome: ProbedInstance | undefined): string {
  const owner = outcome?.instance.owner ?? "";
  switch (kind) {
    case "dead":
      if (outcome?.mayServeUdp)
        return "it may serve UDP: give it a TTL check, or deregister it if it is dead";
      if ((outcome?.instance.maintenance ?? "") !== "") return "it is in maintenance, so it stays registered";
      if (outcome?.instance.offered === false)
        return "its heartbeats have not expired, so it may be starting or stopping";
      return `${owner === "" ? "the registry" : plain(owner)} considers it alive: check the network between this machine and its host`;
    case "unfit":
      return "check its log, or drain it";
    case "hidden":
      return "see the output of the failing check with 'quorate registry show'";
    case "wrong-address":
      return "it may be alive: correct the address that it registers, or the name that it responds with";
    case "missing":
      return "register it, or stop it";
    case "two-primaries":
      return "stop all but one; a CP namespace lets only one instance hold a role";
  }
}
