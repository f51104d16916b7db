/**
 * Repairs a registry namespace in two calls, so that the caller can review the plan before it is applied.
 */

import { accessOf, type ClusterAccess, type ClusterTarget, withConnection } from "../cluster-access.ts";
import { abortable } from "../operation.ts";
import { diffRegistry, type RegistryDiffOptions } from "./diff-registry.ts";
import { isOtherProcess } from "./findings.ts";
import { plain } from "./instances.ts";
import { probeHostOf } from "./probe-host.ts";
import { type InstanceProbeOptions, probeInstances, probeUdp } from "./probe-instances.ts";
import { RegistryCalls } from "./registry-calls.ts";
import { planRepair, type RegistryRepairPlan, type RegistryRepairStep } from "./repair-plan.ts";
import { type RegistryVerifyOptions, verifyInstances } from "./verify-registry.ts";

/** The outcome of one repair step. */
export type RegistryRepairOutcome = {
  /** False if the problem remains. */
  readonly isDone: boolean;
  readonly text: string;
};

/** Options of {@link repairRegistry}. Use the same probe options as for the plan. */
export type RegistryRepairOptions = Omit<InstanceProbeOptions, "onProgress"> &
  Pick<RegistryDiffOptions, "memberEndpoints"> & {
    /** Called after each step, with its index in the plan. */
    readonly onStep?: (outcome: RegistryRepairOutcome, index: number) => void;
  };

/** Connected members have compared their records within this time, in milliseconds. */
const agreeMs = 20_000;
const recheckMs = 2000;

/**
 * Verifies the instances, compares the members, and plans the repairs. Changes nothing.
 * @throws OperationError or ClientError, as `verifyRegistry` and `diffRegistry` do
 */
export function planRegistryRepair(
  cluster: ClusterTarget,
  options: RegistryVerifyOptions & RegistryDiffOptions = {},
): Promise<RegistryRepairPlan> {
  const access = accessOf(cluster);
  return abortable(options, "interrupted; nothing was changed", async (signal) => {
    const { probed, verification } = await withConnection(access, access.endpoints, (client) =>
      verifyInstances(client, options, signal),
    );
    const { differences, gaps } = await diffRegistry(access, options);
    const { steps, left } = planRepair(
      await probeUdp(probed, { ...options, signal }),
      verification.findings,
      differences,
      probeHostOf(options).wallNow(),
    );
    const unverified = verification.isUnverified
      ? ["no instance could be probed; 'quorate registry verify' shows why"]
      : [];
    return { namespace: options.namespace ?? "default", steps, left: [...left, ...gaps, ...unverified] };
  });
}

/**
 * Applies the steps of a plan in order, and returns their outcomes. An instance is probed again before it is removed, and only
 * the incarnation in the plan is removed.
 * @throws OperationError `invalid-argument`, `aborted`; ClientError. Completed steps stay in effect.
 */
export function repairRegistry(
  cluster: ClusterTarget,
  { namespace, steps }: RegistryRepairPlan,
  options: RegistryRepairOptions = {},
): Promise<readonly RegistryRepairOutcome[]> {
  const access = accessOf(cluster);
  return abortable(options, "interrupted; completed steps stay in effect", (signal) =>
    withConnection(access, access.endpoints, async (client) => {
      const registry = new RegistryCalls(client, namespace, signal);
      const outcomes: RegistryRepairOutcome[] = [];
      for (const [index, step] of steps.entries()) {
        const outcome = await applyStep(access, registry, step, { ...options, signal });
        outcomes.push(outcome);
        options.onStep?.(outcome, index);
      }
      return outcomes;
    }),
  );
}

async function applyStep(
  access: ClusterAccess,
  registry: RegistryCalls,
  step: RegistryRepairStep,
  options: RegistryRepairOptions & { readonly signal: AbortSignal },
): Promise<RegistryRepairOutcome> {
  switch (step.action) {
    case "release": {
      const { released: count, gap } = await registry.release(step.service);
      return {
        isDone: gap === null,
        text: `${count} protected ${count === 1 ? "instance" : "instances"} of ${plain(step.service)} released${gap === null ? "" : `; ${gap}`}`,
      };
    }
    case "deregister": {
      const { instance } = step;
      const id = plain(instance.registration.id);
      const [again] = await probeUdp(await probeInstances([instance], options), options);
      if (again?.mayServeUdp) return { isDone: false, text: `${id} may serve UDP and stays registered` };
      if (again?.result?.isHeard === true && !isOtherProcess(again))
        return { isDone: true, text: `${id} responds again and stays registered` };
      if (again?.result?.isHeard === false && !again.result.isSilent)
        return {
          isDone: false,
          text: `${id} could not be probed again and stays registered: ${plain(again.result.output)}`,
        };
      const isKnown = await registry.deregister(instance.registration.id, instance.fence, false);
      return {
        isDone: true,
        text: isKnown ? `${id} is deregistered` : `${id} was already removed or has registered again`,
      };
    }
    case "wait": {
      const host = probeHostOf(options);
      const endMs = host.now() + agreeMs;
      for (;;) {
        const { differences, gaps } = await diffRegistry(access, {
          ...options,
          namespace: registry.namespace,
        });
        const ids = differences.map(({ id }) => id).filter((id) => step.ids.includes(id));
        if (ids.length === 0 && gaps.length > 0)
          return { isDone: false, text: `it is not known whether members agree: ${gaps.join("; ")}` };
        if (ids.length === 0) return { isDone: true, text: "members agree" };
        if (host.now() >= endMs)
          return {
            isDone: false,
            text: `members still disagree on ${plain(ids.join(", "))}: check their logs, and whether they run the same version`,
          };
        await host.sleep(recheckMs, options.signal);
      }
    }
  }
}
