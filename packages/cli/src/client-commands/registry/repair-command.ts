/**
 * `registry repair`: fixes the problems that `verify` and `diff` find.
 */

import { setTimeout as wait } from "node:timers/promises";
import type { RegistryRepairOutcome, RegistryRepairPlan, RegistryRepairStep } from "@quorate/operations";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, rejectEmpty } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import { type CommandIo, interruptSignal, untilOver } from "../command-io.ts";
import { confirm } from "../confirmation.ts";
import { duration, type FlagValues, toggle } from "../flags.ts";
import { selectEndpoints } from "../members/endpoint-selection.ts";
import { toCommandFailure } from "../operation-failure.ts";
import type { GoJson } from "../output/go-json.ts";
import { runOperation } from "../run-operation.ts";
import { compareFlags } from "./diff-command.ts";
import { addressOf, plain } from "./instance-output.ts";
import { registryFlags } from "./registry-calls.ts";
import { probeFlags, verifyOptions } from "./verify-command.ts";

const repairFlags = {
  ...registryFlags,
  ...probeFlags,
  ...compareFlags,
  "dry-run": toggle("only show the planned steps"),
  yes: toggle("do not prompt for confirmation"),
  every: duration(0, "repeat at this interval until interrupted; 0 to run once"),
} as const;

type RepairFlags = FlagValues<typeof repairFlags>;

/** Adds the command. */
export function addRepair(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "repair",
    usage: "[service]...",
    summary: "repair the problems that verify and diff find",
    details: `Removes dead instances, ends protection that is no longer useful, and waits until the members agree. Each
step prints its reason. An instance is probed again before it is removed, and only its current incarnation is removed,
so it can register again immediately.

This machine's own network may be faulty, so an instance is removed only if its member or its own host also finds it
dead. Problems that need an operator are listed.

Exit codes: 0 no problems remain, 7 some remain.`,
    examples: ["quorate registry repair --dry-run", "quorate registry repair --yes --every 10m"],
    flags: repairFlags,
    async run({ args, flags }, context) {
      rejectEmpty(args, "the name of a service");
      const isJob = flags.every > 0;
      if (isJob && !flags.yes && !flags["dry-run"])
        throw badArguments("--every needs --yes or --dry-run, because it runs unattended");
      if (isJob) await repairEvery(context, args, flags);
      else if (!(await repair(context, args, flags))) throw new CommandFailure(clientExitCode.imperfect, "");
    },
  });
}

/** Repeats until interrupted. A failed round is reported, and the next round tries again. */
async function repairEvery(
  context: CommandContext,
  services: readonly string[],
  flags: RepairFlags,
): Promise<void> {
  const { io } = context;
  const interrupt = interruptSignal(io);
  try {
    while (!interrupt.signal.aborted) {
      const round = repair(context, services, flags).catch((error: unknown) => {
        if (interrupt.signal.aborted) return;
        io.stderr.write(
          `${new Date().toISOString()} ${messageOf(toCommandFailure(error))}; trying again in ${flags.every / 1000} s\n`,
        );
      });
      // After an interrupt, the running call need not be waited for.
      await Promise.race([round, untilOver(interrupt.signal)]);
      await wait(flags.every, undefined, { signal: interrupt.signal }).catch(() => undefined);
    }
  } finally {
    interrupt.dispose();
  }
}

/** Plans and applies one round. Returns false if problems remain. Throws CommandFailure, OperationError, ClientError. */
async function repair(
  context: CommandContext,
  services: readonly string[],
  flags: RepairFlags,
): Promise<boolean> {
  const { io, output } = context;
  const options = {
    ...verifyOptions(services, flags),
    memberEndpoints: await selectEndpoints(context, flags.cluster),
  };
  const plan = await runOperation(io, (library, controls) =>
    library.planRegistryRepair(context.cluster, { ...options, ...controls }),
  );
  const isPlain = output.format === "simple";
  if (isPlain) showPlan(context, plan, flags.every > 0);
  let outcomes: readonly RegistryRepairOutcome[] = [];
  if (plan.steps.length > 0 && !flags["dry-run"]) {
    if (!flags.yes) await confirm(io, confirmation(plan.steps.length));
    const onStep = ({ text }: RegistryRepairOutcome, at: number): void => {
      if (isPlain) output.line(`${at + 1}. ${text}`);
    };
    outcomes = await runOperation(io, (library, { signal }) =>
      library.repairRegistry(context.cluster, plan, { ...options, signal, onStep }),
    );
  }
  const left = [...plan.left, ...outcomes.filter(({ isDone }) => !isDone).map(({ text }) => text)];
  if (!isPlain)
    output.show({
      simple: () => undefined,
      json: () => ({
        namespace: flags.namespace,
        steps: plan.steps.map((step, at) => stepJson(step, outcomes[at]?.text ?? null)),
        left,
      }),
    });
  return left.length === 0 && outcomes.length === plan.steps.length;
}

function confirmation(steps: number) {
  return {
    question: `\nApply ${steps === 1 ? "this step" : `these ${steps} steps`}? Type yes: `,
    remedy: "add --yes to do it, or --dry-run to see what would be done",
    refusal: "not confirmed; nothing was changed",
  };
}

function showPlan({ io, output }: CommandContext, { steps, left }: RegistryRepairPlan, isJob: boolean): void {
  if (steps.length + left.length === 0) {
    // A repeating job prints only when it finds a problem.
    if (!isJob) output.line("no problems found");
    return;
  }
  if (isJob) output.line(new Date().toISOString());
  for (const [at, step] of steps.entries()) {
    output.line(`${at + 1}. ${stepText(step)}`);
    output.line(`   ${step.why}`);
  }
  if (left.length > 0) io.stderr.write("Needs an operator:\n");
  for (const sentence of left) io.stderr.write(`- ${sentence}\n`);
}

function stepText(step: RegistryRepairStep): string {
  switch (step.action) {
    case "deregister": {
      const { registration } = step.instance;
      return `deregister ${plain(registration.id)} of ${plain(registration.service)} at ${addressOf(registration)}`;
    }
    case "release":
      return `release the protected instances of ${plain(step.service)}`;
    case "wait":
      return `wait until members agree on ${plain(step.ids.join(", "))}`;
  }
}

function stepJson(step: RegistryRepairStep, outcome: string | null): GoJson {
  const { action, why } = step;
  if (action === "release") return { action, service: step.service, why, outcome };
  if (action === "wait") return { action, ids: step.ids, why, outcome };
  const { registration, fence } = step.instance;
  return { action, service: registration.service, id: registration.id, fence, why, outcome };
}
